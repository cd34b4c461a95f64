//! Measures the calls of a node that visit all queues. A member of a cluster must not spend more than a
//! third of the election timeout in one turn, 500 ms by default, or it is deposed.
//!
//! `cargo run --release -p broker --example turns [MESSAGES_PER_QUEUE]`
//!
//! Each queue has a binding, a policy and some messages; a tenth as many exclusive queues exist beside
//! them. A figure is the processor time of the longest single call, in the best of [`ROUNDS`] rounds.

use std::time::Duration;

use broker::command_batch::{Command, CommandBatch, Destination, IfDeleted, PublishCommand};
use broker::event::{Effects, PageSlot, Records, ShardEntry};
use broker::id::{Durability, Index, MessageRef, Millis, NamespaceId, SessionId, ShardId, Token};
use broker::node::{Node, NodeConfig};
use broker::properties::Properties;
use broker::record::{Envelope, Language, Record};
use broker::topology::{
    AddressSpec, BindingTargetName, PolicyLayer, PolicyOptions, PolicySpec, PolicyTargets,
    QueueOptions, QueueSpec, Router, TopologyChange, TopologyLimits, UnusedCondition,
};

const QUEUES: [usize; 2] = [10_000, 100_000];
const ROUNDS: usize = 3;
const MESSAGES_PER_QUEUE: usize = 10;
/// Commands in one batch while the node is filled.
const BATCH_COMMANDS: usize = 500;
const SESSION: SessionId = SessionId(1);
const HOUR_MS: u64 = 3_600_000;

/// No message is delivered, so no record is read.
struct UnreadRecords;

impl Records for UnreadRecords {
    fn record(&self, _: MessageRef) -> Option<&[u8]> {
        None
    }

    fn with_properties(&self, _: &Record<'_>, look: &mut dyn FnMut(&dyn Properties)) {
        look(&());
    }
}

/// A leader and a follower, with a log that is durable at once.
struct MeasuredPair {
    leader: Node,
    follower: Node,
    now: Millis,
    commands: CommandBatch,
    /// The longest call of the follower since this was last taken.
    longest_replay: Duration,
    pages: u64,
}

fn member() -> Node {
    let mut node = Node::new(NodeConfig {
        addresses: vec![AddressSpec::new("", Router::Direct, Durability::Durable)],
        implicit_binding: |_| None,
        limits: TopologyLimits::default(),
        tag_hash: |_| 0,
        implicit_options: |_| QueueOptions::default(),
        partition_age_ms: |_| None,
        default_age_ms: |_, configured| configured,
    });
    node.set_replicated();
    node
}

/// The time for which this thread has run, so that other processes do not count. The kernel updates it at
/// each tick, every few milliseconds.
fn processor_time() -> Duration {
    let counters = std::fs::read_to_string("/proc/thread-self/schedstat").expect("Linux has it");
    let ns = counters.split(' ').next().and_then(|ns| ns.parse().ok());
    Duration::from_nanos(ns.expect("it begins with a number"))
}

/// Without the time to drop the result: a server does that on another thread.
fn timed<T>(call: impl FnOnce() -> T) -> Duration {
    let started = processor_time();
    let _result = std::hint::black_box(call());
    processor_time() - started
}

impl MeasuredPair {
    fn filled(queues: usize, messages: usize) -> MeasuredPair {
        let mut pair = MeasuredPair {
            leader: member(),
            follower: member(),
            now: Millis(1_800_000_000_000),
            commands: CommandBatch::default(),
            longest_replay: Duration::ZERO,
            pages: 0,
        };
        pair.leader.begin_lead(pair.now);
        pair.change(policy(HOUR_MS));
        let address = AddressSpec::new("events", Router::Pattern, Durability::Durable);
        pair.change(TopologyChange::DeclareAddress(address));
        for number in 0..queues {
            pair.declare(format!("orders.{number}"), None);
            if number % 10 == 0 {
                pair.declare(format!("replies.{number}"), Some(SESSION));
            }
            if number % BATCH_COMMANDS == 0 {
                pair.run();
            }
        }
        pair.run();
        let topology = pair.leader.topology().clone();
        let all = topology.scope(NamespaceId::DEFAULT).queues();
        let shared = all.filter(|queue| queue.spec.owner.is_none());
        let shared: Vec<_> = shared.map(|queue| Destination::Queue(queue.id)).collect();
        for destinations in shared.chunks(BATCH_COMMANDS) {
            (0..messages).for_each(|_| pair.publish(destinations));
            pair.run();
        }
        pair
    }

    fn change(&mut self, change: TopologyChange) {
        let command = Command::change(Token(1), NamespaceId::DEFAULT, change);
        self.commands.push(SESSION, command);
    }

    fn declare(&mut self, name: String, owner: Option<SessionId>) {
        self.change(TopologyChange::DeclareQueue(QueueSpec {
            owner,
            ..QueueSpec::new(name.as_str(), Durability::Durable)
        }));
        self.change(TopologyChange::Bind {
            source: "events".into(),
            key: name.as_str().into(),
            target: BindingTargetName::Queue(name.into()),
            filter: None,
            arguments: [].into(),
        });
    }

    fn publish(&mut self, destinations: &[Destination]) {
        let publish = PublishCommand {
            token: None,
            envelope: &Envelope::new(Language(1), "events", "key", self.now),
            destinations,
            tag_hash: 0,
            producer: None,
            if_deleted: IfDeleted::Notify,
        };
        self.commands.publish(SESSION, publish, &[b"body"]);
    }

