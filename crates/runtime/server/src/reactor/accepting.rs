//! Accepts connections, as far as the limits and the [places](crate::net::admission) for their logins allow.

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use mio::Token;
use mio::net::TcpStream;

use broker::id::SessionId;
use broker::limits_met::{Limit, LimitedParty};
use config::{ListenerName, TlsMode};
use gateway::frontend::Peer;

use super::Reactor;
use crate::net::admission::{Entrance, Vacancy, hash_waits_bytes_max};
use crate::net::closing::Closing;
use crate::net::connection::ConnectionStage;
use crate::net::connection_table::ConnectionSlot;
use crate::net::listeners::Listener;
use crate::net::owner::TableOwner;
use crate::net::socket::{Socket, Watcher};
use crate::net::waiting_sockets;
use crate::system::socket_buffers;

/// Connections that get a place, per turn and listener. Their logins follow in one turn, too, in which no other client
/// is served.
pub(super) const LOGINS_AT_ONCE: usize = 16;
/// Sockets that are accepted only to [wait](crate::net::waiting_sockets), per turn and listener. Each takes a few
/// microseconds.
const ACCEPTS_MAX: usize = 256;
/// Delay before accepting again after the system refused a connection, usually because there are no
/// more file descriptors.
const ACCEPT_RETRY: Duration = Duration::from_millis(100);

const UNAUTHENTICATED_KEY: &str = "limits.unauthenticated_connections";
const PLACES: Limit = Limit::set_by("connections that have not logged in", UNAUTHENTICATED_KEY);
const HASH_WAITS: Limit = Limit::set_by("logins that wait for a slow hash", UNAUTHENTICATED_KEY);
const CONNECTIONS: Limit = Limit::set_by("connections", "limits.connections");
const OF_LISTENER: Limit = Limit::set_by("connections of a listener", "listeners.connections_of");
const OPEN_FILES: Limit = Limit::set_by("open files", "ulimit -n");

impl Reactor {
    /// Must follow the reads of a turn, so that no client is displaced whose login has arrived.
    pub(super) fn accept(&mut self) {
        self.limit_hash_waits();
        if self.accept_retry.is_some_and(|at| at <= Instant::now()) {
            self.accept_retry = None;
            self.listeners
                .iter_mut()
                .for_each(|listening| listening.ready = true);
        }
        for number in 0..self.listeners.len() {
            self.admit(number);
            if self.listeners[number].ready {
                for _ in 0..self.waiting_room().min(ACCEPTS_MAX) {
                    let Some(accepted) = self.accept_one(number) else {
                        break;
                    };
                    self.listeners[number].waiting.push_back(accepted);
                }
            }
        }
    }

    /// Closes the excess without an answer: a client whose password is refused may never try again.
    fn limit_hash_waits(&mut self) {
        if self
            .event_loop
            .connections
            .places
            .excess_hash_wait(0)
            .is_none()
        {
            return;
        }
        let places = self.lead.config.limits.unauthenticated_connections;
        let bytes_max = hash_waits_bytes_max(places, self.topology().memory().limit_bytes());
        while let Some(slot) = self
            .event_loop
            .connections
            .places
            .excess_hash_wait(bytes_max)
            && let Some(connection) = self.event_loop.connections.at(slot)
        {
            let remote = connection.peer.remote;
            self.note_limit(HASH_WAITS, remote);
            self.remove_connection(slot);
        }
    }

    pub(super) fn note_limit(&self, limit: Limit, remote: SocketAddr) {
        let party = LimitedParty::named(remote.ip());
        self.topology().limits_met().note(limit, party);
    }

    /// Gives places to the oldest clients of a listener.
    fn admit(&mut self, number: usize) {
        for _ in 0..LOGINS_AT_ONCE {
            let listening = &self.listeners[number];
            if !listening.ready && listening.waiting.is_empty() {
                return;
            }
            let displaced = match self.vacancy_at(&listening.listener) {
                Vacancy::Free => None,
                Vacancy::Displacing(slot) => Some(slot),
                Vacancy::Full(_) => return self.report_full(listening.listener.name),
            };
            let waiting = &mut self.listeners[number].waiting;
            let oldest = waiting.pop_front();
            if waiting.is_empty() {
                waiting.shrink_to_fit();
            }
            if let Some((socket, remote)) = oldest.or_else(|| self.accept_one(number)) {
                displaced.into_iter().for_each(|slot| self.displace(slot));
                self.add_accepted(number, socket, remote);
            }
        }
    }

