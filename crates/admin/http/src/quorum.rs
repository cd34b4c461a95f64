//! Replicas of quorum queues. Each member of a cluster has one of every queue, and a single node the only one.

use api::node::rabbitmq_name;
use api::rabbitmq::{HealthCheck, RabbitReplica};
use broker::topology::QueueType;
use serde_json::{Value, json};
use server::mailbox::NodeRole;

use super::members::check_node;
use super::queues::find;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

pub(super) fn status(request: &ApiRequest) -> ApiResult<Vec<RabbitReplica>> {
    let reason = match find(request)?.spec.queue_type {
        QueueType::Quorum => return Ok(ApiReply::json(&replicas(request)?)),
        QueueType::Classic => "classic_queue_not_supported",
        QueueType::Stream => "stream_queue_not_supported",
    };
    Ok(ApiReply::failed(&HealthCheck::failed(reason)))
}

fn replicas(request: &ApiRequest) -> Result<Vec<RabbitReplica>, ApiError> {
    let own = RabbitReplica {
        node: request.node.name().to_owned(),
        state: request.node.identity().role.name(),
        membership: "voter",
    };
    let cluster = request.handle.cluster_status()?.unwrap_or_default();
    let others = cluster.others().filter(|member| member.has_data());
    let others = others.map(|member| RabbitReplica {
        node: rabbitmq_name(&member.name),
        state: member.rabbitmq_state(),
        membership: member.rabbitmq_membership(),
    });
    Ok([own].into_iter().chain(others).collect())
}

/// The node in the body must be a member.
fn check_member(request: &ApiRequest) -> Result<(), ApiError> {
    find(request)?;
    let fields = request.fields(&["node"], &[])?;
    let replicas = replicas(request)?;
    match replicas
        .iter()
        .any(|replica| fields["node"] == replica.node)
    {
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
    Err(only_replica(request))
}

fn only_replica(request: &ApiRequest) -> ApiError {
    ApiError::bad_request(match request.handle.role() {
        NodeRole::Single => "the only replica of a queue cannot be removed",
        _ => "every queue is on every member of the cluster",
    })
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
    Err(only_replica(request))
}
