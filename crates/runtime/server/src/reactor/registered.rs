//! What a lead does for the [registered workers](crate::net::registered) of all members: it waits for them, executes
//! their batches, keeps the entries of their clients, and lets them finish before a handover.

use std::time::{Duration, Instant};

use broker::command_batch::Command;
use broker::id::{ReactorId, SessionId};
use broker::memory::MemoryKind;
use broker::node::MACHINE_VERSION_FIFTH;
use broker::topology::name_of_user;
use cluster::Replica;
use engine::clock::since_boot;
use gateway::frontend::Connections;
use reattach::clients::{ClientEntry, ClientReport};
use reattach::{CoreTrunks, TrunkId};
use store::LogIndex;

use super::Reactor;
use super::lead::LeadPhase;
use crate::error::ServerError;
use crate::logs::client_log::KnownClient;
use crate::net::registered::{WorkerHome, WorkerReadiness};
use crate::net::workers::exchange::ClientProgress;

/// It gives the commands about workers.
const OWN_SESSION: SessionId = SessionId::new(0, ReactorId::SINGLE, SessionId::NUMBER_MAX);
/// The memory for a client of another member.
const ENTRY_BYTES: u64 = 1 << 10;

impl Reactor {
    /// When a lead is set up, before its first client. Only the leader's topology has routing rules.
    pub(super) fn begin_registered(&mut self) {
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
        let registered = &mut self.event_loop.connections.registered;
        registered.begin(core, serves, node);
        registered.set_outbox_bytes(self.lead.config.limits.outbox_bytes);
        if serves {
            engine.with_replica(|replica, _| replica.defer_handovers());
        }
    }

