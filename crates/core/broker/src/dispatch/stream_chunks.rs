//! Delivers a stream in chunks, to [subscriptions](crate::streams::StreamCommand::Subscribe). They take turns and wait
//! like the other [consumers of a stream](super::stream), but their work is for each record, not for each message.
//!
//! A chunk has what is in memory now; it never waits to be filled. Behind it, pages and records are read ahead.
//!
//! Caveat: what was read ahead has no reserved place in the caches. With many lagging readers it is read twice.

use super::consumers::Consumer;
use super::delivery_step::DeliveryStep;
use super::{Dispatch, QueueDispatch, StallReason};
use crate::event::{Event, PageSlot};
use crate::id::{ConsumerId, MessageRef, Position, QueueId};
use crate::record::Record;
use crate::shard_state::{EntryLookup, MessageSpan, PAGE_ENTRIES};
use crate::streams::{ChunkDelivery, ChunkPart, PackedMessages, StreamFilter, StreamSubscription};

const MESSAGES_MAX: u16 = 8192;
/// One search for a chunk or for a load examines at most this many records.
const SPANS_MAX: u32 = 4096;
/// A filtered chunk includes this many other messages in a row. Clients filter again, and each chunk takes a credit.
const OTHERS_MAX: u16 = 16;
/// What the conversion of a message that is not packed usually adds at most.
const CONVERSION_BYTES: usize = 128;
/// The records for which a subscription waits, and those that are read ahead for it.
const LOAD_BYTES: u64 = 256 << 10;
const AHEAD_BYTES: u64 = 1 << 20;
const AHEAD_PAGES_MAX: u64 = 32;

/// What a subscription has besides its [`Consumer`].
#[derive(Debug)]
pub(super) struct ChunkReader {
    bytes_max: u32,
    /// Of the next chunk.
    messages_max: u16,
    filter: Option<StreamFilter>,
    /// The records before this position were requested.
    requested: Position,
}

impl ChunkReader {
    fn may_want(&self, span: MessageSpan) -> bool {
        (self.filter.as_ref()).is_none_or(|filter| filter.may_match(span.entry))
    }
}

/// The search for the next chunk.
#[derive(Default)]
struct ChunkScan {
    first: Position,
    parts: Vec<ChunkPart>,
    messages: u16,
    messages_max: u16,
    bytes: usize,
    /// The last messages, which the filter does not match.
    others: u16,
    /// Where the next search begins.
    next: Position,
    /// Why it cannot continue there.
    missing: Option<MissingPart>,
}

enum MissingPart {
    Page(PageSlot),
    Record(MessageSpan),
}

impl ChunkScan {
    /// Adds as much of a span as fits. Returns whether more may follow.
    fn add(&mut self, span: MessageSpan, message: MessageRef, record: &[u8], max: usize) -> bool {
        let is_too_long = self.messages + span.messages > self.messages_max;
        if is_too_long && !self.parts.is_empty() {
            return false;
        }
        let (skipped, place) = (span.entry.packed_at(), span.entry.packed());
        let is_continued = |last: &mut ChunkPart| {
            last.message == message && last.skipped + last.messages == skipped
        };
        let (mut messages, mut has_room) = (span.messages, true);
        // A record that is on two pages has two spans.
        let begun = self.parts.pop_if(is_continued);
        if begun.is_none() {
            let mut bytes = record.len() + place.map_or(CONVERSION_BYTES, |_| 0);
            has_room = self.bytes + bytes <= max && !is_too_long;
            if self.parts.is_empty() {
                self.first = span.first;
            } else if !has_room {
                return false;
            }
            if !has_room && place.is_some() {
                (messages, bytes) = fitting_messages(record, span, self.messages_max, max);
            }
            self.bytes += bytes;
        }
        self.parts.push(ChunkPart {
            message,
            skipped: begun.map_or(skipped, |part| part.skipped),
            messages: begun.map_or(0, |part| part.messages) + messages,
            ends_record: place.is_none_or(|place| place.messages() == messages),
        });
        self.messages += messages;
        self.next = Position(span.first.0 + u64::from(messages));
        has_room
    }

    /// Lets the chunk end with a match.
    fn drop_others(&mut self) {
        while let Some(part) = self.parts.pop_if(|part| part.messages <= self.others) {
            self.others -= part.messages;
            self.messages -= part.messages;
        }
    }
}

