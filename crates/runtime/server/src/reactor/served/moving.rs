//! Moves a client that has entered its virtual host to a host on its own node.
//!
//! While that host is registering, the client is not read, for at most T. A client that cannot move stays with this
//! lead, and ends with it. So does a client of a node that stores no entries, where the next change of the topology
//! would end it.

use std::time::{Duration, Instant};

use broker::id::SessionId;
use cluster::MemberNumber;
use gateway::frontend::Connections;
use gateway::served::WorkerReach;
use reattach::TrunkId;
use reattach::clients::{ClientEntry, ClientMove};

use crate::net::connection::LeftSocket;
use crate::net::served::core::{HostHome, HostReadiness};
use crate::nodes::relay::header::RelayHeader;
use crate::reactor::Reactor;

enum MoveProspect {
    To(TrunkId),
    Later,
    Stays,
}

impl Reactor {
    /// Must follow a flush.
    pub(in crate::reactor) fn move_connections(&mut self) {
        for (session, since) in std::mem::take(&mut self.event_loop.connections.moving) {
            match self.move_prospect(session) {
                MoveProspect::To(host) if self.export(host, session).is_some() => {}
                MoveProspect::Later if since.elapsed() < self.move_patience() => {
                    self.event_loop.connections.moving.push((session, since));
                }
                MoveProspect::To(_) | MoveProspect::Later | MoveProspect::Stays => {
                    let connections = &mut self.event_loop.connections;
                    if let Some(connection) = connections.of(session) {
                        connection.is_moving = false;
                        connections.resume(session);
                    }
                }
            }
        }
    }

    fn move_patience(&self) -> Duration {
        (self.cluster.as_ref()).map_or(Duration::ZERO, |it| it.election_timeout())
    }

    pub(super) fn move_timeout(&self) -> Option<Duration> {
        let (_, since) = self.event_loop.connections.moving.first()?;
        Some((*since + self.move_patience()).saturating_duration_since(Instant::now()))
    }

    fn move_prospect(&mut self, session: SessionId) -> MoveProspect {
        let connections = &mut self.event_loop.connections;
        let connection = connections.of(session);
        let Some(connection) = connection.filter(|it| it.may_move() && !self.routing.is_stopping)
        else {
            return MoveProspect::Stays;
        };
        // The output of an own socket moves with it.
        let way = connection.member_trunk().cloned();
        let has_output = way.is_some() && connection.has_output();
        if !connections.hosts.admits_hosts() {
            return (self.queued_host(session)).map_or(MoveProspect::Stays, MoveProspect::To);
        }
        let replica = self.event_loop.engine.replica();
        let is_stuck = |host: TrunkId| match (connections.hosts.home(host), replica) {
            (Some(HostHome::Member(it)), Some(own)) => own.is_stuck(MemberNumber(it.number)),
            _ => false,
        };
        let host = connections.hosts.host_for(way.as_ref());
        match host.filter(|(host, _)| !is_stuck(*host)) {
            Some((host, HostReadiness::Ready(_))) if !has_output => MoveProspect::To(host),
            Some((_, HostReadiness::Registering | HostReadiness::Ready(_))) => MoveProspect::Later,
            Some((_, HostReadiness::Differs)) | None => MoveProspect::Stays,
        }
    }

    fn export(&mut self, host: TrunkId, old: SessionId) -> Option<()> {
        let connections = &mut self.event_loop.connections;
        let session = connections.hosts.next_session(host, old)?;
        let (slot, reach) = (connections.find(old)?, connections.hosts.reach(host));
        let home = connections.hosts.home(host)?.clone();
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
        let state = self.event_loop.export(old, reach)?;

        self.event_loop.access.forget_login(old);
        let connections = &mut self.event_loop.connections;
        let unread = connections.at(slot)?.take_unread().into_vec().into();
        let (socket, uncredited_bytes) = match (connections.make_entry(slot, session, host), home) {
            (LeftSocket::Own(mut socket), HostHome::Own(worker)) => {
                socket.leave_poll(self.poll.registry());
                let cluster = (self.cluster.as_ref()).filter(|_| reach == WorkerReach::AnyLead);
                let account = cluster.map(|it| it.relays.counters.add(false).into_served());
                (connections.workers.pass_socket(worker, *socket, account), 0)
            }
            (LeftSocket::AtMember(id, uncredited_bytes), _) => (id, uncredited_bytes),
            (LeftSocket::Own(_), HostHome::Member(_)) => unreachable!("its host is on its node"),
        };
        self.tie_to_host(host, &entry);
        let moved = ClientMove {
            entry,
            socket,
            state: state.into(),
            unread,
            uncredited_bytes,
        };
        self.event_loop.connections.hosts.serve(host, moved);
        Some(())
    }
}
