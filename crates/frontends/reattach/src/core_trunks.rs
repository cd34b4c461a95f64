//! The leader's end of the trunks of one lead.
//!
//! A step of its owner executes the [next batch](CoreTrunks::next_batch), or an empty one, and
//! [passes](CoreTrunks::pass) the events here. After the steps of a turn, it [keeps](CoreTrunks::keep_topology) the
//! workers' topologies. It sends the [frames](CoreTrunks::take_frames) only with the lease. No other client
//! is served until this [is open](CoreTrunks::is_open).

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use broker::bytes::Undecodable;
use broker::command_batch::{Command, CommandBatch, PortableCommand};
use broker::event::{Event, Records};
use broker::hand_off::{HandOffCommand, HandOffEvent, RepeatedHandOff};
use broker::id::{Index, QueueId, ReactorId, SessionId, Token};
use broker::node::Node;
use broker::record::Record;
use broker::workers::{PublishNotes, PublishNumbers, Unstored, WorkerCommand};
use gateway::served::{ServedEvents, output_of};

use crate::clients::{ClientOrder, ClientReport};
use crate::frame::{
    CoreFrame, CoreNews, Frame, FrameForm, KnownConsumer, Registration, Step, StepEvents, ToCore,
    ToWorker, VERSION, WorkerFrame,
};
use crate::topology::{GrantedLease, TopologyFeed};

/// A worker must greet a new lead, and be drained, within this part of T.
const PATIENCE_DIVISOR: u32 = 3;
/// Its sessions must have arrived within this many T.
const REATTACHING_TIMEOUTS: u32 = 2;
/// The consumers that one batch restores.
const RESTORED_MAX: usize = 256;
/// The list of a worker's events grows from here.
const PREPARED_EVENTS_MAX: usize = 128;
/// A registration has the id of its worker as its token.
const RESUME: Token = Token(0);

/// The owner uses each number once in a lead.
pub type TrunkId = u64;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
enum TrunkStage {
    #[default]
    New,
    Registering,
    Reattaching,
    /// For the other workers.
    Waiting,
    Open,
    Draining,
    Drained,
    Ended,
}

#[derive(Default)]
struct Trunk {
    stage: TrunkStage,
    member: u64,
    worker: Option<ReactorId>,
    form: FrameForm,
    arrived: VecDeque<CoreFrame>,
    frames: Vec<WorkerFrame>,
    question: u64,
    /// The question and the committed publish that the worker was last told of.
    told: (u64, u64),
    damage: Option<Undecodable>,
    /// It was asked to repeat hand-offs, and has not sent the last.
    owes_hand_offs: bool,
    /// The notes of the ended registration of a late worker. Its tables are ignored.
    former_notes: Option<PublishNotes>,
    /// Only for a worker of another member.
    feed: Option<TopologyFeed>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum LeadStage {
    Gathering,
    Restoring,
    Resuming,
    Open,
    /// Until this time.
    Draining(Duration),
}

pub struct CoreTrunks {
    /// For the commands about workers.
    session: SessionId,
    /// T.
    timeout: Duration,
    began: Duration,
    /// Until then, a late worker may register again.
    end_of_absence: Duration,
    step: Step,
    stage: LeadStage,
    trunks: BTreeMap<TrunkId, Trunk>,
    /// The trunk whose frame was taken last.
    last_taken: TrunkId,
    /// The workers that have not greeted this lead, with their members.
    awaited: BTreeMap<ReactorId, u64>,
    /// The workers that were ended because they had not, with their members.
    late: BTreeMap<ReactorId, u64>,
    /// Their ids are taken, and not in the node's table yet.
    registering: BTreeSet<ReactorId>,
    /// While they are restored, the next one is the last.
    consumers: Vec<KnownConsumer>,
    wanted: BTreeMap<ReactorId, Vec<QueueId>>,
    /// They wait for the tables of all receivers.
    repeated: Vec<(ReactorId, RepeatedHandOff)>,
    commands: Vec<WorkerCommand>,
    reports: Vec<(TrunkId, ClientReport)>,
    /// The last change of the topology, as of the last step.
    changed: Index,
}

impl Trunk {
    fn send(&mut self, changed: Index, news: CoreNews<'_>) {
        self.frames.push(ToWorker { changed, news }.encode().into());
    }

