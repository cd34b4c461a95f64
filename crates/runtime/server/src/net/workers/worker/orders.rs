//! What a worker does with the batches of the two reactors: that of its own node, and the leader's.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use config::TransportOpening;
use gateway::served::WorkerQuestion;
use links::{LinkError, LinkErrorKind};
use mio::Token;

use super::{ClientWay, TRUNK, Worker, WorkerClient};
use crate::net::connection::Connection;
use crate::net::socket::Socket;
use crate::net::trunk::frame::{
    CarriedId, DamagedTrunkFrame, LinkFrame, TrunkFrame, UNEXPECTED, shown,
};
use crate::net::trunk::link::{TrunkLink, TrunkLoss};
use crate::net::workers::client::CarriedClient;
use crate::net::workers::client_link::ClientLink;
use crate::net::workers::leader_trunk::{LeaderBatch, LeaderTrunk, TrunkSilence};
use crate::net::workers::{RelayedClient, WorkerOrder, WorkerPlace, WorkerReport};
use crate::nodes::relay::ClusterTimeouts;

/// Reads of a link for what has arrived when a lead ends.
const LAST_READS_MAX: usize = 8;

impl Worker {
    pub(super) fn take_orders(&mut self) {
        let mut orders = std::mem::take(&mut self.taken_orders);
        self.orders.take(&mut orders);
        self.is_stopped |= matches!(orders.last(), Some(WorkerOrder::Stop));
        orders.drain(..).for_each(|order| self.execute(order));
        self.taken_orders = orders;
    }

    fn execute(&mut self, order: WorkerOrder) {
        match order {
            WorkerOrder::Carry(id, connection, place) => {
                let client = CarriedClient::new(*connection, None, None);
                self.add(id, client, ClientWay::Queue, place);
            }
            WorkerOrder::Reattach(attempt, frame) => {
                if let Some(host) = &mut self.host {
                    host.receive(attempt, frame);
                }
            }
            WorkerOrder::Host(order) => self.execute_for_host(order),
            WorkerOrder::Frame(id, frame) => {
                // Reports that the reactor waits for may be posted already.
                self.reports.is_urgent |= frame == TrunkFrame::Flush;
                (self.pass_to_client(id, frame)).expect("the own reactor keeps the rules");
            }
            WorkerOrder::Output(id, frames, splices) => {
                if let Some(known) = self.clients.get_mut(&id) {
                    known.client.add_output(frames, splices);
                    self.queue(id);
                }
            }
            WorkerOrder::Release(id) => {
                let socket = self.take(id).map(|it| self.unwatched(it.client.connection));
                self.reports.report(WorkerReport::Released(id, socket));
            }
            WorkerOrder::Trunk(link, timeouts, flag) => self.add_link(*link, timeouts, flag),
            WorkerOrder::Offer(id, header) => match &mut self.trunk {
                Some(trunk) => {
                    trunk.batch.send(id, &TrunkFrame::Open(header.into()));
                    self.offers.insert(id, None);
                }
                None => self.answer(id, Err(LinkErrorKind::Lost.because(TrunkLoss::Closed))),
            },
            WorkerOrder::Withdraw(id) => {
                // An offer without an answer is closed when that comes.
                if let Some((Some(_), trunk)) = self.offers.remove(&id).zip(self.trunk.as_mut()) {
                    trunk.batch.send(id, &TrunkFrame::Close);
                }
            }
            WorkerOrder::Relay(id, relayed, place) => self.add_relayed(id, *relayed, place),
            WorkerOrder::EndAt(time) => {
                for id in self.relayed() {
                    if let Some(known) = self.clients.get_mut(&id) {
                        known.client.forgo_resuming();
                    }
                    self.limit(id, time);
                    self.queue(id);
                }
            }
            WorkerOrder::LeadEnded(silent_since) => self.end_lead(silent_since),
            WorkerOrder::EndRevoked => self.end_revoked(),
            WorkerOrder::Stop => {
                self.end_host();
                self.read_last_frames();
                self.trunk = None;
                Vec::from_iter(self.clients.keys().copied())
                    .into_iter()
                    .for_each(|id| self.close(id));
            }
        }
    }

