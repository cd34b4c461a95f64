//! A scenario: the node, and what its clients know of it.

use std::collections::{BTreeMap, BTreeSet};

use broker::command_batch::{AckMode, Command, DeleteCondition};
use broker::event::CommandAnswer;
use broker::id::{ConsumerId, Durability, Millis, Position, QueueId, SessionId, Token};
use broker::refusal::Refusal;
use gateway::frontends::Frontends;

use super::counters::SimCounters;
use super::failure::{SimFailure, SimResult, ensure};
use super::judge::{HolderId, OffsetCommit, QueueJudge, ReceivedMessage, SenderId};
use super::node::{InjectedBug, SimNode, SimSetup};
use super::partitions::SimPartitions;
use super::queues::{PRIORITIZED, QUEUES, SimQueue, SimQueueIds};

const STEPS: u64 = 150;
/// A step of three members costs more.
const CLUSTER_STEPS: u64 = 100;
/// After this many failures in a row the scenario fails.
const FAILURES_MAX: usize = 12;
/// Session of the scenario itself.
pub(super) const SCENARIO_SESSION: SessionId = SessionId(1);
/// Number of client sessions.
pub(super) const SESSIONS: usize = 3;

/// Sends the messages that are in the log in the order of their numbers.
pub(super) const SENDER: SenderId = SenderId(0);
/// Removes messages that no session holds.
pub(super) const NOBODY: HolderId = HolderId(0);

/// A message in a queue.
pub(super) type SimMessageKey = (SimQueue, u64);

/// The session that holds a message, and its position.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct SimHolder {
    pub session: SessionId,
    pub queue: QueueId,
    pub position: Position,
    pub received: ReceivedMessage<SimQueue>,
}

/// What the judge does not know of a message in a queue.
#[derive(Clone, Debug)]
pub(super) struct SimCopy {
    pub persistent: bool,
    /// A counted release was sent.
    pub returning: bool,
    pub holder: Option<SimHolder>,
    /// Number of counted releases: minimum, maximum, and the minimum after a crash.
    pub attempts: (u32, u32, u32),
    pub expires: Option<Millis>,
    pub due: Option<Millis>,
    /// It came to its queue, and a crash does not delay it again.
    pub has_arrived: bool,
}

impl SimCopy {
    pub fn new(persistent: bool) -> SimCopy {
        SimCopy {
            persistent,
            returning: false,
            holder: None,
            attempts: (0, 0, 0),
            expires: None,
            due: None,
            has_arrived: false,
        }
    }
}

/// A pending request.
#[derive(Debug)]
pub(super) enum SimRequest {
    Stored {
        copies: Vec<SimMessageKey>,
        /// The partition, if it was sent to one.
        partition: Option<u32>,
        number: u64,
        /// The sequence number of its producer.
        sequence: Option<u64>,
    },
    /// The new messages of an append to the stream.
    Packed(Vec<u64>),
    Commit {
        /// The judge's group of its messages.
        group: usize,
        settled: Vec<(SimMessageKey, SimHolder)>,
    },
    /// When it is answered, all this is durable.
    Barrier {
        settled: Vec<SimMessageKey>,
        stored: Vec<SimMessageKey>,
        /// Numbers of counted releases.
        counted: Vec<(SimMessageKey, u32)>,
        offsets: Vec<OffsetCommit>,
    },
    Purge {
        keys: Vec<SimMessageKey>,
        is_exact: bool,
    },
    Delete {
        condition: DeleteCondition,
        /// Messages that were held by a client, and may return after the deletion.
        held: Vec<SimMessageKey>,
    },
    Forward(SimMessageKey),
    Attach,
    Detach(ConsumerId),
    Get {
        session: SessionId,
        mode: AckMode,
    },
    Read {
        session: SessionId,
        partition: u32,
        offset: u64,
        tag: Option<&'static str>,
    },
    /// The answer must contain this commit.
    Cursor(OffsetCommit),
    /// A request of the scenario itself.
    Scenario,
}

/// An attached consumer.
#[derive(Debug)]
pub(super) struct SimConsumer {
    pub session: SessionId,
    pub queue: QueueId,
    pub mode: AckMode,
    pub parity: Option<&'static str>,
    /// Number of messages that it may still receive.
    pub credit: u64,
    /// Of a consumer of the stream, if it is known.
    pub next_offset: Option<u64>,
}

