//! The connections of a registered worker, from their arrival to the end of their sockets. Unlike with other workers,
//! no reactor decides when one ends, because there may be no lead.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker::command_batch::Command;
use broker::id::SessionId;
use gateway::frontend::CloseMode;
use mio::event::Event;
use reattach::clients::{ClientEntry, ClientMove, ClientReport};

use super::{ArrivingSocket, RegisteredWorker};
use crate::net::connection::ExportStage;
use crate::net::connection_table::ConnectionSlot;
use crate::net::linger::WriteSide;
use crate::net::trunk::frame::{CarriedId, TrunkFrame};
use crate::net::workers::client::{FrameSink, note_readiness};
use crate::net::workers::exchange::{ClientNote, ServedSocket};
use crate::nodes::relay::RelayAccount;
use crate::nodes::relay::header::RelayHeader;

/// After a write has failed, the input of a client is still read for this long.
const LAST_INPUT_WAIT: Duration = Duration::from_secs(2);
/// Sockets that have no session, and whose clients have not closed their side.
const LINGERING_MAX: usize = 256;

pub(super) struct KeptClient {
    entry: ClientEntry,
    arrived_at: Instant,
    account: RelayAccount,
    deadline: Option<Instant>,
    is_probed: bool,
}

#[derive(Clone, Copy)]
pub(super) enum SocketEnd {
    Now,
    Lingering(WriteSide),
}

/// Notes whether the peer has closed its side.
struct PeerEnd(bool);

impl FrameSink for PeerEnd {
    fn send(&mut self, _frame: TrunkFrame<'_>) {
        self.0 = true;
    }

    fn send_later(&mut self, _frame: TrunkFrame<'_>) {}
}

/// No socket lingers while four billion others arrive.
fn lingering_slot(id: CarriedId) -> ConnectionSlot {
    ConnectionSlot(id as u32)
}

impl RegisteredWorker {
    /// `socket` comes with the input that the core has not read. It must be in the poll.
    pub fn add_client(&mut self, moved: ClientMove, socket: Option<(ArrivingSocket, Vec<u8>)>) {
        let session = moved.entry.session;
        self.last_number = session.number();
        let origin = RelayHeader::decode(&moved.entry.origin);
        let (Some((socket, input)), Some(serving), Ok(RelayHeader::Client { peer, .. })) =
            (socket, &mut self.serving, origin)
        else {
            return self.link.report(ClientReport::Closed(session, (0, 0)));
        };
        let mut connection = socket.connection;
        // TLS may have bytes without an event.
        (connection.session, connection.peer, connection.readable) = (session, peer, true);
        (connection.read_paused, connection.backpressured) = (false, false);
        (connection.queued, connection.dirty, connection.export) =
            (false, false, ExportStage::None);
        connection.put_before_unread([&*moved.unread, &input].concat());
        let has_input = connection.unread_len() > 0;
        let event_loop = &mut serving.event_loop;
        event_loop.connections.add(ServedSocket {
            id: moved.socket,
            connection,
            bytes: Arc::default(),
            place: socket.place,
        });
        event_loop.import(session, peer, &moved.state);
        event_loop.connections.touch(session);
        if has_input {
            event_loop.connections.defer(session);
        }
        let client = KeptClient {
            entry: moved.entry,
            arrived_at: Instant::now(),
            account: socket.account,
            deadline: None,
            is_probed: false,
        };
        self.clients.insert(session, client);
    }

    /// The address and the user of a client.
    pub fn origin_of(&self, session: SessionId) -> Option<(SocketAddr, Arc<str>)> {
        let entry = &self.clients.get(&session)?.entry;
        match RelayHeader::decode(&entry.origin) {
            Ok(RelayHeader::Client { peer, .. }) => Some((peer.remote, entry.user.clone())),
            _ => None,
        }
    }

    /// What a new lead must know of them.
    pub(super) fn describe_clients(&mut self) -> Vec<ClientReport> {
        let mut reports = Vec::new();
        let Some(clients) = self
            .serving
            .as_mut()
            .map(|it| &mut it.event_loop.connections)
        else {
            return reports;
        };
        clients.progress.clear();
        for (&session, kept) in &self.clients {
            let Some(client) = clients.client(session) else {
                continue;
            };
            let entry = ClientEntry {
                age_ms: kept.entry.age_ms + kept.arrived_at.elapsed().as_millis() as u64,
                ..kept.entry.clone()
            };
            let unsent_bytes = client.connection.held_output();
            client.take_progress(unsent_bytes);
            reports.push(ClientReport::Known(Box::new(entry), unsent_bytes));
            reports.extend(
                client
                    .is_held()
                    .then_some(ClientReport::Held(session, true)),
            );
            let has_closed = client.connection.peer_closed;
            reports.extend(has_closed.then_some(ClientReport::PeerClosed(session)));
        }
        reports
    }

