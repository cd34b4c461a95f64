//! Attributes of consumers and durable subscriptions.

use broker::counters::DeliveryCounters;
use broker::topology::BindingTarget;
use declarations::activemq::consumer_options::JmsConsumerOptions;
use declarations::activemq::takeover::selector_in;
use gateway::report::ConsumerReport;
use serde_json::{Value, json};

use super::MbeanServer;
use super::attribute::{Attribute, JavaType, attribute};
use super::failure::JmxFailure;
use super::subscriptions::SubscriptionMbean;

/// A number of a connected consumer; 0 while it is away.
fn number(mbean: &SubscriptionMbean, value: fn(&ConsumerReport) -> u64) -> Value {
    mbean.consumer.as_ref().map_or(0, value).into()
}

fn pending(mbean: &SubscriptionMbean, server: &MbeanServer<'_>) -> Result<Value, JmxFailure> {
    let report = mbean.own_queue.map(|queue| server.report(queue));
    Ok(report
        .transpose()?
        .map_or(0, |report| report.status.ready)
        .into())
}

/// A durable subscription keeps its counts while its consumer is away.
fn deliveries(
    mbean: &SubscriptionMbean,
    server: &MbeanServer<'_>,
) -> Result<DeliveryCounters, JmxFailure> {
    Ok(match (mbean.own_queue, &mbean.consumer) {
        (Some(queue), _) if mbean.durable.is_some() => server.report(queue)?.counters.deliveries,
        (_, consumer) => consumer
            .as_ref()
            .map(|one| one.counters)
            .unwrap_or_default(),
    })
}

fn enqueued(mbean: &SubscriptionMbean, server: &MbeanServer<'_>) -> Result<Value, JmxFailure> {
    Ok(match mbean.own_queue {
        Some(queue) => server.report(queue)?.counters.stored.messages.into(),
        None => deliveries(mbean, server)?.delivered.into(),
    })
}

fn selector(mbean: &SubscriptionMbean, server: &MbeanServer<'_>) -> Option<String> {
    if let Some(consumer) = &mbean.consumer {
        return consumer.selector.as_deref().map(str::to_owned);
    }
    let bindings = server
        .topology
        .bindings_to(BindingTarget::Queue(mbean.own_queue?));
    let arguments = Vec::from_iter(
        bindings
            .iter()
            .map(|it| &it.spec.arguments)
            .filter(|it| !it.is_empty()),
    );
    selector_in(arguments.first()?, arguments.len())
}

fn options(mbean: &SubscriptionMbean) -> JmsConsumerOptions {
    let consumer = mbean.consumer.as_ref();
    consumer.map_or_else(Default::default, |one| {
        JmsConsumerOptions::of_arguments(&one.arguments)
    })
}

/// The parts of the id of a JMS consumer: its connection, its session and its number.
fn id(mbean: &SubscriptionMbean) -> Option<(&str, i64, i64)> {
    let (rest, number) = mbean.consumer.as_ref()?.name.rsplit_once(':')?;
    let (connection, session) = rest.rsplit_once(':')?;
    Some((connection, session.parse().ok()?, number.parse().ok()?))
}

fn connection(mbean: &SubscriptionMbean, server: &MbeanServer<'_>) -> Result<Value, JmxFailure> {
    let all = server.connections()?;
    // The last MBean of a connection is that of its client id.
    let end = all.partition_point(|it| Some(it.details.session) <= mbean.session);
    let own = all[..end]
        .last()
        .filter(|it| Some(it.details.session) == mbean.session);
    Ok(own.map(|it| it.object_name(server).to_json()).into())
}

