//! The server's event loop with pipes instead of sockets, for simulations and tests.

use std::ops::{Deref, DerefMut};

use broker::command_batch::CommandBatch;
use broker::event::{Event, Records};
use broker::id::{Index, Millis, SessionId};
use broker::node::{Node, PublisherPace};
use broker::topology::Topology;
use engine::{BrokerEngine, EngineError, EngineRole, SHARD};
use front_amqp::{AmqpFrontend, AmqpSettings};
use front_amqp10::{Amqp10Frontend, Amqp10Settings};
use front_openwire::{OpenwireFrontend, OpenwireSettings};
use front_rocketmq::{RocketmqFrontend, RocketmqSettings};
use gateway::event_loop::{Engine, EventLoop};
use gateway::frontend::{Frontend, Protocol};
use gateway::frontends::Frontends;
use jms::SharedJms;
use settings::AmqpConfig;
use store::{LogIndex, Rng};
use testbed::harness_connections::HarnessConnections;

use super::access::SimAccess;
use super::node::InjectedBug;

pub(crate) type SimEventLoop = EventLoop<SimEngine, HarnessConnections, SimAccess>;

/// The server's engine. It never begins a checkpoint by itself: the scenario does.
pub(crate) struct SimEngine {
    pub engine: BrokerEngine,
    pub bug: InjectedBug,
    /// Lets one of this many commits sync at once, as small groups do on a fast disk.
    pub inline_commits: Option<(u64, Rng)>,
}

/// The front ends with their default settings. `identity` is the data directory's.
pub(crate) fn frontends(identity: u128) -> Frontends {
    let openwire = OpenwireSettings {
        broker_name: "localhost".into(),
        broker_id: format!("ID:troika-{identity:032x}"),
        advertised_ip: None,
        frame_bytes_max: OpenwireSettings::FRAME_BYTES_MAX,
        provider_version: "5.18.3".into(),
        openwire: Default::default(),
        networks: Default::default(),
    };
    // The clients send no heartbeats.
    let amqp10 = Amqp10Settings {
        amqp: AmqpConfig {
            heartbeat: 0,
            ..AmqpConfig::default()
        },
        ..Amqp10Settings::default()
    };
    let jms = SharedJms::default();
    let frontends: [(Protocol, Box<dyn Frontend>); 4] = [
        (
            Protocol::Amqp,
            Box::new(AmqpFrontend::new(AmqpSettings::default())),
        ),
        (
            Protocol::Openwire,
            Box::new(OpenwireFrontend::new(openwire, jms.clone())),
        ),
        (Protocol::Amqp10, Box::new(Amqp10Frontend::new(amqp10, jms))),
        (
            Protocol::Rocketmq,
            Box::new(RocketmqFrontend::new(RocketmqSettings::default())),
        ),
    ];
    Frontends::from_iter(frontends)
}

/// An event loop without faults. Random numbers are counters.
pub(crate) fn event_loop(engine: BrokerEngine, frontends: Frontends, now: Millis) -> SimEventLoop {
    let engine = SimEngine {
        engine,
        bug: InjectedBug::NoBug,
        inline_commits: None,
    };
    let mut entropy = 0;
    let count = move || {
        entropy += 1;
        entropy
    };
    let (pipes, access) = (HarnessConnections::with_latency(), SimAccess);
    let mut event_loop = EventLoop::new(engine, pipes, frontends, access, count);
    event_loop.now = now;
    event_loop
}

impl SimEngine {
    /// Confirms all appended data to the node.
    fn confirm_early(&mut self) {
        let last = self.engine.store().last_index(SHARD).number();
        self.engine.node_mut().synced(Index(last));
    }

    /// Must be called after a member was driven.
    pub fn plant_bug(&mut self) {
        let is_leader = self.role() == EngineRole::Leads;
        let engine = &mut self.engine;
        let synced = engine.store().synced_index(SHARD);
        let synced = Index(synced.number());
        if self.bug == InjectedBug::CommitsAlone
            && is_leader
            && synced > engine.node().last_synced()
        {
            engine.node_mut().synced(synced);
            engine.request_step();
        }
        if self.bug == InjectedBug::AppliesUncommitted && !is_leader {
            let next = |node: &Node| LogIndex::new(node.applied().next().0);
            while let Some(entry) = engine.store().entry(SHARD, next(engine.node())) {
                engine.replay(&entry).expect("a leader has written it");
            }
        }
    }
}

impl Deref for SimEngine {
    type Target = BrokerEngine;

    fn deref(&self) -> &BrokerEngine {
        &self.engine
    }
}

impl DerefMut for SimEngine {
    fn deref_mut(&mut self) -> &mut BrokerEngine {
        &mut self.engine
    }
}

impl Engine for SimEngine {
    type Error = EngineError;

    fn topology(&self) -> &Topology {
        self.engine.topology()
    }

    fn queue_report(&self, queue: broker::id::QueueId) -> Option<broker::counters::QueueReport> {
        self.engine.node().queue_report(queue)
    }

    fn queue_sizes(&self, queue: broker::id::QueueId) -> Option<broker::counters::QueueSizes> {
        self.engine.node().queue_sizes(queue)
    }

    fn records(&self) -> &dyn Records {
        self.engine.records()
    }

    fn complete(&mut self) -> Result<bool, EngineError> {
        self.engine.complete()
    }

    fn has_work(&self) -> bool {
        self.engine.has_work()
    }

    fn deadline(&self) -> Option<Millis> {
        self.engine.deadline()
    }

    fn publisher_pace(&self, session: SessionId, now: Millis) -> PublisherPace {
        self.engine.publisher_pace(session, now)
    }

    fn time_skipped(&mut self, ms: u64) {
        self.engine.time_skipped(ms);
    }

    fn has_room_for_job(&self, user: &str) -> bool {
        self.engine.has_room_for_job(user)
    }

    fn set_alarm(&mut self, is_raised: bool) {
        self.engine.set_alarm(is_raised);
    }

    fn step(&mut self, batch: CommandBatch, now: Millis) -> Result<usize, EngineError> {
        let messages = self.engine.step(batch, now)?;
        if self.bug == InjectedBug::EarlyOmissions {
            self.engine.omit_early();
        }
        if self.bug != InjectedBug::EarlyConfirms {
            return Ok(messages);
        }
        self.confirm_early();
        Ok(messages + self.engine.step(CommandBatch::default(), now)?)
    }

    fn take_events(&mut self) -> Vec<Event> {
        self.engine.take_events()
    }

    fn events_delivered(&mut self, emptied: Vec<Event>) {
        self.engine.events_delivered(emptied);
    }

    fn commit(&mut self) -> bool {
        if let Some((times, rng)) = &mut self.inline_commits
            && rng.below(*times) == 0
        {
            self.engine.store_mut().step();
            return true;
        }
        self.engine.commit()
    }

    fn commit_in_background(&mut self) {
        self.engine.commit_in_background();
    }
}