pub(super) struct SimScenario {
    pub node: SimNode,
    pub counters: SimCounters,
    pub ids: SimQueueIds,
    pub queues: QueueJudge<SimQueue>,
    pub copies: BTreeMap<SimMessageKey, SimCopy>,
    pub partitions: SimPartitions,
    pub stream: Option<QueueId>,
    pub pending: BTreeMap<Token, SimRequest>,
    pub consumers: BTreeMap<ConsumerId, SimConsumer>,
    pub paused: BTreeSet<SessionId>,
    pub next_number: u64,
    pub next_consumer: u64,
    pub sessions: [SessionId; SESSIONS],
    pub last_session: u64,
    /// Of the producer with sequence numbers: the last one, and the unconfirmed messages.
    pub sequence: u64,
    pub unconfirmed: BTreeMap<u64, u64>,
    /// The temporary queue is being deleted.
    pub deleting: bool,
    /// Volatile messages may be lost since the last start.
    pub is_spill_damaged: bool,
    /// The state after a crash is being checked.
    pub recovering: bool,
    /// Probability in percent that the disk works in a step.
    disk_percent: u64,
    /// Whether partitions are used.
    pub appends: bool,
    /// Whether the plain queue recognises duplicates.
    pub deduplicates: bool,
}

impl SimScenario {
    pub fn run(setup: SimSetup, seed: u64, bug: InjectedBug) -> SimResult<SimScenario> {
        let steps = match setup {
            SimSetup::Single => STEPS,
            SimSetup::Cluster(_) => CLUSTER_STEPS,
        };
        SimScenario::run_steps(setup, seed, bug, steps, SimScenario::step)
    }

    pub fn run_steps(
        setup: SimSetup,
        seed: u64,
        bug: InjectedBug,
        steps: u64,
        step: fn(&mut SimScenario) -> SimResult,
    ) -> SimResult<SimScenario> {
        let mut node = SimNode::new(setup, seed, bug, |_| Frontends::default())?;
        let disk_percent = [15, 50, 90][node.rng.below(3) as usize];
        let appends = !seed.is_multiple_of(4);
        let mut scenario = SimScenario {
            node,
            counters: SimCounters::default(),
            ids: SimQueueIds::default(),
            queues: QueueJudge::default(),
            copies: BTreeMap::new(),
            partitions: SimPartitions::default(),
            stream: None,
            pending: BTreeMap::new(),
            consumers: BTreeMap::new(),
            paused: BTreeSet::new(),
            next_number: 1,
            next_consumer: 1,
            sessions: [2, 3, 4].map(SessionId),
            last_session: 4,
            sequence: 0,
            unconfirmed: BTreeMap::new(),
            deleting: false,
            is_spill_damaged: false,
            recovering: false,
            disk_percent,
            appends,
            deduplicates: match bug {
                // The scenario itself repeats messages.
                InjectedBug::RepeatingLeads => false,
                InjectedBug::StoredDuplicates => true,
                InjectedBug::NoBug
                | InjectedBug::IgnoredSyncs
                | InjectedBug::EarlyConfirms
                | InjectedBug::EarlyOmissions
                | InjectedBug::LostTransactions
                | InjectedBug::AppliesUncommitted
                | InjectedBug::CommitsAlone
                | InjectedBug::LossyLeads => seed % 2 == 1,
            },
        };
        if !seed.is_multiple_of(3) {
            scenario.queues.prioritized = PRIORITIZED.into();
        }
        if setup != SimSetup::Single {
            let logged = QUEUES.into_iter().filter(|it| SimScenario::is_durable(*it));
            scenario.queues.committed.extend(logged);
        }
        scenario.declare_queues()?;
        for _ in 0..steps {
            if let Err(stop) = step(&mut scenario) {
                scenario.handle_failure(stop)?;
            }
        }
        scenario.finish()?;
        scenario.node.report(&mut scenario.counters);
        Ok(scenario)
    }

    pub fn step(&mut self) -> SimResult {
        self.node.disturb();
        self.act();
        self.node.turn()?;
        self.check_events()?;
        if self.node.rng.below(100) < self.disk_percent {
            self.node.disk_works();
        }
        if self.node.once_in(20) {
            self.node.disk_idles();
        }
        self.node.turn()?;
        self.check_events()?;
        if self.ids.id(SimQueue::Temporary).is_none() && self.node.once_in(6) {
            self.declare_queues()?;
        }
        self.node.checkpoint_if_due();
        match self.node.rng.below(100) {
            0..4 => {
                self.counters.count("checkpoint");
                self.node.checkpoint();
            }
            4..7 => return self.crash(),
            7 => {
                self.counters.count("orderly stop");
                self.node.finish_checkpoint()?;
                self.check_events()?;
                let is_closed = self.node.close()?;
                self.forget_volatile_state();
                match is_closed {
                    true => self.queues.stopped()?,
                    false => self.queues.crashed(),
                }
                return self.check_recovery();
            }
            8..11 => self.node.cut_power_soon(),
            11 => self.node.fail_sync_soon(),
            12..14 => self.node.fill_disk(),
            14..20 => self.node.free_disk(),
            // After a failed write nothing becomes durable any more, so that no lead can begin.
            20..24 if !self.node.may_fail() => return self.change_lead(),
            24..26 if self.node.damage_spilled() => {
                self.counters.count("damaged spill");
                self.is_spill_damaged = true;
            }
            _ => {}
        }
        Ok(())
    }

