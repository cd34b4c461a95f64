//! The change that creates an object of a document.

use std::collections::HashSet;
use std::sync::Arc;

use api::bridge::BridgeKind;
use bridge::shovel::intake_of;
use broker::id::NamespaceId;
use broker::limits_met::{Limit, LimitedParty};
use broker::topology::{
    AccessRule, ComponentChange, NamespaceSpec, PermissionSpec, PolicyLayer, QueueType,
    TopicPermissionSpec, Topology, TopologyChange, TopologyScope, compile_pattern,
};
use config::PasswordRule;
use declarations::rocketmq::acl_account::{AccountEdit, WrittenRights};
use declarations::rocketmq::acl_entry::{entry_of_line, identity};
use gateway::access::stored_topic_pattern;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use super::declared::{binding, exchange, queue};
use super::ignored;
use super::kept_arguments::KeptArguments;
use super::rocketmq::{self, RocketmqPlace};
use super::rocketmq_entries::{consume_mode, forbidden_topic, key_value, omitted_key};
use crate::rabbitmq::policy::PolicyDefinition;
use crate::rabbitmq::users::{self, Tags, UserDefinition};
use crate::rabbitmq::{limits, parameters, policy_keys, without_effect};

type PlanObject = fn(&PlanContext<'_>, &Value) -> Result<Plan, String>;

/// A field of a document with its objects.
pub(super) struct DefinedCategory {
    pub name: &'static str,
    plan: PlanObject,
    /// Those that its objects can have, separated by blanks.
    keys: &'static str,
}

const fn category(name: &'static str, plan: PlanObject, keys: &'static str) -> DefinedCategory {
    DefinedCategory { name, plan, keys }
}

/// In the order in which RabbitMQ imports those that it has.
#[rustfmt::skip]
pub(super) static CATEGORIES: [DefinedCategory; 17] = [
    category("users", user, "name password password_hash hashing_algorithm tags limits disabled secret_key home"),
    category("vhosts", vhost,
        "name limits metadata tracing description tags default_queue_type protected_from_deletion"),
    category("permissions", permission, "vhost user configure write read rocketmq_acl rocketmq_account"),
    category("exchanges", exchange, "vhost name type durable auto_delete internal arguments"),
    category("topics", rocketmq::topic, "vhost name config broker_groups"),
    category("groups", rocketmq::group, "vhost name config"),
    category("topic_permissions", topic_permission, "vhost user exchange write read"),
    category("global_parameters", global_parameter, "name value"),
    category("policies", policy, "vhost name pattern apply-to definition priority"),
    category("parameters", parameter, "vhost component name value paused"),
    category("queues", queue, "vhost name type durable auto_delete arguments"),
    category("bindings", binding, "vhost source destination destination_type routing_key arguments"),
    category("topic_bindings", binding, "vhost source destination destination_type routing_key arguments"),
    category("consume_modes", consume_mode, "vhost group topic pop_shares"),
    category("forbidden_topics", forbidden_topic, "vhost group topic"),
    category("key_values", key_value, "namespace key value"),
    category("omitted_secret_keys", omitted_key, "user"),
];

pub(super) fn is_category(name: &str) -> bool {
    CATEGORIES.iter().any(|category| category.name == name)
}

/// What RabbitMQ takes when it imports into one virtual host, and RocketMQ's objects.
pub(super) const OF_ONE_VHOST: [&str; 10] = [
    "exchanges",
    "policies",
    "parameters",
    "queues",
    "bindings",
    "topics",
    "groups",
    "topic_bindings",
    "consume_modes",
    "forbidden_topics",
];

impl DefinedCategory {
    /// A refusal names unknown keys, too: they explain a field that is missing.
    pub fn plan(&self, context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
        let mut ignored = ignored::of_object(self.name, self.keys, object);
        ignored.extend(
            context
                .vhost
                .and_then(|vhost| ignored::other_vhost(object, vhost)),
        );
        match (self.plan)(context, object) {
            Ok(plan) if ignored::has_key_of_rabbitmq(self.name, object) => Ok(plan.losing(ignored)),
            Ok(plan) => Ok(plan.noting(ignored)),
            Err(reason) => Err([vec![reason], ignored].concat().join("; ")),
        }
    }
}

/// What a plan depends on.
pub(super) struct PlanContext<'a> {
    pub topology: &'a Topology,
    /// The virtual host of all objects, whichever they name.
    pub vhost: Option<&'a str>,
    /// Before and after the import there are only default users. They must not become ordinary ones,
    /// because then clients on this machine need credentials.
    pub has_only_default_users: bool,
    pub rocketmq: &'a RocketmqPlace,
    pub password_rule: &'a PasswordRule,
    /// Of a new virtual host that names none.
    pub queue_type: QueueType,
    pub kept: KeptArguments,
    /// That tool writes the table of a global parameter as a list of pairs.
    pub is_of_rabbitmqctl: bool,
}

