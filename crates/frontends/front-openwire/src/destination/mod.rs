//! Destinations that clients create, use and remove.

pub(crate) mod manage;
pub(crate) mod refused_change;
pub(crate) mod retained_messages;
