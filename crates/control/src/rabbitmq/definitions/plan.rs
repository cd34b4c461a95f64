//! The change that creates an object of a document.

use std::sync::Arc;

use broker::id::NamespaceId;
use broker::topology::{
    BindingTargetName, NamespaceSpec, PermissionSpec, PolicyLayer, QueueType, TopicPermissionSpec,
    Topology, TopologyChange, TopologyScope, UserOrigin, UserSpec, compile_pattern,
};
use gateway::access::stored_topic_pattern;
use gateway::amqp::{DefinedBinding, DefinedExchange, DefinedQueue};
use gateway::predeclared::is_reserved_name;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::rabbitmq::policy::PolicyDefinition;
use crate::rabbitmq::users::{self, Tags, UserDefinition};
use crate::rabbitmq::{arguments, limits, parameters};

type PlanObject = fn(&PlanContext<'_>, &Value) -> Result<Plan, String>;

/// The categories of a document in the order in which RabbitMQ imports them.
pub(super) const CATEGORIES: [(&str, PlanObject); 10] = [
    ("users", user),
    ("vhosts", vhost),
    ("permissions", permission),
    ("exchanges", exchange),
    ("topic_permissions", topic_permission),
    ("global_parameters", global_parameter),
    ("policies", policy),
    ("parameters", parameter),
    ("queues", queue),
    ("bindings", binding),
];

pub(super) fn is_category(name: &str) -> bool {
    CATEGORIES.iter().any(|(category, _)| *category == name)
}

/// What a plan depends on.
pub(super) struct PlanContext<'a> {
    pub topology: &'a Topology,
    /// The virtual host of objects that name none.
    pub vhost: Option<&'a str>,
    /// Before and after the import there are only default users. They must not become ordinary ones,
    /// because then clients on this machine need credentials.
    pub has_only_default_users: bool,
}

pub(super) struct PlannedObject<'a> {
    pub object: &'a Value,
    pub plan: Result<Plan, String>,
}

#[derive(Default)]
pub(super) struct Plan {
    /// `None` if nothing is to be done.
    pub change: Option<(NamespaceId, TopologyChange)>,
    /// The part of the definition that has no effect.
    pub lost: Option<String>,
}

impl Plan {
    fn change(namespace: NamespaceId, change: TopologyChange) -> Plan {
        Plan {
            change: Some((namespace, change)),
            lost: None,
        }
    }

    fn lost(reason: impl Into<String>) -> Plan {
        Plan {
            change: None,
            lost: Some(reason.into()),
        }
    }
}

impl<'a> PlanContext<'a> {
    /// The names of the virtual host of an object.
    fn scope<'o>(
        &'o self,
        vhost: &'o Option<String>,
    ) -> Result<(TopologyScope<'a>, &'o str), String> {
        let vhost = vhost.as_deref().or(self.vhost);
        let vhost = vhost.ok_or("the object names no virtual host")?;
        let namespace = self.topology.namespace(vhost);
        let namespace = namespace.ok_or_else(|| format!("no virtual host \"{vhost}\""))?;
        Ok((self.topology.scope(namespace.id), vhost))
    }
}

/// RabbitMQ 3 writes some tables without entries as empty lists.
fn read<T: DeserializeOwned>(object: &Value) -> Result<T, String> {
    let mut object = object.clone();
    for name in ["arguments", "definition", "limits", "metadata"] {
        if let Some(table) = object.get_mut(name)
            && table.as_array().is_some_and(Vec::is_empty)
        {
            *table = Map::new().into();
        }
    }
    T::deserialize(object).map_err(|error| error.to_string())
}

/// RabbitMQ exports some of its own objects, and skips them when it imports them.
fn is_reserved(name: &str) -> Option<Plan> {
    is_reserved_name(name).then(|| Plan::lost("the name belongs to the broker"))
}

fn yes() -> bool {
    true
}

fn user(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let definition: UserDefinition = read(object)?;
    let known = context
        .topology
        .user(&definition.name)
        .map(|known| &**known);
    let spec = definition.to_spec(known)?;
    if context.has_only_default_users && users::has_default_password(&spec) {
        return Ok(Plan::default());
    }
    let is_configured =
        |known: &UserSpec| known.origin == UserOrigin::Configuration && !users::is_default(known);
    let lost = match known {
        Some(known) if is_configured(known) => {
            Some("the configuration has this user, too, and applies again at the next start")
        }
        _ => None,
    };
    Ok(Plan {
        change: Some((NamespaceId::DEFAULT, TopologyChange::SetUser(spec))),
        lost: lost.map(str::to_owned),
    })
}

#[derive(Deserialize)]
struct VhostDefinition {
    name: String,
    limits: Option<Map<String, Value>>,
    #[serde(default)]
    metadata: DefinedMetadata,
    /// RabbitMQ 3 has no metadata.
    #[serde(flatten)]
    old_metadata: DefinedMetadata,
}

#[derive(Default, Deserialize)]
struct DefinedMetadata {
    description: Option<String>,
    tags: Option<Tags>,
    default_queue_type: Option<String>,
    protected_from_deletion: Option<bool>,
}

fn vhost(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let VhostDefinition {
        name,
        limits,
        metadata,
        old_metadata,
    } = read(object)?;
    let known = context.topology.namespace(&name);
    let mut spec = match known {
        Some(known) => NamespaceSpec::clone(&known.spec),
        None => NamespaceSpec::new(name),
    };
    if let Some(description) = metadata.description.or(old_metadata.description) {
        spec.description = description.into();
    }
    if let Some(tags) = metadata.tags.or(old_metadata.tags) {
        spec.tags = tags.names();
    }
    if let Some(protected) = metadata.protected_from_deletion {
        spec.protected = protected;
    }
    if let Some(limits) = limits {
        limits::set(&mut spec, &limits)?;
    }
    if let Some(name) = metadata.default_queue_type {
        spec.queue_type = match &*name {
            "undefined" => QueueType::default(),
            name => QueueType::from_name(name)
                .ok_or_else(|| format!("default_queue_type {name:?} is unknown"))?,
        };
    }
    let change = TopologyChange::SetNamespace(spec);
    Ok(Plan::change(NamespaceId::DEFAULT, change))
}

