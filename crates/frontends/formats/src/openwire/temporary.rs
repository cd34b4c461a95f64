//! The names of JMS temporary destinations.
//!
//! Creating one needs no right, so it must not take the name of a lasting queue or exchange, not even of one that
//! is created later. ActiveMQ's clients make these names of `ID:`, the rest of a connection id, a colon and a
//! number, and treat every such name as a temporary one. A name of another form is stored with a prefix.

use std::borrow::Cow;

use openwire::DestinationKind;

const TEMPORARY_PREFIX: &str = "ID:";
const ADDED_PREFIX: &str = "ID::";

/// Whether a temporary destination can be stored under this name.
pub fn is_temporary_name(name: &str) -> bool {
    let Some(rest) = name.strip_prefix(TEMPORARY_PREFIX) else {
        return false;
    };
    let before_number = rest.trim_end_matches(|it: char| it.is_ascii_digit());
    name.starts_with(ADDED_PREFIX)
        || (before_number.len() < rest.len() && before_number.ends_with(':'))
}

/// The name of the queue or address for a temporary destination. A stored name stays as it is.
pub fn stored_temporary_name(name: &str) -> Cow<'_, str> {
    match is_temporary_name(name) {
        true => Cow::Borrowed(name),
        false => Cow::Owned(format!("{ADDED_PREFIX}{name}")),
    }
}

/// The name by which JMS clients know a temporary destination.
pub fn shown_temporary_name(stored: &str) -> &str {
    let own = stored.strip_prefix(ADDED_PREFIX);
    own.filter(|own| !is_temporary_name(own)).unwrap_or(stored)
}

/// An exchange has the kind of a temporary topic, but is none.
pub fn is_temporary_destination(kind: DestinationKind, name: &str) -> bool {
    let exchange = name.strip_prefix(EXCHANGE);
    match kind {
        DestinationKind::Queue | DestinationKind::Topic => false,
        DestinationKind::TempQueue => true,
        DestinationKind::TempTopic => !exchange.is_some_and(|rest| rest.contains('/')),
    }
}

/// The name of the queue or address behind a destination.
pub fn stored_name(kind: DestinationKind, name: Cow<'_, str>) -> Cow<'_, str> {
    match is_temporary_destination(kind, &name) && !is_temporary_name(&name) {
        true => Cow::Owned(stored_temporary_name(&name).into_owned()),
        false => name,
    }
}

pub const EXCHANGE: &str = "/exchange/";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_temporary_destination_is_stored_under_a_temporary_name() {
        for (name, stored) in [
            ("ID:host-1-2-1:1:1", "ID:host-1-2-1:1:1"),
            ("orders", "ID::orders"),
            ("app-1-2-1:1:1", "ID::app-1-2-1:1:1"),
            ("ID:orders", "ID::ID:orders"),
            ("ID:orders:", "ID::ID:orders:"),
            ("ID::ID:x:1", "ID::ID:x:1"),
        ] {
            assert_eq!(stored_temporary_name(name), stored);
            assert_eq!(stored_temporary_name(stored), stored);
            assert_eq!(shown_temporary_name(stored), name);
        }
    }
}