    fn waiting_count(&self) -> usize {
        self.listeners.iter().map(|it| it.waiting.len()).sum()
    }

    /// Of all clients and peers.
    pub(super) fn used_descriptors(&self) -> usize {
        let relayed = (self.cluster.as_ref()).map_or(0, |it| it.relays.counters.descriptors());
        let [at_hosts, _] = self.event_loop.connections.workers.lingering();
        let others =
            self.event_loop.connections.lingering.len() + at_hosts + self.waiting_count() + relayed;
        self.event_loop.connections.descriptors() + others
    }

    fn waiting_room(&self) -> usize {
        let descriptors_max = self.event_loop.connections.descriptors_max();
        waiting_sockets::room(
            self.waiting_count(),
            self.used_descriptors(),
            descriptors_max,
        )
    }

    /// Closes the newest socket of the port at which most are waiting, for its descriptor. `false`: none waits.
    pub(super) fn close_newest_waiting(&mut self) -> bool {
        let longest = self.listeners.iter_mut().max_by_key(|it| it.waiting.len());
        let Some((_, remote)) = longest.and_then(|it| it.waiting.pop_back()) else {
            return false;
        };
        self.note_limit(OPEN_FILES, remote);
        if let Some(suppressed) = self.rejected_log.next_line(self.event_loop.now) {
            let what = "connection refused: there are as many as the limit of open files allows";
            tracing::warn!(%remote, suppressed, "{what}");
        }
        true
    }

    /// When a port with waiting clients can accept the next one, if that depends only on the time.
    pub(super) fn accept_deadline(&self) -> Option<Instant> {
        if self.listeners.iter().any(|listening| listening.ready) && self.waiting_room() > 0 {
            return Some(Instant::now());
        }
        let ready = (self.listeners.iter()).filter(|it| it.ready || !it.waiting.is_empty());
        let deadlines = ready.filter_map(|listening| match self.vacancy_at(&listening.listener) {
            Vacancy::Free | Vacancy::Displacing(_) => Some(Instant::now()),
            Vacancy::Full(until) => until,
        });
        deadlines.chain(self.accept_retry).min()
    }

    fn vacancy_at(&self, listener: &Listener) -> Vacancy {
        match self.may_hold_more(listener.protocol()) {
            true => self.vacancy(Entrance::Listener(listener.name)),
            false => Vacancy::Full(None),
        }
    }

    pub(super) fn vacancy(&self, entrance: Entrance) -> Vacancy {
        let places = &self.event_loop.connections.places;
        match places.vacancy(entrance, self.unauthenticated_max(), Instant::now()) {
            // No client is read, so none is to blame.
            Vacancy::Displacing(_) if self.disk_is_behind() => Vacancy::Full(None),
            vacancy => vacancy,
        }
    }

    pub(super) fn unauthenticated_max(&self) -> usize {
        // With few file descriptors, strangers must not get them all.
        let max = self.lead.config.limits.unauthenticated_connections;
        max.min(self.event_loop.connections.descriptors_max() / 2)
    }

    fn report_full(&mut self, name: ListenerName) {
        if self.full_port_log.next_line(self.event_loop.now).is_some() {
            tracing::info!("new connections at listeners.{name} wait until others have logged in");
        }
    }

    fn accept_one(&mut self, number: usize) -> Option<(TcpStream, SocketAddr)> {
        match self.listeners[number].listener.socket.accept() {
            Ok(accepted) => return Some(accepted),
            Err(e) if e.kind() == io::ErrorKind::WouldBlock => self.listeners[number].ready = false,
            Err(e) if is_peer_error(&e) => {}
            // Probably there are no more file descriptors: closing a lingering socket frees one.
            Err(_) if self.release_oldest() => {}
            Err(error) => {
                if let Some(suppressed) = self.rejected_log.next_line(self.event_loop.now) {
                    tracing::error!(suppressed, "cannot accept connections: {error}");
                }
                self.listeners[number].ready = false;
                self.accept_retry = Some(Instant::now() + ACCEPT_RETRY);
            }
        }
        None
    }

