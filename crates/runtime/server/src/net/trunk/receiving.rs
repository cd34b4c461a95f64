//! Takes the batches of all trunks: those of this node's workers, and those of other members.

use broker::id::SessionId;
use gateway::frontend::Connections;
use links::LinkErrorKind;

use super::end::TrunkEnd;
use super::frame::{CarriedId, DamagedTrunkFrame, LinkFrame, TrunkFrame, UNEXPECTED};
use super::link::TrunkLoss;
use super::members::MemberTrunk;
use super::progress::{ASKS_FOR_NAME, TrunkName};
use crate::net::connection_table::{ConnectionSlot, ConnectionTable};
use crate::net::owner::{TableOwner, TrunkNews};
use crate::net::served::core::{HostHome, HostReports};
use crate::net::workers::WorkerReport;

pub(crate) const IS_SILENT: &str = "the node that relays it is silent";

impl<O: TableOwner> TrunkInput for O {}

pub(crate) trait TrunkInput: TableOwner {
    /// Must be called after each poll, in every role.
    fn receive_batches(&mut self) {
        for number in self.table().workers.numbers() {
            let mut reports = std::mem::take(&mut self.table().worker_reports);
            let end = self.table().workers.take_reports(number, &mut reports);
            for report in reports.drain(..) {
                self.take_report(number, &end, report);
            }
            self.table().worker_reports = reports;
        }
        for number in self.table().trunks.numbers() {
            self.read_trunk(number);
        }
    }

    fn take_report(&mut self, worker: usize, end: &TrunkEnd, report: WorkerReport) {
        let table = self.table();
        match report {
            WorkerReport::Reattach(attempt, frame) => {
                (table.hosts).receive(end, || HostHome::Own(worker), attempt, frame);
            }
            WorkerReport::Frame(id, frame) => {
                let taken = match table.releasing.get_mut(&id) {
                    Some(connection) => connection.receive(frame).map(drop),
                    None => table.take_frame(end, id, frame),
                };
                taken.expect("the own workers keep the rules");
            }
            WorkerReport::Spare(buffer) => table.spare.keep(Some(buffer)),
            WorkerReport::Host(host, reports) => {
                (reports.into_iter()).for_each(|it| self.take_client_report(host, it));
            }
            WorkerReport::Released(id, socket) => {
                if let Some((mut connection, socket)) = table.releasing.remove(&id).zip(socket) {
                    connection.regain_socket(*socket);
                    self.take_news(TrunkNews::Returned(Box::new(connection)));
                }
            }
            WorkerReport::Answered(id, answer) => {
                if let Some((session, way)) = table.workers.answered(id) {
                    self.take_news(TrunkNews::Answered(session, answer.map(|()| way)));
                }
            }
            WorkerReport::Returned(connection) => self.take_news(TrunkNews::Returned(connection)),
            WorkerReport::Failed(panic) => {
                self.take_news(TrunkNews::Panicked(&panic));
                self.table().hosts.lose_way(end);
                self.table().workers.forget_host(worker);
                self.end_lost_hosts();
                (end.slots().into_iter()).for_each(|slot| self.table().cut(slot));
                for id in self.table().workers.offers_of(worker) {
                    let why = LinkErrorKind::Lost.because("its worker has failed");
                    self.take_report(worker, end, WorkerReport::Answered(id, Err(why)));
                }
            }
        }
    }

