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

/// In all mappings, `/` becomes `.`, and `+` and `*` change places, so that a `*` in a filter is no wildcard.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum TopicMapping {
    /// A dot becomes `/`, as in ActiveMQ. Each topic has its own key.
    #[default]
    Swap,
    /// A dot stays, and so separates levels, as in RabbitMQ.
    DotsSeparate,
    /// Like [`TopicMapping::DotsSeparate`], but the dot in a first level such as `spBv1.0` becomes `___`.
    Sparkplug,
    /// Like [`TopicMapping::Swap`], but a key begins with `VirtualTopic.`, unless its topic begins with `$`.
    VirtualTopics,
}

/// As in ActiveMQ's `mqtt-virtual-topic-subscriptions`, a topic that has this first level does not get it twice.
const VIRTUAL_PREFIX: &str = "VirtualTopic.";

/// Replaces the dot in Sparkplug's version, as in RabbitMQ.
const VERSION_DOT: &str = "___";

/// Where `dot` is in a key that begins like `spBv1.0.`.
fn sparkplug_dot(key: &str, dot: &str) -> Option<usize> {
    let after_number = |text: &str| {
        text.find(|it: char| !it.is_ascii_digit())
            .filter(|digits| *digits > 0)
    };
    let version = key
        .strip_prefix("spBv")
        .or_else(|| key.strip_prefix("spAv"))?;
    let rest = &version[after_number(version)?..];
    let minor = rest.strip_prefix(dot)?;
    minor[after_number(minor)?..]
        .starts_with('.')
        .then_some(key.len() - rest.len())
}

impl TopicMapping {
    /// For the settings with these names.
    pub fn of(dots_separate: bool, sparkplug: bool, virtual_topics: bool) -> TopicMapping {
        match (dots_separate, sparkplug) {
            (false, _) if virtual_topics => TopicMapping::VirtualTopics,
            (false, _) => TopicMapping::Swap,
            (true, false) => TopicMapping::DotsSeparate,
            (true, true) => TopicMapping::Sparkplug,
        }
    }

    #[inline]
    pub(super) fn swaps_dots(self) -> bool {
        matches!(self, TopicMapping::Swap | TopicMapping::VirtualTopics)
    }

    /// The part of a key that clients see. It is never empty, and imitates no topic that wildcards skip.
    fn without_prefix(self, key: &str) -> &str {
        let rest = key
            .strip_prefix(VIRTUAL_PREFIX)
            .filter(|_| self == TopicMapping::VirtualTopics);
        rest.filter(|it| !it.is_empty() && !it.starts_with('$'))
            .unwrap_or(key)
    }

    /// Restores the dot of Sparkplug's version in `text`, which is the topic or filter for `key`.
    fn with_version_dot(self, key: &str, mut text: String) -> String {
        if self == TopicMapping::Sparkplug
            && let Some(at) = sparkplug_dot(key, VERSION_DOT)
        {
            text.replace_range(at..at + VERSION_DOT.len(), ".");
        }
        text
    }

    #[inline]
    fn key_byte(self, byte: u8) -> u8 {
        match byte {
            b'/' => b'.',
            b'.' if self.swaps_dots() => b'/',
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
        match self {
            TopicMapping::Swap | TopicMapping::DotsSeparate => {}
            TopicMapping::Sparkplug => {
                if let Some(at) =
                    sparkplug_dot(buffer, ".").filter(|at| topic.as_bytes()[*at] == b'.')
                {
                    buffer.replace_range(at..=at, VERSION_DOT);
                }
            }
            TopicMapping::VirtualTopics => {
                if !buffer.starts_with('$') && !buffer.starts_with(VIRTUAL_PREFIX) {
                    buffer.insert_str(0, VIRTUAL_PREFIX);
                }
            }
        }
        buffer
    }

    /// The key of a filter without `$share/NAME/`, or of a topic.
    pub fn binding_key(self, filter: &str) -> String {
        let mut key = String::new();
        self.key(filter, &mut key);
        key
    }

    /// How the name of a user, a virtual host or a client appears in the key of a topic that contains it. RabbitMQ
    /// compares keys with the name as it is.
    pub fn name_in_key(self, name: &str) -> String {
        match self {
            TopicMapping::Swap | TopicMapping::VirtualTopics => {
                TopicMapping::Swap.binding_key(name)
            }
            TopicMapping::DotsSeparate | TopicMapping::Sparkplug => name.to_owned(),
        }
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
        let key = self.without_prefix(key);
        let valid = |it| match it {
            _ if it == '#' || mqtt::is_disallowed(it) => PLACEHOLDER,
            '*' => '*',
            _ => self.filter_char(it),
        };
        self.with_version_dot(key, key.chars().map(valid).collect())
    }

    /// The inverse of [`Self::binding_key`], except for the dots of [`TopicMapping::DotsSeparate`].
    pub fn filter(self, binding_key: &str) -> String {
        let binding_key = self.without_prefix(binding_key);
        let filter = binding_key.chars().map(|it| self.filter_char(it));
        self.with_version_dot(binding_key, filter.collect())
    }

    fn filter_char(self, of_key: char) -> char {
        match of_key {
            '.' => '/',
            '/' if self.swaps_dots() => '.',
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
            TopicMapping::Sparkplug => {
                let [filter, topic] = [filter, topic]
                    .map(|it| TopicMapping::DotsSeparate.filter(&self.binding_key(it)));
                filter_matches(&filter, &topic)
            }
            TopicMapping::VirtualTopics => {
                let [filter, topic] =
                    [filter, topic].map(|it| TopicMapping::Swap.filter(&self.binding_key(it)));
                filter_matches(&filter, &topic)
            }
        }
    }
}
