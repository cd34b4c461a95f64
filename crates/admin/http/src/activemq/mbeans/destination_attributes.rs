//! Attributes of queues and topics.
//!
//! Caveats: those for which the broker has no value are missing; `explained_activemq.txt` lists them. The counters of
//! a topic's deliveries are those of its present subscriptions.

use broker::counters::QueueReport;
use serde_json::Value;

use super::attribute::{Attribute, JavaType, attribute, machine_attribute, statistics_attribute};
use super::broker_attributes::{disk, percent};
use super::failure::JmxFailure;
use super::{DestinationMbean, DestinationState, JmsDestinationType, MbeanServer};

type DestinationAttribute = Attribute<DestinationMbean>;

pub(super) fn of(
    mbean: &DestinationMbean,
) -> impl Iterator<Item = &'static DestinationAttribute> + use<> {
    let tables: [&'static [DestinationAttribute]; 3] = match mbean.kind {
        JmsDestinationType::Queue | JmsDestinationType::TempQueue => [&QUEUE, &USAGE, &[]],
        JmsDestinationType::Topic => [&TOPIC, &SUBSCRIBED, &USAGE],
        JmsDestinationType::TempTopic => [&TOPIC, &[], &[]],
    };
    tables.into_iter().flatten()
}

fn report(mbean: &DestinationMbean, server: &MbeanServer<'_>) -> Result<QueueReport, JmxFailure> {
    let queue = mbean.queue().expect("only queues have this attribute");
    server.report(queue.id)
}

fn subscriptions(
    mbean: &DestinationMbean,
    server: &MbeanServer<'_>,
) -> Result<Vec<Value>, JmxFailure> {
    let all = server.subscriptions()?.iter();
    let its = all.filter(|one| one.kind == mbean.kind && one.destination == *mbean.name);
    Ok(its.map(|one| one.object_name(server).to_json()).collect())
}

const NAME: DestinationAttribute = attribute(
    "Name",
    JavaType::Text,
    "Name of the destination",
    |mbean, _| Ok(Value::from(&*mbean.name)),
);

const SUBSCRIPTIONS: DestinationAttribute = attribute(
    "Subscriptions",
    JavaType::Names,
    "The consumers of the destination",
    |mbean, server| Ok(subscriptions(mbean, server)?.into()),
);

static TOPIC: [DestinationAttribute; 5] = [
    NAME,
    attribute(
        "QueueSize",
        JavaType::Long,
        "Always 0: messages wait in the subscriptions",
        |_, _| Ok(0.into()),
    ),
    attribute(
        "EnqueueCount",
        JavaType::Long,
        "Messages that producers sent since the start",
        |mbean, _| match mbean.state {
            DestinationState::Topic { published } => Ok(published.into()),
            DestinationState::Queue(_) => unreachable!("a topic has no queue"),
        },
    ),
    attribute(
        "ConsumerCount",
        JavaType::Long,
        "Subscriptions, with durable ones whose consumer is away",
        |mbean, server| Ok(subscriptions(mbean, server)?.len().into()),
    ),
    SUBSCRIPTIONS,
];

/// What the subscriptions of a topic count.
static SUBSCRIBED: [DestinationAttribute; 7] = [
    attribute(
        "InFlightCount",
        JavaType::Long,
        "Messages that subscribers have not acknowledged yet",
        |mbean, server| {
            // The broker settles the deliveries to a non-durable subscriber at once, so only its report has them.
            let all = server.subscriptions()?.iter();
            let its = all.filter(|one| one.kind == mbean.kind && one.destination == *mbean.name);
            let held = its.filter_map(|one| Some(u64::from(one.consumer.as_ref()?.unsettled)));
            Ok(held.sum::<u64>().into())
        },
    ),
    attribute(
        "DispatchCount",
        JavaType::Long,
        "Deliveries to the present subscriptions",
        |mbean, server| Ok(server.usage(mbean)?.counters.deliveries.delivered.into()),
    ),
    attribute(
        "DequeueCount",
        JavaType::Long,
        "Messages that have left the present subscriptions",
        |mbean, server| Ok(server.usage(mbean)?.counters.dequeued().into()),
    ),
    attribute(
        "ExpiredCount",
        JavaType::Long,
        "Messages that have expired in the present subscriptions",
        |mbean, server| Ok(server.usage(mbean)?.counters.expired.into()),
    ),
    attribute(
        "AverageMessageSize",
        JavaType::Long,
        "Average size of the messages for the present subscriptions, in bytes",
        |mbean, server| {
            let stored = server.usage(mbean)?.counters.stored;
            Ok((stored.bytes / stored.messages.max(1)).into())
        },
    ),
    attribute(
        "PrioritizedMessages",
        JavaType::Boolean,
        "Whether messages with a higher priority are delivered first",
        |mbean, server| Ok(server.usage(mbean)?.is_prioritized.into()),
    ),
    attribute(
        "DLQ",
        JavaType::Boolean,
        "Always false: dead letters go to queues",
        |_, _| Ok(false.into()),
    ),
];