    /// Returns the output that the events will cause.
    fn send_events(
        &mut self,
        (changed, step): (Index, Step),
        events: Vec<Event>,
        records: &dyn Records,
    ) -> Vec<(SessionId, usize)> {
        let (question, committed) = self.told;
        let session_of = |event: &Event| event.session().expect("it was taken for its session");
        if self.form == FrameForm::Values {
            let mut served = ServedEvents::with_space(events.len());
            for event in events {
                let session = session_of(&event);
                if let Some(bytes) = handed_off_bytes(&event) {
                    served.expect_output(session, bytes);
                }
                served.push(session, event, records);
            }
            let output = served.expected_output().to_vec();
            self.frames.push(Frame::Value(Box::new(StepEvents {
                changed,
                step,
                question,
                committed,
                events: served,
            })));
            return output;
        }
        let (mut named, mut output) = (Vec::new(), Vec::new());
        for event in &events {
            let session = session_of(event);
            let bytes = match (handed_off_bytes(event), output_of(session, event, records)) {
                (Some(bytes), _) => bytes,
                (None, Some((message, record, bytes))) => {
                    named.push((message, Cow::from(record)));
                    bytes
                }
                (None, None) => continue,
            };
            match output.last_mut() {
                Some((last, sum)) if *last == session => *sum += bytes,
                Some(_) | None => output.push((session, bytes)),
            }
        }
        named.sort_unstable_by_key(|(message, _)| *message);
        named.dedup_by_key(|(message, _)| *message);
        let news = CoreNews::Events {
            step,
            question,
            committed,
            events,
            records: named,
            output: output.clone(),
        };
        self.send(changed, news);
        output
    }

    fn take_urgent(&mut self, frame: &[u8]) -> Result<(), Undecodable> {
        match (ToCore::decode(frame)?, &mut self.feed) {
            (ToCore::Topology(request), Some(feed)) => feed.take_request(request),
            _ => Err(Undecodable("order of frames")),
        }
    }
}

/// The size of a hand-off that the event delivers. The worker has its record.
fn handed_off_bytes(event: &Event) -> Option<usize> {
    match HandOffEvent::of(event)? {
        HandOffEvent::Delivery { copy, .. } => Some(copy.record_bytes as usize),
        _ => None,
    }
}

fn push_hand_off(batch: &mut CommandBatch, worker: ReactorId, command: HandOffCommand) {
    let command = Command::from(WorkerCommand::HandOff(command));
    batch.push(SessionId::new(0, worker, 0), command);
}

fn repeated(number: u64, publish: PortableCommand<'_>) -> Result<RepeatedHandOff, Undecodable> {
    match publish {
        PortableCommand::Publish {
            token,
            logged: Some(copy),
            volatile: None,
        } if Record::decode(&copy.record).is_ok() => Ok(RepeatedHandOff {
            number,
            is_awaited: token.is_some(),
            head: copy.head,
            record: copy.record[..].into(),
        }),
        _ => Err(Undecodable("publish")),
    }
}

impl CoreTrunks {
    /// For a lead that [admits](Node::admit_workers) workers, before its first client. `session` belongs to no worker,
    /// `timeout` is T, and the publishers of a late worker can come back for `absence`.
    pub fn new(
        node: &Node,
        session: SessionId,
        (timeout, absence): (Duration, Duration),
        now: Duration,
    ) -> CoreTrunks {
        let living = node.workers().iter().filter(|(_, it)| !it.is_ended);
        CoreTrunks {
            session,
            timeout,
            began: now,
            end_of_absence: now + absence,
            late: BTreeMap::new(),
            step: Step {
                lead: node.applied(),
                number: 0,
            },
            stage: LeadStage::Gathering,
            trunks: BTreeMap::new(),
            last_taken: 0,
            awaited: living.map(|(id, it)| (*id, it.member)).collect(),
            registering: BTreeSet::new(),
            consumers: Vec::new(),
            wanted: BTreeMap::new(),
            repeated: Vec::new(),
            commands: Vec::new(),
            reports: Vec::new(),
            changed: node.last_change(),
        }
    }

