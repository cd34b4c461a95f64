//! Commands for parameters: those of virtual hosts, and global ones.
//!
//! The parameters of a virtual host are its limits, its operator policies, its shovels and its upstreams.

use api::bridge::{BridgeAction, BridgeKind, BridgeRow, without_passwords};
use api::ignored::unknown_keys;
use api::rabbitmq::{ComponentValue, PolicyRule, RabbitParameter, RabbitPolicy};
use api::request::{ChangeRequest, ListedObjects, ParameterValue, PolicyChange};
use serde_json::{Map, Value};

use super::call::Call;
use super::failure::{CtlError, ExitStatus};
use super::output::{Answer, Cell, warn};
use super::verbs::{CtlVerb, verb};

const LIMITS: &str = "vhost-limits";
/// The only parameter of this component.
const LIMITS_NAME: &str = "limits";
const OPERATOR_POLICY: &str = "operator_policy";
const CLUSTER_NAME: &str = "cluster_name";

pub(super) static VERBS: [CtlVerb; 7] = [
    verb(
        "set_parameter",
        "[--vhost <vhost>] <component_name> <name> <value>",
        set,
    )
    .arguments(3, 3)
    .banner_from(|call| {
        let [component, name, value] = [0, 1, 2].map(|place| call.argument(place));
        let (value, vhost) = (without_passwords(value), call.vhost());
        format!(
            "Setting runtime parameter \"{name}\" for component \"{component}\" to \"{value}\" in \
             vhost \"{vhost}\" ..."
        )
    }),
    verb(
        "clear_parameter",
        "[--vhost <vhost>] <component_name> <name>",
        clear,
    )
    .arguments(2, 2)
    .banner(
        "Clearing runtime parameter \"{1}\" for component \"{0}\" on vhost \
         \"{vhost}\" ...",
    ),
    verb(
        "list_parameters",
        "[--vhost <vhost>] [--no-table-headers]",
        list,
    )
    .banner("Listing runtime parameters for vhost \"{vhost}\" ..."),
    verb("set_global_parameter", "<name> <value>", |call| {
        set_global(call, call.argument(0), call.json_argument(1)?)
    })
    .arguments(2, 2)
    .banner_from(|call| {
        let (name, value) = (call.argument(0), without_passwords(call.argument(1)));
        format!("Setting global runtime parameter \"{name}\" to \"{value}\" ...")
    }),
    verb("clear_global_parameter", "<name>", |call| {
        let name = call.argument(0).to_owned();
        call.change(ChangeRequest::DeleteParameter { name }, &missing)
    })
    .arguments(1, 1)
    .banner("Clearing global runtime parameter \"{0}\" ..."),
    verb("list_global_parameters", "[--no-table-headers]", |call| {
        let rows = call.all::<RabbitParameter>()?.into_iter();
        let rows = rows.map(|row| vec![Cell::of(&row.name), Cell::json_text(&row.value)]);
        Ok(Answer::rows_or_blank(
            call,
            &["name", "value"],
            rows.collect(),
        ))
    })
    .banner("Listing global runtime parameters ..."),
    verb("set_cluster_name", "<name>", |call| {
        set_global(call, CLUSTER_NAME, call.argument(0).into())
    })
    .arguments(1, 1)
    .banner("Setting cluster name to {0} ..."),
];

fn missing() -> CtlError {
    CtlError::new(ExitStatus::Unavailable, "Parameter does not exist")
}

