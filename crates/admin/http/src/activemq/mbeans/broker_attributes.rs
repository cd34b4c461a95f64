//! Attributes of the broker and its health.
//!
//! Caveats: totals are those of the queues and topics that ActiveMQ's clients see. Without limits of their
//! own, the store and the temporary storage have the usage of their disk.

use std::collections::BTreeMap;
use std::time::Duration;

use broker::counters::QueueReport;
use declarations::activemq::names::ACTIVEMQ_VERSION;
use gateway::frontend::{Alarms, DiskUsage};
use gateway::report::UsedBytes;
use serde_json::{Value, json};

use super::attribute::{Attribute, JavaType, attribute, machine_attribute};
use super::failure::JmxFailure;
use super::subscriptions::SubscriptionMbean;
use super::{
    BrokerMbean, DestinationMbean, DestinationState, HealthMbean, JmsDestinationType, MbeanServer,
};

type BrokerAttribute = Attribute<BrokerMbean>;

/// Sums over all queues.
fn sum(server: &MbeanServer<'_>, count: fn(&QueueReport) -> u64) -> Result<u64, JmxFailure> {
    let queues = server.queues();
    let queues: Vec<_> = queues.filter_map(|one| Some(one.queue()?.id)).collect();
    server.load_reports(&queues)?;
    // A queue may be deleted meanwhile.
    let reports = queues.iter().filter_map(|id| server.report(*id).ok());
    Ok(reports.map(|report| count(&report)).sum())
}

fn published(server: &MbeanServer<'_>) -> Result<u64, JmxFailure> {
    let topics = server.topics()?.iter().chain(server.temporary_topics()?);
    Ok(topics
        .map(|topic| match topic.state {
            DestinationState::Topic { published } => published,
            DestinationState::Queue(_) => 0,
        })
        .sum())
}

fn names<'a>(
    server: &MbeanServer<'_>,
    mbeans: impl Iterator<Item = &'a DestinationMbean>,
) -> Value {
    mbeans
        .map(|mbean| mbean.object_name(server).to_json())
        .collect()
}

fn queue_names(server: &MbeanServer<'_>, kind: JmsDestinationType) -> Value {
    let queues: Vec<_> = server.queues().filter(|queue| queue.kind == kind).collect();
    names(server, queues.iter())
}

fn subscriber_names(
    server: &MbeanServer<'_>,
    is_wanted: fn(&SubscriptionMbean) -> bool,
) -> Result<Value, JmxFailure> {
    let wanted = server.subscriptions()?.iter().filter(|one| is_wanted(one));
    Ok(wanted
        .map(|one| one.object_name(server).to_json())
        .collect())
}

/// Used bytes and the limit at which producers are blocked.
pub(super) fn disk(
    server: &MbeanServer<'_>,
    own: Option<UsedBytes>,
) -> Result<(u64, u64), JmxFailure> {
    if let Some(UsedBytes { used, limit }) = own {
        return Ok((used, limit));
    }
    let overview = server.overview()?;
    let DiskUsage {
        total_bytes,
        free_bytes,
    } = overview.usage.disk.unwrap_or(DiskUsage {
        total_bytes: 0,
        free_bytes: 0,
    });
    let limit = total_bytes.saturating_sub(overview.limits.disk_free_bytes);
    Ok((total_bytes - free_bytes, limit))
}

fn memory(server: &MbeanServer<'_>) -> Result<(u64, u64), JmxFailure> {
    if let Some(limit) = server.broker.memory_bytes_max {
        return Ok((server.held_bytes, limit));
    }
    let overview = server.overview()?;
    let used = overview.usage.resident_bytes.unwrap_or(0);
    Ok((used, overview.limits.memory_max().unwrap_or(0)))
}

/// Below 100, as long as no producer is blocked; 0 without a limit.
pub(super) fn percent((used, limit): (u64, u64)) -> u64 {
    match limit {
        0 => 0,
        limit => (used as f64 / limit as f64 * 100.0).min(100.0) as u64,
    }
}

