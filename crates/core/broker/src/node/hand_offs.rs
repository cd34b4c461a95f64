//! Decides which publishes of workers are [handed off](crate::hand_off), and answers their publishers.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::Node;
use super::batch_context::BatchContext;
use super::receipts::unreceived_bytes;
use crate::command_batch::{BatchSlot, Destination, Destinations, MessageHead};
use crate::event::{Effects, Records};
use crate::hand_off::{
    HandOffCommand, HandOffCopy, HandOffEvent, HandOffOrigin, HandOffTable, SentHandOff,
};
use crate::id::{Index, MessageRef, Millis, QueueId, ReactorId, SessionId, ShardId};
use crate::index_entry::EntryFlags;
use crate::record::Record;
use crate::timeline::PlaceStore;
use crate::topology::{QueueOptions, QueueSpec, QueueType};
use crate::work::cost;
use crate::workers::{PublishNumbers, Unstored};

/// At most this much is on its way to a receiver. So a silent one holds little memory of the lead and the publishers.
const UNRECEIVED_BYTES_MAX: u64 = 2 << 20;

#[derive(Default)]
pub(super) struct HandOffProgress {
    publishers: BTreeMap<ReactorId, Publisher>,
    /// The exclusive queues for which the current batch has logged messages.
    logged: Vec<OwnedQueue>,
}

#[derive(Default)]
struct Publisher {
    /// By number: how many receipts are missing.
    open: BTreeMap<u64, usize>,
    /// The log has notes of the open ones up to this number.
    noted: u64,
    /// By number: the receivers that have the publish from an earlier lead.
    received: BTreeMap<u64, Vec<ReactorId>>,
}

type OwnedQueue = (QueueId, SessionId);
type QueuesByReceiver = BTreeMap<ReactorId, Vec<OwnedQueue>>;

/// A publish that bypasses the log.
struct HandOff<'a> {
    publisher: ReactorId,
    number: u64,
    answered: u64,
    is_awaited: bool,
    head: &'a MessageHead,
    record: Arc<[u8]>,
}

/// Whether the queue does nothing with the message that needs its record or its place in the shard state.
fn is_plain(spec: &QueueSpec, head: &MessageHead) -> bool {
    // Every field is named, so that a new option needs a decision here.
    let QueueOptions {
        message_ttl_ms,
        priority_max: None,
        priority_default: _,
        priority_min: _,
        returns,
        idle_ms: _,
        dead_letter: None,
        dead_letter_strategy: _,
        single_active_consumer: _,
        group_by: None,
        messages_max: None,
        body_bytes_max: None,
        age_ms_max: _,
        pending_max: None,
        pending_keeps_persistent: _,
        overflow: _,
        deduplication: None,
        ack_timeout_ms: _,
        ack_timeout_is_error: _,
        removal: None,
        history_ms: None,
        history_bytes_max: None,
        delivery_rate: None,
        dispatch_start: None,
    } = spec.effective_options()
    else {
        return false;
    };
    spec.queue_type == QueueType::Classic
        && spec.intake.is_none()
        && !spec.is_paused
        && !returns.first
        && *message_ttl_ms != Some(0)
        && (spec.granted_durable || !head.summary.flags.has(EntryFlags::PERSISTENT))
}

impl Node {
    /// Answers the next numbered publish if all its receivers have it from an earlier lead. Returns whether they do.
    pub(super) fn drop_received(
        &mut self,
        copy: BatchSlot,
        numbers: &PublishNumbers,
        context: &mut BatchContext<'_>,
    ) -> bool {
        let (publisher, number) = (numbers.worker, numbers.last + 1);
        let head = context.writes[ShardId::LOG].head(copy);
        let is_received = self.remove_received((publisher, number), &mut head.destinations);
        if is_received {
            (context.effects.events).push(HandOffEvent::Received(number).for_worker(publisher));
        }
        is_received
    }