    fn read_trunk(&mut self, number: usize) {
        let Some(timeouts) = self.standing().timeouts else {
            return;
        };
        let parts = self.parts();
        let table = &mut parts.event_loop.connections;
        let Some(mut trunk) = table.trunks.take(number) else {
            return;
        };
        let (mut offers, mut resumed) = (Vec::new(), None);
        let MemberTrunk {
            link,
            end,
            from,
            name,
        } = &mut trunk;
        let take = |id, frame: TrunkFrame<'_>| {
            match frame {
                TrunkFrame::KeepAlive if id == ASKS_FOR_NAME => {
                    end.send(*name, TrunkFrame::Link(LinkFrame::Name));
                }
                TrunkFrame::KeepAlive => end.send(0, frame),
                TrunkFrame::Link(LinkFrame::Resume { link, received }) => {
                    resumed = Some(((id, link), received));
                }
                TrunkFrame::Open(header) => offers.push((id, header.into_owned())),
                part if part.is_part() => {
                    let whole = end.state().input.add(id, part)?;
                    if let Some(frame) = whole {
                        let home = || HostHome::Member(from.clone());
                        table.hosts.receive(end, home, id, frame.into());
                    }
                }
                frame => table.take_frame(end, id, frame)?,
            }
            Ok(())
        };
        if let Err(loss) = link.read(parts.scratch, timeouts.trunk_silence(), take) {
            return table.end_trunk(&trunk, &loss);
        }
        if let Some((link, received)) = resumed {
            return table.resume_trunk(number, trunk, link, received);
        }
        // A machine that has started again answers with a reset.
        if link.has_fallen_silent(timeouts.election) {
            end.send(0, TrunkFrame::KeepAlive);
        }
        // A worker sends a sign of life four times in T.
        let excused = link
            .must_excuse_clients(timeouts.election / 2)
            .then(|| end.slots());
        // A front end may panic while a stranger is displaced.
        let offerer = (!offers.is_empty()).then(|| (from.clone(), end.clone()));
        table.trunks.put(number, trunk);
        (excused.into_iter().flatten()).for_each(|slot| self.excuse_silence(slot));
        if let Some((from, end)) = offerer {
            for (id, header) in offers {
                self.take_news(TrunkNews::Offered(&from, &end, id, &header));
            }
        }
    }

    /// The heartbeats of a client may be stuck in its trunk. It ends with that trunk if the silence lasts.
    fn excuse_silence(&mut self, slot: ConnectionSlot) {
        let open = self.table().at(slot).filter(|it| it.stage.is_open());
        if let Some(session) = open.map(|it| it.session) {
            (self.event_loop()).with_frontend(session, |it, cx| it.showed_life(session, cx));
        }
    }
}

impl ConnectionTable {
    /// A frame for a connection that is closed by now is dropped.
    fn take_frame(
        &mut self,
        end: &TrunkEnd,
        id: CarriedId,
        frame: TrunkFrame<'_>,
    ) -> Result<(), DamagedTrunkFrame> {
        if let TrunkFrame::InputChecked { question, input } = frame {
            self.predecessors.answered(question, input);
        }
        (end.slot_of(id)).map_or(Ok(()), |slot| self.receive(slot, frame))
    }

    /// The connection has lost its worker. It ends like one whose socket is broken.
    fn cut(&mut self, slot: ConnectionSlot) {
        (self.receive(slot, TrunkFrame::Close)).expect("a close is always expected");
    }

    /// Moves an older trunk to the link of a new one. If there is none, the end of that link tells the worker.
    fn resume_trunk(
        &mut self,
        number: usize,
        mut new: MemberTrunk,
        link: (TrunkName, u64),
        received: u64,
    ) {
        if new.link.has_received() {
            return self.end_trunk(&new, &UNEXPECTED.into());
        }
        let Some(old) = self.trunks.take_resumed(&new.from, link) else {
            return;
        };
        (new.name, new.end) = (old.name, old.end);
        match new.link.succeed(old.link, link, received) {
            Ok(()) => self.trunks.put(number, new),
            Err(damage) => self.end_trunk(&new, &damage.into()),
        }
    }

    fn end_trunk(&mut self, trunk: &MemberTrunk, loss: &TrunkLoss) {
        if let TrunkLoss::Damaged(damage) = loss {
            tracing::warn!("link with {}: {damage}", trunk.from.name);
        }
        self.hosts.lose_way(&trunk.end);
        for slot in trunk.end.slots() {
            if matches!(loss, TrunkLoss::Silent) {
                self.blame_silence(slot);
            }
            self.cut(slot);
        }
    }

    /// Ends the trunks of a member that has been absent for too long.
    pub(crate) fn end_trunks_of(&mut self, member: u64) {
        for number in self.trunks.numbers() {
            match self.trunks.take(number) {
                Some(trunk) if trunk.from.number == member => {
                    self.end_trunk(&trunk, &TrunkLoss::Silent);
                }
                Some(trunk) => self.trunks.put(number, trunk),
                None => {}
            }
        }
    }

    /// Returns the session if a front end knows it.
    pub(crate) fn blame_silence(&mut self, slot: ConnectionSlot) -> Option<SessionId> {
        let (session, is_open) = self.at(slot).map(|it| (it.session, it.stage.is_open()))?;
        self.set_end_reason(session, IS_SILENT);
        is_open.then_some(session)
    }
}