    pub fn is_open(&self) -> bool {
        matches!(self.stage, LeadStage::Open | LeadStage::Draining(_))
    }

    pub fn receive(&mut self, id: TrunkId, frame: CoreFrame) {
        let trunk = self.trunks.entry(id).or_default();
        if trunk.stage == TrunkStage::Ended {
            return;
        }
        match &frame {
            Frame::Bytes(bytes) if ToCore::is_urgent(bytes) => {
                if let Err(damage) = trunk.take_urgent(bytes) {
                    trunk.damage = Some(damage);
                    self.end_trunk(id);
                }
            }
            Frame::Bytes(_) => trunk.arrived.push_back(frame),
            Frame::Value(_) => {
                trunk.form = FrameForm::Values;
                trunk.arrived.push_back(frame);
            }
        }
    }

    /// Feeds the workers of other members than `own_member`, and grants and ends their [leases](crate::topology).
    /// `is_distant` tells whether a member is at another site. Returns whether the node must
    /// [hold](Node::hold_changes) its changes from now on.
    #[must_use]
    pub fn keep_topology(
        &mut self,
        node: &Node,
        own_member: u64,
        is_distant: impl Fn(u64) -> bool,
        now: Duration,
    ) -> bool {
        let mut is_holding = false;
        for trunk in self.trunks.values_mut() {
            let is_open = trunk.stage == TrunkStage::Open;
            if is_open && trunk.feed.is_none() && trunk.member != own_member {
                let distant = trunk.worker.filter(|_| is_distant(trunk.member));
                self.commands.extend(distant.map(WorkerCommand::Distant));
                let lease =
                    distant.map_or_else(GrantedLease::default, |_| GrantedLease::withheld());
                trunk.feed = Some(TopologyFeed::begin(node, lease, &mut trunk.frames));
            }
            if let Some(feed) = &mut trunk.feed {
                let may_grant = is_open && self.stage == LeadStage::Open;
                feed.keep(node, may_grant, (self.timeout, now), &mut trunk.frames);
                is_holding |= feed.is_leased();
            }
        }
        is_holding
    }

    pub fn take_frames(&mut self, id: TrunkId) -> Vec<WorkerFrame> {
        let trunk = self.trunks.get_mut(&id);
        trunk.map_or_else(Vec::new, |it| std::mem::take(&mut it.frames))
    }

    /// `None` before its hello, and after its end.
    pub fn worker(&self, id: TrunkId) -> Option<ReactorId> {
        self.trunks.get(&id)?.worker
    }

    /// Does nothing unless the trunk has a [worker](CoreTrunks::worker).
    pub fn order(&mut self, id: TrunkId, order: ClientOrder) {
        if let Some(trunk) = self.trunks.get_mut(&id).filter(|it| it.worker.is_some()) {
            trunk.send(self.changed, CoreNews::Order(order));
        }
    }

    /// Must follow each call of [`CoreTrunks::next_batch`]. They precede that batch.
    pub fn take_reports(&mut self) -> Vec<(TrunkId, ClientReport)> {
        std::mem::take(&mut self.reports)
    }

    /// The members whose workers this lead waits for.
    pub fn awaited_members(&self) -> Vec<u64> {
        self.awaited.values().copied().collect()
    }

    /// Whether [`CoreTrunks::next_batch`] has something to do before its deadline.
    pub fn has_work(&self, node: &Node) -> bool {
        let mut first = self.trunks.values().filter_map(|it| it.arrived.front());
        !self.commands.is_empty()
            || self.stage == LeadStage::Gathering && self.has_gathered()
            || self.stage == LeadStage::Restoring
            || first.any(|it| it.changed() <= node.applied())
    }

