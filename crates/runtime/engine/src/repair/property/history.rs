//! A node on a simulated disk, a random history of clients, and their own model of what it must hold.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::command_batch::{
    AckMode, Command, ConsumerOptions, Credit, DeliveryOutcome, Destination, Exclusivity,
    IfDeleted, PartitionRead, Positions, PublishCommand, StreamStart,
};
use broker::event::{CommandAnswer, Event};
use broker::id::{
    ConsumerGroupId, ConsumerId, Durability, Millis, NamespaceId, PartitionId, Position, QueueId,
    SessionId, ShardId, Token,
};
use broker::record::{Envelope, Record};
use broker::topology::{
    AddressSpec, ConsumerGroupSpec, PartitionsSpec, QueueSpec, QueueType, Router, Topology,
    TopologyChange, UserSpec,
};
use formats::language::StoredLanguage;
use gateway::frontend::Alarms;
use gateway::internal_event::InternalEvent;
use store::{CheckedStore, CrashLoss, NodeId, Rng, SimDisk, StoreOptions};

use crate::testing::event_loop::{TestEventLoop, event_loop};
use crate::{BrokerEngine, EngineError, EngineSettings};

const SESSION: SessionId = SessionId(1);
const START: Millis = Millis(1_800_000_000_000);
const SEGMENT_BYTES: u64 = 64 << 10;
const ROUNDS: u64 = 160;
/// A message of this size is transient.
const TRANSIENT_BYTES: usize = 4200;
/// No delay is longer.
const DELAY_MS_MAX: u64 = 600_000;
pub const TOPIC: &str = "topic";
/// What the consumer group has yet to read of the topic.
pub const UNREAD: &str = "unread";
/// Its order depends on timers.
pub const DELAYED: &str = "delayed";
/// It has priorities.
pub const RANKED: &str = "ranked";
pub const DELETED_USER: &str = "former";

/// The numbers of the messages in each queue, in the order of delivery.
pub type Contents = BTreeMap<String, Vec<u64>>;

/// Begins the body of a message.
pub fn marker(number: u64) -> String {
    format!("<{number:06}>")
}

pub struct SimNode {
    event_loop: TestEventLoop,
    next_token: u64,
    events: Vec<InternalEvent>,
    /// Its reads fail for a while, whenever a client or a timer needs messages.
    failing_disk: Option<SimDisk>,
}

impl SimNode {
    pub fn start(disk: &SimDisk, now: Millis) -> Result<SimNode, EngineError> {
        let mut options = StoreOptions::new(NodeId(7), Arc::new(|| {}));
        options.segment_bytes = SEGMENT_BYTES;
        options.tail_bytes_max = 16 << 10;
        let settings = EngineSettings {
            garbage_bytes_min: SEGMENT_BYTES,
            ..EngineSettings::default()
        };
        let checked = CheckedStore::read_manual(Arc::new(disk.clone()), options)?;
        let engine = BrokerEngine::recover(&settings, checked, |floor| floor.max(now))?;
        let mut node = SimNode {
            event_loop: event_loop(engine, now),
            next_token: 0,
            events: Vec::new(),
            failing_disk: None,
        };
        node.run_until_idle();
        Ok(node)
    }

    pub fn with_read_errors(self, disk: &SimDisk) -> SimNode {
        let failing_disk = Some(disk.clone());
        SimNode {
            failing_disk,
            ..self
        }
    }

    fn begin_read_errors(&self) {
        if let Some(disk) = &self.failing_disk {
            let percent = [100, 50][self.next_token as usize % 2];
            disk.fail_reads("", percent, 3 * store::GIVE_UP_TIME);
        }
    }

    pub fn topology(&self) -> &Topology {
        self.event_loop.engine.topology()
    }

    pub fn asks_for_repair(&self) -> bool {
        let alarms = self.event_loop.engine.damage_alarms();
        alarms.iter().any(|alarm| alarm.contains("--repair"))
    }

    pub fn stop(self) {
        let now = self.event_loop.now;
        self.event_loop.engine.close(now).unwrap();
    }

