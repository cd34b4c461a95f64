//! The change that creates an exchange, a queue or a binding of a document.

use api::older_rabbitmq::NOT_KEPT;
use broker::node::MACHINE_VERSION_SEVENTH;
use broker::topology::{BindingTargetName, QueueType, TopologyChange};
use declarations::predeclared::is_reserved_name;
use declarations::rabbitmq::definition::{DefinedBinding, DefinedExchange, DefinedQueue};
use declarations::rabbitmq::older_behaviour::{self, CONSUMER_TIMEOUT};
use declarations::rabbitmq::queue_type::{QUEUE_TYPE, default_of};
use serde::Deserialize;
use serde_json::{Map, Value};

use super::export;
use super::plan::{Plan, PlanContext, read};
use crate::rabbitmq::arguments;

/// RabbitMQ exports some of its own objects, and skips them when it imports them.
fn is_reserved(name: &str) -> Option<Plan> {
    is_reserved_name(name)
        .then(|| Plan::default().noting(["the name belongs to the broker".to_owned()]))
}

fn yes() -> bool {
    true
}

/// For a queue or exchange that exists. `fields` says whether each is as defined.
fn existing(fields: &[(&str, bool)]) -> Plan {
    let different = fields.iter().filter(|(_, is_same)| !is_same);
    let names: Vec<_> = different.map(|(name, _)| *name).collect();
    let differs = !names.is_empty();
    let plan = Plan {
        differs,
        ..Plan::default()
    };
    plan.noting(differs.then(|| {
        let names = names.join(", ");
        format!("it exists and stays as it is, with other values of {names}")
    }))
}

/// The names of the arguments whose values differ.
pub(super) fn differing<'a>(
    known: &'a Map<String, Value>,
    defined: &'a Map<String, Value>,
) -> impl Iterator<Item = &'a String> {
    let added = defined.keys().filter(|name| !known.contains_key(*name));
    let names = known.keys().chain(added);
    names.filter(|name| known.get(*name) != defined.get(*name))
}

/// Such as `arguments (x-message-ttl: 1000 → 2000)`.
fn other_arguments(known: &Map<String, Value>, defined: &Map<String, Value>) -> String {
    let changes = differing(known, defined).map(|name| {
        let [old, new] =
            [known, defined].map(|it| it.get(name).map_or("-".to_owned(), Value::to_string));
        format!("{name}: {old} → {new}")
    });
    format!("arguments ({})", Vec::from_iter(changes).join(", "))
}

#[derive(Deserialize)]
pub(super) struct ExchangeDefinition {
    pub vhost: Option<String>,
    pub name: String,
    #[serde(rename = "type")]
    pub kind: String,
    #[serde(default = "yes")]
    pub durable: bool,
    #[serde(default)]
    pub auto_delete: bool,
    #[serde(default)]
    pub internal: bool,
    #[serde(default)]
    pub arguments: Map<String, Value>,
}

