//! Reserved names and name patterns of the OpenWire front end.

use broker::topology::{DeadLetter, QueueOptions};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

/// The address that has JMS topics as keys.
pub const TOPICS: &str = "amq.topic";
/// The dead-letter queue of JMS queues.
pub const DEAD_LETTERS: &str = "ActiveMQ.DLQ";
/// Prefix of queues behind durable subscriptions; queue wildcards do not match them.
pub const SUBSCRIPTION: &str = "amq.sub.";
/// Prefix of queues behind non-durable subscriptions.
pub const LISTENER: &str = "amq.con.";

/// The dead-letter rule for poison and expired messages. Non-persistent ones are dropped.
pub fn dead_letter() -> DeadLetter {
    DeadLetter {
        address: "".into(),
        key: Some(DEAD_LETTERS.into()),
        persistent_only: true,
        create_queue: true,
    }
}

/// The options of a queue that a JMS client creates by using it.
pub fn queue_options(name: &str) -> QueueOptions {
    let dead_letter = (name != DEAD_LETTERS).then(dead_letter);
    QueueOptions {
        dead_letter,
        ..QueueOptions::default()
    }
}

/// The queue of a durable subscription.
pub fn subscription_queue(client: &str, name: &str) -> String {
    let mut queue = SUBSCRIPTION.to_owned();
    escape(client, &mut queue);
    queue.push('.');
    escape(name, &mut queue);
    queue
}

/// What a queue of the front end itself is for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum SubscriptionQueue {
    Durable {
        client: String,
        name: String,
    },
    /// The queue of a consumer that gets messages only while it is connected.
    Volatile,
}

impl SubscriptionQueue {
    /// `None` for queues that clients name.
    pub fn of(queue: &str) -> Option<SubscriptionQueue> {
        if queue.starts_with(LISTENER) {
            return Some(SubscriptionQueue::Volatile);
        }
        let (client, name) = queue.strip_prefix(SUBSCRIPTION)?.split_once('.')?;
        Some(SubscriptionQueue::Durable {
            client: unescape(client)?,
            name: unescape(name)?,
        })
    }
}

/// Escapes all bytes except letters, digits, `-` and `_` as `%` and two hexadecimal digits, so that
/// the only dot is the one between client and name.
fn escape(text: &str, out: &mut String) {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
    out.extend(utf8_percent_encode(text, ESCAPED));
}

fn unescape(text: &str) -> Option<String> {
    let mut bytes = Vec::with_capacity(text.len());
    let mut parts = text.split('%');
    bytes.extend(parts.next()?.bytes());
    for part in parts {
        let (digits, rest) = part.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(digits, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}

pub const MANAGEMENT: &str = "ActiveMQ.Scheduler.Management";

/// The version of ActiveMQ that its clients and tools see.
pub const ACTIVEMQ_VERSION: &str = "5.18.3";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscription_has_one_queue_of_its_own() {
        for (client, name, queue) in [
            ("cid1", "sub1", "amq.sub.cid1.sub1"),
            ("a.b", "c", "amq.sub.a%2Eb.c"),
            ("a", "b.c", "amq.sub.a.b%2Ec"),
            ("ID:x", "é%", "amq.sub.ID%3Ax.%C3%A9%25"),
        ] {
            assert_eq!(subscription_queue(client, name), queue);
            let (client, name) = (client.to_owned(), name.to_owned());
            let subscription = SubscriptionQueue::Durable { client, name };
            assert_eq!(SubscriptionQueue::of(queue), Some(subscription));
        }
        let listener = SubscriptionQueue::of("amq.con.5.1.1");
        assert_eq!(listener, Some(SubscriptionQueue::Volatile));
        for other in ["orders", "amq.sub.", "amq.sub.a", "amq.sub.%4.b"] {
            assert_eq!(SubscriptionQueue::of(other), None, "{other}");
        }
    }
}