    fn run_until_idle(&mut self) {
        let mut idle_turns = 0;
        for _ in 0..100_000 {
            self.event_loop.engine.records.store.step();
            let worked = self.event_loop.turn(|_| Alarms::NONE).unwrap();
            self.events.append(&mut self.event_loop.internal_events);
            let (engine, now) = (&mut self.event_loop.engine, &mut self.event_loop.now);
            engine.contain_damage(*now);
            let due = engine.damage.deadline().filter(|_| !worked);
            *now = due.map_or(*now, |at| at.max(*now));
            let is_busy = !engine.can_close() || !engine.records.store.can_compact();
            // The disk gets one more step for what this turn has begun.
            idle_turns = if worked || is_busy || due.is_some() {
                0
            } else {
                idle_turns + 1
            };
            if idle_turns == 2 {
                return;
            }
        }
        panic!("the node does not become idle");
    }

    fn wait(&mut self, ms: u64) {
        self.event_loop.now = self.event_loop.now.plus(ms);
        self.run_until_idle();
    }

    /// The node repeats a load that has failed.
    fn await_retries(&mut self) {
        if let Some(disk) = self.failing_disk.clone() {
            for _ in 0..40 {
                store::Disk::pause(&disk, std::time::Duration::from_secs(1));
                self.event_loop.engine.records.store.idle();
                self.wait(1000);
            }
        }
        (0..4).for_each(|_| self.wait(5000));
    }

    fn token(&mut self) -> Token {
        self.next_token += 1;
        Token(self.next_token)
    }

    fn run(&mut self, command: impl FnOnce(Token) -> Command) {
        self.begin_read_errors();
        let command = command(self.token());
        self.event_loop.commands.push(SESSION, command);
        self.run_until_idle();
    }

    fn change(&mut self, change: TopologyChange) {
        self.run(|token| Command::change(token, NamespaceId::DEFAULT, change));
    }

    fn queue(&self, name: &str) -> Option<QueueId> {
        Some(self.topology().scope(NamespaceId::DEFAULT).queue(name)?.id)
    }

    fn partition(&self) -> Option<PartitionId> {
        let address = self
            .topology()
            .scope(NamespaceId::DEFAULT)
            .address(TOPIC)?
            .id;
        Some(PartitionId { address, number: 0 })
    }

    fn group(&self) -> Option<ConsumerGroupId> {
        Some(
            self.topology()
                .scope(NamespaceId::DEFAULT)
                .group("group")?
                .id,
        )
    }

    fn publish(&mut self, number: u64, bytes: usize, priority: u8, to: &[Destination]) {
        let body = format!("{:.<bytes$}", marker(number));
        let mut envelope =
            Envelope::new(StoredLanguage::Amqp.id(), "", DELAYED, self.event_loop.now);
        envelope.persistent = bytes != TRANSIENT_BYTES;
        envelope.priority = Some(priority);
        envelope.body = 2..2 + body.len() as u32;
        let publish = PublishCommand {
            token: None,
            envelope: &envelope,
            destinations: to,
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        let commands = &mut self.event_loop.commands;
        commands.publish(SESSION, publish, &[&[0, 0], body.as_bytes()]);
    }

    /// The numbers in the records of all events since the last call.
    fn take_numbers(&mut self) -> Vec<u64> {
        let events = std::mem::take(&mut self.events);
        let number = |record: &Vec<u8>| {
            let record = Record::decode(record).unwrap();
            let body = std::str::from_utf8(record.body()).unwrap();
            let number = body[1..7].parse().unwrap();
            assert_eq!(body.trim_end_matches('.'), marker(number));
            number
        };
        events
            .iter()
            .flat_map(|it| &it.records)
            .map(number)
            .collect()
    }

    fn consume(&mut self, queue: QueueId) -> Vec<u64> {
        let options = ConsumerOptions {
            ack_mode: AckMode::Manual,
            exclusivity: Exclusivity::Shared,
            priority: 0,
            filter: None,
            credit: Credit::Unlimited,
            start: StreamStart::First,
            ack_timeout_ms: None,
        };
        self.run(|token| Command::Attach {
            token,
            consumer: ConsumerId(token.0 as _),
            queue,
            options,
        });
        self.await_retries();
        self.take_numbers()
    }

    fn read(&mut self, partition: PartitionId, mut offset: Position) -> Vec<u64> {
        loop {
            let read = PartitionRead {
                group: None,
                partition,
                offset,
                messages_max: 1000,
                bytes_max: 1 << 20,
                tags: None,
                filter: None,
                wait_until: None,
            };
            self.run(|token| Command::Read { token, read });
            self.await_retries();
            let next = self.events.iter().rev().find_map(|it| match &it.event {
                Event::Read { result, .. } => Some(result.next),
                _ => None,
            });
            match next {
                Some(next) if next > offset => offset = next,
                _ => return self.take_numbers(),
            }
        }
    }

    /// Waits for all timers, and reads everything as consumers would.
    pub fn contents(&mut self) -> Contents {
        self.begin_read_errors();
        self.wait(2 * DELAY_MS_MAX);
        self.await_retries();
        self.events.clear();
        let (topology, mut contents) = (self.topology().clone(), Contents::new());
        for namespace in topology.namespaces() {
            let scope = topology.scope(namespace.id);
            for queue in scope.queues() {
                contents.insert(queue.spec.name.to_string(), self.consume(queue.id));
            }
            for topic in scope
                .addresses()
                .filter(|it| it.spec.name.starts_with(TOPIC))
            {
                let (address, number) = (topic.id, 0);
                let all = self.read(PartitionId { address, number }, Position(0));
                contents.insert(topic.spec.name.to_string(), all);
            }
        }
        if let Some(partition) = self.partition() {
            let cursor = self.group().and_then(|group| {
                self.run(|token| Command::Cursor {
                    token,
                    group,
                    partition,
                });
                self.events.drain(..).find_map(|it| match it.event {
                    Event::Done {
                        result: Ok(CommandAnswer::Offset(cursor)),
                        ..
                    } => cursor,
                    _ => None,
                })
            });
            let unread = self.read(partition, cursor.unwrap_or_default());
            contents.insert(UNREAD.into(), unread);
        }
        contents
    }
}

/// A data directory that no server uses, and what its clients expect of it.
pub struct History {
    pub disk: SimDisk,
    pub end: Millis,
    pub expected: Contents,
    pub was_stopped: bool,
    /// All that the log has written.
    pub log_bytes: u64,
}

struct Clients {
    node: SimNode,
    rng: Rng,
    next_number: u64,
    expected: Contents,
    /// The live positions of the queues that are consumed, with the numbers of their messages.
    unsettled: BTreeMap<&'static str, Vec<(Position, u64)>>,
    next_positions: BTreeMap<(&'static str, u8), u64>,
}

impl History {
    /// Some seeds have no checkpoint, some compact the log, and some end with an orderly stop.
    pub fn draw(seed: u64) -> History {
        History::draw_with(seed, |_| {})
    }

