//! Moves a client that has logged in to the [registered worker](crate::net::registered) of its own node.
//!
//! While that worker is registering, the client is not read, for at most T. A client that cannot move stays with this
//! lead, and ends with it. So does a client of a node that stores no entries, where the next change of the topology
//! would end it.

use std::time::{Duration, Instant};

use broker::id::SessionId;
use cluster::MemberNumber;
use gateway::frontend::Connections;
use reattach::TrunkId;
use reattach::clients::{ClientEntry, ClientMove};

use super::Reactor;
use crate::net::connection::ExportStage;
use crate::net::registered::{WorkerHome, WorkerReadiness};
use crate::nodes::relay::header::RelayHeader;

impl Reactor {
    /// Must follow a flush.
    pub(super) fn export_connections(&mut self) {
        let Some(timeout) = self.cluster.as_ref().map(|it| it.election_timeout()) else {
            return;
        };
        for (session, since) in std::mem::take(&mut self.event_loop.connections.exportable) {
            let awaits_turn = self.event_loop.awaits_turn(session);
            let replica = self.event_loop.engine.replica();
            let connections = &mut self.event_loop.connections;
            let Some(connection) = connections.of(session) else {
                continue;
            };
            let is_busy = awaits_turn || connection.has_output();
            let may_leave = connection.may_be_exported() && !self.routing.is_stopping;
            let way = may_leave.then(|| connection.member_trunk().cloned());
            let worker = way.and_then(|way| connections.registered.worker_for(way.as_ref()));
            let is_stuck = |trunk: TrunkId| match (connections.registered.home(trunk), replica) {
                (Some(WorkerHome::Member(it)), Some(own)) => own.is_stuck(MemberNumber(it.number)),
                _ => false,
            };
            match worker.filter(|(trunk, _)| !is_stuck(*trunk)) {
                Some((trunk, WorkerReadiness::Ready(_))) if !is_busy => {
                    if self.export(trunk, session).is_none() {
                        self.keep_at_lead(session);
                    }
                }
                Some((_, WorkerReadiness::Registering | WorkerReadiness::Ready(_)))
                    if since.elapsed() < timeout =>
                {
                    connections.exportable.push((session, since));
                }
                Some(_) | None => self.keep_at_lead(session),
            }
        }
    }

    pub(super) fn export_timeout(&self) -> Option<Duration> {
        let (_, since) = self.event_loop.connections.exportable.first()?;
        let end = *since + self.cluster.as_ref()?.election_timeout();
        Some(end.saturating_duration_since(Instant::now()))
    }

    fn keep_at_lead(&mut self, session: SessionId) {
        let connections = &mut self.event_loop.connections;
        if let Some(connection) = connections.of(session) {
            connection.export = ExportStage::None;
        }
        connections.resume(session);
    }

    fn export(&mut self, trunk: TrunkId, old: SessionId) -> Option<()> {
        let connections = &mut self.event_loop.connections;
        let session = connections.registered.next_session(trunk, old)?;
        let (slot, home) = (
            connections.find(old)?,
            connections.registered.home(trunk)?.clone(),
        );
        let counters = &self.cluster.as_ref()?.relays.counters;
        let connection = connections.at(slot)?;
        let origin = RelayHeader::Client {
            peer: connection.peer,
            transport: connection.transport,
            tls: connection.client_tls(),
            advertised: None,
        };
        let entry = ClientEntry {
            session,
            origin: origin.encode().into(),
            user: connection.user.clone()?,
            name: connection.client.as_ref()?.name().into(),
            namespace: connection.namespace?,
            age_ms: connection.opened_at.elapsed().as_millis() as u64,
        };
        let state = self.event_loop.export(old)?;

        self.event_loop.access.forget_login(old);
        let connections = &mut self.event_loop.connections;
        let mut connection = connections.remove_for_worker(slot);
        let client = connection.client.take().expect("it was read above");
        let known = (connection.opened_at, client);
        let unread = connection.take_unread().into_vec().into();
        let (socket, uncredited_bytes) = match home {
            WorkerHome::Own(worker) => {
                connection.leave_poll(self.poll.registry());
                let account = counters.add(false).into_served();
                (
                    connections.workers.pass_socket(worker, connection, account),
                    0,
                )
            }
            WorkerHome::Member(_) => connection.leave_to_member().expect("it came by a trunk"),
        };
        self.add_entry(trunk, &entry, known);
        let moved = ClientMove {
            entry,
            socket,
            state: state.into(),
            unread,
            uncredited_bytes,
        };
        self.event_loop.connections.registered.serve(trunk, moved);
        Some(())
    }
}
