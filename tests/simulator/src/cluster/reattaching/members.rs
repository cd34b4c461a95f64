//! Runs the [server's part](server::testing) of each member around the engine of its machine.

use std::cell::RefCell;
use std::sync::Arc;
use std::time::Duration;

use broker::command_batch::Command;
use broker::event::Event;
use broker::id::{Durability, NamespaceId, SessionId, Token};
use broker::topology::{BindingTargetName, QueueSpec, TopologyChange};
use config::LimitsConfig;
use engine::clock::{SimulatedTime, simulate};
use engine::{BrokerEngine, EngineSettings};
use front_amqp::{AmqpFrontend, AmqpSettings};
use gateway::frontend::{Frontend, Protocol};
use gateway::frontends::Frontends;
use server::testing::{ClusterTimeouts, SimulatedNode, SimulatedSettings};
use store::{CheckedStore, NodeId, Rng, SimDisk, StoreOptions};

use super::super::{MEMBERS, T};
use super::omissions::Tampering;
use super::wires::SimWire;
use super::{Omission, ServedScenario};
use crate::access::SimAccess;
use crate::failure::SimResult;

pub(super) const ABSENCE: Duration = T.saturating_mul(8);
/// Stands for the clients of other protocols.
pub(super) const CARRIED_SESSION: SessionId = SessionId(3);

thread_local! {
    static ENTROPY: RefCell<Rng> = const { RefCell::new(Rng(0)) };
}

type SimNode = SimulatedNode<SimAccess>;

pub(super) struct SimMember {
    pub threads: usize,
    pub limits: LimitsConfig,
    /// Of the sockets of its trunks.
    pub buffer_bytes: usize,
    /// Between two calls, it has an empty engine, and its machine has the real one.
    pub node: Option<Box<SimNode>>,
    /// The start of the process that the node belongs to.
    start: u64,
    /// When each machine has last answered it. `None`: it knows that the process has ended.
    answered_at: [Option<Duration>; MEMBERS],
    pub lead: Option<SimLead>,
    pub tampering: Tampering,
}

pub(super) struct SimLead {
    pub term: u64,
    pub began: Duration,
    /// The name of a queue that ends with this lead, and whether it is declared and bound.
    pub volatile: Option<(String, bool)>,
    has_opened: bool,
}

impl Default for SimMember {
    fn default() -> SimMember {
        SimMember {
            threads: 0,
            limits: LimitsConfig::default(),
            buffer_bytes: 1 << 20,
            node: None,
            start: 0,
            answered_at: [None; MEMBERS],
            lead: None,
            tampering: Tampering::default(),
        }
    }
}

fn empty_engine() -> BrokerEngine {
    let options = StoreOptions::new(NodeId(1), Arc::new(|| {}));
    let store = CheckedStore::read_manual(Arc::new(SimDisk::new()), options).expect("it is empty");
    BrokerEngine::recover(&EngineSettings::default(), store, |it| it).expect("it is empty")
}

fn frontends() -> Frontends {
    let amqp: Box<dyn Frontend> = Box::new(AmqpFrontend::new(AmqpSettings::default()));
    Frontends::from_iter([(Protocol::Amqp, amqp)])
}

fn entropy() -> Box<dyn FnMut() -> u64> {
    let mut own = Rng(ENTROPY.with_borrow_mut(Rng::next_u64));
    Box::new(move || own.next_u64())
}

impl ServedScenario {
    pub(super) fn is_running(&self, at: usize) -> bool {
        (self.cluster.machines[at].running(self.cluster.time)).is_some()
    }

    /// The machine of the newest lead that takes clients.
    pub(super) fn leader(&self) -> Option<usize> {
        let term = |at: usize| match self.members[at].node.as_ref()?.lead()? {
            (term, true) if self.cluster.machines[at].leads() => Some((term, at)),
            _ => None,
        };
        Some((0..MEMBERS).filter_map(term).max()?.1)
    }

    fn at_time_of<R>(&mut self, at: usize, act: impl FnOnce(&mut ServedScenario) -> R) -> R {
        simulate(Some(SimulatedTime {
            since_boot: self.cluster.machines[at].boot(self.cluster.time),
            since_1970: Duration::from_millis(self.cluster.now.0),
        }));
        let result = act(self);
        simulate(None);
        result
    }

    /// `None` unless the machine runs a member with data.
    pub(super) fn with_node<R>(
        &mut self,
        at: usize,
        act: impl FnOnce(&mut SimNode) -> R,
    ) -> Option<R> {
        self.at_time_of(at, |it| {
            let (member, machine) = (&mut it.members[at], &mut it.cluster.machines[at]);
            let is_current = member.start == machine.starts;
            let node = member.node.as_mut().filter(|_| is_current)?;
            let engine = machine.engine_mut()?;
            std::mem::swap(engine, &mut node.event_loop.engine);
            let result = act(node);
            std::mem::swap(engine, &mut node.event_loop.engine);
            Some(result)
        })
    }

    pub(super) fn run_members(&mut self) -> SimResult {
        for at in 0..MEMBERS {
            self.follow_process(at);
        }
        self.run_workers();
        self.run_wires();
        for at in 0..MEMBERS {
            if self.is_running(at) && self.members[at].node.is_some() {
                self.run_turn(at)?;
            }
        }
        self.run_wires();
        self.run_workers();
        Ok(())
    }

    /// A thread is often late.
    fn run_workers(&mut self) {
        for at in 0..MEMBERS {
            let member = &self.members[at];
            let count = member.node.as_ref().map_or(0, |it| it.worker_count());
            let is_inline = member.threads == 0;
            for number in 0..count {
                if self.is_running(at) && (is_inline || self.rng.below(4) > 0) {
                    self.with_node(at, |node| node.run_worker(number));
                }
            }
        }
    }