/// Such as `3 days 1 hour`, with the two largest units.
fn printed(duration: Duration) -> String {
    let seconds = duration.as_secs_f64();
    if seconds < 60.0 {
        return format!("{seconds:.3} seconds");
    }
    let minutes = duration.as_secs() / 60;
    let units = [
        ("day", minutes / 1440),
        ("hour", minutes / 60 % 24),
        ("minute", minutes % 60),
    ];
    let units = units.iter().skip_while(|(_, count)| *count == 0).take(2);
    let words = units.filter(|(_, count)| *count > 0).map(|(unit, count)| {
        let plural = if *count == 1 { "" } else { "s" };
        format!("{count} {unit}{plural}")
    });
    words.collect::<Vec<_>>().join(" ")
}

fn connectors(server: &MbeanServer<'_>) -> Value {
    let listeners = server.user.node.control.listeners.iter();
    let urls = listeners.filter_map(|(name, address)| {
        let scheme = name.spec().activemq_scheme?;
        Some((name.as_str(), format!("{scheme}://{address}")))
    });
    let urls: BTreeMap<_, _> = urls.collect();
    json!(urls)
}

/// Which alarms block producers, or else whether `storeUsage` is near its limit, or else which members of the
/// cluster are absent.
pub(super) fn health(server: &MbeanServer<'_>) -> Result<String, JmxFailure> {
    let reason = match server.overview()?.alarms {
        Alarms::NONE => {
            return health_of_store(server).map_or_else(|| health_of_members(server), Ok);
        }
        Alarms {
            memory: true,
            disk: true,
        } => "memory and disk are",
        Alarms { memory: true, .. } => "memory is",
        Alarms { .. } => "the disk is",
    };
    Ok(format!(
        "Getting Worried {{ producers are blocked because {reason} nearly full }}"
    ))
}

fn health_of_store(server: &MbeanServer<'_>) -> Option<String> {
    /// ActiveMQ warns above this percentage.
    const GOOD_MAX: u64 = 90;
    let UsedBytes { used, limit } = server.broker.store?;
    let share = percent((used, limit));
    (share > GOOD_MAX).then(|| {
        format!(
            "Getting Worried {{org.apache.activemq.StoreLimit: WARNING Message Store size is within \
             {share}% of its limit }}"
        )
    })
}

fn health_of_members(server: &MbeanServer<'_>) -> Result<String, JmxFailure> {
    let cluster = server.user.node.control.handle.cluster_status()?;
    let members = cluster.iter().flat_map(|cluster| &cluster.members);
    let absent = members.filter(|member| !member.is_connected);
    let absent: Vec<_> = absent.map(|member| &*member.name).collect();
    Ok(match absent.is_empty() {
        true => "Good".to_owned(),
        false => format!("Getting Worried {{ not connected: {} }}", absent.join(", ")),
    })
}

pub(super) static HEALTH: [Attribute<HealthMbean>; 1] = [attribute(
    "CurrentStatus",
    JavaType::Text,
    "Good, or why producers are blocked, or which members are absent",
    |_, server| Ok(health(server)?.into()),
)];

