//! A message is one data section of AMQP 1.0. Its body is a mark, and then the filler.
//!
//! ```text
//! run u64 | due time u64 | producer u32 | number among the producer's messages u64 | filler
//! ```

use crate::payload::{self, Nanos, RunId, STAMP_BYTES};

pub const MARK_BYTES: usize = STAMP_BYTES + 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamMark {
    pub run: RunId,
    pub due: Nanos,
    pub producer: u32,
    pub number: u64,
}

/// All messages of a run are equal but for their marks.
pub struct StreamTemplate {
    bytes: Vec<u8>,
    /// The size of the section's header.
    body_at: usize,
}

impl StreamTemplate {
    pub fn new(size: usize) -> StreamTemplate {
        let mut bytes = vec![0x00, 0x53, 0x75];
        match u8::try_from(size) {
            Ok(size) => bytes.extend([0xA0, size]),
            Err(_) => bytes.extend([0xB0].into_iter().chain((size as u32).to_be_bytes())),
        }
        let body_at = bytes.len();
        bytes.extend(payload::body(size));
        StreamTemplate { bytes, body_at }
    }

    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    pub fn marked(&mut self, mark: StreamMark) -> &[u8] {
        let body = &mut self.bytes[self.body_at..];
        payload::stamp(body, mark.run, mark.due);
        body[STAMP_BYTES..][..4].copy_from_slice(&mark.producer.to_be_bytes());
        body[STAMP_BYTES + 4..][..8].copy_from_slice(&mark.number.to_be_bytes());
        &self.bytes
    }

    /// What is at the place of the mark, in any message.
    pub fn mark_of(&self, message: &[u8]) -> Option<StreamMark> {
        let (run, rest) = message.get(self.body_at..)?.split_first_chunk()?;
        let (due, rest) = rest.split_first_chunk()?;
        let (producer, rest) = rest.split_first_chunk()?;
        Some(StreamMark {
            run: RunId(u64::from_be_bytes(*run)),
            due: Nanos(u64::from_be_bytes(*due)),
            producer: u32::from_be_bytes(*producer),
            number: u64::from_be_bytes(*rest.first_chunk()?),
        })
    }

    pub fn has_filler(&self, message: &[u8]) -> bool {
        let filler = self.body_at + MARK_BYTES..;
        message.get(filler.clone()) == self.bytes.get(filler)
    }
}
