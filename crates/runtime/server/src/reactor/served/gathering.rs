//! What a lead does for the hosts of all members that reattach: it waits for them, executes their batches, takes the
//! entries of their clients, and lets them finish before a handover.

use std::time::{Duration, Instant};

use broker::id::{ReactorId, SessionId};
use broker::memory::MemoryKind;
use broker::node::MACHINE_VERSION_FIFTH;
use broker::topology::name_of_user;
use cluster::Replica;
use engine::clock::since_boot;
use reattach::clients::ClientEntry;
use reattach::{CoreTrunks, TrunkId};
use store::LogIndex;

use crate::error::ServerError;
use crate::logs::client_log::KnownClient;
use crate::net::served::core::{HostHome, HostReadiness};
use crate::reactor::Reactor;
use crate::reactor::lead::LeadPhase;

/// It gives the commands about workers.
const OWN_SESSION: SessionId = SessionId::new(0, ReactorId::SINGLE, SessionId::NUMBER_MAX);
/// The memory for a client of another member.
const ENTRY_BYTES: u64 = 1 << 10;

impl Reactor {
    /// When a lead is set up, before its first client. Only the leader's topology has routing rules.
    pub(in crate::reactor) fn begin_gathering(&mut self) {
        let Some(cluster) = &mut self.cluster else {
            return;
        };
        cluster.relays.differing.clear();
        let engine = &mut self.event_loop.engine;
        let (node, timeout) = (engine.node(), cluster.election_timeout());
        let mut core = (node.admits_workers())
            .then(|| CoreTrunks::new(node, OWN_SESSION, timeout, since_boot()));
        let serves = core.is_some() && !node.topology().has_rules();
        if let Some(core) = core.as_mut().filter(|_| !serves) {
            tracing::info!(
                "AMQP connections end with this lead, because [activemq] has rules that route messages"
            );
            (core.awaited_members().into_iter()).for_each(|it| core.lose_member(it));
        }
        let hosts = &mut self.event_loop.connections.hosts;
        hosts.prepare(node.topology(), self.lead.config.limits.outbox_bytes);
        hosts.begin(core, serves);
        if serves {
            engine.with_replica(|replica, _| replica.defer_handovers());
        }
    }

    /// Once per turn, in every role.
    pub(in crate::reactor) fn keep_hosts(&mut self) {
        let Some(cluster) = &self.cluster else {
            return;
        };
        let (engine, now) = (&mut self.event_loop.engine, since_boot());
        if let Some(core) = &mut self.event_loop.connections.hosts.core {
            let own = engine.replica().map(|it| it.number().0);
            for member in core.awaited_members() {
                if Some(member) != own && cluster.is_absent(member) {
                    core.lose_member(member);
                }
            }
            if !engine.replica().is_some_and(Replica::is_handing_over) {
                core.end_drain();
            } else {
                core.drain(now);
                if !core.is_open() || core.is_drained(now) {
                    engine.with_replica(|replica, _| replica.allow_handover());
                }
            }
        }
        self.end_lost_hosts();
    }

    /// A lead that has begun below the version for workers admits none.
    pub(in crate::reactor) fn renew_lead_for_workers(&mut self) {
        let engine = &self.event_loop.engine;
        if self.reattachment.is_some()
            && matches!(self.phase, LeadPhase::Serving)
            && !engine.node().admits_workers()
            && (engine.replica()).is_some_and(|it| it.machine_version() >= MACHINE_VERSION_FIFTH)
        {
            self.renew_lead("the cluster has a new machine version");
        }
    }

    /// The frames of a worker wait while a step would drop them, and like sockets while the disk is behind.
    fn takes_batches(&self) -> bool {
        let core = self.event_loop.connections.hosts.core.as_ref();
        core.is_some_and(|it| !it.is_open() || !self.disk_is_behind())
            && self.event_loop.engine.may_decide()
    }

