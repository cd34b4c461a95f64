//! Command batches: the messages that a reactor read in one iteration, in the layout of the log,
//! and the commands of all its sessions in order of arrival.

mod append;
mod branch;
mod command;
mod consume;
mod copies;
mod extras;
mod lease;
mod message_batch;
mod portable;
mod precedence;
mod prices;
mod staging;
mod subscription;
mod tally;
mod uploads;

pub use append::{AppendedEntry, AppendedMessages, AppendedRecords, StreamAppend};
pub use branch::{BranchCommand, BranchDecider, BranchPreparation};
pub use command::{Command, DeleteCondition, KeySearch, OffsetBoundary, PartitionRead};
pub use consume::{
    AckMode, AnnotatedOutcome, ConsumerOptions, Credit, DeliveryOutcome, Exclusivity,
    ForwardOptions, Positions, StreamStart, TakeOver,
};
pub use copies::MessageCopies;
pub use extras::{AddressedExtras, NamedDestination, PublishExtras, RetainChange, WillChange};
pub use lease::{
    LeaseAnswer, LeaseCommand, LeaseLimits, LeaseReceipt, LeaseSource, LeaseStart, LeaseTake,
    ReceiptOutcome, ReceiptRenewal, TakeMode, TakeOrder, TakePreference, TakeResult, TakenMessage,
};
pub use message_batch::{
    Destination, Destinations, IndexSummary, MessageBatch, MessageHead, record_ranges,
};
pub use portable::{PortableCommand, PortableCopy, PortableRecord};
pub use precedence::{CollectedSend, PrecedingCommands};
pub use subscription::{
    LostSubscription, SubscriberId, SubscriptionChange, SubscriptionEdit, SubscriptionSharing,
    SubscriptionStart,
};
pub use tally::{PublishTally, TalliedMessages, TalliedSend};
pub use uploads::UploadedBody;

use std::ops::Range;

use message_batch::BatchSize;

use crate::id::{AddressId, SessionId, ShardId, Token};
use crate::memory::{TransitCharge, WorkerTransit};
use crate::per_shard::PerShard;
use crate::record::Envelope;
use crate::topology::Hold;
use crate::unroutable::DroppedMessages;
use crate::work::WorkAccount;
use crate::workers::PublishNumbers;

/// The memory of a command and the head of its message.
const COMMAND_BYTES: usize = 128;

/// All commands of one reactor iteration.
#[derive(Debug, Default)]
pub struct CommandBatch {
    pub(crate) commands: Vec<(SessionId, Command)>,
    pub(crate) batches: PerShard<Vec<MessageBatch>>,
    /// The commands that [`CommandBatch::mark_flood`] has marked.
    pub(crate) floods: Vec<Range<usize>>,
    /// See [`CommandBatch::set_routed_at`].
    pub(crate) routed_at: Option<u64>,
    /// See [`CommandBatch::of_worker`].
    pub(crate) numbers: Option<PublishNumbers>,
    /// Between [`CommandBatch::begin`] and [`CommandBatch::commit`]: the place of the transaction in `commands`.
    transaction_start: Option<usize>,
    copies: MessageCopies,
    /// The transaction is a branch.
    is_preparing: bool,
    /// The size of the last message batch. The next one is probably similar, so its first message
    /// reserves this much space.
    expected: BatchSize,
    /// The same for the number of commands.
    expected_commands: usize,
    /// Space for the records of a large read, until the first of them is published.
    read_record_bytes: Option<usize>,
    /// The node records [timelines](crate::timeline).
    is_recorded: bool,
    /// Set from the first [`CommandBatch::lend_upload`] on.
    uploads: Option<Box<uploads::BatchUploads>>,
    /// `None` if no event loop collects this batch.
    work: Option<WorkAccount>,
    /// Set if a worker has collected it.
    transit: Option<TransitCharge>,
}

/// A message to store, already routed.
#[derive(Clone, Copy, Debug)]
pub struct PublishCommand<'a> {
    /// If set, the publish is answered by [`Event::Stored`](crate::event::Event::Stored).
    pub token: Option<Token>,
    pub envelope: &'a Envelope<'a>,
    /// Not empty: the front end itself returns or drops a message that matches no binding.
    pub destinations: &'a [Destination],
    pub tag_hash: u32,
    /// A message is not stored again if its sequence is not above the last one of its producer.
    pub producer: Option<ProducerSequence<'a>>,
    pub if_deleted: IfDeleted,
}

