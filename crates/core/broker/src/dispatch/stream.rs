//! Delivers the messages of streams. Each consumer reads all messages from an offset of its own.
//! Nothing is logged, marked or leased, so consumers cost the log nothing.
//!
//! A step visits only consumers that can read on. The others wait in [`StreamReaders`]: at the end
//! of the stream until a message arrives, or for a page or record that is being loaded. At most
//! [`LOADING_MAX`] consumers of a stream load at a time, so that any number of them can read old
//! messages in bounded memory.

use std::collections::{BTreeSet, VecDeque};

use super::brakes::UNLIMITED;
use super::consumer_list::ConsumerRank;
use super::consumers::{Consumer, ConsumerTable, SessionDispatch};
use super::delivery_step::DeliveryStep;
use super::reads::MessageScan;
use super::scan_hashes::Sieve;
use super::serve::{has_turn, is_served};
use super::stream_chunks::ChunkReader;
use super::stream_takeover::UnfinishedReads;
use super::{QueueDispatch, StallReason};
use crate::band::{Band, Frontier};
use crate::command_batch::{AckMode, Destination, StreamStart};
use crate::event::{CONVERTED_AHEAD_BYTES_MIN, Delivery, Event, Load};
use crate::id::{ConsumerId, MessageRef, Millis, Position, SessionId};
use crate::map::IdMap;
use crate::message_group::InMessageGroup;
use crate::record::Record;
use crate::shard_state::{EntryLookup, QueueState, ReleaseCounts};

/// The consumers of a stream that load messages at the same time.
const LOADING_MAX: usize = 8;
/// The limits of what a consumer reads before the next one has its turn.
const TURN_MESSAGES_MAX: u64 = 128;
const TURN_BYTES_MAX: u32 = 256 << 10;

/// The consumers of a stream that cannot read on.
#[derive(Debug, Default)]
pub(super) struct StreamReaders {
    /// Have read everything.
    at_end: BTreeSet<ConsumerId>,
    /// Where the stream ended when they had.
    end: Position,
    loading: Vec<(ConsumerId, StallReason)>,
    /// Wait until fewer consumers are loading.
    queued: VecDeque<ConsumerId>,
    /// Empty unless there is a single active consumer.
    pub unfinished: UnfinishedReads,
    /// The consumers that get chunks, whether they can read on or not.
    pub subscriptions: IdMap<ConsumerId, ChunkReader>,
}

impl StreamReaders {
    /// The consumers that can read on because messages have arrived.
    fn take_arrived(&mut self, end: Position) -> BTreeSet<ConsumerId> {
        match std::mem::replace(&mut self.end, end) {
            before if before < end => std::mem::take(&mut self.at_end),
            _ => BTreeSet::new(),
        }
    }

    /// The consumers that can read on because something was loaded.
    fn take_loaded(&mut self, is_pending: impl Fn(StallReason) -> bool) -> Vec<ConsumerId> {
        let loaded = self.loading.extract_if(.., |(_, what)| !is_pending(*what));
        let mut ready: Vec<_> = loaded.map(|(id, _)| id).collect();
        // Those that waited longer load next, also in the places of detached consumers.
        let count = (LOADING_MAX - self.loading.len()).min(self.queued.len());
        ready.splice(0..0, self.queued.drain(..count));
        ready
    }

    pub fn forget(&mut self, id: ConsumerId) {
        self.at_end.remove(&id);
        self.subscriptions.remove(&id);
        self.loading.retain(|(other, _)| *other != id);
        self.queued.retain(|other| *other != id);
    }
}

impl Consumer {
    /// The offset of the next message that it reads.
    pub(super) fn offset(&self) -> Position {
        self.scan.at(Band::FIRST)
    }

    pub(super) fn read_to(&mut self, next: Position) {
        self.scan = Frontier::in_stream(next.max(self.offset()));
    }

