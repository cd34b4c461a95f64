//! Codec for OpenWire, the protocol of ActiveMQ Classic, versions 1 to 12.
//!
//! # Overview
//!
//! The crate decodes bytes to commands and encodes commands to bytes, for servers and clients. It
//! does no IO, reads no clock and keeps no session. The caller executes the commands.
//!
//! ```text
//! bytes ─ frame ─ Decoder ─ loose | tight ─ schema ─ Command
//!                    └ unmarshalling cache      │
//! bytes ───────── Encoder ─ loose | tight ──────┘
//!                    └ marshalling cache
//! ```
//!
//! - [`negotiate()`] combines the [`WireFormatOptions`] of both peers into a [`Negotiated`], which
//!   [`OpenwireDecoder::switch`] and [`OpenwireEncoder::switch`] apply.
//! - Each type lists its fields once, in a table (`schema.rs`, `commands/`, `ids.rs`). Both
//!   encodings, all versions and the cache are generated from it.
//! - Messages are stored in one form, the record of [`canonical`], whatever encoding they arrived
//!   in. [`OpenwireEncoder::encode_record`] delivers a record to any peer.
//! - [`primitive`] and [`body`] read properties and bodies.
//!
//! # Invariants
//!
//! - Input from a peer cannot cause a panic. A length or count allocates memory only if the rest of
//!   the frame can satisfy it. [`OpenwireLimits`] and [`primitive::PrimitiveLimits`] hold the
//!   limits.
//! - A frame must be read to its last byte, and in the tight encoding to the last byte of its
//!   booleans. Otherwise it is malformed.
//! - Strings keep their received bytes ([`JavaString`]), so decoding and encoding again gives the
//!   same bytes for everything that a Java client writes.
//! - Content and properties are borrowed from the frame, and repeated names are shared. A message
//!   allocates only for its other strings, such as a correlation id.
//! - If the encoder refuses a command, its output and its cache are unchanged.
//!
//! # Caveats
//!
//! - Frames without size prefix are not supported: `SizePrefixDisabled` must not be offered.
//! - Names that identify something (destinations, ids) and elements of arrays must not be null,
//!   although ActiveMQ's types would allow it.
//! - The pre-marshalled form of nested messages, for which tight reserves a bit, is refused. No
//!   known client writes it.
//! - Records have no stack traces.

pub mod body;
mod cache;
pub mod canonical;
pub mod client;
mod command;
mod commands;
mod decoder;
mod encoder;
mod frame;
mod ids;
mod input;
mod intern;
mod limits;
mod loose;
mod malformed;
mod map_text;
pub mod negotiate;
mod opened_record;
pub mod outgoing;
pub mod primitive;
mod reader;
#[cfg(test)]
mod roundtrip;
mod schema;
mod text;
mod throwable;
mod tight;
mod writer;

pub use canonical::{
    CanonicalMessageRef, CanonicalReader, Stamp, decode_canonical, encode_canonical,
};
pub use command::{AnyStructure, OpenwireCommand};
pub use commands::*;
pub use decoder::{OpenwireDecoder, Received};
pub use encoder::OpenwireEncoder;
pub use frame::{SIZE_PREFIX_BYTES, split_frame};
pub use ids::*;
pub use limits::{
    ARRAY_ELEMENTS_MAX, CACHE_BYTES_MAX, LOOSE_STRING_BYTES_MAX, OpenwireLimits,
    TIGHT_STRING_BYTES_MAX, UNAUTHENTICATED_CACHE_BYTES_MAX, UNAUTHENTICATED_FRAME_BYTES_MAX,
};
pub use malformed::{OpenwireMalformed, Unencodable};
pub use map_text::MapText;
pub use negotiate::{Negotiated, VERSION_MAX, WireFormatOptions, negotiate};
pub use opened_record::OpenedRecord;
pub use schema::{BaseCommand, MAGIC, Magic};
pub use text::{JavaStr, JavaString, to_modified};
pub use throwable::{EXCEPTION_MESSAGE_BYTES_MAX, ExceptionClass, StackFrame, Throwable};
