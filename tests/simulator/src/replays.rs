//! The history of a queue and its replays, across crashes, changes of the lead, checkpoints and compaction, on one
//! node and on three.
//!
//! The copies are read only at the end. The rules:
//! - Every confirmed message ends in the history, once and undamaged.
//! - A replay that was confirmed, and not cancelled, stores exactly its part of the history, in order.
//! - A cancelled replay has stored a beginning of that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, DeliveryOutcome, Destination, Exclusivity,
    IfDeleted, Positions, PublishCommand, StreamStart,
};
use broker::event::{CommandAnswer, Event};
use broker::id::{
    ConsumerId, Durability, Millis, NamespaceId, Position, QueueId, SessionId, Token,
};
use broker::queue_history::{HistoryRead, QueueHistoryCommand, ReplayEnd, ReplayOrder};
use broker::record::{Envelope, Language, Record};
use broker::topology::{QueueSpec, TopologyChange};
use gateway::frontends::Frontends;

use super::cluster::ALL_DATA;
use super::counters::SimCounters;
use super::failure::{SimFailure, SimResult, ensure};
use super::node::{InjectedBug, SimNode, SimSetup};
use super::run_all;

const STEPS: u64 = 100;
const RESTARTS_MAX: usize = 12;
const SESSION: SessionId = SessionId(1);
const SOURCE: &str = "orders";
const TARGET: &str = "copies";
/// Its messages are acknowledged and not kept, so that the log needs compaction.
const FILLER: &str = "filler";

struct ReplayScenario {
    node: SimNode,
    counters: SimCounters,
    sent: u64,
    /// The number of each message without a confirmation.
    pending: BTreeMap<Token, u64>,
    confirmed: BTreeSet<u64>,
    is_attached: bool,
    confirmed_replays: BTreeSet<u64>,
    /// The messages that were read from the history, and where the next read begins.
    history: Vec<u64>,
    read_from: Position,
    /// The messages that were read from the target, by replay.
    copies: BTreeMap<u64, Vec<u64>>,
}

fn body_of(number: u64) -> String {
    format!("{number} {}", "x".repeat(number as usize % 200))
}

fn number_in(record: &Record<'_>) -> SimResult<u64> {
    let text = String::from_utf8_lossy(record.native);
    let number = text.split(' ').next().and_then(|it| it.parse().ok());
    let number = number.filter(|number| body_of(*number) == text);
    Ok(number.ok_or_else(|| format!("a damaged message: {text}"))?)
}

impl ReplayScenario {
    fn run(setup: SimSetup, seed: u64, bug: InjectedBug) -> SimResult<SimCounters> {
        let mut scenario = ReplayScenario {
            node: SimNode::new(setup, seed, bug, |_| Frontends::default())?,
            counters: SimCounters::default(),
            sent: 0,
            pending: BTreeMap::new(),
            confirmed: BTreeSet::new(),
            is_attached: false,
            confirmed_replays: BTreeSet::new(),
            history: Vec::new(),
            read_from: Position(0),
            copies: BTreeMap::new(),
        };
        for _ in 0..STEPS {
            if let Err(failure) = scenario.step() {
                scenario.restart_after(failure)?;
            }
        }
        scenario.finish()?;
        scenario.node.report(&mut scenario.counters);
        Ok(scenario.counters)
    }

    fn step(&mut self) -> SimResult {
        self.node.disturb();
        if let Some([source, target, filler]) = self.declared() {
            self.consume(source, filler);
            match self.node.rng.below(12) {
                0..4 => self.publish(source, true),
                4..6 => self.publish(filler, false),
                6..8 => self.start_replay(source, target),
                8 if self.node.once_in(3) => self.cancel_replay(),
                _ => self.node.now = self.node.now.plus(self.node.rng.below(400)),
            }
        }
        for _ in 0..4 {
            self.node.turn()?;
            self.check_events()?;
            if !self.node.once_in(3) {
                self.node.disk_works();
            }
        }
        self.node.checkpoint_if_due();
        match self.node.rng.below(100) {
            0..10 => self.node.checkpoint(),
            10..14 => {
                self.end_session("crash");
                self.node.crash()?;
            }
            14..16 => self.node.cut_power_soon(),
            16 => self.node.fail_sync_soon(),
            17 => self.node.fill_disk(),
            18..30 => self.node.free_disk(),
            30..34 if !self.node.may_fail() => {
                self.end_session("change of the lead");
                self.node.change_lead()?;
            }
            _ => {}
        }
        Ok(())
    }

