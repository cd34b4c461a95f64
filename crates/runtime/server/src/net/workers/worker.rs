//! The loop of a worker. Each pass takes the batches that have arrived, visits the clients that are ready, and sends
//! one batch to each reactor.

mod hosting;
mod orders;

use std::collections::{BTreeSet, VecDeque};
use std::io::ErrorKind;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use broker::id::{ConsumerId, ReactorId};
use broker::map::IdMap;
use engine::clock::instant;
use mio::{Events, Poll, Token};

use super::client::{CarriedClient, CreditPool, FrameSink};
use super::client_link::ClientLink;
use super::inbox::Inbox;
use super::leader_trunk::{LeaderBatch, LeaderTrunk};
use super::memory::LingeringShare;
use super::{Lease, ReactorTimes, WorkerOrder, WorkerPlace, WorkerReport, WorkerTies};
use crate::net::connection::READ_BYTES;
use crate::net::linger::LINGER;
use crate::net::served::host::Host;
use crate::net::socket::{Readiness, Watcher};
use crate::net::spare_buffers::is_reusable;
use crate::net::trunk::frame::{CarriedId, PART_BYTES, TrunkFrame};

/// A client's socket has twice its number as token, and its own link the next one.
pub(super) const ORDERS: Token = Token(0);
const TRUNK: Token = Token(1);
const EVENTS_MAX: usize = 1024;
/// In one pass. A member without threads must get back to its log, and the reactor can begin with what is there.
const VISITS_MAX: usize = 256;
/// A client that lacks the lease, or room in the trunk, is visited again after this time at the latest.
const STALL: Duration = Duration::from_millis(5);
/// Clients with their own link that have everything, and have not closed their side. The leader no longer counts them.
const LINGERING_MAX: usize = 256;

pub(crate) struct Worker {
    number: usize,
    poll: Option<Poll>,
    events: Option<Events>,
    /// The poll may have events. Only a worker without a thread needs to be told.
    pub has_events: bool,
    orders: Arc<Inbox<WorkerOrder>>,
    /// Empty between two passes; kept for its memory.
    taken_orders: Vec<WorkerOrder>,
    reactor: Arc<Inbox<WorkerReport>>,
    reports: OwnBatch,
    shared: Arc<ReactorTimes>,
    /// As it was before the orders of this pass were taken.
    lease: Lease,
    trunk: Option<LeaderTrunk>,
    clients: IdMap<CarriedId, Box<WorkerClient>>,
    /// The clients whose sockets have not come yet. `None` before the leader's answer, then its frames for them.
    offers: IdMap<CarriedId, Option<Vec<TrunkFrame<'static>>>>,
    pool: CreditPool,
    /// As the reactor has last said.
    is_rationing: bool,
    ready: VecDeque<CarriedId>,
    stalled: Vec<CarriedId>,
    /// The questions about the input of clients. They are answered after the next poll.
    checks: Vec<(CarriedId, u64)>,
    /// So many of the ready ones were stalled. They may stall again, and must not use up the visits of the others.
    woken: usize,
    passed_at: Instant,
    deadlines: BTreeSet<(Instant, CarriedId)>,
    /// Oldest first.
    lingering: BTreeSet<(Instant, CarriedId)>,
    host: Option<Box<Host>>,
    lingering_share: Arc<LingeringShare>,
    /// How many trunks to a leader it has had.
    trunks: u64,
    /// Of its earlier hosts.
    last_consumer: ConsumerId,
    scratch: Vec<u8>,
    is_stopped: bool,
}

struct WorkerClient {
    client: CarriedClient,
    way: ClientWay,
    /// It is among the ready or the stalled ones.
    is_queued: bool,
    deadline: Option<Instant>,
    lingers_since: Option<Instant>,
    _place: WorkerPlace,
}

/// Where the frames of a client go.
enum ClientWay {
    /// To this node's reactor.
    Queue,
    Trunk,
    Link(Box<ClientLink>),
}

/// What this node's reactor gets at the end of the pass.
#[derive(Default)]
pub(crate) struct OwnBatch {
    reports: Vec<WorkerReport>,
    /// It must act on one of them.
    pub is_urgent: bool,
}

impl OwnBatch {
    pub fn report(&mut self, report: WorkerReport) {
        self.reports.push(report);
        self.is_urgent = true;
    }

    /// It does not wake the reactor.
    pub fn report_later(&mut self, report: WorkerReport) {
        self.reports.push(report);
    }
}

