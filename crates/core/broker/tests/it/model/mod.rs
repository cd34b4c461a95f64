//! Random commands, compared with a model that knows nothing about pages, cursors and log entries.
//! It tracks which messages are confirmed, settled durably or delivered.

mod checks;
mod history;
mod keys;

use std::collections::{BTreeMap, BTreeSet};

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, DeliveryOutcome, Destination, Exclusivity,
    Positions, StreamStart,
};
use broker::id::{ConsumerId, Millis, NamespaceId, Position, QueueId, SessionId, Token};
use broker::record::{Envelope, Language};
use broker::topology::{Overflow, PauseTarget, QueueOptions, ReturnOptions, TopologyChange};
use support::Rng;

use super::test_node::{SyncMode, TestNode, queue};

const QUEUES: [&str; 2] = ["a", "b"];
/// In most runs, this queue has a length limit.
const LIMITED: usize = 1;
const SEEDS: u64 = 200;
const STEPS: u64 = 120;
/// In some runs, this queue delivers by priority.
const PRIORITIZED: usize = 0;
const PRIORITY_MAX: u8 = 3;
/// In some runs, this queue delivers returned messages first, and counts all returns.
const COUNTING: usize = 0;
/// Some messages are delayed by up to this time.
const DELAY_MS_MAX: u64 = 20_000;

/// A queue and a number; numbers ascend in the order of sending.
type ModelKey = (usize, u64);
/// The session that holds a message, and its position.
type HeldAt = (SessionId, QueueId, Position);

/// The state of one message in one queue.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ModelMessageState {
    /// Published, not confirmed.
    Sent,
    Confirmed,
    /// Settled, but not durably: it may be redelivered only after a crash.
    Settled,
    /// Settled durably, because a later barrier was answered: it must never be redelivered.
    Gone,
}

struct ModelMessage {
    state: ModelMessageState,
    persistent: bool,
    priority: u8,
    /// Set for delayed messages that were not delivered yet. They have no order relative to others.
    due: Option<Millis>,
    /// Delivered at least once, before or after a crash.
    seen: bool,
    /// Its last release was `ReleaseUntouched`.
    untouched: bool,
    /// Must be marked as redelivered.
    marked: bool,
    /// Survived a crash, so it may be marked as redelivered.
    may_be_marked: bool,
    held: Option<HeldAt>,
    /// The number of counted releases; `None` if a crash may have lost some.
    attempts: Option<u32>,
}

struct BrokerModel {
    world: TestNode,
    rng: Rng,
    seed: u64,
    /// The options of the limited queue.
    limits: QueueOptions,
    next: u64,
    messages: BTreeMap<ModelKey, ModelMessage>,
    confirms: BTreeMap<Token, Vec<ModelKey>>,
    /// Messages that are settled durably when the barrier is answered.
    barriers: BTreeMap<Token, Vec<ModelKey>>,
    /// The message that a transaction settles, in case it is refused.
    settled: BTreeMap<Token, (ModelKey, HeldAt, ModelMessageState)>,
    consumers: BTreeMap<ConsumerId, (SessionId, usize)>,
    next_consumer: u64,
    /// The last message of each queue and priority that was delivered for the first time since the
    /// last crash.
    freshest: BTreeMap<(usize, u8), u64>,
    /// The messages that a consumer has acknowledged or rejected, durably or not.
    ever_settled: BTreeSet<ModelKey>,
    /// Whether each queue is paused durably.
    paused: [bool; QUEUES.len()],
}

/// The number of messages or the total size of their bodies is limited.
fn limits(seed: u64, rng: &mut Rng) -> QueueOptions {
    let overflow = match seed % 4 {
        0 => return QueueOptions::default(),
        1 => Overflow::Refuse,
        _ => Overflow::DropHead,
    };
    let max = Some(rng.below(30));
    let (messages_max, body_bytes_max) = match rng.below(2) {
        0 => (max, None),
        _ => (None, max),
    };
    QueueOptions {
        messages_max,
        body_bytes_max,
        overflow: Some(overflow),
        ..QueueOptions::default()
    }
}

fn is_prioritized(seed: u64) -> bool {
    seed % 5 < 2
}

fn is_counting(queue: usize, seed: u64) -> bool {
    queue == COUNTING && seed % 7 < 3
}

#[test]
fn random_commands() {
    for seed in 0..SEEDS {
        let mut model = BrokerModel::new(seed);
        for _ in 0..STEPS {
            model.step();
        }
        model.finish();
    }
}