    fn add_link(
        &mut self,
        mut link: TrunkLink,
        timeouts: ClusterTimeouts,
        flag: Arc<TrunkSilence>,
    ) {
        let is_watched = (link.watch(self.watcher(), TRUNK).inspect_err(cannot_watch)).is_ok();
        match self.trunk.take() {
            Some(mut trunk) if is_watched && !trunk.is_lost() => {
                trunk.take_link(link, flag, self.watcher());
                return self.trunk = Some(trunk);
            }
            Some(_) => self.trunk_ended(&TrunkLoss::Silent),
            None => {}
        }
        self.trunk = is_watched.then(|| LeaderTrunk::new(link, timeouts, flag));
        self.trunks += 1;
    }

    fn end_lead(&mut self, silent_since: Duration) {
        if let Some(host) = &mut self.host {
            host.lead_ended(silent_since);
        }
        self.read_last_frames();
        self.trunk = None;
        self.offers.clear();
        (self.relayed().into_iter()).for_each(|id| self.resume_or_close(id));
    }

    fn end_revoked(&mut self) {
        let clients = self.clients.iter();
        let revoked = clients.filter(|(_, it)| it.client.connection.has_revoked_certificate());
        for id in Vec::from_iter(revoked.map(|(id, _)| *id)) {
            self.close(id);
        }
        if let Some(host) = &mut self.host {
            host.end_revoked();
        }
    }

    fn relayed(&self) -> Vec<CarriedId> {
        let clients = self.clients.iter();
        let relayed = clients.filter(|(_, it)| !matches!(it.way, ClientWay::Queue));
        relayed.map(|(id, _)| *id).collect()
    }

    fn add_relayed(&mut self, id: CarriedId, relayed: RelayedClient, place: WorkerPlace) {
        let (way, early_frames) = match relayed.link {
            Some(link) => {
                let link = ClientLink::new(*link, &relayed.connection);
                (ClientWay::Link(Box::new(link)), Vec::new())
            }
            None => {
                let frames = self.offers.remove(&id).flatten();
                let frames = frames.unwrap_or_else(|| vec![TrunkFrame::Close]);
                (ClientWay::Trunk, frames)
            }
        };
        let may_be_amqp = relayed.connection.peer.protocol == WorkerQuestion::PROTOCOL
            || relayed.connection.transport.opening == TransportOpening::Detection;
        let mut client =
            CarriedClient::new(relayed.connection, relayed.tracking, Some(relayed.account));
        if may_be_amqp && matches!(way, ClientWay::Trunk) {
            client.keep_input();
        }
        self.add(id, client, way, place);
        for frame in early_frames {
            if self.pass_to_client(id, frame).is_err() {
                self.close(id);
            }
        }
    }

    /// Returns whether the poll has taken the socket of a client.
    pub(super) fn watch(&self, id: CarriedId, connection: &mut Connection) -> bool {
        self.watch_as(Token(2 * id as usize), connection.socket_mut())
    }

    fn watch_as(&self, token: Token, socket: &mut Socket) -> bool {
        let watched = socket.watch(self.watcher(), token);
        watched.inspect_err(cannot_watch).is_ok()
    }

    pub(super) fn add(
        &mut self,
        id: CarriedId,
        mut client: CarriedClient,
        mut way: ClientWay,
        place: WorkerPlace,
    ) {
        let mut is_watched = self.watch(id, &mut client.connection);
        if let (true, ClientWay::Link(own)) = (is_watched, &mut way) {
            is_watched = self.watch_as(Token(2 * id as usize + 1), own.link.socket_mut());
        }
        let added = WorkerClient {
            client,
            way,
            is_queued: false,
            deadline: None,
            lingers_since: None,
            _place: place,
        };
        self.clients.insert(id, Box::new(added));
        match is_watched {
            true => self.queue(id),
            false => self.close(id),
        }
    }

    fn unwatched(&self, mut connection: Connection) -> Box<Connection> {
        connection.leave_poll(self.watcher());
        Box::new(connection)
    }

    /// A frame for a client that is closed by now is dropped.
    fn pass_to_client(
        &mut self,
        id: CarriedId,
        frame: TrunkFrame<'_>,
    ) -> Result<(), DamagedTrunkFrame> {
        if let TrunkFrame::CheckInput(question) = frame {
            self.checks.push((id, question));
        } else if let Some(known) = self.clients.get_mut(&id) {
            known.client.receive(frame, &mut self.pool)?;
            if !std::mem::replace(&mut known.is_queued, true) {
                self.ready.push_back(id);
            }
        } else if let Some(Some(early_frames)) = self.offers.get_mut(&id) {
            early_frames.push(frame.into_owned());
        }
        Ok(())
    }

