//! Topic attributes, and the changes in request 17: `+key=value` and `-key`, separated by commas.

use std::collections::{BTreeMap, BTreeSet};

use broker::node::MACHINE_VERSION_THIRD;
use broker::topology::{PartitionsSpec, Topology};

use super::error::RocketmqError;
use super::topic::TopicExtras;

pub type Attributes = BTreeMap<String, String>;

/// The hours for which a topic keeps its messages. 0 and -1 mean the broker's retention.
pub const RESERVE_TIME: &str = "reserve.time";

/// How long a topic keeps its messages, if it has a retention of its own.
pub fn reserved_ms(partitions: &PartitionsSpec) -> Option<u64> {
    reserved_hours(&TopicExtras::of(partitions)).map(|hours| hours.saturating_mul(3_600_000))
}

fn reserved_hours(extras: &TopicExtras) -> Option<u64> {
    let hours: u64 = extras.attributes.get(RESERVE_TIME)?.parse().ok()?;
    (hours > 0 && !extras.has_dormant_reserve).then_some(hours)
}

/// Refuses `changes` that give a topic its own retention while an older member could lead, which would ignore it.
/// `extras` has their result.
pub fn check_version(
    changes: &str,
    extras: &TopicExtras,
    topology: &Topology,
) -> Result<(), RocketmqError> {
    if !changes.contains(RESERVE_TIME) || reserved_hours(extras).is_none() {
        return Ok(());
    }
    let allowed = topology.require_version(MACHINE_VERSION_THIRD, "the retention of a topic");
    allowed.map_err(|refusal| (&refusal).into())
}

/// A supported topic attribute.
struct TopicAttribute {
    key: &'static str,
    values: AttributeValues,
    /// Whether it can be added, changed or removed after the topic was created.
    is_changeable: bool,
}

enum AttributeValues {
    OneOf(&'static [&'static str]),
    /// A number with this minimum.
    From(i64),
}

/// The attributes of RocketMQ 5.3. Values for unsupported features are missing: batch queues and
/// compaction.
const TOPIC_ATTRIBUTES: &[TopicAttribute] = &[
    TopicAttribute {
        key: "message.type",
        values: AttributeValues::OneOf(&[
            "UNSPECIFIED",
            "NORMAL",
            "FIFO",
            "DELAY",
            "TRANSACTION",
            "MIXED",
        ]),
        is_changeable: true,
    },
    TopicAttribute {
        key: RESERVE_TIME,
        values: AttributeValues::From(-1),
        is_changeable: true,
    },
    TopicAttribute {
        key: "queue.type",
        values: AttributeValues::OneOf(&["SimpleCQ"]),
        is_changeable: false,
    },
    TopicAttribute {
        key: "cleanup.policy",
        values: AttributeValues::OneOf(&["DELETE"]),
        is_changeable: false,
    },
];

impl TopicAttribute {
    fn of(key: &str) -> Result<&'static TopicAttribute, String> {
        let kind = TOPIC_ATTRIBUTES.iter().find(|kind| kind.key == key);
        kind.ok_or_else(|| format!("unsupported key: {key}"))
    }

    fn check(&self, value: &str) -> Result<(), String> {
        match self.values {
            AttributeValues::OneOf(values) if values.contains(&value) => Ok(()),
            AttributeValues::OneOf(values) => {
                let missing = match value {
                    "COMPACTION" => ": Troika has no compaction topics",
                    "BatchCQ" => ": Troika has no batch queues",
                    "LITE" => ": Troika has no lite topics",
                    "PRIORITY" => ": Troika has no priority topics",
                    _ => "",
                };
                Err(format!(
                    "value is not in set: [{}]{missing}",
                    values.join(", ")
                ))
            }
            AttributeValues::From(least) => match value.parse::<i64>() {
                Ok(number) if number >= least => Ok(()),
                Ok(_) => Err(format!("value is not in range({least}, {})", i64::MAX)),
                Err(_) => Err(format!("For input string: \"{value}\"")),
            },
        }
    }
}

