//! Takes the batches of all [trunks](crate::net::trunk): those of this node's workers, and those of other members.

use broker::map::IdMap;
use links::LinkErrorKind;

use super::Reactor;
use crate::net::connection::Connection;
use crate::net::connection_table::ConnectionSlot;
use crate::net::served::core::HostHome;
use crate::net::trunk::end::TrunkEnd;
use crate::net::trunk::frame::{CarriedId, DamagedTrunkFrame, TrunkFrame};
use crate::net::trunk::link::TrunkLoss;
use crate::net::trunk::members::MemberTrunk;
use crate::net::workers::{WorkerPanic, WorkerReport};

/// For how many T a member's trunk may be silent.
const SILENT_TIMEOUTS: u32 = 2;

#[derive(Default)]
pub(super) struct CarriedState {
    /// Empty between two turns; kept for its memory.
    reports: Vec<WorkerReport>,
    /// The connections that outlast this node's lead, until their workers have given the sockets back.
    pub releasing: IdMap<CarriedId, Connection>,
}

impl Reactor {
    /// Must be called after each poll, in every role.
    pub(super) fn receive_batches(&mut self) {
        for number in self.event_loop.connections.workers.numbers() {
            let mut reports = std::mem::take(&mut self.carried.reports);
            let end = (self.event_loop.connections.workers).take_reports(number, &mut reports);
            for report in reports.drain(..) {
                self.take_report(number, &end, report);
            }
            self.carried.reports = reports;
        }
        for number in self.event_loop.connections.trunks.numbers() {
            self.read_trunk(number);
        }
    }

    fn take_report(&mut self, worker: usize, end: &TrunkEnd, report: WorkerReport) {
        match report {
            WorkerReport::Frame(attempt, part) if part.is_part() => {
                let hosts = &mut self.event_loop.connections.hosts;
                let taken = hosts.receive(end, || HostHome::Own(worker), attempt, part);
                taken.expect("the own workers keep the rules");
            }
            WorkerReport::Frame(id, frame) => {
                let taken = match self.carried.releasing.get_mut(&id) {
                    Some(connection) => connection.receive(frame).map(drop),
                    None => self.take_frame(end, id, frame),
                };
                taken.expect("the own workers keep the rules");
            }
            WorkerReport::Spare(buffer) => self.event_loop.connections.spare.keep(Some(buffer)),
            WorkerReport::Host(host, reports) => {
                (reports.into_iter()).for_each(|it| self.take_client_report(host, it));
            }
            WorkerReport::Released(id, socket) => {
                if let Some((mut connection, socket)) =
                    self.carried.releasing.remove(&id).zip(socket)
                {
                    connection.regain_socket(*socket);
                    self.hold_again(connection);
                }
            }
            WorkerReport::Answered(id, answer) => {
                if let Some((session, way)) = self.event_loop.connections.workers.answered(id) {
                    self.leader_answered(session, answer.map(|()| way));
                }
            }
            WorkerReport::Returned(connection) => self.hold_again(*connection),
            WorkerReport::Failed(panic) => {
                self.note_worker_panic(&panic);
                self.event_loop.connections.hosts.lose_way(end);
                self.event_loop.connections.workers.forget_host(worker);
                self.end_lost_hosts();
                end.slots().into_iter().for_each(|slot| self.cut(slot));
                for id in self.event_loop.connections.workers.offers_of(worker) {
                    let why = LinkErrorKind::Lost.because("its worker has failed");
                    self.take_report(worker, end, WorkerReport::Answered(id, Err(why)));
                }
            }
        }
    }

    fn note_worker_panic(&mut self, panic: &WorkerPanic) {
        self.containment.closed_by_worker(panic);
        match panic.call {
            Some(call) => self.record_panic(call, &*panic.payload),
            None => tracing::error!(
                "alarm: a worker has panicked, and its clients are disconnected. This is a bug of Troika"
            ),
        }
    }

    /// A frame for a connection that is closed by now is dropped.
    fn take_frame(
        &mut self,
        end: &TrunkEnd,
        id: CarriedId,
        frame: TrunkFrame<'_>,
    ) -> Result<(), DamagedTrunkFrame> {
        (end.slot_of(id)).map_or(Ok(()), |slot| self.pass_to_slot(slot, frame))
    }

    fn pass_to_slot(
        &mut self,
        slot: ConnectionSlot,
        frame: TrunkFrame<'_>,
    ) -> Result<(), DamagedTrunkFrame> {
        match self.event_loop.connections.at(slot) {
            Some(_) => self.event_loop.connections.receive(slot, frame),
            None => self.lingering.receive(slot, frame),
        }
    }

    /// The connection has lost its worker. It ends like one whose socket is broken.
    fn cut(&mut self, slot: ConnectionSlot) {
        (self.pass_to_slot(slot, TrunkFrame::Close)).expect("a close is always expected");
    }

    fn read_trunk(&mut self, number: usize) {
        let Some(timeout) = self.cluster.as_ref().map(|it| it.election_timeout()) else {
            return;
        };
        let Some(mut trunk) = self.event_loop.connections.trunks.take(number) else {
            return;
        };
        let (mut scratch, mut offers) = (std::mem::take(&mut self.scratch), Vec::new());
        let MemberTrunk { link, end, from } = &mut trunk;
        let take = |id, frame: TrunkFrame<'_>| {
            match frame {
                TrunkFrame::KeepAlive => end.send(0, frame),
                TrunkFrame::Open(header) => offers.push((id, header.into_owned())),
                part if part.is_part() => {
                    let home = || HostHome::Member(from.clone());
                    (self.event_loop.connections.hosts).receive(end, home, id, part)?;
                }
                frame => self.take_frame(end, id, frame)?,
            }
            Ok(())
        };
        let read = link.read(&mut scratch, SILENT_TIMEOUTS * timeout, take);
        self.scratch = scratch;
        let Err(loss) = read else {
            // A front end may panic while a stranger is displaced.
            let (end, from) = (
                trunk.end.clone(),
                (!offers.is_empty()).then(|| trunk.from.clone()),
            );
            self.event_loop.connections.trunks.put(number, trunk);
            if let Some(from) = from {
                for (id, header) in offers {
                    self.answer_offer(&from, &end, id, &header);
                }
            }
            return;
        };
        if let TrunkLoss::Damaged(damage) = &loss {
            tracing::warn!("link with {}: {damage}", trunk.from.name);
        }
        self.event_loop.connections.hosts.lose_way(&trunk.end);
        for slot in trunk.end.slots() {
            if matches!(loss, TrunkLoss::Silent) {
                self.blame_silence(slot);
            }
            self.cut(slot);
        }
    }
}