    /// For the clients, a change of the lead is a crash that has lost nothing.
    fn change_lead(&mut self) -> SimResult {
        self.counters.count("change of the lead");
        // Log entries that are not durable yet are what a change could lose.
        self.act();
        self.node.turn()?;
        self.check_events()?;
        self.forget_volatile_state();
        if self.node.has_undecided_commands() {
            self.queues.crashed();
        } else {
            self.queues.all_stored();
            self.queues.lead_changed()?;
            self.partitions.judge.all_stored();
        }
        self.node.change_lead()?;
        if self.node.bug == InjectedBug::RepeatingLeads {
            self.store_again();
        }
        self.check_recovery()
    }

    fn crash(&mut self) -> SimResult {
        if self.node.has_compacted() {
            self.counters.count("compacted");
        }
        self.counters.count("crash");
        if self.node.files().iter().any(|name| name.ends_with(".cold")) {
            self.counters.count("crash with a compacted segment");
        }
        self.forget_volatile_state();
        self.queues.crashed();
        self.node.crash()?;
        self.check_recovery()
    }

    /// Restarts after an expected failure. Everything else is a violation.
    fn handle_failure(&mut self, mut stop: SimFailure) -> SimResult {
        for failure in 1..=FAILURES_MAX {
            self.node.excuse(stop)?;
            self.counters.count("fault");
            // Each start uses another segment, so on a full disk no start would succeed in the end.
            if self.node.once_in(3) || failure > FAILURES_MAX / 2 {
                self.node.free_disk();
            }
            // Events before the failure are valid.
            if std::mem::take(&mut self.recovering) {
                self.node.events.clear();
            }
            self.check_events()?;
            match self.crash() {
                Ok(()) => return Ok(()),
                Err(next) => stop = next,
            }
        }
        Err(SimFailure::Violation("it never starts again".into()))
    }

    /// Sends one command and waits until everything is durable.
    pub fn request(
        &mut self,
        command: impl FnOnce(Token) -> Command,
    ) -> SimResult<Result<CommandAnswer, Refusal>> {
        let token = self.node.token();
        self.node.batch().push(SCENARIO_SESSION, command(token));
        self.pending.insert(token, SimRequest::Scenario);
        self.node.run_until_idle()?;
        let mut answer = None;
        let seen = std::mem::take(&mut self.node.events);
        for seen in seen {
            match seen.event {
                broker::event::Event::Done {
                    token: of, result, ..
                } if of == token => {
                    self.pending.remove(&token);
                    answer = Some(result);
                }
                _ => self.check_event(seen)?,
            }
        }
        answer.ok_or_else(|| SimFailure::Violation("a question has no answer".into()))
    }

    /// Whether messages of this queue may be lost at any time.
    pub fn may_be_damaged(&self, queue: SimQueue) -> bool {
        self.is_spill_damaged && !SimScenario::is_durable(queue)
    }

    /// Whether messages of this queue survive the process.
    pub fn is_durable(queue: SimQueue) -> bool {
        queue.durability() == Durability::Durable
    }

    pub fn check_events(&mut self) -> SimResult {
        for seen in std::mem::take(&mut self.node.events) {
            self.check_event(seen)?;
        }
        Ok(())
    }

    /// Ends all sessions, then consumes and settles everything. Nothing may be left.
    fn finish(&mut self) -> SimResult {
        let trouble = self.node.disable_faults();
        let idled = self.node.run_until_idle();
        if let Err(violation @ SimFailure::Violation(_)) = idled {
            return Err(violation);
        }
        self.check_events()?;
        if trouble || idled.is_err() {
            self.crash()?;
        }
        // A paused session gets no messages, so its reads wait.
        for session in std::mem::take(&mut self.paused) {
            self.node.batch().push(session, Command::Resume);
        }
        for _ in 0..8 {
            self.node.now = self.node.now.plus(4_000);
            self.node.run_until_idle()?;
            self.check_events()?;
        }
        ensure(self.pending.is_empty(), || {
            format!("unanswered: {:?}", self.pending)
        })?;
        self.end_sessions();
        self.drain()?;
        self.check_end()?;
        self.read_everything()?;
        if self.node.has_read_back() {
            self.counters.count("read back");
        }
        if self.node.has_read_slowly {
            self.counters.count("slow read");
        }
        if self.node.has_pages() {
            self.counters.count("page written");
        }
        if !self.appends {
            self.check_files()?;
        }
        self.crash()?;
        self.check_end()
    }

    /// Checks that unneeded segments are deleted.
    fn check_files(&mut self) -> SimResult {
        for _ in 0..12 {
            self.node.now = self.node.now.plus(250);
            self.node.checkpoint_if_due();
            self.node.run_until_idle()?;
        }
        let names = self.node.files();
        let logs = names.iter().filter(|name| name.ends_with(".log")).count();
        // A member keeps up to 512 KB for the others.
        let logs_max = if self.node.is_cluster() { 8 + 32 } else { 8 };
        ensure(logs <= logs_max, || {
            format!("nothing is left, but {names:?}")
        })
    }
}
