//! Queues: lists, declaration and deletion.

use std::sync::Arc;

use amqp::TableRef;
use api::field;
use api::json::to_json;
use api::rabbitmq::{RabbitQueue, RabbitQueueDetails};
use api::schema::RowList;
use broker::command_batch::DeleteCondition;
use broker::event::QueueStatus;
use broker::topology::{Queue, QueueType};
use control::object_change::ObjectChange;
use control::queries;
use control::rabbitmq::lists::queue_rows;
use control::rabbitmq::{clients, without_effect};
use declarations::rabbitmq::definition::DefinedQueue;
use declarations::rabbitmq::queue_type::QUEUE_TYPE;
use serde_json::{Value, json};

use super::client_refusal::check_name;
use super::connections;
use super::declaration::Declaration;
use super::list::{self, Listed, MakeRows};
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;
use super::statistics::RequestedSamples;

type StatusField = (&'static str, fn(&QueueStatus) -> u64);

/// The fields of a queue's row that its status has.
const STATUS_FIELDS: [StatusField; 4] = [
    (field!(RabbitQueue, messages), QueueStatus::messages),
    (field!(RabbitQueue, messages_ready), |it| it.ready),
    (field!(RabbitQueue, messages_unacknowledged), |it| {
        it.unsettled
    }),
    (field!(RabbitQueue, consumers), |it| it.consumers.into()),
];

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<RabbitQueue>> {
    list_where(request, |_| true)
}

fn list_where(
    request: &ApiRequest,
    is_wanted: impl Fn(&Queue) -> bool,
) -> ApiResult<RowList<RabbitQueue>> {
    let sort = request.query("sort");
    let by_status = STATUS_FIELDS
        .into_iter()
        .find(|(field, _)| Some(*field) == sort);
    let queues = request.scopes()?.into_iter().flat_map(|scope| {
        let vhost = request.vhost_name(scope);
        scope.client_queues().map(move |queue| (vhost, queue))
    });
    let samples = RequestedSamples::of(request)?;
    let rows_of = |slice: &[&(&str, &Arc<Queue>)], samples| {
        rows(
            request,
            slice.iter().map(|(_, queue)| &***queue).collect(),
            samples,
        )
    };
    let sort_rows: MakeRows<'_, (&str, &Arc<Queue>), Value> = &|slice| match by_status {
        Some((_, number)) => status_numbers(request, slice, number),
        None => Ok(rows_of(slice, None)?.iter().map(to_json).collect()),
    };
    let listed = Listed {
        objects: queues.filter(|(_, queue)| is_wanted(queue)).collect(),
        names: |(vhost, queue)| [vhost, &queue.spec.name],
        rows: &|slice| rows_of(slice, Some(&samples)),
        sort_rows: Some(sort_rows),
    };
    list::reply_weighed(request, listed, |(_, queue)| queue.spec.arguments.len())
}

/// Numbers to sort by: whole rows of thousands of queues take too long.
fn status_numbers(
    request: &ApiRequest,
    slice: &[&(&str, &Arc<Queue>)],
    number: fn(&QueueStatus) -> u64,
) -> Result<Vec<Value>, ApiError> {
    let ids = slice.iter().map(|(_, queue)| queue.id).collect();
    let reports = queries::queue_reports(&request.handle, ids)?;
    let numbers = reports
        .iter()
        .map(|it| it.as_ref().map_or(0, |it| number(&it.status)));
    Ok(numbers.map(Value::from).collect())
}

/// Those that clients of the user in the path have created.
pub(super) fn list_of_user(request: &ApiRequest) -> ApiResult<RowList<RabbitQueue>> {
    let user = request.path("user");
    let is_named = |id: &str| gateway::access::name_of_user(id) == user;
    list_where(request, |queue| {
        queue.spec.declared_by.as_deref().is_some_and(is_named)
    })
}

/// `None` for a queue that no longer exists.
fn rows(
    request: &ApiRequest,
    queues: Vec<&Queue>,
    samples: Option<&RequestedSamples<'_>>,
) -> Result<Vec<Option<RabbitQueue>>, ApiError> {
    let mut rows = queue_rows(&request.handle, &queues, &request.topology)?;
    for (queue, row) in queues.iter().zip(&mut rows) {
        if let Some(row) = row {
            (row.slave_pids, row.synchronised_slave_pids) = (None, None);
            let statistics = &request.node.statistics;
            statistics.add_queue_rates(queue.id, row);
            if let Some(samples) = samples {
                statistics.add_queue_samples(queue.id, samples, row);
            }
        }
    }
    Ok(rows)
}