    /// For the next numbered publish. Returns `false` if it must be logged.
    pub(super) fn try_hand_off(
        &mut self,
        (copy, is_awaited): (BatchSlot, bool),
        numbers: &PublishNumbers,
        context: &mut BatchContext<'_>,
    ) -> bool {
        let (publisher, number) = (numbers.worker, numbers.last + 1);
        let writes = &mut context.writes[ShardId::LOG];
        let Some(queues) = self.admitting_queues(writes.head(copy), context.now) else {
            return false;
        };
        let awaits_link = is_awaited && queues.keys().any(|it| self.workers.distant.contains(it));
        if awaits_link || self.is_recorded(writes.record(copy), &queues, context.records) {
            return false;
        }
        let record = writes.record(copy).into();
        let head = writes.head(copy);
        // Its batch is logged if it has other messages.
        head.destinations = Destinations::none();
        let hand_off = HandOff {
            publisher,
            number,
            answered: numbers.answered,
            is_awaited,
            head,
            record,
        };
        self.hand_off(hand_off, queues, context.now, context.effects);
        true
    }

    /// Removes the queues of the receivers that have a repeated publish. Returns whether no other queue is left.
    fn remove_received(
        &mut self,
        (publisher, number): (ReactorId, u64),
        destinations: &mut Destinations,
    ) -> bool {
        let known = self.workers.hand_offs.publishers.get_mut(&publisher);
        let Some(receivers) = known.and_then(|it| it.received.remove(&number)) else {
            return false;
        };
        let lacks = |it: &Destination| {
            let owner = self.owned_queue(*it).and_then(|(_, owner)| owner.worker());
            owner.is_some_and(|it| !receivers.contains(&it))
        };
        let rest = destinations.as_slice().iter().copied().filter(lacks);
        *destinations = Destinations::Many(rest.collect());
        destinations.as_slice().is_empty()
    }

    /// `None` unless it is an exclusive queue at a worker, and neither is about to end.
    fn owned_queue(&self, destination: Destination) -> Option<OwnedQueue> {
        let Destination::Queue(id) = destination else {
            return None;
        };
        let owner = self.planned.queue_by_id(id)?.spec.owner?;
        (!self.workers.ending.contains(&owner.worker()?)).then_some((id, owner))
    }

    /// `None` unless all destinations take the message as a hand-off.
    fn admitting_queues(&mut self, head: &MessageHead, now: Millis) -> Option<QueuesByReceiver> {
        if head.summary.flags.has(EntryFlags::MESSAGE_GROUP)
            || head.summary.expires.is_some_and(|at| at <= now)
        {
            return None;
        }
        let mut queues = QueuesByReceiver::new();
        for destination in head.destinations.as_slice() {
            let (id, owner) = self.owned_queue(*destination)?;
            let log = &mut self.shards[ShardId::LOG];
            if !is_plain(&self.planned.queue_by_id(id)?.spec, head)
                || !(log.dispatch).admits_hand_off((id, owner), head.size, &log.state)
            {
                return None;
            }
            queues.entry(owner.worker()?).or_default().push((id, owner));
        }
        let bytes_max = self.visible.memory().hand_off_bytes_max();
        // The receivers of a silent member must not fill the publishers' transit.
        let unreceived_max = UNRECEIVED_BYTES_MAX.min(bytes_max / 4);
        let has_room = |(receiver, own): (&ReactorId, &Vec<OwnedQueue>)| {
            let known = self.workers.receivers.get(receiver);
            let bytes = unreceived_bytes(head.size as usize, own.len());
            known.map_or(0, |it| it.bytes) + bytes <= unreceived_max
                && (self.shards[ShardId::LOG].dispatch).has_room_at(
                    *receiver,
                    (own.len(), head.size),
                    bytes_max,
                )
        };
        (!queues.is_empty() && queues.iter().all(has_room)).then_some(queues)
    }

    /// Whether the message gets a [timeline](crate::timeline), which follows only stored messages.
    fn is_recorded(&self, record: &[u8], queues: &QueuesByReceiver, records: &dyn Records) -> bool {
        self.recorder.is_on()
            && Record::decode(record).is_ok_and(|record| {
                let message = (MessageRef::new(ShardId::LOG, Index(0), 0), &record);
                let mut stores = queues.values().flatten().map(|it| PlaceStore::Queue(it.0));
                stores.any(|store| self.why_unrecorded(message, store, records).is_some())
            })
    }

