//! A JMS destination as permissions see it.

use std::borrow::Cow;

use super::names::TOPICS;

/// A destination. Temporary ones have their stored names.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum JmsObject<'a> {
    Queue(&'a str),
    /// The name may have wildcards, those of JMS or of a binding key.
    Topic(&'a str),
    TemporaryQueue(&'a str),
    TemporaryTopic(&'a str),
    Exchange {
        name: Cow<'a, str>,
        key: Cow<'a, str>,
    },
}

impl JmsObject<'_> {
    /// The address and the key of a message to it.
    #[inline]
    pub fn route(&self) -> (&str, &str) {
        match self {
            JmsObject::Queue(name) | JmsObject::TemporaryQueue(name) => ("", name),
            JmsObject::Topic(name) => (TOPICS, name),
            JmsObject::TemporaryTopic(name) => (name, ""),
            JmsObject::Exchange { name, key } => (name, key),
        }
    }
}