pub(super) struct PlannedObject<'a> {
    pub object: &'a Value,
    pub plan: Result<Plan, String>,
}

#[derive(Default)]
pub(super) struct Plan {
    /// `None` if nothing is to be done.
    pub change: Option<(NamespaceId, TopologyChange)>,
    /// The parts of the definition that have no effect.
    pub lost: Vec<String>,
    /// An application could tell one of these parts from what RabbitMQ does with it.
    pub is_noticed: bool,
    /// The object exists with other values, as the first of `lost` says.
    pub differs: bool,
    /// What would give such a topic its settings. An import does not make this change.
    pub replacement: Option<TopologyChange>,
}

impl Plan {
    pub fn change(namespace: NamespaceId, change: TopologyChange) -> Plan {
        Plan {
            change: Some((namespace, change)),
            ..Plan::default()
        }
    }

    pub fn lost(reason: impl Into<String>) -> Plan {
        Plan::default().losing([reason.into()])
    }

    pub fn losing(mut self, reasons: impl IntoIterator<Item = String>) -> Plan {
        let earlier = self.lost.len();
        self.lost.extend(reasons);
        self.is_noticed |= self.lost.len() > earlier;
        self
    }

    /// Like [`Plan::losing`], for parts that RabbitMQ ignores, too, or that only tune its storage.
    pub fn noting(mut self, reasons: impl IntoIterator<Item = String>) -> Plan {
        self.lost.extend(reasons);
        self
    }
}

impl<'a> PlanContext<'a> {
    /// The names of the virtual host of an object.
    pub fn scope<'o>(
        &'o self,
        vhost: &'o Option<String>,
    ) -> Result<(TopologyScope<'a>, &'o str), String> {
        let vhost = self.vhost.or(vhost.as_deref());
        let vhost = vhost.ok_or("the object names no virtual host")?;
        let namespace = self.topology.namespace(vhost);
        let namespace = namespace.ok_or_else(|| format!("no virtual host \"{vhost}\""))?;
        Ok((self.topology.scope(namespace.id), vhost))
    }
}

/// RabbitMQ writes some tables as lists of pairs: empty ones, and with `rabbitmqctl` the limits of a virtual host
/// and the definition of an operator policy.
pub(super) fn read<T: DeserializeOwned>(object: &Value) -> Result<T, String> {
    let mut object = object.clone();
    for name in ["arguments", "definition", "limits", "metadata"] {
        if let Some(table) = object.get_mut(name)
            && let Some(pairs) = table_of_pairs(table)
        {
            *table = pairs.into();
        }
    }
    T::deserialize(object).map_err(|error| error.to_string())
}

fn table_of_pairs(list: &Value) -> Option<Map<String, Value>> {
    let pairs = Vec::<(String, Value)>::deserialize(list).ok()?;
    Some(Map::from_iter(pairs))
}

