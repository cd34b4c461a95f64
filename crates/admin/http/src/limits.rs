//! Limits of virtual hosts and users, and the parameters of which RabbitMQ makes them.

use api::bridge::{BridgeAction, BridgeKind};
use api::fields;
use api::rabbitmq::{
    ComponentValue, PolicyRule, RabbitUserLimits, RabbitVhostLimits, RabbitVhostParameter,
};
use api::request::{ChangeRequest, ParameterValue, UserChange};
use api::schema::RowList;
use broker::topology::{NamespaceSpec, PolicyLayer};
use control::rabbitmq::parameters::{LIMITS_COMPONENT, OPERATOR_POLICY_COMPONENT};
use control::rabbitmq::{limits, parameters, users};
use serde_json::{Map, Value, json};

use super::list;
use super::login::Permitted;
use super::policies;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::ApiRequest;

/// Virtual hosts that have limits.
pub(super) fn list(request: &ApiRequest) -> ApiResult<RowList<RabbitVhostLimits>> {
    let scopes = match request.head.path("vhost") {
        Some(_) => request.scopes()?,
        None => request.scopes_of(request.user.is_monitoring()),
    };
    let specs = scopes.into_iter().filter_map(|scope| {
        let namespace = request.topology.namespace_by_id(scope.namespace())?;
        Some((&namespace.spec.name, limits::of(&namespace.spec)))
    });
    let set = specs.filter(|(_, limits)| !limits.is_empty());
    let rows = set.map(|(vhost, value)| RabbitVhostLimits {
        vhost: vhost.to_string(),
        value,
    });
    list::reply_rows(request, rows.collect())
}

/// The limit in the path.
fn limit(request: &ApiRequest, value: Value) -> Map<String, Value> {
    Map::from_iter([(request.path("name").to_owned(), value)])
}

fn spec(request: &ApiRequest) -> Result<&NamespaceSpec, ApiError> {
    let namespace = request.topology.namespace(request.path("vhost"));
    let namespace = namespace.ok_or_else(|| ApiError::not_found("vhost_not_found"))?;
    Ok(&namespace.spec)
}

fn set(request: &ApiRequest, value: Value) -> ApiResult {
    let change = ChangeRequest::ChangeVhostLimits {
        vhost: request.path("vhost").to_owned(),
        limits: limit(request, value),
    };
    match request.change(change) {
        Ok(_) => Ok(ApiReply::done()),
        Err(error) => Err(error.map_reason(policies::validation_failed)),
    }
}

pub(super) fn put(request: &ApiRequest) -> ApiResult {
    let mut fields = request.fields(&["value"], &[])?;
    let mut spec = spec(request)?.clone();
    let value = fields["value"].take();
    if value.is_null() {
        // The change would take it for a removal.
        limits::set(&mut spec, &limit(request, Value::Null)).map_err(policies::invalid)?;
    }
    set(request, value)
}

/// Deleting one that is not set changes nothing, whatever its name.
pub(super) fn delete(request: &ApiRequest) -> ApiResult {
    match limits::of(spec(request)?).contains_key(request.path("name")) {
        true => set(request, Value::Null),
        false => Ok(ApiReply::done()),
    }
}

/// Users that have limits.
pub(super) fn list_of_users(request: &ApiRequest) -> ApiResult<RowList<RabbitUserLimits>> {
    let wanted = request.head.path("user");
    if wanted.is_some_and(|name| request.topology.user(name).is_none()) {
        return Err(ApiError::no_object());
    }
    let found = request.topology.users();
    let found = found.filter(|user| wanted.is_none_or(|name| *user.name == *name));
    let found = found.map(|user| (&user.name, users::limits(user)));
    let set = found.filter(|(_, limits)| !limits.is_empty());
    let rows = set.map(|(user, value)| RabbitUserLimits {
        user: user.to_string(),
        value,
    });
    list::reply_rows_by(request, rows.collect(), &fields!(RabbitUserLimits: user))
}

fn known_user(request: &ApiRequest) -> Result<String, ApiError> {
    let user = request.path("user").to_owned();
    if request.topology.user(&user).is_none() {
        return Err(ApiError::bad_request(json!(["no_such_user", user])));
    }
    Ok(user)
}

pub(super) fn put_of_user(request: &ApiRequest) -> ApiResult {
    let mut fields = request.fields(&["value"], &[])?;
    let (user, limits) = (known_user(request)?, limit(request, fields["value"].take()));
    request.change(ChangeRequest::SetUserLimits { user, limits })?;
    Ok(ApiReply::done())
}

pub(super) fn delete_of_user(request: &ApiRequest) -> ApiResult {
    let name = known_user(request)?;
    // In a change of a user, a negative number removes a limit.
    let removed = limits::of_user(&limit(request, json!(-1)));
    let [
        max_connections,
        max_channels,
        max_publish_rate,
        max_publish_bytes_rate,
    ] = removed.map_err(ApiError::bad_request)?;
    request.change(ChangeRequest::ChangeUser(UserChange {
        name,
        max_connections,
        max_channels,
        max_publish_rate,
        max_publish_bytes_rate,
        ..UserChange::default()
    }))?;
    Ok(ApiReply::done())
}