impl BrokerModel {
    fn new(seed: u64) -> BrokerModel {
        let mut world = TestNode::new();
        let mut rng = Rng::mmix(seed);
        let limits = limits(seed, &mut rng);
        for (number, name) in QUEUES.iter().enumerate() {
            let mut spec = queue(name);
            if number == LIMITED {
                spec.options = limits.clone();
            }
            if number == PRIORITIZED && is_prioritized(seed) {
                spec.options.priority_max = Some(PRIORITY_MAX);
            }
            spec.options.returns = ReturnOptions {
                first: is_counting(number, seed),
                attempts_max: Some(-1),
                ..ReturnOptions::default()
            }
            .into();
            spec.options.history_ms = history::keeps_history(seed).then_some(1 << 40);
            let change = TopologyChange::DeclareQueue(spec);
            let result = world.done(SessionId(1), |token| {
                Command::change(token, NamespaceId::DEFAULT, change)
            });
            assert!(matches!(result, Some(Ok(_))));
        }
        world.fill_queue(SessionId(1), queue(history::COPIES), 0, "");
        world.durability = SyncMode::OnRequest;
        world.set_settled_max(seed.is_multiple_of(2).then_some(1));
        if seed.is_multiple_of(3) {
            world.records.resident = Some(BTreeSet::new());
        }
        BrokerModel {
            world,
            rng,
            seed,
            limits,
            next: 0,
            messages: BTreeMap::new(),
            confirms: BTreeMap::new(),
            barriers: BTreeMap::new(),
            settled: BTreeMap::new(),
            consumers: BTreeMap::new(),
            next_consumer: 1,
            freshest: BTreeMap::new(),
            ever_settled: BTreeSet::new(),
            paused: [false; QUEUES.len()],
        }
    }

    fn step(&mut self) {
        match self.rng.below(100) {
            0..30 => self.publish(),
            30..36 => self.transaction(),
            36..46 => self.attach(),
            46..50 if history::keeps_history(self.seed) => self.start_replay(),
            68..72 if self.seed % 13 < 4 => self.toggle_pause(),
            46..72 => self.settle(),
            72..77 => self.barrier(),
            77..87 => {
                let frames = self.rng.below(self.world.unsynced() as u64 + 1);
                self.world.sync_some(frames as usize);
            }
            87..90 => self.end_session(),
            90..94 => self.credit(),
            94..96 => self.world.tick(1000),
            96..98 => {
                // The content of a checkpoint must be synced first.
                self.world.sync();
                self.world.run();
                self.world.checkpoint();
            }
            _ => self.crash(),
        }
        self.world.run();
        self.check_events();
    }

    fn store(&mut self, session: SessionId, token: Option<Token>) -> ModelKey {
        let queue = self.rng.below(QUEUES.len() as u64) as usize;
        let persistent = self.rng.below(4) > 0;
        let due = (persistent && self.rng.below(6) == 0)
            .then(|| self.world.now.plus(self.rng.below(DELAY_MS_MAX)));
        let number = self.next;
        self.next += 1;
        let name = number.to_string();
        let mut envelope = Envelope::new(Language(1), "", QUEUES[queue], self.world.now);
        envelope.persistent = persistent;
        envelope.priority = Some(self.rng.below(u64::from(PRIORITY_MAX) + 1) as u8);
        envelope.body = 0..name.len() as u32;
        let destinations = [match due {
            Some(due) => Destination::Timer(due),
            None => Destination::Queue(self.world.queue(QUEUES[queue])),
        }];
        self.world
            .publish(session, token, &envelope, &destinations, &name);
        let state = ModelMessageState::Sent;
        let (seen, marked, may_be_marked) = (false, false, false);
        let (held, attempts) = (None, Some(0));
        let message = ModelMessage {
            state,
            persistent,
            priority: match queue == PRIORITIZED && is_prioritized(self.seed) {
                true => envelope.priority.unwrap_or_default(),
                false => 0,
            },
            due,
            seen,
            untouched: false,
            marked,
            may_be_marked,
            held,
            attempts,
        };
        self.messages.insert((queue, number), message);
        (queue, number)
    }

    fn publish(&mut self) {
        let many = if self.rng.below(20) == 0 {
            600
        } else {
            1 + self.rng.below(8)
        };
        for _ in 0..many {
            let token = self.world.token();
            let key = self.store(SessionId(1), Some(token));
            self.confirms.insert(token, vec![key]);
        }
    }

    fn transaction(&mut self) {
        let session = SessionId(2);
        self.world.commands.begin(session);
        let count = 1 + self.rng.below(5);
        let mut keys: Vec<_> = (0..count).map(|_| self.store(session, None)).collect();
        for key in &keys {
            self.messages.get_mut(key).expect("just sent").persistent = true;
        }
        let settled = self.pick_held();
        if let Some((key, (_, queue, position))) = settled {
            let (positions, outcome) = (Positions::One(position), DeliveryOutcome::Accept);
            let holder = self.messages[&key].held.expect("held").0;
            self.world.commands.push(
                holder,
                Command::Settle {
                    queue,
                    positions,
                    outcome,
                },
            );
        }
        let token = self.world.token();
        if let Some((key, held)) = settled {
            let message = self.messages.get_mut(&key).expect("known");
            self.settled.insert(token, (key, held, message.state));
            self.ever_settled.insert(key);
            message.held = None;
            message.state = ModelMessageState::Settled;
        }
        self.world.commands.commit(session, token);
        self.barriers
            .insert(token, settled.iter().map(|(key, _)| *key).collect());
        self.confirms.insert(token, std::mem::take(&mut keys));
    }

