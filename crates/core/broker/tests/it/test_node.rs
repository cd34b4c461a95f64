//! A node with a log and a page file in memory, and a clock that the test controls.

use std::collections::{BTreeMap, BTreeSet};

use broker::bytes::ByteReader;
use broker::command_batch::{
    AckMode, Command, CommandBatch, ConsumerOptions, Credit, Destination, Exclusivity, IfDeleted,
    PublishCommand, StreamStart, record_ranges,
};
use broker::event::{CommandAnswer, Effects, Event, Load, PageSlot, ReportedChange, ShardEntry};
use broker::id::{
    ConsumerId, Durability, Index, MessageRef, Millis, NamespaceId, Position, QueueId, SessionId,
    ShardId, Token,
};
use broker::node::{Node, NodeConfig, ReadersRule, Retention};
use broker::record::{Envelope, Language, Record};
use broker::refusal::Refusal;
use broker::timeline::TimelineSettings;
use broker::topology::{
    AddressSpec, ImplicitBinding, PartitionsSpec, QueueOptions, QueueSpec, Router, TopologyChange,
    TopologyLimits,
};

use super::test_records::{TestRecords, name_of};

/// The start of the clock, late enough that a script can use earlier times.
pub const START: Millis = Millis(1_800_000_000_000);

pub struct TestNode {
    pub node: Node,
    pub now: Millis,
    /// Where names are looked up.
    pub namespace: NamespaceId,
    pub commands: CommandBatch,
    pub durability: SyncMode,
    pub entries: Vec<ShardEntry>,
    /// The number of durable log entries.
    synced: usize,
    pub records: TestRecords,
    pages: BTreeMap<PageSlot, Vec<u8>>,
    checkpoint: Option<(Vec<u8>, Index)>,
    retention: Option<Retention>,
    readers_rule: Option<ReadersRule>,
    timelines: TimelineSettings,
    pub rules: Option<broker::topology::RoutingRules>,
    next_token: u64,
    pub events: Vec<Event>,
    pub changes: Vec<ReportedChange>,
    pub released: Vec<String>,
    /// How many records and pages were loaded.
    pub loads: u64,
    /// If set, requested records and pages are loaded later.
    pub held_loads: Option<Vec<Load>>,
    /// If set, the volatile shard spills when it has more pages in memory.
    pub volatile_pages_max: Option<usize>,
    /// Volatile records and pages that are not in memory cannot be read.
    pub is_spill_damaged: bool,
    next_page: u64,
    settled_max: Option<usize>,
    /// How many loaded records `records.resident` can hold.
    pub cached_records_max: usize,
    /// The most messages that one step delivered.
    pub delivered_max: usize,
    /// The maximum number of pages in memory after a step; measured only if set.
    pub resident_max: Option<usize>,
}

/// When appended log entries become durable.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SyncMode {
    Immediate,
    /// When the script requests it.
    OnRequest,
}

fn implicit_binding(name: &str) -> Option<ImplicitBinding> {
    let key = name.strip_prefix("born.")?;
    Some(ImplicitBinding {
        source: "keys".into(),
        key: key.into(),
    })
}

/// The hash is the length and the first byte of the tag, so that scripts can cause collisions.
pub fn tag_hash(tag: &str) -> u32 {
    tag.bytes()
        .next()
        .map_or(0, |first| u32::from(first) << 8 | tag.len() as u32)
}

pub fn address(name: &str, router: Router) -> AddressSpec {
    AddressSpec::new(name, router, Durability::Durable)
}

pub fn partitioned(name: &str, count: u32) -> AddressSpec {
    let partitions = PartitionsSpec {
        read: count,
        write: count,
        permissions: 6,
        ordered: false,
        system: false,
        attributes: [].into(),
    };
    AddressSpec {
        partitions: Some(partitions),
        ..address(name, Router::Partitioned)
    }
}

/// A queue with default options.
pub fn queue(name: &str) -> QueueSpec {
    QueueSpec::new(name, Durability::Durable)
}

fn config(limits: TopologyLimits) -> NodeConfig {
    let reserved = |spec: AddressSpec| AddressSpec {
        reserved: true,
        ..spec
    };
    let addresses = [
        address("", Router::Direct),
        address("keys", Router::Pattern),
    ];
    NodeConfig {
        addresses: addresses.into_iter().map(reserved).collect(),
        implicit_binding,
        limits,
        tag_hash,
        implicit_options: |_| QueueOptions::default(),
        partition_age_ms: |_| None,
        default_age_ms: |_, configured| configured,
    }
}

