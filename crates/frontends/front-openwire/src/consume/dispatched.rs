//! The messages that a consumer got and has not acknowledged, in dispatch order.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use broker::id::{Millis, Position, QueueId};
use openwire::{JavaString, MessageId, MessageIdRef, ProducerId};

use super::abandoned::AbandonedMessages;
use super::ack_range::{AckedMessages, OpenwireAckRange, keep_ahead, resolve_range};
use super::earlier_copies::{EarlierCopies, NamedMessage, resolve_earlier, up_to_last};

/// A dispatched, unacknowledged message.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Dispatched {
    id: DispatchedId,
    /// The broker's dispatch number; always increases.
    pub sequence: i64,
    /// The position in its queue; `None` if it is already settled.
    pub held: Option<(QueueId, Position)>,
    pub in_group: bool,
    pub expires: Option<Millis>,
    /// Counted only for the redelivery plugin.
    pub redeliveries: u32,
    /// Acknowledged in a transaction that is being committed.
    is_committing: bool,
    /// The client has dropped it, and acknowledges an earlier copy instead.
    is_dropped: bool,
}

impl Dispatched {
    /// A message that is in no queue.
    pub fn settled(id: DispatchedId, sequence: i64) -> Dispatched {
        Dispatched {
            id,
            sequence,
            held: None,
            in_group: false,
            expires: None,
            redeliveries: 0,
            is_committing: false,
            is_dropped: false,
        }
    }

    /// What the queue awaits the outcome of. A commit settles its messages itself.
    pub fn to_settle(&self) -> Option<(QueueId, Position)> {
        self.held.filter(|_| !self.is_committing)
    }
}

/// The fields by which message ids are compared.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct DispatchedId {
    connection: JavaString,
    session: i64,
    producer: i64,
    sequence: i64,
}

impl DispatchedId {
    /// Shares the connection text with `like` if it is equal, as it usually is.
    pub fn of(id: MessageIdRef<'_>, like: Option<&DispatchedId>) -> DispatchedId {
        let Some(producer) = id.producer_id else {
            return DispatchedId {
                sequence: id.producer_sequence_id,
                ..DispatchedId::default()
            };
        };
        let same = |known: &&DispatchedId| {
            known.connection.as_bytes() == producer.connection_id.as_bytes()
        };
        let connection = match like.filter(same) {
            Some(known) => known.connection.clone(),
            None => producer.connection_id.to_owned(),
        };
        DispatchedId {
            connection,
            session: producer.session_id,
            producer: producer.value,
            sequence: id.producer_sequence_id,
        }
    }

    pub fn from_wire(id: &MessageId) -> DispatchedId {
        let producer = id.producer_id.clone().unwrap_or_default();
        DispatchedId {
            connection: producer.connection_id,
            session: producer.session_id,
            producer: producer.value,
            sequence: id.producer_sequence_id,
        }
    }
}

/// The unacknowledged messages of one consumer. Browsers and non-durable subscriptions only have a
/// count.
#[derive(Default)]
pub(crate) struct DispatchedMessages {
    /// In the order of their dispatch numbers.
    messages: VecDeque<Dispatched>,
    /// The number of messages, if they are not tracked.
    untracked: u32,
    is_tracked: bool,
    /// Sequences of messages that the client redelivers before all others; see `ack_range.rs`.
    ahead: Vec<i64>,
    abandoned: AbandonedMessages,
    /// Acknowledgements before the first dispatch belong to an earlier connection.
    has_received: bool,
    /// The highest dispatch number that was acknowledged in a transaction, even one that was rolled back.
    last_enlisted: i64,
    /// Set if the client has reconnected.
    earlier: Option<EarlierCopies>,
}

impl DispatchedMessages {
    pub fn new(is_tracked: bool, earlier: Option<EarlierCopies>) -> DispatchedMessages {
        DispatchedMessages {
            is_tracked,
            last_enlisted: i64::MIN,
            earlier,
            ..DispatchedMessages::default()
        }
    }

    pub fn len(&self) -> u32 {
        match self.is_tracked {
            true => self.messages.len() as u32,
            false => self.untracked,
        }
    }

    pub fn is_tracked(&self) -> bool {
        self.is_tracked
    }

