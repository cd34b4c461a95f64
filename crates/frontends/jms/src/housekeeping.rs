//! What is done without a client, in a session of its own. The host front end calls these methods.
//!
//! When a lead begins, it creates the configured destinations. At the first use of a virtual host, it gives the
//! existing queues the options of their policies. Later it does that for the queues that the broker creates, such as
//! those for dead letters. While policies need it, a periodic sweep looks for idle destinations and old messages.

use std::collections::BTreeSet;
use std::sync::Arc;

use broker::command_batch::Command as Ask;
use broker::event::CommandAnswer;
use broker::id::{Millis, NamespaceId, QueueId, SessionId, Token};
use broker::refusal::Refusal;
use broker::topology::{BindingTarget, QueueSpec, TopologyChange, TopologyFact};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::names::{SUBSCRIPTION, queue_options};
use gateway::frontend::{Context, Protocol};
use gateway::guard::Exception;
use openwire::DestinationKind;

use crate::advisory::{Advisory, is_followed};
use crate::policy::{DestinationPolicies, DestinationPolicy, RecoveryPolicy};
use crate::state::JmsState;
use crate::topics::KnownTopics;

/// A session of the host's protocol, with a number that no connection gets.
pub const HOUSEKEEPING_SESSION: SessionId = Protocol::Openwire.session(SessionId::NUMBER_MAX - 7);

/// One turn compares so many queues with their policies.
const COMPARED_MAX: usize = 1024;
const SWEEP_MS_MIN: u64 = 250;
const SWEEP_MS_MAX: u64 = 30_000;
/// Refusals that one lead writes to the operator's log.
const REFUSALS_MAX: usize = 8;
/// The place of the namespace in a token.
const NAMESPACE_SHIFT: u32 = 35;

#[derive(Default)]
pub(crate) struct Housekeeping {
    has_begun: bool,
    /// Queues that were not compared with their policies yet.
    unchecked: Vec<QueueId>,
    /// `None` if no policy needs a sweep.
    sweep_ms: Option<u64>,
    next_sweep: Millis,
    refusals: usize,
    log_lines: Vec<String>,
}

/// The meaning of an answer to this session.
#[derive(Clone, Copy)]
pub(crate) enum HousekeepingToken {
    Nothing,
    Changed,
    /// The sends before the measurement with this number are stored.
    Synced(u32),
    /// The status of one subscription of a measured topic.
    Pending(u32),
    Measured(u32),
    /// A step of the measurement of all queues.
    System(u32),
}

impl HousekeepingToken {
    /// From the lowest bits on: the kind, the number, and the namespace of `cx`.
    pub fn token(self, cx: &Context<'_>) -> Token {
        let (kind, number) = match self {
            HousekeepingToken::Nothing => (0, 0),
            HousekeepingToken::Changed => (1, 0),
            HousekeepingToken::Synced(number) => (2, number),
            HousekeepingToken::Pending(number) => (3, number),
            HousekeepingToken::Measured(number) => (4, number),
            HousekeepingToken::System(number) => (5, number),
        };
        Token(cx.names.namespace().0 << NAMESPACE_SHIFT | u64::from(number) << 3 | kind)
    }

    fn of(token: Token) -> HousekeepingToken {
        let number = (token.0 >> 3) as u32;
        match token.0 & 7 {
            0 => HousekeepingToken::Nothing,
            1 => HousekeepingToken::Changed,
            2 => HousekeepingToken::Synced(number),
            3 => HousekeepingToken::Pending(number),
            4 => HousekeepingToken::Measured(number),
            _ => HousekeepingToken::System(number),
        }
    }
}

impl Housekeeping {
    pub fn new(policies: &DestinationPolicies) -> Housekeeping {
        let age_ms = |policy: &DestinationPolicy| match policy.recovery? {
            RecoveryPolicy::AgeMs(ms) => Some(ms),
            RecoveryPolicy::Bytes(_) | RecoveryPolicy::Count(_) => None,
        };
        let times = policies.all().flat_map(|it| [it.idle_ms, age_ms(it)]);
        let shortest = times.flatten().min();
        Housekeeping {
            sweep_ms: shortest.map(|ms| (ms / 4).clamp(SWEEP_MS_MIN, SWEEP_MS_MAX)),
            ..Housekeeping::default()
        }
    }
}

/// The virtual host whose state must get an answer to the housekeeping session.
pub fn namespace_of_answer(token: Token, result: &Result<CommandAnswer, Refusal>) -> NamespaceId {
    match result {
        Ok(CommandAnswer::Occurred(job)) => job.namespace,
        _ => NamespaceId(token.0 >> NAMESPACE_SHIFT),
    }
}

