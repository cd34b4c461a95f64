//! Stored AMQP 1.0 messages.
//!
//! ```text
//! [header] [the broker's notes] [message annotations] [properties] [application properties] body [footer]
//!                                                     \---------------- the bare message -------/
//! ```
//!
//! The native bytes are the sections as [`received`], without the sender's delivery annotations. In their place the
//! broker may note the sender's connection, or the job that made the message. A [`delivery`] gets a new header and
//! new message annotations, and the rest byte for byte.
//!
//! Caveat: a dead letter or a repeated job keeps its `absolute-expiry-time`, which is a part of the bare message.

pub mod address;
pub(crate) mod annotations;
pub mod chunks;
pub mod delivery;
pub(crate) mod ids;
pub(crate) mod job_copies;
pub mod received;
pub(crate) mod view;

#[cfg(test)]
mod tests;
