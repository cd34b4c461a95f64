//! Topics and filters as routing keys, and back.

use mqtt::{filter_matches, levels_match};

/// Replaces what a topic must not contain, and an empty key.
const PLACEHOLDER: char = '_';

/// Whether no client may publish to a topic, or to a key, with this separator of levels. The server has its statistics
/// below `$SYS/broker`, but Mosquitto's bridges report their state below `$SYS/broker/connection`.
pub fn is_reserved(name: &str, separator: char) -> bool {
    let mut levels = name.split(separator);
    match levels.next() {
        Some("$SYS") => levels.next() == Some("broker") && levels.next() != Some("connection"),
        first => first == Some("$share"),
    }
}

/// In both mappings, `/` becomes `.`, and `+` and `*` change places, so that a `*` in a filter is no wildcard.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TopicMapping {
    /// A dot becomes `/`, as in ActiveMQ. Each topic has its own key.
    #[default]
    Swap,
    /// A dot stays, and so separates levels, as in RabbitMQ.
    DotsSeparate,
}

impl TopicMapping {
    #[inline]
    fn key_byte(self, byte: u8) -> u8 {
        match byte {
            b'/' => b'.',
            b'.' if self == TopicMapping::Swap => b'/',
            b'+' => b'*',
            b'*' => b'+',
            other => other,
        }
    }

    /// The routing key of a topic. It replaces the content of `buffer`.
    #[inline]
    pub fn key<'b>(self, topic: &str, buffer: &'b mut String) -> &'b str {
        let mut bytes = std::mem::take(buffer).into_bytes();
        bytes.clear();
        bytes.extend(topic.bytes().map(|byte| self.key_byte(byte)));
        *buffer = String::from_utf8(bytes).expect("only ASCII was replaced");
        buffer
    }

    /// The key of a filter without `$share/NAME/`, or of a topic.
    pub fn binding_key(self, filter: &str) -> String {
        let mut key = String::new();
        self.key(filter, &mut key);
        key
    }

    #[inline]
    pub(super) fn is_key_of(self, topic: &str, key: &str) -> bool {
        let pairs = topic.bytes().zip(key.bytes());
        topic.len() == key.len()
            && pairs.fold(true, |same, (own, other)| {
                same & (self.key_byte(own) == other)
            })
    }

    /// A valid topic for any routing key.
    pub fn topic(self, key: &str) -> String {
        if key.is_empty() {
            return PLACEHOLDER.into();
        }
        let valid = |it| match it {
            _ if it == '#' || mqtt::is_disallowed(it) => PLACEHOLDER,
            '*' => '*',
            _ => self.filter_char(it),
        };
        key.chars().map(valid).collect()
    }

    /// The inverse of [`Self::binding_key`], except for the dots of [`TopicMapping::DotsSeparate`].
    pub fn filter(self, binding_key: &str) -> String {
        binding_key.chars().map(|it| self.filter_char(it)).collect()
    }

    fn filter_char(self, of_key: char) -> char {
        match of_key {
            '.' => '/',
            '/' if self == TopicMapping::Swap => '.',
            '*' => '+',
            '+' => '*',
            other => other,
        }
    }

    /// Whether the filter's binding matches the topic's key, and MQTT's rule for `$` allows it.
    #[inline]
    pub fn matches(self, filter: &str, topic: &str) -> bool {
        match self {
            TopicMapping::Swap => filter_matches(filter, topic),
            TopicMapping::DotsSeparate => {
                levels_match(filter, topic, |byte| matches!(byte, b'/' | b'.'))
            }
        }
    }
}
