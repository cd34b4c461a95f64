//! The environment of a front end: a node, a log in memory that is durable at once, and a constant
//! time.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;

use broker::command_batch::CommandBatch;
use broker::counters::ClientCounters;
use broker::event::{Effects, Event, Load, Records, ShardEntry};
use broker::id::{Index, MessageRef, Millis, NamespaceId, SessionId, ShardId};
use broker::node::PublisherPace;
use broker::node::{Node, NodeConfig};
use broker::padded_bytes::PaddedBytes;
use broker::properties::Properties;
use broker::record::Record;
use broker::topology::{NamespaceAccess, Topology, TopologyLimits, TopologyScope};
use gateway::access::{Access, Credentials, Denied, User};
use gateway::dial::{DialFailure, Dialler, Endpoint};
use gateway::event_loop::{AccessControl, ConnectionBuffers, Engine, EventLoop};
use gateway::frontend::{
    Alarms, CloseMode, Connections, CoreConnections, Dials, Frontend, FrontendKind, Logins, Peer,
    Protocol,
};
use gateway::frontends::Frontends;
use gateway::output_budget::OutputBudget;
use store::{LogEntryBuilder, LogShard, RecordSlot, Term};

use crate::BATCH;

/// Log entries that can be read back. A fast consumer needs only the last ones.
const ENTRIES_KEPT: usize = 256;
/// More turns mean an endless loop.
const TURNS_MAX: usize = 10_000;

pub struct ConversationWorld {
    event_loop: EventLoop<ConversationEngine, ConversationConnection, AllowAll>,
}

struct ConversationEngine {
    node: Node,
    log: ConversationLog,
    effects: Effects,
    meta: Vec<u8>,
}

/// The entries of the log, and those of the volatile shard.
#[derive(Default)]
struct ConversationLog {
    entries: VecDeque<(Index, store::LogEntry)>,
    volatile: VecDeque<(Index, store::LogEntry)>,
}

/// The only connection.
struct ConversationConnection {
    session: SessionId,
    inbox: Vec<u8>,
    out: Vec<u8>,
    has_input: bool,
}

/// Accepts every user and allows everything.
#[derive(Clone, Copy)]
struct AllowAll;

impl ConversationWorld {
    /// A new node with one connection to this front end.
    pub fn new(protocol: Protocol, frontend: Box<dyn Frontend>) -> ConversationWorld {
        ConversationWorld::with_session(protocol.session(1), frontend)
    }

    /// A new node with one connection, whose session names its protocol and dialect.
    pub fn with_session(session: SessionId, frontend: Box<dyn Frontend>) -> ConversationWorld {
        let node = Node::new(NodeConfig {
            addresses: [
                declarations::predeclared::predeclared(),
                declarations::rocketmq::reserved_topics::configured_topics(
                    "DefaultCluster",
                    ["broker-a"],
                ),
            ]
            .concat(),
            implicit_binding: declarations::implicit_binding::implicit_binding,
            limits: TopologyLimits::default(),
            tag_hash: formats::partition::tag_hash,
            implicit_options: declarations::activemq::names::queue_options,
            partition_age_ms: declarations::rocketmq::attributes::reserved_ms,
            default_age_ms: declarations::rocketmq::changed_settings::default_age_ms,
        });
        let engine = ConversationEngine {
            node,
            log: ConversationLog::default(),
            effects: Effects::default(),
            meta: Vec::new(),
        };
        let connection = ConversationConnection {
            session,
            inbox: Vec::new(),
            out: Vec::new(),
            has_input: false,
        };
        let mut entropy = 0;
        let count = move || {
            entropy += 1;
            entropy
        };
        let kind = FrontendKind::of_session(session).expect("a client's session");
        let mut frontends = Frontends::default();
        frontends.insert(kind, frontend, NamespaceId::DEFAULT);
        let mut event_loop = EventLoop::new(engine, connection, frontends, AllowAll, count);
        event_loop.now = Millis(1_700_000_000_000);
        let mut world = ConversationWorld { event_loop };
        world.run();
        let end = |port| SocketAddr::from(([127, 0, 0, 1], port));
        let peer = Peer {
            protocol: world.protocol(),
            remote: end(50_000),
            local: end(5_672),
        };
        world.event_loop.opened(session, peer);
        world.run();
        world
    }

    /// Passes bytes of the client and runs until there is no more work.
    pub fn send(&mut self, bytes: &[u8]) {
        self.send_parts(&[bytes]);
    }

    /// Like [`ConversationWorld::send`], for bytes that arrive together.
    pub fn send_parts(&mut self, parts: &[&[u8]]) {
        let connection = &mut self.event_loop.connections;
        for bytes in parts {
            connection.inbox.extend_from_slice(bytes);
        }
        connection.has_input = true;
        self.run();
    }

