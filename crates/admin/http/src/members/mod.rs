//! The nodes: all members of a cluster, or the single one. The leader answers these routes.

mod facts;

use std::cmp::Reverse;

use api::cluster::MemberRow;
use api::node::rabbitmq_name;
use api::rabbitmq::{
    MemoryBreakdown, MemoryTotal, NoItems, RabbitLoginAttempts, RabbitMember, RabbitMemory,
    RabbitPeer,
};
use api::schema::RowList;

use super::list;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;
use super::statistics::Statistics;
use facts::NodeQuestion;
pub(super) use facts::{MemberSurvey, NodeFacts, ask_samples, serve_members};

/// The other members of the cluster. Of two with one name, the new one replaces the old one.
fn others(request: &ApiRequest) -> Result<Vec<MemberRow>, ApiError> {
    let cluster = request.handle.cluster_status()?.unwrap_or_default();
    let mut members: Vec<_> = cluster.others().cloned().collect();
    members.sort_by_key(|member| (member.name.clone(), Reverse(member.number)));
    members.dedup_by(|a, b| a.name == b.name);
    Ok(members)
}

/// `name` is RabbitMQ's.
fn other(request: &ApiRequest, name: &str) -> Result<Option<MemberRow>, ApiError> {
    let mut others = others(request)?.into_iter();
    Ok(others.find(|member| rabbitmq_name(&member.name) == name))
}

pub(super) fn is_member(request: &ApiRequest, name: &str) -> Result<bool, ApiError> {
    Ok(name == request.node.name() || other(request, name)?.is_some())
}

/// The path names a node, or none.
pub(super) fn check_node(request: &ApiRequest) -> Result<(), ApiError> {
    match is_member(request, request.path("node"))? {
        true => Ok(()),
        false => Err(ApiError::no_object()),
    }
}

/// After `stop_app`, a member only follows and votes.
pub(super) fn is_running(member: &MemberRow) -> bool {
    member.is_connected && !member.has_alarm("stopped")
}

/// Each other member, with its facts if it runs and tells them.
fn survey(request: &ApiRequest) -> Result<Vec<(MemberRow, Option<NodeFacts>)>, ApiError> {
    let Some(forwarding) = &request.node.forwarding else {
        return Ok(Vec::new());
    };
    let members = others(request)?;
    let connected = members.iter().filter(|member| member.is_connected);
    let connected: Vec<_> = connected.map(|member| &*member.name).collect();
    let facts = request.node.members.facts(forwarding, &connected);
    let members = members.into_iter().map(|member| {
        let name = rabbitmq_name(&member.name);
        let own = facts.iter().find(|facts| facts.name == name);
        let own = own.filter(|_| is_running(&member)).cloned();
        (member, own)
    });
    Ok(members.collect())
}

/// This node, and the others that answer.
pub(super) fn running(request: &ApiRequest) -> Result<Vec<NodeFacts>, ApiError> {
    let others = survey(request)?.into_iter().filter_map(|(_, facts)| facts);
    Ok([NodeFacts::measure(&request.node)?]
        .into_iter()
        .chain(others)
        .collect())
}

/// Only the leader has clients, and takes samples. The rates of the others are 0.
fn measured(facts: &NodeFacts, statistics: &Statistics, r#type: &'static str) -> RabbitMember {
    let mut row = facts.row(statistics.churn());
    row.r#type = r#type;
    statistics.add_node_rates(&mut row);
    RabbitMember::Measured(Box::new(row))
}

fn own_row(request: &ApiRequest) -> Result<RabbitMember, ApiError> {
    let node = &request.node;
    Ok(measured(
        &NodeFacts::measure(node)?,
        &node.statistics,
        "disc",
    ))
}

fn other_row((member, facts): (MemberRow, Option<NodeFacts>)) -> RabbitMember {
    match facts {
        Some(facts) => measured(&facts, &Statistics::default(), member.rabbitmq_type()),
        None => RabbitMember::Silent(RabbitPeer {
            name: rabbitmq_name(&member.name),
            r#type: member.rabbitmq_type(),
            running: is_running(&member),
            being_drained: member.has_alarm("suspended"),
            mem_alarm: member.has_alarm("memory"),
            disk_free_alarm: member.has_alarm("disk"),
        }),
    }
}

pub(super) fn nodes(request: &ApiRequest) -> ApiResult<RowList<RabbitMember>> {
    let others = survey(request)?.into_iter().map(other_row);
    list::reply_rows(request, others.chain([own_row(request)?]).collect())
}

pub(super) fn node(request: &ApiRequest) -> ApiResult<RabbitMember> {
    let name = request.path("node");
    if name == request.node.name() {
        return list::reply_one(request, own_row(request)?);
    }
    let mut others = survey(request)?.into_iter();
    let found = others.find(|(member, _)| rabbitmq_name(&member.name) == name);
    list::reply_one(request, other_row(found.ok_or_else(ApiError::no_object)?))
}

/// Asks the node in the path.
fn ask(request: &ApiRequest, question: NodeQuestion) -> Result<NodeFacts, ApiError> {
    let (node, name) = (&request.node, request.path("node"));
    if name == node.name() {
        return Ok(facts::answer(node, question)?);
    }
    let member = other(request, name)?.ok_or_else(ApiError::no_object)?;
    let forwarding = node.forwarding.as_ref().filter(|_| member.is_connected);
    let facts = forwarding.and_then(|forwarding| facts::ask(forwarding, &member.name, question));
    facts.ok_or_else(|| ApiError::unavailable(format!("the node {name} does not answer")))
}

pub(super) fn memory(request: &ApiRequest) -> ApiResult<RabbitMemory> {
    let used = ask(request, NodeQuestion::Facts)?.memory_bytes;
    let total = MemoryTotal::Bytes {
        rss: used,
        allocated: used,
        erlang: used,
    };
    memory_breakdown(used, total)
}

/// In percent of the whole.
pub(super) fn relative_memory(request: &ApiRequest) -> ApiResult<RabbitMemory> {
    ask(request, NodeQuestion::Facts)?;
    memory_breakdown(100, MemoryTotal::Percent(100))
}

fn memory_breakdown(other_system: u64, total: MemoryTotal) -> ApiResult<RabbitMemory> {
    let memory = MemoryBreakdown {
        strategy: "rss",
        total,
        other_system,
        ..MemoryBreakdown::default()
    };
    Ok(ApiReply::json(&RabbitMemory { memory }))
}

/// Logins at this API.
pub(super) fn login_attempts(request: &ApiRequest) -> ApiResult<Vec<RabbitLoginAttempts>> {
    let (succeeded, failed) = ask(request, NodeQuestion::Facts)?.logins;
    Ok(ApiReply::json(&vec![RabbitLoginAttempts {
        protocol: "http",
        auth_attempts: succeeded + failed,
        auth_attempts_failed: failed,
        auth_attempts_succeeded: succeeded,
    }]))
}

/// RabbitMQ counts by source only if it is configured to.
pub(super) fn login_attempts_by_source(request: &ApiRequest) -> ApiResult<NoItems> {
    check_node(request)?;
    Ok(ApiReply::json(&NoItems::default()))
}

pub(super) fn reset_login_attempts(request: &ApiRequest) -> ApiResult {
    ask(request, NodeQuestion::ResetLogins)?;
    Ok(ApiReply::done())
}
