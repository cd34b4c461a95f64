//! Attributes of consumers and durable subscriptions.

use broker::counters::DeliveryCounters;
use broker::topology::BindingTarget;
use declarations::activemq::takeover::selector_in;
use gateway::report::ConsumerReport;
use serde_json::Value;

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

pub(super) static ALL: [Attribute<SubscriptionMbean>; 19] = [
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