    fn hand_off(
        &mut self,
        hand_off: HandOff<'_>,
        queues: QueuesByReceiver,
        now: Millis,
        effects: &mut Effects,
    ) {
        let Some(known) = self.workers().get(&hand_off.publisher) else {
            return;
        };
        let origin = HandOffOrigin {
            worker: hand_off.publisher,
            since: known.since,
            number: hand_off.number,
        };
        let publishers = &mut self.workers.hand_offs.publishers;
        let publisher = publishers.entry(origin.worker).or_default();
        publisher.open.insert(origin.number, queues.len());
        for (id, own) in queues {
            let copies = own.into_iter();
            let copies = copies.map(|it| self.add_copy(it, hand_off.head, now));
            let sent = SentHandOff {
                origin,
                record: Arc::clone(&hand_off.record),
                copies: copies.collect(),
            };
            let message = HandOffEvent::Message {
                origin,
                answered: hand_off.answered,
                is_awaited: hand_off.is_awaited,
                record: Arc::clone(&hand_off.record),
                copies: sent.copies.clone(),
            };
            effects.events.push(message.for_worker(id));
            let receiver = self.workers.receivers.entry(id).or_default();
            receiver.push(sent, hand_off.is_awaited, now);
        }
    }

    fn add_copy(
        &mut self,
        (queue, owner): OwnedQueue,
        head: &MessageHead,
        now: Millis,
    ) -> HandOffCopy {
        let known = self.planned.queue_by_id(queue);
        let ttl_ms = known.and_then(|it| it.spec.effective_options().message_ttl_ms);
        let expiries = [head.summary.expires, ttl_ms.map(|ms| now.plus(ms))];
        let log = &mut self.shards[ShardId::LOG];
        let copy = HandOffCopy {
            queue,
            position: log.dispatch.next_hand_off_position(),
            record_bytes: head.size,
            body_bytes: head.summary.body_size,
            is_persistent: head.summary.flags.has(EntryFlags::PERSISTENT),
            expires: expiries.into_iter().flatten().min(),
            is_redelivered: false,
            holder: None,
        };
        log.dispatch.add_hand_off(owner, copy, &log.state, now);
        self.visible.work().charge(cost::DESTINATION);
        copy
    }

    /// A publish of a worker goes to the log. No hand-off may overtake it until [`Node::end_logged_publishes`].
    pub(super) fn note_logged_publish(&mut self, head: &MessageHead) {
        for destination in head.destinations.as_slice() {
            if let Some(queue) = self.owned_queue(*destination) {
                let log = &mut self.shards[ShardId::LOG];
                (log.dispatch).expect_logged(queue, Index(u64::MAX), &log.state);
                self.workers.hand_offs.logged.push(queue);
            }
        }
    }

    /// Must follow the creation of the log entries of a worker's batch.
    pub(super) fn end_logged_publishes(&mut self) {
        let log = &mut self.shards[ShardId::LOG];
        let last = Index(log.upcoming().0 - 1);
        for queue in std::mem::take(&mut self.workers.hand_offs.logged) {
            log.dispatch.expect_logged(queue, last, &log.state);
        }
    }

    /// The notes that a publisher's next logged publish needs: its hand-offs that are neither received nor noted.
    pub(super) fn note_hand_offs(
        &mut self,
        worker: ReactorId,
        effects: &mut Effects,
    ) -> Vec<(u64, Unstored)> {
        let mut notes = Vec::new();
        let Some(publisher) = self.workers.hand_offs.publishers.get_mut(&worker) else {
            return notes;
        };
        for (&number, _) in publisher.open.range(publisher.noted + 1..) {
            notes.push((number, Unstored::HandedOff));
            (effects.events).push(HandOffEvent::Noted(number).for_worker(worker));
            publisher.noted = number;
        }
        notes
    }

