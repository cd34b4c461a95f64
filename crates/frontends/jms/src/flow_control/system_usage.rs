//! The limits of ActiveMQ's `systemUsage` for all waiting messages of a virtual host: the store for persistent ones,
//! and temporary storage for the others. A message counts as its body and [`HEAD_BYTES`], once for each queue, and once
//! for all subscriptions of a topic.
//!
//! As in `memory_usage`, each send adds to an upper bound, and the queues are measured when that reaches a
//! limit. They are also measured periodically, for what other protocols and the broker itself have added.
//!
//! Caveats: the sizes of long queues are estimates, and a limit can be exceeded by 1 % or by one transaction.

use std::collections::{BTreeSet, HashMap};

use broker::command_batch::Command as Ask;
use broker::event::CommandAnswer;
use broker::id::{Millis, SessionId};
use broker::topology::BindingTarget;
use declarations::activemq::names::SubscriptionQueue;
use gateway::frontend::Context;
use gateway::guard::SessionCommand;
use gateway::report::UsedBytes;
use openwire::DestinationKind;

use super::memory_usage::{DestinationRoom, FULL_MS};
use crate::housekeeping::{HOUSEKEEPING_SESSION, HousekeepingToken, ask};
use crate::state::JmsState;

/// About the size of a message's headers in the log.
const HEAD_BYTES: u64 = 256;
/// Between two periodic measurements. Each queue adds a millisecond.
const PERIOD_MS: u64 = 2000;
/// A measurement that found a store full is valid for another millisecond per this many queues.
const QUEUES_PER_MS: u64 = 100;
/// Between two log lines about a full store.
const WARNING_MS: u64 = 30_000;
/// The number in the token of the barrier with which a measurement begins. Those of queues are higher.
const SYNCED: u32 = 0;

/// In bytes; `None` is no limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct SystemLimits {
    /// Only reported here. The engine and the policies enforce it.
    pub memory: Option<u64>,
    pub store: Option<u64>,
    /// With the messages that ActiveMQ would keep in memory.
    pub temp: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SystemStore {
    Persistent,
    Temporary,
}

#[derive(Default)]
pub struct SystemUsage {
    /// By [`SystemStore`].
    stores: [SystemStoreUsage; 2],
    /// There is a limit.
    pub(crate) is_on: bool,
    /// While this is false, no send needs to ask for room.
    pub(crate) may_be_full: bool,
    measured_at: Option<Millis>,
    /// At the last measurement.
    queues: u64,
    measurement: Option<SystemMeasurement>,
    next_warning: Millis,
}

#[derive(Default)]
struct SystemStoreUsage {
    bytes_max: Option<u64>,
    measured: u64,
    /// Since the last finished measurement began.
    added: u64,
}

#[derive(Default)]
struct SystemMeasurement {
    waiting: BTreeSet<SessionId>,
    /// What was added to each store before the barrier, and is thus measured.
    included: [u64; 2],
    /// The bytes in each store: first of all queues, then of the longest subscription of each topic.
    groups: Vec<[u64; 2]>,
    unanswered: usize,
}

impl SystemStore {
    pub const ALL: [SystemStore; 2] = [SystemStore::Persistent, SystemStore::Temporary];

    /// `None` for a temporary destination: a consumer may have to reply before it acknowledges.
    pub fn of(kind: DestinationKind, is_persistent: bool) -> Option<SystemStore> {
        match (kind, is_persistent) {
            (DestinationKind::TempQueue | DestinationKind::TempTopic, _) => None,
            (_, true) => Some(SystemStore::Persistent),
            (_, false) => Some(SystemStore::Temporary),
        }
    }

    /// Clients know these words from ActiveMQ.
    pub fn full_text(self) -> &'static str {
        match self {
            SystemStore::Persistent => "Persistent store is Full",
            SystemStore::Temporary => "Temp Store is Full",
        }
    }
}

impl SystemStoreUsage {
    fn is_full(&self) -> bool {
        self.bytes_max.is_some_and(|max| self.measured >= max)
    }

    /// The margin keeps a store that is nearly full from being measured for each send.
    fn has_room(&self) -> bool {
        let room = |max: u64| (max - self.measured).max(max / 100);
        !self.is_full() && self.bytes_max.is_none_or(|max| self.added < room(max))
    }
}

impl SystemUsage {
    pub(crate) fn new(limits: SystemLimits) -> SystemUsage {
        let is_on = limits.store.is_some() || limits.temp.is_some();
        SystemUsage {
            stores: [limits.store, limits.temp].map(|bytes_max| SystemStoreUsage {
                bytes_max,
                ..SystemStoreUsage::default()
            }),
            is_on,
            may_be_full: is_on,
            ..SystemUsage::default()
        }
    }

    /// A message was sent.
    #[inline]
    pub fn count(&mut self, kind: DestinationKind, is_persistent: bool, body_bytes: usize) {
        if self.is_on
            && let Some(store) = SystemStore::of(kind, is_persistent)
        {
            let usage = &mut self.stores[store as usize];
            usage.added += HEAD_BYTES + body_bytes as u64;
            self.may_be_full |= !usage.has_room();
        }
    }

