//! What a cluster adds to a host: it [reattaches](reattach) its sessions to each lead, and keeps their entries for it.
//!
//! Input is parsed at once while the own node leads, or the link has a [lease](reattach::topology). Otherwise it waits
//! for a question about the topology.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use broker::id::{ConsumerId, Millis, ReactorId, SessionId};
use broker::map::IdMap;
use engine::clock::{instant, since_boot};
use gateway::client_memory::SWEEP_MS;
use gateway::frontend::Frontend;
use gateway::report::ChurnCounters;
use gateway::served::{FrontendSeed, LoopSeed, WorkerQuestion};
use reattach::clients::{ClientEntry, ClientReport};
use reattach::frame::{Frame, FrameForm, WorkerFrame};
use reattach::topology::NodeTopology;
use reattach::{LAGGING, WorkerLink};

use super::unchecked::UNCHECKED_BYTES_MAX;
use super::{CoreLink, Host, HostedLoop};
use crate::net::trunk::frame::{DamagedTrunkFrame, TrunkFrame};
use crate::net::trunk::parts::{Attempt, PartsInput, PartsOutput};
use crate::net::workers::{LeaderBatch, Lease, OwnBatch, WorkerReport};
use crate::nodes::relay::header::RelayHeader;
use crate::nodes::relay::{ClusterTimeouts, RelayAccount, RelayCounters};

/// A worker whose node was too far behind registers again after so many T.
const LAGGING_PAUSE_TIMEOUTS: u32 = 4;

pub(crate) struct ReattachingStart {
    pub frontend: FrontendSeed,
    /// See [`ClientReport::Ready`].
    pub settings: u64,
    pub member: u64,
    pub timeouts: ClusterTimeouts,
    /// The workers of a node share these counters, so one reports them.
    pub counts_churn: bool,
    /// Whether any of them has.
    pub has_registered: Arc<AtomicBool>,
    pub counters: Arc<RelayCounters>,
}

/// Each with its number.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LeadWay {
    Own(u64),
    Trunk(u64),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum AttemptStage {
    /// The next one begins at this time since the boot, if there is a way.
    Due(Duration),
    Begun,
    /// The core knows that it may move clients here.
    Ready,
    /// This lead serves all clients itself.
    Declined,
}

struct KeptEntry {
    entry: ClientEntry,
    arrived_at: Instant,
    account: Option<RelayAccount>,
}

pub(super) struct Reattaching {
    pub link: WorkerLink,
    /// It has no client, and creates the instance of each registration.
    first: Box<dyn Frontend>,
    settings: u64,
    timeout: Duration,
    counts_churn: bool,
    has_registered: Arc<AtomicBool>,
    counters: Arc<RelayCounters>,
    way: Option<LeadWay>,
    /// The time without a leader counts from then.
    silent_since: Option<Duration>,
    attempt: Attempt,
    stage: AttemptStage,
    input: PartsInput,
    output: PartsOutput,
    last_number: u64,
    entries: IdMap<SessionId, KeptEntry>,
    /// Oldest first: a question, the clients whose reads wait for its answer, and their bytes.
    unchecked: VecDeque<(u64, Vec<SessionId>, usize)>,
    /// Behind the last two batches for the own lead. Their answers slow the worker down to its pace.
    pacing: [u64; 2],
    next_excuse: Millis,
    /// Closed clients count until the core has their last commands, which this question follows.
    leaving: Vec<(u64, RelayAccount)>,
}

impl Reattaching {
    pub fn new(node: NodeTopology, start: ReattachingStart, random: u64) -> Box<Reattaching> {
        let first = (start.frontend)();
        let timeouts = (start.timeouts.election, start.timeouts.absence);
        let link = WorkerLink::new(start.member, timeouts, first.confirmed_tokens(), node);
        Box::new(Reattaching {
            link,
            first,
            settings: start.settings,
            timeout: start.timeouts.election,
            counts_churn: start.counts_churn,
            has_registered: start.has_registered,
            counters: start.counters,
            way: None,
            silent_since: None,
            attempt: 0,
            stage: AttemptStage::Due(Duration::ZERO),
            input: PartsInput::default(),
            output: PartsOutput::default(),
            // An operator's id of a connection must not name another one after a restart.
            last_number: random & SessionId::NUMBER_MAX >> 2,
            entries: IdMap::default(),
            unchecked: VecDeque::new(),
            pacing: [0; 2],
            next_excuse: Millis(0),
            leaving: Vec::new(),
        })
    }