fn set(call: &Call) -> Result<Answer, CtlError> {
    let (component, name) = (call.argument(0), call.argument(1));
    let (value, vhost): (Value, _) = (call.json_argument(2)?, call.vhost().to_owned());
    let change = match component {
        "policy" => {
            let text = "policies may not be set using this method";
            return Err(CtlError::new(ExitStatus::Unavailable, text));
        }
        LIMITS if name == LIMITS_NAME => ChangeRequest::SetVhostLimits {
            vhost,
            limits: object(value)?,
        },
        OPERATOR_POLICY => {
            let mut fields = object(value)?;
            let required = ["pattern", "definition", "priority"].into_iter();
            let missing = required.filter(|field| !fields.contains_key(*field));
            let missing = missing.map(|field| format!("Key \"{field}\" not found in {name}"));
            let missing: Vec<_> = missing.collect();
            if !missing.is_empty() {
                return Err(CtlError::invalid(&missing.join("\n")));
            }
            if let Some(text) = unknown_keys(fields.keys(), &PolicyRule::KEYS) {
                warn(&text);
            }
            fields.insert("name".to_owned(), name.into());
            fields
                .entry(RabbitPolicy::APPLY_TO)
                .or_insert_with(|| "all".into());
            let policy: Result<PolicyChange, _> = serde_json::from_value(fields.into());
            ChangeRequest::SetPolicy {
                vhost,
                operator: true,
                policy: policy.map_err(|error| CtlError::invalid(&error.to_string()))?,
            }
        }
        LIMITS => {
            let text = format!("component {LIMITS} has only the parameter {LIMITS_NAME}");
            return Err(CtlError::invalid(&text));
        }
        _ => {
            let not_found = || CtlError::invalid(&format!("component {component} not found"));
            let kind = BridgeKind::of_component(component).ok_or_else(not_found)?;
            BridgeAction::Set(ParameterValue(value)).of(kind, &vhost, name)
        }
    };
    call.change(change, &|| CtlError::no_vhost(call.vhost()))
}

fn object(value: Value) -> Result<Map<String, Value>, CtlError> {
    match value {
        Value::Object(fields) => Ok(fields),
        _ => Err(CtlError::invalid("the value must be a JSON object")),
    }
}

fn clear(call: &Call) -> Result<Answer, CtlError> {
    let (component, name) = (call.argument(0), call.argument(1));
    let vhost = call.vhost().to_owned();
    if component == "policy" {
        let text = "policies may not be cleared using this method";
        return Err(CtlError::new(ExitStatus::Unavailable, text));
    }
    if let Some(kind) = BridgeKind::of_component(component) {
        return call.change(BridgeAction::Delete.of(kind, &vhost, name), &missing);
    }
    let exists = rows(call)?
        .iter()
        .any(|row| row.component == component && row.name == name);
    let change = match component {
        _ if !exists => return Err(missing()),
        LIMITS => ChangeRequest::SetVhostLimits {
            vhost,
            limits: Map::new(),
        },
        _ => ChangeRequest::DeletePolicy {
            vhost,
            operator: true,
            name: name.to_owned(),
        },
    };
    call.change(change, &missing)
}

/// A parameter of a virtual host.
struct ParameterRow {
    component: &'static str,
    name: String,
    value: ComponentValue,
}

fn rows(call: &Call) -> Result<Vec<ParameterRow>, CtlError> {
    let vhost = call.find_vhost(call.vhost())?;
    let vhost = vhost.ok_or_else(|| CtlError::no_vhost(call.vhost()))?;
    let limits = (!vhost.limits.is_empty()).then(|| ParameterRow {
        component: LIMITS,
        name: LIMITS_NAME.to_owned(),
        value: ComponentValue::Limits(vhost.limits),
    });
    let policies: Vec<RabbitPolicy> = call.list_in_vhost(ListedObjects::OperatorPolicies)?;
    let policies = policies.into_iter().map(|policy| ParameterRow {
        component: OPERATOR_POLICY,
        name: policy.name,
        value: ComponentValue::OperatorPolicy(PolicyRule {
            pattern: policy.pattern,
            apply_to: policy.apply_to,
            definition: policy.definition,
            priority: policy.priority,
        }),
    });
    let bridges: Vec<BridgeRow> = call.list_in_vhost(ListedObjects::Bridges)?;
    let bridges = bridges.into_iter().filter_map(|bridge| {
        Some(ParameterRow {
            component: bridge.kind.name(),
            name: bridge.name,
            value: ComponentValue::Bridge(bridge.definition?),
        })
    });
    Ok(policies.chain(limits).chain(bridges).collect())
}

fn list(call: &Call) -> Result<Answer, CtlError> {
    let rows = rows(call)?.into_iter().map(|row| {
        vec![
            Cell::of(row.component),
            Cell::of(&row.name),
            Cell::json_text(&row.value),
        ]
    });
    let columns = ["component", "name", "value"];
    Ok(Answer::rows_or_blank(call, &columns, rows.collect()))
}

fn set_global(call: &Call, name: &str, value: Value) -> Result<Answer, CtlError> {
    let name = name.to_owned();
    call.set(ChangeRequest::SetParameter {
        name,
        value: ParameterValue(value),
    })
}