    /// `is_final`: the send fails if there is no room, so what was acknowledged before it must not count.
    pub(crate) fn room(
        &mut self,
        store: SystemStore,
        is_final: bool,
        session: SessionId,
        cx: &mut Context<'_>,
    ) -> DestinationRoom {
        let usage = &self.stores[store as usize];
        if usage.bytes_max.is_none() || (self.measured_at.is_some() && usage.has_room()) {
            return DestinationRoom::Free;
        }
        let valid_ms = if is_final { 1 } else { FULL_MS } + self.queues / QUEUES_PER_MS;
        if let Some(until) = self.measured_at.map(|at| at.plus(valid_ms))
            && usage.is_full()
            && cx.now < until
        {
            let bytes = usage.measured;
            return DestinationRoom::Full { bytes, until };
        }
        self.begin(cx).waiting.insert(session);
        DestinationRoom::Unknown
    }

    /// When the periodic measurement is due.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        let next = self.measured_at.map(|at| at.plus(PERIOD_MS + self.queues));
        (self.is_on && self.measurement.is_none()).then(|| next.unwrap_or(Millis(0)))
    }

    pub(crate) fn tick(&mut self, cx: &mut Context<'_>) {
        if self.deadline().is_some_and(|at| at <= cx.now) {
            self.begin(cx);
        }
    }

    /// As of the last measurement; `None` without a limit.
    pub fn report(&self, store: SystemStore) -> Option<UsedBytes> {
        let usage = &self.stores[store as usize];
        Some(UsedBytes {
            used: usage.measured,
            limit: usage.bytes_max?,
        })
    }

    fn begin(&mut self, cx: &mut Context<'_>) -> &mut SystemMeasurement {
        let included = self.stores.each_ref().map(|usage| usage.added);
        self.measurement.get_or_insert_with(|| {
            let token = HousekeepingToken::System(SYNCED).token(cx);
            cx.commands
                .push(HOUSEKEEPING_SESSION, SessionCommand::Barrier { token });
            SystemMeasurement {
                included,
                groups: vec![[0; 2]],
                ..SystemMeasurement::default()
            }
        })
    }
}

impl SystemMeasurement {
    /// Asks for the size of each queue with messages. Returns the number of all queues.
    fn ask(&mut self, cx: &mut Context<'_>) -> u64 {
        let (mut queues, mut topics) = (0, HashMap::new());
        for queue in cx.names.queues() {
            queues += 1;
            if (cx.queue_report)(queue.id).is_none_or(|report| report.status.messages() == 0) {
                continue;
            }
            let bindings = SubscriptionQueue::of(&queue.spec.name)
                .map(|_| cx.topology.bindings_to(BindingTarget::Queue(queue.id)));
            let topic = bindings.and_then(|all| Some(all.first()?.spec.key.to_string()));
            let group = topic.map_or(0, |topic| {
                *topics.entry(topic).or_insert_with(|| {
                    self.groups.push([0; 2]);
                    self.groups.len() - 1
                })
            });
            let is_durable = queue.spec.is_declared_durable();
            let number = SYNCED + 1 + 2 * group as u32 + u32::from(is_durable);
            let (token, queue) = (HousekeepingToken::System(number).token(cx), queue.id);
            ask(Ask::Measure { token, queue }, cx);
            self.unanswered += 1;
        }
        queues
    }

    /// `answer` is `None` for a queue that was deleted meanwhile.
    fn note(&mut self, number: u32, answer: Option<CommandAnswer>) {
        self.unanswered -= 1;
        let Some(CommandAnswer::Measured {
            messages,
            body_bytes,
            persistent: (persistent, persistent_bytes),
        }) = answer
        else {
            return;
        };
        let number = number - SYNCED - 1;
        let (group, is_durable) = ((number / 2) as usize, number % 2 == 1);
        let stored = u64::from(is_durable) * (persistent * HEAD_BYTES + persistent_bytes);
        let others = (messages * HEAD_BYTES + body_bytes).saturating_sub(stored);
        for (known, bytes) in self.groups[group].iter_mut().zip([stored, others]) {
            *known = match group {
                0 => *known + bytes,
                _ => bytes.max(*known),
            };
        }
    }
}

impl JmsState {
    /// Handles an answer of the measurement. After the last one, returns the connections that have waited.
    pub(crate) fn system_measured(
        &mut self,
        number: u32,
        answer: Option<CommandAnswer>,
        cx: &mut Context<'_>,
    ) -> Vec<SessionId> {
        let system = &mut self.system_usage;
        match (&mut system.measurement, number) {
            (Some(measurement), SYNCED) => system.queues = measurement.ask(cx),
            (Some(measurement), _) => measurement.note(number, answer),
            (None, _) => {}
        }
        let Some(done) = system.measurement.take_if(|it| it.unanswered == 0) else {
            return Vec::new();
        };
        for (at, usage) in system.stores.iter_mut().enumerate() {
            usage.measured = done.groups.iter().map(|group| group[at]).sum();
            usage.added -= done.included[at];
        }
        system.measured_at = Some(cx.now);
        system.may_be_full = !system.stores.iter().all(SystemStoreUsage::has_room);
        let mut lines = Vec::new();
        let kinds = [("persistent", "store"), ("non-persistent", "temp")];
        for (usage, (kind, key)) in system.stores.iter().zip(kinds) {
            if usage.is_full() && !done.waiting.is_empty() && system.next_warning <= cx.now {
                system.next_warning = cx.now.plus(WARNING_MS);
                lines.push(format!(
                    "JMS and STOMP producers cannot send {kind} messages: {} bytes of them wait for consumers; \
                     see activemq.{key}_usage",
                    usage.measured
                ));
            }
        }
        lines.into_iter().for_each(|line| self.log(line));
        done.waiting.into_iter().collect()
    }
}
