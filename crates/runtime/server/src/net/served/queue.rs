//! Both ends of the queue between a host and the core of its own node, for one lead. Nothing is encoded or kept.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use broker::command_batch::CommandBatch;
use broker::event::{Event, Records};
use broker::id::{Millis, SessionId};
use broker::work::SHARE;
use gateway::served::ServedEvents;
use reattach::clients::ClientReport;
use reattach::{LinkNotice, TrunkId};

use super::host::{HostOrder, HostedLoop};
use crate::net::trunk::end::{LARGE_BYTES, TrunkEnd};
use crate::net::trunk::lock;
use crate::net::workers::{OwnBatch, WorkerOrder, WorkerReport};

/// A reactor that sleeps is woken for so many reports of progress.
const UNWOKEN_REPORTS_MAX: usize = 4096;

pub(crate) struct QueuedBatch {
    pub commands: Vec<CommandBatch>,
    /// They count after the commands.
    pub reports: Vec<ClientReport>,
    /// No message has a later time.
    pub now: Millis,
}

/// Has room for one batch. Until the core takes it, the host fills the next one. So batches grow with the load, and a
/// core that waits for the disk stops the reading of clients.
#[derive(Default)]
pub(crate) struct BatchSlot(Mutex<SlotState>);

#[derive(Default)]
struct SlotState {
    batch: Option<QueuedBatch>,
    /// The host has found it full.
    is_wanted: bool,
}

impl BatchSlot {
    pub fn has_batch(&self) -> bool {
        lock(&self.0).batch.is_some()
    }

    /// Whether [`BatchSlot::put`] may follow. If not, the worker is woken when it may.
    fn ask_for_room(&self) -> bool {
        let mut slot = lock(&self.0);
        slot.is_wanted = slot.batch.is_some();
        !slot.is_wanted
    }

    fn put(&self, batch: QueuedBatch) {
        lock(&self.0).batch = Some(batch);
    }

    /// Also returns whether the worker must be woken.
    pub fn take(&self) -> Option<(QueuedBatch, bool)> {
        let mut slot = lock(&self.0);
        Some((slot.batch.take()?, std::mem::take(&mut slot.is_wanted)))
    }
}

/// The core's end.
#[derive(Default)]
pub(crate) struct CoreQueue {
    pub batches: Arc<BatchSlot>,
    /// They follow all orders so far.
    events: ServedEvents,
    /// The output that they will cause.
    weight: usize,
    /// The host will report at once what it has done with them.
    pub is_awaited: bool,
}

impl CoreQueue {
    /// Returns an estimate of the output that the event will cause.
    #[inline]
    pub fn push(&mut self, session: SessionId, event: Event, records: &dyn Records) -> usize {
        let bytes = self.events.push(session, event, records);
        self.weight += bytes;
        bytes
    }

    /// Makes an order of the events so far.
    pub fn seal(&mut self, way: &TrunkEnd, only_large: bool) {
        if !self.events.is_empty() && (!only_large || self.weight >= LARGE_BYTES) {
            let events = Box::new(self.events.take());
            let order = HostOrder::Events(events, std::mem::take(&mut self.is_awaited));
            let mut trunk = way.state();
            trunk.weight += std::mem::take(&mut self.weight);
            trunk.order(WorkerOrder::Host(order));
        }
    }

    pub fn order(&mut self, way: &TrunkEnd, order: HostOrder) {
        self.seal(way, false);
        way.state().order(WorkerOrder::Host(order));
    }
}

/// The host's end.
pub(super) struct HostQueue {
    trunk: TrunkId,
    batches: Arc<BatchSlot>,
    pub notices: VecDeque<LinkNotice>,
    /// For the next batch.
    reports: Vec<ClientReport>,
    /// These do not depend on commands, so they need not wait for a batch.
    direct: Vec<ClientReport>,
    /// The core may be waiting for those.
    pub is_awaited: bool,
    /// The reports of progress since the core was last woken for them.
    unwoken: usize,
    /// The work that was done when the last batch ended, and that of events since then.
    pub spent_before: u64,
    /// The next batch waits for room.
    is_waiting: bool,
}

impl HostQueue {
    pub fn new(trunk: TrunkId, batches: Arc<BatchSlot>) -> HostQueue {
        HostQueue {
            trunk,
            batches,
            notices: VecDeque::new(),
            reports: Vec::new(),
            direct: Vec::new(),
            is_awaited: false,
            unwoken: 0,
            spent_before: 0,
            is_waiting: false,
        }
    }

    pub fn report(&mut self, report: ClientReport) {
        match report {
            ClientReport::Progress { .. } => self.direct.push(report),
            ClientReport::PeerClosed(_) | ClientReport::Answer(..) => {
                self.direct.push(report);
                self.is_awaited = true;
            }
            _ => self.reports.push(report),
        }
    }

    /// While a batch waits for room, it may grow by one share of work.
    pub fn holds_back(&self, hosted: &HostedLoop) -> bool {
        self.is_waiting && hosted.event_loop.work().spent() - self.spent_before >= SHARE
    }

    /// Whether the core would take a batch now, as far as the host knows.
    pub fn has_room(&self) -> bool {
        !self.is_waiting
    }

    pub fn has_reports(&self) -> bool {
        !self.reports.is_empty()
    }

    /// Returns whether the core has a new batch.
    pub fn offer_batch(&mut self, hosted: &mut HostedLoop) -> bool {
        let commands = &hosted.event_loop.commands;
        let has_batch = !commands.is_empty() || self.has_reports();
        let is_put = has_batch && self.batches.ask_for_room();
        if is_put {
            self.batches.put(QueuedBatch {
                commands: hosted.take_batches(),
                reports: std::mem::take(&mut self.reports),
                now: hosted.event_loop.now,
            });
        }
        self.is_waiting = has_batch && !is_put;
        if !self.is_waiting {
            self.spent_before = hosted.event_loop.work().spent();
        }
        is_put
    }

    pub fn post_reports(&mut self, own: &mut OwnBatch) {
        if !self.direct.is_empty() {
            self.unwoken += self.direct.len();
            let reports = std::mem::take(&mut self.direct);
            own.report_later(WorkerReport::Host(self.trunk, reports));
        }
        if std::mem::take(&mut self.is_awaited) || self.unwoken > UNWOKEN_REPORTS_MAX {
            (own.is_urgent, self.unwoken) = (true, 0);
        }
    }
}