enum WaySink<'a> {
    Queue(CarriedId, &'a mut OwnBatch),
    /// `None` if the trunk has ended.
    Trunk(CarriedId, Option<&'a mut LeaderBatch>),
    Link(&'a mut ClientLink),
}

impl FrameSink for WaySink<'_> {
    fn send(&mut self, frame: TrunkFrame<'_>) {
        match self {
            WaySink::Queue(id, batch) => batch.report(WorkerReport::Frame(*id, frame.into_owned())),
            WaySink::Trunk(id, Some(batch)) => batch.send(*id, &frame),
            WaySink::Trunk(_, None) => {}
            WaySink::Link(link) => link.send(frame),
        }
    }

    fn send_later(&mut self, frame: TrunkFrame<'_>) {
        match self {
            WaySink::Queue(id, batch) => {
                batch.report_later(WorkerReport::Frame(*id, frame.into_owned()));
            }
            WaySink::Trunk(id, Some(batch)) => batch.send_later(*id, &frame),
            WaySink::Trunk(_, None) => {}
            WaySink::Link(link) => link.send_later(frame),
        }
    }
}

impl ClientWay {
    fn sink<'a>(
        &'a mut self,
        id: CarriedId,
        own: &'a mut OwnBatch,
        trunk: &'a mut Option<LeaderTrunk>,
    ) -> WaySink<'a> {
        match self {
            ClientWay::Queue => WaySink::Queue(id, own),
            ClientWay::Trunk => WaySink::Trunk(id, trunk.as_mut().map(|it| &mut it.batch)),
            ClientWay::Link(link) => WaySink::Link(link),
        }
    }
}

impl Worker {
    /// Without a poll, a simulation [tells](Worker::note_readiness) it of its sockets.
    pub(super) fn new(poll: Option<Poll>, ties: WorkerTies) -> Worker {
        Worker {
            number: ties.number,
            poll,
            events: None,
            has_events: false,
            orders: ties.orders,
            taken_orders: Vec::new(),
            reactor: ties.reports,
            reports: OwnBatch::default(),
            shared: ties.times,
            lease: Lease(0),
            trunk: None,
            clients: IdMap::default(),
            offers: IdMap::default(),
            pool: CreditPool::default(),
            is_rationing: false,
            ready: VecDeque::new(),
            stalled: Vec::new(),
            checks: Vec::new(),
            woken: 0,
            passed_at: instant(),
            deadlines: BTreeSet::new(),
            lingering: BTreeSet::new(),
            host: None,
            lingering_share: ties.lingering,
            trunks: 0,
            last_consumer: ConsumerId::start_of(ReactorId::new(ties.number as u16 + 1)),
            scratch: Vec::new(),
            is_stopped: false,
        }
    }

    pub fn run(mut self) {
        while !self.is_stopped {
            self.pass(self.timeout());
        }
    }

    /// How long the next pass may be put off.
    pub fn timeout(&self) -> Option<Duration> {
        let trunk = self.trunk.as_ref();
        let has_input = trunk.is_some_and(|it| it.link.is_readable());
        let host = self.host.as_ref();
        let has_parts =
            host.is_some_and(|it| it.has_parts()) && trunk.is_some_and(|it| it.link.is_writable());
        let has_checks = !self.checks.is_empty() || host.is_some_and(|it| it.has_checks());
        if self.has_events || has_input || has_parts || has_checks || !self.ready.is_empty() {
            return Some(Duration::ZERO);
        }
        let first = self.deadlines.first().map(|(at, _)| *at);
        let stall = (!self.stalled.is_empty()).then(|| self.passed_at + STALL);
        let due = host.and_then(|it| it.due);
        let deadlines = [first, stall, due, trunk.map(LeaderTrunk::deadline)];
        let earliest = deadlines.into_iter().flatten().min();
        earliest.map(|at| at.saturating_duration_since(instant()))
    }

    pub fn pass(&mut self, timeout: Option<Duration>) {
        if let Err(payload) = catch_unwind(AssertUnwindSafe(|| self.work(timeout))) {
            let host = self.take_host();
            let call = host.as_ref().and_then(|it| it.unfinished_call());
            let client = call.and_then(|call| host.as_ref()?.origin_of(call.session?));
            let _ = catch_unwind(AssertUnwindSafe(|| drop(host)));
            (self.trunk, self.pool) = (None, CreditPool::default());
            self.clients.clear();
            self.offers.clear();
            self.deadlines.clear();
            self.lingering.clear();
            let panic = super::WorkerPanic {
                call,
                client,
                payload,
            };
            self.reports.report(WorkerReport::Failed(Box::new(panic)));
        }
        self.post_reports();
    }

    fn post_reports(&mut self) {
        if std::mem::take(&mut self.reports.is_urgent) {
            self.reactor.post_and_wake(&mut self.reports.reports);
        } else if !self.reports.reports.is_empty() {
            self.reactor.post(&mut self.reports.reports);
        }
    }

