//! Replicas of quorum queues. This server has one node, so each queue has one.

use api::rabbitmq::{HealthCheck, RabbitReplica};
use broker::topology::{Queue, QueueType};
use serde_json::{Value, json};

use super::overview::check_node;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

fn find(request: &ApiRequest) -> Result<&Queue, ApiError> {
    let found = request
        .scope()
        .and_then(|scope| scope.queue(request.path("queue")));
    Ok(found.ok_or_else(ApiError::no_object)?)
}

pub(super) fn status(request: &ApiRequest) -> ApiResult<Vec<RabbitReplica>> {
    let reason = match find(request)?.spec.queue_type {
        QueueType::Quorum => {
            let node = request.node.identity();
            return Ok(ApiReply::json(&vec![RabbitReplica {
                node: node.name.clone(),
                state: node.role.name(),
                membership: "voter",
            }]));
        }
        QueueType::Classic => "classic_queue_not_supported",
        QueueType::Stream => "stream_queue_not_supported",
    };
    Ok(ApiReply::failed(&HealthCheck::failed(reason)))
}

/// The node in the body must be this one.
fn check_member(request: &ApiRequest) -> Result<(), ApiError> {
    find(request)?;
    let fields = request.fields(&["node"], &[])?;
    match fields["node"] == request.node.name() {
        true => Ok(()),
        false => Err(ApiError::bad_request("Node is not a cluster member")),
    }
}

/// The replica is there already.
pub(super) fn add(request: &ApiRequest) -> ApiResult {
    check_member(request)?;
    Ok(ApiReply::done())
}

pub(super) fn remove(request: &ApiRequest) -> ApiResult {
    check_member(request)?;
    Err(only_replica())
}

fn only_replica() -> ApiError {
    ApiError::bad_request("the only replica of a queue cannot be removed")
}

/// Every queue has its replica on this node.
pub(super) fn grow(request: &ApiRequest) -> ApiResult {
    check_node(request)?;
    let fields = request.fields(&["strategy", "vhost_pattern", "queue_pattern"], &[])?;
    match &fields["strategy"] {
        Value::String(strategy) if strategy == "all" || strategy == "even" => Ok(ApiReply::done()),
        other => Err(ApiError::bad_request(json!(["unknown_strategy", other]))),
    }
}

pub(super) fn shrink(request: &ApiRequest) -> ApiResult {
    check_node(request)?;
    Err(only_replica())
}