fn user(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let mut definition: UserDefinition = read(object)?;
    let known = context
        .topology
        .user(&definition.name)
        .map(|known| &**known);
    // A damaged file must not take a password away that somebody has chosen.
    let has_password =
        known.is_some_and(|known| !known.password_hash.is_empty() && !users::is_default(known));
    let useless = (!has_password && definition.take_useless_hash())
        .then(|| "no password matches the hash, because its length is wrong".to_owned());
    let spec = definition.to_spec(known, context.password_rule)?;
    if context.has_only_default_users && users::has_default_password(&spec) {
        return Ok(Plan::default());
    }
    let misspelt = without_effect::of_tags(&spec.tags);
    let plan = Plan::change(NamespaceId::DEFAULT, TopologyChange::SetUser(spec));
    Ok(plan.noting(useless).noting(misspelt))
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
        None => NamespaceSpec {
            queue_type: context.queue_type,
            ..NamespaceSpec::new(name)
        },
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
        limits::change(&mut spec, &limits)?;
    }
    if let Some(name) = metadata.default_queue_type {
        spec.queue_type = match &*name {
            // The queues of an existing virtual host could not be declared again with another default.
            "undefined" if context.queue_type != QueueType::default() => spec.queue_type,
            "undefined" => QueueType::default(),
            name => QueueType::from_name(name)
                .ok_or_else(|| format!("default_queue_type {name:?} is unknown"))?,
        };
    }
    let mut lost = Vec::new();
    // As in RabbitMQ, which exports these two in both places.
    let outside = |key: &str| format!("no effect of {key}: it belongs into metadata");
    let queue_type = old_metadata.default_queue_type;
    if queue_type.is_some_and(|name| name != "undefined" && name != spec.queue_type.name()) {
        lost.push(outside("default_queue_type"));
    }
    if old_metadata.protected_from_deletion == Some(!spec.protected) {
        lost.push(outside("protected_from_deletion"));
    }
    if !matches!(object["tracing"], Value::Null | Value::Bool(_)) {
        lost.push("no effect of tracing: it must be true or false".to_owned());
    }
    let change = TopologyChange::SetNamespace(spec);
    Ok(Plan::change(NamespaceId::DEFAULT, change).noting(lost))
}

#[derive(Deserialize)]
struct PermissionDefinition {
    vhost: Option<String>,
    user: String,
    configure: String,
    write: String,
    read: String,
    rocketmq_acl: Option<Vec<String>>,
    rocketmq_account: Option<AccountDefinition>,
}

/// The rights of an account of ACL 1.0, with Apache's names. They take the place of `rocketmq_acl`.
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
struct AccountDefinition {
    admin: bool,
    default_topic_perm: Option<String>,
    default_group_perm: Option<String>,
    topic_perms: Vec<String>,
    group_perms: Vec<String>,
}

impl AccountDefinition {
    fn rules(&self, notes: &mut Vec<String>) -> Result<Vec<AccessRule>, String> {
        let rights = WrittenRights {
            is_admin: self.admin,
            default_topic: self.default_topic_perm.as_deref(),
            default_group: self.default_group_perm.as_deref(),
            topics: &self.topic_perms,
            groups: &self.group_perms,
        };
        let edit = AccountEdit::of_rights(rights, notes).map_err(|reason| reason.text)?;
        edit.rules()
    }
}

fn permission(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let definition: PermissionDefinition = read(object)?;
    let (scope, _) = context.scope(&definition.vhost)?;
    // A file from RabbitMQ knows nothing of them, and must not end a denial.
    let known = scope.stored_rules(&definition.user);
    let (account, mut notes) = (&definition.rocketmq_account, Vec::new());
    let are_kept = definition.rocketmq_acl.is_none() && account.is_none() && !known.is_empty();
    let kept =
        are_kept.then(|| "the user's ACL entries stay: the file has no rocketmq_acl".to_owned());
    let mut rules = match (account, &definition.rocketmq_acl) {
        (Some(_), Some(_)) => return Err("it has both rocketmq_acl and rocketmq_account".into()),
        (Some(account), None) => account.rules(&mut notes)?,
        (None, Some(lines)) => lines
            .iter()
            .map(|line| entry_of_line(line))
            .collect::<Result<_, _>>()?,
        (None, None) => known.to_vec(),
    };
    let named: HashSet<_> = rules.iter().map(identity).collect();
    let unnamed = known
        .iter()
        .filter(|it| !it.allows && !named.contains(&identity(it)));
    let unnamed = Vec::from_iter(unnamed.cloned());
    if !unnamed.is_empty() {
        notes.push(
            "the Deny entries that the file lacks stay; `mqadmin deleteAcl` removes them"
                .to_owned(),
        );
    }
    rules.extend(unnamed);
    let change = TopologyChange::SetPermission(PermissionSpec {
        rules,
        configure: checked(scope, definition.configure)?,
        write: checked(scope, definition.write)?,
        read: checked(scope, definition.read)?,
        ..PermissionSpec::new(definition.user)
    });
    Ok(Plan::change(scope.namespace(), change)
        .losing(kept)
        .noting(notes))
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
        write: checked(scope, stored_topic_pattern(&definition.write))?,
        read: checked(scope, stored_topic_pattern(&definition.read))?,
        // An export also has those whose exchange was deleted.
        outlasts_address: true,
        ..TopicPermissionSpec::new(definition.user, definition.exchange)
    });
    Ok(Plan::change(scope.namespace(), change))
}

