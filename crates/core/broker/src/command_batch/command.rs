//! The commands of a session.

use std::ops::RangeInclusive;
use std::sync::Arc;

use super::{
    AckMode, AddressedExtras, BatchSlot, BranchCommand, ConsumerOptions, Credit, DeliveryOutcome,
    IfDeleted, LeaseCommand, Positions,
};
use crate::bookmark::{BookmarkChange, BookmarkOwner};
use crate::declaration_series::SeriesStep;
use crate::drops::DropReason;
use crate::event::DelayedPlace;
use crate::filter::Predicate;
use crate::id::{
    AddressId, ConsumerGroupId, ConsumerId, MessageRef, Millis, NamespaceId, PartitionId, Position,
    QueueId, SessionId, Token,
};
use crate::identity::{IdentityPlace, MessageHolder};
use crate::offsets::OffsetOwner;
use crate::per_shard::PerShard;
use crate::queue_bookmarks::{BookmarkQuery, BookmarkReply, QueueBookmarkChange};
use crate::queue_history::QueueHistoryCommand;
use crate::retained::RetainedCommand;
use crate::schedule::{DelayedAction, DelayedSelection, JobGuard};
use crate::shard_state::RecallMark;
use crate::streams::StreamCommand;
use crate::topology::TopologyChange;
use crate::unroutable::DroppedMessages;
use crate::workers::WorkerCommand;

/// A command of a session. Commands of one session are executed in order.
#[derive(Clone, PartialEq, Debug)]
pub enum Command {
    /// Created by [`CommandBatch::publish`](super::CommandBatch::publish).
    Publish {
        token: Option<Token>,
        /// The token is not answered if the message is stored: see
        /// [`CommandBatch::omit_confirm`](super::CommandBatch::omit_confirm).
        omits_confirm: bool,
        /// The copy of the message in each shard; there is at least one.
        copies: PerShard<Option<BatchSlot>>,
        producer: Option<(Box<str>, u64)>,
        if_deleted: IfDeleted,
        /// If there are any, the message has a copy in the log shard.
        extras: Option<Box<AddressedExtras>>,
    },
    /// Created by [`CommandBatch::note_unrouted`](super::CommandBatch::note_unrouted), with the record.
    Unrouted(Box<[u8]>),
    /// Created by [`CommandBatch::note_dropped`](super::CommandBatch::note_dropped). Not answered.
    Dropped(DroppedMessages),
    /// The client has given a message that it holds to its application again, as after a rollback. Not answered.
    Redelivered {
        queue: QueueId,
        position: Position,
    },
    /// In place of a publish beyond the limit of [`MessageCopies`](super::MessageCopies). It is refused.
    PublishTooLarge {
        token: Option<Token>,
    },
    /// In place of the `Begin` of a transaction beyond that limit. Its commit is refused.
    BeginTooLarge,
    /// Answered by `Done` when all earlier commands of this session are durable.
    Barrier {
        token: Token,
    },
    /// Created by [`CommandBatch::begin`](super::CommandBatch::begin).
    Begin,
    /// Created by [`CommandBatch::commit`](super::CommandBatch::commit).
    Commit {
        token: Token,
    },
    /// Boxed because it is rare.
    Branch(Box<BranchCommand>),