    pub fn is_ready(&self) -> bool {
        self.stage == AttemptStage::Ready
    }

    fn is_at_own_lead(&self) -> bool {
        matches!(self.way, Some(LeadWay::Own(_)))
    }

    fn is_linked(&self) -> bool {
        matches!(self.stage, AttemptStage::Begun | AttemptStage::Ready)
    }

    pub fn keep(&mut self, entry: ClientEntry, account: Option<RelayAccount>) {
        let (session, arrived_at) = (entry.session, instant());
        self.last_number = session.number();
        let kept = KeptEntry {
            entry,
            arrived_at,
            account,
        };
        self.entries.insert(session, kept);
    }

    pub fn forget(&mut self, session: SessionId) {
        self.entries.remove(&session);
    }

    /// All clients are about to be closed.
    pub fn await_last_commands(&mut self) {
        if !self.entries.is_empty() {
            let question = self.link.ask();
            let accounts = (self.entries.values_mut()).filter_map(|it| it.account.take());
            self.leaving.extend(accounts.map(|it| (question, it)));
        }
    }

    pub fn churn(&mut self) -> ChurnCounters {
        let first = self.first.as_rabbitmq().filter(|_| self.counts_churn);
        first.map(|it| it.churn()).unwrap_or_default()
    }

    pub fn holds_back(&self) -> bool {
        let bytes: usize = self.unchecked.iter().map(|(_, _, bytes)| bytes).sum();
        let pace = match self.is_at_own_lead() {
            true => self.pacing[0],
            false => 0,
        };
        bytes >= UNCHECKED_BYTES_MAX || !self.link.may_parse(pace)
    }

    pub fn read(
        &mut self,
        hosted: &mut HostedLoop,
        scratch: &mut [u8],
        lease: Lease,
        has_news: impl Fn() -> bool,
    ) {
        let event_loop = &mut hosted.event_loop;
        // Their heartbeats are not parsed yet.
        if event_loop.now >= self.next_excuse {
            self.next_excuse = event_loop.now.plus(SWEEP_MS);
            for session in self.unchecked.iter().flat_map(|(_, it, _)| it) {
                event_loop.with_frontend(*session, |it, cx| it.showed_life(*session, cx));
            }
        }
        hosted.transit.follow(&mut self.link);
        hosted.run_timers();
        // While this node has the lease, no other one answers a change.
        let leads = self.is_at_own_lead() && lease != Lease::ENDLESS;
        let knows_all = || {
            if leads {
                lease.holds() && !has_news()
            } else {
                self.link.has_lease(since_boot())
            }
        };
        let is_checked = |question| self.link.may_parse(if knows_all() { 0 } else { question });
        while let Some((_, sessions, _)) = self.unchecked.pop_front_if(|it| is_checked(it.0)) {
            for session in sessions {
                hosted.event_loop.connections.end_deferral(session);
            }
        }
        // These bytes must be parsed before the end of their stream is read.
        hosted.event_loop.collect();
        hosted.read_ready(scratch, || !knows_all());
        let unasked = hosted
            .event_loop
            .connections
            .unasked
            .get_or_insert_default();
        if !unasked.is_empty() {
            let bytes = unasked.iter().map(|(_, bytes)| bytes).sum();
            let sessions = unasked.drain(..).map(|(session, _)| session).collect();
            self.unchecked.push_back((self.link.ask(), sessions, bytes));
        }
    }

    pub fn submit(&mut self, hosted: &mut HostedLoop) {
        let batches = hosted.take_batches();
        if !batches.is_empty() && self.is_at_own_lead() {
            self.pacing = [self.pacing[1], self.link.ask()];
        }
        for batch in batches {
            hosted.transit.add(batch.record_bytes());
            self.link.submit(batch);
        }
        hosted.transit.follow(&mut self.link);
    }

