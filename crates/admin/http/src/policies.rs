//! Policies and operator policies.

use std::sync::Arc;

use api::answer::PolicyPreview;
use api::question;
use api::rabbitmq::{PolicyRule, RabbitPolicy};
use api::request::ChangeRequest;
use api::schema::RowList;
use broker::topology::{Policy, PolicyLayer};
use control::rabbitmq::objects;
use control::rabbitmq::policy::PolicyDefinition;
use control::rabbitmq::terms::JsonTerm;
use serde_json::{Map, Value};

use super::list;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<RabbitPolicy>> {
    reply(request, PolicyLayer::User)
}

pub(super) fn list_of_operator(request: &ApiRequest) -> ApiResult<RowList<RabbitPolicy>> {
    reply(request, PolicyLayer::Operator)
}

fn reply(request: &ApiRequest, layer: PolicyLayer) -> ApiResult<RowList<RabbitPolicy>> {
    let scopes = request.scopes()?.into_iter();
    let policies = scopes.flat_map(|scope| scope.policies());
    let policies = policies.filter(|policy| policy.spec.layer == layer);
    let rows = policies.map(|policy| objects::policy(&policy.spec, &request.topology));
    list::reply_rows(request, rows.collect())
}

fn find(request: &ApiRequest, layer: PolicyLayer) -> Result<&Arc<Policy>, ApiError> {
    let scope = request.scope().ok_or_else(ApiError::no_object)?;
    let found = scope.policy(layer, request.path("name"));
    found.ok_or_else(ApiError::no_object)
}

pub(super) fn show(request: &ApiRequest) -> ApiResult<RabbitPolicy> {
    show_in(request, PolicyLayer::User)
}

pub(super) fn show_of_operator(request: &ApiRequest) -> ApiResult<RabbitPolicy> {
    show_in(request, PolicyLayer::Operator)
}

fn show_in(request: &ApiRequest, layer: PolicyLayer) -> ApiResult<RabbitPolicy> {
    let policy = find(request, layer)?;
    list::reply_one(request, objects::policy(&policy.spec, &request.topology))
}

pub(super) fn put(request: &ApiRequest) -> ApiResult {
    put_in(request, PolicyLayer::User)
}

pub(super) fn put_of_operator(request: &ApiRequest) -> ApiResult {
    put_in(request, PolicyLayer::Operator)
}

fn put_in(request: &ApiRequest, layer: PolicyLayer) -> ApiResult {
    if request.scope().is_none() {
        return Err(ApiError::not_found("vhost_not_found"));
    }
    let fields = request.fields(&["pattern", "definition"], &PolicyRule::KEYS)?;
    set(request, layer, &fields)
}

/// Sets the policy in the path.
pub(super) fn set(
    request: &ApiRequest,
    layer: PolicyLayer,
    fields: &Map<String, Value>,
) -> ApiResult {
    let is_new = find(request, layer).is_err();
    let policy = definition(request.path("name"), fields).map_err(invalid)?;
    let change = ChangeRequest::SetPolicy {
        vhost: request.path("vhost").to_owned(),
        operator: layer == PolicyLayer::Operator,
        policy: policy.into(),
    };
    // Only the policy itself can be wrong here.
    match request.change(change) {
        Ok(_) => Ok(ApiReply::put(is_new)),
        Err(error) => Err(error.map_reason(validation_failed)),
    }
}

/// The queues and exchanges that a policy would apply to if it were set.
pub(super) fn preview(request: &ApiRequest) -> ApiResult<PolicyPreview> {
    request.scope().ok_or_else(ApiError::no_object)?;
    let optional = [&PolicyRule::KEYS[..], &["operator"]].concat();
    let fields = request.fields(&["name", "pattern", "definition"], &optional)?;
    let name = fields["name"].as_str().unwrap_or_default();
    let preview = question::preview_policy(
        request.path("vhost").to_owned(),
        fields.get("operator") == Some(&Value::Bool(true)),
        definition(name, &fields).map_err(invalid)?.into(),
    );
    match request.ask(&preview) {
        Ok(found) => Ok(ApiReply::json(&found.result)),
        Err(error) => Err(error.map_reason(validation_failed)),
    }
}

/// RabbitMQ's text for a parameter that fails its check.
pub(super) fn validation_failed(reason: &str) -> String {
    format!("Validation failed\n\n{reason}\n")
}

pub(super) fn invalid(reason: String) -> ApiError {
    ApiError::bad_request(validation_failed(&reason))
}

fn definition(name: &str, fields: &Map<String, Value>) -> Result<PolicyDefinition, String> {
    let wrong = |field: &str, kind: &str, value: &Value| {
        format!("{field} should be {kind}, actually was {}", JsonTerm(value))
    };
    let text = |field: &str, default: &str| match fields.get(field) {
        None | Some(Value::Null) => Ok(default.to_owned()),
        Some(Value::String(text)) => Ok(text.clone()),
        Some(other) => Err(wrong(field, "binary", other)),
    };
    Ok(PolicyDefinition {
        name: name.to_owned(),
        pattern: text("pattern", "")?,
        apply_to: text(RabbitPolicy::APPLY_TO, "all")?,
        definition: match fields.get("definition").unwrap_or(&Value::Null) {
            Value::Object(definition) => definition.clone(),
            other => return Err(wrong("definition", "an object", other)),
        },
        priority: match fields.get("priority").unwrap_or(&Value::Null) {
            Value::Null => 0,
            value => value
                .as_i64()
                .ok_or_else(|| wrong("priority", "a number", value))?,
        },
    })
}

pub(super) fn delete(request: &ApiRequest) -> ApiResult {
    delete_in(request, PolicyLayer::User)
}

pub(super) fn delete_of_operator(request: &ApiRequest) -> ApiResult {
    delete_in(request, PolicyLayer::Operator)
}

fn delete_in(request: &ApiRequest, layer: PolicyLayer) -> ApiResult {
    find(request, layer)?;
    request.change(ChangeRequest::DeletePolicy {
        vhost: request.path("vhost").to_owned(),
        operator: layer == PolicyLayer::Operator,
        name: request.path("name").to_owned(),
    })?;
    Ok(ApiReply::done())
}
