//! A worker's end of its trunks, one for each lead.
//!
//! A pass of its owner:
//! 1. It [passes](WorkerLink::follow_node) the state of its own node here. It gives the event loop all
//!    [notices](WorkerLink::next_notice), each behind the [news](WorkerLink::take_topology_news) of the topology.
//! 2. It reads the sockets. Without a [lease](WorkerLink::has_lease), it [asks](WorkerLink::ask) about the topology,
//!    and parses those bytes in the first pass in which it [may](WorkerLink::may_parse). A client whose bytes wait for
//!    that is not silent.
//! 3. It [submits](WorkerLink::submit) the commands, and sends the [frames](WorkerLink::take_frames).

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use broker::bytes::Undecodable;
use broker::command_batch::{AckMode, Command, CommandBatch, ConsumerOptions, PortableCommand};
use broker::event::{CommandAnswer, Event};
use broker::hand_off::HandOffEvent;
use broker::id::{Index, ReactorId, SessionId, Token};
use broker::refusal::Refusal;
use broker::shared_bytes::SharedBytes;
use broker::topology::{LoggedChange, Topology, TopologyFact};
use broker::workers::WorkerCommand;
use gateway::served::ServedEvents;

use crate::clients::{ClientOrder, ClientReport};
use crate::frame::{
    CoreFrame, CoreNews, Frame, FrameForm, Registration, Step, StepEvents, ToCore, ToWorker,
    VERSION, WorkerFrame,
};
use crate::hand_offs::HandOffStore;
use crate::journal::Journal;
use crate::sessions::SessionTable;
use crate::topology::{NodeTopology, UrgentNews, WorkerTopology};

/// For how many T a frame waits for the own node.
const LAGGING_TIMEOUTS: u32 = 2;
/// Acknowledgements get a barrier this often in T, or when so many are kept. Receipts wait as long.
const BARRIERS_PER_TIMEOUT: u32 = 10;
const KEPT_SETTLEMENTS_MAX: usize = 4096;
/// With this much unsent or uncommitted, nothing more is parsed. Under a small limit of memory, the owner stops reading
/// sooner: see [`WorkerLink::kept_bytes`].
const KEPT_BYTES_MAX: usize = 16 << 20;
/// The reports in one frame.
const REPORTS_MAX: usize = 1024;
/// The reason of an end that would soon happen again.
pub const LAGGING: &str = "this node is too far behind its leader";
const DAMAGED: &str = "the leader has sent a damaged frame";
/// For the end of a session whose front end wants no answer.
const OWN_TOKEN: Token = Token(u64::MAX);

pub enum LinkNotice {
    /// Sessions and consumers get their ids from this one, until the worker has ended.
    Registered(ReactorId),
    Events(ServedEvents),
    Order(ClientOrder),
    /// The owner must dismiss the session.
    InDoubt(SessionId),
    /// With the reason. The owner closes the trunk and all connections, and drops the event loop. The next trunk
    /// registers anew.
    Ended(&'static str),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LinkPhase {
    Apart,
    Greeted,
    Open,
    Draining,
    Drained,
}

pub struct WorkerLink {
    member: u64,
    /// T.
    timeout: Duration,
    /// How long the sessions wait for a lead.
    absence: Duration,
    is_confirmed: fn(Token) -> bool,
    /// The server stops, so all sessions are dismissed.
    is_stopping: bool,
    registration: Option<Registration>,
    phase: LinkPhase,
    /// When it was last open.
    open_until: Duration,
    /// With their times of arrival.
    arrived: VecDeque<(Duration, WorkerFrame)>,
    form: FrameForm,
    frames: Vec<CoreFrame>,
    notices: VecDeque<LinkNotice>,
    reports: Vec<ClientReport>,
    journal: Journal,
    sessions: SessionTable,
    hand_offs: HandOffStore,
    is_barrier_sent: bool,
    next_barrier: Duration,
    questions: Questions,
    topology: WorkerTopology,
}

/// The last question about the topology in each of its stages.
#[derive(Default)]
struct Questions {
    asked: u64,
    sent: u64,
    answered: u64,
}

impl WorkerLink {
    /// `timeout` is T, and the sessions wait for a lead for `absence`. All times are those of one steady clock.
    /// `is_confirmed` says whether a client learns the answer to the publish with a token. No two such publishes of a
    /// session have the same.
    pub fn new(
        member: u64,
        (timeout, absence): (Duration, Duration),
        is_confirmed: fn(Token) -> bool,
        node: NodeTopology,
    ) -> WorkerLink {
        WorkerLink {
            member,
            timeout,
            absence,
            is_confirmed,
            is_stopping: false,
            registration: None,
            phase: LinkPhase::Apart,
            open_until: Duration::ZERO,
            arrived: VecDeque::new(),
            form: FrameForm::Bytes,
            frames: Vec::new(),
            notices: VecDeque::new(),
            reports: Vec::new(),
            journal: Journal::default(),
            sessions: SessionTable::default(),
            hand_offs: HandOffStore::default(),
            is_barrier_sent: false,
            next_barrier: Duration::ZERO,
            questions: Questions::default(),
            topology: WorkerTopology::new(node, timeout),
        }
    }