    fn has_gathered(&self) -> bool {
        self.awaited.is_empty() && !self.has(TrunkStage::Reattaching)
    }

    /// Why a trunk was ended, if that is the fault of its worker.
    pub fn damage(&self, id: TrunkId) -> Option<Undecodable> {
        self.trunks.get(&id)?.damage
    }

    /// The trunk is closed or silent. That ends its worker.
    pub fn lose_trunk(&mut self, id: TrunkId) {
        self.end_trunk(id);
        self.trunks.remove(&id);
    }

    /// The lead does not wait for the workers of a member that is gone or silent.
    pub fn lose_member(&mut self, member: u64) {
        for (worker, _) in self.awaited.extract_if(.., |_, it| *it == member) {
            self.late.insert(worker, member);
            self.commands.push(WorkerCommand::Keep(worker));
        }
    }

    /// Frees the ids of the late workers of these members.
    fn forget_late(&mut self, is_meant: impl Fn(u64) -> bool) {
        for (worker, _) in self.late.extract_if(.., |_, it| is_meant(*it)) {
            self.commands.push(WorkerCommand::End(worker));
        }
    }

    fn end_trunk(&mut self, id: TrunkId) {
        let Some(trunk) = self.trunks.get_mut(&id) else {
            return;
        };
        if std::mem::replace(&mut trunk.stage, TrunkStage::Ended) != TrunkStage::Ended {
            trunk.arrived.clear();
            trunk.feed = None;
            trunk.send(Index(0), CoreNews::Ended);
        }
        if let Some(worker) = trunk.worker.take() {
            (self.consumers).retain(|it| it.session.worker() != Some(worker));
            self.wanted.remove(&worker);
            self.repeated.retain(|(of, _)| *of != worker);
            self.commands.push(WorkerCommand::End(worker));
        }
    }

    /// Precedes a planned handover: the workers keep their next commands.
    pub fn drain(&mut self, now: Duration) {
        if self.stage == LeadStage::Open {
            self.stage = LeadStage::Draining(now + self.timeout / PATIENCE_DIVISOR);
            self.tell_all(&[TrunkStage::Open], TrunkStage::Draining, &CoreNews::Drain);
        }
    }

    /// Whether the handover may begin.
    pub fn is_drained(&self, now: Duration) -> bool {
        matches!(self.stage, LeadStage::Draining(end) if now >= end || !self.has(TrunkStage::Draining))
    }

    /// The handover cannot begin.
    pub fn end_drain(&mut self) {
        if matches!(self.stage, LeadStage::Draining(_)) {
            self.stage = LeadStage::Open;
            let told = [TrunkStage::Draining, TrunkStage::Drained];
            self.tell_all(&told, TrunkStage::Open, &CoreNews::Continue);
        }
    }

    fn tell_all(&mut self, stages: &[TrunkStage], next: TrunkStage, news: &CoreNews<'_>) {
        for trunk in (self.trunks.values_mut()).filter(|it| stages.contains(&it.stage)) {
            trunk.stage = next;
            trunk.send(Index(0), news.clone());
        }
    }

    fn has(&self, stage: TrunkStage) -> bool {
        self.trunks.values().any(|it| it.stage == stage)
    }

    /// When a step is due, unless a frame arrives or the node applies an entry.
    pub fn deadline(&self) -> Option<Duration> {
        let feeds = self.trunks.values().filter_map(|it| it.feed.as_ref());
        let leases = feeds.filter_map(TopologyFeed::deadline);
        let absence = (!self.late.is_empty()).then_some(self.end_of_absence);
        leases.chain(self.end_of_stage()).chain(absence).min()
    }