    pub fn note_readiness(&mut self, id: CarriedId, event: &Event) {
        let clients = self
            .serving
            .as_mut()
            .map(|it| &mut it.event_loop.connections);
        let Some((session, clients)) = clients.and_then(|it| Some((it.session_of(id)?, it))) else {
            return self.lingering.note_readiness(lingering_slot(id));
        };
        let mut has_closed = PeerEnd(false);
        if let Some(client) = clients.client(session) {
            note_readiness(&mut client.connection, event, &mut has_closed);
            if client.connection.has_output() {
                clients.touch(session);
            }
        }
        // Reading must continue even if it was paused, to find the end.
        if event.is_error() || event.is_write_closed() {
            clients.end_pause(session);
        }
        clients.queue_read(session);
        if has_closed.0 {
            self.link.report(ClientReport::PeerClosed(session));
        }
    }

    pub(super) fn dismiss(&mut self, session: SessionId, reason: &str) {
        if let Some(serving) = self
            .serving
            .as_mut()
            .filter(|_| self.clients.contains_key(&session))
        {
            serving.event_loop.dismiss(session, reason);
        }
    }

    /// Tells the clients why, and does not wait for their answers.
    pub(super) fn close_all(&mut self, reason: &str) {
        let sessions = Vec::from_iter(self.clients.keys().copied());
        (sessions.iter()).for_each(|it| self.dismiss(*it, reason));
        self.take_notes();
        let end = SocketEnd::Lingering(WriteSide::ClosesAfterFlush);
        let accounts = Vec::from_iter(sessions.into_iter().filter_map(|it| self.remove(it, end)));
        if !accounts.is_empty() {
            let question = self.link.ask();
            (self.leaving).extend(accounts.into_iter().map(|it| (question, it)));
        }
    }

    /// At the end of the thread.
    pub fn close_sockets(&mut self, scratch: &mut [u8]) {
        self.close_all("this node ends its part in the cluster");
        self.linger(scratch, 0);
    }

    pub(super) fn take_notes(&mut self) {
        while let Some(serving) = &mut self.serving
            && !serving.event_loop.connections.notes.is_empty()
        {
            for (session, note) in std::mem::take(&mut serving.event_loop.connections.notes) {
                self.take_note(session, note);
            }
        }
    }

    fn take_note(&mut self, session: SessionId, note: ClientNote) {
        let report = match note {
            ClientNote::Frame(_, TrunkFrame::TlsFailed(text)) => {
                let reason = String::from_utf8_lossy(&text).into();
                self.link.report(ClientReport::EndReason(session, reason));
                return self.end_client(session, SocketEnd::Now);
            }
            ClientNote::Frame(..) | ClientNote::Close(CloseMode::Now) => {
                return self.end_client(session, SocketEnd::Now);
            }
            ClientNote::Close(CloseMode::AfterFlush) => {
                return self.end_client(session, SocketEnd::Lingering(WriteSide::ClosesAfterFlush));
            }
            ClientNote::Close(CloseMode::AwaitPeer) => {
                return self.end_client(session, SocketEnd::Lingering(WriteSide::WaitsForPeer));
            }
            ClientNote::Close(CloseMode::Grace { limit_ms }) => {
                return self.limit(session, Duration::from_millis(limit_ms));
            }
            ClientNote::EndReason(reason) => ClientReport::EndReason(session, reason),
            ClientNote::Refusal(text) => ClientReport::Refusal(session, text),
            ClientNote::RefusedChange(change) => ClientReport::RefusedChange(session, change),
            ClientNote::Held(is_held) => {
                self.probe(session);
                ClientReport::Held(session, is_held)
            }
            ClientNote::Ended => return,
        };
        self.link.report(report);
    }

    /// The end of a stream can be stuck behind bytes that are not read.
    fn probe(&mut self, session: SessionId) {
        if let Some((kept, serving)) = self.clients.get_mut(&session).zip(self.serving.as_mut())
            && !std::mem::replace(&mut kept.is_probed, true)
            && let Some(client) = serving.event_loop.connections.client(session)
        {
            client.connection.keep_alive();
        }
    }