    pub fn send(&mut self, has_clients: bool, own: &mut OwnBatch, trunk: Option<&mut LeaderBatch>) {
        if self.stage == AttemptStage::Begun && self.link.is_open() {
            self.stage = AttemptStage::Ready;
            self.link.report(ClientReport::Ready {
                settings: self.settings,
                last_number: self.last_number,
            });
        }
        let (link, before) = (&self.link, self.leaving.len());
        (self.leaving).retain(|(question, _)| link.is_open() && !link.may_parse(*question));
        own.is_urgent |= self.leaving.len() < before;
        self.link.set_has_clients(has_clients);
        let frames = self.link.take_frames(since_boot());
        if self.is_at_own_lead() {
            for frame in self.output.take_whole().map(Frame::Bytes).chain(frames) {
                own.report(WorkerReport::Reattach(self.attempt, frame));
            }
            return;
        }
        let frames = Vec::from_iter(frames.into_iter().map(Frame::into_bytes));
        if has_clients {
            self.counters.count(frames.iter().map(Vec::len).sum());
        }
        self.output.extend(frames);
        if let (Some(LeadWay::Trunk(_)), Some(trunk)) = (self.way, trunk) {
            trunk.send_parts(self.attempt, &mut self.output);
        }
    }

    fn next_attempt(&self, is_stopping: bool) -> Option<Duration> {
        match self.stage {
            AttemptStage::Due(at) if self.way.is_some() && !is_stopping => Some(at),
            _ => None,
        }
    }

    pub fn timeout(&self, is_stopping: bool) -> Option<Duration> {
        let deadlines = [self.link.deadline(), self.next_attempt(is_stopping)];
        let first = deadlines.into_iter().flatten().min()?;
        Some(first.saturating_sub(since_boot()))
    }

    /// What a new lead must know of the clients. It adds up the counters of all attempts, so these begin again.
    fn describe(&mut self, hosted: Option<&mut HostedLoop>) -> Vec<ClientReport> {
        if let Some(first) = self.first.as_rabbitmq().filter(|_| self.counts_churn) {
            first.reset_churn();
        }
        let mut reports = Vec::new();
        let Some(event_loop) = hosted.map(|it| &mut it.event_loop) else {
            return reports;
        };
        let frontend = event_loop.frontends.at(WorkerQuestion::PROTOCOL);
        if let Some(frontend) = frontend.and_then(|it| it.as_rabbitmq()) {
            frontend.reset_traffic();
        }
        event_loop.connections.progress.clear();
        for (&session, kept) in &self.entries {
            let Some(client) = event_loop.connections.client(session) else {
                continue;
            };
            let entry = ClientEntry {
                age_ms: kept.entry.age_ms + (instant() - kept.arrived_at).as_millis() as u64,
                ..kept.entry.clone()
            };
            let unsent_bytes = client.connection.held_output();
            client.take_progress(unsent_bytes);
            reports.push(ClientReport::Known(Box::new(entry), unsent_bytes));
            reports.extend((client.is_held()).then_some(ClientReport::Held(session, true)));
            let has_closed = client.connection.peer_closed;
            reports.extend(has_closed.then_some(ClientReport::PeerClosed(session)));
        }
        reports
    }
}

impl Host {
    fn reattaching(&self) -> Option<&Reattaching> {
        match &self.link {
            CoreLink::Reattaching(own) => Some(own),
            CoreLink::Queue(_) => None,
        }
    }

    /// Whether frames wait for room in the trunk.
    pub fn has_parts(&self) -> bool {
        self.reattaching().is_some_and(|it| !it.output.is_empty())
    }

    /// The address and the user of a client, if only a leader has an entry for it.
    pub fn origin_of(&self, session: SessionId) -> Option<(SocketAddr, Arc<str>)> {
        let entry = &self.reattaching()?.entries.get(&session)?.entry;
        match RelayHeader::decode(&entry.origin) {
            Ok(RelayHeader::Client { peer, .. }) => Some((peer.remote, entry.user.clone())),
            _ => None,
        }
    }

    pub fn receive_part(
        &mut self,
        attempt: Attempt,
        part: TrunkFrame<'_>,
    ) -> Result<(), DamagedTrunkFrame> {
        if let CoreLink::Reattaching(own) = &mut self.link
            && let Some(frame) = own.input.add(attempt, part)?
        {
            self.receive(attempt, frame.into());
        }
        Ok(())
    }