    fn end_of_stage(&self) -> Option<Duration> {
        match self.stage {
            LeadStage::Gathering if self.awaited.is_empty() => Some(self.end_of_reattaching()),
            LeadStage::Gathering => Some(self.end_of_greetings()),
            LeadStage::Draining(end) => Some(end),
            LeadStage::Restoring | LeadStage::Resuming | LeadStage::Open => None,
        }
    }

    fn end_of_greetings(&self) -> Duration {
        self.began + self.timeout / PATIENCE_DIVISOR
    }

    fn end_of_reattaching(&self) -> Duration {
        self.began + REATTACHING_TIMEOUTS * self.timeout
    }

    /// The trunks take turns, with one frame each.
    pub fn next_batch(&mut self, node: &Node, now: Duration) -> Option<CommandBatch> {
        if now >= self.end_of_absence {
            self.forget_late(|_| true);
        }
        while self.commands.is_empty()
            && let Some((id, frame)) = self.next_frame(node.applied())
        {
            let taken = match frame {
                Frame::Bytes(bytes) => {
                    ToCore::decode(&bytes).and_then(|it| self.take_frame(id, it, node))
                }
                Frame::Value(value) => self.take_frame(id, *value, node),
            };
            match taken {
                Ok(None) => {}
                Ok(batch) => return batch,
                Err(damage) => {
                    self.trunks.entry(id).or_default().damage = Some(damage);
                    self.end_trunk(id);
                }
            }
        }
        if self.stage == LeadStage::Gathering && self.commands.is_empty() {
            self.gather(now);
        }
        let mut batch = CommandBatch::default();
        for command in self.commands.drain(..) {
            batch.push(self.session, command.into());
        }
        if self.stage == LeadStage::Restoring {
            self.restore(&mut batch);
        }
        (!batch.is_empty()).then_some(batch)
    }

    fn next_frame(&mut self, applied: Index) -> Option<(TrunkId, CoreFrame)> {
        let is_ready = |frame: &CoreFrame| frame.changed() <= applied;
        let later = self.trunks.range(self.last_taken + 1..);
        let mut turns = later.chain(self.trunks.range(..=self.last_taken));
        let (&id, _) = turns.find(|(_, it)| it.arrived.front().is_some_and(is_ready))?;
        self.last_taken = id;
        Some((id, self.trunks.get_mut(&id)?.arrived.pop_front()?))
    }

    fn gather(&mut self, now: Duration) {
        if now >= self.end_of_greetings() {
            for member in self.awaited_members() {
                self.lose_member(member);
            }
        }
        if now >= self.end_of_reattaching() {
            let late = (self.trunks.iter()).filter(|(_, it)| it.stage == TrunkStage::Reattaching);
            for id in Vec::from_iter(late.map(|(id, _)| *id)) {
                self.end_trunk(id);
            }
        }
        if self.has_gathered() {
            // The first of a queue is its single active one, and a leaving one must not keep out its successor.
            self.consumers.sort_unstable_by_key(|it| {
                Reverse((
                    it.is_leaving,
                    Reverse(it.activated),
                    it.attached,
                    it.consumer,
                ))
            });
            self.stage = LeadStage::Restoring;
        }
    }

    fn restore(&mut self, batch: &mut CommandBatch) {
        let rest = self.consumers.len().saturating_sub(RESTORED_MAX);
        for known in self.consumers.drain(rest..).rev() {
            let reattach = WorkerCommand::Reattach {
                consumer: known.consumer,
                queue: known.queue,
                options: known.options,
            };
            batch.push(known.session, reattach.into());
        }
        if rest == 0 {
            self.stage = LeadStage::Resuming;
            for worker in self.trunks.values().filter_map(|it| it.worker) {
                push_hand_off(batch, worker, HandOffCommand::Resend);
            }
            for (worker, repeated) in std::mem::take(&mut self.repeated) {
                push_hand_off(batch, worker, HandOffCommand::Repeat(repeated));
            }
            let wanted = std::mem::take(&mut self.wanted).into_values().flatten();
            let (token, wanted) = (RESUME, wanted.collect());
            batch.push(self.session, WorkerCommand::Resume { token, wanted }.into());
        }
    }