/// How many messages of a span in a packed record have room, and their size; at least one.
fn fitting_messages(
    record: &[u8],
    span: MessageSpan,
    messages_max: u16,
    bytes_max: usize,
) -> (u16, usize) {
    let Ok(decoded) = Record::decode(record) else {
        return (1, record.len());
    };
    let (mut count, mut bytes) = (0, 0);
    for message in PackedMessages::of(&decoded, span.entry.packed_at())
        .take(span.messages.min(messages_max).into())
    {
        let with_next = bytes + PackedMessages::LENGTH_BYTES + message.len();
        if count > 0 && with_next > bytes_max {
            break;
        }
        (count, bytes) = (count + 1, with_next);
    }
    (count.max(1), bytes)
}

impl Dispatch {
    /// Makes a subscription of a consumer that was just attached.
    pub(crate) fn read_in_chunks(
        &mut self,
        consumer: ConsumerId,
        stream: QueueId,
        subscription: StreamSubscription,
    ) {
        let queue = self.queues.get_mut(&stream).expect("it has a consumer");
        let reader = ChunkReader {
            bytes_max: subscription.chunk_bytes_max.max(1),
            messages_max: subscription.first_chunk_messages.clamp(1, MESSAGES_MAX),
            filter: subscription.filter,
            requested: Position(0),
        };
        let readers = queue.readers.get_or_insert_default();
        readers.subscriptions.insert(consumer, reader);
    }
}