#[derive(Deserialize)]
struct PermissionDefinition {
    vhost: Option<String>,
    user: String,
    configure: String,
    write: String,
    read: String,
}

fn permission(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let definition: PermissionDefinition = read(object)?;
    let (scope, _) = context.scope(&definition.vhost)?;
    let change = TopologyChange::SetPermission(PermissionSpec {
        configure: checked(definition.configure)?,
        write: checked(definition.write)?,
        read: checked(definition.read)?,
        ..PermissionSpec::new(definition.user)
    });
    Ok(Plan::change(scope.namespace(), change))
}

#[derive(Deserialize)]
struct TopicPermissionDefinition {
    vhost: Option<String>,
    user: String,
    exchange: String,
    write: String,
    read: String,
}

fn topic_permission(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let definition: TopicPermissionDefinition = read(object)?;
    let (scope, _) = context.scope(&definition.vhost)?;
    let change = TopologyChange::SetTopicPermission(TopicPermissionSpec {
        write: checked(stored_topic_pattern(&definition.write))?,
        read: checked(stored_topic_pattern(&definition.read))?,
        ..TopicPermissionSpec::new(definition.user, definition.exchange)
    });
    Ok(Plan::change(scope.namespace(), change))
}

fn checked(pattern: String) -> Result<Arc<str>, String> {
    match compile_pattern(&pattern) {
        Ok(_) => Ok(pattern.into()),
        Err(error) => Err(format!(
            "\"{pattern}\" is not a regular expression: {error}"
        )),
    }
}

#[derive(Deserialize)]
struct ExchangeDefinition {
    vhost: Option<String>,
    name: String,
    #[serde(rename = "type")]
    kind: String,
    #[serde(default = "yes")]
    durable: bool,
    #[serde(default)]
    auto_delete: bool,
    #[serde(default)]
    internal: bool,
    #[serde(default)]
    arguments: Map<String, Value>,
}

fn exchange(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let definition: ExchangeDefinition = read(object)?;
    if let Some(skipped) = is_reserved(&definition.name) {
        return Ok(skipped);
    }
    let (scope, vhost) = context.scope(&definition.vhost)?;
    if scope.address(&definition.name).is_some() {
        return Ok(Plan::default());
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
struct QueueDefinition {
    vhost: Option<String>,
    name: String,
    #[serde(default = "yes")]
    durable: bool,
    #[serde(default)]
    auto_delete: bool,
    #[serde(default)]
    arguments: Map<String, Value>,
}

fn queue(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let definition: QueueDefinition = read(object)?;
    if let Some(skipped) = is_reserved(&definition.name) {
        return Ok(skipped);
    }
    let (scope, vhost) = context.scope(&definition.vhost)?;
    if scope.queue(&definition.name).is_some() {
        return Ok(Plan::default());
    }
    let defined = DefinedQueue {
        name: &definition.name,
        durable: definition.durable,
        auto_delete: definition.auto_delete,
        arguments: &arguments::to_table(&definition.arguments)?.to_bytes(),
    };
    Ok(Plan::change(
        scope.namespace(),
        defined.to_change(scope, vhost)?,
    ))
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

fn binding(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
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

#[derive(Deserialize)]
struct PlacedPolicy {
    vhost: Option<String>,
    #[serde(flatten)]
    policy: PolicyDefinition,
}

fn policy(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let PlacedPolicy { vhost, policy } = read(object)?;
    let (scope, _) = context.scope(&vhost)?;
    let change = TopologyChange::SetPolicy(policy.to_spec(PolicyLayer::User)?);
    Ok(Plan::change(scope.namespace(), change))
}

#[derive(Deserialize)]
struct ParameterDefinition {
    vhost: Option<String>,
    component: String,
    name: String,
    value: Value,
}

fn parameter(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let ParameterDefinition {
        vhost,
        component,
        name,
        mut value,
    } = read(object)?;
    let (scope, vhost) = context.scope(&vhost)?;
    match &*component {
        "operator_policy" => {
            let fields = value.as_object_mut();
            let fields = fields.ok_or("the value of an operator policy must be an object")?;
            fields.insert("name".to_owned(), name.into());
            let policy: PolicyDefinition = read(&value)?;
            let change = TopologyChange::SetPolicy(policy.to_spec(PolicyLayer::Operator)?);
            Ok(Plan::change(scope.namespace(), change))
        }
        "vhost-limits" => {
            let known = context.topology.namespace(vhost);
            let known = known.ok_or_else(|| format!("no virtual host \"{vhost}\""))?;
            let mut spec = NamespaceSpec::clone(&known.spec);
            limits::set(&mut spec, &read(&value)?)?;
            let change = TopologyChange::SetNamespace(spec);
            Ok(Plan::change(NamespaceId::DEFAULT, change))
        }
        other => Err(format!("component \"{other}\" does not exist here")),
    }
}

#[derive(Deserialize)]
struct GlobalParameterDefinition {
    name: String,
    value: Value,
}

fn global_parameter(_: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let GlobalParameterDefinition { name, value } = read(object)?;
    let change = parameters::set(&name, &value)?;
    Ok(Plan::change(NamespaceId::DEFAULT, change))
}