    fn take_frame(
        &mut self,
        id: TrunkId,
        frame: ToCore<'_>,
        node: &Node,
    ) -> Result<Option<CommandBatch>, Undecodable> {
        use TrunkStage::{Drained, Draining, New, Open, Reattaching, Waiting};
        let trunk = self.trunks.entry(id).or_default();
        let require_own = |session: SessionId, worker| match session.worker() == Some(worker) {
            true => Ok(()),
            false => Err(Undecodable("session of another worker")),
        };
        match (frame, trunk.stage, trunk.worker) {
            (
                ToCore::Hello {
                    version: VERSION,
                    member,
                    registration,
                },
                New,
                _,
            ) => self.greet(id, member, registration, node),
            (ToCore::Hello { .. }, New, _) => return Err(Undecodable("version of the trunk")),
            (ToCore::Sessions { .. } | ToCore::HandOffs(_), ..) if trunk.former_notes.is_some() => {
            }
            (
                ToCore::Sessions {
                    consumers,
                    held,
                    wanted,
                    is_last,
                },
                Reattaching,
                Some(worker),
            ) => {
                (consumers.iter()).try_for_each(|it| require_own(it.session, worker))?;
                let mut batch = CommandBatch::default();
                for (session, held) in held {
                    require_own(session, worker)?;
                    batch.push(session, WorkerCommand::Hold(held).into());
                }
                if is_last && !trunk.owes_hand_offs {
                    trunk.stage = Waiting;
                }
                self.consumers.extend(consumers);
                self.wanted.entry(worker).or_default().extend(wanted);
                return Ok(Some(batch));
            }
            (
                ToCore::Commands {
                    question,
                    numbered,
                    answered,
                    commands,
                    ..
                },
                Open | Draining | Drained,
                Some(worker),
            ) => {
                (commands.iter()).try_for_each(|(it, _)| require_own(*it, worker))?;
                trunk.question = question;
                let mut batch = CommandBatch::of_worker(PublishNumbers {
                    worker,
                    last: numbered,
                    answered,
                });
                batch.extend_portable(commands)?;
                return Ok(Some(batch));
            }
            (ToCore::Reports(reports), _, Some(worker)) => {
                let member = trunk.member;
                for report in reports {
                    match &report {
                        ClientReport::Restarted => {
                            self.lose_member(member);
                            self.forget_late(|it| it == member);
                        }
                        ClientReport::Known(entry, _) => require_own(entry.session, worker)?,
                        _ => {}
                    }
                    self.reports.push((id, report));
                }
            }
            (ToCore::HandOffs(table), Reattaching, Some(worker)) => {
                let mut batch = CommandBatch::default();
                push_hand_off(&mut batch, worker, HandOffCommand::Restore(table));
                return Ok(Some(batch));
            }
            (ToCore::Repeated { publishes, is_last }, Reattaching, Some(worker))
                if trunk.owes_hand_offs =>
            {
                if is_last {
                    (trunk.stage, trunk.owes_hand_offs) = (Waiting, false);
                }
                for (number, publish) in publishes {
                    self.repeated.push((worker, repeated(number, publish)?));
                }
            }
            (ToCore::Drained, Draining, _) => trunk.stage = Drained,
            // The drain has ended meanwhile.
            (ToCore::Drained, Open | Drained, _) => {}
            _ => return Err(Undecodable("order of frames")),
        }
        Ok(None)
    }