    fn attach(&mut self) {
        if self.consumers.len() > 6 {
            return;
        }
        let consumer = ConsumerId(self.next_consumer);
        self.next_consumer += 1;
        let session = SessionId(1 + self.rng.below(3));
        let queue = self.rng.below(QUEUES.len() as u64) as usize;
        let options = ConsumerOptions {
            ack_mode: AckMode::Manual,
            exclusivity: Exclusivity::Shared,
            priority: self.rng.below(2) as i32,
            filter: None,
            credit: Credit::Set(1 + self.rng.below(20) as u32),
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        let id = self.world.queue(QUEUES[queue]);
        self.world.ask(session, |token| Command::Attach {
            token,
            consumer,
            queue: id,
            options,
        });
        self.consumers.insert(consumer, (session, queue));
    }

    fn toggle_pause(&mut self) {
        let queue = self.rng.below(QUEUES.len() as u64) as usize;
        let is_paused = !std::mem::take(&mut self.paused[queue]);
        let target = PauseTarget::Queue(QUEUES[queue].into());
        let change = TopologyChange::SetPaused { target, is_paused };
        self.world.ask(SessionId(98), |token| {
            Command::change(token, NamespaceId::DEFAULT, change)
        });
        self.world.run();
        self.world.sync();
        self.world.run();
        self.check_events();
        self.paused[queue] = is_paused;
    }

    fn credit(&mut self) {
        let consumers: Vec<_> = self
            .consumers
            .iter()
            .map(|(id, (s, _))| (*id, *s))
            .collect();
        for (consumer, session) in consumers {
            let credit = Credit::Add(self.rng.below(30) as u32);
            self.world
                .commands
                .push(session, Command::Credit { consumer, credit });
        }
    }

    fn pick_held(&mut self) -> Option<(ModelKey, HeldAt)> {
        let held: Vec<_> = self
            .messages
            .iter()
            .filter_map(|(key, m)| Some((*key, m.held?)))
            .collect();
        if held.is_empty() {
            return None;
        }
        Some(held[self.rng.below(held.len() as u64) as usize])
    }

    fn settle(&mut self) {
        for _ in 0..1 + self.rng.below(6) {
            let Some((key, (session, queue, position))) = self.pick_held() else {
                return;
            };
            let message = self.messages.get_mut(&key).expect("held");
            message.held = None;
            let outcome = match self.rng.below(10) {
                0..5 => DeliveryOutcome::Accept,
                5 => DeliveryOutcome::ReleaseFailed,
                6 => DeliveryOutcome::Release,
                7 => DeliveryOutcome::ReleaseCounted,
                8 => DeliveryOutcome::ReleaseUntouched,
                _ => DeliveryOutcome::Reject {
                    fallback: None,
                    cause: None,
                },
            };
            match outcome {
                DeliveryOutcome::Accept | DeliveryOutcome::Reject { .. } => {
                    message.state = ModelMessageState::Settled;
                    self.ever_settled.insert(key);
                }
                DeliveryOutcome::ReleaseCounted => {
                    message.attempts = message.attempts.map(|attempts| attempts + 1);
                    message.marked = true;
                }
                DeliveryOutcome::ReleaseFailed => {
                    let failed = u32::from(is_counting(key.0, self.seed));
                    message.attempts = message.attempts.map(|attempts| attempts + failed);
                    message.marked = true;
                }
                DeliveryOutcome::Release => message.marked = true,
                DeliveryOutcome::ReleaseUntouched => message.untouched = true,
                DeliveryOutcome::Discard
                | DeliveryOutcome::Expired
                | DeliveryOutcome::Annotated(_)
                | DeliveryOutcome::Forward(_) => {}
            }
            let positions = Positions::One(position);
            self.world.commands.push(
                session,
                Command::Settle {
                    queue,
                    positions,
                    outcome,
                },
            );
        }
    }

    fn barrier(&mut self) {
        let settled = self
            .messages
            .iter()
            .filter(|(_, m)| m.state == ModelMessageState::Settled);
        let keys = settled.map(|(key, _)| *key).collect();
        let token = self
            .world
            .ask(SessionId(1), |token| Command::Barrier { token });
        self.barriers.insert(token, keys);
    }

    fn end_session(&mut self) {
        let session = SessionId(1 + self.rng.below(3));
        self.world
            .commands
            .push(session, Command::End { token: None });
        self.consumers.retain(|_, (s, _)| *s != session);
        for message in self.messages.values_mut() {
            if message.held.is_some_and(|(s, ..)| s == session) {
                message.held = None;
                message.marked = true;
            }
        }
    }
}