/// Gives a command in the housekeeping session.
pub(crate) fn ask(command: Ask, cx: &mut Context<'_>) {
    let command = Exception::Housekeeping.permit(command);
    cx.commands.push(HOUSEKEEPING_SESSION, command);
}

fn change(change: TopologyChange, cx: &mut Context<'_>) {
    ask(cx.change(change)(HousekeepingToken::Changed.token(cx)), cx);
}

impl JmsState {
    /// Adds a line for the operator's log.
    pub fn log(&mut self, line: String) {
        let lines = &mut self.housekeeping.log_lines;
        if lines.last() != Some(&line) {
            lines.push(line);
        }
    }

    pub fn take_log_lines(&mut self) -> Vec<String> {
        std::mem::take(&mut self.housekeeping.log_lines)
    }

    /// When [`JmsState::tick`] is due.
    #[inline]
    pub fn deadline(&self) -> Option<Millis> {
        let own = &self.housekeeping;
        if !own.has_begun || !own.unchecked.is_empty() {
            return Some(Millis(0));
        }
        let sweep = own.sweep_ms.map(|_| own.next_sweep);
        sweep.into_iter().chain(self.system_usage.deadline()).min()
    }

    /// Must be called at the end of each batch.
    #[inline]
    pub fn finish(&mut self, cx: &mut Context<'_>) {
        if let Some(is_on) = self.watchers.take_removals_change() {
            let namespace = cx.names.namespace();
            ask(Ask::WatchRemovals { namespace, is_on }, cx);
        }
    }

    /// In place of [`JmsState::finish`], before the state is dropped.
    pub fn end(&self, cx: &mut Context<'_>) {
        let (namespace, is_on) = (cx.names.namespace(), false);
        ask(Ask::WatchRemovals { namespace, is_on }, cx);
    }

    /// Does what is due. Returns the advisories to send.
    pub fn tick(&mut self, cx: &mut Context<'_>) -> Vec<Advisory> {
        if !std::mem::replace(&mut self.housekeeping.has_begun, true) {
            for name in KnownTopics::subscribed(cx.names) {
                self.topics.add(&name, &Arc::default());
            }
            self.housekeeping.unchecked = cx.names.queues().map(|queue| queue.id).collect();
        }
        let unchecked = &mut self.housekeeping.unchecked;
        let next = unchecked.split_off(unchecked.len().saturating_sub(COMPARED_MAX));
        if unchecked.is_empty() {
            unchecked.shrink_to_fit();
        }
        for queue in next {
            self.apply_policy(queue, cx);
        }
        let (housekeeping, mut advisories) = (&mut self.housekeeping, Vec::new());
        if let Some(ms) = housekeeping.sweep_ms
            && housekeeping.next_sweep <= cx.now
        {
            housekeeping.next_sweep = cx.now.plus(ms);
            self.keep_produced_queues(cx);
            advisories = self.remove_idle_topics(cx);
            let policies = &self.settings.policies;
            self.recovery_buffers.trim_all(policies, cx.now);
        }
        self.system_usage.tick(cx);
        advisories
    }

    /// Must be called when a lead begins, for the default virtual host of JMS clients.
    pub fn begin_lead(&mut self, cx: &mut Context<'_>) {
        for name in &self.settings.queues {
            if cx.names.queue(name).is_none() {
                let spec = self.settings.policies.implicit_queue(name);
                change(TopologyChange::DeclareQueue(spec), cx);
            }
        }
        let nobody = Arc::default();
        for name in &self.settings.topics {
            self.topics.add(name, &nobody);
        }
        self.watch_jobs(cx);
    }

    fn apply_policy(&self, id: QueueId, cx: &mut Context<'_>) {
        let topology = cx.topology;
        let Some(queue) = topology.queue_by_id(id) else {
            return;
        };
        let wanted = self.settings.policies.options_of(queue, topology);
        if let Some(options) = wanted.filter(|wanted| *wanted != queue.spec.options) {
            let spec = QueueSpec {
                options,
                ..queue.spec.clone()
            };
            change(TopologyChange::ConfigureQueue(spec), cx);
        }
    }

    /// Whether the removal of a queue concerns this state.
    pub fn knows_queue(&self, id: QueueId) -> bool {
        self.watchers.knows_queue(id) || self.recovery_buffers.knows_queue(id)
    }