    fn end_session(&mut self, why: &'static str) {
        self.counters.count(why);
        let mut replays = self.node.engine().node().queue_replays();
        if replays.any(|(replay, _)| replay.end.is_none() && replay.progress.sent > 0) {
            drop(replays);
            self.counters.count("interrupted replay");
        }
        self.pending.clear();
        self.is_attached = false;
    }

    fn restart_after(&mut self, mut failure: SimFailure) -> SimResult {
        for _ in 0..RESTARTS_MAX {
            self.node.excuse(failure)?;
            self.check_events()?;
            self.pending.clear();
            self.is_attached = false;
            self.node.free_disk();
            match self.node.crash() {
                Ok(()) => return Ok(()),
                Err(next) => failure = next,
            }
        }
        Err(SimFailure::Violation("it never starts again".into()))
    }

    /// Declares the queues if one is missing.
    fn declared(&mut self) -> Option<[QueueId; 3]> {
        let names = [SOURCE, TARGET, FILLER];
        let scope = self.node.engine().topology().scope(NamespaceId::DEFAULT);
        if let [Some(source), Some(target), Some(filler)] = names.map(|name| scope.queue(name)) {
            return Some([source.id, target.id, filler.id]);
        }
        for name in names {
            let mut spec = QueueSpec::new(name, Durability::Durable);
            spec.options.history_ms = (name == SOURCE).then_some(1 << 40);
            let (token, change) = (self.node.token(), TopologyChange::DeclareQueue(spec));
            let declare = Command::change(token, NamespaceId::DEFAULT, change);
            self.node.batch().push(SESSION, declare);
        }
        None
    }

    fn consume(&mut self, source: QueueId, filler: QueueId) {
        if !std::mem::replace(&mut self.is_attached, true) {
            self.attach(ConsumerId(1), source, AckMode::Manual);
            self.attach(ConsumerId(2), filler, AckMode::Auto);
        }
    }

    fn attach(&mut self, consumer: ConsumerId, queue: QueueId, ack_mode: AckMode) {
        let attach = Command::Attach {
            token: self.node.token(),
            consumer,
            queue,
            options: ConsumerOptions {
                ack_mode,
                exclusivity: Exclusivity::Shared,
                priority: 0,
                filter: None,
                credit: Credit::Unlimited,
                start: StreamStart::Next,
                ack_timeout_ms: None,
            },
        };
        self.node.batch().push(SESSION, attach);
    }

    fn publish(&mut self, queue: QueueId, is_checked: bool) {
        let most = if self.node.once_in(8) { 300 } else { 20 };
        for _ in 0..=self.node.rng.below(most) {
            let token = is_checked.then(|| self.node.token());
            let publish = PublishCommand {
                token,
                envelope: &Envelope {
                    persistent: true,
                    ..Envelope::new(Language(0), "", "", self.node.now)
                },
                destinations: &[Destination::Queue(queue)],
                tag_hash: 0,
                producer: None,
                if_deleted: IfDeleted::Notify,
            };
            let body = body_of(self.sent);
            (self.node.batch()).publish(SESSION, publish, &[body.as_bytes()]);
            self.pending.extend(token.map(|token| (token, self.sent)));
            self.sent += 1;
        }
    }

    fn ask(&mut self, command: QueueHistoryCommand) {
        let command = command.with_token(self.node.token());
        self.node.batch().push(SESSION, command);
    }

    fn start_replay(&mut self, source: QueueId, target: QueueId) {
        let report = self.node.engine().node().queue_report(source);
        let kept = report.and_then(|it| it.history).map_or(0, |it| it.messages);
        let start = self.node.rng.below(kept + 1);
        let order = ReplayOrder {
            source,
            positions: Position(start)..Position(kept.min(start + 150)),
            filter: None,
            target,
            rate: [0, 30, 300][self.node.rng.below(3) as usize],
            user: Arc::default(),
            description: Arc::default(),
        };
        self.ask(QueueHistoryCommand::StartReplay(Arc::new(order)));
    }

    fn cancel_replay(&mut self) {
        let last = self.confirmed_replays.last().copied();
        self.ask(QueueHistoryCommand::CancelReplay(last.unwrap_or(1)));
    }

