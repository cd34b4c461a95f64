//! The requests that store a message.
//!
//! A sent message ([`send`], [`batch`]) is stored ([`storing`]) in the format that a pull returns ([`message`]), with
//! the broker's own fields empty. The physical offset in the protocol is the internal message reference.
//!
//! Messages sent back for a retry ([`retry`]) and delayed messages are new messages, invisible until due. A sender can
//! [`recall`] a timed one. A [`reply`] is also pushed to the producer that waits for it.

pub(crate) mod batch;
pub(crate) mod message;
pub(crate) mod mirrored;
pub(crate) mod recall;
pub(crate) mod reply;
pub(crate) mod retry;
mod retry_limit;
pub(crate) mod send;
mod send_target;
pub(crate) mod storing;
mod unique;
