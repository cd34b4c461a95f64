//! The messages of one shovel: published into its source, consumed from its target, and counted.

use std::collections::{BTreeMap, BTreeSet};

use broker::command_batch::{
    AckMode, Command, DeliveryOutcome, Destination, IfDeleted, Positions, PublishCommand,
};
use broker::event::Event;
use broker::id::{Durability, NamespaceId, PartitionId, Position, QueueId, Token};
use broker::record::{Envelope, Record};
use broker::topology::{
    AddressSpec, Overflow, PartitionsSpec, QueueSpec, QueueType, Router, TopologyChange,
};
use formats::language::StoredLanguage;
use gateway::bridges::LinkStatus;
use gateway::internal_event::InternalEvent;
use store::Rng;

use super::super::counters::SimCounters;
use super::super::failure::{SimResult, ensure};
use super::super::node::SimNode;
use super::super::scenario::SCENARIO_SESSION;
use super::{BridgeBug, PASSWORD, Weather, change};

/// Encoded properties with delivery mode 2.
const PERSISTENT: [u8; 3] = [0x10, 0, 2];
/// The first offset of a topic, as after a migration.
const TOPIC_START: Position = Position(70_001);

/// What a shovel reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FlowSource {
    Queue,
    Stream,
    /// With one partition. That of the peer is read with the protocol of RocketMQ.
    Topic,
}

pub(super) struct SimFlow {
    pub name: &'static str,
    source: FlowSource,
    /// Those of the source and of the target.
    brokers: [usize; 2],
    prefetch: u64,
    /// The target refuses more. It may take a small message behind a large one that it has refused.
    body_bytes_max: Option<u64>,
    /// The number of a message is the token of its publish.
    published: BTreeSet<u64>,
    confirmed: BTreeSet<u64>,
    /// By position in the target, so that a message counts once if it is delivered again.
    arrived: BTreeMap<Position, u64>,
}

impl SimFlow {
    pub fn new(
        name: &'static str,
        source: FlowSource,
        brokers: [usize; 2],
        may_fill: bool,
        rng: &mut Rng,
    ) -> SimFlow {
        SimFlow {
            name,
            source,
            brokers,
            prefetch: 1 << rng.below(6),
            body_bytes_max: (may_fill && rng.below(2) == 0).then(|| 520 + rng.below(500)),
            published: BTreeSet::new(),
            confirmed: BTreeSet::new(),
            arrived: BTreeMap::new(),
        }
    }

    fn queue_name(&self, end: usize) -> String {
        format!("{}-{end}", self.name)
    }

    fn queue(&self, end: usize, node: &mut SimNode) -> QueueId {
        let topology = node.engine().node().topology();
        let found = topology
            .scope(NamespaceId::DEFAULT)
            .queue(&self.queue_name(end));
        found.expect("it is durable").id
    }

    /// `None` unless the source is a topic.
    fn partition(&self, node: &mut SimNode) -> Option<PartitionId> {
        let names = node.engine().node().topology().scope(NamespaceId::DEFAULT);
        let topic = names.address(&self.queue_name(0))?;
        let (group, _) = topic.spec.partition_groups().next()?;
        Some(PartitionId::new(topic.id, group, 0))
    }

    fn destination(&self, node: &mut SimNode) -> Destination {
        match self.partition(node) {
            Some(partition) => Destination::Partition(partition),
            None => Destination::Queue(self.queue(0, node)),
        }
    }

    fn declare_topic(&self, node: &mut SimNode) -> SimResult {
        change(node, self.topic())?;
        let start = Command::StartPartition {
            token: Token(0),
            partition: self.partition(node).expect("it is declared"),
            at: TOPIC_START,
        };
        node.batch().push(SCENARIO_SESSION, start);
        node.run_until_idle()
    }