/// What to do with a message if all its destinations were deleted after it was routed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum IfDeleted {
    /// The publisher receives [`Event::Unroutable`](crate::event::Event::Unroutable).
    #[default]
    Notify,
    /// Creates the queue named by the message's key again.
    CreateQueue,
    /// For each [part](crate::record_parts) that asks for it, also if the other parts still have their queues.
    CreateQueuesOfParts,
}

/// The sequence number of a producer, to recognize messages that are sent again.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ProducerSequence<'a> {
    pub name: &'a str,
    pub sequence: u64,
}

impl ProducerSequence<'_> {
    /// The name of a user's producer. It is stored in the log, so its form must not change.
    pub fn name_of(user: &str, id: &dyn std::fmt::Display) -> String {
        format!("{user}\0{id}")
    }

    /// The parts of a name. The user is empty if the name has none.
    pub(crate) fn user_and_id(name: &str) -> (&str, &str) {
        name.split_once('\0').unwrap_or(("", name))
    }
}

impl CommandBatch {
    /// An empty batch. It and those that follow it charge copies and destinations to `work`.
    pub fn charging(work: &WorkAccount) -> CommandBatch {
        CommandBatch {
            work: Some(work.clone()),
            ..CommandBatch::default()
        }
    }

    pub fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }

    /// The number of commands.
    pub fn len(&self) -> usize {
        self.commands.len()
    }

    /// The tokens with which the publishes behind the first `skipped` commands are confirmed.
    pub fn publishes_after(
        &self,
        skipped: usize,
    ) -> impl Iterator<Item = Option<Token>> + Clone + '_ {
        let commands = self.commands.iter().skip(skipped);
        commands.filter_map(|(_, command)| match command {
            Command::Publish {
                token,
                omits_confirm,
                ..
            } => Some(token.filter(|_| !omits_confirm)),
            _ => None,
        })
    }

    /// The commands behind the first `skipped` come from one publisher that wants no confirms and sends more
    /// than is read: see [`PublisherPace::Ahead`](crate::node::PublisherPace::Ahead).
    pub fn mark_flood(&mut self, skipped: usize) {
        self.floods.push(skipped..self.commands.len());
    }

    /// The messages were routed on another thread, on this version of the topology or a later one.
    pub fn set_routed_at(&mut self, version: u64) {
        self.routed_at = Some(version);
    }

    /// The size of all records.
    pub fn record_bytes(&self) -> usize {
        let batches = self.batches.values().flatten();
        batches.map(MessageBatch::bytes).sum()
    }

    /// Charges its present size to a worker, until it is executed or dropped.
    pub fn charge_transit(&mut self, worker: &WorkerTransit) {
        let bytes = self.memory_bytes();
        (self.transit.get_or_insert_with(|| worker.charge())).set(bytes);
    }

    pub(crate) fn head(&self, shard: ShardId, copy: BatchSlot) -> &MessageHead {
        &self.batches[shard][copy.batch as usize].heads[usize::from(copy.slot)]
    }

    /// Returns the collected commands and starts the next batch.
    pub fn take(&mut self) -> CommandBatch {
        self.adopt_uploads();
        let first = self.batches.values().find_map(|batches| batches.first());
        let next = CommandBatch {
            expected: first.map_or(self.expected, BatchSize::of),
            expected_commands: match self.commands.len() {
                0 => self.expected_commands,
                count => count.next_power_of_two().min(MessageBatch::MESSAGES_MAX),
            },
            is_recorded: self.is_recorded,
            work: self.work.clone(),
            ..CommandBatch::default()
        };
        std::mem::replace(self, next)
    }

    /// The next commands come from this many bytes of one connection. The messages of a large read get a
    /// log entry of their own, with room for all: a growing one would be copied again and again.
    pub fn begin_read(&mut self, bytes: usize) {
        self.read_record_bytes = BatchSize::record_bytes_of_read(bytes);
    }

    #[inline]
    pub fn push(&mut self, session: SessionId, command: Command) {
        if self.commands.is_empty() {
            self.commands.reserve(self.expected_commands);
        }
        self.commands.push((session, command));
    }

    /// Stores a message in all its destinations. `native` is the message in its native format, in
    /// parts that are written back to back; `envelope.body` is a range of them.
    pub fn publish(&mut self, session: SessionId, publish: PublishCommand<'_>, native: &[&[u8]]) {
        if self.is_preparing && self.route_after_commit(session, publish, native) {
            return;
        }
        let summary = IndexSummary::of(publish.envelope, publish.tag_hash);
        self.publish_with(session, publish, summary, None, native);
    }

    /// The message that was just published is answered only if it is not stored. Like one without a token, it is
    /// stored on a full disk.
    #[inline]
    pub fn omit_confirm(&mut self) {
        if let Some((_, Command::Publish { omits_confirm, .. })) = self.commands.last_mut() {
            *omits_confirm = true;
        }
    }

    /// Whether the recorder of timelines is on, for this batch and those that follow it.
    pub fn set_recorded(&mut self, is_recorded: bool) {
        self.is_recorded = is_recorded;
    }

    /// A message is not published, because it has no route. Its timeline tells that, if it is chosen for one.
    #[inline]
    pub fn note_unrouted(&mut self, session: SessionId, envelope: &Envelope<'_>, native: &[&[u8]]) {
        if self.is_recorded {
            self.push_unrouted(session, envelope, native);
        }
    }

    /// A message has no route, and its producer does not learn of that: see [`crate::unroutable`].
    #[cold]
    pub fn note_dropped(&mut self, session: SessionId, address: AddressId, key: &str) {
        match self.commands.last_mut() {
            Some((_, Command::Dropped(last))) if last.address == address => last.messages += 1,
            _ => self.push(
                session,
                Command::Dropped(DroppedMessages::one(address, key)),
            ),
        }
    }

    #[cold]
    fn push_unrouted(&mut self, session: SessionId, envelope: &Envelope<'_>, native: &[&[u8]]) {
        let mut record = Vec::new();
        envelope.encode(&mut record);
        record.reserve_exact(native.iter().map(|part| part.len()).sum());
        native
            .iter()
            .for_each(|part| record.extend_from_slice(part));
        self.push(session, Command::Unrouted(record.into()));
    }

    fn publish_with(
        &mut self,
        session: SessionId,
        publish: PublishCommand<'_>,
        summary: IndexSummary,
        extras: Option<Box<AddressedExtras>>,
        native: &[&[u8]],
    ) {
        let (envelope, in_transaction) = (publish.envelope, self.transaction_start.is_some());
        if in_transaction {
            let further = publish.destinations.len().saturating_sub(1);
            if !self.count_copies(session, further * MessageCopies::DESTINATION_BYTES) {
                return;
            }
        }
        let mut copies = PerShard::default();
        for shard in ShardId::ALL {
            let destinations = match Destinations::within(publish.destinations, shard) {
                Some(destinations) => destinations,
                None if shard == ShardId::LOG && extras.is_some() => Destinations::none(),
                None => continue,
            };
            if self.uploads.is_some()
                && let Some(body) = self.uploaded_part(native)
            {
                let record = (envelope, native, body);
                copies[shard] = Some(self.push_around(shard, record, summary, destinations));
                continue;
            }
            let number = self.open_batch(shard);
            let slot = self.batches[shard][number].push(envelope, native, summary, destinations);
            copies[shard] = Some(BatchSlot {
                batch: number as u32,
                slot,
            });
        }
        if publish.destinations.len() > 1 {
            self.charge_destinations(publish.destinations.len(), copies[ShardId::LOG].is_some());
        }
        let producer = publish.producer.map(|p| (Box::from(p.name), p.sequence));
        self.push(
            session,
            Command::Publish {
                token: publish.token,
                omits_confirm: false,
                copies,
                producer,
                if_deleted: publish.if_deleted,
                extras,
            },
        );
    }

    /// The number of the message batch that takes the next record.
    #[inline(always)]
    fn open_batch(&mut self, shard: ShardId) -> usize {
        let in_transaction = self.transaction_start.is_some();
        let batches = &mut self.batches[shard];
        // A transaction starts a new batch, and most are one log entry.
        let bytes_max = match in_transaction {
            true => MessageBatch::TRANSACTION_BYTES_MAX,
            false => MessageBatch::BYTES_MAX,
        };
        let full = batches.last().is_none_or(|batch| {
            batch.heads.len() >= MessageBatch::MESSAGES_MAX || batch.bytes() >= bytes_max
        });
        let of_read = self.read_record_bytes.take_if(|_| shard == ShardId::LOG);
        if let Some(record_bytes) = of_read.filter(|_| !in_transaction) {
            batches.pop_if(|batch| batch.heads.is_empty());
            batches.push(MessageBatch::with_space(BatchSize {
                record_bytes,
                ..self.expected
            }));
        } else if batches.is_empty() {
            batches.push(MessageBatch::with_space(self.expected));
        } else if full {
            batches.push(MessageBatch::default());
        }
        batches.len() - 1
    }

    /// Stores a message in its destinations, of which there may be none, and one copy for each address
    /// that holds it. The publisher is answered for the last copy, because the log is synced in
    /// order. This is the one for the destinations, if there are any. It is refused if the copies exceed
    /// the limit of [`MessageCopies`].
    pub fn publish_and_hold(
        &mut self,
        session: SessionId,
        publish: PublishCommand<'_>,
        holds: &[Hold],
        native: &[&[u8]],
    ) {
        if self.is_preparing && self.route_after_commit(session, publish, native) {
            return;
        }
        let has_destinations = !publish.destinations.is_empty() || holds.is_empty();
        if !holds.is_empty() && !self.count_held(session, publish, holds, native) {
            return;
        }
        for (number, hold) in (1..).zip(holds) {
            let is_last = number == holds.len() && !has_destinations;
            let copy = PublishCommand {
                token: publish.token.filter(|_| is_last),
                ..publish
            };
            let unanswered = (publish.token != copy.token).then(|| hold.unanswered());
            self.hold(session, copy, unanswered.as_ref().unwrap_or(hold), native);
        }
        if has_destinations {
            self.publish(session, publish, native);
        }
    }

    /// Returns false if the message is refused.
    #[cold]
    fn count_held(
        &mut self,
        session: SessionId,
        publish: PublishCommand<'_>,
        holds: &[Hold],
        native: &[&[u8]],
    ) -> bool {
        let count = holds.len() - usize::from(publish.destinations.is_empty());
        let due_queues = |hold| publish.envelope.held(hold).due_queue_names().count();
        let bytes = MessageCopies::of_message(count, publish.envelope, native)
            + holds.iter().map(due_queues).sum::<usize>() * MessageCopies::DUE_QUEUE_BYTES;
        let fits = self.count_copies(session, bytes);
        if !fits && self.transaction_start.is_none() {
            let token = publish.token;
            self.push(session, Command::PublishTooLarge { token });
        }
        fits
    }

    fn hold(
        &mut self,
        session: SessionId,
        publish: PublishCommand<'_>,
        hold: &Hold,
        native: &[&[u8]],
    ) {
        let envelope = publish.envelope.held(hold);
        // Each copy has its own producer, because all have the same sequence number.
        let producer = publish.producer.map(|producer| {
            let mut name = format!("{}@{}", producer.name, hold.address);
            name.extend(
                envelope
                    .due_queue_names()
                    .take(1)
                    .flat_map(|queue| ["@", queue]),
            );
            (name, producer.sequence)
        });
        let copy = PublishCommand {
            envelope: &envelope,
            destinations: &[Destination::Timer(envelope.received.plus(hold.ms))],
            producer: producer.as_ref().map(|(name, sequence)| ProducerSequence {
                name,
                sequence: *sequence,
            }),
            ..publish
        };
        let summary = IndexSummary::held(&envelope, hold.ms);
        self.publish_with(session, copy, summary, None, native);
    }

    /// Starts a transaction. Everything that is pushed for any session until
    /// [`CommandBatch::commit`] belongs to it, so push nothing else in between.
    pub fn begin(&mut self, session: SessionId) {
        let outer = self.transaction_start.replace(self.commands.len());
        assert!(outer.is_none(), "transactions do not nest");
        self.copies.restart();
        self.close_log_batch();
        self.push(session, Command::Begin);
    }

    /// The next message for the log begins a new entry.
    fn close_log_batch(&mut self) {
        let batches = &mut self.batches[ShardId::LOG];
        if batches.last().is_some_and(|batch| !batch.heads.is_empty()) {
            batches.push(MessageBatch::default());
        }
    }

    /// Ends the transaction; answered by [`Event::Done`](crate::event::Event::Done) when it is
    /// durable.
    pub fn commit(&mut self, session: SessionId, token: Token) {
        let start = self.transaction_start.take();
        let start = start.expect("commit closes a transaction");
        let is_refused = self.copies.is_exceeded;
        if is_refused {
            self.commands[start].1 = Command::BeginTooLarge;
        }
        self.copies.restart();
        // The entry of a refused transaction is not logged, unless another message joins it.
        if std::mem::take(&mut self.is_preparing) || is_refused {
            self.close_log_batch();
        }
        self.push(session, Command::Commit { token });
    }
}

/// The place of a message in this batch.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct BatchSlot {
    pub(crate) batch: u32,
    pub(crate) slot: u16,
}