pub(super) fn exchange(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let definition: ExchangeDefinition = read(object)?;
    // `rabbitmqctl` of RabbitMQ 4 exports it always. Only a binding to it is a loss, and is refused.
    if definition.name == "amq.rabbitmq.log" {
        return Ok(Plan::default());
    }
    if let Some(skipped) = is_reserved(&definition.name) {
        return Ok(skipped);
    }
    let (scope, vhost) = context.scope(&definition.vhost)?;
    if let Some(known) = scope.address(&definition.name) {
        let known = export::exchange(known, None);
        return Ok(existing(&[
            ("type", known.r#type == definition.kind),
            ("durable", known.durable == definition.durable),
            ("auto_delete", known.auto_delete == definition.auto_delete),
            ("internal", known.internal == definition.internal),
            (
                &other_arguments(&known.arguments, &definition.arguments),
                known.arguments == definition.arguments,
            ),
        ]));
    }
    let defined = DefinedExchange {
        name: &definition.name,
        kind: &definition.kind,
        durable: definition.durable,
        auto_delete: definition.auto_delete,
        internal: definition.internal,
        arguments: &arguments::to_table(&definition.arguments)?.to_bytes(),
    };
    Ok(Plan::change(scope.namespace(), defined.to_change(vhost)?))
}

#[derive(Deserialize)]
pub(super) struct QueueDefinition {
    pub vhost: Option<String>,
    pub name: String,
    /// Exports have it, but only the argument decides, as in RabbitMQ.
    #[serde(rename = "type", default)]
    pub kind: Value,
    #[serde(default = "yes")]
    pub durable: bool,
    #[serde(default)]
    pub auto_delete: bool,
    #[serde(default)]
    pub arguments: Map<String, Value>,
}

pub(super) fn queue(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let mut definition: QueueDefinition = read(object)?;
    if let Some(skipped) = is_reserved(&definition.name) {
        return Ok(skipped);
    }
    let (scope, vhost) = context.scope(&definition.vhost)?;
    let has_type = |name: &str| {
        let kind = definition.kind.as_str().and_then(QueueType::from_name);
        kind.is_none_or(|kind| kind.name() == name)
    };
    let named = definition.arguments.get(QUEUE_TYPE).and_then(Value::as_str);
    let is_shared = definition.durable && !definition.auto_delete;
    let queue_type = named.and_then(QueueType::from_name);
    let queue_type = queue_type.unwrap_or_else(|| default_of(scope, is_shared));
    let mut kept = context.kept.missing(queue_type, &definition.arguments);
    let mut unkept = Vec::new();
    if queue_type == QueueType::Stream
        && context.kept.had_stream_timeouts()
        && definition.arguments.remove(CONSUMER_TIMEOUT).is_some()
    {
        unkept.push(format!(
            "no effect of {CONSUMER_TIMEOUT}: a stream has no timeout"
        ));
    }
    let lacks = |kept: &Map<String, Value>, why: &str| {
        let names = Vec::from_iter(kept.keys().map(String::as_str)).join(", ");
        (!kept.is_empty()).then(|| format!("{NOT_KEPT}, without {names}: {why}"))
    };
    if let Some(known) = scope.queue(&definition.name) {
        let mut known = export::queue(known, None);
        kept.retain(|name, _| !known.arguments.contains_key(name));
        for added in older_behaviour::ARGUMENTS.into_iter().chain([QUEUE_TYPE]) {
            if !definition.arguments.contains_key(added) {
                known.arguments.remove(added);
            }
        }
        let plan = existing(&[
            ("type", has_type(known.r#type)),
            ("durable", known.durable == definition.durable),
            ("auto_delete", known.auto_delete == definition.auto_delete),
            (
                &other_arguments(&known.arguments, &definition.arguments),
                known.arguments == definition.arguments,
            ),
        ]);
        return Ok(plan.noting(lacks(&kept, "it exists already")));
    }
    match context
        .topology
        .require_version(MACHINE_VERSION_SEVENTH, "")
    {
        Ok(()) => definition.arguments.append(&mut kept),
        Err(_) => unkept.extend(lacks(&kept, "a member of the cluster is not upgraded")),
    }
    let defined = DefinedQueue {
        name: &definition.name,
        durable: definition.durable,
        auto_delete: definition.auto_delete,
        arguments: &arguments::to_table(&definition.arguments)?.to_bytes(),
    };
    let change = defined.to_change(scope, vhost)?;
    let lost = match &change {
        TopologyChange::DeclareQueue(spec) if !has_type(spec.queue_type.name()) => Some(format!(
            "no effect of type: the argument {QUEUE_TYPE} decides, so this is a {} queue",
            spec.queue_type.name()
        )),
        _ => None,
    };
    let plan = Plan::change(scope.namespace(), change);
    Ok(plan.noting(lost).losing(unkept))
}

#[derive(Deserialize)]
struct BindingDefinition {
    vhost: Option<String>,
    source: String,
    destination: String,
    destination_type: DestinationType,
    #[serde(default)]
    routing_key: String,
    #[serde(default)]
    arguments: Map<String, Value>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum DestinationType {
    Queue,
    Exchange,
}

pub(super) fn binding(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let definition: BindingDefinition = read(object)?;
    let (scope, vhost) = context.scope(&definition.vhost)?;
    let destination = definition.destination.into();
    let defined = DefinedBinding {
        source: &definition.source,
        target: match definition.destination_type {
            DestinationType::Queue => BindingTargetName::Queue(destination),
            DestinationType::Exchange => BindingTargetName::Address(destination),
        },
        key: &definition.routing_key,
        arguments: &arguments::to_table(&definition.arguments)?.to_bytes(),
    };
    let change = defined.to_change(scope, vhost)?;
    Ok(Plan::change(scope.namespace(), change))
}