    /// Never extends a deadline.
    fn limit(&mut self, session: SessionId, time: Duration) {
        let deadline = Instant::now() + time;
        if let Some(kept) = self.clients.get_mut(&session)
            && kept.deadline.is_none_or(|earlier| deadline < earlier)
        {
            if let Some(later) = kept.deadline.replace(deadline) {
                self.deadlines.remove(&(later, session));
            }
            self.deadlines.insert((deadline, session));
        }
    }

    pub(super) fn close_overdue(&mut self) {
        while let Some(&(deadline, session)) = self.deadlines.first()
            && deadline <= Instant::now()
        {
            self.deadlines.pop_first();
            if let Some(kept) = self.clients.get_mut(&session) {
                kept.deadline = None;
            }
            match self.has_last_input(session) {
                true => self.limit(session, LAST_INPUT_WAIT),
                false => self.end_client(session, SocketEnd::Now),
            }
        }
    }

    /// A client may write a burst and close at once. Its frames still get their turns.
    fn has_last_input(&mut self, session: SessionId) -> bool {
        let Some(event_loop) = self.serving.as_mut().map(|it| &mut it.event_loop) else {
            return false;
        };
        let waits = event_loop.awaits_turn(session)
            || event_loop.connections.ready.contains(&session)
            || self
                .unchecked
                .iter()
                .any(|(_, it, _)| it.contains(&session));
        let client = event_loop.connections.client(session);
        waits && client.is_some_and(|it| it.connection.pending_close.is_none())
    }

    pub(super) fn end_client(&mut self, session: SessionId, end: SocketEnd) {
        self.remove(session, end);
    }

    fn remove(&mut self, session: SessionId, end: SocketEnd) -> Option<RelayAccount> {
        let kept = self.clients.remove(&session)?;
        if let Some(deadline) = kept.deadline {
            self.deadlines.remove(&(deadline, session));
        }
        let event_loop = &mut self.serving.as_mut()?.event_loop;
        let client = event_loop.connections.remove(session)?;
        event_loop.closed(session);
        let mut connection = client.connection;
        connection.flush();
        let bytes = (connection.received_bytes, connection.sent_bytes);
        self.link.report(ClientReport::Closed(session, bytes));
        match end {
            SocketEnd::Now => self.closed.push(connection),
            SocketEnd::Lingering(side) => {
                connection.listener_place = None;
                (self.lingering).insert(
                    lingering_slot(client.id),
                    connection,
                    side,
                    Instant::now(),
                );
            }
        }
        self.has_released |= self.is_stopping;
        Some(kept.account)
    }

    pub(super) fn write_to_clients(&mut self, scratch: &mut [u8]) {
        self.linger(scratch, LINGERING_MAX);
        let Some(event_loop) = self.serving.as_mut().map(|it| &mut it.event_loop) else {
            return;
        };
        let clients = &mut event_loop.connections;
        clients.flush(|| true);
        let broken = std::mem::take(&mut clients.broken).into_iter();
        let broken = Vec::from_iter(broken.filter_map(|id| clients.session_of(id)));
        for (id, progress) in std::mem::take(&mut clients.progress) {
            // The progress of a broken socket would make the lead resume its deliveries.
            if let Some(session) = clients.session_of(id)
                && clients.client(session).is_some_and(|it| !it.is_broken)
            {
                self.link.report(ClientReport::Progress {
                    session,
                    replaced_bytes: progress.replaced_bytes,
                    unsent_bytes: progress.unsent_bytes,
                });
            }
        }
        // Nobody would get its deliveries. A session that is closing has ended already.
        for &session in &broken {
            if (clients.client(session)).is_some_and(|it| it.connection.pending_close.is_none()) {
                event_loop.commands.push(session, Command::Pause);
            }
        }
        (broken.into_iter()).for_each(|it| self.limit(it, LAST_INPUT_WAIT));
    }

    /// A closed socket leaves the poll by itself.
    fn linger(&mut self, scratch: &mut [u8], count_max: usize) {
        let over = self.lingering.work(Instant::now(), scratch);
        self.closed.extend(over.into_iter().map(|(_, it)| it));
        while self.lingering.len() > count_max
            && let Some((_, oldest)) = self.lingering.take_oldest()
        {
            self.closed.push(oldest);
        }
        (self.closed.drain(..)).for_each(|mut it| it.finish_close(scratch));
    }
}