    /// The same, with records that the log has omitted.
    pub fn with_omissions(seed: u64) -> History {
        History::draw_with(seed, Clients::pass_transients)
    }

    fn draw_with(seed: u64, before_round: fn(&mut Clients)) -> History {
        let (has_checkpoints, was_stopped) = (seed % 4 != 3, seed % 4 == 1);
        let disk = SimDisk::new();
        let mut clients = Clients {
            node: SimNode::start(&disk, START).unwrap(),
            rng: Rng(seed),
            next_number: 0,
            expected: Contents::new(),
            unsettled: BTreeMap::new(),
            next_positions: BTreeMap::new(),
        };
        clients.declare();
        for round in 0..ROUNDS {
            clients.change_topology(round);
            before_round(&mut clients);
            clients.round(has_checkpoints);
            let (engine, now) = (
                &mut clients.node.event_loop.engine,
                START.plus(round * 1000),
            );
            if has_checkpoints && [0, 1, 50, 80, 100].contains(&round) {
                engine.checkpoint(now);
            } else if seed % 4 < 2 && round < 100 {
                engine.checkpoint_if_due(now);
            }
            clients.node.wait(1000);
        }
        let Clients {
            mut node, expected, ..
        } = clients;
        let end = node.event_loop.now;
        node.event_loop.engine.records.store.idle();
        let log_bytes = node.event_loop.engine.log_end();
        if was_stopped {
            node.stop();
        }
        History {
            disk: disk.crash(CrashLoss::Nothing),
            end,
            expected,
            was_stopped,
            log_bytes,
        }
    }