    /// Sets the offset of a new consumer.
    pub fn start_reading(&mut self, known: &QueueState) {
        let end = known.next_position(Band::FIRST);
        let start = match self.options.start {
            StreamStart::Offset(offset) => offset,
            _ if self.browses() => Position(0),
            StreamStart::First => Position(0),
            StreamStart::Last => known.log().live_before(end).unwrap_or(end),
            StreamStart::Next => end,
            StreamStart::Time(time) => {
                self.stored_from = time;
                known.log().page_before(time)
            }
        };
        self.read_to(start);
        self.end = Frontier::in_stream(end);
    }

    /// A fetch does not wait for future messages.
    fn end_fetch(&mut self) {
        if self.fetching > 0 {
            self.fetching = 0;
            self.notified = false;
        }
    }

    /// Whether a message was stored before the time at which the consumer starts. Messages that
    /// arrived after the consumer are never skipped, so a time in the future means the next one.
    pub(super) fn skips(&self, position: Position, record: &[u8]) -> bool {
        self.stored_from > Millis(0)
            && position < self.end.at(Band::FIRST)
            && Record::decode(record)
                .is_ok_and(|record| record.envelope.received < self.stored_from)
    }
}

impl QueueDispatch {
    /// Lets consumers read on that waited for a load. Returns whether there were any, or none
    /// waits any more.
    pub fn wake_readers(
        &mut self,
        consumers: &mut ConsumerTable,
        is_pending: impl Fn(StallReason) -> bool,
    ) -> bool {
        let readers = self.readers.as_mut();
        let loaded = readers.map(|readers| readers.take_loaded(is_pending));
        let loaded = loaded.unwrap_or_default();
        let is_woken = !loaded.is_empty();
        self.open_readers(loaded.into_iter(), consumers);
        is_woken || !self.is_loading()
    }

    /// Whether consumers of a stream wait for a load, or for their turn to load.
    pub fn is_loading(&self) -> bool {
        let readers = self.readers.as_ref();
        readers.is_some_and(|readers| !readers.loading.is_empty() || !readers.queued.is_empty())
    }

    /// Whether so many consumers load that others wait for their turn.
    pub(super) fn has_queued_readers(&self) -> bool {
        (self.readers.as_ref()).is_some_and(|readers| !readers.queued.is_empty())
    }

    /// Takes a consumer off the lists that needs a load. Returns false if it must wait for its turn first.
    pub(super) fn begin_loading(&mut self, id: ConsumerId, consumer: &mut Consumer) -> bool {
        consumer.awaits_load = true;
        self.consumers.close(id, consumer);
        let readers = self.readers.get_or_insert_default();
        let has_turn = readers.loading.len() < LOADING_MAX;
        if !has_turn {
            readers.queued.push_back(id);
        }
        has_turn
    }

    pub(super) fn await_load(&mut self, id: ConsumerId, reason: StallReason) {
        let readers = self.readers.get_or_insert_default();
        readers.loading.push((id, reason));
    }

    /// Takes a consumer off the lists until a message arrives.
    fn wait_at_end(&mut self, id: ConsumerId, consumer: &mut Consumer) {
        self.consumers.close(id, consumer);
        self.readers.get_or_insert_default().at_end.insert(id);
    }

    fn open_readers(
        &mut self,
        ids: impl Iterator<Item = ConsumerId>,
        consumers: &mut ConsumerTable,
    ) {
        for id in ids {
            let consumer = consumers.get_mut(&id).expect("attached to this queue");
            consumer.awaits_load = false;
            self.consumers.list(id, consumer);
        }
    }
}