    /// Once per turn, in every role.
    pub(super) fn keep_registered(&mut self) {
        let Some(cluster) = &self.cluster else {
            return;
        };
        let (engine, now) = (&mut self.event_loop.engine, since_boot());
        if let Some(core) = &mut self.event_loop.connections.registered.core {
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
        for session in self.event_loop.connections.registered.take_lost() {
            let connections = &mut self.event_loop.connections;
            connections.set_end_reason(session, "the node that serves it has failed");
            if let Some(slot) = connections.find(session) {
                self.remove_connection(slot);
            }
        }
    }

    /// A lead that has begun below the version for workers admits none.
    pub(super) fn renew_lead_for_workers(&mut self) {
        let engine = &self.event_loop.engine;
        if self.registering.is_some()
            && matches!(self.phase, LeadPhase::Serving)
            && !engine.node().admits_workers()
            && (engine.replica()).is_some_and(|it| it.machine_version() >= MACHINE_VERSION_FIFTH)
        {
            self.renew_lead("the cluster has a new machine version");
        }
    }

    /// The frames of a worker wait while a step would drop them, and like sockets while the disk is behind.
    fn takes_batches(&self) -> bool {
        let core = self.event_loop.connections.registered.core.as_ref();
        core.is_some_and(|it| !it.is_open() || !self.disk_is_behind())
            && self.event_loop.engine.may_decide()
    }

    pub(super) fn registered_timeout(&self) -> Option<Duration> {
        let connections = &self.event_loop.connections;
        let core = connections.registered.core.as_ref()?;
        let may_decide = self.event_loop.engine.may_decide();
        let is_drained = may_decide && core.is_drained(since_boot());
        if is_drained || self.takes_batches() && core.has_work(self.event_loop.engine.node()) {
            return Some(Duration::ZERO);
        }
        let deadline = core.deadline().filter(|_| may_decide);
        let left = deadline.map(|at| at.saturating_sub(since_boot()));
        left.into_iter().chain(self.export_timeout()).min()
    }

    /// Executes at least one batch, and more while the turn has budget. Returns the number of stored messages.
    pub(super) fn submit_registered(&mut self) -> Result<usize, ServerError> {
        let mut messages = 0;
        if !self.event_loop.connections.registered.is_begun() {
            return Ok(0);
        }
        while self.takes_batches() {
            let registered = &mut self.event_loop.connections.registered;
            let (reports, batch) =
                registered.next_batch(self.event_loop.engine.node(), since_boot());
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
    pub(super) fn announce_changes(&mut self) {
        if self.event_loop.connections.registered.has_members() {
            let engine = &mut self.event_loop.engine;
            let changed = LogIndex::new(engine.node().last_change().0);
            engine.with_replica(|replica, _| replica.announce_commit(changed));
        }
    }

    fn take_client_report(&mut self, trunk: TrunkId, report: ClientReport) {
        let connections = &mut self.event_loop.connections;
        match report {
            ClientReport::Restarted => {}
            // Later, an operator may have ended it.
            ClientReport::Traced(_) if matches!(self.phase, LeadPhase::Serving) => {}
            ClientReport::Traced(namespace) => connections.set_tracing(namespace, true),
            ClientReport::Known(entry, unsent_bytes) => {
                let now = Instant::now();
                let opened_at = now.checked_sub(Duration::from_millis(entry.age_ms));
                let (user, opened_at) = (name_of_user(&entry.user), opened_at.unwrap_or(now));
                let client = KnownClient::reattached(user, &entry.name, opened_at);
                self.add_entry(trunk, &entry, (opened_at, Box::new(client)));
                (self.event_loop.connections).expect_served_output(entry.session, unsent_bytes);
            }
            ClientReport::Ready {
                settings,
                last_number,
            } => self.take_readiness(trunk, settings, last_number),
            ClientReport::Progress {
                session,
                replaced_bytes,
                unsent_bytes,
            } => {
                let progress = ClientProgress {
                    replaced_bytes,
                    unsent_bytes,
                };
                if let Some(slot) = connections.find(session) {
                    connections.note_progress(slot, progress);
                }
            }
            ClientReport::Held(session, true) => connections.pause_reading(session),
            ClientReport::Held(session, false) => connections.resume_reading(session),
            ClientReport::PeerClosed(session) => {
                if let Some(entry) = connections.of(session) {
                    entry.peer_closed = true;
                }
            }
            ClientReport::EndReason(session, reason) => {
                connections.set_end_reason(session, &reason)
            }
            ClientReport::Refusal(session, text) => {
                connections.log_refusal(session, format_args!("{text}"));
            }
            ClientReport::RefusedChange(session, change) => {
                connections.change_refused(session, change);
                // The audit log needs the entry, which may end with the next report.
                self.record_changes();
            }
            ClientReport::Closed(session, bytes) => self.remove_entry(trunk, session, bytes),
            ClientReport::Answer(question, answer) => {
                for (session, bytes) in &answer.transferred {
                    if let Some(entry) = connections.of(*session) {
                        (entry.received_bytes, entry.sent_bytes) = *bytes;
                    }
                }
                connections.registered.answered(trunk, question, *answer);
            }
        }
    }

    fn take_readiness(&mut self, trunk: TrunkId, settings: u64, last_number: u64) {
        let registered = &mut self.event_loop.connections.registered;
        let is_same = (self.registering.as_ref()).is_some_and(|it| it.settings == settings);
        if let (Some(WorkerHome::Member(from)), Some(cluster)) =
            (registered.home(trunk), &mut self.cluster)
        {
            match is_same {
                true => cluster.relays.differing.remove(&from.number),
                false => cluster.relays.differing.insert(from.number),
            };
        }
        if is_same {
            return registered.set_readiness(trunk, WorkerReadiness::Ready(last_number));
        }
        registered.set_readiness(trunk, WorkerReadiness::Differs);
        if let Some(WorkerHome::Member(from)) = registered.home(trunk) {
            tracing::warn!(
                "new AMQP connections at {} end with this lead, because that node has other settings in [amqp] or \
                 [interceptors]",
                from.name
            );
        }
    }

    pub(super) fn add_entry(
        &mut self,
        trunk: TrunkId,
        entry: &ClientEntry,
        known: (Instant, Box<KnownClient>),
    ) {
        let connections = &mut self.event_loop.connections;
        let member = match (connections.registered.home(trunk), &mut self.cluster) {
            (Some(WorkerHome::Member(from)), Some(cluster)) => Some(cluster.relays.member(from)),
            _ => None,
        };
        let account = self.event_loop.engine.node().topology().memory();
        let holder = || account.open_session(entry.session, &entry.user, entry.namespace);
        let charge =
            (member.is_some()).then(|| holder().charge(MemoryKind::Connections, ENTRY_BYTES));
        if (connections.insert_served(trunk, entry, member, known)).is_some() {
            (connections.registered).add_client(trunk, entry.session, charge);
        }
    }

    fn remove_entry(&mut self, trunk: TrunkId, session: SessionId, bytes: (u64, u64)) {
        let connections = &mut self.event_loop.connections;
        let is_own = connections.registered.has_client(trunk, session);
        let Some(slot) = connections.find(session).filter(|_| is_own) else {
            return;
        };
        connections.registered.remove_client(trunk, session);
        if let Some(entry) = connections.at(slot) {
            (entry.received_bytes, entry.sent_bytes) = bytes;
            // The pause may have followed the end, and would be remembered for ever.
            if entry.delivery_paused {
                (self.event_loop.commands).push(session, Command::End { token: None });
            }
        }
        self.remove_connection(slot);
    }
}