    fn topic(&self) -> TopologyChange {
        let partitions = PartitionsSpec {
            read: 1,
            write: 1,
            permissions: 6,
            ordered: false,
            system: false,
            attributes: [].into(),
        };
        TopologyChange::SetPartitions(AddressSpec {
            partitions: Some(partitions),
            ..AddressSpec::new(self.queue_name(0), Router::Partitioned, Durability::Durable)
        })
    }

    pub fn declare(&self, brokers: &mut [SimNode; 2]) -> SimResult {
        for (end, at) in self.brokers.into_iter().enumerate() {
            let mut spec = QueueSpec::new(self.queue_name(end), Durability::Durable);
            if (end, self.source) == (0, FlowSource::Topic) {
                self.declare_topic(&mut brokers[at])?;
                continue;
            } else if (end, self.source) == (0, FlowSource::Stream) {
                spec.queue_type = QueueType::Stream;
            } else if end == 1 && self.body_bytes_max.is_some() {
                spec.options.body_bytes_max = self.body_bytes_max;
                spec.options.overflow = Some(Overflow::Refuse);
            }
            change(&mut brokers[at], TopologyChange::DeclareQueue(spec))?;
        }
        Ok(())
    }

    pub fn definition(&self, planted: BridgeBug) -> String {
        let remote = |at| format!("amqp://app:{PASSWORD}@{at}?heartbeat=1&connection_timeout=2000");
        let uri = |at| {
            if at == 0 {
                "amqp://".into()
            } else {
                remote(at)
            }
        };
        let [mut source, mut target] = self.brokers.map(uri);
        if planted == BridgeBug::SeparateEntries(self.name) {
            target = remote(0);
        }
        let ack_mode = match planted {
            BridgeBug::EarlySettlement => "on-publish",
            _ => "on-confirm",
        };
        let (name, prefetch) = (self.name, self.prefetch);
        let key = match self.source {
            FlowSource::Queue => r#""src-queue""#,
            FlowSource::Stream => {
                r#""src-consumer-args": {"x-stream-offset": "first"}, "src-queue""#
            }
            FlowSource::Topic if self.brokers[0] == 0 => r#""src-protocol": "local", "src-topic""#,
            FlowSource::Topic => {
                source = "rocketmq://1".into();
                r#""src-protocol": "rocketmq", "src-topic""#
            }
        };
        format!(
            r#"{{"src-uri": "{source}", {key}: "{name}-0", "dest-uri": "{target}", "dest-queue": "{name}-1",
                "src-prefetch-count": {prefetch}, "ack-mode": "{ack_mode}", "reconnect-delay": 0.02}}"#
        )
    }

    /// Sometimes a burst.
    pub fn publish(&mut self, brokers: &mut [SimNode; 2], rng: &mut Rng) {
        let node = &mut brokers[self.brokers[0]];
        let count = if rng.below(16) == 0 { rng.below(12) } else { 0 };
        for _ in 0..count {
            let (token, destination) = (node.token(), self.destination(node));
            let mut body = token.0.to_be_bytes().to_vec();
            body.resize(8 << rng.below(7), 0);
            let start = PERSISTENT.len() as u32;
            let envelope = Envelope {
                persistent: true,
                body: start..start + body.len() as u32,
                ..Envelope::new(StoredLanguage::Amqp.id(), "", "key", node.now)
            };
            let publish = PublishCommand {
                token: Some(token),
                envelope: &envelope,
                destinations: &[destination],
                tag_hash: 0,
                producer: None,
                if_deleted: IfDeleted::Notify,
            };
            node.batch()
                .publish(SCENARIO_SESSION, publish, &[&PERSISTENT, &body]);
            self.published.insert(token.0);
        }
    }

    /// Reads the events of broker `at`, and sometimes asks it for another message.
    pub fn consume(
        &mut self,
        at: usize,
        node: &mut SimNode,
        events: &[InternalEvent],
        rng: &mut Rng,
    ) -> SimResult {
        let target = (at == self.brokers[1]).then(|| self.queue(1, node));
        for InternalEvent { event, records, .. } in events {
            if let Event::Stored { token, .. } = event
                && at == self.brokers[0]
                && self.published.contains(&token.0)
            {
                self.confirmed.insert(token.0);
            } else if let Event::Got {
                delivery: Some(delivery),
                ..
            } = event
                && Some(delivery.queue) == target
            {
                let record = Record::decode(&records[0]).expect("a record");
                let number = u64::from_be_bytes(*record.body().first_chunk().expect("a number"));
                let is_known = self.published.contains(&number);
                ensure(is_known, || format!("{} has invented {number}", self.name))?;
                self.arrived.insert(delivery.position, number);
                let settle = Command::Settle {
                    queue: delivery.queue,
                    positions: Positions::One(delivery.position),
                    outcome: DeliveryOutcome::Accept,
                };
                node.batch().push(SCENARIO_SESSION, settle);
            }
        }
        if let Some(queue) = target.filter(|_| rng.below(2) == 0) {
            let get = Command::Get {
                token: Token(0),
                queue,
                holder: node.event_loop().new_consumer(),
                ack_mode: AckMode::Manual,
                ack_timeout_ms: None,
            };
            node.batch().push(SCENARIO_SESSION, get);
        }
        Ok(())
    }

    pub fn is_empty(&self, brokers: &mut [SimNode; 2]) -> bool {
        // Streams and topics keep their messages.
        (usize::from(self.source != FlowSource::Queue)..2).all(|end| {
            let node = &mut brokers[self.brokers[end]];
            let queue = self.queue(end, node);
            let status = node
                .engine()
                .node()
                .queue_report(queue)
                .expect("it exists")
                .status;
            (status.ready, status.unsettled) == (0, 0)
        })
    }

    /// Whether every confirmed message of a stream or topic has arrived. A queue shows that by being empty.
    pub fn is_complete(&self) -> bool {
        self.source == FlowSource::Queue
            || self
                .confirmed
                .is_subset(&self.arrived.values().copied().collect())
    }

    pub fn check_offsets(&self, brokers: &mut [SimNode; 2]) -> SimResult {
        let node = &mut brokers[self.brokers[0]];
        let Some(partition) = self.partition(node) else {
            return Ok(());
        };
        let report = node.engine().node().partition_report(partition);
        let (name, found) = (self.name, report.first..report.next);
        let counts = self.arrived.len()..=self.published.len();
        let is_kept = found.start == TOPIC_START
            && counts.contains(&((found.end.0 - found.start.0) as usize));
        ensure(is_kept, || format!("{name} has the offsets {found:?}"))
    }

    /// `restarts`: those that operators have ordered, of any link.
    pub fn check(
        &self,
        weather: Weather,
        restarts: u64,
        link: &LinkStatus,
        counters: &mut SimCounters,
    ) -> SimResult {
        let (name, distinct) = (
            self.name,
            BTreeSet::from_iter(self.arrived.values().copied()),
        );
        let lost = Vec::from_iter(self.confirmed.difference(&distinct));
        ensure(lost.is_empty(), || format!("{name} has lost {lost:?}"))?;
        let repeats = (self.arrived.len() - distinct.len()) as u64;
        let is_exact =
            self.brokers == [0, 0] || self.source != FlowSource::Queue || weather == Weather::Calm;
        let repeats_max = match weather {
            _ if is_exact => 0,
            Weather::Cuts => (link.counters.reconnects + restarts) * self.prefetch,
            Weather::Calm | Weather::Crashes => u64::MAX,
        };
        ensure(repeats <= repeats_max, || {
            format!("{name} has repeated {repeats} messages")
        })?;
        ensure(!is_exact || self.arrived.values().is_sorted(), || {
            format!("{name} has changed the order: {:?}", self.arrived.values())
        })?;
        let is_counted = link.counters.forwarded == self.arrived.len() as u64;
        ensure(is_counted || weather != Weather::Calm, || {
            format!("wrong counts: {link:?}")
        })?;
        if repeats > 0 {
            counters.count("repeat");
        }
        Ok(())
    }
}
