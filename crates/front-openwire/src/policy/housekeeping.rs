//! What the front end does without a client, in a session of its own.
//!
//! When a lead begins, it creates the configured destinations, and gives the existing queues the options of their
//! policies. Later it does that for the queues that the broker creates, such as those for dead letters. While
//! policies need it, a periodic sweep looks for idle destinations and old messages.

use std::sync::Arc;

use broker::command_batch::Command as Ask;
use broker::event::CommandAnswer;
use broker::id::{Durability, Millis, QueueId, SessionId, Token};
use broker::refusal::Refusal;
use broker::topology::{BindingTarget, QueueSpec, TopologyChange, TopologyFact};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::names::{SUBSCRIPTION, queue_options};
use gateway::frontend::Protocol;
use gateway::guard::Exception;
use openwire::{DestinationInfo, DestinationKind};

use crate::advisory::Advisory;
use crate::connection::OpenwireScope;
use crate::destination::topics::KnownTopics;
use crate::policy::{DestinationPolicies, DestinationPolicy, RecoveryPolicy};

/// Its number is never used for a connection.
pub(crate) const HOUSEKEEPING_SESSION: SessionId =
    Protocol::Openwire.session(SessionId::NUMBER_MAX - 7);

/// One turn compares so many queues with their policies.
const COMPARED_MAX: usize = 1024;
const SWEEP_MS_MIN: u64 = 250;
const SWEEP_MS_MAX: u64 = 30_000;
/// Refusals that one lead writes to the operator's log.
const REFUSALS_MAX: usize = 8;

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
    Synced(u64),
    /// The status of one subscription of a measured topic.
    Pending(u64),
    Measured(u64),
    /// A step of the measurement of all queues.
    System(u64),
}

impl HousekeepingToken {
    pub fn token(self) -> Token {
        Token(match self {
            HousekeepingToken::Nothing => 0,
            HousekeepingToken::Changed => 1,
            HousekeepingToken::Synced(number) => number << 3 | 2,
            HousekeepingToken::Pending(number) => number << 3 | 3,
            HousekeepingToken::Measured(number) => number << 3 | 4,
            HousekeepingToken::System(number) => number << 3 | 5,
        })
    }

    fn of(token: Token) -> HousekeepingToken {
        match token.0 & 7 {
            0 => HousekeepingToken::Nothing,
            1 => HousekeepingToken::Changed,
            2 => HousekeepingToken::Synced(token.0 >> 3),
            3 => HousekeepingToken::Pending(token.0 >> 3),
            4 => HousekeepingToken::Measured(token.0 >> 3),
            _ => HousekeepingToken::System(token.0 >> 3),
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
        Housekeeping {
            has_begun: false,
            unchecked: Vec::new(),
            sweep_ms: times
                .flatten()
                .min()
                .map(|ms| (ms / 4).clamp(SWEEP_MS_MIN, SWEEP_MS_MAX)),
            next_sweep: Millis(0),
            refusals: 0,
            log_lines: Vec::new(),
        }
    }

    pub fn deadline(&self) -> Option<Millis> {
        match self.has_begun && self.unchecked.is_empty() {
            true => self.sweep_ms.map(|_| self.next_sweep),
            false => Some(Millis(0)),
        }
    }

    pub fn log(&mut self, line: String) {
        if self.log_lines.last() != Some(&line) {
            self.log_lines.push(line);
        }
    }

    pub fn take_log_lines(&mut self) -> Vec<String> {
        std::mem::take(&mut self.log_lines)
    }
}

impl OpenwireScope<'_, '_> {
    /// Does what is due.
    pub fn keep_house(&mut self) {
        if !std::mem::replace(&mut self.shared.housekeeping.has_begun, true) {
            self.create_configured();
            self.watch_jobs();
            self.shared.housekeeping.unchecked =
                self.cx.names.queues().map(|queue| queue.id).collect();
        }
        let unchecked = &mut self.shared.housekeeping.unchecked;
        let next = unchecked.split_off(unchecked.len().saturating_sub(COMPARED_MAX));
        if unchecked.is_empty() {
            unchecked.shrink_to_fit();
        }
        for queue in next {
            self.apply_policy(queue);
        }
        let housekeeping = &mut self.shared.housekeeping;
        if let Some(ms) = housekeeping.sweep_ms
            && housekeeping.next_sweep <= self.cx.now
        {
            housekeeping.next_sweep = self.cx.now.plus(ms);
            self.keep_produced_queues();
            self.remove_idle_topics();
            let policies = &self.shared.settings.activemq.policies;
            self.shared.recovery_buffers.trim_all(policies, self.cx.now);
        }
    }