static USAGE: [DestinationAttribute; 11] = [
    attribute(
        "ProducerCount",
        JavaType::Long,
        "Producers that were opened for the destination",
        |mbean, server| Ok(server.usage(mbean)?.producers.into()),
    ),
    attribute(
        "AlwaysRetroactive",
        JavaType::Boolean,
        "Whether its policy makes all subscribers retroactive",
        |mbean, server| Ok(server.usage(mbean)?.is_retroactive.into()),
    ),
    attribute(
        "StoreMessageSize",
        JavaType::Long,
        "Size of the bodies of its persistent messages, in bytes",
        |mbean, server| Ok(server.usage(mbean)?.persistent_bytes.into()),
    ),
    attribute(
        "MemoryUsageByteCount",
        JavaType::Long,
        "What counts for the memory limit of its policy, or else what it needs in the server, in bytes",
        |mbean, server| Ok(server.usage(mbean)?.memory.used.into()),
    ),
    machine_attribute(
        "MemoryLimit",
        JavaType::Long,
        "The memory limit of its policy, or else the server's, in bytes",
        |mbean, server| Ok(server.usage(mbean)?.memory.limit.into()),
    ),
    attribute(
        "MemoryPercentUsage",
        JavaType::Int,
        "MemoryUsageByteCount in percent of MemoryLimit",
        |mbean, server| {
            let memory = server.usage(mbean)?.memory;
            Ok(percent((memory.used, memory.limit)).into())
        },
    ),
    machine_attribute(
        "TempUsageLimit",
        JavaType::Long,
        "As the broker's TempLimit",
        |_, server| Ok(disk(server, server.broker.temp)?.1.into()),
    ),
    machine_attribute(
        "TempUsagePercentUsage",
        JavaType::Int,
        "As the broker's TempPercentUsage",
        |_, server| Ok(percent(disk(server, server.broker.temp)?).into()),
    ),
    statistics_attribute(
        "AverageEnqueueTime",
        JavaType::Double,
        "How long delivered messages have waited on average, in milliseconds",
        |mbean, server| Ok(server.usage(mbean)?.waited_ms_mean.into()),
    ),
    statistics_attribute(
        "MinEnqueueTime",
        JavaType::Long,
        "The shortest of these times",
        |mbean, server| Ok(server.usage(mbean)?.waited_ms_min.into()),
    ),
    statistics_attribute(
        "MaxEnqueueTime",
        JavaType::Long,
        "The longest of these times",
        |mbean, server| Ok(server.usage(mbean)?.waited_ms_max.into()),
    ),
];

static QUEUE: [DestinationAttribute; 14] = [
    NAME,
    attribute(
        "QueueSize",
        JavaType::Long,
        "Messages in the queue, with those that consumers have not acknowledged yet",
        |mbean, server| {
            let status = report(mbean, server)?.status;
            Ok(status.messages().into())
        },
    ),
    attribute(
        "InFlightCount",
        JavaType::Long,
        "Messages that consumers have not acknowledged yet",
        |mbean, server| Ok(report(mbean, server)?.status.unsettled.into()),
    ),
    attribute(
        "ConsumerCount",
        JavaType::Long,
        "Consumers of the queue",
        |mbean, server| Ok(report(mbean, server)?.status.consumers.into()),
    ),
    attribute(
        "EnqueueCount",
        JavaType::Long,
        "Messages that were stored since the start",
        |mbean, server| Ok(report(mbean, server)?.counters.stored.messages.into()),
    ),
    attribute(
        "DispatchCount",
        JavaType::Long,
        "Deliveries to consumers since the start",
        |mbean, server| Ok(report(mbean, server)?.counters.deliveries.delivered.into()),
    ),
    attribute(
        "DequeueCount",
        JavaType::Long,
        "Messages that were acknowledged or removed since the start",
        |mbean, server| Ok(report(mbean, server)?.counters.dequeued().into()),
    ),
    attribute(
        "ExpiredCount",
        JavaType::Long,
        "Messages that have expired since the start",
        |mbean, server| Ok(report(mbean, server)?.counters.expired.into()),
    ),
    attribute(
        "ForwardCount",
        JavaType::Long,
        "Messages that other brokers of a network have confirmed since the start",
        |mbean, server| {
            let forwarded = mbean
                .queue()
                .and_then(|it| server.broker.forwarded.get(&it.id));
            Ok(forwarded.copied().unwrap_or(0).into())
        },
    ),
    attribute(
        "AverageMessageSize",
        JavaType::Long,
        "Average size of the messages that were stored since the start, in bytes",
        |mbean, server| {
            let stored = report(mbean, server)?.counters.stored;
            Ok((stored.bytes / stored.messages.max(1)).into())
        },
    ),
    attribute(
        "DLQ",
        JavaType::Boolean,
        "Whether it is a queue for dead letters",
        |mbean, server| Ok(server.takes_dead_letters(&mbean.name).into()),
    ),
    attribute(
        "Paused",
        JavaType::Boolean,
        "Whether its deliveries are held back",
        |mbean, _| Ok(mbean.queue().is_some_and(|it| it.spec.is_paused).into()),
    ),
    attribute(
        "PrioritizedMessages",
        JavaType::Boolean,
        "Whether messages with a higher priority are delivered first",
        |mbean, _| {
            let options = mbean.queue().map(|queue| queue.spec.effective_options());
            Ok(options.is_some_and(|one| one.priority_max.is_some()).into())
        },
    ),
    SUBSCRIPTIONS,
];