pub(super) fn find(request: &ApiRequest) -> Result<&Arc<Queue>, ApiError> {
    let found = request
        .scope()
        .and_then(|scope| scope.queue(request.path("queue")));
    found.ok_or_else(ApiError::no_object)
}

pub(super) fn show(request: &ApiRequest) -> ApiResult<RabbitQueueDetails> {
    let queue = find(request)?;
    let samples = RequestedSamples::of(request)?;
    let row = rows(request, vec![queue], Some(&samples))?.remove(0);
    let mut row = row.ok_or_else(ApiError::no_object)?;
    if queue.spec.queue_type == QueueType::Classic {
        // RabbitMQ has `null` only here, and not in lists.
        row.head_message_timestamp.get_or_insert(None);
    }
    // Terraform's provider would delete the queue at each run, for an argument that it has not declared. It sends
    // Go's default agent over HTTP/1.1, and no query. Its `Connection: close` would not pass a proxy.
    // All other requests get what RabbitMQ 4 shows.
    let agent = request.head.header("user-agent").unwrap_or_default();
    let declared = TableRef::parse(&queue.spec.arguments).unwrap_or_default();
    let is_of_terraform = agent == "Go-http-client/1.1" && request.head.query.is_empty();
    if is_of_terraform && declared.find(QUEUE_TYPE).is_none() {
        row.arguments.remove(QUEUE_TYPE);
    }
    let consumers = connections::consumers_of(request, queue)?;
    let exclusive = consumers.iter().find(|one| one.exclusive);
    let active = consumers
        .iter()
        .find(|one| one.activity_status.as_deref() == Some("single_active"));
    let details = RabbitQueueDetails {
        queue: row,
        idle_since: request.node.statistics.queue_idle_since(queue.id),
        exclusive_consumer_tag: exclusive.map(|one| one.consumer_tag.clone()),
        single_active_consumer_tag: active.map(|one| one.consumer_tag.clone()),
        owner_pid_details: clients::owner(&request.handle, queue)?,
        consumer_details: consumers,
        // RabbitMQ, too, has them only with detailed statistics.
        incoming: [],
        deliveries: [],
    };
    list::reply_one(request, details)
}

pub(super) fn put(request: &ApiRequest) -> ApiResult {
    let name = request.path("queue");
    check_name(name)?;
    let declaration = Declaration::read(
        request,
        &["durable", "auto_delete"],
        without_effect::of_queue,
    )?;
    let was_there = find(request).is_ok();
    request.change_as_user(&ObjectChange::DeclareQueue(DefinedQueue {
        name,
        durable: declaration.flag("durable")?,
        auto_delete: declaration.flag("auto_delete")?,
        arguments: &declaration.arguments,
    }))?;
    Ok(ApiReply::put(!was_there))
}

pub(super) fn delete(request: &ApiRequest) -> ApiResult {
    let name = &find(request)?.spec.name;
    let condition = DeleteCondition {
        if_unused: request.has_condition("if-unused")?,
        if_empty: request.has_condition("if-empty")?,
    };
    request.change_as_user(&ObjectChange::DeleteQueue { name, condition })?;
    Ok(ApiReply::done())
}

pub(super) fn purge(request: &ApiRequest) -> ApiResult {
    let name = &find(request)?.spec.name;
    request.change_as_user(&ObjectChange::PurgeQueue { name })?;
    Ok(ApiReply::done())
}

/// RabbitMQ 3 had actions for mirrored queues. Members of a cluster catch up without them.
pub(super) fn act(request: &ApiRequest) -> ApiResult {
    find(request)?;
    let fields = request.fields(&["action"], &[])?;
    match fields["action"].as_str() {
        Some("sync" | "cancel_sync") if request.node.forwarding.is_some() => Ok(ApiReply::done()),
        _ => Err(ApiError::bad_request(json!(["unknown", fields["action"]]))),
    }
}