    pub fn is_open(&self) -> bool {
        self.phase == LinkPhase::Open
    }

    /// There is a new trunk to a leader. An earlier one must be [lost](WorkerLink::lose_trunk). The core gets
    /// `reports` before it delivers anything.
    pub fn begin_trunk(&mut self, form: FrameForm, reports: Vec<ClientReport>) {
        assert_eq!(self.phase, LinkPhase::Apart, "a worker has one trunk");
        let hello = ToCore::Hello {
            version: VERSION,
            member: self.member,
            registration: self.registration,
        };
        self.form = form;
        self.frames.push(match form {
            FrameForm::Bytes => Frame::Bytes(hello.encode()),
            FrameForm::Values => Frame::Value(Box::new(hello)),
        });
        self.reports = reports;
        self.send_reports();
        if self.registration.is_some() {
            let table = self.hand_offs.begin_lead();
            self.send(table);
            let wanted = self.journal.wanted_queues();
            self.send(self.sessions.slices(wanted));
        }
        self.phase = LinkPhase::Greeted;
    }

    fn send(&mut self, frames: impl IntoIterator<Item = Vec<u8>>) {
        self.frames.extend(frames.into_iter().map(Frame::Bytes));
    }

    /// The trunk is closed, or another node leads.
    pub fn lose_trunk(&mut self, now: Duration) {
        self.enter(LinkPhase::Apart, now);
        self.arrived.clear();
        self.frames.clear();
        self.reports.clear();
        self.topology.lose_trunk();
        (self.is_barrier_sent, self.questions.sent) = (false, self.questions.answered);
        let doubted = self.journal.lose_lead(&mut self.sessions);
        (self.notices).extend(doubted.into_iter().map(LinkNotice::InDoubt));
    }

    fn enter(&mut self, phase: LinkPhase, now: Duration) {
        if std::mem::replace(&mut self.phase, phase) == LinkPhase::Open {
            self.open_until = now;
        }
    }

    pub fn receive(&mut self, frame: WorkerFrame, now: Duration) {
        if matches!(&frame, Frame::Bytes(it) if ToWorker::is_of_feed(it)) {
            self.topology.note_feed();
        }
        if !matches!(&frame, Frame::Bytes(it) if ToWorker::is_urgent(it)) {
            self.arrived.push_back((now, frame));
        } else if self.take_frame(frame, now).is_err() {
            self.end(DAMAGED);
        }
    }

    /// `changes` are those since the last snapshot of the worker's own node.
    pub fn follow_node(&mut self, node: NodeTopology, changes: &[LoggedChange]) {
        self.topology.copy.follow_node(node, changes);
    }

