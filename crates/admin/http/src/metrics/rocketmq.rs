//! Topics and consumer groups, with the names of Apache's exporter for RocketMQ.
//!
//! Caveats: the exporter also has figures of single clients and the broker's thread pools; they are
//! left out. A rate is an average since the last scrape, of at least five seconds.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use broker::counters::PartitionReport;
use broker::id::{AddressId, ConsumerGroupId, NamespaceId, PartitionId};
use broker::topology::TopologyScope;
use control::lists::{connected_groups_in, cursors, is_topic, partition_reports, partitions};
use control::queries;
use declarations::rocketmq::topic::{DEAD_PREFIX, RETRY_PREFIX};
use gateway::frontend::Protocol;
use server::mailbox::LoopEnded;
use server::nodes::shared_settings::SharedValues;

use super::reading::Scrape;
use super::text::{MetricKind, MetricsText, ScrapeResult};
use crate::statistics::rates::RateTable;

/// Of the exporter, for groups whose members share the messages.
const CLUSTERING: &str = "1";

/// The counters of the last scrape.
#[derive(Default)]
pub(super) struct RocketmqRates {
    /// Messages and bytes that were stored.
    topics: Mutex<RateTable<AddressId, 2>>,
    /// Messages that were stored, and that are unread. Offsets would also count their holes.
    groups: Mutex<RateTable<(AddressId, ConsumerGroupId), 2>>,
    /// Messages from and to all clients.
    broker: Mutex<RateTable<(), 2>>,
}

/// Tells the virtual hosts of teams by a label. The listener's has none, so that its series are those of Apache.
#[derive(Clone, Copy)]
pub(super) struct VhostLabels<'t> {
    pub usual: TopologyScope<'t>,
}

type VhostLabel<'t> = Option<(&'static str, &'t str)>;

impl<'t> VhostLabels<'t> {
    pub fn read(scrape: &'t Scrape<'_>) -> Result<VhostLabels<'t>, LoopEnded> {
        let usual = queries::namespace_of(&scrape.node.control.handle, Protocol::Rocketmq)?;
        Ok(VhostLabels {
            usual: scrape.topology.scope(usual),
        })
    }

    pub fn of(self, namespace: NamespaceId) -> VhostLabel<'t> {
        let name = self.usual.topology().namespace_name(namespace);
        (namespace != self.usual.namespace()).then_some(("vhost", name))
    }
}

fn sample_in<'l>(
    vhost: VhostLabel<'l>,
    labels: &[(&'l str, &'l str)],
    value: f64,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    out.sample(&Vec::from_iter(labels.iter().copied().chain(vhost)), value)
}

struct MeasuredTopic<'t> {
    vhost: VhostLabel<'t>,
    name: &'t str,
    /// Messages that were ever stored.
    offset: u64,
    /// Messages and bytes per second.
    rates: [f32; 2],
}

/// A group in one topic.
struct MeasuredGroup<'t> {
    vhost: VhostLabel<'t>,
    group: &'t str,
    topic: &'t str,
    /// The sum of its stored offsets.
    offset: u64,
    lag: u64,
    rate: f32,
    members: usize,
}

pub(super) fn write(
    scrape: &Scrape<'_>,
    rates: &RocketmqRates,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    let mut stored = BTreeMap::new();
    let topics = read_topics(scrape, rates, &mut stored)?;
    let groups = read_groups(scrape, rates, &stored)?;
    let broker = &scrape.node.broker;
    let shared = SharedValues::in_effect(&scrape.topology);
    let (cluster, name) = match &shared {
        Some(shared) => (&shared.cluster_name, &shared.broker_name),
        None => (&broker.cluster, &broker.name),
    };
    let place = [("cluster", &**cluster), ("broker", &**name)];
    write_broker(place, scrape, rates, out)?;
    write_topics(place, &topics, out)?;
    write_groups(place, &groups, out)
}

fn rates_now<K: Copy + Eq + std::hash::Hash, const N: usize>(
    table: &Mutex<RateTable<K, N>>,
    key: K,
    started: Instant,
    counters: [u64; N],
) -> [f32; N] {
    let mut table = table.lock().unwrap_or_else(PoisonError::into_inner);
    table.rates_now(key, started, counters)
}

