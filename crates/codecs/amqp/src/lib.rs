//! Codec for AMQP 0-9-1, for servers and clients: octets to frames to events, and methods back to
//! octets.
//!
//! ```text
//!   0      1         3             7                  size+7 size+8
//!   +------+---------+-------------+  +------------+  +------+
//!   | type | channel |     size    |  |  payload   |  | 0xCE |
//!   +------+---------+-------------+  +------------+  +------+
//!    octet    short       long          size octets     octet
//! ```
//!
//! The crate has a decoder ([`frame`], [`method`], [`properties`], [`table`], [`value`]), an
//! encoder ([`encode`]), the rules of tuning ([`tune`]), and a state machine
//! ([`connection::AmqpMachine`]) that turns the octets of a socket into whole events. Server and
//! client use the same types; [`client`] has the handshake of all clients.
//!
//! The crate opens no socket, reads no clock, starts no thread and does not depend on the broker.
//! The caller checks whether a channel is open, whether a method is allowed in the current state,
//! and what its arguments mean.
//!
//! Invariants:
//!
//! - Input from a peer cannot cause a panic: every read is checked.
//! - All memory that a peer can make this crate use has a named limit:
//!   [`frame::FRAME_MAX_BEFORE_TUNE`], [`table::TABLE_DEPTH_MAX`], [`event::BODY_SIZE_MAX`],
//!   [`event::AmqpLimits`]. A declared size reserves at most [`event::BODY_RESERVE_MAX`].
//! - Content is decoded without an allocation or a copy if the caller's buffer holds its method,
//!   header and at most one body frame. A delivery encodes one method frame and copies the stored
//!   header and body once.
//! - A [`table::TableRef`] or [`properties::PropertiesRef`] from `parse` is completely checked and
//!   is not checked again.
//! - Decoding what was encoded gives the same value. Encoding what was decoded gives the same
//!   octets, except for reserved fields, unused bits, the tag `L` (written as `l`) and booleans
//!   other than 0 and 1.
//!
//! Field table tags are RabbitMQ's, which differ from the text of 0-9-1 (`s` is a 16-bit integer).
//! Error texts follow RabbitMQ where clients or test suites read them.
//!
//! Caveats: by specification a content header is one frame, so a message whose properties exceed a
//! consumer's frame limit is sent anyway, as in RabbitMQ. A content method is reported only with
//! its content, so a publish on a channel that was never opened is detected only when its content
//! is complete. AMQP 1.0 is recognised and refused.

mod borrowed_table;
pub mod client;
pub mod connection;
mod content;
pub mod encode;
pub mod error;
mod escaped;
pub mod event;
mod field;
pub mod frame;
mod mechanism;
pub mod method;
pub mod properties;
mod reader;
pub mod table;
pub mod tune;
pub mod value;

pub use borrowed_table::{BorrowedTable, EncodedArray, EncodedTable};
pub use connection::AmqpMachine;
pub use error::{AmqpMalformed, ReplyCode, Violation};
pub use escaped::sent_key;
pub use event::{AmqpEvent, AmqpLimits, AmqpStep, Content, MessageTooLarge, SuspendedFrame};
pub use frame::{ChannelNumber, FrameMax, ProtocolHeader};
pub use mechanism::SaslMechanism;
pub use method::{DeliveryTag, Method};
pub use properties::{BasicProperties, PropertiesRef};
pub use table::{AmqpValueRef, ArrayRef, TableRef};
pub use value::{AmqpValue, ShortString, Table};
