//! The users of ActiveMQ's web console, whose names may also be those of the broker's users.

use std::borrow::Cow;

use broker::topology::{Topology, UserSpec};
use config::activemq::{ACTIVEMQ_ONLY_TAG, CONSOLE_SUFFIX, HTTP_ONLY_TAG};

/// The stored user that a name at an HTTP API stands for. A user that an operator has created keeps its name.
pub(super) fn stored_name<'n>(name: &'n str, topology: &Topology) -> Cow<'n, str> {
    let has = |user: &UserSpec, wanted: &str| user.tags.iter().any(|tag| **tag == *wanted);
    if topology
        .user(name)
        .is_none_or(|user| has(user, ACTIVEMQ_ONLY_TAG))
    {
        let apart = format!("{name}{CONSOLE_SUFFIX}");
        if topology
            .user(&apart)
            .is_some_and(|user| has(user, HTTP_ONLY_TAG))
        {
            return apart.into();
        }
    }
    name.into()
}