fn checked(scope: TopologyScope<'_>, pattern: String) -> Result<Arc<str>, String> {
    match compile_pattern(&pattern) {
        Ok(_) => Ok(pattern.into()),
        Err(error) => {
            if error.is_too_large() {
                count_large_pattern(scope);
            }
            Err(format!(
                "\"{pattern}\" is not a regular expression: {error}"
            ))
        }
    }
}

fn count_large_pattern(scope: TopologyScope<'_>) {
    let party = LimitedParty::in_namespace(scope.namespace()).about("an import of definitions");
    scope.topology().limits_met().note(Limit::PATTERN, party);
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
    plan_policy(scope, policy, PolicyLayer::User)
}

/// A misspelt key refuses the whole policy: `max-length` without its `overflow` would drop messages.
fn plan_policy(
    scope: TopologyScope<'_>,
    policy: PolicyDefinition,
    layer: PolicyLayer,
) -> Result<Plan, String> {
    let spec = policy.to_spec(layer).inspect_err(|_| {
        if policy.has_too_large_pattern() {
            count_large_pattern(scope);
        }
    });
    let change = TopologyChange::SetPolicy(spec?);
    let plan = Plan::change(scope.namespace(), change);
    Ok(plan.noting(policy_keys::warnings(&policy.definition)))
}

#[derive(Deserialize)]
struct ParameterDefinition {
    vhost: Option<String>,
    component: String,
    name: String,
    value: Value,
    /// Of a bridge, which then never runs before it is resumed.
    #[serde(default)]
    paused: bool,
}

fn parameter(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let ParameterDefinition {
        vhost,
        component,
        name,
        mut value,
        paused,
    } = read(object)?;
    let (scope, vhost) = context.scope(&vhost)?;
    if paused && BridgeKind::of_component(&component).is_none() {
        return Err("only a shovel or an upstream can be paused".to_owned());
    }
    match &*component {
        parameters::OPERATOR_POLICY_COMPONENT => {
            let fields = value.as_object_mut();
            let fields = fields.ok_or("the value of an operator policy must be an object")?;
            fields.insert("name".to_owned(), name.into());
            plan_policy(scope, read(&value)?, PolicyLayer::Operator)
        }
        "vhost-limits" => {
            let known = context.topology.namespace(vhost);
            let known = known.ok_or_else(|| format!("no virtual host \"{vhost}\""))?;
            let mut spec = NamespaceSpec::clone(&known.spec);
            limits::change(&mut spec, &read(&value)?)?;
            let change = TopologyChange::SetNamespace(spec);
            Ok(Plan::change(NamespaceId::DEFAULT, change))
        }
        other => {
            let kind = BridgeKind::of_component(other);
            let kind = kind.ok_or_else(|| format!("component \"{other}\" does not exist here"))?;
            let intake = (kind == BridgeKind::Shovel).then(|| intake_of(&value, vhost));
            let mut planned = crate::bridges::planned_definition(scope, vhost, kind, &name, value)?;
            planned.parameter.paused |= paused;
            planned.parameter.intake = intake.flatten();
            let change = TopologyChange::Component(ComponentChange::Set(planned.parameter));
            Ok(Plan::change(scope.namespace(), change).losing(planned.warning))
        }
    }
}

#[derive(Deserialize)]
struct GlobalParameterDefinition {
    name: String,
    value: Value,
}

fn global_parameter(context: &PlanContext<'_>, object: &Value) -> Result<Plan, String> {
    let GlobalParameterDefinition { name, mut value } = read(object)?;
    // An empty list could be either, and stays.
    if context.is_of_rabbitmqctl
        && let Some(table) = table_of_pairs(&value).filter(|it| !it.is_empty())
    {
        value = table.into();
    }
    let change = parameters::set(&name, &value)?;
    Ok(Plan::change(NamespaceId::DEFAULT, change))
}
