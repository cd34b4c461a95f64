//! A recorded message, and its steps. They contain names, because they outlast queues and connections.

use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use crate::drops::DropReason;
use crate::id::{MessageRef, Millis, NamespaceId, PartitionId, Position, QueueId, SessionId};
use crate::record::{DeathReason, Language};

/// What an allocation costs beyond its content.
const ALLOCATION_BYTES: usize = 24;

/// A message as it was when its timeline began.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordedMessage {
    pub namespace: NamespaceId,
    /// The name of the namespace.
    pub namespace_name: Arc<str>,
    pub language: Language,
    pub address: Box<str>,
    pub key: Box<str>,
    pub received: Millis,
    pub body_bytes: u32,
    pub identity: MessageIdentity,
}

/// The texts by which operators look for a message.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct MessageIdentity {
    pub id: Option<Box<str>>,
    pub correlation_id: Option<Box<str>>,
    /// Separated by spaces.
    pub keys: Option<Box<str>>,
    pub trace: Option<RecordedTrace>,
}

/// The context of W3C Trace Context.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecordedTrace {
    pub trace_id: [u8; 16],
    pub parent_id: [u8; 8],
    pub flags: u8,
    pub state: Option<Box<str>>,
}

impl MessageIdentity {
    pub const TEXT_BYTES_MAX: usize = 256;

    /// The part of a text that is recorded.
    pub fn cut(text: &str) -> &str {
        &text[..text.floor_char_boundary(Self::TEXT_BYTES_MAX)]
    }
}

impl RecordedMessage {
    pub(super) fn memory_bytes(&self) -> usize {
        let identity = &self.identity;
        let state = identity.trace.as_ref().map_or(&None, |it| &it.state);
        let texts = [
            &identity.id,
            &identity.correlation_id,
            &identity.keys,
            state,
        ];
        let texts = texts.into_iter().flatten();
        let texts = texts.chain([&self.address, &self.key]);
        size_of::<Self>() + ALLOCATION_BYTES + texts.map(|it| text_bytes(it)).sum::<usize>()
    }
}

fn text_bytes(text: &str) -> usize {
    text.len() + ALLOCATION_BYTES
}

#[derive(Clone, Debug)]
pub struct TimelineStep {
    pub at: Millis,
    /// The start of the interval that the step ends: see [`StepKind`]. Otherwise equal to `at`.
    pub since: Millis,
    /// `None` if the broker has acted by itself.
    pub client: Option<Arc<StepClient>>,
    pub kind: StepKind,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum StepKind {
    Published {
        in_transaction: bool,
    },
    /// The message gets a new record, which is sent to this address.
    Republished {
        cause: RepublishCause,
        from: Option<StepPlace>,
        address: Box<str>,
        key: Box<str>,
    },
    /// `places` has at most [`PLACES_MAX`](super::PLACES_MAX) of the `total`.
    Routed {
        places: Box<[StepPlace]>,
        total: u32,
    },
    Unroutable(NoRoute),
    Refused {
        place: Option<StepPlace>,
        reason: Box<str>,
    },
    Delayed {
        until: Millis,
    },
    Due,
    /// The message was due, and this queue is full.
    AwaitsRoom {
        place: StepPlace,
    },
    /// Its transaction waits for a coordinator.
    Prepared,
    RolledBack,
    /// Since it was routed. A delayed message has no places yet.
    Stored {
        message: MessageRef,
        places: Box<[StepPlace]>,
        total: u32,
    },
    /// Since it was stored or last returned.
    Delivered {
        place: StepPlace,
        redelivered: bool,
    },
    /// Since it was delivered.
    Settled {
        place: StepPlace,
        outcome: StepOutcome,
    },
    /// The cursor of a group has passed it, or its lease has ended. Since it was last read.
    Consumed {
        place: StepPlace,
        group: Arc<str>,
        outcome: GroupOutcome,
    },
    /// The queue has removed it. It is dead-lettered or dropped next.
    Removed {
        place: StepPlace,
        reason: DeathReason,
    },
    /// It stays in the queue until its dead-letter target accepts it.
    DeadLetterWaits {
        place: StepPlace,
    },
    Dropped {
        place: Option<StepPlace>,
        reason: DropReason,
    },
}

/// Why a group is done with a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum GroupOutcome {
    /// Also if the group has skipped it and another one has read it, because a read names no group.
    Consumed,
    /// Nobody has read it: a filter has left it out, or the cursor was moved.
    Skipped,
    /// A consumer has failed, and the message is in the group's retries or dead letters.
    SentBack,
}

