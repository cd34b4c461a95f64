//! The messages that a link has taken from its source, until its target has confirmed them.
//!
//! The window keeps a copy of each record, so that a refused message is sent again without a return at
//! the source, which could count towards a delivery limit. Records lie back to back in chunks: a message
//! costs one copy and no allocation, and an empty window has no chunks. A large body has a chunk of its own, and is
//! copied in slices before it is sent.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use broker::id::Millis;
use broker::late_bodies::{BodyGap, LateBodies};
use broker::record::{Envelope, Record};
use broker::shared_bytes::SharedBytes;

use crate::end::{MessageNumber, SourceReceipt};

const CHUNK_BYTES: usize = 64 << 10;
/// An empty window keeps room for this many messages.
const IDLE_SLOTS_MAX: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WindowSlotState {
    Waiting,
    Sent,
    /// The link has yet to tell the source.
    Decided(Decision),
    Done,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Decision {
    Confirmed,
    Discarded,
    Skipped,
}

pub(crate) struct Slot {
    pub receipt: SourceReceipt,
    pub state: WindowSlotState,
    pub body_bytes: u32,
    pub taken: Millis,
    chunk: u64,
    range: Range<u32>,
}

/// The oldest message that the target has refused.
pub(crate) struct RefusedSlot {
    pub number: u64,
    pub reason: String,
    /// An operator has skipped it while it was being sent again.
    is_skipped: bool,
}

/// The records of a window.
#[derive(Default)]
pub(crate) struct Chunks {
    first: u64,
    chunks: VecDeque<Chunk>,
}

enum Chunk {
    Small(Vec<u8>),
    /// One record, and what is still missing of its body.
    Large(Arc<Vec<u8>>, LateBodies),
}

impl Chunks {
    /// Its body is complete only if it [is filled](Chunks::is_filled).
    pub fn record(&self, slot: &Slot) -> Record<'_> {
        let chunk: &[u8] = match self.of(slot) {
            Chunk::Small(bytes) => bytes,
            Chunk::Large(bytes, _) => bytes,
        };
        let bytes = &chunk[slot.range.start as usize..slot.range.end as usize];
        Record::decode(bytes).expect("encoded by the window")
    }

    fn of(&self, slot: &Slot) -> &Chunk {
        &self.chunks[(slot.chunk - self.first) as usize]
    }

    pub fn is_filled(&self, slot: &Slot) -> bool {
        !matches!(self.of(slot), Chunk::Large(_, late) if !late.is_empty())
    }

    /// The buffer of a large record.
    pub fn large_buffer(&self, slot: &Slot) -> Option<&Arc<Vec<u8>>> {
        match self.of(slot) {
            Chunk::Small(_) => None,
            Chunk::Large(bytes, _) => Some(bytes),
        }
    }

    fn push(&mut self, envelope: &Envelope<'_>, native: &[&[u8]]) -> (u64, Range<u32>) {
        // Room for a usual envelope. A larger one grows the chunk.
        let bytes = 600 + native.iter().map(|part| part.len()).sum::<usize>();
        if !matches!(self.chunks.back(), Some(Chunk::Small(last)) if last.len() + bytes <= CHUNK_BYTES)
        {
            let chunk = Vec::with_capacity(bytes.max(CHUNK_BYTES));
            self.chunks.push_back(Chunk::Small(chunk));
        }
        let number = self.first + self.chunks.len() as u64 - 1;
        let Some(Chunk::Small(chunk)) = self.chunks.back_mut() else {
            unreachable!("just ensured");
        };
        let start = chunk.len() as u32;
        envelope.encode(chunk);
        native.iter().for_each(|part| chunk.extend_from_slice(part));
        (number, start..chunk.len() as u32)
    }

    /// `last` follows the parts, and has the body.
    #[cold]
    fn push_large(
        &mut self,
        envelope: &Envelope<'_>,
        parts: &[&[u8]],
        last: SharedBytes,
    ) -> (u64, Range<u32>) {
        let mut head = Vec::new();
        envelope.encode(&mut head);
        parts.iter().for_each(|part| head.extend_from_slice(part));
        let start: usize = parts.iter().map(|part| part.len()).sum();
        let within = |at: u32| (at as usize).saturating_sub(start).min(last.len());
        let gap = BodyGap {
            offset: head.len(),
            body: within(envelope.body.start)..within(envelope.body.end),
            bytes: last,
        };
        let (record, late) = LateBodies::insert(&head, vec![gap]);
        let place = (
            self.first + self.chunks.len() as u64,
            0..record.len() as u32,
        );
        self.chunks.push_back(Chunk::Large(Arc::new(record), late));
        place
    }

    /// Frees the chunks before `kept`, or all.
    fn free_before(&mut self, kept: Option<u64>) {
        let count = kept.map_or(self.chunks.len(), |kept| (kept - self.first) as usize);
        self.chunks.drain(..count);
        self.first += count as u64;
    }
}