    fn work(&mut self, timeout: Option<Duration>) {
        if self.scratch.is_empty() {
            self.scratch = vec![0; 2 * READ_BYTES];
        }
        self.wake_stalled();
        self.await_events(timeout);
        self.lease = Lease(self.shared.lease_end.load(Ordering::Acquire));
        self.begin_host_pass();
        self.answer_checks();
        self.follow_memory();
        self.take_orders();
        self.read_trunk();
        self.run_host();
        let visits_max = VISITS_MAX + std::mem::take(&mut self.woken);
        for _ in 0..self.ready.len().min(visits_max) {
            if let Some(id) = self.ready.pop_front() {
                self.visit(id);
            }
        }
        let now = instant();
        self.passed_at = now;
        self.close_overdue(now);
        if let Some(trunk) = &mut self.trunk {
            // The reactor dials a new link.
            self.reports.is_urgent |= trunk.note_silence(now);
            let was_full = !trunk.batch.has_room();
            trunk.write(now);
            if was_full && trunk.batch.has_room() {
                self.wake_stalled();
            }
        }
    }

    /// The poll has told of all that the sockets had received when the questions were asked, unless it has more events.
    fn answer_checks(&mut self) {
        if self.has_events {
            return;
        }
        for (id, question) in self.checks.drain(..) {
            // The reactor learns of a client that is closed by now without an answer.
            if let Some(WorkerClient { client, way, .. }) =
                self.clients.get_mut(&id).map(Box::as_mut)
            {
                let input = client.socket_input();
                let mut sink = way.sink(id, &mut self.reports, &mut self.trunk);
                sink.send(TrunkFrame::InputChecked { question, input });
            }
        }
        for (question, input) in self.host.iter_mut().flat_map(|it| it.answer_checks()) {
            // A worker has a trunk to another node only while that one leads.
            let answer = TrunkFrame::InputChecked { question, input };
            match &mut self.trunk {
                Some(trunk) => trunk.batch.send(0, &answer),
                None => self.reports.report(WorkerReport::Frame(0, answer)),
            }
        }
    }

    fn follow_memory(&mut self) {
        self.pool.bytes_max = self.shared.memory.pool_bytes();
        let was_rationing =
            std::mem::replace(&mut self.is_rationing, self.shared.memory.is_rationing());
        if self.is_rationing && !was_rationing {
            // A client that does not read is not visited.
            for known in self.clients.values_mut() {
                known.client.connection.release_sent();
            }
        }
    }

    fn wake_stalled(&mut self) {
        self.woken += self.stalled.len();
        for id in self.stalled.drain(..).rev() {
            self.ready.push_front(id);
        }
    }

    fn await_events(&mut self, timeout: Option<Duration>) {
        let Some(poll) = &mut self.poll else {
            return;
        };
        let events = self.events.take();
        let mut events = events.unwrap_or_else(|| Events::with_capacity(EVENTS_MAX));
        match poll.poll(&mut events, timeout) {
            Ok(()) => {
                self.has_events = events.iter().count() == EVENTS_MAX;
                events
                    .iter()
                    .for_each(|event| self.note_readiness(event.into()));
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => self.has_events = true,
            Err(error) => panic!("cannot wait for sockets: {error}"),
        }
        self.events = Some(events);
    }

    fn watcher(&self) -> Watcher<'_> {
        let registry = self.poll.as_ref().map(Poll::registry);
        registry.map_or(Watcher::Simulated(Some(self.number)), Watcher::System)
    }

    /// Whether the reactor has woken it since its last pass.
    pub fn is_woken(&self) -> bool {
        self.orders.is_woken()
    }

    pub fn note_readiness(&mut self, event: Readiness) {
        let Token(token) = event.token;
        if let Some(trunk) = self.trunk.as_mut().filter(|_| Token(token) == TRUNK) {
            return trunk.link.note_readiness(event);
        }
        let id = (token / 2) as CarriedId;
        let Some(WorkerClient { client, way, .. }) = self.clients.get_mut(&id).map(Box::as_mut)
        else {
            if let Some(host) = &mut self.host {
                host.note_readiness(id, event);
            }
            return;
        };
        match way {
            ClientWay::Link(link) if !token.is_multiple_of(2) => link.note_readiness(event),
            _ => {
                let mut sink = way.sink(id, &mut self.reports, &mut self.trunk);
                client.note_readiness(event, &mut sink);
            }
        }
        self.queue(id);
    }

    fn queue(&mut self, id: CarriedId) {
        if let Some(queued) = self.clients.get_mut(&id)
            && !std::mem::replace(&mut queued.is_queued, true)
        {
            self.ready.push_back(id);
        }
    }

