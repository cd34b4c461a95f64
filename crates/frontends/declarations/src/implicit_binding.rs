//! Implicit bindings: a queue named `Consumer.A.VirtualTopic.x` receives what is published to the
//! topic `VirtualTopic.x`, whichever protocol created it.

use broker::topology::ImplicitBinding;

/// The address that has topics as keys.
const TOPICS: &str = "amq.topic";
const CONSUMER: &str = "Consumer.";
const VIRTUAL: &str = "VirtualTopic.";

/// The implicit binding of a queue with this name. The consumer part is a single word; other names
/// have no implicit binding.
pub fn implicit_binding(name: &str) -> Option<ImplicitBinding> {
    let (consumer, topic) = name.strip_prefix(CONSUMER)?.split_once('.')?;
    let virtual_name = topic.strip_prefix(VIRTUAL)?;
    if consumer.is_empty() || virtual_name.is_empty() {
        return None;
    }
    // A trailing `>` matches all topics below.
    let key = match topic.strip_suffix('>') {
        Some(prefix) if prefix.ends_with('.') => format!("{prefix}#"),
        Some(_) | None => topic.to_owned(),
    };
    Some(ImplicitBinding {
        source: TOPICS.to_owned(),
        key,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_consumers_of_virtual_topics_get_a_binding() {
        for (queue, key) in [
            (
                "Consumer.A.VirtualTopic.orders",
                Some("VirtualTopic.orders"),
            ),
            ("Consumer.A.VirtualTopic.a.b", Some("VirtualTopic.a.b")),
            ("Consumer.A.VirtualTopic.>", Some("VirtualTopic.#")),
            ("Consumer.A.VirtualTopic.", None),
            ("Consumer.A.B.VirtualTopic.x", None),
            ("Consumer..VirtualTopic.x", None),
            ("Consumer.A.Topic.x", None),
            ("VirtualTopic.x", None),
            ("Consumer.VirtualTopic.x", None),
            ("orders", None),
        ] {
            assert_eq!(
                implicit_binding(queue).map(|born| born.key).as_deref(),
                key,
                "{queue}"
            );
        }
    }
}