    fn greet(&mut self, id: TrunkId, member: u64, known: Option<Registration>, node: &Node) {
        let mut former_notes = None;
        let admitted = match known {
            Some(Registration { worker, since }) => {
                let is_same = node.workers().get(&worker).map(|it| it.since) == Some(since);
                let is_awaited = is_same && self.awaited.remove(&worker).is_some();
                let notes = node.final_notes(worker).filter(|_| is_same);
                former_notes = notes
                    .filter(|_| self.late.remove(&worker).is_some())
                    .cloned();
                if former_notes.is_some() {
                    Some((worker, TrunkStage::Registering))
                } else {
                    is_awaited.then_some((worker, TrunkStage::Reattaching))
                }
            }
            None => ReactorId::of_workers()
                .find(|it| !node.workers().contains_key(it) && !self.registering.contains(it))
                .map(|worker| (worker, TrunkStage::Registering)),
        };
        let Some((worker, stage)) = admitted else {
            return self.end_trunk(id);
        };
        let trunk = self.trunks.entry(id).or_default();
        (trunk.member, trunk.worker, trunk.stage) = (member, Some(worker), stage);
        let notes = node.workers().get(&worker).map(|it| &it.notes.unstored);
        let noted = (notes.into_iter().flatten()).filter(|it| it.1 == Unstored::HandedOff);
        let numbers = Vec::from_iter(noted.map(|it| it.0));
        trunk.former_notes = former_notes;
        if !numbers.is_empty() && stage == TrunkStage::Reattaching {
            trunk.owes_hand_offs = true;
            trunk.send(Index(0), CoreNews::Repeat(numbers));
        }
        if stage == TrunkStage::Registering {
            self.registering.insert(worker);
            self.commands.push(WorkerCommand::Register {
                token: Token(worker.number()),
                worker,
                member,
            });
        }
    }

    /// Must follow each step of the node. Takes the events of the workers' sessions, and its own. Returns an estimate
    /// of the output that they will cause.
    pub fn pass(
        &mut self,
        node: &Node,
        events: &mut Vec<Event>,
        records: &dyn Records,
    ) -> Vec<(SessionId, usize)> {
        let (own, mut by_worker) = (self.session, BTreeMap::<ReactorId, Vec<Event>>::new());
        let count = events.len();
        let with_space = || Vec::with_capacity(count.min(PREPARED_EVENTS_MAX));
        let is_taken = |it: SessionId| it == own || it.worker().is_some();
        for event in events.extract_if(.., |it| it.session().is_some_and(is_taken)) {
            match (event.session().and_then(SessionId::worker), event) {
                (Some(worker), event) => {
                    (by_worker.entry(worker).or_insert_with(with_space)).push(event);
                }
                (None, Event::Done { token, .. }) => self.take_answer(token),
                (None, _) => {}
            }
        }
        self.step.number += 1;
        let (changed, mut all_output) = (node.last_change(), Vec::new());
        self.changed = changed;
        for trunk in self.trunks.values_mut() {
            if let Some(feed) = &mut trunk.feed {
                feed.follow_step(node, &mut trunk.frames);
            }
            let known = (trunk.worker).and_then(|it| node.workers().get_key_value(&it));
            let Some((&worker, known)) = known else {
                continue;
            };
            if trunk.stage == TrunkStage::Waiting && self.stage == LeadStage::Open {
                trunk.stage = TrunkStage::Open;
                let open = CoreNews::Open {
                    registration: Registration {
                        worker,
                        since: known.since,
                    },
                    notes: trunk.former_notes.as_ref().unwrap_or(&known.notes).clone(),
                };
                trunk.send(changed, open);
            }
            let events = by_worker.remove(&worker).unwrap_or_default();
            let (question, committed) = (trunk.question, known.notes.through);
            let told = std::mem::replace(&mut trunk.told, (question, committed));
            if !events.is_empty() || told != trunk.told {
                all_output.extend(trunk.send_events((changed, self.step), events, records));
            }
        }
        all_output
    }

    fn take_answer(&mut self, token: Token) {
        let Some(worker) = ReactorId::of_worker(token.0) else {
            self.stage = LeadStage::Open;
            return;
        };
        self.registering.remove(&worker);
        for trunk in (self.trunks.values_mut()).filter(|it| it.worker == Some(worker)) {
            trunk.stage = TrunkStage::Waiting;
        }
    }
}