    /// Changes the topology. A barrier: the session must send no other command until `Done`
    /// arrives.
    Change {
        token: Token,
        namespace: NamespaceId,
        /// Boxed because a batch consists mostly of smaller commands.
        change: Box<TopologyChange>,
        /// The session that requested the change, if this one acts for another.
        requester: Option<SessionId>,
        /// The user in whose shares new objects count. `None` for one who may configure everything.
        creator: Option<Arc<str>>,
    },
    /// Declares, configures, deletes and binds queues and addresses: all or none, in one log entry. Each change sees
    /// those before it. Answered with [`CommandAnswer::Changes`](crate::event::CommandAnswer::Changes), or with the
    /// first refusal. A barrier, like `Change`.
    ChangeAll {
        token: Token,
        namespace: NamespaceId,
        changes: Vec<TopologyChange>,
        /// As in `Change`.
        creator: Option<Arc<str>>,
    },
    /// Executes [declarations](crate::declaration_series) in order, until one is refused. Answered with
    /// [`CommandAnswer::Series`](crate::event::CommandAnswer::Series). A barrier, like `Change`.
    DeclareSeries {
        token: Token,
        namespace: NamespaceId,
        steps: Vec<SeriesStep>,
        /// As in `Change`.
        creator: Option<Arc<str>>,
    },
    /// Deletes a queue under conditions that only its shard can check. A barrier.
    DeleteQueue {
        token: Token,
        namespace: NamespaceId,
        name: Arc<str>,
        condition: DeleteCondition,
    },
    /// Removes all ready messages; the answer has their number.
    Purge {
        token: Token,
        queue: QueueId,
    },
    /// Answered with [`CommandAnswer::Status`](crate::event::CommandAnswer::Status). Counts as a
    /// use of the queue for its idle limit.
    Status {
        token: Token,
        queue: QueueId,
    },
    /// Answered with [`CommandAnswer::Measured`](crate::event::CommandAnswer::Measured).
    Measure {
        token: Token,
        queue: QueueId,
    },
    /// Answered by `Done` as soon as the queue has demand, or has none: it has no ready message, and a consumer
    /// of priority 0 or more could take one. A queue keeps only the last of these commands, and does not answer
    /// it if the queue is deleted. A stream never answers.
    AwaitDemand {
        token: Token,
        queue: QueueId,
        has_demand: bool,
    },
    /// While it is on, this session, and no other, gets [`Event::Removed`](crate::event::Event::Removed) for the
    /// queues of this namespace. Not answered.
    WatchRemovals {
        namespace: NamespaceId,
        is_on: bool,
    },
    /// For the rest of the lead this session, and no other, is answered with
    /// [`CommandAnswer::Occurred`](crate::event::CommandAnswer::Occurred) whenever a job has sent its
    /// message. These answers are in the order of the log, like the changes of the topology.
    WatchJobs {
        token: Token,
    },
    /// For the rest of the lead, it decides what users may do with jobs. Not answered.
    GuardJobs(JobGuard),

    /// Attaches a consumer. Answered by `Done` before its first delivery.
    Attach {
        token: Token,
        consumer: ConsumerId,
        queue: QueueId,
        options: ConsumerOptions,
    },
    /// Detaches a consumer: no delivery follows the answer. Its unsettled deliveries stay
    /// unsettled.
    Detach {
        token: Token,
        consumer: ConsumerId,
    },
    /// Changes how many more messages the consumer may receive.
    Credit {
        consumer: ConsumerId,
        credit: Credit,
    },
    /// Delivers up to `count` messages that are ready now; missing ones are not delivered later. If
    /// a consumer with [`Credit::None`] got fewer than `count`, it receives `Ready` when the next
    /// fetch would return a message.
    Fetch {
        consumer: ConsumerId,
        count: u32,
    },
    /// Delivers what is available now within the credit of the consumer, and takes the rest of the credit away.
    /// Answered by [`Event::Drained`](crate::event::Event::Drained), unless a later `Drain` replaces it, a `Credit`
    /// cancels it, or the consumer ends. Messages that were released before count as available.
    Drain {
        token: Token,
        consumer: ConsumerId,
    },
    /// A single active consumer gets [`Event::ActiveChanged`](crate::event::Event::ActiveChanged) at once, and with
    /// each change. Without effect for other consumers.
    WatchActive {
        consumer: ConsumerId,
    },
    /// Takes one message for `holder`, which need not be attached; answered by `Got`.
    Get {
        token: Token,
        queue: QueueId,
        holder: ConsumerId,
        ack_mode: AckMode,
        /// As in [`ConsumerOptions`].
        ack_timeout_ms: Option<u64>,
    },
    /// Settles deliveries of this session, or messages that are not delivered to any session. Other
    /// positions, and positions that are already settled, are skipped. Only delivered messages can
    /// be released.
    Settle {
        queue: QueueId,
        positions: Positions,
        outcome: DeliveryOutcome,
    },

    /// Boxed because it is large, and stands for many messages.
    Stream(Box<StreamCommand>),