#[derive(Default)]
pub(crate) struct Window {
    /// The number of the first slot.
    first: u64,
    slots: VecDeque<Slot>,
    pub chunks: Chunks,
    /// The size of all slots.
    bytes: usize,
    /// Slots that are not done.
    open: usize,
    in_flight: usize,
    /// No message before it is waiting.
    next_waiting: u64,
    /// Messages before it are sent one at a time, so that none overtakes one that is refused again.
    careful_before: u64,
    decided: Vec<u64>,
    refused: Option<RefusedSlot>,
    /// Nothing is sent from a refusal until [`Window::retry`].
    is_held: bool,
}

impl Window {
    /// The number of the next message that is taken.
    pub fn end(&self) -> u64 {
        self.first + self.slots.len() as u64
    }

    pub fn first(&self) -> u64 {
        self.first
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Its records in whole chunks, and its slots.
    pub fn memory_bytes(&self) -> usize {
        (self.bytes + self.slots.len() * size_of::<Slot>()).next_multiple_of(CHUNK_BYTES)
    }

    pub fn open(&self) -> usize {
        self.open
    }

    pub fn in_flight(&self) -> usize {
        self.in_flight
    }

    pub fn is_held(&self) -> bool {
        self.is_held
    }

    pub fn refused(&self) -> Option<&RefusedSlot> {
        self.refused.as_ref()
    }

    pub fn slot(&self, number: u64) -> Option<&Slot> {
        self.slots.get(number.checked_sub(self.first)? as usize)
    }

    fn slot_mut(&mut self, number: u64) -> Option<&mut Slot> {
        self.slots.get_mut(number.checked_sub(self.first)? as usize)
    }

    /// Copies a slice of a message's body, and returns its size. `None` if nothing is missing.
    pub fn fill_slice(&mut self, number: u64) -> Option<usize> {
        let at = self.slot(number)?.chunk - self.chunks.first;
        match &mut self.chunks.chunks[at as usize] {
            Chunk::Large(record, late) if !late.is_empty() => {
                let record = Arc::get_mut(record).expect("an unfilled record is not lent");
                Some(late.fill_slice(record))
            }
            Chunk::Small(_) | Chunk::Large(..) => None,
        }
    }

    /// `large` is the last part of `native`, if that can be copied later.
    pub fn push(
        &mut self,
        receipt: SourceReceipt,
        envelope: &Envelope<'_>,
        (native, large): (&[&[u8]], Option<SharedBytes>),
        now: Millis,
    ) {
        let (chunk, range) = match large {
            None => self.chunks.push(envelope, native),
            Some(last) => (self.chunks).push_large(envelope, &native[..native.len() - 1], last),
        };
        self.bytes += range.len();
        self.open += 1;
        self.slots.push_back(Slot {
            receipt,
            state: WindowSlotState::Waiting,
            body_bytes: envelope.body.len() as u32,
            taken: now,
            chunk,
            range,
        });
    }

    /// Adds a message that is only settled.
    pub fn push_discarded(&mut self, receipt: SourceReceipt, now: Millis) {
        self.open += 1;
        self.decided.push(self.end());
        self.slots.push_back(Slot {
            receipt,
            state: WindowSlotState::Decided(Decision::Discarded),
            body_bytes: 0,
            taken: now,
            chunk: self.slots.back().map_or(self.chunks.first, |it| it.chunk),
            range: 0..0,
        });
    }

    /// The message that may be sent now.
    pub fn sendable(&mut self) -> Option<u64> {
        self.next_waiting = self.next_waiting.max(self.first);
        while self.slot(self.next_waiting)?.state != WindowSlotState::Waiting {
            self.next_waiting += 1;
        }
        let must_wait = self.next_waiting < self.careful_before && self.in_flight > 0;
        (!self.is_held && !must_wait).then_some(self.next_waiting)
    }

    pub fn mark_sent(&mut self, number: u64) {
        self.slot_mut(number).expect("it is sendable").state = WindowSlotState::Sent;
        self.in_flight += 1;
    }

    /// Ignores a message that is not in flight: its source may have failed meanwhile.
    pub fn confirm(&mut self, MessageNumber(number): MessageNumber) {
        if self.end_flight(number) {
            self.decide(number, Decision::Confirmed);
        }
    }

    pub fn refuse(&mut self, MessageNumber(number): MessageNumber, reason: &str) {
        if !self.end_flight(number) {
            return;
        }
        match &self.refused {
            Some(known) if known.number == number && known.is_skipped => {
                return self.decide(number, Decision::Skipped);
            }
            Some(known) if known.number < number => {}
            Some(_) | None => {
                self.refused = Some(RefusedSlot {
                    number,
                    reason: reason.into(),
                    is_skipped: false,
                });
            }
        }
        self.is_held = true;
        self.careful_before = self.careful_before.max(number + 2);
        self.next_waiting = self.next_waiting.min(number);
    }

    pub fn repeat(&mut self, MessageNumber(number): MessageNumber) {
        if self.end_flight(number) {
            self.careful_before = self.careful_before.max(number + 2);
            self.next_waiting = self.next_waiting.min(number);
        }
    }

    fn end_flight(&mut self, number: u64) -> bool {
        let sent = self.slot_mut(number);
        let Some(slot) = sent.filter(|slot| slot.state == WindowSlotState::Sent) else {
            return false;
        };
        slot.state = WindowSlotState::Waiting;
        self.in_flight -= 1;
        true
    }

    fn decide(&mut self, number: u64, decision: Decision) {
        self.slot_mut(number).expect("it is open").state = WindowSlotState::Decided(decision);
        self.decided.push(number);
        self.refused.take_if(|refused| refused.number == number);
    }

    pub fn retry(&mut self) {
        self.is_held = false;
    }

    /// Gives up the refused message. `false` if there is none.
    pub fn skip(&mut self) -> bool {
        let Some(refused) = &mut self.refused else {
            return false;
        };
        refused.is_skipped = true;
        let number = refused.number;
        if self.slot(number).map(|slot| slot.state) == Some(WindowSlotState::Waiting) {
            self.decide(number, Decision::Skipped);
            self.retry();
        }
        true
    }

    /// The target has failed: the next one gets all messages that were in flight.
    pub fn rewind(&mut self) {
        for number in self.first..self.end() {
            self.end_flight(number);
        }
        self.next_waiting = self.first;
    }

    /// The source has failed, and will deliver the messages from `number` on again.
    pub fn forget_from(&mut self, number: u64) {
        for number in number.max(self.first)..self.end() {
            self.end_flight(number);
            let slot = self.slot_mut(number).expect("it is in the window");
            let was = std::mem::replace(&mut slot.state, WindowSlotState::Done);
            self.open -= usize::from(was != WindowSlotState::Done);
        }
        self.decided.retain(|decided| *decided < number);
        self.refused.take_if(|refused| refused.number >= number);
        self.is_held &= self.refused.is_some();
    }

    /// Moves the numbers of the decided messages into an empty list.
    pub fn take_decided(&mut self, numbers: &mut Vec<u64>) {
        numbers.append(&mut self.decided);
    }

    pub fn mark_done(&mut self, number: u64) {
        self.slot_mut(number).expect("it is decided").state = WindowSlotState::Done;
        self.open -= 1;
    }

    /// Removes the oldest message if it is done. [`Window::free`] must follow.
    pub fn pop_done(&mut self) -> Option<(u64, SourceReceipt)> {
        let slot = (self.slots).pop_front_if(|slot| slot.state == WindowSlotState::Done)?;
        self.bytes -= slot.range.len();
        self.first += 1;
        Some((self.first - 1, slot.receipt))
    }

    pub fn free(&mut self) {
        (self.chunks).free_before(self.slots.front().map(|slot| slot.chunk));
        if self.slots.is_empty() {
            self.slots.shrink_to(IDLE_SLOTS_MAX);
            self.decided.shrink_to(IDLE_SLOTS_MAX);
        }
    }
}