    /// Writes to a client, and reads from it once.
    fn visit(&mut self, id: CarriedId) {
        let Some(visited) = self.clients.get_mut(&id) else {
            return;
        };
        let WorkerClient {
            client,
            way,
            lingers_since,
            ..
        } = &mut **visited;
        let (pool, scratch) = (&mut self.pool, &mut self.scratch[..]);
        let (may_write, bytes_max) = match way {
            ClientWay::Queue => {
                let may_write = !client.has_output() || self.lease.holds();
                (may_write, READ_BYTES)
            }
            ClientWay::Trunk if self.trunk.as_ref().is_some_and(|it| !it.batch.has_room()) => {
                (true, 0)
            }
            ClientWay::Trunk => (true, PART_BYTES),
            ClientWay::Link(link) => {
                link.write(client, pool);
                link.read(client, scratch, pool);
                (true, 2 * PART_BYTES)
            }
        };
        let mut sink = way.sink(id, &mut self.reports, &mut self.trunk);
        let has_portion = may_write && client.write(&mut sink);
        if self.is_rationing {
            client.connection.release_sent();
        }
        let had_output = client.has_output();
        client.read(scratch, bytes_max, pool, &mut sink);
        // A read can leave an answer in TLS.
        let mut is_busy = has_portion || !had_output && client.has_output();
        let (mut is_over, mut time_left) = (client.is_over(), client.patience());
        let drained = client.connection.take_drained();
        match way {
            ClientWay::Queue => {
                let spare = drained.filter(is_reusable).map(WorkerReport::Spare);
                self.reports.reports.extend(spare);
            }
            ClientWay::Trunk => {}
            ClientWay::Link(link) => {
                link.write(client, pool);
                is_busy |= link.can_read(client);
                is_over |= link.is_over(client, pool);
                time_left = time_left.or(link.is_ending().then_some(LINGER));
                if client.is_output_closed() {
                    let since = *lingers_since.get_or_insert_with(instant);
                    self.lingering.insert((since, id));
                }
            }
        }
        let has_input = client.credit_bytes(pool) > 0;
        let is_stalled = !may_write || has_input && bytes_max == 0;
        visited.is_queued = is_stalled || is_busy || has_input;
        if is_over {
            return self.close(id);
        }
        if !may_write {
            visited.client.connection.end_splices(0);
        }
        if is_stalled {
            self.stalled.push(id);
        } else if visited.is_queued {
            self.ready.push_back(id);
        }
        if let Some(time_left) = time_left {
            self.limit(id, instant() + time_left);
        }
    }

    /// Never extends a deadline.
    fn limit(&mut self, id: CarriedId, deadline: Instant) {
        if let Some(limited) = self.clients.get_mut(&id)
            && limited.deadline.is_none_or(|earlier| deadline < earlier)
        {
            if let Some(later) = limited.deadline.replace(deadline) {
                self.deadlines.remove(&(later, id));
            }
            self.deadlines.insert((deadline, id));
        }
    }

    fn close_overdue(&mut self, now: Instant) {
        while let Some(&(deadline, id)) = self.deadlines.first()
            && deadline <= now
        {
            self.close(id);
        }
        while self.lingering.len() > LINGERING_MAX
            && let Some(&(_, oldest)) = self.lingering.first()
        {
            self.close(oldest);
        }
    }

    /// A closed socket leaves the poll by itself.
    fn close(&mut self, id: CarriedId) {
        let Some(WorkerClient { client, way, .. }) = self.take(id) else {
            return;
        };
        let may_write = !matches!(way, ClientWay::Queue) || self.lease.holds();
        self.end_way(id, way, &client);
        client.close(&mut self.scratch, may_write);
    }

    /// Tells the reactor that the client is given up, unless that has done so first.
    fn end_way(&mut self, id: CarriedId, mut way: ClientWay, client: &CarriedClient) {
        // A stop waits for the last relayed client.
        self.reports.is_urgent |= !matches!(way, ClientWay::Queue);
        match way {
            ClientWay::Link(link) => link.close(client, &mut self.scratch),
            ClientWay::Queue | ClientWay::Trunk if client.is_detached() => {}
            ClientWay::Queue | ClientWay::Trunk => {
                (way.sink(id, &mut self.reports, &mut self.trunk)).send(TrunkFrame::Close);
            }
        }
    }

    fn take(&mut self, id: CarriedId) -> Option<WorkerClient> {
        let mut taken = *self.clients.remove(&id)?;
        if let Some(deadline) = taken.deadline {
            self.deadlines.remove(&(deadline, id));
        }
        if let Some(since) = taken.lingers_since {
            self.lingering.remove(&(since, id));
        }
        taken.client.set_unconsumed(0, &mut self.pool);
        Some(taken)
    }
}
