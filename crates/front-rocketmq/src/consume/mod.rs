//! The requests of consumers.
//!
//! A [`pull`] is a partition read, and a [`pop`] leases messages to its group. [`delivery`] fills in the broker's
//! fields while it copies a message. Readers of a backlog yield to the others ([`catch_up`]).
//!
//! Offsets ([`offset`]) are a group's cursors, which tools can move ([`reset`]). [`locks`] are in memory. Clients that
//! cannot balance get their queues assigned ([`assignment`]).

mod assignment;
pub(crate) mod catch_up;
pub(crate) mod delivery;
pub(crate) mod locks;
pub(crate) mod offset;
pub(crate) mod pop;
pub(crate) mod pull;
pub(crate) mod queue_readers;
pub(crate) mod reset;
pub(crate) mod selection;
