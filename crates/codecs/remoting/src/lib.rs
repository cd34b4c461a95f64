//! Codec for RocketMQ's remoting protocol, for servers and clients.
//!
//! A byte stream consists of **frames** ([`frame`]): two lengths, a header and a body. The header
//! is a command: code, opaque, flag, remark and a map of string fields. It is serialized as JSON or
//! in a compact binary form; [`command::CommandRef`] borrows from either. The string fields have
//! typed structs per code ([`header`]). A body is a message payload, raw stored records
//! ([`message`]), or JSON in fastjson's dialect ([`json`]) with the types of [`body`].
//!
//! The crate opens no socket, reads no clock and keeps no connection state: every frame is
//! independent, and `opaque` matches responses to requests. It does not interpret topics, groups or
//! offsets.
//!
//! Invariants:
//!
//! - Input cannot cause a panic. Every length is checked against the available bytes and a named
//!   limit before memory is allocated; see [`frame::RemotingLimits`] and [`json::JsonLimits`].
//! - Decoding a frame does not allocate. Fields are read in place, twice for JSON (first to
//!   validate them), and only a text with an escape is copied.
//! - Objects are written with their keys in alphabetical order, which is checked at compile time:
//!   the Go client cuts route text at known positions instead of parsing it.
//! - The broker's fields of a record are patched by position in a copy ([`message::patch`]). Body
//!   and properties are never encoded again for a delivery.
//!
//! Caveats: LZ4 and ZSTD bodies are passed on but not inflated, since a broker does not need to.
//! Topic-queue mappings of static topics are not supported and are skipped when read. `{"$ref":…}`
//! is resolved only for absolute paths; other references read as null.

pub mod client;

pub mod outgoing;

pub mod frame;

pub mod frame_writer;

pub mod command;

pub mod ext;

pub mod code;

pub mod header;

pub mod json;

pub mod body;

pub mod message;

pub mod java;

pub mod signature;

pub mod grpc;

mod bytes;

pub use code::{Language, RequestCode, ResponseCode, Version};
pub use command::{CommandRef, Flag, Opaque, Serialization};
pub use ext::ExtFields;
pub use frame::{FrameError, RemotingDecoder};
pub use frame_writer::{BodyWriter, FrameWriter, OpenFrame, Prefix};