    pub(in crate::reactor) fn hosts_timeout(&self) -> Option<Duration> {
        let connections = &self.event_loop.connections;
        let core = connections.hosts.core.as_ref()?;
        let may_decide = self.event_loop.engine.may_decide();
        let is_drained = may_decide && core.is_drained(since_boot());
        if is_drained || self.takes_batches() && core.has_work(self.event_loop.engine.node()) {
            return Some(Duration::ZERO);
        }
        let deadline = core.deadline().filter(|_| may_decide);
        let left = deadline.map(|at| at.saturating_sub(since_boot()));
        left.into_iter().chain(self.move_timeout()).min()
    }

    /// Executes at least one batch, and more while the turn has budget. Returns the number of stored messages.
    pub(in crate::reactor) fn submit_reattaching(&mut self) -> Result<usize, ServerError> {
        let mut messages = 0;
        if self.event_loop.connections.hosts.core.is_none() {
            return Ok(0);
        }
        while self.takes_batches() {
            let hosts = &mut self.event_loop.connections.hosts;
            let (reports, batch) = hosts.next_batch(self.event_loop.engine.node(), since_boot());
            for (trunk, report) in reports {
                self.take_client_report(trunk, report);
            }
            let Some(batch) = batch else { break };
            messages += self.event_loop.submit_served(batch)?;
            messages += self.submit()?;
            if self.event_loop.is_turn_used() {
                break;
            }
        }
        Ok(messages)
    }

    /// Must follow the last step of a turn: the workers of followers wait until their nodes have applied a change.
    pub(in crate::reactor) fn announce_changes(&mut self) {
        if self.event_loop.connections.hosts.has_members() {
            let engine = &mut self.event_loop.engine;
            let changed = LogIndex::new(engine.node().last_change().0);
            engine.with_replica(|replica, _| replica.announce_commit(changed));
        }
    }

    pub(super) fn take_readiness(&mut self, trunk: TrunkId, settings: u64, last_number: u64) {
        let hosts = &mut self.event_loop.connections.hosts;
        let is_same = (self.reattachment.as_ref()).is_some_and(|it| it.settings == settings);
        if let (Some(HostHome::Member(from)), Some(cluster)) =
            (hosts.home(trunk), &mut self.cluster)
        {
            match is_same {
                true => cluster.relays.differing.remove(&from.number),
                false => cluster.relays.differing.insert(from.number),
            };
        }
        if is_same {
            return hosts.set_readiness(trunk, HostReadiness::Ready(last_number));
        }
        hosts.set_readiness(trunk, HostReadiness::Differs);
        if let Some(HostHome::Member(from)) = hosts.home(trunk) {
            tracing::warn!(
                "new AMQP connections at {} end with this lead, because that node has other settings in [amqp] or \
                 [interceptors]",
                from.name
            );
        }
    }

    /// Takes the entry of a client from an earlier lead.
    pub(super) fn add_entry(&mut self, host: TrunkId, entry: &ClientEntry, unsent_bytes: usize) {
        let now = Instant::now();
        let opened_at = now.checked_sub(Duration::from_millis(entry.age_ms));
        let (user, opened_at) = (name_of_user(&entry.user), opened_at.unwrap_or(now));
        let client = Box::new(KnownClient::reattached(user, &entry.name, opened_at));
        let connections = &mut self.event_loop.connections;
        let member = match (connections.hosts.home(host), &mut self.cluster) {
            (Some(HostHome::Member(from)), Some(cluster)) => Some(cluster.relays.member(from)),
            _ => None,
        };
        if (connections.insert_entry(host, entry, member, (opened_at, client))).is_some() {
            connections.expect_output(entry.session, unsent_bytes);
            self.tie_to_host(host, entry);
        }
    }

    pub(super) fn tie_to_host(&mut self, host: TrunkId, entry: &ClientEntry) {
        let hosts = &mut self.event_loop.connections.hosts;
        let account = self.event_loop.engine.node().topology().memory();
        let holder = || account.open_session(entry.session, &entry.user, entry.namespace);
        let charge = matches!(hosts.home(host), Some(HostHome::Member(_)))
            .then(|| holder().charge(MemoryKind::Connections, ENTRY_BYTES));
        hosts.add_client(host, entry.session, charge);
    }
}
