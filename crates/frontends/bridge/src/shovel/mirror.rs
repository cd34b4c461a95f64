//! The key `dest-brokers`, with which a shovel copies a topic of RocketMQ with its offsets.

use std::collections::BTreeSet;

use gateway::bridges::MIRROR_KEY;
use serde_json::Value;

use super::definition::{DeleteAfter, EndProtocol, ShovelDefinition};
use super::keys::Keys;
use crate::plan::LinkAckMode;

/// As many as a server can have.
const BROKERS_MAX: usize = 16;

/// The source's broker for each broker group of this server.
pub(super) fn brokers(keys: &mut Keys<'_>) -> Result<Option<Vec<String>>, String> {
    let expected = format!("a list of 1 to {BROKERS_MAX} different names");
    keys.typed(MIRROR_KEY, &expected, |value| {
        let items = (value.as_array()).filter(|it| (1..=BROKERS_MAX).contains(&it.len()))?;
        let names = items
            .iter()
            .map(Value::as_str)
            .collect::<Option<Vec<_>>>()?;
        let is_distinct = BTreeSet::from_iter(&names).len() == names.len();
        is_distinct.then(|| names.into_iter().map(str::to_owned).collect())
    })
}

impl ShovelDefinition {
    /// `has_prefetch`: a prefetch count is given.
    pub(super) fn check_mirror(&self, has_prefetch: bool) -> Result<(), String> {
        let (source, target) = (&self.source, &self.target);
        if self.mirrored_brokers.is_none() {
            return Ok(());
        }
        if (source.protocol, target.protocol) != (EndProtocol::Rocketmq, EndProtocol::Local)
            || source.topic != target.topic
        {
            return Err(format!(
                "{MIRROR_KEY} needs src-protocol rocketmq, dest-protocol local, and one topic for both"
            ));
        }
        let ends = self.delete_after != DeleteAfter::Never || self.delete_after_ms.is_some();
        let keys = [
            ("src-consumer-name", self.consumer_tag.is_some()),
            ("src-prefetch-count", has_prefetch),
            ("src-delete-after", ends),
            ("ack-mode", self.ack_mode != LinkAckMode::OnConfirm),
            // Its creator closes the topic for others, and so needs the permission to configure it.
            ("dest-predeclared", target.is_predeclared),
        ];
        match keys.into_iter().find(|(_, is_given)| *is_given) {
            Some((key, _)) => Err(format!("{key} cannot be used with {MIRROR_KEY}")),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::shovel::check;

    #[test]
    fn keys_that_would_shift_offsets_are_refused() {
        let valid = json!({
            "src-protocol": "rocketmq", "src-uri": "rocketmq://h", "src-topic": "t",
            "dest-protocol": "local", "dest-uri": "amqp://", "dest-topic": "t",
            "dest-brokers": ["a", "b"],
        });
        assert!(check(&valid).is_ok());
        for (key, value, error) in [
            ("dest-brokers", json!([]), "different names"),
            ("dest-brokers", json!(["a", "a"]), "different names"),
            ("dest-brokers", json!([1]), "different names"),
            ("dest-topic", json!("u"), "one topic"),
            ("ack-mode", json!("no-ack"), "ack-mode cannot"),
            ("src-delete-after", json!(5), "src-delete-after cannot"),
            ("src-prefetch-count", json!(5), "src-prefetch-count cannot"),
            ("dest-predeclared", json!(true), "dest-predeclared cannot"),
        ] {
            let mut wrong = valid.clone();
            wrong[key] = value;
            let found = check(&wrong).unwrap_err();
            assert!(found.contains(error), "{key}: {found}");
        }
    }
}