    /// Runs steps of the leader until it has no work, and returns the longest.
    fn run(&mut self) -> Duration {
        let mut longest = Duration::ZERO;
        loop {
            let mut effects = Effects::default();
            let (node, batch) = (&mut self.leader, std::mem::take(&mut self.commands));
            longest = longest.max(timed(|| {
                node.handle(batch, self.now, &UnreadRecords, &mut effects);
                effects.entries.retain(|entry| entry.shard == ShardId::LOG);
                node.synced(effects.entries.last().map_or(Index(0), |last| last.index));
                node.advance(self.now, &UnreadRecords, &mut effects);
            }));
            effects.entries.iter().for_each(|entry| self.replay(entry));
            self.now = self.now.plus(1);
            if !self.leader.has_work() && !self.leader.has_deferred_work() {
                return longest;
            }
        }
    }

    fn replay(&mut self, entry: &ShardEntry) {
        let mut metas = vec![Vec::new(); entry.heads.len()];
        for (head, meta) in entry.heads.iter().zip(&mut metas) {
            head.encode_meta(meta);
        }
        let sizes = entry.heads.iter().map(|head| head.size);
        let mut metas = sizes.zip(metas.iter().map(Vec::as_slice));
        let took = timed(|| {
            let follower = &mut self.follower;
            let replayed = follower.replay(entry.index, entry.time, &mut metas, &entry.facts);
            replayed.expect("written by the leader");
        });
        self.longest_replay = self.longest_replay.max(took);
    }

    fn checkpoint(&mut self) -> Duration {
        let write = &mut |_| {
            self.pages += 1;
            PageSlot(self.pages)
        };
        let (mut longest, mut is_ready) = (Duration::ZERO, false);
        while !is_ready {
            let slice = || is_ready = self.leader.prepare_checkpoint(usize::MAX, write);
            longest = longest.max(timed(slice));
        }
        longest.max(timed(|| self.leader.begin_checkpoint(write)))
    }

    fn cease_lead(&mut self) -> Duration {
        timed(|| self.leader.cease_lead())
    }
}

fn policy(message_ttl_ms: u64) -> TopologyChange {
    TopologyChange::SetPolicy(PolicySpec {
        targets: PolicyTargets {
            queues: true,
            addresses: false,
        },
        options: PolicyOptions {
            message_ttl_ms: Some(message_ttl_ms),
            idle_ms: Some(HOUR_MS),
            ..PolicyOptions::default()
        },
        ..PolicySpec::new("all", PolicyLayer::User, ".*")
    })
}

/// The longest slice of a whole round, with the size that a leader asks for.
fn longest_slice(node: &Node) -> Duration {
    let (mut start, size, mut longest) = ([0; 4], 1 << 15, Duration::ZERO);
    loop {
        let slice = broker::node::StateSlice { start, size };
        longest = longest.max(timed(|| start = node.slice_digest(slice).next));
        if start == [0; 4] {
            return longest;
        }
    }
}

fn round(queues: usize, messages: usize) -> Vec<(&'static str, Duration)> {
    let mut pair = MeasuredPair::filled(queues, messages);
    let mut times = vec![("checkpoint", pair.checkpoint())];
    times.push(("a slice for a digest", longest_slice(&pair.leader)));
    let eviction = timed(|| pair.leader.first_live_index(Index(1)));
    times.push(("search for settled entries", eviction));
    times.push(("skip time", timed(|| pair.leader.time_skipped(1))));
    pair.change(policy(2 * HOUR_MS));
    times.push(("change a policy", pair.run()));
    times.push((
        "settle marks at a stop",
        timed(|| pair.leader.settle_marks()),
    ));
    times.push(("cease to lead", pair.cease_lead()));
    std::mem::swap(&mut pair.leader, &mut pair.follower);
    times.push(("begin to lead", timed(|| pair.leader.begin_lead(pair.now))));
    times.push(("first steps of a lead", pair.run()));
    pair.longest_replay = Duration::ZERO;
    pair.change(TopologyChange::DeleteAddress {
        name: "events".into(),
        condition: UnusedCondition::NotRequired,
    });
    times.push(("delete the exchange", pair.run()));
    times.push(("the same on a follower", pair.longest_replay));
    pair.now = pair.now.plus(2 * HOUR_MS);
    pair.longest_replay = Duration::ZERO;
    times.push(("all queues expire", pair.run()));
    times.push(("the same on a follower", pair.longest_replay));
    assert_eq!(pair.leader.topology().queue_count(), 0);
    assert_eq!(pair.leader.digest(), pair.follower.digest());
    times
}

fn main() {
    let messages = std::env::args().nth(1);
    let messages = messages.map_or(MESSAGES_PER_QUEUE, |text| {
        text.parse().expect("the number of messages in each queue")
    });
    let [few, many] = QUEUES.map(|queues| {
        let rounds = (0..ROUNDS).map(|_| round(queues, messages));
        let best =
            rounds.reduce(|best, next| best.into_iter().zip(next).map(|(a, b)| a.min(b)).collect());
        best.expect("there are rounds")
    });
    println!(
        "{:28}{:>10}{:>10}",
        "ms, with queues:", QUEUES[0], QUEUES[1]
    );
    for ((name, few), (_, many)) in few.into_iter().zip(many) {
        println!("{name:28}{:10}{:10}", few.as_millis(), many.as_millis());
    }
}
