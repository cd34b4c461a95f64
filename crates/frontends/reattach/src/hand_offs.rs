//! The [hand-offs](broker::hand_off) that a worker has received. It keeps their records, and turns the lead's events
//! into ordinary deliveries. A copy is dropped when its settlement is sent: no later lead can know of it otherwise.
//!
//! If a policy has given its queue a dead-letter target, the record of a copy that dies goes back to the lead.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use broker::command_batch::{Command, DeliveryOutcome, PortableCommand, Positions};
use broker::event::{Delivery, Event};
use broker::hand_off::{
    DeadHandOff, HandOffCommand, HandOffCopy, HandOffEvent, HandOffOrigin, HandOffTable,
};
use broker::id::{
    ConsumerId, Index, MessageRef, Position, QueueId, ReactorId, SessionId, ShardId, Token,
};
use broker::message_group::InMessageGroup;
use broker::record::DeathReason;
use broker::shard_state::ReleaseCounts;
use broker::shared_bytes::SharedBytes;
use broker::topology::Topology;
use broker::workers::WorkerCommand;

use crate::frame::ToCore;
use crate::journal::{COMMAND_BYTES, Journal};

/// A receipt is sent at once for this much, because the publishers keep it until then.
const UNREPORTED_BYTES_MAX: usize = 64 << 10;
/// The copies and publishes in one frame.
const SLICE_MAX: usize = 4096;

/// With its record.
type KeptCopy = (HandOffCopy, Arc<[u8]>);

#[derive(Default)]
pub(crate) struct HandOffStore {
    copies: BTreeMap<(QueueId, Position), KeptCopy>,
    last_position: Position,
    /// By publisher: its registration, and the numbers that it may still repeat.
    received: BTreeMap<ReactorId, (Index, BTreeSet<u64>)>,
    unreported: Unreported,
    /// The records of the deliveries of the current frame.
    delivered: Vec<(MessageRef, Arc<[u8]>)>,
    /// The commands that are being sent have effect only with a commit.
    is_in_transaction: bool,
    last_dead_letter: u64,
}

/// The messages of this lead without a receipt.
#[derive(Default)]
struct Unreported {
    count: u64,
    bytes: usize,
    is_awaited: bool,
    since: Option<Duration>,
}

impl HandOffStore {
    /// Returns the event that the front end gets in its place.
    pub fn take_event(
        &mut self,
        session: SessionId,
        event: &HandOffEvent,
        (journal, topology): (&mut Journal, &Topology),
    ) -> Option<Event> {
        match *event {
            HandOffEvent::Message {
                origin,
                answered,
                is_awaited,
                ref record,
                ref copies,
            } => {
                self.note_received(origin, answered);
                self.unreported.count += 1;
                self.unreported.bytes += COMMAND_BYTES + record.len();
                self.unreported.is_awaited |= is_awaited;
                for copy in copies {
                    self.last_position = self.last_position.max(copy.position);
                    (self.copies).insert((copy.queue, copy.position), (*copy, Arc::clone(record)));
                }
            }
            HandOffEvent::Delivery {
                copy,
                consumer,
                get,
            } => return self.deliver((session, consumer), copy, get),
            HandOffEvent::Dropped(queue, ref dropped) => {
                for &(position, reason) in dropped {
                    if let Some(reason) = reason {
                        self.dead_letter(session, (queue, position), reason, journal, topology);
                    }
                    self.copies.remove(&(queue, position));
                }
            }
            HandOffEvent::Deleted(queue) => {
                let own = (queue, Position(0))..=(queue, Position(u64::MAX));
                self.copies.extract_if(own, |_, _| true).for_each(drop);
            }
            HandOffEvent::Noted(number) => journal.handed_off(number),
            HandOffEvent::Received(number) => return journal.received(number),
        }
        None
    }

    /// Must precede the addition of each command of a front end to the journal.
    pub fn submitted(
        &mut self,
        session: SessionId,
        command: &Command,
        journal: &mut Journal,
        topology: &Topology,
    ) {
        if let Command::Settle {
            queue,
            positions,
            outcome: DeliveryOutcome::Reject { .. },
        } = command
        {
            for position in positions.as_slice().iter().filter(|it| it.is_handed_off()) {
                let place = (*queue, *position);
                self.dead_letter(session, place, DeathReason::Rejected, journal, topology);
            }
        }
    }

    /// Does nothing unless the queue has a target. The worker's own session sends all of them, in their order.
    fn dead_letter(
        &mut self,
        session: SessionId,
        place @ (queue, _): (QueueId, Position),
        reason: DeathReason,
        journal: &mut Journal,
        topology: &Topology,
    ) {
        let options = topology
            .queue_by_id(queue)
            .map(|it| it.spec.effective_options());
        let kept = (self.copies.get(&place))
            .filter(|_| options.is_some_and(|it| it.dead_letter.is_some()));
        let (Some((_, record)), Some(worker)) = (kept, session.worker()) else {
            return;
        };
        self.last_dead_letter += 1;
        let dead = HandOffCommand::DeadLetter(DeadHandOff {
            number: self.last_dead_letter,
            queue,
            reason,
            record: Arc::clone(record),
        });
        let command = PortableCommand::Other(WorkerCommand::HandOff(dead).into());
        journal.add(SessionId::new(0, worker, 0), command);
        if !journal.is_adding_transaction() {
            self.copies.remove(&place);
        }
    }

