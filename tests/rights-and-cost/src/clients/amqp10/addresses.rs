//! The addresses of both dialects, and the objects that they mean.

use crate::attempt::{MAIN_VHOST, Named, RightTo, TOPICS};
use crate::chance::{Chance, DESTINATIONS};

#[derive(Clone, Default, Debug)]
pub struct LinkAddress {
    pub text: String,
    pub objects: Vec<Named>,
    /// Of the terminus.
    pub capabilities: &'static [&'static str],
    /// The key, if each message must have it as its subject.
    pub subject: Option<String>,
}

impl LinkAddress {
    /// In ActiveMQ's dialect a composite, if there are several parts. An exchange is in RabbitMQ's.
    pub fn of(parts: &[Named]) -> LinkAddress {
        let text = |part: &Named| match part {
            Named::Queue(name) | Named::Group(name) => format!("queue://{name}"),
            Named::Topic(name) => format!("topic://{name}"),
            Named::TemporaryQueue(name) => format!("temp-queue://{name}"),
            Named::TemporaryTopic(name) => format!("temp-topic://{name}"),
            Named::Exchange(name, None) => format!("/exchanges/{}", escaped(name)),
            Named::Exchange(name, Some(key)) => {
                format!("/exchanges/{}/{}", escaped(name), escaped(key))
            }
        };
        LinkAddress::new(
            Vec::from_iter(parts.iter().map(text)).join(","),
            parts.to_vec(),
        )
    }

    fn new(text: String, objects: Vec<Named>) -> LinkAddress {
        LinkAddress {
            text,
            objects,
            ..LinkAddress::default()
        }
    }

    /// For a sender or a receiver, in ActiveMQ's dialect.
    pub fn of_activemq(verb: RightTo, vhost: &str, chance: &mut Chance) -> LinkAddress {
        // The secret destinations are those of the main virtual host.
        let is_operator = chance.is_operator;
        chance.is_operator &= vhost == MAIN_VHOST;
        let parts = chance.destination(if verb == RightTo::Read { 3 } else { 20 });
        chance.is_operator = is_operator;
        let mut address = LinkAddress::of(&parts);
        match (&parts[..], chance.below(4)) {
            ([Named::Queue(name)], 0) => address.text.clone_from(name),
            ([Named::Topic(name)], 0) => {
                (address.text, address.capabilities) = (name.clone(), &["topic"])
            }
            (_, 1) => address.text += chance.pick(&[" ", ",", "?shop=public"]),
            _ => {}
        }
        address
    }

    /// The same in RabbitMQ's dialect, in both versions. Qpid JMS adds a prefix.
    pub fn of_rabbitmq(verb: RightTo, vhost: &str, chance: &mut Chance) -> LinkAddress {
        let (queue, exchange, sends) = (
            chance.queue(vhost),
            chance.exchange(),
            verb == RightTo::Write,
        );
        let (key, existing) = match sends {
            true => (
                chance.pick(&DESTINATIONS).to_owned(),
                Named::keyed("", &queue),
            ),
            false => (chance.binding_key(), Named::Queue(queue.clone())),
        };
        let (keyed, v1_queue) = (Named::keyed(&exchange, &key), queue.replace('/', "%2F"));
        let (text, object, subject) = match chance.below(10) {
            0 | 1 if sends => (
                LinkAddress::of(std::slice::from_ref(&keyed)).text,
                keyed,
                None,
            ),
            0..3 => (format!("/exchange/{exchange}/{key}"), keyed, None),
            3 if sends => (format!("/exchange/{exchange}"), keyed, Some(key)),
            4 if sends => ("/queue".to_owned(), existing, Some(queue)),
            5 => (format!("/topic/{key}"), Named::keyed(TOPICS, &key), None),
            6 => (format!("/queue/{v1_queue}"), existing, None),
            7 => (format!("/amq/queue/{v1_queue}"), existing, None),
            _ => (format!("/queues/{}", escaped(&queue)), existing, None),
        };
        let prefix = chance.pick(&["", "", "", "queue://", "topic://"]);
        LinkAddress {
            subject,
            ..LinkAddress::new(format!("{prefix}{text}"), vec![object])
        }
    }
}

/// Also its dots, which a check on the address as it was sent would miss.
pub fn escaped(name: &str) -> String {
    let escape = |byte: u8| match byte.is_ascii_alphanumeric() {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    name.bytes().map(escape).collect()
}