    pub fn topology(&self) -> &Topology {
        &self.topology.copy.topology
    }

    /// The facts since the last call, if the [topology](WorkerLink::topology) is new. The event loop must get both
    /// before the notice that was taken last.
    pub fn take_topology_news(&mut self) -> Option<Vec<Arc<TopologyFact>>> {
        self.topology.copy.take_news()
    }

    /// Only a worker with clients keeps a lease.
    pub fn set_has_clients(&mut self, has_clients: bool) {
        self.topology.has_clients = has_clients;
    }

    /// Whether input that was read before `now` needs no [question](WorkerLink::ask).
    pub fn has_lease(&self, now: Duration) -> bool {
        self.is_open() && self.topology.has_lease(now)
    }

    /// The arrival of the oldest frame that waits for a change of the topology.
    fn waits_since(&self) -> Option<Duration> {
        self.arrived.front().map(|(at, _)| *at)
    }

    /// It follows the commands so far, unless these wait for a lead. It ends with the trunk.
    pub fn report(&mut self, report: ClientReport) {
        if self.phase != LinkPhase::Apart {
            self.reports.push(report);
        }
    }

    fn send_reports(&mut self) {
        let mut reports = self.reports.drain(..).peekable();
        while reports.peek().is_some() {
            let slice = reports.by_ref().take(REPORTS_MAX).collect();
            self.frames.push(ToCore::Reports(slice).encode().into());
        }
    }

    /// Input was read. Returns the question that it must wait for.
    pub fn ask(&mut self) -> u64 {
        self.questions.asked += 1;
        self.questions.asked
    }

    /// Whether the topology has every change that was answered before that question, and there is room for commands.
    pub fn may_parse(&self, question: u64) -> bool {
        self.is_open() && question <= self.questions.answered && self.journal.bytes < KEPT_BYTES_MAX
    }

    /// The memory of the commands that are unsent or uncommitted.
    pub fn kept_bytes(&self) -> usize {
        self.journal.bytes
    }

    pub fn submit(&mut self, batch: CommandBatch) {
        for (session, mut command) in batch.into_portable() {
            let gives_up = match &mut command {
                // At the core, it would dismiss the sessions of all nodes.
                PortableCommand::Other(Command::DismissAll) => {
                    self.is_stopping = true;
                    continue;
                }
                PortableCommand::Other(Command::End { token }) => {
                    token.get_or_insert(OWN_TOKEN);
                    true
                }
                PortableCommand::Other(Command::Settle { outcome, .. }) => outcome.requeues(),
                PortableCommand::Other(Command::Detach { .. }) => true,
                // On a trunk, `Auto` has that meaning.
                PortableCommand::Other(
                    Command::Get { ack_mode, .. }
                    | Command::Attach {
                        options: ConsumerOptions { ack_mode, .. },
                        ..
                    },
                ) if *ack_mode == AckMode::OnSend => {
                    *ack_mode = AckMode::Auto;
                    false
                }
                _ => false,
            };
            if gives_up && self.is_stopping {
                (self.journal).add(session, PortableCommand::Other(Command::Dismiss));
            }
            if let PortableCommand::Other(command) = &command {
                let topology = &self.topology.copy.topology;
                (self.hand_offs).submitted(session, command, &mut self.journal, topology);
            }
            self.journal.add(session, command);
        }
    }

    /// When a pass is due, unless a frame arrives or the own node applies an entry.
    pub fn deadline(&self) -> Option<Duration> {
        let barrier = self.needs_barrier().then_some(self.next_barrier);
        let receipt = (self.hand_offs).receipt_deadline(self.timeout / BARRIERS_PER_TIMEOUT);
        let receipt = receipt.filter(|_| self.is_open());
        let request = self.topology.deadline(self.waits_since());
        let ends = [
            barrier,
            receipt,
            request,
            self.end_without_lead(),
            self.end_of_lag(),
        ];
        ends.into_iter().flatten().min()
    }