    fn note_received(&mut self, origin: HandOffOrigin, answered: u64) {
        let (since, numbers) = self.received.entry(origin.worker).or_default();
        if std::mem::replace(since, origin.since) != origin.since {
            numbers.clear();
        }
        numbers.extract_if(..=answered, |_| true).for_each(drop);
        numbers.insert(origin.number);
    }

    fn deliver(
        &mut self,
        (session, consumer): (SessionId, ConsumerId),
        copy: HandOffCopy,
        get: Option<(Token, u64)>,
    ) -> Option<Event> {
        let place = (copy.queue, copy.position);
        let record = match copy.holder {
            None => self.copies.remove(&place).map(|(_, record)| record),
            Some(_) => self.copies.get_mut(&place).map(|(kept, record)| {
                (kept.holder, kept.is_redelivered) = (copy.holder, true);
                Arc::clone(record)
            }),
        };
        let delivery = record.map(|record| Delivery {
            session,
            consumer,
            queue: copy.queue,
            position: copy.position,
            message: self.name(record),
            packed_at: 0,
            redelivered: copy.is_redelivered,
            counts: ReleaseCounts::default(),
            in_message_group: InMessageGroup::No,
        });
        match get {
            None => delivery.map(Event::Deliver),
            Some((token, ready)) => Some(Event::Got {
                session,
                token,
                delivery,
                ready,
            }),
        }
    }

    /// The name tells the records of one frame apart. No volatile shard reaches its index.
    fn name(&mut self, record: Arc<[u8]>) -> MessageRef {
        if let Some((message, last)) = self.delivered.last()
            && Arc::ptr_eq(last, &record)
        {
            return *message;
        }
        let index = Index(MessageRef::INDEX_MAX - self.delivered.len() as u64);
        let message = MessageRef::new(ShardId::VOLATILE, index, 0);
        self.delivered.push((message, record));
        message
    }

    /// Must follow the events of each frame.
    pub fn take_delivered(&mut self) -> impl Iterator<Item = (MessageRef, SharedBytes)> + use<> {
        let delivered = std::mem::take(&mut self.delivered).into_iter();
        delivered.map(|(message, record)| (message, SharedBytes::whole(Arc::new(record))))
    }

    pub fn sent(&mut self, command: &Command) {
        match command {
            Command::Begin | Command::BeginTooLarge => self.is_in_transaction = true,
            Command::Commit { .. } => self.is_in_transaction = false,
            Command::Settle {
                queue,
                positions,
                outcome,
            } => {
                for position in positions.as_slice().iter().filter(|it| it.is_handed_off()) {
                    let place = (*queue, *position);
                    // The lead skips one that no consumer holds.
                    let is_held = (self.copies.get_mut(&place)).is_some_and(|(copy, _)| {
                        copy.holder.take_if(|_| outcome.requeues());
                        copy.holder.is_some()
                    });
                    if is_held && !self.is_in_transaction {
                        self.copies.remove(&place);
                    }
                }
            }
            _ => {}
        }
    }

    /// Returns the hand-offs among deliveries that have timed out. The lead returns only the others itself.
    pub fn release_of(queue: QueueId, positions: &[Position]) -> Option<Command> {
        let own = Vec::from_iter(positions.iter().copied().filter(|it| it.is_handed_off()));
        (!own.is_empty()).then_some(Command::Settle {
            queue,
            positions: Positions::Many(own),
            outcome: DeliveryOutcome::Release,
        })
    }

    /// These positions have left their queue.
    pub fn settled(&mut self, queue: QueueId, positions: &[Position]) {
        for position in positions {
            self.copies.remove(&(queue, *position));
        }
    }

    /// When a receipt may have waited for `delay`.
    pub fn receipt_deadline(&self, delay: Duration) -> Option<Duration> {
        Some(self.unreported.since? + delay)
    }

    /// A receipt that nobody awaits goes along with other commands, or after `delay`. It is only for this lead.
    pub fn take_receipt(
        &mut self,
        has_commands: bool,
        delay: Duration,
        now: Duration,
    ) -> Option<Command> {
        let unreported = Some(&mut self.unreported).filter(|it| it.count > 0)?;
        let is_due = has_commands
            || unreported.is_awaited
            || unreported.bytes >= UNREPORTED_BYTES_MAX
            || now >= *unreported.since.get_or_insert(now) + delay;
        let count = is_due.then(|| std::mem::take(unreported).count)?;
        Some(WorkerCommand::HandOff(HandOffCommand::Receipt(count)).into())
    }

    /// The table for a new lead, as frames. It replaces the receipts. A worker without hand-offs sends none.
    pub fn begin_lead(&mut self) -> Vec<Vec<u8>> {
        self.unreported = Unreported::default();
        let mut copies = self.copies.values().map(|(copy, _)| *copy);
        let mut received = (self.received.iter()).flat_map(|(&worker, (since, numbers))| {
            numbers.iter().map(move |&number| HandOffOrigin {
                worker,
                since: *since,
                number,
            })
        });
        let slices = std::iter::repeat_with(|| HandOffTable {
            last_position: self.last_position,
            copies: copies.by_ref().take(SLICE_MAX).collect(),
            received: received.by_ref().take(SLICE_MAX).collect(),
        });
        let slices = slices.take_while(|it| it.copies.len() + it.received.len() > 0);
        slices.map(|it| ToCore::HandOffs(it).encode()).collect()
    }
}
