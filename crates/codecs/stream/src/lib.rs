//! Codec for RabbitMQ's stream protocol, for servers and clients.
//!
//! ```text
//! size u32 | response 1 bit, key 15 bits | version u16 | [correlation id u32] | [code u16] | fields
//! ```
//!
//! [`StreamFrame::decode`] reads a frame of either side, and [`StreamFrame::encode`] writes one.
//! [`StreamPublishWriter`] and [`StreamChunkWriter`] write messages straight into an output buffer. [`StreamUnpacker`]
//! unpacks a sub-entry batch in steps. [`StreamClient`] logs in, and [`StreamChunkReader`] reads a chunk while it
//! arrives. [`StreamSubscriber`] reads a stream for a migration, and [`OffsetTranslation`] carries its stored offsets
//! over. The crate does no I/O and reads no clock.
//!
//! The reference is `PROTOCOL.adoc` of RabbitMQ 4.3. Where its server differs from that text, the server counts.
//!
//! # Invariants
//!
//! - Input from a peer cannot cause a panic. A frame's size is checked as soon as its first four bytes arrive.
//! - Decoding allocates nothing, and takes time in proportion to the frame. An incomplete frame takes constant time.
//! - A decoded frame is completely checked, so walking its lists or entries cannot fail. Only the inside of a batch is
//!   left to the unpacker: a bad batch is not a bad frame.
//! - Decoding what was encoded gives the same frame.
//!
//! # Caveats
//!
//! - The encoder cuts a text or filter value at 65,534 bytes. It checks nothing else.
//! - A null text reads as an empty one. Other texts must be UTF-8, and counts must be right. RabbitMQ checks neither.

mod batch;
mod chunk;
mod client;
mod code;
mod copy;
mod decode;
mod encode;
mod fields;
mod frame;
mod list;
mod publish;
mod reader;
mod subscriber;
mod unpack;

pub use batch::{StreamBatch, StreamBody, StreamCodec, StreamMessages};
pub use chunk::{
    CHUNK_ENTRIES_MAX, DELIVER_OVERHEAD_BYTES, StreamChunk, StreamChunkWriter, put_deliver_head,
};
pub use client::{StreamClient, StreamLogin};
pub use code::{StreamCode, StreamKey, StreamMalformed};
pub use copy::{CopyProgress, OffsetTranslation, TrackedValues, TranslatedOffset};
pub use fields::StreamField;
pub use frame::*;
pub use list::{StreamItems, StreamList, StreamPairs};
pub use publish::{StreamEntries, StreamEntry, StreamPublish, StreamPublishWriter};
pub use reader::StreamChunkReader;
pub use subscriber::{StreamSubscriber, SubscriberEvent};
pub use unpack::{BATCH_BYTES_MAX, StreamUnpacker};