    fn end_without_lead(&self) -> Option<Duration> {
        let waits = self.registration.is_some() && !self.is_open();
        waits.then(|| self.open_until + self.absence)
    }

    fn end_of_lag(&self) -> Option<Duration> {
        Some(self.waits_since()? + LAGGING_TIMEOUTS * self.timeout)
    }

    pub fn next_notice(&mut self, now: Duration) -> Option<LinkNotice> {
        while self.notices.is_empty()
            && let known = self.topology.copy.through
            && let Some((_, frame)) = (self.arrived).pop_front_if(|(_, it)| it.changed() <= known)
        {
            if self.take_frame(frame, now).is_err() {
                self.end(DAMAGED);
            }
        }
        if self.notices.is_empty() {
            if self.end_of_lag().is_some_and(|at| at <= now) {
                self.end(LAGGING);
            } else if self.end_without_lead().is_some_and(|at| at <= now) {
                self.end("this node has no leader");
            }
        }
        self.notices.pop_front()
    }

    /// Gives up all sessions. [`LinkNotice::Ended`] follows.
    pub fn end(&mut self, reason: &'static str) {
        self.topology.lose_trunk();
        let (timeouts, node) = ((self.timeout, self.absence), self.topology.copy.snapshot());
        let new = WorkerLink::new(self.member, timeouts, self.is_confirmed, node);
        self.topology = std::mem::replace(self, new).topology;
        self.notices.push_back(LinkNotice::Ended(reason));
    }

    fn take_frame(&mut self, frame: WorkerFrame, now: Duration) -> Result<(), Undecodable> {
        let frame = match frame {
            Frame::Bytes(bytes) => Arc::new(bytes),
            Frame::Value(events) => {
                self.take_step(*events);
                return Ok(());
            }
        };
        let ToWorker { changed, news } = ToWorker::decode(&frame)?;
        match (news, self.phase) {
            (
                CoreNews::Open {
                    registration,
                    notes,
                },
                LinkPhase::Greeted,
            ) if self
                .registration
                .is_none_or(|it| it.worker == registration.worker) =>
            {
                match self.registration.replace(registration) {
                    None => self
                        .notices
                        .push_back(LinkNotice::Registered(registration.worker)),
                    Some(former) if former != registration => self.keep_only_publishers(),
                    Some(_) => {}
                }
                self.phase = LinkPhase::Open;
                let topology = &self.topology.copy.topology;
                let (events, records): (Vec<_>, Vec<_>) =
                    self.journal.resolve(&notes, topology).into_iter().unzip();
                let mut answers = ServedEvents::counted(events, Vec::new());
                answers.add_records(records.into_iter().flatten());
                self.pass_events(answers);
            }
            (
                CoreNews::Events {
                    step,
                    question,
                    committed,
                    events,
                    records,
                    output,
                },
                _,
            ) => {
                let mut events = ServedEvents::counted(events, output);
                events.add_records(records.into_iter().map(|(message, record)| {
                    let record = SharedBytes::within(frame.clone(), &record);
                    (message, record.expect("it is in its frame"))
                }));
                self.take_step(StepEvents {
                    changed,
                    step,
                    question,
                    committed,
                    events,
                });
            }
            (CoreNews::Order(order), _) => self.notices.push_back(LinkNotice::Order(order)),
            (CoreNews::Topology(news), _) => {
                self.topology.take_news(news)?;
            }
            (CoreNews::Urgent(news), _) => {
                // A large topology may take longer than a frame may wait.
                if matches!(news, UrgentNews::Slice { .. }) {
                    self.arrived.iter_mut().for_each(|(at, _)| *at = now);
                }
                self.topology
                    .take_urgent(news, self.registration.is_some())?;
            }
            (CoreNews::Repeat(numbers), LinkPhase::Greeted) => {
                let repeated = self.journal.repeat_hand_offs(&numbers);
                self.send(repeated);
            }
            (CoreNews::Drain, LinkPhase::Open) => self.enter(LinkPhase::Draining, now),
            (CoreNews::Continue, LinkPhase::Draining | LinkPhase::Drained) => {
                self.phase = LinkPhase::Open;
            }
            (CoreNews::Ended, _) => self.end("the cluster has given up this node's clients"),
            _ => return Err(Undecodable("order of frames")),
        }
        Ok(())
    }