impl TestNode {
    pub fn new() -> TestNode {
        TestNode::with_limits(|_| {})
    }

    pub fn with_limits(change: impl FnOnce(&mut TopologyLimits)) -> TestNode {
        let mut limits = TopologyLimits::default();
        change(&mut limits);
        TestNode {
            node: Node::new(config(limits)),
            now: START,
            namespace: NamespaceId::DEFAULT,
            commands: CommandBatch::default(),
            durability: SyncMode::Immediate,
            entries: Vec::new(),
            synced: 0,
            records: TestRecords::default(),
            pages: BTreeMap::new(),
            checkpoint: None,
            retention: None,
            readers_rule: None,
            timelines: TimelineSettings::default(),
            rules: None,
            next_token: 0,
            events: Vec::new(),
            changes: Vec::new(),
            released: Vec::new(),
            loads: 0,
            held_loads: None,
            volatile_pages_max: None,
            is_spill_damaged: false,
            next_page: 0,
            cached_records_max: usize::MAX,
            delivered_max: 0,
            resident_max: None,
            settled_max: None,
        }
    }

    /// Sets the largest settlement that runs at once. The slices of larger ones all run in the same
    /// batch.
    pub fn set_settled_max(&mut self, settled_max: Option<usize>) {
        self.settled_max = settled_max;
        if let Some(settled_max) = settled_max {
            self.node.set_slice_limits(settled_max, usize::MAX);
        }
    }

    /// Also for the node after a crash.
    pub fn record(&mut self, settings: TimelineSettings) {
        self.timelines = settings;
        self.node.recorder_mut().configure(settings);
    }

    pub fn token(&mut self) -> Token {
        self.next_token += 1;
        Token(self.next_token)
    }

    /// Pushes a command with a new token.
    pub fn ask(&mut self, session: SessionId, command: impl FnOnce(Token) -> Command) -> Token {
        let token = self.token();
        self.commands.push(session, command(token));
        token
    }