/// All parameters of the virtual hosts that the user may enter, or of one component.
fn parameter_rows(
    request: &ApiRequest,
    component: Option<&str>,
) -> Result<Vec<RabbitVhostParameter>, ApiError> {
    let mut rows = Vec::new();
    for scope in request.scopes()? {
        if let Some(namespace) = request.topology.namespace_by_id(scope.namespace()) {
            let vhost = Some(&*namespace.spec.name);
            rows.extend(parameters::of_vhost(&request.topology, namespace, vhost));
        }
    }
    // Of two parameters with one name, the limits are the first.
    rows.sort_by_key(|row| row.component != LIMITS_COMPONENT);
    rows.retain(|row| component.is_none_or(|wanted| row.component == wanted));
    Ok(rows)
}

pub(super) fn parameters(request: &ApiRequest) -> ApiResult<RowList<RabbitVhostParameter>> {
    let component = request.head.path("component");
    list::reply_rows(request, parameter_rows(request, component)?)
}

/// The one whose virtual host and name are in the path.
pub(super) fn find_parameter(
    request: &ApiRequest,
    component: &str,
) -> Result<RabbitVhostParameter, ApiError> {
    let mut rows = parameter_rows(request, Some(component))?.into_iter();
    let found = rows.find(|row| row.name == request.path("name"));
    found.ok_or_else(ApiError::no_object)
}

pub(super) fn parameter(request: &ApiRequest) -> ApiResult<RabbitVhostParameter> {
    let mut row = find_parameter(request, request.path("component"))?;
    let stored = (request.scope()).and_then(|it| it.component_parameter(row.component, &row.name));
    let user = request.user.identity.id();
    if let Some(value) =
        stored.and_then(|it| control::bridges::for_creator(it, user, &request.topology))
    {
        row.value = ComponentValue::Bridge(value);
    }
    list::reply_one(request, row)
}

/// The kind of bridge in the path. Policymakers may change no other parameters.
fn changed_bridge(request: &ApiRequest) -> Result<Option<BridgeKind>, ApiError> {
    let kind = BridgeKind::of_component(request.path("component"));
    if kind.is_none() {
        (request.user).check(Permitted::Administrator, &request.topology, None)?;
    }
    if request.path("component") == OPERATOR_POLICY_COMPONENT {
        let feature = config::HttpFeature::OperatorPolicyChanges;
        crate::disabled::check(&request.node.http, feature)?;
    }
    Ok(kind)
}

pub(super) fn put_parameter(request: &ApiRequest) -> ApiResult {
    let bridge = changed_bridge(request)?;
    if request.scope().is_none() {
        return Err(ApiError::not_found("vhost_not_found"));
    }
    let mut fields = request.fields(&["value"], &[])?;
    if let Some(kind) = bridge {
        let (vhost, name) = (request.path("vhost"), request.path("name"));
        let known = request
            .scope()
            .and_then(|scope| scope.component_parameter(kind.name(), name));
        let action = BridgeAction::Set(ParameterValue(fields["value"].take()));
        let changed = request.change(action.of(kind, vhost, name));
        changed.map_err(|error| error.map_reason(policies::validation_failed))?;
        return Ok(ApiReply::put(known.is_none()));
    }
    let component = request.path("component");
    match (component, fields["value"].take()) {
        (LIMITS_COMPONENT, Value::Object(limits)) => {
            let vhost = request.path("vhost").to_owned();
            let change = ChangeRequest::SetVhostLimits { vhost, limits };
            let changed = request.change(change);
            changed.map_err(|error| error.map_reason(policies::validation_failed))?;
            Ok(ApiReply::done())
        }
        (OPERATOR_POLICY_COMPONENT, Value::Object(rule)) => {
            request.warn_of_unknown(&rule, &PolicyRule::KEYS);
            // Without it, the policy would apply to everything.
            if !rule.contains_key("pattern") {
                let name = request.path("name");
                return Err(policies::invalid(format!(
                    "Key \"pattern\" not found in {name}"
                )));
            }
            policies::set(request, PolicyLayer::Operator, &rule)
        }
        (LIMITS_COMPONENT | OPERATOR_POLICY_COMPONENT, _) => Err(policies::invalid(
            "the value must be a JSON object".to_owned(),
        )),
        _ => Err(policies::invalid(format!(
            "component {component} not found"
        ))),
    }
}

pub(super) fn delete_parameter(request: &ApiRequest) -> ApiResult {
    let bridge = changed_bridge(request)?;
    find_parameter(request, request.path("component"))?;
    let vhost = request.path("vhost").to_owned();
    request.change(match (bridge, request.path("component")) {
        (Some(kind), _) => BridgeAction::Delete.of(kind, &vhost, request.path("name")),
        (None, LIMITS_COMPONENT) => ChangeRequest::SetVhostLimits {
            vhost,
            limits: Map::new(),
        },
        (None, _) => ChangeRequest::DeletePolicy {
            vhost,
            operator: true,
            name: request.path("name").to_owned(),
        },
    })?;
    Ok(ApiReply::done())
}