    /// Reads a partition from an offset; answered by `Read`.
    Read {
        token: Token,
        read: PartitionRead,
    },
    /// Answered with [`CommandAnswer::Bounds`](crate::event::CommandAnswer::Bounds).
    Bounds {
        token: Token,
        partition: PartitionId,
    },
    /// Lets an empty partition continue at a later position; another one loses its messages. Answered when this is
    /// durable: a message that is published before the answer may be lost, too. No part of a transaction.
    StartPartition {
        token: Token,
        partition: PartitionId,
        at: Position,
    },
    /// Gives the next message of a partition or stream this offset, and keeps the others. It leaves a
    /// [hole](crate::offsets). An offset before the end has an effect only where there has never been a message.
    /// Answered when this is durable. It precedes the messages of its command batch, and is no part of a transaction.
    SkipOffsets {
        token: Token,
        owner: OffsetOwner,
        to: Position,
    },
    /// Finds the first offset stored at or after a time, or the last one at or before it. Answered
    /// with [`CommandAnswer::Offset`](crate::event::CommandAnswer::Offset).
    OffsetAt {
        token: Token,
        partition: PartitionId,
        time: Millis,
        boundary: OffsetBoundary,
    },
    /// Reads the cursor of a group. Answered with `Offset`, which is `None` if it was never set.
    Cursor {
        token: Token,
        group: ConsumerGroupId,
        partition: PartitionId,
    },
    /// Boxed because it is large. Not allowed in a transaction.
    Lease(Box<LeaseCommand>),
    /// Sets the cursor of a group, and voids its leases in the partition. Not answered; ignored if the partition
    /// does not exist.
    SetCursor {
        group: ConsumerGroupId,
        partition: PartitionId,
        offset: Position,
    },
    /// Lists some of all cursors, in the order of partition and group. Answered with
    /// [`CommandAnswer::Cursors`](crate::event::CommandAnswer::Cursors), which is empty at the end.
    ListCursors {
        token: Token,
        after: Option<(PartitionId, ConsumerGroupId)>,
    },
    /// Answered with [`CommandAnswer::Figures`](crate::event::CommandAnswer::Figures).
    Figures {
        token: Token,
    },
    /// Finds one stored message by its id. Answered with `Message`, or refused with `NoMessage`.
    Find {
        token: Token,
        message: MessageRef,
    },
    /// Finds the positions of a message. Answered with
    /// [`CommandAnswer::Found`](crate::event::CommandAnswer::Found), with one item for each
    /// partition that holds it.
    Locate {
        token: Token,
        message: MessageRef,
    },
    /// Lists delayed messages, after those of the answer before. Answered with
    /// [`CommandAnswer::Delayed`](crate::event::CommandAnswer::Delayed). A message that is
    /// rescheduled meanwhile can be listed twice.
    ListDelayed {
        token: Token,
        from: Option<DelayedPlace>,
        messages_max: u32,
    },
    /// Answered with [`CommandAnswer::Identities`](crate::event::CommandAnswer::Identities).
    ListIdentities {
        token: Token,
        holder: MessageHolder,
        from: IdentityPlace,
    },
    /// Cancels delayed messages, or sends copies of jobs. Answered with `Purged` and their number, when
    /// this is durable. It may also select messages that the session publishes before the answer.
    ScanDelayed {
        token: Token,
        selection: Box<DelayedSelection>,
        action: Box<DelayedAction>,
    },
    /// Drops the delayed messages with this mark when they are due, whether any exists or not. Answered when this
    /// is durable, or refused with `NoMessage` if their time has come. No part of a transaction.
    Recall {
        token: Token,
        mark: RecallMark,
        /// For whose share the mark counts.
        user: Arc<str>,
    },
    /// Finds messages in partitions by a key. Answered with `Found`.
    Search {
        token: Token,
        search: KeySearch,
    },

    /// Changes a bookmark; in a transaction, only with its messages. Not answered; ignored if its parameter does not
    /// exist.
    Bookmark(Box<BookmarkChange>),
    /// Answered with [`CommandAnswer::Bookmark`](crate::event::CommandAnswer::Bookmark), when all earlier changes are
    /// durable.
    ReadBookmark {
        token: Token,
        owner: Box<BookmarkOwner>,
    },