pub(super) static BROKER: [BrokerAttribute; 38] = [
    attribute(
        "BrokerId",
        JavaType::Text,
        "Unique id of the broker",
        |_, server| Ok(format!("ID:troika-{:032x}", server.overview()?.identity).into()),
    ),
    attribute(
        "BrokerName",
        JavaType::Text,
        "Name of the broker",
        |_, server| Ok(server.broker.broker_name.as_str().into()),
    ),
    attribute(
        "BrokerVersion",
        JavaType::Text,
        "The version of ActiveMQ whose protocol and API this is",
        |_, _| Ok(ACTIVEMQ_VERSION.into()),
    ),
    attribute(
        "Uptime",
        JavaType::Text,
        "Time since the start",
        |_, server| Ok(printed(server.user.node.control.started.elapsed()).into()),
    ),
    attribute(
        "UptimeMillis",
        JavaType::Long,
        "Time since the start, in milliseconds",
        |_, server| {
            let uptime = server.user.node.control.started.elapsed();
            Ok((uptime.as_millis() as u64).into())
        },
    ),
    attribute(
        "CurrentConnectionsCount",
        JavaType::Int,
        "Open connections of all protocols",
        |_, server| Ok(server.overview()?.connections.into()),
    ),
    attribute(
        "TotalConnectionsCount",
        JavaType::Long,
        "Connections of all protocols since the start",
        |_, server| Ok(server.overview()?.connections_opened.into()),
    ),
    attribute(
        "TotalEnqueueCount",
        JavaType::Long,
        "Messages that were stored in queues or sent to topics since the start",
        |_, server| {
            let stored = sum(server, |report| report.counters.stored.messages)?;
            Ok((stored + published(server)?).into())
        },
    ),
    attribute(
        "TotalDequeueCount",
        JavaType::Long,
        "Messages of queues that were acknowledged or removed since the start",
        |_, server| Ok(sum(server, |report| report.counters.dequeued())?.into()),
    ),
    attribute(
        "TotalMessageCount",
        JavaType::Long,
        "Messages in all queues",
        |_, server| {
            let messages = sum(server, |one| one.status.messages())?;
            Ok(messages.into())
        },
    ),
    attribute(
        "TotalConsumerCount",
        JavaType::Long,
        "Consumers of queues and topics",
        |_, server| {
            let all = server.subscriptions()?.iter();
            Ok(all.filter(|one| one.consumer.is_some()).count().into())
        },
    ),
    attribute(
        "AverageMessageSize",
        JavaType::Long,
        "Average size of the messages that were stored in queues since the start, in bytes",
        |_, server| {
            let bytes = sum(server, |report| report.counters.stored.bytes)?;
            let messages = sum(server, |report| report.counters.stored.messages)?;
            Ok((bytes / messages.max(1)).into())
        },
    ),
    machine_attribute(
        "MemoryPercentUsage",
        JavaType::Int,
        "Used memory, in percent of the limit at which producers are blocked",
        |_, server| Ok(percent(memory(server)?).into()),
    ),
    machine_attribute(
        "MemoryLimit",
        JavaType::Long,
        "Memory at which producers are blocked, in bytes; 0 without a limit",
        |_, server| Ok(memory(server)?.1.into()),
    ),
    machine_attribute(
        "StorePercentUsage",
        JavaType::Int,
        "Used disk space, in percent of the limit at which producers are blocked",
        |_, server| Ok(percent(disk(server, server.broker.store)?).into()),
    ),
    machine_attribute(
        "StoreLimit",
        JavaType::Long,
        "Used disk space at which producers are blocked, in bytes",
        |_, server| Ok(disk(server, server.broker.store)?.1.into()),
    ),
    attribute(
        "JMSJobScheduler",
        JavaType::Name,
        "The scheduler",
        |_, server| {
            let name = super::job_scheduler::object_name(server);
            Ok(name.to_json())
        },
    ),
    machine_attribute(
        "JobSchedulerStorePercentUsage",
        JavaType::Int,
        "Used disk space, in percent of JobSchedulerStoreLimit",
        |_, server| Ok(percent(disk(server, None)?).into()),
    ),
    machine_attribute(
        "JobSchedulerStoreLimit",
        JavaType::Long,
        "Used disk space at which the disk alarm is raised, in bytes",
        |_, server| Ok(disk(server, None)?.1.into()),
    ),
    machine_attribute(
        "TempPercentUsage",
        JavaType::Int,
        "As StorePercentUsage, for non-persistent messages",
        |_, server| Ok(percent(disk(server, server.broker.temp)?).into()),
    ),
    machine_attribute(
        "TempLimit",
        JavaType::Long,
        "As StoreLimit, for non-persistent messages",
        |_, server| Ok(disk(server, server.broker.temp)?.1.into()),
    ),
    attribute(
        "Persistent",
        JavaType::Boolean,
        "Always true: messages are synced to disk",
        |_, _| Ok(true.into()),
    ),
    attribute(
        "Slave",
        JavaType::Boolean,
        "Whether the node that is asked follows the leader of a cluster",
        |_, server| Ok(server.user.peer.is_forwarded.into()),
    ),
    attribute(
        "StatisticsEnabled",
        JavaType::Boolean,
        "Always true",
        |_, _| Ok(true.into()),
    ),
    machine_attribute(
        "DataDirectory",
        JavaType::Text,
        "The directory with all data",
        |_, server| {
            let directory = &server.user.node.control.data_dir;
            Ok(directory.to_string_lossy().into())
        },
    ),
    machine_attribute(
        "TransportConnectors",
        JavaType::Map,
        "Addresses of the listeners by their names",
        |_, server| Ok(connectors(server)),
    ),
    attribute("Queues", JavaType::Names, "All queues", |_, server| {
        Ok(queue_names(server, JmsDestinationType::Queue))
    }),
    attribute(
        "TotalQueuesCount",
        JavaType::Int,
        "Number of queues",
        |_, server| {
            let queues = server.queues();
            let count = queues.filter(|queue| queue.kind == JmsDestinationType::Queue);
            Ok(count.count().into())
        },
    ),
    attribute("Topics", JavaType::Names, "All topics", |_, server| {
        Ok(names(server, server.topics()?.iter()))
    }),
    attribute(
        "TotalTopicsCount",
        JavaType::Int,
        "Number of topics",
        |_, server| Ok(server.topics()?.len().into()),
    ),
    attribute(
        "TemporaryQueues",
        JavaType::Names,
        "Queues that belong to a connection",
        |_, server| Ok(queue_names(server, JmsDestinationType::TempQueue)),
    ),
    attribute(
        "QueueSubscribers",
        JavaType::Names,
        "Consumers of queues",
        |_, server| subscriber_names(server, |one| one.kind == JmsDestinationType::Queue),
    ),
    attribute(
        "TemporaryQueueSubscribers",
        JavaType::Names,
        "Consumers of queues that belong to a connection",
        |_, server| subscriber_names(server, |one| one.kind == JmsDestinationType::TempQueue),
    ),
    attribute(
        "TopicSubscribers",
        JavaType::Names,
        "Consumers of topics without a durable subscription",
        |_, server| {
            subscriber_names(server, |one| {
                one.kind == JmsDestinationType::Topic && one.durable.is_none()
            })
        },
    ),
    attribute(
        "DurableTopicSubscribers",
        JavaType::Names,
        "Durable subscriptions whose consumer is connected",
        |_, server| {
            subscriber_names(server, |one| {
                one.durable.is_some() && one.consumer.is_some()
            })
        },
    ),
    attribute(
        "InactiveDurableTopicSubscribers",
        JavaType::Names,
        "Durable subscriptions whose consumer is away",
        |_, server| {
            subscriber_names(server, |one| {
                one.durable.is_some() && one.consumer.is_none()
            })
        },
    ),
    attribute(
        "TemporaryTopics",
        JavaType::Names,
        "Topics that belong to a connection",
        |_, server| Ok(names(server, server.temporary_topics()?.iter())),
    ),
    attribute(
        "TemporaryTopicSubscribers",
        JavaType::Names,
        "Consumers of topics that belong to a connection",
        |_, server| subscriber_names(server, |one| one.kind == JmsDestinationType::TempTopic),
    ),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usage_is_a_part_of_the_limit() {
        for (usage, expected) in [((1, 0), 0), ((999, 1000), 99), ((5, 4), 100), ((0, 4), 0)] {
            assert_eq!(percent(usage), expected, "{usage:?}");
        }
    }

    #[test]
    fn a_duration_has_its_two_largest_units() {
        for (seconds, text) in [
            (1, "1.000 seconds"),
            (60, "1 minute"),
            (7_320, "2 hours 2 minutes"),
            (86_460, "1 day"),
            (90_000, "1 day 1 hour"),
        ] {
            assert_eq!(printed(Duration::from_secs(seconds)), text);
        }
    }
}