    pub fn receive(&mut self, attempt: Attempt, frame: WorkerFrame) {
        let CoreLink::Reattaching(own) = &mut self.link else {
            return;
        };
        if attempt != own.attempt || !own.is_linked() {
            return;
        }
        if let Frame::Bytes(bytes) = &frame {
            if bytes.is_empty() {
                own.link.end("the new leader serves all clients itself");
                own.stage = AttemptStage::Declined;
                return;
            }
            if !own.entries.is_empty() && !own.is_at_own_lead() {
                own.counters.count(bytes.len());
            }
        }
        own.link.receive(frame, since_boot());
    }

    /// The lead of another node has ended. It was silent from this time on.
    pub fn lead_ended(&mut self, silent_since: Duration) {
        if let CoreLink::Reattaching(own) = &mut self.link {
            own.silent_since = own.way.map(|_| silent_since);
        }
    }

    /// `trunk` is the number of the trunk to the leader. Returns whether the link has lost its lead.
    pub fn follow_way(&mut self, trunk: Option<u64>) -> bool {
        let CoreLink::Reattaching(own) = &mut self.link else {
            return false;
        };
        let way = (self.node.lead.map(LeadWay::Own)).or(trunk.map(LeadWay::Trunk));
        let (now, has_changed) = (since_boot(), own.way != way);
        if has_changed {
            let lost_at = own.silent_since.take().unwrap_or(now);
            if own.is_linked() {
                own.link.lose_trunk(lost_at);
            }
            (own.way, own.stage) = (way, AttemptStage::Due(now));
            own.output = PartsOutput::default();
            self.arrived.clear();
        }
        if (own.next_attempt(self.is_stopping)).is_some_and(|at| at <= now) {
            (own.attempt, own.stage) = (own.attempt + 1, AttemptStage::Begun);
            own.output = PartsOutput::default();
            let mut reports = own.describe(self.hosted.as_mut());
            let is_restarted = !own.has_registered.load(Ordering::Relaxed);
            reports.extend(is_restarted.then_some(ClientReport::Restarted));
            reports.extend(self.lead.traces());
            let form = if own.is_at_own_lead() {
                FrameForm::Values
            } else {
                FrameForm::Bytes
            };
            own.link.begin_trunk(form, reports);
        }
        has_changed
    }

    pub(super) fn begin_registration(&mut self, id: ReactorId) {
        let own = self.reattaching().expect("only that link registers");
        own.has_registered.store(true, Ordering::Relaxed);
        let frontend = own.first.seed().expect("it is made from a seed");
        let kind = WorkerQuestion::PROTOCOL.spec().frontend;
        let seed = LoopSeed::apart(kind, frontend, self.core_state());
        let (clock, limits) = (self.clock.copy(), self.limits.clone());
        let mut hosted = HostedLoop::new(
            seed,
            (clock, (self.entropy)()),
            limits,
            self.logins.clone(),
            ConsumerId::start_of(id),
        );
        hosted.event_loop.connections.unasked = Some(Vec::new());
        hosted.update_now(self.reached, None);
        self.hosted = Some(hosted);
        self.lead.begin_loop();
        self.news = Some(Vec::new());
    }

    /// The link has forgotten all sessions.
    pub(super) fn end_registration(&mut self, reason: &'static str) {
        let clients = self.reattaching().map_or(0, |it| it.entries.len());
        if clients > 0 {
            tracing::warn!(clients, "AMQP clients are disconnected: {reason}");
        }
        self.close_all(reason);
        self.hosted = None;
        self.arrived.clear();
        let CoreLink::Reattaching(own) = &mut self.link else {
            return;
        };
        own.pacing = [0; 2];
        own.unchecked.clear();
        if own.is_linked() {
            own.output = PartsOutput::default();
            own.output.extend(vec![Vec::new()]);
            let pause = own.timeout * LAGGING_PAUSE_TIMEOUTS * u32::from(reason == LAGGING);
            // The core must get the end of this attempt first.
            own.stage = AttemptStage::Due(since_boot() + pause.max(own.timeout / 16));
        }
    }
}
