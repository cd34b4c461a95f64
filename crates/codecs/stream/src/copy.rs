//! The copy of a stream in another broker: how far it has come, and what the original's stored offsets mean there.
//!
//! RabbitMQ's offsets have gaps, since stored offsets take places, and may begin above 0. Those of the copy have none.
//! So an offset is translated by counting the messages between it and the end of the copy.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::batch::StreamBody;
use crate::chunk::StreamChunk;
use crate::code::{StreamMalformed, bad_frame};

/// The kinds of chunks.
const MESSAGES: u8 = 0;
const SNAPSHOT: u8 = 2;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CopyProgress {
    /// The original's next offset that the copy needs; 0 before its first chunk.
    pub end: u64,
    pub moved: u64,
    /// The places before `end` that held no message.
    pub skipped: u64,
    /// The places that the original had removed before they were read, and the messages of broken batches.
    pub lost: u64,
    /// The copy's first offset.
    pub first: u64,
    /// So many of the moved messages precede all that others have added to the copy.
    pub unmixed: u64,
}

impl CopyProgress {
    /// The copying server shows each field as the sequence of a publisher, whose name begins with this.
    pub const PREFIX: &str = "troika-migrate:";

    /// The names are stored, so they must not change.
    pub fn fields(&mut self) -> [(&'static str, &mut u64); 6] {
        [
            ("end", &mut self.end),
            ("moved", &mut self.moved),
            ("skipped", &mut self.skipped),
            ("lost", &mut self.lost),
            ("first", &mut self.first),
            ("unmixed", &mut self.unmixed),
        ]
    }

    /// `None` if a field is missing.
    pub fn read(value_of: impl Fn(&str) -> Option<u64>) -> Option<CopyProgress> {
        let mut progress = CopyProgress::default();
        for (name, field) in progress.fields() {
            *field = value_of(name)?;
        }
        Some(progress)
    }
}

impl StreamChunk<'_> {
    pub fn has_messages(&self) -> bool {
        self.kind == MESSAGES
    }

    pub fn offsets(&self) -> Range<u64> {
        self.first_offset..self.first_offset.saturating_add(self.records.into())
    }
}

/// What clients have stored in a stream, by their names.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TrackedValues {
    pub offsets: BTreeMap<String, u64>,
    pub sequences: BTreeMap<String, u64>,
}

impl TrackedValues {
    /// Takes the chunks of a stream in their order. Each segment begins with a snapshot, so retention hides nothing.
    pub fn add(&mut self, chunk: &StreamChunk<'_>, trailer: &[u8]) -> Result<(), StreamMalformed> {
        let is_snapshot = chunk.kind == SNAPSHOT;
        if is_snapshot {
            *self = TrackedValues::default();
        }
        let bodies = chunk.bodies().filter(|_| !chunk.has_messages());
        let mut lists = bodies.map(|body| match body {
            StreamBody::Message(entries) => Some(entries),
            StreamBody::Batch(_) => None,
        });
        (lists.try_for_each(|entries| self.read(entries?, is_snapshot)))
            .and_then(|()| self.read(trailer, false))
            .ok_or(bad_frame("a stored offset has an unknown format"))
    }

    /// An entry is `type u8 | length u8 | name | value u64`. In a snapshot, a sequence follows the offset of its chunk.
    fn read(&mut self, mut entries: &[u8], is_snapshot: bool) -> Option<()> {
        while !entries.is_empty() {
            let ([kind, length], rest) = entries.split_first_chunk()?;
            let (name, rest) = rest.split_at_checked(usize::from(*length))?;
            let rest = rest.get(if is_snapshot && *kind == 0 { 8 } else { 0 }..)?;
            let (value, rest) = rest.split_first_chunk()?;
            entries = rest;
            let values = match kind {
                0 => &mut self.sequences,
                1 => &mut self.offsets,
                // A time, which no client can store.
                2 => continue,
                _ => return None,
            };
            let name = String::from_utf8_lossy(name).into_owned();
            values.insert(name, u64::from_be_bytes(*value));
        }
        Some(())
    }
}

/// What a consumer's stored offset is in the copy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TranslatedOffset {
    /// `None` if the consumer's next message is at offset 0, which no stored offset can say.
    pub offset: Option<u64>,
    /// The messages that it gets again, so that it misses none that others have added to the copy.
    pub repeated: u64,
}

/// The offsets of the original's messages, from some chunk to the end of the copy.
pub struct OffsetTranslation {
    progress: CopyProgress,
    /// Consecutive messages, each with the number of those in earlier runs.
    runs: Vec<(Range<u64>, u64)>,
    messages: u64,
}

impl OffsetTranslation {
    pub fn new(progress: CopyProgress) -> OffsetTranslation {
        OffsetTranslation {
            progress,
            runs: Vec::new(),
            messages: 0,
        }
    }

    /// Takes the chunks in their order.
    pub fn add(&mut self, chunk: &StreamChunk<'_>) {
        let Range { start, end } = chunk.offsets();
        let start = start.max(self.runs.last().map_or(0, |(run, _)| run.end));
        let end = end.min(self.progress.end);
        if !chunk.has_messages() || start >= end {
            return;
        }
        match self.runs.last_mut() {
            Some((run, _)) if run.end == start => run.end = end,
            Some(_) | None => self.runs.push((start..end, self.messages)),
        }
        self.messages += end - start;
    }

    /// All chunks behind `stored` must have been added.
    pub fn translate(&self, stored: u64) -> TranslatedOffset {
        let at = self.runs.partition_point(|(run, _)| run.end <= stored);
        let done = self.runs.get(at).map_or(self.messages, |(run, before)| {
            before + (stored + 1).saturating_sub(run.start)
        });
        let seen = self.progress.moved.saturating_sub(self.messages - done);
        let kept = seen.min(self.progress.unmixed);
        TranslatedOffset {
            offset: self.progress.first.saturating_add(kept).checked_sub(1),
            repeated: seen - kept,
        }
    }
}