impl GroupOutcome {
    pub fn name(self) -> &'static str {
        match self {
            GroupOutcome::Consumed => "acknowledged",
            GroupOutcome::Skipped => "skipped",
            GroupOutcome::SentBack => "sent_back",
        }
    }
}

impl StepKind {
    /// The places that the step names.
    pub fn places(&self) -> &[StepPlace] {
        match self {
            StepKind::Routed { places, .. } | StepKind::Stored { places, .. } => places,
            StepKind::Republished { from: place, .. }
            | StepKind::Refused { place, .. }
            | StepKind::Dropped { place, .. } => place.as_slice(),
            StepKind::AwaitsRoom { place }
            | StepKind::Delivered { place, .. }
            | StepKind::Settled { place, .. }
            | StepKind::Consumed { place, .. }
            | StepKind::Removed { place, .. }
            | StepKind::DeadLetterWaits { place } => std::slice::from_ref(place),
            StepKind::Published { .. }
            | StepKind::Unroutable(_)
            | StepKind::Delayed { .. }
            | StepKind::Due
            | StepKind::Prepared
            | StepKind::RolledBack => &[],
        }
    }

    /// Whether it can be the last step of a message.
    pub(super) fn is_final(&self) -> bool {
        matches!(
            self,
            StepKind::Unroutable(_)
                | StepKind::Refused { .. }
                | StepKind::RolledBack
                | StepKind::Settled { .. }
                | StepKind::Dropped { .. }
        )
    }

    /// Without the step itself. Names count, although they are shared while their queue exists.
    pub(super) fn memory_bytes(&self) -> usize {
        let names = self.places().iter().map(|place| place.name.len());
        let own = match self {
            StepKind::Routed { places, .. } | StepKind::Stored { places, .. } => {
                size_of_val(&**places) + ALLOCATION_BYTES
            }
            StepKind::Republished { address, key, .. } => text_bytes(address) + text_bytes(key),
            StepKind::Refused { reason, .. } => text_bytes(reason),
            StepKind::Consumed { group, .. } => group.len(),
            StepKind::Published { .. }
            | StepKind::Unroutable(_)
            | StepKind::Delayed { .. }
            | StepKind::Due
            | StepKind::AwaitsRoom { .. }
            | StepKind::Prepared
            | StepKind::RolledBack
            | StepKind::Delivered { .. }
            | StepKind::Settled { .. }
            | StepKind::Removed { .. }
            | StepKind::DeadLetterWaits { .. }
            | StepKind::Dropped { .. } => 0,
        };
        own + names.sum::<usize>()
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum RepublishCause {
    DeadLettered,
    /// By an operator, or for a later attempt.
    Moved,
    /// A member of a group has sent it back.
    Retried,
    /// It has waited in another topic for the decision on its transaction.
    Committed,
    Replayed,
    /// For a new subscriber.
    Copied,
}

/// Why a message has reached no queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum NoRoute {
    NoAddress,
    /// The key names a queue that does not exist.
    NoQueue,
    NoBindings,
    NoMatch,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum StepOutcome {
    Acknowledged,
    Rejected,
    Returned,
    TimedOut,
    /// The session has ended with the message unsettled.
    ConnectionLost,
    /// The consumer has found it expired.
    Expired,
    /// By an operator.
    Deleted,
    Moved,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StepPlace {
    /// Of the queue, or of the address of the partition.
    pub name: Arc<str>,
    pub store: PlaceStore,
    /// `None` until the message is stored.
    pub position: Option<Position>,
    /// The queue belongs to a connection.
    pub is_temporary: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum PlaceStore {
    Queue(QueueId),
    Partition(PartitionId),
}

/// The node knows only the session. The event loop describes it before anybody reads the step.
#[derive(Debug)]
pub struct StepClient {
    pub session: SessionId,
    pub(super) description: OnceLock<ClientDescription>,
}

impl StepClient {
    /// `None` for a session of an operator.
    pub fn description(&self) -> Option<&ClientDescription> {
        self.description.get()
    }
}

/// Texts that are not known are empty.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClientDescription {
    /// [`ClientDescription::BRIDGE`] for a bridge.
    pub protocol: &'static str,
    pub user: Box<str>,
    /// What the client calls itself, or the name of the bridge.
    pub name: Box<str>,
    /// The address of the client, and the one that it has dialled.
    pub peer: Option<(SocketAddr, SocketAddr)>,
}

impl ClientDescription {
    pub const BRIDGE: &'static str = "bridge";
}
