//! ActiveMQ's authorization: the rights of groups on destinations. They apply in addition to permissions.
//!
//! Invariants:
//! - What no entry permits is refused. Only temporary destinations are open while they have no entry.
//! - A consumer with wildcards needs an entry that covers all that it could match.

use std::cell::RefCell;
use std::sync::Arc;

use broker::topology::Pattern;
use declarations::activemq::names::SubscriptionQueue;
use declarations::activemq::object::JmsObject;
use declarations::mqtt_queues::MqttQueue;
use declarations::predeclared::is_reserved_name;

use crate::access::{Action, User};

/// The group of all clients.
const EVERYBODY: &str = "*";

/// The destinations of an entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum AuthorizedPlaces {
    Queues(String),
    Topics(String),
    Temporaries,
}

/// One right on some destinations.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AuthorizationEntry {
    pub places: AuthorizedPlaces,
    /// [`Action::Configure`] is ActiveMQ's `admin`.
    pub action: Action,
    /// A user needs one of these tags. `*` is for every client.
    pub tags: Arc<[String]>,
}

/// The entries as one connection uses them.
pub(super) struct ActivemqRights {
    entries: Arc<[AuthorizationEntry]>,
    /// The last permitted destination of a send, and whether it is a queue, so that a message costs no search.
    written: RefCell<Option<(Box<str>, bool)>>,
    /// The tags that a stored user has now. They replace those of its login.
    stored_tags: RefCell<Option<Vec<Arc<str>>>>,
}

impl ActivemqRights {
    pub fn new(entries: Arc<[AuthorizationEntry]>) -> ActivemqRights {
        ActivemqRights {
            entries,
            written: RefCell::default(),
            stored_tags: RefCell::default(),
        }
    }

    /// The user may have other tags from now on. `None`: those of its login count.
    pub fn set_stored_tags(&self, tags: Option<&[Arc<str>]>) {
        self.written.take();
        self.stored_tags.replace(tags.map(<[_]>::to_vec));
    }

    pub fn permit(&self, user: &User, action: Action, object: &JmsObject<'_>) -> bool {
        let (name, is_queue) = match *object {
            JmsObject::Queue(name) => (name, true),
            JmsObject::Topic(name) => (name, false),
            JmsObject::TemporaryQueue(_) | JmsObject::TemporaryTopic(_) => {
                return self.permit_temporaries(user, action);
            }
            JmsObject::Exchange { .. } => return false,
        };
        let is_written = |last: &(Box<str>, bool)| (&*last.0, last.1) == (name, is_queue);
        if action == Action::Write && self.written.borrow().as_ref().is_some_and(is_written) {
            return true;
        }
        // A right for all queues must not open the subscriptions of topics. A reply to an AMQP client is sent.
        let is_reply = action == Action::Write && SubscriptionQueue::of(name).is_none();
        if is_queue && (is_reserved_name(name) && !is_reply || MqttQueue::of(name).is_some()) {
            return false;
        }
        let is_permitted = self.granted(user, action).any(|places| match places {
            AuthorizedPlaces::Queues(pattern) => is_queue && covers(pattern, name),
            AuthorizedPlaces::Topics(pattern) => !is_queue && covers(pattern, name),
            AuthorizedPlaces::Temporaries => false,
        });
        if is_permitted && action == Action::Write {
            self.written.replace(Some((name.into(), is_queue)));
        }
        is_permitted
    }

    /// Whether the user has the right for any topic that a wildcard matches.
    pub fn permit_a_topic_of(&self, user: &User, action: Action, wildcard: &str) -> bool {
        self.granted(user, action).any(|places| match places {
            AuthorizedPlaces::Topics(pattern) => overlap(pattern, wildcard),
            AuthorizedPlaces::Queues(_) | AuthorizedPlaces::Temporaries => false,
        })
    }

    fn permit_temporaries(&self, user: &User, action: Action) -> bool {
        let is_theirs = |places: &AuthorizedPlaces| *places == AuthorizedPlaces::Temporaries;
        !self.entries.iter().any(|entry| is_theirs(&entry.places))
            || self.granted(user, action).any(is_theirs)
    }

    fn granted(&self, user: &User, action: Action) -> impl Iterator<Item = &AuthorizedPlaces> {
        let has_tag = |tag: &str| match &*self.stored_tags.borrow() {
            Some(tags) => tags.iter().any(|own| **own == *tag),
            None => user.has_tag(tag),
        };
        let has = move |tag: &String| tag == EVERYBODY || has_tag(tag);
        let entries = self.entries.iter();
        let entries =
            entries.filter(move |entry| entry.action == action && entry.tags.iter().any(has));
        entries.map(|entry| &entry.places)
    }
}

/// Whether the pattern matches every destination that the name matches. In a subscription, the broker's own
/// wildcard for many words is one, too.
fn covers(pattern: &str, name: &str) -> bool {
    let mut words = name.split('.');
    for wanted in pattern.split('.') {
        if wanted == ">" {
            return true;
        }
        let is_covered =
            |word| word != ">" && word != Pattern::MANY && (wanted == "*" || wanted == word);
        if !words.next().is_some_and(is_covered) {
            return false;
        }
    }
    words.next().is_none()
}

/// Whether a name exists that both patterns match.
fn overlap(one: &str, other: &str) -> bool {
    let (mut one, mut other) = (one.split('.'), other.split('.'));
    loop {
        match (one.next(), other.next()) {
            (Some(">"), _) | (_, Some(">")) | (None, None) => return true,
            (Some(one), Some(other)) if one == "*" || other == "*" || one == other => {}
            _ => return false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_overlap_if_a_name_matches_both() {
        for (one, other, expected) in [
            ("a.b", ">", true),
            ("a.*", "*.b", true),
            ("a", "a.>", true),
            ("a.>", "b.>", false),
            ("a.*", "a.*.c", false),
        ] {
            assert_eq!(
                (overlap(one, other), overlap(other, one)),
                (expected, expected)
            );
        }
    }

    #[test]
    fn a_pattern_covers_a_name_only_with_all_that_it_matches() {
        for (pattern, name, expected) in [
            (">", ">", true),
            ("a.>", "a", true),
            ("a.>", "a.*.>", true),
            ("a.*", "a.b", true),
            ("a.*", "a.*", true),
            ("a.*", "a.>", false),
            ("a.*", "a.#", false),
            ("a.*", "a.b.c", false),
            ("a.b", "a.*", false),
            ("a.>", "*.b", false),
            ("*.>", "#.b", false),
            ("a.>", "ab", false),
        ] {
            assert_eq!(covers(pattern, name), expected, "{pattern} {name}");
        }
    }
}
