//! The names of JMS temporary destinations.
//!
//! Creating one needs no right, so it must not take the name of a lasting queue or exchange, not even of one that
//! is created later. ActiveMQ's clients begin these names with `ID:`, and treat every such name as a temporary
//! one. A name that begins otherwise is stored with a prefix.

use std::borrow::Cow;

const TEMPORARY_PREFIX: &str = "ID:";
const ADDED_PREFIX: &str = "ID::";

/// Whether a temporary destination can be stored under this name.
pub fn is_temporary_name(name: &str) -> bool {
    name.starts_with(TEMPORARY_PREFIX)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_temporary_destination_is_stored_under_a_temporary_name() {
        for (name, stored) in [
            ("ID:host-1-2-1:1:1", "ID:host-1-2-1:1:1"),
            ("orders", "ID::orders"),
            ("app-1-2-1:1:1", "ID::app-1-2-1:1:1"),
            ("ID::ID:x", "ID::ID:x"),
        ] {
            assert_eq!(stored_temporary_name(name), stored);
            assert_eq!(stored_temporary_name(stored), stored);
            assert_eq!(shown_temporary_name(stored), name);
        }
    }
}