    pub fn has_received(&self) -> bool {
        self.has_received
    }

    pub fn iter(&self) -> impl Iterator<Item = &Dispatched> {
        self.messages.iter()
    }

    pub fn last_id(&self) -> Option<&DispatchedId> {
        self.messages.back().map(|one| &one.id)
    }

    /// Records a message sent to the client.
    pub fn add(&mut self, dispatched: Dispatched) {
        self.has_received = true;
        if self.is_tracked {
            self.messages.push_back(dispatched);
        } else {
            self.untracked = self.untracked.saturating_add(1);
        }
    }

    /// Removes messages that are not tracked. Returns how many were there.
    pub fn remove_untracked(&mut self, count: u32) -> u32 {
        let removed = self.untracked.min(count);
        self.untracked -= removed;
        removed
    }

    /// Removes acknowledged messages, in dispatch order.
    pub fn remove(&mut self, acked: AckedMessages) -> impl Iterator<Item = Dispatched> {
        // Removed first: their indexes are after the range, which stays valid.
        let early = acked.early.iter().rev();
        let early = early.filter_map(|at| self.messages.remove(*at));
        let early: Vec<Dispatched> = early.collect();
        let range = self.messages.drain(acked.range);
        range.chain(early.into_iter().rev())
    }

    /// Offers acknowledged messages to `settle`, which returns whether it has settled one in its queue.
    pub fn settle_some(
        &mut self,
        acked: &AckedMessages,
        mut settle: impl FnMut(&Dispatched) -> bool,
    ) {
        for at in acked.indexes() {
            if settle(&self.messages[at]) {
                self.messages[at].held = None;
            }
        }
    }

    /// Removes the messages of a deleted queue.
    pub fn remove_queue(&mut self, queue: QueueId) {
        self.messages
            .retain(|one| one.held.is_none_or(|(held, _)| held != queue));
    }

    /// The dispatch numbers of messages.
    pub fn sequences(&self, acked: &AckedMessages) -> impl Iterator<Item = i64> {
        acked.indexes().map(|at| self.messages[at].sequence)
    }

    /// Finds a message that the client names. Copies have the same id, but different dispatch
    /// numbers.
    pub fn find(&self, id: &MessageId) -> Option<NamedMessage> {
        let wanted = DispatchedId::from_wire(id);
        let known = self.find_sequence(id.broker_sequence_id);
        if let Some(at) = known.filter(|at| self.messages[*at].id == wanted) {
            return Some(NamedMessage::Dispatched(at));
        }
        let copy = self.messages.iter().position(|one| one.id == wanted);
        match &self.earlier {
            Some(earlier) if earlier.contains(id.broker_sequence_id) => {
                let replaced = copy.filter(|at| self.messages[*at].is_dropped);
                Some(replaced.map_or(NamedMessage::Earlier(copy), NamedMessage::Dispatched))
            }
            _ => copy.map(NamedMessage::Dispatched),
        }
    }

    /// The id by which an acknowledgement names the message at this index.
    pub fn message_id(&self, at: usize) -> Option<MessageId> {
        let Dispatched { id, sequence, .. } = self.messages.get(at)?;
        Some(MessageId {
            text_view: None,
            producer_id: Some(ProducerId {
                connection_id: id.connection.clone(),
                session_id: id.session,
                value: id.producer,
            }),
            producer_sequence_id: id.sequence,
            broker_sequence_id: *sequence,
        })
    }

    /// Removes the last message if it has this dispatch number and is in no queue.
    pub fn remove_settled(&mut self, sequence: i64) {
        self.remove_untracked(1);
        self.messages
            .pop_back_if(|last| last.sequence == sequence && last.held.is_none());
    }

    /// The index of a dispatch number.
    pub fn find_sequence(&self, sequence: i64) -> Option<usize> {
        let at = self.messages.partition_point(|one| one.sequence < sequence);
        let found = self.messages.get(at);
        found.filter(|one| one.sequence == sequence).map(|_| at)
    }