    /// The bytes that the client has received since [`ConversationWorld::forget`].
    pub fn received(&self) -> &[u8] {
        &self.event_loop.connections.out
    }

    pub fn forget(&mut self) {
        self.event_loop.connections.out.clear();
    }

    /// Panics unless the whole batches among `count` messages were confirmed and delivered once. Otherwise, a refusal
    /// could pass as a cheap message.
    pub fn assert_delivered(&mut self, count: u64) {
        let (count, counters) = (count / BATCH * BATCH, self.counters());
        assert_eq!(counters.confirmed, count, "{counters:?}");
        assert_eq!(counters.deliveries.delivered, count, "{counters:?}");
    }

    /// Like [`ConversationWorld::assert_delivered`], and all batches but the last must be acknowledged.
    pub fn assert_acknowledged(&mut self, count: u64) {
        self.assert_delivered(count);
        let deliveries = self.counters().deliveries;
        assert_eq!(deliveries.acknowledged + BATCH, deliveries.delivered);
    }

    fn counters(&mut self) -> ClientCounters {
        let protocol = self.protocol();
        self.event_loop.frontends.counters(protocol).0
    }

    fn protocol(&self) -> Protocol {
        Protocol::of(self.event_loop.connections.session).expect("a client's session")
    }

    fn run(&mut self) {
        for _ in 0..TURNS_MAX {
            let Ok(worked) = self.event_loop.turn(|_| Alarms::NONE);
            if !worked && !self.event_loop.connections.has_input {
                return;
            }
        }
        panic!("the conversation does not become idle");
    }
}

impl Engine for ConversationEngine {
    type Error = Infallible;

    fn topology(&self) -> &Topology {
        self.node.topology()
    }

    fn queue_report(&self, queue: broker::id::QueueId) -> Option<broker::counters::QueueReport> {
        self.node.queue_report(queue)
    }

    fn queue_sizes(&self, queue: broker::id::QueueId) -> Option<broker::counters::QueueSizes> {
        self.node.queue_sizes(queue)
    }

    fn records(&self) -> &dyn Records {
        &self.log
    }

    fn complete(&mut self) -> Result<bool, Infallible> {
        Ok(false)
    }

    fn has_work(&self) -> bool {
        self.node.has_work()
    }

    fn deadline(&self) -> Option<Millis> {
        self.node.deadline()
    }

    fn publisher_pace(&self, session: SessionId, now: Millis) -> PublisherPace {
        self.node.publisher_pace(session, now)
    }

    fn time_skipped(&mut self, ms: u64) {
        self.node.time_skipped(ms);
    }

    fn has_room_for_job(&self, user: &str) -> bool {
        self.node.has_room_for_job(user)
    }

    fn set_alarm(&mut self, is_raised: bool) {
        self.node.set_alarm(is_raised);
    }

    fn step(&mut self, batch: CommandBatch, now: Millis) -> Result<usize, Infallible> {
        self.node.handle(batch, now, &self.log, &mut self.effects);
        let mut messages = 0;
        for entry in std::mem::take(&mut self.effects.entries) {
            messages += entry.heads.len();
            if let Some(index) = self.log.append(entry, &mut self.meta) {
                self.node.synced(index);
            }
        }
        self.node.advance(now, &self.log, &mut self.effects);
        for load in std::mem::take(&mut self.effects.loads) {
            let Load::Records(messages) = load else {
                panic!("no page was ever written");
            };
            messages
                .into_iter()
                .for_each(|message| self.node.record_gone(message));
        }
        Ok(messages)
    }

    fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.effects.events)
    }

    fn events_delivered(&mut self, emptied: Vec<Event>) {
        self.effects.events = emptied;
        self.effects.released.clear();
    }

    fn commit(&mut self) -> bool {
        false
    }

    fn commit_in_background(&mut self) {}
}

impl ConversationLog {
    /// Builds the entry as for the disk. Returns its index if it belongs to the log.
    fn append(&mut self, entry: ShardEntry, meta: &mut Vec<u8>) -> Option<Index> {
        let index = entry.index;
        let sizes = entry.heads.iter().map(|head| head.size);
        let mut builder = LogEntryBuilder::with_padded_records(entry.records.into_parts(), sizes)
            .expect("small frames");
        for (slot, head) in (0..).zip(entry.heads.iter()) {
            meta.clear();
            head.encode_meta(meta);
            builder
                .set_meta(RecordSlot::new(slot), meta)
                .expect("small frames");
        }
        if !entry.facts.is_empty() {
            builder.push_facts(&entry.facts).expect("small frames");
        }
        let time = store::LogTime(entry.time.0);
        let finished = builder.finish(
            store::LogIndex::new(index.0),
            LogShard::new(ShardId::LOG.0),
            Term(0),
            time,
        );
        let is_volatile = entry.shard == ShardId::VOLATILE;
        let kept = if is_volatile {
            &mut self.volatile
        } else {
            &mut self.entries
        };
        kept.push_back((index, finished));
        if kept.len() > ENTRIES_KEPT {
            kept.pop_front();
        }
        (!is_volatile).then_some(index)
    }
}