    /// Publishes a message without a producer sequence.
    pub fn publish(
        &mut self,
        session: SessionId,
        token: Option<Token>,
        envelope: &Envelope<'_>,
        destinations: &[Destination],
        native: &str,
    ) {
        let publish = PublishCommand {
            token,
            envelope,
            destinations,
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        self.commands
            .publish(session, publish, &[native.as_bytes()]);
    }

    /// Declares a queue and publishes the same persistent message to it several times.
    pub fn fill_queue(
        &mut self,
        session: SessionId,
        spec: QueueSpec,
        messages: usize,
        body: &str,
    ) -> QueueId {
        let name = spec.name.clone();
        let change = TopologyChange::DeclareQueue(spec);
        let namespace = self.namespace;
        let declared = self.done(session, |token| Command::change(token, namespace, change));
        assert!(matches!(declared, Some(Ok(_))), "{declared:?}");
        let queue = self.queue(&name);
        self.publish_many(session, queue, messages, body);
        queue
    }

    pub fn publish_many(
        &mut self,
        session: SessionId,
        queue: QueueId,
        messages: usize,
        body: &str,
    ) {
        let mut envelope = Envelope::new(Language(1), "", "q", self.now);
        envelope.persistent = true;
        envelope.body = 0..body.len() as u32;
        for _ in 0..messages {
            self.publish(session, None, &envelope, &[Destination::Queue(queue)], body);
        }
        self.run();
    }

    /// Attaches a consumer with unlimited credit in the next command batch.
    pub fn attach(
        &mut self,
        session: SessionId,
        consumer: ConsumerId,
        queue: QueueId,
        ack_mode: AckMode,
    ) -> Token {
        let options = ConsumerOptions {
            ack_mode,
            exclusivity: Exclusivity::Shared,
            priority: 0,
            filter: None,
            credit: Credit::Unlimited,
            start: StreamStart::First,
            ack_timeout_ms: None,
        };
        self.ask(session, |token| Command::Attach {
            token,
            consumer,
            queue,
            options,
        })
    }

    /// Restarts the node with an empty cache. Full pages of the index are on disk.
    pub fn restart_cold(&mut self) {
        self.checkpoint();
        self.crash();
        self.records.resident = Some(BTreeSet::new());
    }

    /// Executes a command and all its consequences, and returns the answer.
    pub fn done(
        &mut self,
        session: SessionId,
        command: impl FnOnce(Token) -> Command,
    ) -> Option<Result<CommandAnswer, Refusal>> {
        let token = self.ask(session, command);
        self.run();
        let mut result = None;
        self.events.retain(|event| match event {
            Event::Done {
                session: _,
                token: of,
                result: found,
            } if *of == token => {
                result = Some(found.clone());
                false
            }
            _ => true,
        });
        result
    }

    /// Executes the pending commands until the node has no more work.
    pub fn run(&mut self) {
        for round in 0.. {
            assert!(round < 100_000, "the node never runs out of work");
            let batch = std::mem::take(&mut self.commands);
            let mut effects = Effects::default();
            self.node
                .handle(batch, self.now, &self.records, &mut effects);
            for mut log_entry in std::mem::take(&mut effects.entries) {
                log_entry.fill_bodies();
                self.append(log_entry);
            }
            if self.durability == SyncMode::Immediate {
                self.sync();
            }
            self.node.advance(self.now, &self.records, &mut effects);
            let is_delivery = |event: &&Event| matches!(event, Event::Deliver(_));
            let delivered = effects.events.iter().filter(is_delivery).count();
            self.delivered_max = self.delivered_max.max(delivered);
            self.events.append(&mut effects.events);
            self.changes.append(&mut effects.changes);
            if let Some(most) = &mut self.resident_max {
                *most = (*most).max(self.node.resident_pages());
            }
            for message in effects.released {
                let body = self
                    .records
                    .volatile
                    .remove(&message)
                    .expect("released once");
                let record = Record::decode(&body).expect("written by us");
                self.released.push(name_of(record.native));
                self.records.just_released.insert(message, body);
            }
            if let Some(resident) = &mut self.records.resident {
                let awaited = self.node.awaited_records();
                resident.retain(|message| awaited.contains(message));
            }
            for slot in effects.freed {
                self.pages.remove(&slot).expect("freed once");
            }
            if let Some(pages_max) = self.volatile_pages_max {
                self.node.spill(pages_max, &mut |bytes| {
                    self.next_page += 1;
                    let slot = PageSlot::volatile(self.next_page);
                    self.pages.insert(slot, bytes);
                    slot
                });
            }
            if let Some(held) = &mut self.held_loads {
                held.append(&mut effects.loads);
            }
            let loading = !effects.loads.is_empty();
            for load in effects.loads {
                self.loads += 1;
                self.load(load);
            }
            if !loading && !self.node.has_work() {
                return;
            }
        }
    }

    fn append(&mut self, log_entry: ShardEntry) {
        let ranges = record_ranges(&log_entry.heads).enumerate();
        for (slot, range) in ranges {
            let message = MessageRef::new(log_entry.shard, log_entry.index, slot as u16);
            let bodies = if log_entry.shard == ShardId::VOLATILE {
                &mut self.records.volatile
            } else {
                &mut self.records.log
            };
            bodies.insert(message, log_entry.records[range].to_vec());
        }
        if log_entry.shard == ShardId::LOG {
            let expected = self.entries.last().map_or(1, |last| last.index.0 + 1);
            assert_eq!(
                log_entry.index.0, expected,
                "log entries are in order, without gaps"
            );
            self.entries.push(log_entry);
        }
    }

    /// Loads what was requested since `held_loads` was set.
    pub fn load_held(&mut self) {
        for load in self.held_loads.take().unwrap_or_default() {
            self.load(load);
        }
    }

    fn load(&mut self, load: Load) {
        match load {
            Load::Records(messages) => {
                assert!(!messages.is_empty(), "a load of nothing");
                for message in messages {
                    let is_volatile = message.shard() == ShardId::VOLATILE;
                    let bodies = &self.records;
                    if self.is_spill_damaged
                        && is_volatile
                        && bodies.volatile.contains_key(&message)
                    {
                        self.node.record_lost(message);
                    } else if bodies.log.contains_key(&message)
                        || bodies.volatile.contains_key(&message)
                    {
                        if let Some(resident) = &mut self.records.resident {
                            resident.insert(message);
                            if resident.len() > self.cached_records_max {
                                resident.pop_first();
                            }
                        }
                        self.node.record_loaded(message);
                    } else {
                        self.node.record_gone(message);
                    }
                }
            }
            Load::Page(slot) => match self.pages.get(&slot) {
                Some(_) if self.is_spill_damaged && slot.is_volatile() => {
                    self.node.page_lost(slot);
                }
                Some(bytes) => self.node.page_loaded(slot, bytes).expect("written by us"),
                None => {
                    assert!(
                        slot.is_volatile(),
                        "a page of the log stays until a checkpoint"
                    );
                    self.node.page_gone(slot);
                }
            },
            Load::Candidates { number, query } => {
                let found = self.candidates(&query);
                self.node.candidates(number, Ok(&found));
            }
        }
    }

    /// Makes all appended log entries durable.
    pub fn sync(&mut self) {
        self.synced = self.entries.len();
        if let Some(last) = self.entries.last() {
            self.node.synced(last.index);
        }
    }

    /// Makes some of the appended log entries durable.
    pub fn sync_some(&mut self, log_entries: usize) {
        self.synced = (self.synced + log_entries).min(self.entries.len());
        if self.synced > 0 {
            self.node.synced(self.entries[self.synced - 1].index);
        }
    }

    pub fn unsynced(&self) -> usize {
        self.entries.len() - self.synced
    }

    pub fn tick(&mut self, ms: u64) {
        let end = self.now.plus(ms);
        // Stops at each deadline in order, like a real clock.
        while let Some(at) = self.node.deadline()
            && at <= end
        {
            self.now = at.max(self.now.plus(1)).min(end);
            self.run();
            if self.now == end {
                return;
            }
        }
        self.now = end;
        self.run();
    }

    /// Writes a checkpoint and evicts pages.
    pub fn checkpoint(&mut self) {
        let pages = &mut self.pages;
        let checkpoint = self.node.checkpoint(&mut |bytes| write_page(pages, bytes));
        for slot in &checkpoint.freed {
            self.pages.remove(slot);
        }
        for slot in &checkpoint.pages {
            assert!(
                self.pages.contains_key(slot),
                "a checkpoint refers to what was written"
            );
        }
        for message in self.records.log.keys().copied().collect::<Vec<_>>() {
            if message.index() < checkpoint.low_water {
                self.records.log.remove(&message);
            }
        }
        self.checkpoint = Some((checkpoint.state, checkpoint.at));
    }

    /// The size of the last checkpoint.
    pub fn state_bytes(&self) -> usize {
        self.checkpoint.as_ref().map_or(0, |(state, _)| state.len())
    }

    /// Simulates a crash and a restart with the durable data.
    pub fn crash(&mut self) {
        let keep = match &self.checkpoint {
            // The log entries of a checkpoint are synced before it.
            Some((_, at)) => self
                .entries
                .iter()
                .filter(|log_entry| log_entry.index <= *at)
                .count(),
            None => 0,
        };
        self.synced = self.synced.max(keep);
        for log_entry in self.entries.split_off(self.synced) {
            for slot in 0..log_entry.heads.len() {
                self.records.log.remove(&MessageRef::new(
                    log_entry.shard,
                    log_entry.index,
                    slot as u16,
                ));
            }
        }
        self.records.volatile.clear();
        self.commands = CommandBatch::default();
        self.events.clear();
        self.released.clear();
        self.node = self.replayed(self.checkpoint.as_ref().map(|(state, _)| state.as_slice()));
        if let Some(retention) = self.retention {
            self.node.set_retention(retention);
        }
        if let Some(rule) = self.readers_rule {
            self.node.set_readers_rule(rule);
        }
        self.record(self.timelines);
        self.set_settled_max(self.settled_max);
        self.node.begin_lead(self.now);
        self.use_rules();
        self.run();
    }

    /// The node ceases to lead and begins again in the same process. For sessions that is a crash
    /// that loses nothing of the log.
    pub fn change_lead(&mut self) {
        let digest = self.node.digest();
        self.node.cease_lead();
        assert_eq!(self.node.digest(), digest);
        assert!(self.node.has_followed() || self.unsynced() > 0);
        self.sync();
        self.node.follow().expect("written by us");
        self.records.volatile.clear();
        self.commands = CommandBatch::default();
        self.events.clear();
        self.released.clear();
        self.set_settled_max(self.settled_max);
        self.node.begin_lead(self.now);
        self.use_rules();
        self.run();
    }

    fn replayed(&self, state: Option<&[u8]>) -> Node {
        let config = config(self.node.topology().limits());
        let mut node = match state {
            Some(state) => Node::restore(config, state).expect("written by us"),
            None => Node::new(config),
        };
        for log_entry in &self.entries[..self.synced] {
            let metas: Vec<(u32, Vec<u8>)> = log_entry
                .heads
                .iter()
                .map(|head| {
                    let mut meta = Vec::new();
                    head.encode_meta(&mut meta);
                    (head.size, meta)
                })
                .collect();
            let mut metas = metas.iter().map(|(size, meta)| (*size, meta.as_slice()));
            node.replay(
                log_entry.index,
                log_entry.time,
                &mut metas,
                &log_entry.facts,
            )
            .expect("written by us");
        }
        node
    }

    /// Checks that a replay of the whole log, and one from the checkpoint, give the shard state of
    /// the running node.
    pub fn compare_with_replay(&mut self) {
        self.durability = SyncMode::Immediate;
        self.run();
        self.sync();
        self.run();
        self.compare_digests();
        self.node.set_machine_version(broker::node::MACHINE_VERSION);
        let pages = &mut self.pages;
        let live = self
            .node
            .checkpoint(&mut |bytes| write_page(pages, bytes))
            .state;
        let mut pages = BTreeMap::new();
        let mut whole = self.replayed(None);
        let whole = whole
            .checkpoint(&mut |bytes| write_page(&mut pages, bytes))
            .state;
        assert!(
            shard_state_of(&live) == shard_state_of(&whole),
            "a replay of everything differs"
        );
        if let Some((state, _)) = &self.checkpoint {
            let mut pages = self.pages.clone();
            let mut later = self.replayed(Some(state));
            let later = later
                .checkpoint(&mut |bytes| write_page(&mut pages, bytes))
                .state;
            assert!(
                shard_state_of(&live) == shard_state_of(&later),
                "a replay from a checkpoint differs"
            );
        }
    }

    /// Unlike the checkpoints, the digests include the topology.
    fn compare_digests(&self) {
        let read = &mut |slot| self.pages.get(&slot).cloned();
        let live = self.node.digest_with_index(read);
        assert!(live.is_ok());
        let checkpoint = self.checkpoint.as_ref().map(|(state, _)| state.as_slice());
        // Only a member has slices while it leads.
        let is_member = self.node.topology().is_replicated();
        let mut slices = is_member.then(|| round(&self.node, 999));
        for state in [None].into_iter().chain(checkpoint.map(Some)) {
            let replayed = self.replayed(state);
            assert_eq!(replayed.digest_with_index(read), live);
            let own = round(&replayed, 999);
            assert_eq!(slices.get_or_insert_with(|| own.clone()), &own);
        }
    }

    pub fn retain(&mut self, retention: Retention) {
        self.retention = Some(retention);
        self.node.set_retention(retention);
    }

    pub fn set_readers_rule(&mut self, rule: ReadersRule) {
        self.readers_rule = Some(rule);
        self.node.set_readers_rule(rule);
    }

    pub fn queue(&self, name: &str) -> QueueId {
        let queue = self.node.topology().scope(self.namespace).queue(name);
        queue.unwrap_or_else(|| panic!("no queue {name}")).id
    }

    /// The number of spilled pages of the volatile shard.
    pub fn volatile_pages(&self) -> usize {
        self.pages.keys().filter(|slot| slot.is_volatile()).count()
    }

    pub fn message_name(&self, message: MessageRef) -> String {
        let body = self
            .records
            .any(message)
            .expect("what is handed out can be read");
        name_of(Record::decode(body).expect("written by us").native)
    }
}

/// The slot is a hash of the content, so that equal shard states have equal slots.
fn write_page(pages: &mut BTreeMap<PageSlot, Vec<u8>>, bytes: Vec<u8>) -> PageSlot {
    let sum = bytes
        .iter()
        .fold(14_695_981_039_346_656_037u64, |sum, byte| {
            (sum ^ u64::from(*byte)).wrapping_mul(1_099_511_628_211)
        });
    // The highest bit marks pages of the volatile shard.
    let slot = PageSlot(sum >> 1);
    pages.insert(slot, bytes);
    slot
}

/// Without the topology, because its counters include volatile objects, which are not replayed.
fn shard_state_of(state: &[u8]) -> &[u8] {
    let mut reader = ByteReader::new(state);
    if reader.take(2).expect("the versions of state and messages")[1] == 2 {
        reader.number().expect("the last extended entry");
    }
    reader.bytes().expect("a topology");
    reader.rest()
}

/// A delivered message.
#[derive(Clone, Copy, Debug)]
pub struct HeldMessage {
    pub session: SessionId,
    pub queue: QueueId,
    pub position: Position,
}

/// The hashes of all slices of the state.
pub fn round(node: &Node, size: u32) -> Vec<u128> {
    let slice = |start| node.slice_digest(broker::node::StateSlice { start, size });
    let next = |last: &broker::node::SliceDigest| (last.next != [0; 4]).then(|| slice(last.next));
    let slices = std::iter::successors(Some(slice([0; 4])), next);
    slices.map(|digest| digest.hash).collect()
}