/// Also adds to `stored` how many messages each of their queues has got since the start.
fn read_topics<'t>(
    scrape: &'t Scrape<'_>,
    rates: &RocketmqRates,
    stored: &mut BTreeMap<PartitionId, u64>,
) -> Result<Vec<MeasuredTopic<'t>>, LoopEnded> {
    let handle = &scrape.node.control.handle;
    let (vhosts, topology) = (VhostLabels::read(scrape)?, &scrape.topology);
    let addresses = topology
        .namespaces()
        .flat_map(|it| topology.scope(it.id).addresses());
    let mut rows = Vec::new();
    for address in addresses.filter(|address| is_topic(address)) {
        let ids = partitions(address);
        let reports = partition_reports(handle, &ids)?;
        let messages = reports.iter().map(|report| report.stored.messages);
        stored.extend(ids.into_iter().zip(messages));
        let sum =
            |of: fn(&PartitionReport) -> u64| reports.iter().map(of).fold(0, u64::saturating_add);
        let counters = [
            sum(|report| report.stored.messages),
            sum(|report| report.stored.bytes),
        ];
        rows.push(MeasuredTopic {
            vhost: vhosts.of(address.spec.namespace),
            name: &address.spec.name,
            offset: sum(|report| report.next.0),
            rates: rates_now(
                &rates.topics,
                address.id,
                scrape.node.control.started,
                counters,
            ),
        });
    }
    Ok(rows)
}

fn read_groups<'t>(
    scrape: &'t Scrape<'_>,
    rates: &RocketmqRates,
    stored: &BTreeMap<PartitionId, u64>,
) -> Result<Vec<MeasuredGroup<'t>>, LoopEnded> {
    let handle = &scrape.node.control.handle;
    let (vhosts, connected) = (
        VhostLabels::read(scrape)?,
        connected_groups_in(handle, None)?,
    );
    let members = connected
        .iter()
        .map(|it| ((it.namespace, &*it.name), it.members.len()));
    let members = BTreeMap::from_iter(members);
    let mut sums: BTreeMap<(AddressId, ConsumerGroupId), [u64; 3]> = BTreeMap::new();
    for cursor in cursors(handle)? {
        let Some(messages) = stored.get(&cursor.partition) else {
            continue;
        };
        let sum = sums.entry((cursor.partition.address, cursor.group));
        let [offset, stored, lag] = sum.or_default();
        *offset = offset.saturating_add(cursor.offset.0);
        *stored += messages;
        *lag += cursor.lag;
    }
    let started = scrape.node.control.started;
    let row = |(key, [offset, stored, lag]): ((AddressId, ConsumerGroupId), [u64; 3])| {
        let topic = &scrape.topology.address_by_id(key.0)?.spec;
        let (namespace, topic) = (topic.namespace, &*topic.name);
        let group = &*scrape.topology.group_by_id(key.1)?.spec.name;
        let [arrivals, growth] = rates_now(&rates.groups, key, started, [stored, lag]);
        let rate = (arrivals - growth).max(0.0);
        Some(MeasuredGroup {
            vhost: vhosts.of(namespace),
            group,
            topic,
            offset,
            lag,
            rate,
            members: members.get(&(namespace, group)).copied().unwrap_or(0),
        })
    };
    Ok(sums.into_iter().filter_map(row).collect())
}

fn write_broker(
    place: [(&str, &str); 2],
    scrape: &Scrape<'_>,
    rates: &RocketmqRates,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    let mut protocols = scrape.overview.protocols.iter();
    let clients = protocols.find(|(protocol, _)| *protocol == Protocol::Rocketmq);
    let counters = clients.map_or([0; 2], |(_, clients)| {
        [clients.published, clients.deliveries.delivered]
    });
    let started = scrape.node.control.started;
    let [stored, delivered] = rates_now(&rates.broker, (), started, counters);
    let disk = scrape.overview.usage.disk;
    let disk = disk.map_or([f64::NAN; 2], |disk| {
        [disk.total_bytes as f64, disk.free_bytes as f64]
    });
    for (name, help, value) in [
        (
            "broker_tps",
            "Messages stored per second",
            f64::from(stored),
        ),
        (
            "broker_qps",
            "Messages delivered per second",
            f64::from(delivered),
        ),
        (
            "brokeruntime_commitlog_disk_ratio",
            "Part of the disk that is used",
            (disk[0] - disk[1]) / disk[0],
        ),
        (
            "brokeruntime_commitlogdir_capacity_total",
            "Size of the disk in bytes",
            disk[0],
        ),
        (
            "brokeruntime_commitlogdir_capacity_free",
            "Free space of the disk in bytes",
            disk[1],
        ),
    ] {
        out.begin(("rocketmq_", name), MetricKind::Gauge, help);
        out.sample(&place, value)?;
    }
    Ok(())
}