    /// The lead has ended this worker for being late, and has registered it again. Its consumers, deliveries and
    /// exclusive queues are gone, so only the sessions that had none have missed nothing.
    fn keep_only_publishers(&mut self) {
        let mut doubted = self.sessions.take_receivers();
        self.journal.give_up(&mut doubted, self.own_session());
        self.hand_offs = HandOffStore::default();
        self.is_barrier_sent = false;
        self.notices
            .extend(doubted.into_iter().map(LinkNotice::InDoubt));
    }

    fn take_step(&mut self, news: StepEvents) {
        let (mut events, step) = (news.events, news.step);
        events.retain(|event| self.take_event(event, step));
        if self.phase != LinkPhase::Greeted {
            self.journal.committed(news.committed);
        }
        self.questions.answered = self.questions.answered.max(news.question);
        events.add_records(self.hand_offs.take_delivered());
        self.pass_events(events);
    }

    fn pass_events(&mut self, events: ServedEvents) {
        if !events.is_empty() {
            self.notices.push_back(LinkNotice::Events(events));
        }
    }

    /// Returns whether the front end gets it.
    fn take_event(&mut self, event: &mut Event, step: Step) -> bool {
        if let Some((session, news)) = event.session().zip(HandOffEvent::of(event)) {
            let context = (&mut self.journal, &self.topology.copy.topology);
            match self.hand_offs.take_event(session, news, context) {
                Some(ordinary) => *event = ordinary,
                None => return false,
            }
        }
        match event {
            Event::Stored { session, token, .. } | Event::Unroutable { session, token, .. } => {
                self.journal.answered(*session, *token);
            }
            Event::Deliver(delivery) => self.sessions.delivered(delivery),
            Event::Got {
                session,
                token,
                delivery,
                ..
            } => {
                let get = self.journal.answered(*session, *token);
                if let Some((get, delivery)) = get.zip(*delivery) {
                    self.sessions.hold(&delivery, get.ack_timeout_ms());
                }
            }
            Event::Done { session, token, .. } if Some(*session) == self.own_session() => {
                self.is_barrier_sent = false;
                self.journal.settled(token.0, &mut self.sessions);
                return false;
            }
            Event::Done {
                session,
                token,
                result,
            } => return self.take_answer(*session, *token, result, step),
            Event::ActiveChanged {
                session,
                consumer,
                is_active,
            } => {
                (self.sessions).activated(*session, *consumer, is_active.then_some(step));
                return false;
            }
            Event::Cancelled { session, consumer } => {
                // The last lead may have deleted the queue because this consumer has left.
                let is_expected = self.sessions.is_leaving(*session, *consumer);
                self.sessions.remove_consumer(*session, *consumer);
                return !is_expected;
            }
            Event::TimedOut {
                session,
                consumer,
                queue,
                positions,
                ..
            } => {
                self.sessions.forget(*session, *queue, positions);
                self.sessions.timed_out(*session, *consumer);
                if let Some(release) = HandOffStore::release_of(*queue, positions) {
                    self.journal.add(*session, PortableCommand::Other(release));
                }
            }
            _ => {}
        }
        true
    }