pub(super) static ALL: [Attribute<SubscriptionMbean>; 30] = [
    attribute(
        "SlowConsumer",
        JavaType::Boolean,
        "Whether its prefetch window is full",
        |mbean, _| {
            let consumer = mbean.consumer.as_ref();
            Ok(consumer
                .is_some_and(|one| (1..=one.unsettled).contains(&one.prefetch))
                .into())
        },
    ),
    attribute(
        "Connection",
        JavaType::Name,
        "The connection of the consumer",
        connection,
    ),
    attribute(
        "ConnectionId",
        JavaType::Text,
        "The id of that connection",
        |mbean, _| Ok(id(mbean).map(|it| it.0).into()),
    ),
    attribute(
        "SessionId",
        JavaType::Long,
        "The number of its session",
        |mbean, _| Ok(id(mbean).map_or(0, |it| it.1).into()),
    ),
    attribute(
        "SubscriptionId",
        JavaType::Long,
        "Its number in the session",
        |mbean, _| Ok(id(mbean).map_or(0, |it| it.2).into()),
    ),
    attribute(
        "Priority",
        JavaType::Int,
        "Consumers with a higher one are served first",
        |mbean, _| Ok(options(mbean).priority.into()),
    ),
    attribute(
        "NoLocal",
        JavaType::Boolean,
        "Whether it omits the messages of its own connection",
        |mbean, _| Ok(options(mbean).no_local.into()),
    ),
    attribute(
        "Retroactive",
        JavaType::Boolean,
        "Whether it has asked for earlier messages of a topic",
        |mbean, _| Ok(options(mbean).is_retroactive.into()),
    ),
    attribute(
        "ConsumedCount",
        JavaType::Long,
        "As DequeueCounter",
        |mbean, server| Ok(deliveries(mbean, server)?.acknowledged.into()),
    ),
    attribute(
        "DiscardedCount",
        JavaType::Long,
        "Messages that this subscription to a topic has dropped",
        |mbean, server| {
            let report = mbean
                .own_queue
                .map(|queue| server.report(queue))
                .transpose()?;
            Ok(report.map_or(0, |it| it.counters.dropped).into())
        },
    ),
    attribute(
        "MaximumPendingQueueSize",
        JavaType::Long,
        "Messages that may wait beyond the prefetch; -1 without a limit",
        |mbean, server| {
            let queue = mbean
                .own_queue
                .and_then(|id| server.topology.queue_by_id(id));
            let limit = queue.and_then(|it| it.spec.effective_options().pending_max);
            Ok(limit.map_or(json!(-1), Value::from))
        },
    ),
    attribute(
        "ClientId",
        JavaType::Text,
        "The client's name for itself",
        |mbean, _| Ok(mbean.client.as_str().into()),
    ),
    attribute(
        "DestinationName",
        JavaType::Text,
        "The queue or topic",
        |mbean, _| Ok(mbean.destination.as_str().into()),
    ),
    attribute(
        "DestinationQueue",
        JavaType::Boolean,
        "Whether it consumes a queue",
        |mbean, _| Ok((!mbean.kind.is_topic()).into()),
    ),
    attribute(
        "DestinationTopic",
        JavaType::Boolean,
        "Whether it consumes a topic",
        |mbean, _| Ok(mbean.kind.is_topic().into()),
    ),
    attribute(
        "DestinationTemporary",
        JavaType::Boolean,
        "Whether the destination belongs to a connection",
        |mbean, _| Ok(mbean.kind.is_temporary().into()),
    ),
    attribute(
        "Selector",
        JavaType::Text,
        "The selector of the subscription",
        |mbean, server| Ok(selector(mbean, server).into()),
    ),
    attribute(
        "SubscriptionName",
        JavaType::Text,
        "The name of a durable subscription",
        |mbean, _| Ok(mbean.durable.as_deref().into()),
    ),
    attribute(
        "Durable",
        JavaType::Boolean,
        "Whether the subscription stays when its consumer goes",
        |mbean, _| Ok(mbean.durable.is_some().into()),
    ),
    attribute(
        "Active",
        JavaType::Boolean,
        "Whether the consumer is connected",
        |mbean, _| Ok(mbean.consumer.is_some().into()),
    ),
    attribute(
        "Exclusive",
        JavaType::Boolean,
        "Whether no other consumer gets messages of the queue",
        |mbean, _| {
            let consumer = mbean.consumer.as_ref();
            Ok(consumer.is_some_and(|one| one.exclusive).into())
        },
    ),
    attribute(
        "PrefetchSize",
        JavaType::Int,
        "Messages that the consumer gets before it acknowledges some",
        |mbean, _| Ok(number(mbean, |one| one.prefetch.into())),
    ),
    attribute(
        "PendingQueueSize",
        JavaType::Int,
        "Messages that wait for this subscription to a topic",
        pending,
    ),
    attribute(
        "DispatchedQueueSize",
        JavaType::Int,
        "Messages that the consumer has not acknowledged yet",
        |mbean, _| Ok(number(mbean, |one| one.unsettled.into())),
    ),
    attribute(
        "MessageCountAwaitingAcknowledge",
        JavaType::Int,
        "As DispatchedQueueSize",
        |mbean, _| Ok(number(mbean, |one| one.unsettled.into())),
    ),
    attribute(
        "DispatchedCounter",
        JavaType::Long,
        "Deliveries to the consumer",
        |mbean, server| Ok(deliveries(mbean, server)?.delivered.into()),
    ),
    attribute(
        "EnqueueCounter",
        JavaType::Long,
        "Messages for this subscription to a topic; with a queue, as DispatchedCounter",
        enqueued,
    ),
    attribute(
        "DequeueCounter",
        JavaType::Long,
        "Messages that the consumer has acknowledged",
        |mbean, server| Ok(deliveries(mbean, server)?.acknowledged.into()),
    ),
    attribute(
        "Network",
        JavaType::Boolean,
        "Whether it consumes for another broker of a network",
        |mbean, _| {
            Ok(mbean
                .consumer
                .as_ref()
                .is_some_and(|one| one.is_network)
                .into())
        },
    ),
    attribute(
        "UserName",
        JavaType::Text,
        "The user of the connected consumer",
        |mbean, _| Ok(mbean.user.as_deref().into()),
    ),
];