    /// Changes bookmarks of a durable queue, and accepts deliveries of that queue in the same log entry.
    SetQueueBookmarks {
        token: Token,
        reply: BookmarkReply,
        change: Box<QueueBookmarkChange>,
        accepted: Vec<Position>,
    },
    /// Answered with [`CommandAnswer::QueueBookmarks`](crate::event::CommandAnswer::QueueBookmarks), when all earlier
    /// changes are durable.
    ReadQueueBookmarks {
        token: Token,
        queue: QueueId,
        query: BookmarkQuery,
    },
    /// Boxed because it is rare. No part of a transaction.
    Retained(Box<RetainedCommand>),
    /// Created by [`QueueHistoryCommand::with_token`].
    QueueHistory {
        token: Token,
        command: Box<QueueHistoryCommand>,
    },

    /// Boxed because it is rare. No part of a transaction.
    Worker(Box<WorkerCommand>),

    /// Counts a confirmed message that a front end has given up. Not answered.
    CountDrop(DropReason),

    /// Stops deliveries to this session until `Resume`.
    Pause,
    Resume,
    /// The server is about to end this session for a drain. From now on, its releases count no failed
    /// attempts, and its end deletes nothing durable. Not answered.
    Dismiss,
    /// Dismisses every session of this lead, because the server stops. Not answered.
    DismissAll,
    /// Ends the session: detaches its consumers, deletes its exclusive queues and releases its
    /// unsettled deliveries. A front end that wants these attempts counted must settle the
    /// deliveries first. Answered when all this is durable, which can take a while for many
    /// deliveries.
    End {
        token: Option<Token>,
    },
}

impl From<WorkerCommand> for Command {
    fn from(command: WorkerCommand) -> Command {
        Command::Worker(Box::new(command))
    }
}

impl Command {
    pub fn change(token: Token, namespace: NamespaceId, change: TopologyChange) -> Command {
        Command::Change {
            token,
            namespace,
            change: Box::new(change),
            requester: None,
            creator: None,
        }
    }

    pub fn change_all(
        token: Token,
        namespace: NamespaceId,
        changes: Vec<TopologyChange>,
    ) -> Command {
        Command::ChangeAll {
            token,
            namespace,
            changes,
            creator: None,
        }
    }

    /// The same command, within the shares of a user if it is a change.
    pub fn created_by(mut self, user: Option<Arc<str>>) -> Command {
        if let Command::Change { creator, .. } | Command::ChangeAll { creator, .. } = &mut self {
            *creator = user;
        }
        self
    }

    /// The same command, for a change that another session has requested.
    pub fn requested_by(mut self, session: Option<SessionId>) -> Command {
        if let Command::Change { requester, .. } = &mut self {
            *requester = session;
        }
        self
    }
}

/// Conditions for deleting a queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct DeleteCondition {
    pub if_unused: bool,
    pub if_empty: bool,
}

#[derive(Clone, PartialEq, Debug)]
pub struct PartitionRead {
    /// The group whose pause and delivery rate apply. While they allow nothing, the read is at the end.
    pub group: Option<ConsumerGroupId>,
    pub partition: PartitionId,
    pub offset: Position,
    pub messages_max: u32,
    pub bytes_max: u32,
    /// Returns only messages with one of these tag hashes, which are sorted.
    pub tags: Option<Arc<[u32]>>,
    pub filter: Option<Arc<Predicate>>,
    /// At the end of the partition, waits for new messages until this time.
    pub wait_until: Option<Millis>,
}

impl PartitionRead {
    /// At most this many reads wait for messages; further ones are answered immediately.
    pub const WAITING_MAX: usize = 132_096;
}

/// A search by key. The function that extracts the keys of a message defines what `scope` and
/// `word` mean.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeySearch {
    /// Searches only the partitions of this address.
    pub address: AddressId,
    pub scope: u64,
    pub word: Arc<[u8]>,
    /// The time range in which the messages were stored.
    pub stored: RangeInclusive<Millis>,
    /// If more messages match, the newest are returned.
    pub messages_max: u32,
}

impl KeySearch {
    /// At most this many searches by key or by id wait for the log; further ones are refused.
    pub const WAITING_MAX: usize = 2048;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum OffsetBoundary {
    Lower,
    Upper,
}