    fn take_answer(
        &mut self,
        session: SessionId,
        token: Token,
        result: &mut Result<CommandAnswer, Refusal>,
        step: Step,
    ) -> bool {
        let Some(request) = self.journal.answered(session, token) else {
            if result.is_err() && (self.is_confirmed)(token) {
                self.journal.refused(session, token);
            }
            return true;
        };
        let PortableCommand::Other(command) = request.command else {
            return true;
        };
        match (command, result) {
            (Command::Attach { consumer, .. }, Ok(answer)) => {
                let start = match std::mem::replace(answer, CommandAnswer::Done) {
                    CommandAnswer::Offset(start) => Some(start),
                    _ => None,
                };
                self.sessions.attached((session, consumer), start, step);
            }
            (Command::Attach { consumer, .. } | Command::Detach { consumer, .. }, _) => {
                self.sessions.remove_consumer(session, consumer);
            }
            (Command::Commit { .. }, Ok(_)) => {
                for (queue, positions) in request.settled {
                    self.sessions.forget(session, queue, positions.as_slice());
                    self.hand_offs.settled(queue, positions.as_slice());
                }
            }
            (Command::End { .. }, _) => {
                self.sessions.ended(session);
                self.journal.ended(session);
                return token != OWN_TOKEN;
            }
            _ => {}
        }
        true
    }

    /// It sends the barriers.
    fn own_session(&self) -> Option<SessionId> {
        (self.registration).map(|it| SessionId::new(0, it.worker, 0))
    }

    fn needs_barrier(&self) -> bool {
        self.is_open() && !self.is_barrier_sent && self.journal.kept_settlements() > 0
    }

    pub fn take_frames(&mut self, now: Duration) -> Vec<CoreFrame> {
        let changed = self.topology.copy.changed;
        let (waits_since, is_registered) = (self.waits_since(), self.registration.is_some());
        while let Some(request) = self.topology.next_request(waits_since, is_registered, now) {
            self.send([ToCore::Topology(request).encode()]);
        }
        if self.phase == LinkPhase::Draining && !self.journal.has_doubts() {
            self.phase = LinkPhase::Drained;
            self.send([ToCore::Drained.encode()]);
        }
        if self.needs_barrier()
            && (now >= self.next_barrier || self.journal.kept_settlements() > KEPT_SETTLEMENTS_MAX)
            && let Some(session) = self.own_session()
        {
            self.is_barrier_sent = true;
            self.next_barrier = now + self.timeout / BARRIERS_PER_TIMEOUT;
            let token = Token(self.journal.order);
            let barrier = WorkerCommand::Barrier { token }.into();
            self.journal.add(session, PortableCommand::Other(barrier));
        }
        let (has_commands, delay) = (
            !self.journal.unsent.is_empty(),
            self.timeout / BARRIERS_PER_TIMEOUT,
        );
        if let Some(session) = self.own_session().filter(|_| self.is_open())
            && let Some(receipt) = self.hand_offs.take_receipt(has_commands, delay, now)
        {
            self.journal.add(session, PortableCommand::Other(receipt));
        }
        while self.is_open()
            && (!self.journal.unsent.is_empty() || self.questions.sent < self.questions.asked)
        {
            self.send_commands(changed);
        }
        self.send_reports();
        std::mem::take(&mut self.frames)
    }

    fn send_commands(&mut self, changed: Index) {
        let next = self.journal.next_commands();
        self.questions.sent = self.questions.sent.max(self.questions.asked);
        let frame = ToCore::Commands {
            changed,
            question: self.questions.sent,
            numbered: next.numbered,
            answered: next.answered,
            commands: next.commands,
        };
        self.frames.push(match self.form {
            FrameForm::Bytes => Frame::Bytes(frame.encode()),
            FrameForm::Values => Frame::Value(Box::new(frame.clone())),
        });
        let ToCore::Commands { commands, .. } = frame else {
            unreachable!("it was made above");
        };
        let topology = &self.topology.copy.topology;
        for (session, command) in commands {
            if let PortableCommand::Other(command) = &command {
                self.sessions.sent(session, command);
                self.hand_offs.sent(command);
            }
            self.journal.sent(session, command, topology);
        }
    }
}