    fn check_events(&mut self) -> SimResult {
        for seen in std::mem::take(&mut self.node.events) {
            let records = seen.records.iter();
            let mut records = records.map(|bytes| Record::decode(bytes).expect("a record"));
            match seen.event {
                Event::Stored { token, .. } => self.confirmed.extend(self.pending.remove(&token)),
                Event::Done {
                    result: Ok(CommandAnswer::Replay(number)),
                    ..
                } => _ = self.confirmed_replays.insert(number),
                Event::Done {
                    result: Ok(CommandAnswer::History(page)),
                    ..
                } => {
                    for (settled, record) in page.messages.iter().zip(records) {
                        self.history.push(number_in(&record)?);
                        self.read_from = settled.position.next();
                    }
                }
                Event::Deliver(delivery) if delivery.consumer == ConsumerId(1) => {
                    let settle = Command::Settle {
                        queue: delivery.queue,
                        positions: Positions::One(delivery.position),
                        outcome: DeliveryOutcome::Accept,
                    };
                    if self.is_attached {
                        self.node.batch().push(SESSION, settle);
                    }
                }
                Event::Deliver(delivery) if delivery.consumer == ConsumerId(3) => {
                    let record = records.next().expect("a delivery has one");
                    let replay = record.envelope.replay.expect("a copy").number;
                    (self.copies.entry(replay).or_default()).push(number_in(&record)?);
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn pass(&mut self, ms: u64) -> SimResult {
        self.node.now = self.node.now.plus(ms);
        self.node.run_until_idle()?;
        self.check_events()
    }

    fn finish(&mut self) -> SimResult {
        self.node.disable_faults();
        self.node.is_time_stopped = true;
        self.restart_after(SimFailure::LeadEnded)?;
        let declared = self.declared();
        let [source, target, filler] = declared.ok_or_else(|| "no queues".to_owned())?;
        self.consume(source, filler);
        for _ in 0..60 {
            self.pass(100)?;
        }
        self.attach(ConsumerId(3), target, AckMode::Auto);
        let mut read = None;
        while read.replace(self.read_from) != Some(self.read_from) {
            self.ask(QueueHistoryCommand::Read(HistoryRead {
                queue: source,
                settled: Millis(0)..Millis(u64::MAX),
                from: self.read_from,
                messages_max: 100,
            }));
            self.pass(0)?;
        }
        let kept = BTreeSet::from_iter(self.history.iter().copied());
        ensure(kept.len() == self.history.len(), || "kept twice".to_owned())?;
        let lost = self.confirmed.difference(&kept).next();
        ensure(lost.is_none(), || format!("{lost:?} is not in the history"))?;
        self.check_replays()
    }

    fn check_replays(&mut self) -> SimResult {
        for (replay, _) in self.node.engine().node().queue_replays() {
            let positions = &replay.order.positions;
            let expected = &self.history[positions.start.0 as usize..positions.end.0 as usize];
            let stored = self.copies.remove(&replay.number).unwrap_or_default();
            let is_right = match replay.end {
                Some((ReplayEnd::Finished, _)) => stored == expected,
                Some((ReplayEnd::Cancelled, _)) => expected.starts_with(&stored),
                Some((ReplayEnd::HistoryDeleted | ReplayEnd::TargetDeleted, _)) | None => false,
            };
            let is_counted = replay.progress.sent == stored.len() as u64;
            ensure(is_right && is_counted, || {
                format!("{replay:?} has stored {stored:?} of {expected:?}")
            })?;
            self.confirmed_replays.remove(&replay.number);
        }
        let (lost, strays) = (&self.confirmed_replays, &self.copies);
        ensure(lost.is_empty() && strays.is_empty(), || {
            format!("lost replays: {lost:?}; copies of no replay: {strays:?}")
        })
    }
}

/// Every third seed has a cluster.
#[test]
fn random_scenarios() {
    let expected = ["change of the lead", "crash", "interrupted replay", "lead"];
    run_all(0..12, &expected, "replays", |seed| {
        let setup = match seed % 3 {
            0 => SimSetup::Cluster(ALL_DATA),
            _ => SimSetup::Single,
        };
        ReplayScenario::run(setup, seed, InjectedBug::NoBug)
            .map_err(|failure| format!("seed {seed}: {failure}"))
    });
}
