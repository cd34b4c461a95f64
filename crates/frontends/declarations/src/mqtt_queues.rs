//! The queues behind MQTT's sessions and shared subscriptions.

use broker::topology::Pattern;
use sha2::{Digest, Sha256};

/// RabbitMQ's, so that its permissions and policies apply.
pub const SESSION_PREFIX: &str = "mqtt-subscription-";
const SESSION_SUFFIX: &str = "qos1";
/// RabbitMQ keeps the subscriptions with QoS 0 in a second queue.
const TRANSIENT_SUFFIX: &str = "qos0";
/// Reserved, so that no client of another protocol can declare such a queue.
pub const SHARED_PREFIX: &str = "amq.mqtt.";
/// No client of MQTT can publish to such a key.
pub const MEMBERSHIP_PREFIX: &str = "$share.";
/// What AMQP 0-9-1 can name.
const NAME_BYTES_MAX: usize = 255;
/// `#`, and SHA-256 in hexadecimal digits.
const HASH_BYTES: usize = 65;

/// What a queue of the MQTT front end is for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MqttQueue {
    Session,
    Shared,
}

impl MqttQueue {
    /// `None` for other queues.
    pub fn of(queue: &str) -> Option<MqttQueue> {
        if queue.starts_with(SHARED_PREFIX) {
            return Some(MqttQueue::Shared);
        }
        queue
            .starts_with(SESSION_PREFIX)
            .then_some(MqttQueue::Session)
    }
}

pub fn session_queue(client_id: &str) -> String {
    shortened(format!("{SESSION_PREFIX}{client_id}{SESSION_SUFFIX}"))
}

/// `key` is the binding key of the filter.
pub fn shared_queue(group: &str, key: &str) -> String {
    shortened(format!("{SHARED_PREFIX}{group}/{key}"))
}

/// The key with which the queue of a session is bound while the session is a member of this shared queue.
pub fn membership_key(shared_queue: &str) -> String {
    format!("{MEMBERSHIP_PREFIX}{:x}", Sha256::digest(shared_queue))
}

pub fn is_membership_key(key: &str) -> bool {
    let hash = key.strip_prefix(MEMBERSHIP_PREFIX);
    hash.is_some_and(|hash| {
        hash.len() == HASH_BYTES - 1 && hash.bytes().all(|it| it.is_ascii_hexdigit())
    })
}

/// A filter with such a binding key matches no topic that begins with `$` (MQTT-4.7.2-1).
pub fn begins_with_wildcard(key: &str) -> bool {
    let first = key.split(Pattern::SEPARATOR).next();
    matches!(first, Some(Pattern::ONE | Pattern::MANY))
}

/// `None` for the queue of no session, and for a name that was too long.
pub fn client_id_of(queue: &str) -> Option<&str> {
    queue
        .strip_prefix(SESSION_PREFIX)?
        .strip_suffix(SESSION_SUFFIX)
}

/// The other name for which RabbitMQ's permissions can admit the same session.
pub fn transient_session_queue(queue: &str) -> Option<String> {
    let client_id = client_id_of(queue)?;
    Some(format!("{SESSION_PREFIX}{client_id}{TRANSIENT_SUFFIX}"))
}

/// Replaces the end of a long name with a hash. No whole name has that form: a session's ends in `qos1`, and `#` can
/// only be the last character of a filter.
fn shortened(mut name: String) -> String {
    if name.len() <= NAME_BYTES_MAX {
        return name;
    }
    let hash = Sha256::digest(&name);
    while name.len() > NAME_BYTES_MAX - HASH_BYTES {
        name.pop();
    }
    format!("{name}#{hash:x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_session_and_each_group_has_a_queue_of_its_own() {
        let queue = session_queue("dev.1");
        assert_eq!(queue, "mqtt-subscription-dev.1qos1");
        assert_eq!(client_id_of(&queue), Some("dev.1"));
        assert_eq!(shared_queue("g", "a.#"), "amq.mqtt.g/a.#");
        assert!(
            is_membership_key(&membership_key("amq.mqtt.g/a")) && !is_membership_key("$share.#")
        );
        assert_eq!(MqttQueue::of("mqtt"), None);

        let long = ["a", "b"].map(|end| "é".repeat(200) + end);
        for (kind, [one, other]) in [
            (
                MqttQueue::Session,
                long.each_ref().map(|it| session_queue(it)),
            ),
            (
                MqttQueue::Shared,
                long.each_ref().map(|it| shared_queue("g", it)),
            ),
        ] {
            assert!(one != other && one.len() <= NAME_BYTES_MAX, "{one}");
            assert_eq!(
                (MqttQueue::of(&one), client_id_of(&one)),
                (Some(kind), None)
            );
        }
    }
}