    /// Must be called for each change of this virtual host's queues and their bindings. Returns the advisory to send.
    pub fn follow_topology(
        &mut self,
        fact: &TopologyFact,
        cx: &mut Context<'_>,
    ) -> Option<Advisory> {
        if let TopologyFact::QueueSet { id, spec } = fact
            && spec.implicit
        {
            self.apply_policy(*id, cx);
        }
        // A migration creates subscriptions with the default options.
        if let TopologyFact::Bound { binding, .. } = fact
            && let BindingTarget::Queue(id) = binding.target
            && let Some(queue) = cx.topology.queue_by_id(id)
            && queue.spec.name.starts_with(SUBSCRIPTION)
            && !binding.arguments.is_empty()
            && queue.spec.options == queue_options(&queue.spec.name)
        {
            self.apply_policy(id, cx);
        }
        if self.policy_steps.publishing {
            self.recovery_buffers.follow_topology(fact, cx.names);
        }
        let queue = |name: &str| DestinationName::new(DestinationKind::Queue, name);
        match fact {
            TopologyFact::QueueSet { id, spec } if is_followed(spec) => {
                let is_new = self.watchers.add_queue(*id, &spec.name);
                is_new.then(|| Advisory::of_added(queue(&spec.name)))
            }
            TopologyFact::QueueRemoved { id } => Some(Advisory::of_removed(queue(
                &self.watchers.remove_queue(*id)?,
            ))),
            _ => None,
        }
    }

    /// The broker knows consumers, but no producers. A request for the status counts as a use of a queue.
    fn keep_produced_queues(&self, cx: &mut Context<'_>) {
        let policies = &self.settings.policies;
        let produced = self.producers.places();
        let kept = produced.filter(|place| {
            place.kind == DestinationKind::Queue && policies.of(place).idle_ms.is_some()
        });
        let names = cx.names;
        for queue in kept.filter_map(|place| names.queue(&place.name)) {
            let (token, queue) = (HousekeepingToken::Nothing.token(cx), queue.id);
            ask(Ask::Status { token, queue }, cx);
        }
    }

    fn remove_idle_topics(&mut self, cx: &Context<'_>) -> Vec<Advisory> {
        let topic = |name: &str| DestinationName::new(DestinationKind::Topic, name);
        let idle_ms = |name: &str| {
            let policy = self.settings.policies.named(DestinationKind::Topic, name);
            let (idle_ms, place) = (policy.idle_ms?, topic(name));
            (!self.consumers.covers(&place) && !self.producers.covers(&place)).then_some(idle_ms)
        };
        let idle = self.topics.remove_idle(idle_ms, cx.names, cx.now);
        idle.iter().for_each(|it| self.recovery_buffers.remove(it));
        Vec::from_iter(idle.iter().map(|it| Advisory::of_removed(topic(it))))
    }

    /// Handles an answer to this session. `listeners` finds the queues of a topic's non-durable subscribers. Returns
    /// the sessions whose sends have waited for the answer, and the advisories to send.
    pub fn answered(
        &mut self,
        token: Token,
        result: Result<CommandAnswer, Refusal>,
        listeners: impl Fn(&DestinationName) -> BTreeSet<QueueId>,
        cx: &mut Context<'_>,
    ) -> (Vec<SessionId>, Vec<Advisory>) {
        match (HousekeepingToken::of(token), result) {
            (HousekeepingToken::Changed, Err(refusal)) => {
                self.housekeeping.refusals += 1;
                if self.housekeeping.refusals <= REFUSALS_MAX {
                    let line =
                        format!("a queue is not created or changed as [activemq] says: {refusal}");
                    self.log(line);
                }
            }
            (_, Ok(CommandAnswer::Occurred(occurrence))) => {
                let advisories = self.job_occurred(&occurrence, cx.now);
                return (Vec::new(), advisories.unwrap_or_default());
            }
            (HousekeepingToken::Pending(number), Ok(CommandAnswer::Status(status))) => {
                self.memory_usage.note_pending(number, status.ready);
            }
            (
                HousekeepingToken::Nothing
                | HousekeepingToken::Changed
                | HousekeepingToken::Pending(_),
                _,
            ) => {}
            (HousekeepingToken::Synced(number), _) => self.measure(number, listeners, cx),
            (HousekeepingToken::Measured(number), result) => {
                return (self.measured(number, result.ok(), cx.now), Vec::new());
            }
            (HousekeepingToken::System(number), result) => {
                return (self.system_measured(number, result.ok(), cx), Vec::new());
            }
        }
        (Vec::new(), Vec::new())
    }
}