fn write_topics(
    [cluster, broker]: [(&str, &str); 2],
    topics: &[MeasuredTopic<'_>],
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    type TopicValue = fn(&MeasuredTopic<'_>) -> f64;
    let metrics: [(&str, &str, TopicValue); 3] = [
        (
            "producer_tps",
            "Messages sent to the topic per second",
            |topic| topic.rates[0].into(),
        ),
        (
            "producer_message_size",
            "Bytes sent to the topic per second",
            |topic| topic.rates[1].into(),
        ),
        (
            "producer_offset",
            "Sum of the next offsets of the topic's queues",
            |topic| topic.offset as f64,
        ),
    ];
    for (name, help, value) in metrics {
        out.begin(("rocketmq_", name), MetricKind::Gauge, help);
        for topic in topics {
            sample_in(
                topic.vhost,
                &[cluster, broker, ("topic", topic.name)],
                value(topic),
                out,
            )?;
        }
    }
    out.begin(
        ("rocketmq_", "topic_retry_offset"),
        MetricKind::Gauge,
        "Sum of the next offsets of a group's retries",
    );
    for topic in topics {
        if topic.name.starts_with(RETRY_PREFIX) {
            let labels = [cluster, broker, ("topic", topic.name)];
            sample_in(topic.vhost, &labels, topic.offset as f64, out)?;
        }
    }
    out.begin(
        ("rocketmq_", "topic_dlq_offset"),
        MetricKind::Gauge,
        "Sum of the next offsets of a group's dead letters",
    );
    for topic in topics {
        if let Some(group) = topic.name.strip_prefix(DEAD_PREFIX) {
            let labels = [cluster, broker, ("group", group)];
            sample_in(topic.vhost, &labels, topic.offset as f64, out)?;
        }
    }
    Ok(())
}

fn write_groups(
    [cluster, broker]: [(&str, &str); 2],
    groups: &[MeasuredGroup<'_>],
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    type GroupValue = fn(&MeasuredGroup<'_>) -> f64;
    let metrics: [(&str, &str, GroupValue); 2] = [
        ("consumer_tps", "Messages read per second", |row| {
            row.rate.into()
        }),
        ("consumer_offset", "Sum of the stored offsets", |row| {
            row.offset as f64
        }),
    ];
    for (name, help, value) in metrics {
        out.begin(("rocketmq_", name), MetricKind::Gauge, help);
        for row in groups {
            let labels = [cluster, broker, ("topic", row.topic), ("group", row.group)];
            sample_in(row.vhost, &labels, value(row), out)?;
        }
    }
    type IsPart = fn(&str) -> bool;
    let lags: [(&str, &str, IsPart); 3] = [
        ("group_diff", "Unread messages", |topic| {
            !topic.starts_with(RETRY_PREFIX) && !topic.starts_with(DEAD_PREFIX)
        }),
        ("group_retrydiff", "Unread retries", |topic| {
            topic.starts_with(RETRY_PREFIX)
        }),
        ("group_dlqdiff", "Unread dead letters", |topic| {
            topic.starts_with(DEAD_PREFIX)
        }),
    ];
    for (name, help, is_part) in lags {
        out.begin(("rocketmq_", name), MetricKind::Gauge, help);
        for row in groups.iter().filter(|row| is_part(row.topic)) {
            let members = row.members.to_string();
            let labels = [
                ("group", row.group),
                ("topic", row.topic),
                ("countOfOnlineConsumers", &*members),
                ("msgModel", CLUSTERING),
            ];
            sample_in(row.vhost, &labels, row.lag as f64, out)?;
        }
    }
    Ok(())
}
