//! Virtual hosts.

use api::json::to_json;
use api::rabbitmq::RabbitVhostTotals;
use api::request::{ChangeRequest, PermissionChange, VhostChange};
use api::schema::RowList;
use broker::topology::Namespace;
use control::rabbitmq::lists::vhost_rows;
use serde_json::{Value, json};

use super::body::{self, text};
use super::list::{self, Listed, MakeRows};
use super::members;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;
use super::statistics::RequestedSamples;

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<RabbitVhostTotals>> {
    let scopes = request.scopes_of(request.user.is_monitoring()).into_iter();
    let vhosts = scopes.filter_map(|scope| request.topology.namespace_by_id(scope.namespace()));
    let samples = RequestedSamples::of(request)?;
    let without_samples: MakeRows<'_, &Namespace, Value> = &|slice| {
        let rows = rows(request, slice, None)?;
        Ok(rows.iter().map(to_json).collect())
    };
    let listed = Listed {
        objects: vhosts.collect(),
        names: |vhost| ["", &vhost.spec.name],
        rows: &|slice| {
            let rows = rows(request, slice, Some(&samples))?;
            Ok(rows.into_iter().map(Some).collect())
        },
        sort_rows: Some(without_samples),
    };
    list::reply(request, listed)
}

fn rows(
    request: &ApiRequest,
    vhosts: &[&&Namespace],
    samples: Option<&RequestedSamples<'_>>,
) -> Result<Vec<RabbitVhostTotals>, ApiError> {
    let vhosts: Vec<&Namespace> = vhosts.iter().map(|vhost| **vhost).collect();
    let rows = vhost_rows(&request.handle, &vhosts)?;
    let statistics = &request.node.statistics;
    let rows = rows.into_iter().zip(vhosts).map(|(vhost, namespace)| {
        let queues = request.topology.scope(namespace.id).client_queues();
        let queues: Vec<_> = queues.map(|queue| queue.id).collect();
        let (mut totals, mut message_stats) = statistics.queue_sums(queues.iter().copied());
        if let Some(samples) = samples {
            statistics.add_total_samples(&queues, samples, &mut totals, &mut message_stats);
        }
        RabbitVhostTotals {
            vhost,
            totals,
            message_stats,
        }
    });
    Ok(rows.collect())
}

pub(super) fn show(request: &ApiRequest) -> ApiResult<RabbitVhostTotals> {
    let namespace = request.topology.namespace(request.path("vhost"));
    let namespace = namespace.ok_or_else(ApiError::no_object)?;
    let samples = RequestedSamples::of(request)?;
    let row = rows(request, &[&namespace], Some(&samples))?.remove(0);
    list::reply_one(request, row)
}

pub(super) fn put(request: &ApiRequest) -> ApiResult {
    let name = request.path("vhost");
    let known = [
        "description",
        "tags",
        "tracing",
        "default_queue_type",
        "defaultqueuetype",
    ];
    let mut fields = request.fields(&[], &known)?;
    fields.retain(|name, value| name != "tracing" || !value.is_null());
    let tracing = body::flag(&fields, "tracing")?;
    let is_new = request.topology.namespace(name).is_none();
    // RabbitMQ 3.11 had the second name.
    let queue_type = text(&fields, "default_queue_type")?.or(text(&fields, "defaultqueuetype")?);
    request.change(ChangeRequest::SetVhost(VhostChange {
        name: name.to_owned(),
        description: text(&fields, "description")?.map(str::to_owned),
        tags: fields.get("tags").map(tags).transpose()?,
        default_queue_type: queue_type
            .filter(|name| *name != "undefined")
            .map(str::to_owned),
        ..VhostChange::default()
    }))?;
    if let Some(is_on) = tracing {
        let vhost = name.to_owned();
        request.change(ChangeRequest::Trace { vhost, is_on })?;
    }
    if is_new && request.user.identity.has_stored_rights() {
        // As in RabbitMQ, its creator can use it at once.
        let all = || ".*".to_owned();
        request.change(ChangeRequest::SetPermission(PermissionChange {
            vhost: name.to_owned(),
            user: request.user.name.clone(),
            configure: all(),
            write: all(),
            read: all(),
        }))?;
    }
    Ok(ApiReply::put(is_new))
}

/// A list, or a text with commas.
pub(super) fn tags(value: &Value) -> Result<Vec<String>, ApiError> {
    let wrong = || ApiError::bad_request(json!(["not_string", value]));
    match value {
        Value::String(text) => {
            let tags = text.split(',').map(str::trim);
            Ok(tags
                .filter(|tag| !tag.is_empty())
                .map(str::to_owned)
                .collect())
        }
        Value::Array(tags) => {
            let tags = tags.iter().map(|tag| tag.as_str().map(str::to_owned));
            tags.collect::<Option<_>>().ok_or_else(wrong)
        }
        _ => Err(wrong()),
    }
}

pub(super) fn delete(request: &ApiRequest) -> ApiResult {
    let name = request.path("vhost");
    let namespace = request
        .topology
        .namespace(name)
        .ok_or_else(ApiError::no_object)?;
    if namespace.spec.protected {
        return Err(ApiError::precondition_failed(format!(
            "Refusing to delete virtual host '{name}' because it is protected from deletion"
        )));
    }
    let name = name.to_owned();
    request.change(ChangeRequest::DeleteVhost { name })?;
    Ok(ApiReply::done())
}

pub(super) fn protect(request: &ApiRequest) -> ApiResult {
    set_protection(request, true)
}

pub(super) fn unprotect(request: &ApiRequest) -> ApiResult {
    set_protection(request, false)
}

fn set_protection(request: &ApiRequest, is_protected: bool) -> ApiResult {
    let name = request.path("vhost");
    if request.scope().is_none() {
        let verb = if is_protected { "enable" } else { "disable" };
        return Err(ApiError::not_found(format!(
            "Cannot {verb} deletion protection of virtual host '{name}' because it does not exist"
        )));
    }
    request.change(ChangeRequest::SetVhost(VhostChange {
        name: name.to_owned(),
        protected: Some(is_protected),
        ..VhostChange::default()
    }))?;
    Ok(ApiReply::done())
}

/// A virtual host runs whenever the node does.
pub(super) fn start(request: &ApiRequest) -> ApiResult {
    request.scope().ok_or_else(ApiError::no_object)?;
    match request.path("node") {
        node if members::is_member(request, node)? => Ok(ApiReply::done()),
        other => Err(ApiError::bad_request(format!("Unknown node: {other}"))),
    }
}
