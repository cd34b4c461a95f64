//! ActiveMQ's attributes, with the names that Prometheus' JMX exporter gives them: by default
//! (`org_apache_activemq_Broker_QueueSize`), and with its usual configuration for ActiveMQ
//! (`activemq_queue_queue_size`).
//!
//! Caveats: only the virtual host of the OpenWire clients has these metrics. JMS topics keep no
//! messages, so only their `EnqueueCount` is known.

use broker::counters::QueueReport;
use control::lists::jms_topics;
use control::queries;
use declarations::mqtt_queues::MqttQueue;
use gateway::frontend::Protocol;
use gateway::report::{ActivemqReport, UsedBytes};

use super::reading::{ProtocolReading, Scrape};
use super::selection::MetricSelection;
use super::text::{MetricKind, MetricsText, ScrapeResult};

const JMX: &str = "org_apache_activemq_Broker_";

/// An attribute of queues.
struct QueueAttribute {
    name: &'static str,
    /// With the usual configuration.
    short_name: &'static str,
    help: &'static str,
    value: fn(&QueueReport) -> u64,
}

static QUEUE_ATTRIBUTES: [QueueAttribute; 7] = [
    QueueAttribute {
        name: "QueueSize",
        short_name: "queue_size",
        help: "Messages in the queue, with those that are dispatched and not acknowledged",
        value: |queue| queue.status.messages(),
    },
    QueueAttribute {
        name: ENQUEUE_COUNT,
        short_name: "enqueue_count",
        help: "Messages sent to the destination",
        value: |queue| queue.counters.stored.messages,
    },
    QueueAttribute {
        name: "DequeueCount",
        short_name: "dequeue_count",
        help: "Messages removed from the queue",
        value: |queue| queue.counters.dequeued(),
    },
    QueueAttribute {
        name: "DispatchCount",
        short_name: "dispatch_count",
        help: "Messages dispatched to consumers",
        value: |queue| queue.counters.deliveries.delivered,
    },
    QueueAttribute {
        name: "InFlightCount",
        short_name: "in_flight_count",
        help: "Messages that are dispatched and not acknowledged",
        value: |queue| queue.status.unsettled,
    },
    QueueAttribute {
        name: "ExpiredCount",
        short_name: "expired_count",
        help: "Messages that expired",
        value: |queue| queue.counters.expired,
    },
    QueueAttribute {
        name: "ConsumerCount",
        short_name: "consumer_count",
        help: "Consumers of the queue",
        value: |queue| queue.status.consumers.into(),
    },
];

/// The only attribute that topics have, too.
const ENQUEUE_COUNT: &str = "EnqueueCount";

pub(super) fn write(scrape: &Scrape<'_>, out: &mut MetricsText<'_>) -> ScrapeResult {
    let handle = &scrape.node.control.handle;
    let namespace = queries::namespace_of(handle, Protocol::Openwire)?;
    let (broker, held_bytes) = queries::activemq_report(handle)?;
    let selection = MetricSelection::of_vhost(scrape.topology.namespace_name(namespace));
    let mut queues = Vec::new();
    scrape.each_queue(&selection, &mut |_, queue, report| {
        queues.push((&*queue.spec.name, *report));
    })?;
    let topics = jms_topics(handle, namespace)?;
    let topics: Vec<_> = topics
        .iter()
        .map(|one| (&*one.name, one.published))
        .collect();
    for attribute in &QUEUE_ATTRIBUTES {
        // A fleet of devices must not add a series for each session.
        let values = queues
            .iter()
            .filter(|(name, _)| MqttQueue::of(name) != Some(MqttQueue::Session))
            .map(|(name, report)| (*name, (attribute.value)(report)));
        let values: Vec<_> = values.collect();
        let topics = match attribute.name {
            ENQUEUE_COUNT => &topics[..],
            _ => &[],
        };
        write_attribute(&broker, attribute, &values, topics, out)?;
    }
    write_broker((&broker, held_bytes), &queues, scrape, out)
}