impl DeliveryStep<'_> {
    /// Delivers the next chunk to a subscription. Returns the size of its records.
    pub(super) fn deliver_chunk(
        &mut self,
        queue: &mut QueueDispatch,
        (id, consumer): (ConsumerId, &mut Consumer),
        reader: &mut ChunkReader,
    ) -> u64 {
        let mut scan = self.scan_chunk(consumer, reader, queue.allowance());
        scan.drop_others();
        if scan.messages > 0 && !self.rations.take(consumer.session, scan.bytes as u64) {
            queue.consumers.close(id, consumer);
            return 0;
        }
        self.awaited.read(self.id, consumer.offset()..scan.next);
        consumer.read_to(scan.next);
        let log = self.known.log();
        if !scan.parts.is_empty() {
            consumer.count_delivered();
            reader.messages_max = MESSAGES_MAX.min(2 * reader.messages_max);
            queue.counters.deliveries.delivered += u64::from(scan.messages);
            queue.use_allowance(scan.messages.into(), self.now);
            let chunk = ChunkDelivery {
                stream: self.id,
                first: scan.first,
                messages: scan.messages,
                last_chunk: log.stream_bounds().last_chunk,
                parts: scan.parts,
            };
            self.effects.events.push(Event::Chunk {
                session: consumer.session,
                consumer: id,
                chunk: Box::new(chunk),
            });
        } else if let Some(missing) = scan.missing {
            if queue.begin_loading(id, consumer) {
                let reason = self.load_missing(missing, reader);
                queue.await_load(id, reason);
            }
            return 0;
        }
        if scan.next >= log.next() {
            self.reach_end(queue, id, consumer);
            return scan.bytes as u64;
        }
        self.lag.served_backlog(self.now);
        queue.consumers.move_to_back(id, consumer);
        if scan.messages > 0 && !queue.has_queued_readers() {
            let message_bytes = scan.bytes / usize::from(scan.messages);
            self.request_ahead(scan.next, message_bytes as u64, reader);
        }
        scan.bytes as u64
    }

    fn scan_chunk(
        &mut self,
        consumer: &Consumer,
        reader: &ChunkReader,
        allowance: u64,
    ) -> ChunkScan {
        let log = self.known.log();
        let bytes_max = self.rations.limit(consumer.session, reader.bytes_max) as usize;
        let mut scan = ChunkScan {
            next: consumer.offset(),
            messages_max: allowance.min(reader.messages_max.into()) as u16,
            ..ChunkScan::default()
        };
        for _ in 0..SPANS_MAX {
            self.entries_left = self.entries_left.saturating_sub(1);
            let span = match log.span_from(scan.next) {
                Ok(Some(span)) if scan.parts.is_empty() || span.first == scan.next => span,
                Ok(Some(_)) => break,
                Ok(None) => {
                    scan.next = log.next();
                    break;
                }
                Err(slot) => {
                    scan.missing = Some(MissingPart::Page(slot));
                    break;
                }
            };
            let message = self.shard_state.message(span.entry);
            let record = self.records.record(message);
            let is_wanted = reader.may_want(span)
                && record.is_none_or(|record| self.is_wanted(span, record, consumer, reader));
            if !is_wanted && scan.parts.is_empty() {
                scan.next = span.end();
                continue;
            }
            let Some(record) = record else {
                if scan.parts.is_empty() && self.records.is_lost(message) {
                    scan.next = span.end();
                    continue;
                }
                scan.missing = Some(MissingPart::Record(span));
                break;
            };
            if !is_wanted && scan.others + span.messages > OTHERS_MAX {
                break;
            }
            // The exact size of an inflated body is not known here.
            let is_alone = span.entry.packed().is_none() && self.records.may_inflate(record);
            if is_alone && !scan.parts.is_empty() {
                break;
            }
            let has_room = scan.add(span, message, record, bytes_max);
            if is_alone {
                scan.bytes += self
                    .records
                    .inflated_bytes(message, record, consumer.session)
                    as usize;
            }
            if !has_room || is_alone {
                break;
            }
            scan.others = match is_wanted {
                true => 0,
                false => scan.others + span.messages,
            };
        }
        scan
    }

    fn is_wanted(
        &self,
        span: MessageSpan,
        record: &[u8],
        consumer: &Consumer,
        reader: &ChunkReader,
    ) -> bool {
        let matches = |filter: &StreamFilter| {
            Record::decode(record).is_ok_and(|record| filter.matches(&record, self.records))
        };
        !consumer.skips(span.first, record) && reader.filter.as_ref().is_none_or(matches)
    }

    /// Requests what a subscription waits for, unless it is being read ahead.
    fn load_missing(&mut self, missing: MissingPart, reader: &mut ChunkReader) -> StallReason {
        let now = self.now;
        match missing {
            MissingPart::Page(slot) => {
                self.pending_loads.request_page(slot, now, self.effects);
                StallReason::Page(slot)
            }
            MissingPart::Record(span) => {
                let message = self.shard_state.message(span.entry);
                (self.awaited).insert(self.id, span.first, message, span.entry.size());
                if !self.pending_loads.is_record_pending(message) {
                    reader.requested = span.first;
                    self.request_records(LOAD_BYTES, reader);
                }
                StallReason::Record(message)
            }
        }
    }

    /// Keeps about [`AHEAD_BYTES`] behind `next` requested, and the pages of twice as much.
    fn request_ahead(&mut self, next: Position, message_bytes: u64, reader: &mut ChunkReader) {
        if message_bytes > AHEAD_BYTES {
            return;
        }
        let (log, page) = (self.known.log(), PAGE_ENTRIES as u64);
        let pages = (2 * AHEAD_BYTES / message_bytes.max(1) / page).clamp(1, AHEAD_PAGES_MAX);
        for number in 0..=pages {
            if let EntryLookup::Spilled(slot) = log.get(Position(next.0 + number * page)) {
                (self.pending_loads).request_page(slot, self.now, self.effects);
            }
        }
        reader.requested = reader.requested.max(next);
        let free = AHEAD_BYTES.saturating_sub(log.count_in(next..reader.requested) * message_bytes);
        if free >= LOAD_BYTES / 2 {
            self.request_records(free.min(2 * LOAD_BYTES), reader);
        }
    }

    /// Requests the next records that chunks will need, as one load: neighbours in the log share a read.
    fn request_records(&mut self, bytes_max: u64, reader: &mut ChunkReader) {
        let (mut wanted, mut bytes) = (Vec::new(), 0);
        // The records up to the last match, and the other messages behind it.
        let (mut kept, mut others) = (0, 0u64);
        for _ in 0..SPANS_MAX {
            let Ok(Some(span)) = self.known.log().span_from(reader.requested) else {
                break;
            };
            let (message, may_want) = (self.shard_state.message(span.entry), reader.may_want(span));
            others = match may_want {
                true => 0,
                false => others + u64::from(span.messages),
            };
            if others > u64::from(OTHERS_MAX) {
                wanted.truncate(kept);
            } else if wanted.last() != Some(&message)
                && self.records.record(message).is_none()
                && !self.records.is_lost(message)
            {
                wanted.push(message);
            }
            reader.requested = span.end();
            if may_want {
                kept = wanted.len();
            }
            bytes += u64::from(span.entry.size()) * u64::from(span.messages);
            if bytes >= bytes_max {
                break;
            }
        }
        wanted.truncate(kept);
        (self.pending_loads).request_records(wanted, self.now, self.effects);
    }
}
