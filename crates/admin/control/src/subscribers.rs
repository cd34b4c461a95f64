//! Who gets the messages of a JMS topic: the queues whose bindings match its name.

use std::collections::{BTreeMap, HashMap};

use api::answer::SubscriberRow;
use broker::id::{QueueId, SessionId};
use broker::topology::{BindingTarget, Pattern, TopologyScope};
use declarations::activemq::names::SubscriptionQueue;
use server::mailbox::{ControlHandle, LoopEnded};

use crate::lists::{attached_consumers, each_connection};
use crate::queries::{self, SLICE_MAX};
use crate::rabbitmq::objects::connection_name;

/// The exchange that has JMS topics as keys.
const TOPICS: &str = "amq.topic";

/// Sorted by the name of the queue.
pub(super) fn of_topic(
    handle: &ControlHandle,
    scope: TopologyScope<'_>,
    topic: &str,
) -> Result<Vec<SubscriberRow>, LoopEnded> {
    let mut rows = bound_queues(scope, topic);
    let ids = Vec::from_iter(rows.keys().copied());
    for slice in ids.chunks(SLICE_MAX) {
        let reports = queries::queue_reports(handle, slice.to_vec())?;
        let ages = crate::ages::of_queues(handle, slice)?;
        for ((id, report), age) in slice.iter().zip(reports).zip(ages) {
            if let (Some(row), Some(report)) = (rows.get_mut(id), report) {
                row.consumers = report.status.consumers as usize;
                row.ready = report.status.ready;
                row.oldest_age_seconds = age.map(|it| it.seconds);
                row.unacknowledged = report.status.unsettled;
            }
        }
    }
    add_clients(handle, &mut rows)?;
    let mut rows = Vec::from_iter(rows.into_values());
    rows.sort_by(|one, other| one.queue.cmp(&other.queue));
    Ok(rows)
}

fn bound_queues(scope: TopologyScope<'_>, topic: &str) -> BTreeMap<QueueId, SubscriberRow> {
    let topics = scope.address(TOPICS).map(|address| address.id);
    let specs = scope.bindings().map(|binding| &binding.spec);
    let matching = specs.filter(|spec| {
        Some(spec.source) == topics && Pattern::new(spec.key.clone()).matches(topic)
    });
    let rows = matching.filter_map(|spec| {
        let BindingTarget::Queue(id) = spec.target else {
            return None;
        };
        let stored = &scope.topology().queue_by_id(id)?.spec;
        let queue = &stored.name;
        let (client, subscription) = match SubscriptionQueue::of(queue) {
            Some(SubscriptionQueue::Durable { client, name }) => (Some(client), Some(name)),
            Some(SubscriptionQueue::Volatile) | None => (None, None),
        };
        let row = SubscriberRow {
            queue: queue.to_string(),
            subscription,
            client,
            pattern: spec.key.replace('#', ">"),
            filtered: spec.filter.is_some(),
            paused: stored.is_paused,
            ..SubscriberRow::default()
        };
        Some((id, row))
    });
    rows.collect()
}

/// Only for queues with one consumer.
fn add_clients(
    handle: &ControlHandle,
    rows: &mut BTreeMap<QueueId, SubscriberRow>,
) -> Result<(), LoopEnded> {
    if rows.values().all(|row| row.consumers != 1) {
        return Ok(());
    }
    let mut read: HashMap<SessionId, Vec<QueueId>> = HashMap::new();
    for (session, consumer) in attached_consumers(handle)? {
        for queue in &consumer.queues {
            if let Some(row) = rows.get_mut(queue).filter(|row| row.consumers == 1) {
                row.selector = crate::rows::selector(&consumer);
                read.entry(session).or_default().push(*queue);
            }
        }
    }
    each_connection(handle, &mut |connection| {
        for queue in read.get(&connection.session).into_iter().flatten() {
            if let Some(row) = rows.get_mut(queue) {
                row.connection_name = Some(connection_name(&connection.peer));
                row.client
                    .get_or_insert_with(|| connection.client.to_string());
            }
        }
    })
}
