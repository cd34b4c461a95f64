//! What a cluster adds to the core's end: the hosts of all members [`reattach`] through frames.
//!
//! Caveat: a host may greet this node before its lead is set up. Those frames wait here.

use std::time::Duration;

use broker::command_batch::CommandBatch;
use broker::id::SessionId;
use broker::node::Node;
use reattach::clients::ClientReport;
use reattach::frame::{CoreFrame, Frame, WorkerFrame};
use reattach::{CoreTrunks, TrunkId};

use super::{HostHome, HostLink, HostReadiness, Hosts};
use crate::net::trunk::end::{TrunkBatch, TrunkEnd};
use crate::net::trunk::frame::TrunkFrame;
use crate::net::trunk::members::MemberTrunks;
use crate::net::trunk::parts::{Attempt, PartsOutput};
use crate::net::workers::WorkerOrder;

pub(super) struct FrameLink {
    attempt: Attempt,
    early: Vec<CoreFrame>,
    output: PartsOutput,
}

impl FrameLink {
    /// Ends the attempt at once, even if the batch is full.
    fn decline(&self, way: &TrunkEnd) {
        let way = &mut *way.state();
        match &mut way.batch {
            TrunkBatch::Bytes(batch) => {
                TrunkFrame::LastPart(Vec::new().into()).encode(self.attempt, batch);
            }
            TrunkBatch::Orders(orders) => {
                orders.push(WorkerOrder::Reattach(self.attempt, Vec::new().into()));
            }
        }
    }

    pub fn send(&mut self, frames: Vec<WorkerFrame>, way: &TrunkEnd) {
        let way = &mut *way.state();
        match &mut way.batch {
            TrunkBatch::Bytes(batch) => {
                let before = batch.len();
                self.output
                    .extend(frames.into_iter().map(Frame::into_bytes));
                self.output.write(self.attempt, batch);
                way.weight += batch.len() - before;
            }
            TrunkBatch::Orders(orders) => {
                for frame in frames {
                    way.weight += match &frame {
                        Frame::Bytes(bytes) => bytes.len(),
                        Frame::Value(step) => {
                            let output = step.events.expected_output().iter();
                            output.map(|(_, bytes)| bytes).sum::<usize>()
                        }
                    };
                    orders.push(WorkerOrder::Reattach(self.attempt, frame));
                }
            }
        }
    }
}

impl Hosts {
    /// Whether new clients move to hosts that reattach.
    pub fn admits_hosts(&self) -> bool {
        self.core.is_some() && !self.declines
    }

    /// When a member's lead is set up. Without `admits`, all hosts that greet it are told to close their clients.
    pub fn begin(&mut self, core: Option<CoreTrunks>, admits: bool) {
        (self.core, self.declines) = (core.map(Box::new), !admits);
        for id in Vec::from_iter(self.hosts.keys().copied()) {
            self.pass_early(id);
        }
    }

    pub fn receive(
        &mut self,
        way: &TrunkEnd,
        home: impl FnOnce() -> HostHome,
        attempt: Attempt,
        frame: CoreFrame,
    ) {
        let known = way.state().attempt;
        let id = match known {
            Some((last, id)) if last == attempt => id,
            Some(_) | None => {
                self.lose_way(way);
                let link = FrameLink {
                    attempt,
                    early: Vec::new(),
                    output: PartsOutput::default(),
                };
                let id = self.add(way, home(), HostLink::Frames(link));
                way.state().attempt = Some((attempt, id));
                id
            }
        };
        match self.hosts.get_mut(&id).map(|it| &mut it.link) {
            Some(_) if matches!(&frame, Frame::Bytes(it) if it.is_empty()) => self.lost.push(id),
            Some(HostLink::Frames(link)) => {
                link.early.push(frame);
                self.pass_early(id);
            }
            Some(HostLink::Queue(_)) | None => {}
        }
    }

    fn pass_early(&mut self, id: TrunkId) {
        let Some(host) = self.hosts.get_mut(&id) else {
            return;
        };
        let HostLink::Frames(link) = &mut host.link else {
            return;
        };
        if self.declines {
            link.decline(&host.way);
            self.hosts.remove(&id);
        } else if let Some(core) = &mut self.core {
            (link.early.drain(..)).for_each(|frame| core.receive(id, frame));
        }
    }

    /// This node stops, so the next lead must not wait for its hosts.
    pub fn lose_own(&mut self) {
        let own = (self.hosts.iter()).filter(|(_, it)| matches!(it.home, HostHome::Own(_)));
        self.lost.extend(own.map(|(id, _)| *id));
    }

    /// The reports precede the batch.
    pub fn next_batch(
        &mut self,
        node: &Node,
        now: Duration,
    ) -> (Vec<(TrunkId, ClientReport)>, Option<CommandBatch>) {
        let Some(core) = &mut self.core else {
            return (Vec::new(), None);
        };
        let batch = core.next_batch(node, now);
        (core.take_reports(), batch)
    }

    /// Whether a link would take parts that wait.
    pub fn has_output(&self, links: &MemberTrunks) -> bool {
        self.core.is_some()
            && self.hosts.values().any(|host| match &host.link {
                HostLink::Frames(link) => !link.output.is_empty() && links.is_writable(&host.way),
                HostLink::Queue(_) => false,
            })
    }

    /// Whether another node waits for changes of the topology.
    pub fn has_members(&self) -> bool {
        self.core.is_some()
            && (self.hosts.values()).any(|it| matches!(it.home, HostHome::Member(_)))
    }

    pub fn set_readiness(&mut self, id: TrunkId, readiness: HostReadiness) {
        if let Some(host) = self.hosts.get_mut(&id) {
            host.readiness = readiness;
        }
    }

    /// The host for a client that comes this way. Without a way, it is the own one with the fewest clients.
    pub fn host_for(&self, way: Option<&TrunkEnd>) -> Option<(TrunkId, HostReadiness)> {
        let id = match way {
            Some(way) => way.state().attempt?.1,
            None => {
                let all = self.hosts.iter();
                let own = all.filter(|(_, it)| matches!(it.home, HostHome::Own(_)));
                let is_registering = |it| it == HostReadiness::Registering;
                let best =
                    own.min_by_key(|(_, it)| (is_registering(it.readiness), it.clients.len()));
                // The own hosts greet each lead.
                let Some((id, _)) = best else {
                    return Some((0, HostReadiness::Registering));
                };
                *id
            }
        };
        Some((id, self.hosts.get(&id)?.readiness))
    }

    /// What a connection with the session `old` goes on as. `None` unless the host is ready.
    pub fn next_session(&mut self, id: TrunkId, old: SessionId) -> Option<SessionId> {
        let host = self.hosts.get_mut(&id)?;
        let HostReadiness::Ready(last) = &mut host.readiness else {
            return None;
        };
        if let HostLink::Queue(_) = host.link {
            return Some(old);
        }
        let worker = self.core.as_ref()?.worker(id)?;
        *last = last.wrapping_add(1) & SessionId::NUMBER_MAX;
        Some(SessionId::new(old.protocol(), worker, *last))
    }
}
