//! Commands for policies and operator policies.

use api::field;
use api::rabbitmq::RabbitPolicy;
use api::request::{ChangeRequest, ListedObjects, PolicyChange};

use super::call::Call;
use super::failure::{CtlError, ExitStatus};
use super::options::{Switch, SwitchKind, switch};
use super::output::{Answer, Cell};
use super::verbs::{CtlVerb, verb};

const SWITCHES: [Switch; 2] = [
    switch("priority", SwitchKind::Number),
    switch("apply_to", SwitchKind::Text),
];
const SET_USAGE: &str = "[--vhost <vhost>] [--priority <priority>] [--apply-to <apply-to>] <name> \
                         <pattern> <definition>";

pub(super) static VERBS: [CtlVerb; 6] = [
    verb("set_policy", SET_USAGE, set)
        .arguments(3, 3)
        .switches(&SWITCHES)
        .banner_from(|call| format!("Setting policy {}", described(call))),
    verb("clear_policy", "[--vhost <vhost>] <name>", clear)
        .arguments(1, 1)
        .banner("Clearing policy \"{0}\" on vhost \"{vhost}\" ..."),
    verb(
        "list_policies",
        "[--vhost <vhost>] [--no-table-headers]",
        |call| list(call, ListedObjects::Policies),
    )
    .banner("Listing policies for vhost \"{vhost}\" ..."),
    verb("set_operator_policy", SET_USAGE, set)
        .arguments(3, 3)
        .switches(&SWITCHES)
        .banner_from(|call| format!("Setting operator policy override {}", described(call))),
    verb("clear_operator_policy", "[--vhost <vhost>] <name>", clear)
        .arguments(1, 1)
        .banner("Clearing operator policy \"{0}\" on vhost \"{vhost}\" ..."),
    verb(
        "list_operator_policies",
        "[--vhost <vhost>] [--no-table-headers]",
        |call| list(call, ListedObjects::OperatorPolicies),
    )
    .banner("Listing operator policy overrides for vhost \"{vhost}\" ..."),
];

/// The same commands exist for policies and for operator policies.
fn is_for_operators(call: &Call) -> bool {
    call.verb.name.contains("operator")
}

fn priority(call: &Call) -> i64 {
    call.options.number("priority").unwrap_or(0)
}

fn described(call: &Call) -> String {
    let [name, pattern, definition] = [0, 1, 2].map(|place| call.argument(place));
    let (priority, vhost) = (priority(call), call.vhost());
    format!(
        "\"{name}\" for pattern \"{pattern}\" to \"{definition}\" with priority \"{priority}\" \
         for vhost \"{vhost}\" ..."
    )
}

fn set(call: &Call) -> Result<Answer, CtlError> {
    let policy = PolicyChange {
        name: call.argument(0).to_owned(),
        pattern: call.argument(1).to_owned(),
        apply_to: Some(call.options.text("apply_to").unwrap_or("all").to_owned()),
        definition: call.json_argument(2)?,
        priority: Some(priority(call)),
    };
    let change = ChangeRequest::SetPolicy {
        vhost: call.vhost().to_owned(),
        operator: is_for_operators(call),
        policy,
    };
    call.change(change, &|| CtlError::no_vhost(call.vhost()))
}

fn clear(call: &Call) -> Result<Answer, CtlError> {
    let change = ChangeRequest::DeletePolicy {
        vhost: call.vhost().to_owned(),
        operator: is_for_operators(call),
        name: call.argument(0).to_owned(),
    };
    call.change(change, &|| {
        CtlError::new(ExitStatus::Unavailable, "Parameter does not exist")
    })
}

fn list(call: &Call, objects: ListedObjects) -> Result<Answer, CtlError> {
    let columns = [
        field!(RabbitPolicy, vhost),
        field!(RabbitPolicy, name),
        field!(RabbitPolicy, pattern),
        RabbitPolicy::APPLY_TO,
        field!(RabbitPolicy, definition),
        field!(RabbitPolicy, priority),
    ];
    let policies: Vec<RabbitPolicy> = call.list_in_vhost(objects)?;
    let rows = policies.iter().map(|policy| {
        vec![
            Cell::of(&policy.vhost),
            Cell::of(&policy.name),
            Cell::of(&policy.pattern),
            Cell::of(&policy.apply_to),
            Cell::json_text(&policy.definition),
            Cell::Value(policy.priority.into()),
        ]
    });
    Ok(Answer::rows_or_blank(call, &columns, rows.collect()))
}