    /// A transaction that takes several log entries, and one more message.
    pub fn with_transaction(messages: u64) -> History {
        let disk = SimDisk::new();
        let mut node = SimNode::start(&disk, START).unwrap();
        node.change(TopologyChange::DeclareQueue(QueueSpec::new(
            "work",
            Durability::Durable,
        )));
        let to = [Destination::Queue(node.queue("work").unwrap())];
        node.event_loop.commands.begin(SESSION);
        (1..=messages).for_each(|number| node.publish(number, 8, 0, &to));
        let token = node.token();
        node.event_loop.commands.commit(SESSION, token);
        node.run(|token| Command::Barrier { token });
        node.publish(messages + 1, 8, 0, &to);
        node.run(|token| Command::Barrier { token });
        History {
            disk: disk.crash(CrashLoss::Nothing),
            end: START,
            expected: [("work".into(), (1..=messages + 1).collect())].into(),
            was_stopped: false,
            log_bytes: node.event_loop.engine.log_end(),
        }
    }
}

impl Clients {
    fn declare(&mut self) {
        let queue = |name| QueueSpec::new(name, Durability::Durable);
        let (mut ranked, mut stream) = (queue(RANKED), queue("stream"));
        ranked.options.priority_max = Some(1);
        stream.queue_type = QueueType::Stream;
        for spec in [
            queue("backlog"),
            queue("work"),
            queue(DELAYED),
            ranked,
            stream,
        ] {
            self.node.change(TopologyChange::DeclareQueue(spec));
        }
        let partitions = PartitionsSpec {
            read: 1,
            write: 1,
            permissions: 6,
            ordered: false,
            system: false,
            attributes: [].into(),
        };
        self.node.change(TopologyChange::SetPartitions(AddressSpec {
            partitions: Some(partitions),
            ..AddressSpec::new(TOPIC, Router::Partitioned, Durability::Durable)
        }));
        let group = ConsumerGroupSpec::new("group", []);
        self.node.change(TopologyChange::SetGroup(group));
        for name in [DELETED_USER, "present"] {
            let user = UserSpec::created(name);
            self.node.change(TopologyChange::SetUser(user));
        }
    }

    /// These changes come after the last checkpoint of a server that is killed.
    fn change_topology(&mut self, round: u64) {
        if round == 130 {
            let name = "late".into();
            self.node.change(TopologyChange::DeleteQueue { name });
            self.expected.remove("late");
            let name = DELETED_USER.into();
            self.node.change(TopologyChange::DeleteUser { name });
        }
        if [110, 135].contains(&round) {
            let spec = QueueSpec::new("late", Durability::Durable);
            self.node.change(TopologyChange::DeclareQueue(spec));
        }
    }

    fn round(&mut self, has_timers: bool) {
        let is_transaction = self.rng.below(8) == 0;
        if is_transaction {
            self.node.event_loop.commands.begin(SESSION);
        }
        for _ in 0..self.rng.below(24) {
            self.publish(has_timers);
        }
        if is_transaction {
            let token = self.node.token();
            self.node.event_loop.commands.commit(SESSION, token);
        }
        self.node.run(|token| Command::Barrier { token });
        self.settle("work");
        self.settle(RANKED);
        self.move_cursor();
        self.node.run(|token| Command::Barrier { token });
        self.node.events.clear();
    }

