//! Producers, and the way of a message from a client to the broker.

pub(crate) mod blocked_sends;
mod claims;
mod composite;
mod flow_control;
mod open;
pub(crate) mod prepared;
mod record;
pub(crate) mod send;
pub(crate) mod sessions;
