//! The events for one worker, with the records that they name.

use std::any::Any;
use std::cell::Cell;
use std::collections::BTreeMap;
use std::ops::Range;

use broker::event::{Event, Records};
use broker::id::{MessageRef, SessionId};
use broker::properties::Properties;
use broker::record::Record;
use broker::shared_bytes::SharedBytes;
use formats::large_conversion::LargeConversion;

/// A shorter record is copied, which is cheaper than sharing its buffer between two threads.
const SHARED_BYTES_MIN: usize = 512;
/// Longer lists grow from here.
const PREPARED_MAX: usize = 512;
/// What the frames of a delivery add to its message.
const FRAMES_BYTES: usize = 64;

#[derive(Default)]
pub struct ServedEvents {
    pub(super) events: Vec<Event>,
    /// In the order of their events.
    records: Vec<ServedRecord>,
    copies: Vec<u8>,
    /// Events are handled in order, so each search begins at the record that was found last.
    last_found: Cell<usize>,
    /// The records that did not come with [`ServedEvents::push`].
    added: BTreeMap<MessageRef, SharedBytes>,
    output: Vec<(SessionId, usize)>,
}

struct ServedRecord {
    message: MessageRef,
    bytes: RecordBytes,
    converted: Option<Box<LargeConversion>>,
}

enum RecordBytes {
    Shared(SharedBytes),
    Copied(Range<usize>),
}

/// The message that an event names, its record, and an estimate of the output that the event will cause.
#[inline]
pub fn output_of<'r>(
    session: SessionId,
    event: &Event,
    stored: &'r dyn Records,
) -> Option<(MessageRef, &'r [u8], usize)> {
    let (message, delivery) = match event {
        Event::Deliver(it) => (it.message, Some(it)),
        Event::Got { delivery, .. } => (delivery.as_ref()?.message, delivery.as_ref()),
        Event::Unroutable { message, .. } => (*message, None),
        _ => return None,
    };
    let record = stored.record(message)?;
    let unpacked = delivery
        .filter(|it| it.packed_at > 0)
        .and_then(|it| Record::decode_at(record, (it.queue, it.packed_at), stored).ok());
    let bytes = unpacked.map_or(record.len(), |it| it.native.len())
        + stored.inflated_bytes(message, record, session) as usize
        + FRAMES_BYTES;
    Some((message, record, bytes))
}

impl ServedEvents {
    pub fn with_space(events: usize) -> ServedEvents {
        ServedEvents {
            events: Vec::with_capacity(events),
            records: Vec::with_capacity(events),
            ..ServedEvents::default()
        }
    }

    /// Events whose output the core has counted already. The records that they name must be
    /// [added](ServedEvents::add_records).
    pub fn counted(events: Vec<Event>, output: Vec<(SessionId, usize)>) -> ServedEvents {
        ServedEvents {
            events,
            output,
            ..ServedEvents::default()
        }
    }

    pub fn add_records(&mut self, records: impl IntoIterator<Item = (MessageRef, SharedBytes)>) {
        self.added.append(&mut records.into_iter().collect());
    }

    /// `keep` may also replace an event.
    pub fn retain(&mut self, keep: impl FnMut(&mut Event) -> bool) {
        self.events.retain_mut(keep);
    }

    pub fn is_empty(&self) -> bool {
        self.events.is_empty()
    }

    pub fn events(&self) -> &[Event] {
        &self.events
    }

    /// Returns these events, and begins the next ones with as much space.
    pub fn take(&mut self) -> ServedEvents {
        let space = |count: usize| count.next_power_of_two().min(PREPARED_MAX);
        let next = ServedEvents {
            events: Vec::with_capacity(space(self.events.len())),
            records: Vec::with_capacity(space(self.records.len())),
            output: Vec::with_capacity(space(self.output.len())),
            ..ServedEvents::default()
        };
        std::mem::replace(self, next)
    }

    /// Adds an event of `session`. Returns an estimate of the output that it will cause.
    pub fn push(&mut self, session: SessionId, event: Event, stored: &dyn Records) -> usize {
        let found = output_of(session, &event, stored);
        self.events.push(event);
        let Some((message, record, bytes)) = found else {
            return 0;
        };
        self.expect_output(session, bytes);
        self.keep(message, record, stored);
        if let Some(converted) = stored.converted(message, session)
            && let Some(kept) = self.records.last_mut().filter(|it| it.converted.is_none())
        {
            kept.converted = converted.downcast_ref().cloned().map(Box::new);
        }
        bytes
    }

    fn keep(&mut self, message: MessageRef, record: &[u8], stored: &dyn Records) {
        if self.records.last().is_some_and(|it| it.message == message) {
            return;
        }
        let shared = (record.len() >= SHARED_BYTES_MIN).then(|| stored.share(message, record));
        let bytes = match shared.flatten() {
            Some(shared) => RecordBytes::Shared(shared),
            None => {
                let start = self.copies.len();
                self.copies.extend_from_slice(record);
                RecordBytes::Copied(start..self.copies.len())
            }
        };
        self.records.push(ServedRecord {
            message,
            bytes,
            converted: None,
        });
    }

    /// What the core has counted for these events. A session can have several entries.
    pub fn expected_output(&self) -> &[(SessionId, usize)] {
        &self.output
    }

    /// For an event whose record the worker has itself.
    pub fn expect_output(&mut self, session: SessionId, bytes: usize) {
        match self.output.last_mut() {
            Some((last, sum)) if *last == session => *sum += bytes,
            Some(_) | None => self.output.push((session, bytes)),
        }
    }

    fn find(&self, message: MessageRef) -> Option<&ServedRecord> {
        let (start, count) = (self.last_found.get(), self.records.len());
        let mut places = (start..count).chain(0..start);
        let place = places.find(|it| self.records[*it].message == message)?;
        self.last_found.set(place);
        Some(&self.records[place])
    }
}

impl Records for ServedEvents {
    fn record(&self, message: MessageRef) -> Option<&[u8]> {
        if let Some(added) = self.added.get(&message) {
            return Some(added);
        }
        Some(match &self.find(message)?.bytes {
            RecordBytes::Shared(bytes) => bytes,
            RecordBytes::Copied(range) => &self.copies[range.clone()],
        })
    }

    fn share(&self, message: MessageRef, part: &[u8]) -> Option<SharedBytes> {
        if let Some(added) = self.added.get(&message) {
            return added.share(part);
        }
        let found = self.find(message)?;
        let stored = match &found.bytes {
            RecordBytes::Shared(bytes) => bytes.share(part),
            RecordBytes::Copied(_) => None,
        };
        stored.or_else(|| found.converted.as_ref()?.share(part))
    }

    /// All receivers of one worker have the same protocol.
    fn converted(&self, message: MessageRef, _receiver: SessionId) -> Option<&dyn Any> {
        if self.added.contains_key(&message) {
            return None;
        }
        Some(self.find(message)?.converted.as_deref()?)
    }

    fn with_properties(&self, record: &Record<'_>, visit: &mut dyn FnMut(&dyn Properties)) {
        formats::view::with_properties(record, visit);
    }

    fn body_of_packed(&self, message: &[u8]) -> Range<u32> {
        formats::amqp10::chunks::body_of(message)
    }
}
