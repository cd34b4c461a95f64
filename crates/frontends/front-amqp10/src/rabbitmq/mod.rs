//! RabbitMQ's dialect: links whose addresses name its queues and exchanges.

pub(crate) mod address;
mod arguments;
pub(crate) mod consumer_timeout;
mod declare;
pub(crate) mod direct_reply;
pub(crate) mod filters;
pub(crate) mod management;
pub(crate) mod single_active;
pub(crate) mod source;
pub(crate) mod target;

/// What `open` offers for this dialect.
pub(crate) const CAPABILITIES: &[&str] = &["LINK_PAIR_V1_0"];