    fn follow_process(&mut self, at: usize) {
        let machine = &self.cluster.machines[at];
        let start = machine.process.as_ref().map_or(0, |_| machine.starts);
        let has_data = machine.engine().is_some_and(|it| !it.is_witness());
        if std::mem::replace(&mut self.members[at].start, start) == start {
            return;
        }
        self.break_trunks(at, true);
        for client in self.clients.iter_mut().filter(|it| it.host == at) {
            client.disconnect(&mut self.judge);
        }
        for member in &mut self.members {
            if self.rng.below(2) == 0 {
                member.answered_at[at] = None;
            }
        }
        ENTROPY.set(Rng(self.rng.next_u64()));
        self.at_time_of(at, |it| {
            let member = &mut it.members[at];
            let settings = SimulatedSettings {
                limits: member.limits.clone(),
                timeouts: ClusterTimeouts {
                    election: T,
                    absence: ABSENCE,
                },
                threads: member.threads,
                reattaches: it.cluster.machines[at].admits_workers,
                frontends,
                entropy,
            };
            let start = || Box::new(SimNode::new(empty_engine(), SimAccess, settings));
            (member.node, member.lead) = (has_data.then(start), None);
            member.tampering = Tampering::default();
            member.answered_at = [Some(it.cluster.time); MEMBERS];
        });
    }

    fn run_turn(&mut self, at: usize) -> SimResult {
        self.watch_peers(at);
        self.dial(at);
        self.follow_lead(at);
        let now = self.cluster.now;
        (self.with_node(at, |node| node.begin_turn(now))).transpose()?;
        self.cluster.drive(at)?;
        self.with_node(at, SimNode::end_turn);
        Ok(())
    }

    fn answers(&self, other: usize, at: usize) -> bool {
        self.is_running(other) && self.is_passable(at, other) && self.is_passable(other, at)
    }

    fn watch_peers(&mut self, at: usize) {
        let time = self.cluster.time;
        let waits = self.omitted != Some(Omission::LeadWaits) || !self.cluster.machines[at].leads();
        let mut silences = Vec::new();
        for other in (0..MEMBERS).filter(|it| *it != at) {
            if self.answers(other, at) {
                self.members[at].answered_at[other] = Some(time);
                self.numbers[other] = self.cluster.machines[other].running(time);
            }
            let answered_at = self.members[at].answered_at[other].filter(|_| waits);
            let known = self.numbers[other].zip(answered_at);
            silences.extend(known.map(|(number, it)| (number.0, time - it)));
        }
        self.with_node(at, |node| node.silences = silences.into_iter().collect());
    }

    fn dial(&mut self, at: usize) -> Option<()> {
        let (worker, leader) = self.members[at].node.as_ref()?.wanted_trunk()?;
        let to = (self.numbers.iter()).position(|it| it.is_some_and(|it| it.0 == leader))?;
        let own = self.cluster.machines[at].replica()?.number().0;
        if self.answers(to, at) && self.with_node(to, |it| it.takes_relays())? {
            let (bytes, is_tampered) = (self.members[at].buffer_bytes, self.omitted.is_some());
            let (wire, [at_worker, at_core]) = SimWire::new((at, to), bytes, is_tampered);
            self.wires.push(wire);
            self.with_node(to, |it| it.add_member_trunk(own, at_core));
            self.with_node(at, |it| it.add_leader_trunk(worker, at_worker));
        }
        Some(())
    }

    /// Lets each lead keep one volatile queue declared and bound.
    fn follow_lead(&mut self, at: usize) -> Option<()> {
        let member = &mut self.members[at];
        let node = member.node.as_mut()?;
        let term = node.lead().map(|(term, _)| term);
        member.lead.take_if(|it| Some(it.term) != term);
        let lead = member.lead.get_or_insert(SimLead {
            term: term?,
            began: self.cluster.time,
            volatile: None,
            has_opened: false,
        });
        let is_open = node.core().is_none_or(|it| it.is_open());
        let engine = self.cluster.machines[at].engine().filter(|_| is_open)?;
        let names = engine.node().topology().scope(NamespaceId::DEFAULT);
        let event_loop = &mut node.event_loop;
        if !std::mem::replace(&mut lead.has_opened, true)
            && self.omitted == Some(Omission::TemporaryQueuesKeepMessages)
        {
            for queue in names.queues().filter(|it| it.spec.is_temporary()) {
                let (token, queue) = (Token(0), queue.id);
                (event_loop.commands).push(CARRIED_SESSION, Command::Purge { token, queue });
            }
        }
        for answer in event_loop.internal_events.drain(..) {
            if let (Event::Done { token, .. }, Some((_, is_bound))) =
                (answer.event, &mut lead.volatile)
            {
                *is_bound |= token == Token(1);
            }
        }
        let is_gone = |(name, is_bound): &(String, bool)| *is_bound && names.queue(name).is_none();
        if lead.volatile.as_ref().is_none_or(is_gone) {
            let name = format!("volatile-{:x}", self.rng.next_u64());
            let declare = TopologyChange::DeclareQueue(QueueSpec {
                auto_delete: true,
                ends_with_lead: true,
                ..QueueSpec::new(&*name, Durability::Volatile)
            });
            let bind = TopologyChange::Bind {
                source: "amq.direct".into(),
                target: BindingTargetName::Queue((*name).into()),
                key: (*name).into(),
                filter: None,
                arguments: Default::default(),
            };
            for (token, change) in [(Token(0), declare), (Token(1), bind)] {
                let command = Command::change(token, NamespaceId::DEFAULT, change);
                event_loop.commands.push(CARRIED_SESSION, command);
            }
            lead.volatile = Some((name, false));
        }
        Some(())
    }
}