    fn create_configured(&mut self) {
        for name in self.shared.settings.activemq.queues.clone() {
            if self.cx.names.queue(&name).is_none() {
                self.change(TopologyChange::DeclareQueue(QueueSpec {
                    implicit: true,
                    options: self.shared.settings.activemq.policies.queue_options(&name),
                    ..QueueSpec::new(name, Durability::Durable)
                }));
            }
        }
        let nobody = Arc::default();
        for name in &self.shared.settings.activemq.topics {
            self.shared.topics.add(name, &nobody);
        }
        for name in KnownTopics::subscribed(self.cx.names) {
            self.shared.topics.add(&name, &nobody);
        }
    }

    fn apply_policy(&mut self, id: QueueId) {
        let topology = self.cx.topology;
        let Some(queue) = topology.queue_by_id(id) else {
            return;
        };
        let wanted = self
            .shared
            .settings
            .activemq
            .policies
            .options_of(queue, topology);
        if let Some(options) = wanted.filter(|wanted| *wanted != queue.spec.options) {
            self.change(TopologyChange::ConfigureQueue(QueueSpec {
                options,
                ..queue.spec.clone()
            }));
        }
    }

    fn change(&mut self, change: TopologyChange) {
        let command = self.cx.change(change)(HousekeepingToken::Changed.token());
        self.cx.commands.push(
            HOUSEKEEPING_SESSION,
            Exception::Housekeeping.permit(command),
        );
    }

    /// Must be called for each change of the topology.
    pub fn follow_topology(&mut self, fact: &TopologyFact) {
        if let TopologyFact::QueueSet { id, spec } = fact
            && spec.implicit
            && spec.namespace == self.cx.names.namespace()
        {
            self.apply_policy(*id);
        }
        // A migration creates subscriptions with the default options.
        if let TopologyFact::Bound { binding, .. } = fact
            && let BindingTarget::Queue(id) = binding.target
            && let Some(queue) = self.cx.topology.queue_by_id(id)
            && queue.spec.namespace == self.cx.names.namespace()
            && queue.spec.name.starts_with(SUBSCRIPTION)
            && !binding.arguments.is_empty()
            && queue.spec.options == queue_options(&queue.spec.name)
        {
            self.apply_policy(id);
        }
        if self.shared.policy_steps.publishing {
            self.shared
                .recovery_buffers
                .follow_topology(fact, self.cx.names);
        }
    }

    /// The broker knows consumers, but no producers. A request for the status counts as a use of a queue.
    fn keep_produced_queues(&mut self) {
        let policies = &self.shared.settings.activemq.policies;
        let produced = self.shared.producers.places();
        let kept = produced.filter(|place| {
            place.kind == DestinationKind::Queue && policies.of(place).idle_ms.is_some()
        });
        for queue in kept.filter_map(|place| self.cx.names.queue(&place.name)) {
            let (token, queue) = (HousekeepingToken::Nothing.token(), queue.id);
            self.cx.commands.push(
                HOUSEKEEPING_SESSION,
                Exception::Housekeeping.permit(Ask::Status { token, queue }),
            );
        }
    }

    fn remove_idle_topics(&mut self) {
        let shared = &mut *self.shared;
        let idle_ms = |name: &str| {
            let policies = &shared.settings.activemq.policies;
            let idle_ms = policies.named(DestinationKind::Topic, name).idle_ms?;
            let place = DestinationName::new(DestinationKind::Topic, name);
            (!shared.consumers.covers(&place) && !shared.producers.covers(&place))
                .then_some(idle_ms)
        };
        for name in shared
            .topics
            .remove_idle(idle_ms, self.cx.names, self.cx.now)
        {
            self.shared.recovery_buffers.remove(&name);
            self.advise(&Advisory::of_topic(&name, DestinationInfo::REMOVE, None));
        }
    }

    /// Handles an answer to this session. Returns the connections whose sends have waited for it.
    pub fn housekeeping_answered(
        &mut self,
        token: Token,
        result: Result<CommandAnswer, Refusal>,
    ) -> Vec<SessionId> {
        match (HousekeepingToken::of(token), result) {
            (HousekeepingToken::Changed, Err(refusal)) => {
                let housekeeping = &mut self.shared.housekeeping;
                housekeeping.refusals += 1;
                if housekeeping.refusals <= REFUSALS_MAX {
                    let line =
                        format!("a queue is not created or changed as [activemq] says: {refusal}");
                    housekeeping.log(line);
                }
            }
            (_, Ok(CommandAnswer::Occurred(occurrence))) => self.job_occurred(*occurrence),
            (HousekeepingToken::Pending(number), Ok(CommandAnswer::Status(status))) => {
                self.shared.memory_usage.note_pending(number, status.ready);
            }
            (
                HousekeepingToken::Nothing
                | HousekeepingToken::Changed
                | HousekeepingToken::Pending(_),
                _,
            ) => {}
            (HousekeepingToken::Synced(number), _) => self.measure(number),
            (HousekeepingToken::Measured(number), result) => {
                return self.measured(number, result.ok());
            }
            (HousekeepingToken::System(number), result) => {
                return self.system_measured(number, result.ok());
            }
        }
        Vec::new()
    }
}