    pub(super) fn execute_hand_off(
        &mut self,
        worker: ReactorId,
        command: HandOffCommand,
        context: &mut BatchContext<'_>,
    ) {
        match command {
            HandOffCommand::Receipt(count) => self.take_receipts(worker, count, context.effects),
            HandOffCommand::Restore(table) => self.restore_hand_offs(worker, table, context),
            HandOffCommand::Resend => self.resend_late_hand_offs(worker, context),
            HandOffCommand::DeadLetter(dead) => self.take_dead_hand_off(worker, dead, context),
            HandOffCommand::Repeat(mut repeated) => {
                let (number, destinations) = (repeated.number, &mut repeated.head.destinations);
                self.remove_received((worker, number), destinations);
                let mut queues = QueuesByReceiver::new();
                let owned = destinations.as_slice().iter();
                for queue @ (_, owner) in owned.filter_map(|it| self.owned_queue(*it)) {
                    let receiver = owner.worker().expect("checked with its queue");
                    queues.entry(receiver).or_default().push(queue);
                }
                if queues.is_empty() {
                    let received = HandOffEvent::Received(number);
                    return context.effects.events.push(received.for_worker(worker));
                }
                let hand_off = HandOff {
                    publisher: worker,
                    number,
                    answered: 0,
                    is_awaited: repeated.is_awaited,
                    head: &repeated.head,
                    record: repeated.record,
                };
                self.hand_off(hand_off, queues, context.now, context.effects);
                let publishers = &mut self.workers.hand_offs.publishers;
                let noted = &mut publishers.entry(worker).or_default().noted;
                *noted = number.max(*noted);
            }
        }
    }

    /// One more receiver has a publish, or will get it from the log.
    pub(super) fn count_receipt(&mut self, origin: HandOffOrigin, effects: &mut Effects) {
        if self.is_registered(origin)
            && let Some(publisher) = self.workers.hand_offs.publishers.get_mut(&origin.worker)
            && let Some(missing) = publisher.open.get_mut(&origin.number)
        {
            *missing -= 1;
            if *missing == 0 {
                publisher.open.remove(&origin.number);
                let received = HandOffEvent::Received(origin.number);
                effects.events.push(received.for_worker(origin.worker));
            }
        }
    }

    fn restore_hand_offs(
        &mut self,
        receiver: ReactorId,
        table: HandOffTable,
        context: &mut BatchContext<'_>,
    ) {
        let log = &mut self.shards[ShardId::LOG];
        log.dispatch.skip_hand_off_positions(table.last_position);
        let known = self.workers.receivers.entry(receiver).or_default();
        known.last_position = table.last_position;
        for copy in table.copies {
            let owner = (self.planned.queue_by_id(copy.queue)).and_then(|it| it.spec.owner);
            match owner.filter(|it| it.worker() == Some(receiver)) {
                Some(owner) => {
                    (log.dispatch).restore_hand_off(owner, copy, &log.state, context.now)
                }
                None => {
                    let deleted = HandOffEvent::Deleted(copy.queue);
                    context.effects.events.push(deleted.for_worker(receiver));
                }
            }
        }
        for origin in table.received {
            self.note_received(origin, receiver);
        }
    }

    /// If its publisher repeats it, this receiver does not get it again.
    pub(super) fn note_received(&mut self, origin: HandOffOrigin, receiver: ReactorId) {
        // An ended worker stays registered until its removal is applied. Its id then serves another, with new numbers.
        let is_live = self.is_registered(origin) && !self.workers()[&origin.worker].is_ended;
        if is_live && !self.workers.ending.contains(&origin.worker) {
            let publishers = &mut self.workers.hand_offs.publishers;
            let received = &mut publishers.entry(origin.worker).or_default().received;
            received.entry(origin.number).or_default().push(receiver);
        }
    }

    /// The end of the worker is durable, so no publisher waits for its receipts.
    pub(super) fn end_hand_offs_of(&mut self, worker: ReactorId, effects: &mut Effects) {
        self.workers.hand_offs.publishers.remove(&worker);
        self.take_receipts(worker, u64::MAX, effects);
        self.workers.receivers.remove(&worker);
    }
}
