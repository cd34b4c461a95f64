//! Counts messages for the metrics of Apache's broker: by topic, type and group, with their sizes.
//!
//! The [`traffic`](crate::traffic) of tools has rates, and forgets idle topics. Prometheus needs finer totals that
//! last, so these are kept only by a server with the port for metrics.
//!
//! Caveat: a delayed message counts for its topic when it is sent, and not again when it is due.

use std::collections::BTreeMap;
use std::ops::Bound;

use broker::id::{AddressId, BrokerGroup, ConsumerGroupId, Position};
use broker::topology::{Topology, TopologyScope};
use declarations::rocketmq::topic::{self, TopicLookup};
use formats::partition::Order;
use gateway::rocketmq_report::{BrokerGauges, Meter, MeterKey, MeteredStep, SIZE_BOUNDS};
use remoting::message::RemotingRecord as Stored;
use remoting::message::properties::{RemotingProperties, name};

use crate::coordinator::RocketmqCoordinator;
use crate::produce::message::DeliveryTime;
use crate::produce::storing::StoreTarget;
use crate::settings::RocketmqSettings;

/// Each needs about 200 bytes. Further topics and groups are not counted until others are deleted.
const METERS_MAX: usize = 50_000;

#[derive(Debug)]
pub struct MessageMeters {
    is_on: bool,
    meters: BTreeMap<MeterKey, Meter>,
    /// The version of the topology at the last look for deleted topics and groups.
    topology_version: u64,
}

impl MessageMeters {
    pub fn new(settings: &RocketmqSettings) -> MessageMeters {
        MessageMeters {
            is_on: settings.metrics_port.is_some(),
            meters: BTreeMap::new(),
            topology_version: 0,
        }
    }

    pub fn after(&self, last: Option<MeterKey>) -> impl Iterator<Item = (MeterKey, Meter)> {
        let from = last.map_or(Bound::Unbounded, Bound::Excluded);
        let meters = self.meters.range((from, Bound::Unbounded));
        meters.map(|(key, meter)| (*key, *meter))
    }

    pub fn forget_deleted(&mut self, topology: &Topology) {
        if std::mem::replace(&mut self.topology_version, topology.version()) == topology.version() {
            return;
        }
        self.meters.retain(|(topic, step), _| {
            topology.address_by_id(*topic).is_some()
                && match step {
                    MeteredStep::Delivered(group) | MeteredStep::DeadLettered(group) => {
                        topology.group_by_id(*group).is_some()
                    }
                    MeteredStep::Sent { .. } | MeteredStep::Committed | MeteredStep::RolledBack => {
                        true
                    }
                }
        });
    }

    /// Counts a message from a producer.
    #[inline]
    pub fn sent(&mut self, topic: AddressId, message_type: &'static str, bytes: usize) {
        if self.is_on
            && let Some(meter) = self.add((topic, MeteredStep::Sent { message_type }), 1, bytes)
            && let Some(class) = SIZE_BOUNDS.iter().position(|bound| bytes as u64 <= *bound)
        {
            meter.sizes[class] += 1;
        }
    }

    fn add(&mut self, key: MeterKey, messages: usize, bytes: usize) -> Option<&mut Meter> {
        if self.meters.len() >= METERS_MAX && !self.meters.contains_key(&key) {
            return None;
        }
        let meter = self.meters.entry(key).or_default();
        meter.messages += messages as u64;
        meter.bytes += bytes as u64;
        Some(meter)
    }

    fn stored(&mut self, target: &StoreTarget<'_>, native: &[u8], names: TopologyScope<'_>) {
        let address = target.address;
        if let Some(group) =
            topic::dead_letter_group(&address.spec.name).and_then(|it| names.group(it))
        {
            let topic = first_topic(native, names).unwrap_or(address.id);
            self.add(
                (topic, MeteredStep::DeadLettered(group.id)),
                1,
                native.len(),
            );
        } else if target.origin.is_none() {
            let message_type = match target.due {
                _ if matches!(target.order, Order::Key(_)) => "fifo",
                DeliveryTime::Now => "normal",
                DeliveryTime::Delayed(..) | DeliveryTime::Timed(..) => "delay",
            };
            self.sent(address.id, message_type, native.len());
        }
    }
}

/// The topic to which the producer has sent a message that has come back.
fn first_topic(native: &[u8], names: TopologyScope<'_>) -> Option<AddressId> {
    let (stored, _) = Stored::decode(native).ok()?;
    find_topic(
        RemotingProperties::new(stored.properties).get(name::RETRY_TOPIC)?,
        names,
    )
}

fn find_topic(name: &str, names: TopologyScope<'_>) -> Option<AddressId> {
    match topic::find(names, name) {
        TopicLookup::Topic(address, _) => Some(address.id),
        TopicLookup::Taken | TopicLookup::Absent => None,
    }
}

impl RocketmqCoordinator {
    /// Counts a message from a producer, or a dead letter. Retries and commits have been counted before.
    #[inline]
    pub fn meter_stored(
        &mut self,
        target: &StoreTarget<'_>,
        native: &[u8],
        names: TopologyScope<'_>,
    ) {
        if self.meters.is_on {
            self.meters.stored(target, native, names);
        }
    }

    #[inline]
    pub fn meter_delivered(
        &mut self,
        topic: AddressId,
        group: ConsumerGroupId,
        messages: usize,
        bytes: usize,
    ) {
        if self.meters.is_on {
            self.meters
                .add((topic, MeteredStep::Delivered(group)), messages, bytes);
        }
    }

    /// Must be called while the half message is still known.
    pub fn meter_decision(&mut self, half: Position, step: MeteredStep, names: TopologyScope<'_>) {
        if self.meters.is_on
            && let Some(topic) = self
                .half(half, names)
                .and_then(|it| find_topic(it.topic(), names))
        {
            self.meters.add((topic, step), 1, 0);
        }
    }

    pub fn gauges(&self) -> BrokerGauges {
        let mut halves = BTreeMap::<_, u64>::new();
        for (namespace, own) in self.halves.iter() {
            own.topics()
                .for_each(|topic| *halves.entry((namespace, topic)).or_default() += 1);
        }
        BrokerGauges {
            permission: self.tools.permission(BrokerGroup(0)),
            half_messages: halves
                .into_iter()
                .map(|((namespace, topic), count)| (namespace, topic.into(), count))
                .collect(),
        }
    }
}