/// Applies changes; `current` is `None` for a new topic. Errors have Apache's texts.
pub fn altered(current: Option<&Attributes>, changes: &str) -> Result<Attributes, String> {
    let mut altered = current.cloned().unwrap_or_default();
    let mut keys = BTreeSet::new();
    let changes = changes.split(',').map(str::trim);
    for change in changes.filter(|change| !change.is_empty()) {
        let (sign, rest) = change.split_at_checked(1).unwrap_or(("", change));
        let (key, value) = match (sign, rest.split_once('=')) {
            ("+", Some((key, value))) => (key.trim(), Some(value.trim())),
            ("-", None) => (rest.trim(), None),
            (_, Some(_)) => return Err(format!("add/alter attribute format is wrong: {change}")),
            (_, None) => return Err(format!("delete attribute format is wrong: {change}")),
        };
        if !keys.insert(key) {
            return Err(format!("alter duplication key. key: {key}"));
        }
        if value.is_none() && current.is_none() {
            let remark = "only add attribute is supported while creating topic. key: ";
            return Err(format!("{remark}{key}"));
        }
        if value.is_none() && !altered.contains_key(key) {
            return Err(format!("attempt to delete a nonexistent key: {key}"));
        }
        let kind = TopicAttribute::of(key)?;
        if current.is_some() && !kind.is_changeable {
            return Err(format!(
                "attempt to update an unchangeable attribute. key: {key}"
            ));
        }
        match value {
            Some(value) => {
                kind.check(value)?;
                altered.insert(key.to_owned(), value.to_owned());
            }
            None => {
                altered.remove(key);
            }
        }
    }
    Ok(altered)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Compares the changed attributes, or the start of the error, with `expected`.
    fn check(current: Option<&str>, changes: &str, expected: &str) {
        let current = current.map(|text| altered(None, text).expect("valid attributes"));
        let found = match altered(current.as_ref(), changes) {
            Ok(attributes) => {
                let pairs = attributes
                    .iter()
                    .map(|(key, value)| format!("+{key}={value}"));
                pairs.collect::<Vec<_>>().join(",")
            }
            Err(remark) => remark,
        };
        assert!(
            found.starts_with(expected) && found.is_empty() == expected.is_empty(),
            "{found}"
        );
    }

    #[test]
    fn a_new_topic_has_what_exists() {
        for valid in [
            "+message.type=FIFO",
            "+cleanup.policy=DELETE,+queue.type=SimpleCQ,+reserve.time=-1",
        ] {
            check(None, valid, valid);
        }
        check(None, "", "");
        check(
            None,
            "+message.type=nonsense",
            "value is not in set: [UNSPECIFIED, NORMAL,",
        );
        check(None, "+message.type=", "value is not in set");
        check(None, "+message.type=fifo", "value is not in set");
        check(None, "+message.type=MIXED", "+message.type=MIXED");
        check(
            None,
            "+queue.type=BatchCQ",
            "value is not in set: [SimpleCQ]",
        );
        check(
            None,
            "+reserve.time=-2",
            "value is not in range(-1, 9223372036854775807)",
        );
        check(None, "+reserve.time=x", "For input string: \"x\"");
        check(None, "+color=red", "unsupported key: color");
        check(
            None,
            "message.type=FIFO",
            "add/alter attribute format is wrong",
        );
        check(None, "message.type", "delete attribute format is wrong");
        check(
            None,
            "-message.type",
            "only add attribute is supported while creating topic",
        );
        check(
            None,
            "+message.type=FIFO,+message.type=DELAY",
            "alter duplication key",
        );
    }

    #[test]
    fn only_setting_a_retention_needs_the_third_version() {
        let mut topology = Topology::new(&[], |_| None, Default::default());
        topology.set_machine_version(2);
        let current = altered(None, "+reserve.time=5").unwrap();
        let is_allowed = |changes| {
            let extras = TopicExtras {
                attributes: altered(Some(&current), changes).unwrap(),
                ..TopicExtras::default()
            };
            check_version(changes, &extras, &topology).is_ok()
        };
        let changes = [
            "+reserve.time=9",
            "+reserve.time=-1",
            "-reserve.time",
            "+message.type=FIFO",
        ];
        assert_eq!(changes.map(is_allowed), [false, true, true, true]);
    }

    #[test]
    fn a_known_topic_changes_what_can_change() {
        let known = Some("+message.type=FIFO");
        check(known, "+message.type=DELAY", "+message.type=DELAY");
        check(known, "+reserve.time=5, -message.type", "+reserve.time=5");
        check(
            known,
            "-reserve.time",
            "attempt to delete a nonexistent key: reserve.time",
        );
        check(
            known,
            "+queue.type=SimpleCQ",
            "attempt to update an unchangeable attribute",
        );
        check(known, "+message.type=nonsense", "value is not in set");
    }
}