/// Writes the same values with both names.
fn write_attribute(
    broker: &ActivemqReport,
    attribute: &QueueAttribute,
    queues: &[(&str, u64)],
    topics: &[(&str, u64)],
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    out.begin((JMX, attribute.name), MetricKind::Untyped, attribute.help);
    for (kind, values) in [("Queue", queues), ("Topic", topics)] {
        for (name, value) in values {
            let labels = [
                ("brokerName", &*broker.broker_name),
                ("destinationType", kind),
                ("destinationName", *name),
            ];
            out.sample(&labels, *value as f64)?;
        }
    }
    for (prefix, values) in [("activemq_queue_", queues), ("activemq_topic_", topics)] {
        if values.is_empty() {
            continue;
        }
        let name = (prefix, attribute.short_name);
        out.begin(name, MetricKind::Untyped, attribute.help);
        for (name, value) in values {
            out.sample(&[("destination", *name)], *value as f64)?;
        }
    }
    Ok(())
}

/// Attributes of the broker: sums over queues, and counts of the OpenWire and STOMP clients.
fn write_broker(
    (broker, held_bytes): (&ActivemqReport, u64),
    queues: &[(&str, QueueReport)],
    scrape: &Scrape<'_>,
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    let mut totals = scrape.client_totals()?;
    scrape.each_connection(&mut |connection| totals.add(&connection))?;
    let is_ours = |one: &&ProtocolReading| {
        matches!(
            one.protocol,
            Protocol::Openwire | Protocol::Stomp | Protocol::Amqp10 | Protocol::Mqtt
        )
    };
    let clients = || totals.protocols.iter().filter(is_ours);
    let count = |of: fn(&ProtocolReading) -> usize| clients().map(of).sum::<usize>() as u64;
    let sum = |name: &str| {
        let attribute = QUEUE_ATTRIBUTES.iter().find(|one| one.name == name);
        let value = attribute.expect("one of the table").value;
        queues.iter().map(|(_, report)| value(report)).sum::<u64>()
    };
    for (name, short_name, help, value) in [
        (
            "CurrentConnectionsCount",
            "connections",
            "Open connections",
            count(|openwire| openwire.connections),
        ),
        (
            "TotalMessageCount",
            "message_total",
            "Messages in all queues",
            sum("QueueSize"),
        ),
        (
            "TotalEnqueueCount",
            "enqueue_total",
            "Messages sent to queues",
            sum(ENQUEUE_COUNT),
        ),
        (
            "TotalDequeueCount",
            "dequeue_total",
            "Messages removed from queues",
            sum("DequeueCount"),
        ),
        (
            "TotalConsumerCount",
            "consumer_total",
            "Consumers",
            count(|openwire| openwire.consumers),
        ),
        (
            "TotalProducerCount",
            "producer_total",
            "Connections that have sent a message",
            count(|openwire| openwire.publishers),
        ),
    ] {
        write_broker_attribute(broker, (name, short_name), help, (value as f64, 1.0), out)?;
    }
    let usage = scrape.overview.usage;
    let memory = usage
        .resident_bytes
        .zip(scrape.overview.limits.memory_max());
    let own = broker.memory_bytes_max.map(|limit| (held_bytes, limit));
    let memory = own
        .or(memory)
        .map(|(used, limit)| used as f64 / limit as f64);
    let disk = usage.disk.map(|disk| {
        let used = disk.total_bytes.saturating_sub(disk.free_bytes);
        used as f64 / disk.total_bytes as f64
    });
    let store = |UsedBytes { used, limit }| used as f64 / limit as f64;
    let disk = broker.store.map(store).or(disk);
    for (name, short_name, help, ratio) in [
        (
            "MemoryPercentUsage",
            "memory_usage_ratio",
            "Part of the memory limit that is used",
            memory,
        ),
        (
            "StorePercentUsage",
            "store_usage_ratio",
            "Part of the disk that is used",
            disk,
        ),
    ] {
        let ratio = ratio.unwrap_or(f64::NAN);
        write_broker_attribute(broker, (name, short_name), help, (ratio, 100.0), out)?;
    }
    Ok(())
}

/// `factor` is that between the attribute and the value with the short name.
fn write_broker_attribute(
    broker: &ActivemqReport,
    (name, short_name): (&str, &str),
    help: &str,
    (value, factor): (f64, f64),
    out: &mut MetricsText<'_>,
) -> ScrapeResult {
    out.begin((JMX, name), MetricKind::Untyped, help);
    out.sample(&[("brokerName", &*broker.broker_name)], value * factor)?;
    out.begin(("activemq_", short_name), MetricKind::Untyped, help);
    out.sample(&[], value)
}
