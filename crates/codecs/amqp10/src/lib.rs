//! Codec for AMQP 1.0, for servers and clients.
//!
//! ```text
//!   0      4        5      6         8          4 × offset             size
//!   +------+--------+------+---------+----------+--------------+---------+
//!   | size | offset | type | channel | (ignored)| performative | payload |
//!   +------+--------+------+---------+----------+--------------+---------+
//! ```
//!
//! [`Frame::split`] finds a frame, [`Performative::decode`] and [`SaslBody::decode`] read its body, and
//! [`Message::scan`] finds the sections of a message. All types borrow from the input and are `Copy`, except
//! [`Message`]. The same types are written, with lists and maps from slices or from an [`Amqp10Encoder`].
//!
//! The crate opens no socket, reads no clock and does not depend on the broker. The caller checks whether a
//! performative is allowed in the current state; [`client`] does that for all clients.
//!
//! Invariants:
//!
//! - Input cannot cause a panic, and decoding allocates nothing.
//! - A decoded [`Value`] is completely checked, so walking it cannot fail. Checking or walking it takes time in
//!   proportion to its bytes: see [`NESTING_MAX`], [`EMPTY_ELEMENTS_MAX`] and [`ARRAY_CONSTRUCTOR_BYTES_MAX`].
//! - Every encoding of a value is accepted, as are descriptors as symbols, shortened lists, and one symbol in
//!   place of an array. Decoding what was encoded gives the same value.
//!
//! Caveats: a field accepts a string for a symbol and the reverse, and any integer that fits. Fields after the
//! last known one are ignored. Maps are not checked for duplicate keys: a lookup finds the first.

pub mod client;
mod decode;
mod encode;
mod malformed;
mod spec;
mod transfer;

pub use decode::{ARRAY_CONSTRUCTOR_BYTES_MAX, Amqp10Decoder, EMPTY_ELEMENTS_MAX, NESTING_MAX};
pub use encode::Amqp10Encoder;
pub use malformed::Amqp10Malformed;
pub use spec::*;
pub use transfer::{TransferProgress, begin_transfer, write_disposition, write_transfer};
