//! Starts the hosts on this node's workers. A member tells those that reattach of its state in every role.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Instant;

use broker::id::SessionId;
use broker::node::MACHINE_VERSION_FIFTH;
use config::ServerConfig;
use engine::EngineRole;
use gateway::frontend::{Alarms, FrontendKind};
use gateway::frontends::Frontends;
use gateway::served::WorkerQuestion;
use reattach::TrunkId;
use sha2::{Digest, Sha256};

use crate::net::served::host::{HostStart, LinkStart, ReattachingStart};
use crate::parts::FrontendSetup;
use crate::reactor::{Reactor, blocking_alarms};

pub(in crate::reactor) struct Reattachment {
    /// The instances of the workers share the limits of this one, which has no client.
    first: Option<Frontends>,
    /// A digest of what a front end uses after the login.
    pub settings: u64,
    has_registered: Arc<AtomicBool>,
}

fn digest(config: &ServerConfig) -> u64 {
    let text = format!("{:?} {:?}", config.amqp, config.interceptors);
    let first = Sha256::digest(text).first_chunk().copied();
    u64::from_le_bytes(first.expect("a digest is longer"))
}

impl Reactor {
    /// Before the first turn. RocketMQ's master and slave elect nobody.
    pub fn admit_workers(&mut self) {
        let is_wanted = (self.lead.config.cluster.as_ref()).is_some_and(|it| it.reattach);
        if is_wanted && self.cluster.is_some() && self.replication.is_none() {
            self.event_loop.engine.admit_workers();
            self.reattachment = Some(Reattachment {
                first: None,
                settings: digest(&self.lead.config),
                has_registered: Arc::default(),
            });
        }
    }

    /// Once per turn. Gives each worker its front end as soon as the cluster allows it, and again after a panic.
    pub(in crate::reactor) fn start_reattaching(&mut self) {
        let (engine, workers) = (
            &self.event_loop.engine,
            &mut self.event_loop.connections.workers,
        );
        let (Some(reattachment), Some(cluster), Some(replica)) =
            (&mut self.reattachment, &self.cluster, engine.replica())
        else {
            return;
        };
        while let Some(worker) = workers.next_without_host()
            && replica.machine_version() >= MACHINE_VERSION_FIFTH
            && !replica.is_witness()
            && matches!(engine.role(), EngineRole::Follows | EngineRole::Leads)
        {
            let first = reattachment.first.get_or_insert_with(|| {
                let mut all = (self.lead.create_frontends)(&FrontendSetup {
                    config: &self.lead.config,
                    node: &self.lead.node,
                    identity: engine.identity(),
                    topology: engine.node().topology(),
                });
                let served = WorkerQuestion::PROTOCOL.spec().frontend;
                let others = (FrontendKind::ALL.into_iter()).filter(|it| *it != served);
                others.for_each(|kind| all.remove(kind));
                all
            });
            let Some(frontend) = first.at(WorkerQuestion::PROTOCOL).and_then(|it| it.seed()) else {
                return;
            };
            let link = LinkStart::Reattaching(ReattachingStart {
                frontend,
                settings: reattachment.settings,
                member: replica.number().0,
                timeout: cluster.election_timeout(),
                counts_churn: worker == 0,
                has_registered: Arc::clone(&reattachment.has_registered),
                counters: Arc::clone(&cluster.relays.counters),
            });
            let (clock, limits) = (self.clock.copy(), self.lead.config.limits.clone());
            workers.begin_host(
                worker,
                HostStart {
                    clock,
                    limits,
                    link,
                },
                engine.node(),
            );
        }
    }

    /// The host with a queue for a connection of this lead. It is started if its worker has none.
    pub(super) fn queued_host(&mut self, session: SessionId) -> Option<TrunkId> {
        let event_loop = &mut self.event_loop;
        let worker = event_loop.connections.workers.least_busy();
        let way = event_loop.connections.workers.trunk_end(worker);
        if event_loop.connections.workers.has_host(worker) {
            return event_loop.connections.hosts.queue_at(&way);
        }
        let (seed, alarms) = (event_loop.seed(session)?, event_loop.alarms());
        let (clock, limits) = (self.clock.copy(), self.lead.config.limits.clone());
        let (connections, node) = (&mut event_loop.connections, event_loop.engine.node());
        if !connections.hosts.is_begun() {
            (connections.hosts).prepare(node.topology(), limits.outbox_bytes);
        }
        let (host, batches) = connections.hosts.add_queue(worker, &way);
        let link = LinkStart::Queue(seed, host, batches);
        connections.workers.set_alarms(alarms);
        (connections.workers).begin_host(
            worker,
            HostStart {
                clock,
                limits,
                link,
            },
            node,
        );
        event_loop.inform_workers();
        Some(host)
    }

    /// Must follow each advance of consensus. A lead has told the workers of its changes in its steps.
    pub(in crate::reactor) fn share_applied_changes(&mut self, has_led: bool) {
        if self.reattachment.is_some() {
            let engine = &mut self.event_loop.engine;
            let mut facts = engine.take_applied_changes();
            let workers = &mut self.event_loop.connections.workers;
            if has_led && self.event_loop.connections.hosts.core.is_some() {
                facts.clear();
            }
            let leads = engine.role() == EngineRole::Leads;
            if leads && !has_led {
                // They replace those of the last lead, and must not let a blocked publisher through.
                workers.set_alarms(blocking_alarms(&mut self.monitor, engine, Instant::now()));
            }
            workers.set_leads(leads);
            workers.share_node(engine.node(), facts);
        }
    }

    /// In a turn without a lead. This node's shortage of memory and its operator's alarms block its own publishers.
    pub(in crate::reactor) fn follow_for_workers(&mut self, own: Alarms) {
        if self.reattachment.is_some() && self.event_loop.engine.role() != EngineRole::Leads {
            self.update_memory_account();
            let workers = &mut self.event_loop.connections.workers;
            let disk = self.monitor.forced_alarms().disk;
            workers.set_alarms(Alarms { disk, ..own });
            workers.share_node(self.event_loop.engine.node(), Vec::new());
        }
    }

    /// Those on this node's hosts.
    pub(in crate::reactor) fn served_connections(&self) -> usize {
        let reattaching = (self.cluster.as_ref()).map_or(0, |it| it.relays.counters.served());
        reattaching + self.event_loop.connections.hosts.queued_sessions()
    }
}
