//! ActiveMQ's authorization: the rights of groups on destinations. They apply in addition to permissions.
//!
//! Invariants:
//! - What no entry permits is refused. Only temporary destinations are open while they have no entry.
//! - A consumer with wildcards needs an entry that covers all that it could match. So no delivery needs a check.

use std::cell::RefCell;
use std::sync::Arc;

use broker::topology::Pattern;
use openwire::DestinationKind;

use super::connection::{OpenwireConnection, OpenwireScope};
use super::destination::DestinationName;
use super::error::OpenwireError;
use super::manage_destination::owner;
use super::names::SubscriptionQueue;
use crate::access::{Action, User};
use crate::frontend::Context;
use crate::predeclared::is_reserved_name;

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
    pub tags: Vec<String>,
}

/// The rights of one connection.
pub(super) struct ClientRights {
    entries: Arc<[AuthorizationEntry]>,
    /// The last permitted destination of a send, so that a message costs no search.
    written: RefCell<Option<DestinationName>>,
}

impl ClientRights {
    /// `None` if there is no authorization. An administrator of the HTTP API, who can change all rights, has none
    /// either.
    pub fn of(
        connection: &OpenwireConnection,
        user: &User,
        scope: &OpenwireScope<'_, '_>,
    ) -> Option<Box<ClientRights>> {
        let entries = scope.shared.settings.activemq.authorization.as_ref()?;
        let is_operator = scope
            .cx
            .connections
            .local_user(connection.session)
            .is_some()
            && user.tags.iter().any(|tag| &**tag == "administrator");
        (!is_operator).then(|| {
            Box::new(ClientRights {
                entries: Arc::clone(entries),
                written: RefCell::default(),
            })
        })
    }

    pub fn permit(
        &self,
        user: &User,
        action: Action,
        place: &DestinationName,
        cx: &Context<'_>,
    ) -> bool {
        if place.kind.is_temporary() {
            // Here, temporary and permanent destinations share their names. Clients put a colon into the former.
            // STOMP's names for exchanges, which no entry can permit, begin with a slash.
            let could_be_permanent = owner(place, cx) == Some(None)
                || !place.name.contains(':')
                || place.name.starts_with('/');
            return !could_be_permanent && self.permit_temporaries(user, action);
        }
        if action == Action::Write && self.written.borrow().as_ref() == Some(place) {
            return true;
        }
        let is_queue = place.kind == DestinationKind::Queue;
        // A right for all queues must not open the subscriptions of topics. A reply to an AMQP client is sent.
        let is_reply = action == Action::Write && SubscriptionQueue::of(&place.name).is_none();
        if is_queue && is_reserved_name(&place.name) && !is_reply {
            return false;
        }
        let is_permitted = self.granted(user, action).any(|places| match places {
            AuthorizedPlaces::Queues(pattern) => is_queue && covers(pattern, &place.name),
            AuthorizedPlaces::Topics(pattern) => !is_queue && covers(pattern, &place.name),
            AuthorizedPlaces::Temporaries => false,
        });
        if is_permitted && action == Action::Write {
            self.written.replace(Some(place.clone()));
        }
        is_permitted
    }

    fn permit_temporaries(&self, user: &User, action: Action) -> bool {
        let is_theirs = |places: &AuthorizedPlaces| *places == AuthorizedPlaces::Temporaries;
        !self.entries.iter().any(|entry| is_theirs(&entry.places))
            || self.granted(user, action).any(is_theirs)
    }

    fn granted(&self, user: &User, action: Action) -> impl Iterator<Item = &AuthorizedPlaces> {
        let has = |tag: &String| tag == EVERYBODY || user.tags.iter().any(|own| **own == **tag);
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

impl OpenwireConnection {
    /// The first use of a queue or topic creates it.
    ///
    /// # Errors
    /// The destination does not exist, and the client lacks the right `admin`.
    pub fn authorize_first_use(
        &self,
        place: &DestinationName,
        scope: &OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        if !self.client.has_rights() || place.kind.is_temporary() || place.is_advisory() {
            return Ok(());
        }
        let (cx, topics) = (&*scope.cx, &scope.shared.topics);
        let exists = match place.kind {
            DestinationKind::Queue => place.missing_queue(cx.names).is_none(),
            _ => topics.contains(&place.name),
        };
        if exists {
            return Ok(());
        }
        let permitted = self
            .client
            .check_rights(Action::Configure, place, "create", cx);
        // After a restart, only the settings and the durable subscriptions say which topics exist.
        let is_older = || {
            let mut configured = scope.shared.settings.activemq.topics.iter();
            place.kind == DestinationKind::Topic
                && (configured.any(|name| **name == *place.name)
                    || topics.all(cx.names).contains(&*place.name))
        };
        permitted.or_else(|error| is_older().then_some(()).ok_or(error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