impl Records for ConversationLog {
    fn record(&self, message: MessageRef) -> Option<&[u8]> {
        let entries = if message.shard() == ShardId::VOLATILE {
            &self.volatile
        } else {
            &self.entries
        };
        let at = entries
            .binary_search_by_key(&message.index(), |(index, _)| *index)
            .ok()?;
        entries[at].1.record(RecordSlot::new(message.slot()))
    }

    fn with_properties(&self, record: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
        formats::view::with_properties(record, look);
    }
}

/// Its cost is in the counts, so it has no table and no limits, unlike the connections of the tests.
impl Connections for ConversationConnection {
    fn output_budget_mut(&mut self) -> Option<&mut OutputBudget> {
        None
    }

    fn out(&mut self, _session: SessionId) -> &mut Vec<u8> {
        &mut self.out
    }

    fn unsent(&self, _session: SessionId) -> usize {
        0
    }

    fn close(&mut self, _session: SessionId, closing: CloseMode) {
        panic!(
            "the broker ends the connection: {closing:?} {:?}",
            String::from_utf8_lossy(&self.out)
        );
    }

    fn resume(&mut self, _session: SessionId) {
        self.has_input = true;
    }

    fn pause_reading(&mut self, _session: SessionId) {
        self.has_input = false;
    }

    fn resume_reading(&mut self, _session: SessionId) {
        self.has_input = true;
    }

    fn as_core(&self) -> Option<&dyn CoreConnections> {
        Some(self)
    }

    fn as_core_mut(&mut self) -> Option<&mut dyn CoreConnections> {
        Some(self)
    }
}

impl Logins for ConversationConnection {
    fn set_authenticated(&mut self, _: SessionId) {}

    fn set_namespace(&mut self, _: SessionId, _: NamespaceId, _: u64) -> bool {
        true
    }

    fn set_user(&mut self, _: SessionId, _: &Arc<str>, _: u64) -> bool {
        true
    }

    fn connection_counts(&self, _: NamespaceId, _: &Arc<str>) -> [u64; 2] {
        [0, 0]
    }

    fn expect_frame(&mut self, _: SessionId, _: usize) {}
}

impl Dials for ConversationConnection {
    fn dial(&mut self, _dialler: Dialler, endpoint: &Endpoint) -> SessionId {
        panic!("a conversation has one connection, and none to {endpoint}");
    }

    fn check_dial(&self, _: &Endpoint) -> Result<(), DialFailure> {
        Ok(())
    }
}

impl ConnectionBuffers for ConversationConnection {
    fn relieve(&mut self, _: &mut CommandBatch) {}

    fn output_budget(&self) -> Option<&OutputBudget> {
        None
    }

    fn measure_unsent(&mut self, _: SessionId) -> Option<usize> {
        None
    }

    fn take_resumed(&mut self) -> Vec<SessionId> {
        let has_input = std::mem::take(&mut self.has_input);
        has_input.then_some(self.session).into_iter().collect()
    }

    fn take_unread(&mut self, _session: SessionId) -> PaddedBytes {
        std::mem::take(&mut self.inbox).into()
    }

    fn keep_unread(&mut self, _session: SessionId, bytes: PaddedBytes, consumed: usize) {
        let mut bytes = bytes.into_vec();
        bytes.drain(..consumed);
        self.inbox = bytes;
    }
}

impl AccessControl for AllowAll {
    fn access<'a>(&'a self, _topology: &'a Topology, _now: Millis) -> impl Access + 'a {
        *self
    }
}

impl Access for AllowAll {
    fn authenticate(&self, peer: &Peer, _credentials: Credentials<'_>) -> Result<User, Denied> {
        self.anonymous(peer).ok_or_else(Denied::default)
    }

    fn anonymous(&self, _peer: &Peer) -> Option<User> {
        Some(User::with_id("guest"))
    }

    fn has_signing_users(&self) -> bool {
        false
    }

    fn namespace_access<'t>(&self, _user: &User, _names: TopologyScope<'t>) -> NamespaceAccess<'t> {
        NamespaceAccess::Full
    }
}
