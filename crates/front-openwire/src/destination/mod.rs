//! Destinations that clients create, use and remove.

mod first_use;
pub(crate) mod manage;
mod refused_change;
pub(crate) mod retained_messages;
pub(crate) mod temporaries;
pub(crate) mod topics;
pub(crate) mod virtual_destinations;