    fn publish(&mut self, has_timers: bool) {
        self.next_number += 1;
        let (number, priority) = (self.next_number, self.rng.below(2) as u8);
        let (names, bytes): (&[&'static str], u64) = match self.rng.below(16) {
            0..6 => (&["backlog"], 40),
            6..8 => (&["backlog", "work"], 40),
            8..11 => (&["work"], 1500),
            11 => (&[RANKED, "late"], 300),
            12 => (&["stream"], 100),
            13 if has_timers => (&[DELAYED], 100),
            _ => (&[TOPIC], 100),
        };
        let mut to = Vec::new();
        for name in names.iter().copied() {
            to.push(match (name, self.node.queue(name)) {
                (TOPIC, _) => {
                    self.expected.entry(UNREAD.into()).or_default().push(number);
                    Destination::Partition(self.node.partition().unwrap())
                }
                (DELAYED, _) => {
                    let delay_max = [3000, 30_000, DELAY_MS_MAX][self.rng.below(3) as usize];
                    Destination::Timer(self.node.event_loop.now.plus(self.rng.below(delay_max)))
                }
                (_, Some(queue)) => Destination::Queue(queue),
                (_, None) => continue,
            });
            self.expected.entry(name.into()).or_default().push(number);
            let (priority, priority_max) = if name == RANKED {
                (priority, 1)
            } else {
                (0, 0)
            };
            let next = self.next_positions.entry((name, priority)).or_default();
            let position =
                Position(broker::band::Band::of(priority, priority_max).start().0 + *next);
            *next += 1;
            self.unsettled
                .entry(name)
                .or_default()
                .push((position, number));
        }
        let bytes = 8 + self.rng.below(bytes) as usize;
        self.node.publish(number, bytes, priority, &to);
    }

    /// Acknowledges large transient messages before the disk works. A few stay, in the same log entry.
    fn pass_transients(&mut self) {
        let (queue, mut done) = (self.node.queue("backlog").unwrap(), Vec::new());
        for _ in 0..3 {
            self.next_number += 1;
            let next = self.next_positions.entry(("backlog", 0)).or_default();
            if self.rng.below(30) == 0 {
                let expected = self.expected.entry("backlog".into()).or_default();
                expected.push(self.next_number);
            } else {
                done.push(Position(*next));
            }
            *next += 1;
            let to = [Destination::Queue(queue)];
            self.node.publish(self.next_number, TRANSIENT_BYTES, 0, &to);
        }
        let event_loop = &mut self.node.event_loop;
        event_loop.turn(|_| Alarms::NONE).unwrap();
        let settle = Command::Settle {
            queue,
            positions: Positions::Many(done),
            outcome: DeliveryOutcome::Accept,
        };
        event_loop.commands.push(SESSION, settle);
        event_loop.turn(|_| Alarms::NONE).unwrap();
    }

    /// Mostly in order. Some messages stay for long, and keep their segments.
    fn settle(&mut self, name: &'static str) {
        let rng = &mut self.rng;
        let is_done = |(_, number): &mut (Position, u64)| *number % 40 != 0 && rng.below(3) == 0;
        let unsettled = self.unsettled.entry(name).or_default();
        let done: BTreeMap<_, _> = unsettled.extract_if(.., is_done).collect();
        if done.is_empty() {
            return;
        }
        let numbers: BTreeSet<_> = done.values().collect();
        let expected = self.expected.get_mut(name).unwrap();
        expected.retain(|number| !numbers.contains(number));
        let settle = Command::Settle {
            queue: self.node.queue(name).unwrap(),
            positions: Positions::Many(done.into_keys().collect()),
            outcome: DeliveryOutcome::Accept,
        };
        self.node.event_loop.commands.push(SESSION, settle);
    }

    fn move_cursor(&mut self) {
        let all = self.expected.get(TOPIC).map_or(0, Vec::len);
        let unread = self.expected.entry(UNREAD.into()).or_default();
        unread.drain(
            ..unread
                .len()
                .saturating_sub(20 + self.rng.below(10) as usize),
        );
        let set = Command::SetCursor {
            group: self.node.group().unwrap(),
            partition: self.node.partition().unwrap(),
            offset: Position((all - unread.len()) as u64),
        };
        self.node.event_loop.commands.push(SESSION, set);
    }
}

#[test]
fn an_omitted_record_is_settled_wherever_the_log_is_torn() {
    let mut ends = BTreeSet::new();
    for seed in 0..80 {
        let disk = SimDisk::new();
        let mut node = SimNode::start(&disk, START).unwrap();
        let spec = QueueSpec::new("work", Durability::Durable);
        node.change(TopologyChange::DeclareQueue(spec));
        let queue = node.queue("work").unwrap();
        let before = node.event_loop.engine.node().applied().0;
        // Three entries: two messages, and the acknowledgement of the first.
        for number in [1, 2] {
            node.publish(number, TRANSIENT_BYTES, 0, &[Destination::Queue(queue)]);
            node.event_loop.turn(|_| Alarms::NONE).unwrap();
        }
        let settle = Command::Settle {
            queue,
            positions: Positions::One(Position(0)),
            outcome: DeliveryOutcome::Accept,
        };
        node.event_loop.commands.push(SESSION, settle);
        node.event_loop.turn(|_| Alarms::NONE).unwrap();
        disk.cut_power_at(disk.steps() + 1 + seed % 4);
        node.event_loop.engine.records.store.step();
        let disk = disk.crash(CrashLoss::Some(seed));
        let inspection = store::inspect(Arc::new(disk.clone())).unwrap();
        let last = inspection.replay().last().unwrap().unwrap();
        let end = last.index().number() - before;
        drop(inspection);
        let mut node = SimNode::start(&disk, START).unwrap();
        let expected = Vec::from_iter((end >= 2).then_some(2));
        let count = node.event_loop.engine.node().message_count(ShardId::LOG);
        assert_eq!(count, expected.len() as u64, "seed {seed}");
        assert_eq!(node.contents()["work"], expected, "seed {seed}");
        ends.insert(end);
    }
    assert!(ends.is_superset(&[0, 1, 3].into()), "{ends:?}");
}
