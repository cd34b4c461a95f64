//! Codec for STOMP 1.0, 1.1 and 1.2, for servers and clients.
//!
//! ```text
//! COMMAND
//! name:value
//!
//! body NUL
//! ```
//!
//! [`StompDecoder`] reads frames and heart-beats, and [`StompWriter`] writes a frame. The crate does
//! no IO, reads no clock and gives headers no meaning, except `content-length`.
//!
//! # Invariants
//!
//! - Input from a peer cannot cause a panic. [`StompLimits`] are checked as bytes arrive, and
//!   nothing is allocated before a frame is complete.
//! - The work is linear in the input, however that is split.
//! - Whatever texts a writer gets, its output is one frame with as many headers.
//!
//! # Caveats
//!
//! - Headers that are not UTF-8 get replacement characters. So does a NUL in a written header, for
//!   which STOMP has no escape.
//! - As in ActiveMQ, an unknown escape stays as it is, where the specification requires an error.
//! - STOMP 1.0 has no escapes. A writer uses them anyway for what would break the frame.

mod decoder;
mod escape;
mod frame;
mod negotiate;
mod writer;

pub use decoder::{StompDecoder, StompInput, StompLimits, StompMalformed, frame_length};
pub use frame::{StompCommand, StompFrame};
pub use negotiate::{StompHeartBeats, StompVersion};
pub use writer::{FRAME_END, HEART_BEAT, StompWriter};