    /// Closes a connection that has not logged in, because another one needs its place.
    pub(super) fn displace(&mut self, slot: ConnectionSlot) {
        let (max, now) = (self.unauthenticated_max(), self.event_loop.now);
        let Some(remote) = self
            .event_loop
            .connections
            .at(slot)
            .map(|it| it.peer.remote)
        else {
            return;
        };
        self.note_limit(PLACES, remote);
        if let Some(suppressed) = self.rejected_log.next_line(now) {
            let what = "connection closed before its login: as many as limits.unauthenticated_connections allows \
                        have not logged in";
            tracing::warn!(%remote, suppressed, "{what}, {max}");
        }
        self.remove_connection(slot);
    }

    fn add_accepted(&mut self, number: usize, socket: TcpStream, remote: SocketAddr) -> Option<()> {
        let listener = &self.listeners[number].listener;
        let (name, rules, protocol) = (listener.name, listener.rules, listener.protocol());
        if !self.has_room_at(name, remote) || !self.admits(remote) {
            return None;
        }
        // Answers are small and clients wait for them; Nagle's algorithm would delay them.
        let local = socket.set_nodelay(true).and_then(|()| socket.local_addr());
        socket_buffers::bound(socket.as_fd(), self.monitor.limits().memory_bytes);
        let peer = Peer {
            protocol,
            remote,
            local: local.ok()?,
        };
        let session = self.add_connection(peer, Entrance::Listener(name), rules.tls, socket)?;
        let connections = &mut self.event_loop.connections;
        let connection = connections.of(session)?;
        connection.listener_place = self.listener_places.get(&name).cloned();
        connection.listener = Some(name);
        let session = connections.set_transport(session, rules.transport);
        if rules.expects_proxy_header {
            self.await_proxy_header(session, peer);
        } else {
            self.open(session);
        }
        Some(())
    }

    /// Whether a listener is below its own limit. Logs if not.
    fn has_room_at(&mut self, name: ListenerName, remote: SocketAddr) -> bool {
        let Some(max) = self.lead.config.listeners.connections_max(name) else {
            return true;
        };
        let has_room = Arc::strong_count(self.listener_places.entry(name).or_default()) <= max;
        if !has_room {
            self.note_limit(OF_LISTENER, remote);
        }
        if !has_room && let Some(suppressed) = self.rejected_log.next_line(self.event_loop.now) {
            let what = "connection refused: there are as many as listeners.connections_of";
            tracing::warn!(%remote, suppressed, "{what}.{name} allows, {max}");
        }
        has_room
    }

    /// Makes room for a new client, or logs that there is none.
    pub(super) fn admits(&mut self, remote: SocketAddr) -> bool {
        if self.has_room_for_a_connection(remote) {
            return true;
        }
        let by_files = self.event_loop.connections.descriptors_max();
        let (max, limit, name) = match self.lead.config.limits.connections {
            Some(max) if max <= by_files && self.relayed_connections() == 0 => {
                (max, CONNECTIONS, "limits.connections")
            }
            _ => (by_files, OPEN_FILES, "the limit of open files"),
        };
        self.note_limit(limit, remote);
        if let Some(suppressed) = self.rejected_log.next_line(self.event_loop.now) {
            let what = format!("connection refused: there are as many as {name} allows");
            tracing::warn!(%remote, suppressed, "{what}, {max}");
        }
        false
    }

    /// Adds a connection to the table, without a limit. The front end does not know it yet.
    pub(super) fn add_connection(
        &mut self,
        peer: Peer,
        entrance: Entrance,
        tls: Option<TlsMode>,
        socket: impl Into<Socket>,
    ) -> Option<SessionId> {
        let Peer {
            protocol, remote, ..
        } = peer;
        let (slot, session) = self.event_loop.connections.insert(peer, entrance, socket);
        let connection = self.event_loop.connections.at(slot)?;
        connection.stage = ConnectionStage::before_tls(tls);
        let (watcher, token) = (
            Watcher::System(self.poll.registry()),
            Token(slot.0 as usize),
        );
        if let Err(error) = connection.socket_mut().watch(watcher, token) {
            tracing::error!(%remote, "connection closed: the system cannot watch it: {error}");
            self.event_loop.connections.remove(slot);
            return None;
        }
        let protocol = protocol.name();
        tracing::debug!(%remote, session = session.0, "{protocol} connection accepted");
        Some(session)
    }
}

/// The connection failed before it was accepted, which is no error of the listener.
fn is_peer_error(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::ConnectionAborted
            | io::ErrorKind::ConnectionReset
            | io::ErrorKind::Interrupted
    )
}