    fn answer(&mut self, id: CarriedId, answer: Result<(), LinkError>) {
        self.reports.report(WorkerReport::Answered(id, answer));
    }

    pub(super) fn read_trunk(&mut self) {
        let Some(mut trunk) = self.trunk.take() else {
            return;
        };
        let (mut scratch, silence_max) = (std::mem::take(&mut self.scratch), trunk.silence_max());
        let LeaderTrunk {
            link, batch, name, ..
        } = &mut trunk;
        let take = |id, frame: TrunkFrame<'_>| match frame {
            TrunkFrame::Link(LinkFrame::Name) => {
                *name = Some(id);
                Ok(())
            }
            TrunkFrame::Link(_) => Err(UNEXPECTED),
            frame => self.take_frame(id, frame, batch),
        };
        let read = link.read(&mut scratch, silence_max, take);
        self.scratch = scratch;
        match read {
            Ok(()) => self.trunk = Some(trunk),
            Err(loss) => {
                // The reactor must know that it has ended before an offer fails.
                drop(trunk);
                self.trunk_ended(&loss);
            }
        }
    }

    fn take_frame(
        &mut self,
        id: CarriedId,
        frame: TrunkFrame<'_>,
        batch: &mut LeaderBatch,
    ) -> Result<(), DamagedTrunkFrame> {
        match frame {
            TrunkFrame::KeepAlive => {}
            part if part.is_part() => self.take_part(id, part)?,
            TrunkFrame::Accepted => match self.offers.get_mut(&id) {
                Some(offer @ None) => {
                    *offer = Some(Vec::new());
                    self.answer(id, Ok(()));
                }
                Some(Some(_)) => return Err(UNEXPECTED),
                None => batch.send(id, &TrunkFrame::Close),
            },
            TrunkFrame::Refused(text) => {
                let mut why = LinkErrorKind::Busy.because(shown(&text));
                why.is_from_peer = true;
                self.offers.remove(&id);
                self.answer(id, Err(why));
            }
            frame => {
                // A report that the leader waits for may be in the batch already.
                batch.is_urgent |= frame == TrunkFrame::Flush;
                self.pass_to_client(id, frame)?;
            }
        }
        Ok(())
    }

    fn trunk_ended(&mut self, loss: &TrunkLoss) {
        // It dials another one for a host that reattaches.
        self.reports.is_urgent = true;
        if !matches!(loss, TrunkLoss::Closed) {
            tracing::warn!("the clients of a trunk to the leader are disconnected: {loss}");
        }
        for (id, early_frames) in std::mem::take(&mut self.offers) {
            // The others are closed when their sockets come.
            if early_frames.is_none() {
                self.answer(id, Err(LinkErrorKind::Lost.because(loss)));
            }
        }
        let clients = self.clients.iter();
        let own = clients.filter(|(_, it)| matches!(it.way, ClientWay::Trunk));
        for id in Vec::from_iter(own.map(|(id, _)| *id)) {
            (self.pass_to_client(id, TrunkFrame::Close)).expect("a close is always expected");
        }
    }

    /// Passes on what the leader has sent, which may tell the clients why they are closed.
    fn read_last_frames(&mut self) {
        for _ in 0..LAST_READS_MAX {
            if let Some(trunk) = &mut self.trunk {
                trunk.link.presume_readable();
            }
            self.read_trunk();
            for WorkerClient { client, way, .. } in self.clients.values_mut().map(Box::as_mut) {
                if let ClientWay::Link(own) = way {
                    own.link.readable = true;
                    own.read(client, &mut self.scratch, &mut self.pool);
                    client.write(&mut **own);
                }
            }
        }
    }

    fn resume_or_close(&mut self, id: CarriedId) {
        let Some(WorkerClient { client, way, .. }) = self.take(id) else {
            return;
        };
        self.end_way(id, way, &client);
        if let Some(connection) = client.resume_or_close(&mut self.scratch) {
            let connection = self.unwatched(connection);
            self.reports.report(WorkerReport::Returned(connection));
        }
    }
}

fn cannot_watch(error: &io::Error) {
    tracing::error!("connection closed: the system cannot watch it: {error}");
}