    /// Resolves a cumulative acknowledgement; `None` if the count matches no set of messages.
    pub fn resolve(
        &self,
        first: Option<NamedMessage>,
        last: NamedMessage,
        count: usize,
        now: Millis,
    ) -> Option<AckedMessages> {
        let ahead = self.ahead.iter();
        let ahead: Vec<usize> = ahead
            .filter_map(|sequence| self.find_sequence(*sequence))
            .collect();
        let (first, last) = match (first, last) {
            (None, NamedMessage::Dispatched(last)) => (None, last),
            (Some(NamedMessage::Dispatched(first)), NamedMessage::Dispatched(last)) => {
                (Some(first), last)
            }
            _ => return Some(resolve_earlier(first, last, count, &ahead)),
        };
        let expired = |range: Range<usize>| {
            let messages = self.messages.range(range);
            let expired = messages.filter(|one| one.expires.is_some_and(|at| at <= now));
            expired.count()
        };
        let claim = OpenwireAckRange { first, last, count };
        let earlier = self.earlier.as_ref();
        let may_have_earlier = earlier.is_some_and(|known| known.is_transacted);
        resolve_range(claim, &ahead, expired)
            // The first message may have got ahead of earlier copies.
            .or_else(|| up_to_last(first, last, count, &ahead).filter(|_| may_have_earlier))
    }

    /// The messages are acknowledged in a transaction, so the application has seen them.
    pub fn note_enlisted(&mut self, acked: &AckedMessages) {
        self.last_enlisted = self.sequences(acked).fold(self.last_enlisted, i64::max);
    }

    pub fn last_enlisted(&self) -> i64 {
        self.last_enlisted
    }

    /// The consumer acknowledges ranges in transactions.
    pub fn set_transacted(&mut self) {
        if let Some(earlier) = &mut self.earlier {
            earlier.is_transacted = true;
        }
    }

    /// After a failover, the client has dropped this message as a duplicate.
    pub fn drop_duplicate(&mut self, sequence: i64) {
        if self.earlier.is_some()
            && let Some(at) = self.find_sequence(sequence)
        {
            self.messages[at].is_dropped = true;
        }
    }

    /// Records a rollback: the client redelivers the batch to its application, beginning with the
    /// message at this index.
    pub fn roll_back(&mut self, first: usize) {
        let sequence = self.messages[first].sequence;
        let mut ahead = std::mem::take(&mut self.ahead);
        ahead.retain(|known| self.find_sequence(*known).is_some());
        keep_ahead(&mut ahead, sequence, first == 0);
        self.ahead = ahead;
    }

    /// The client has given up a batch that matches no range. It included what had got ahead.
    pub fn abandon(&mut self, count: usize, cause: Option<Arc<str>>) {
        self.ahead.clear();
        self.abandoned.add(count, cause);
    }

    /// The abandoned messages that the client has passed over on its way to a range, with their cause.
    pub fn take_abandoned(
        &mut self,
        acked: &AckedMessages,
    ) -> Option<(AckedMessages, Option<Arc<str>>)> {
        self.abandoned.take_before(acked)
    }

    /// Whether a message is there, and no other transaction is committing it.
    pub fn can_commit(&self, sequence: i64) -> bool {
        let at = self.find_sequence(sequence);
        at.is_some_and(|at| !self.messages[at].is_committing)
    }

    /// The consumer gives up the position of a message, unless a transaction is committing it.
    pub fn take_held(&mut self, sequence: i64) -> Option<(QueueId, Position)> {
        let at = self.find_sequence(sequence)?;
        let one = &mut self.messages[at];
        one.held.take_if(|_| !one.is_committing)
    }

    /// The commit of an acknowledged message begins. Returns the position to settle; `None` if the
    /// message is already settled, or back in its queue.
    pub fn start_commit(&mut self, sequence: i64) -> Option<(QueueId, Position)> {
        let at = self.find_sequence(sequence)?;
        self.messages[at].is_committing = true;
        self.messages[at].held
    }

    /// The commit is in the log. Returns whether the message was still there.
    pub fn end_commit(&mut self, sequence: i64) -> bool {
        let at = self.find_sequence(sequence);
        at.is_some_and(|at| self.messages.remove(at).is_some())
    }

    /// The commit was refused: the client can acknowledge the message again.
    pub fn abort_commit(&mut self, sequence: i64) -> bool {
        let at = self.find_sequence(sequence);
        if let Some(at) = at {
            self.messages[at].is_committing = false;
        }
        at.is_some()
    }
}