impl DeliveryStep<'_> {
    /// Serves the consumers of a stream in turn. Returns whether some can still read on.
    pub fn serve_readers(
        &mut self,
        queue: &mut QueueDispatch,
        consumers: &mut ConsumerTable,
        sessions: &IdMap<SessionId, SessionDispatch>,
    ) -> bool {
        let end = self.known.next_position(Band::FIRST);
        let arrived = queue.readers.get_or_insert_default().take_arrived(end);
        queue.open_readers(arrived.into_iter(), consumers);
        let mut at = ConsumerRank::FIRST;
        // Without an allowance, only browsers and the consumers that fetch need an answer.
        while let Some(id) = match queue.allowance() {
            0 => queue.consumers.polling_from(at),
            _ => queue.consumers.open_from(at),
        } {
            if self.is_over() {
                return true;
            }
            let consumer = consumers.get_mut(&id).expect("attached to this queue");
            at = consumer.rank;
            if queue.allowance() == 0 && !consumer.browses() {
                self.end_fetch(queue, id, consumer);
                at = at.after();
            } else if is_served(queue, id, consumer, sessions) {
                let bytes = self.take_turn(queue, id, consumer);
                self.count_bytes(bytes.max(self.delivery_bytes_min));
            } else {
                if !has_turn(queue, id, consumer) {
                    consumer.end_fetch();
                }
                queue.consumers.close(id, consumer);
            }
            consumer.answer_drain(id, self.effects);
        }
        self.notify_readers(queue, consumers);
        false
    }

    /// Delivers the next messages to a consumer. Returns the size of their records.
    fn take_turn(
        &mut self,
        queue: &mut QueueDispatch,
        id: ConsumerId,
        consumer: &mut Consumer,
    ) -> u64 {
        let readers = queue.readers.get_or_insert_default();
        if let Some(mut reader) = readers.subscriptions.remove(&id) {
            let bytes = self.deliver_chunk(queue, (id, consumer), &mut reader);
            let readers = queue.readers.get_or_insert_default();
            readers.subscriptions.insert(id, reader);
            return bytes;
        }
        let (end, allowance) = match consumer.browses() {
            true => (consumer.end.at(Band::FIRST), UNLIMITED),
            false => (self.known.next_position(Band::FIRST), queue.allowance()),
        };
        let filter = consumer.options.filter.as_deref();
        let (filters, records, of) = (self.filters, self.records, Destination::Queue(self.id));
        // A consumer that is alone reads each message once anyway.
        let is_worth = || queue.consumers.receivers() > 1 && filter.is_some_and(Sieve::suits);
        let keys = consumer.keys.as_deref().filter(|_| is_worth());
        let scan = MessageScan {
            receiver: consumer.session,
            pages: self.known.log(),
            from: consumer.offset(),
            end,
            messages_max: consumer
                .can_take_now()
                .min(TURN_MESSAGES_MAX.min(allowance)) as u32,
            bytes_max: self.rations.limit(consumer.session, TURN_BYTES_MAX),
            tags: None,
            sieve: keys.map(|keys| Sieve::in_log(of, keys)),
        };
        let start = filters.spent();
        let scanned = scan.run(self.shard_state, records, filters, |position, record| {
            !consumer.skips(position, record)
                && filter.is_none_or(|filter| {
                    let record =
                        Record::decode_at(record, (self.id, self.packed_at(position)), records);
                    let sieved = scan.sieve.zip(Some(position));
                    record.is_ok_and(|it| filters.matches_decoded(filter, of, &it, sieved, records))
                })
        });
        let next = match &scanned {
            Ok(found) => found.next,
            Err((_, next)) => *next,
        };
        let from = scan.from;
        let examined = next.0.saturating_sub(from.0).max(1);
        let examined = u32::try_from(examined).unwrap_or(u32::MAX);
        self.entries_left = self.entries_left.saturating_sub(examined);
        self.count_filter_steps(start);
        let is_awaited = |message| records.awaits_conversion(message, consumer.session);
        if let Ok(found) = &scanned
            && found.bytes >= CONVERTED_AHEAD_BYTES_MIN as u64
            && found
                .messages
                .iter()
                .any(|(_, message)| is_awaited(*message))
        {
            if queue.begin_loading(id, consumer) {
                queue.await_load(id, StallReason::Conversion);
            }
            return 0;
        }
        if let Ok(found) = &scanned
            && !self.rations.take(consumer.session, found.bytes)
        {
            queue.consumers.close(id, consumer);
            return 0;
        }
        consumer.read_to(next);
        match scanned {
            Ok(found) => {
                for (position, message) in found.messages {
                    consumer.count_delivered();
                    self.deliver_copy(queue, id, consumer, position, message);
                }
                self.awaited.read(self.id, from..next);
                if next < end {
                    self.lag.served_backlog(self.now);
                    queue.consumers.move_to_back(id, consumer);
                } else {
                    self.reach_end(queue, id, consumer);
                }
                found.bytes
            }
            Err((load, _)) => {
                if queue.begin_loading(id, consumer) {
                    queue.await_load(id, self.load(load, next));
                }
                0
            }
        }
    }

    /// The place of a message in its record. Its page is in memory.
    fn packed_at(&self, position: Position) -> u16 {
        match self.known.log().get(position) {
            EntryLookup::Entry(entry) => entry.packed_at(),
            EntryLookup::Absent | EntryLookup::Spilled(_) => unreachable!("a scan has found it"),
        }
    }

    fn deliver_copy(
        &mut self,
        queue: &mut QueueDispatch,
        id: ConsumerId,
        consumer: &Consumer,
        position: Position,
        message: MessageRef,
    ) {
        let delivery = Delivery {
            session: consumer.session,
            consumer: id,
            queue: self.id,
            position,
            message,
            packed_at: self.packed_at(position),
            redelivered: false,
            counts: ReleaseCounts::default(),
            in_message_group: InMessageGroup::No,
        };
        if !consumer.browses() {
            queue.counters.deliveries.count(&delivery);
            queue.use_allowance(1, self.now);
        }
        if consumer.is_single_active() && consumer.options.ack_mode != AckMode::Auto {
            let readers = queue.readers.get_or_insert_default();
            readers.unfinished.delivered(position);
        }
        self.effects.events.push(Event::Deliver(delivery));
    }

    /// The consumer has read everything.
    pub(super) fn reach_end(
        &mut self,
        queue: &mut QueueDispatch,
        id: ConsumerId,
        consumer: &mut Consumer,
    ) {
        if consumer.browses() {
            self.end_browse(id, consumer);
        }
        consumer.end_fetch();
        queue.wait_at_end(id, consumer);
    }

    /// Requests what a consumer needs to read on from a position.
    fn load(&mut self, load: Load, from: Position) -> StallReason {
        match load {
            Load::Page(slot) => {
                self.pending_loads
                    .request_page(slot, self.now, self.effects);
                StallReason::Page(slot)
            }
            Load::Records(messages) => {
                let first = messages[0];
                if let EntryLookup::Entry(entry) = self.known.entry(from) {
                    self.awaited.insert(self.id, from, first, entry.size());
                }
                // Requested again even if another queue has requested the same records: they could
                // be evicted before this consumer uses them.
                self.pending_loads
                    .request_records_again(messages, self.now, self.effects);
                StallReason::Record(first)
            }
            Load::Candidates { .. } => unreachable!("a scan needs only pages and records"),
        }
    }

    /// Notifies consumers once that a fetch would return a message.
    fn notify_readers(&mut self, queue: &mut QueueDispatch, consumers: &mut ConsumerTable) {
        let mut at = ConsumerRank::FIRST;
        while let Some(id) = queue.consumers.watching_from(at)
            && queue.allowance() > 0
        {
            let consumer = consumers.get_mut(&id).expect("attached to this queue");
            at = consumer.rank.after();
            let next = self.known.next_live(consumer.offset());
            if next.is_none() || !has_turn(queue, id, consumer) {
                queue.wait_at_end(id, consumer);
                continue;
            }
            consumer.notified = true;
            queue.consumers.list(id, consumer);
            let session = consumer.session;
            self.effects.events.push(Event::Ready {
                session,
                consumer: id,
            });
        }
    }
}
