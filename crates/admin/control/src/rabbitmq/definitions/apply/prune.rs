//! What a file lacks, and which of it must stay.

use std::collections::BTreeSet;

use api::bridge::BridgeKind;
use api::definitions_plan::PlanAction;
use api::json::to_json;
use broker::id::NamespaceId;
use broker::topology::{
    Address, BindingTarget, BindingTargetName, ComponentChange, NamespaceAccess, PolicyLayer,
    Queue, Router, Topology, TopologyChange, TopologyScope, UnusedCondition, UserOrigin, UserSpec,
};
use declarations::activemq::names::DEAD_LETTERS;
use declarations::implicit_binding::implicit_binding;
use declarations::migration::{AT_SOURCE, STAND_IN, is_subscription};
use declarations::predeclared::is_reserved_name;
use declarations::rabbitmq::federation::UPSTREAM_TYPE;
use declarations::rabbitmq::sharding;
use declarations::rocketmq::acl_decision::is_administrator;
use declarations::rocketmq::stored_entries::{forbidden, modes};
use declarations::rocketmq::topic::retry_topic;
use serde_json::Value;

use super::contents::{Contents, Measure, Route};
use super::draft::{Draft, Step, StepWork, priority_of, scope_of};
use super::snapshot::{differences, key_of};
use crate::rabbitmq::arguments;
use crate::rabbitmq::definitions::export;
use crate::rabbitmq::definitions::key::DefinedKey;
use crate::rabbitmq::parameters::OPERATOR_POLICY_COMPONENT;
use crate::{bridges, lists};

/// How the queues of STOMP's subscriptions, of advisories, of sharding and of a migration begin.
const OWNED_PREFIXES: [&str; 4] = [
    "stomp-subscription-",
    "ActiveMQ.Advisory.",
    sharding::PREFIX,
    AT_SOURCE,
];
/// The arguments that mark the objects of another broker's federation link or migration.
const OWNED_MARKS: [&str; 2] = ["x-internal-purpose", STAND_IN];

/// Whether the name of a queue shows that a client or the broker owns it.
pub(super) fn has_owned_name(name: &str) -> bool {
    is_reserved_name(name)
        || is_subscription(name)
        || name == DEAD_LETTERS
        || OWNED_PREFIXES.iter().any(|it| name.starts_with(it))
}

fn has_owned_mark(table: &[u8]) -> bool {
    let arguments = arguments::to_json(table);
    OWNED_MARKS.iter().any(|it| arguments.contains_key(*it))
}

fn is_owned_queue(scope: TopologyScope<'_>, queue: &Queue) -> bool {
    let spec = &queue.spec;
    spec.is_temporary()
        || spec.made_by_broker
        || has_owned_name(&spec.name)
        || has_owned_mark(&spec.arguments)
        || scope.is_restoring_stream(&spec.name)
}

fn is_owned_address(scope: TopologyScope<'_>, address: &Address) -> bool {
    let spec = &address.spec;
    spec.is_temporary()
        || spec.name.starts_with(AT_SOURCE)
        || export::exchange(address, None).r#type == UPSTREAM_TYPE
        || has_owned_mark(&spec.arguments)
        || scope.is_restoring_address(&spec.name)
}

/// In the order of their execution: first what produces messages, and last what a held queue needs.
pub(super) fn removals(draft: &Draft<'_>) -> Vec<Step> {
    let (mut steps, used) = (Vec::new(), used_objects(draft));
    let mut surplus = Surplus {
        draft,
        used: &used,
        steps: &mut steps,
    };
    for namespace in draft
        .file
        .pruned
        .iter()
        .filter_map(|it| draft.before.namespace(it))
    {
        let (scope, vhost) = (draft.before.scope(namespace.id), &*namespace.spec.name);
        // It copies the objects of its source, which no file has.
        if scope
            .parameters_of(BridgeKind::Shovel.name())
            .any(|it| bridges::is_part_of_migration(it))
        {
            let reason = "only its users are pruned while a migration runs";
            surplus.steps.push(Step::new(
                PlanAction::Keep,
                DefinedKey::named("vhosts", None, vhost),
                reason,
            ));
            continue;
        }
        surplus.add_bindings(scope, vhost);
        for (key, object) in draft
            .known
            .iter()
            .filter(|(key, _)| key.vhost.as_deref() == Some(vhost))
        {
            if let Some(change) = surplus.removal(scope, key, object) {
                surplus.add(key, object, scope.namespace(), change);
            }
        }
    }
    if draft.file.has_access && draft.planner.applicant.is_restricted() {
        surplus.refuse_grants();
    } else if draft.file.has_access {
        surplus.add_users();
    }
    let delays = |key: &DefinedKey| {
        let address = scope_of(draft.before, key).and_then(|it| it.address(&key.name));
        address.is_some_and(|it| it.spec.delay_property.is_some())
    };
    // A policy must not uncover one that is removed later.
    steps.sort_by_key(|it| draft.known.get(&it.key).map_or(0, priority_of));
    steps.sort_by_key(|Step { key, .. }| match &*key.category {
        "parameters" if key.qualifier != OPERATOR_POLICY_COMPONENT => 0,
        "permissions" => 1,
        "topic_permissions" => 2,
        "users" => 3,
        "consume_modes" | "forbidden_topics" => 4,
        "exchanges" if delays(key) => 5,
        "topics" => 6,
        "groups" => 7,
        "bindings" => 8,
        "queues" => 9,
        "exchanges" => 10,
        _ => 11,
    });
    steps
}

/// The queues and addresses that the bindings and shovels of the file name. A shovel would declare its queue again.
fn used_objects(draft: &Draft<'_>) -> BTreeSet<DefinedKey> {
    let mut used = BTreeSet::new();
    for object in draft.file.objects.values() {
        let value = &object.value;
        let mut add = |categories: &[&str], name: &Value| {
            let name = name.as_str().unwrap_or_default();
            used.extend(
                categories
                    .iter()
                    .map(|it| DefinedKey::named(it, object.key.vhost.as_deref(), name)),
            );
        };
        match &*object.key.category {
            "bindings" => {
                add(&["exchanges", "topics"], &value["source"]);
                match value["destination_type"].as_str() {
                    Some("queue") => add(&["queues"], &value["destination"]),
                    _ => add(&["exchanges", "topics"], &value["destination"]),
                }
            }
            "parameters" => {
                add(&["queues"], &value["value"]["src-queue"]);
                add(&["queues"], &value["value"]["dest-queue"]);
            }
            "consume_modes" | "forbidden_topics" => {
                add(&["groups"], &value["group"]);
                add(&["topics"], &value["topic"]);
            }
            _ => {}
        }
    }
    used
}

struct Surplus<'d> {
    draft: &'d Draft<'d>,
    used: &'d BTreeSet<DefinedKey>,
    steps: &'d mut Vec<Step>,
}

impl Surplus<'_> {
    fn is_lacking(&self, key: &DefinedKey) -> bool {
        !self.draft.file.objects.contains_key(key)
    }

    /// Does nothing if the file has the object.
    fn add(
        &mut self,
        key: &DefinedKey,
        object: &Value,
        namespace: NamespaceId,
        mut change: TopologyChange,
    ) {
        let applicant = &self.draft.planner.applicant;
        if !self.is_lacking(key) || applicant.check_category(key).is_err() {
            return;
        }
        let permitted =
            applicant.permit(self.draft.before.scope(namespace), key, object, &mut change);
        let mut step = Step::new(PlanAction::Remove, key.clone(), "");
        step.shown.fields = differences(Some(object), None);
        step.work = Some(StepWork::Remove(namespace, change));
        if self.used.contains(key) {
            step.cancel(PlanAction::Keep, "another object of the file names it");
        } else if let Err(error) = permitted {
            step.cancel(PlanAction::Keep, error.into_text());
        }
        self.steps.push(step);
    }

    /// `None` for an object that clients or the broker own, and for the categories that have a method of their own.
    fn removal(
        &self,
        scope: TopologyScope<'_>,
        key: &DefinedKey,
        object: &Value,
    ) -> Option<TopologyChange> {
        let (name, discards) = (
            key.name.as_str().into(),
            self.draft.planner.options.discard_messages,
        );
        Some(match &*key.category {
            "queues" if is_owned_queue(scope, scope.queue(&key.name)?) => return None,
            "queues" if discards => TopologyChange::DeleteQueue { name },
            "queues" => TopologyChange::DeleteIfEmpty(BindingTargetName::Queue(name)),
            "exchanges" | "topics" if is_owned_address(scope, scope.address(&key.name)?) => {
                return None;
            }
            "exchanges" | "topics" if discards => TopologyChange::DeleteAddress {
                name,
                condition: UnusedCondition::NotRequired,
            },
            "exchanges" | "topics" => {
                TopologyChange::DeleteIfEmpty(BindingTargetName::Address(name))
            }
            // A group that comes back has its offsets.
            "groups" => TopologyChange::RetireGroup { name },
            "policies" => TopologyChange::DeletePolicy {
                layer: PolicyLayer::User,
                name,
            },
            "parameters" if key.qualifier == OPERATOR_POLICY_COMPONENT => {
                TopologyChange::DeletePolicy {
                    layer: PolicyLayer::Operator,
                    name,
                }
            }
            "parameters" if object["value"]["internal"] == true => return None,
            "parameters" => TopologyChange::Component(ComponentChange::Delete {
                component: key.qualifier.as_str().into(),
                name,
            }),
            "consume_modes" => {
                let name = modes::parameter_name(
                    scope.address(&key.qualifier)?.id,
                    scope.group(&key.name)?.id,
                );
                TopologyChange::DeleteParameter { name: name.into() }
            }
            "forbidden_topics" => {
                let name = forbidden::parameter_name(scope.group(&key.name)?.id, &key.qualifier);
                TopologyChange::DeleteParameter { name: name.into() }
            }
            _ => return None,
        })
    }

    /// A binding belongs to the owner of its target.
    fn add_bindings(&mut self, scope: TopologyScope<'_>, vhost: &str) {
        let topology = scope.topology();
        for binding in scope.bindings() {
            let Some(shown) = export::binding(topology, binding, Some(vhost), |_| true) else {
                continue;
            };
            let name = shown.destination.as_str().into();
            let (target, is_owned) = match binding.spec.target {
                BindingTarget::Queue(id) => {
                    let implicit = implicit_binding(&shown.destination);
                    let is_owned = topology
                        .queue_by_id(id)
                        .is_none_or(|it| is_owned_queue(scope, it))
                        || implicit.is_some_and(|it| {
                            it.source == shown.source && it.key == shown.routing_key
                        });
                    (BindingTargetName::Queue(name), is_owned)
                }
                BindingTarget::Address(id) => {
                    let is_owned = topology
                        .address_by_id(id)
                        .is_none_or(|it| is_owned_address(scope, it));
                    (BindingTargetName::Address(name), is_owned)
                }
            };
            let category = if matches!(target, BindingTargetName::Queue(_)) {
                "queues"
            } else {
                "exchanges"
            };
            let is_defined = !self.is_lacking(&DefinedKey::named(
                category,
                Some(vhost),
                &shown.destination,
            ));
            // The file has the bindings of a temporary object that it defines, but not those of a subscription.
            let is_temporary =
                |it: &Value| it["auto_delete"] == true && !has_owned_name(&shown.destination);
            let exported = self.draft.known.get(&DefinedKey::named(
                category,
                Some(vhost),
                &shown.destination,
            ));
            if is_owned && !(is_defined && exported.is_some_and(is_temporary)) {
                continue;
            }
            let change = TopologyChange::Unbind {
                source: shown.source.as_str().into(),
                target,
                key: binding.spec.key.clone(),
                arguments: binding.spec.arguments.clone(),
            };
            let object = to_json(&shown);
            self.add(
                &key_of("bindings", &object),
                &object,
                scope.namespace(),
                change,
            );
        }
    }

    /// A team must not believe that a user has lost its rights by leaving the file. The refusal names no user.
    fn refuse_grants(&mut self) {
        let (topology, file) = (self.draft.before, &self.draft.file);
        for namespace in file.pruned.iter().filter_map(|it| topology.namespace(it)) {
            let scope = topology.scope(namespace.id);
            let users = scope
                .admitted_users()
                .filter(|it| !is_administrator(it) && it.origin != UserOrigin::Configuration);
            let mut grants = users.flat_map(|user| grants_of(scope, user));
            if grants.any(|(key, ..)| self.is_lacking(&key)) {
                let reason = "it has a permission that the file lacks, and only an administrator may remove that";
                let key = DefinedKey::named("vhosts", None, &namespace.spec.name);
                self.steps.push(Step::new(PlanAction::Refuse, key, reason));
            }
        }
    }

    fn add_users(&mut self) {
        let draft = self.draft;
        let (topology, file) = (draft.before, &draft.file);
        let scopes = Vec::from_iter(
            topology
                .namespaces()
                .filter(|it| draft.prunes(it.id))
                .map(|it| topology.scope(it.id)),
        );
        let is_whole = scopes.len() == topology.namespace_count();
        let mut administrators = draft
            .defined
            .users()
            .filter(|it| is_administrator(it))
            .count();
        for user in topology.users() {
            let grants = Vec::from_iter(scopes.iter().flat_map(|scope| grants_of(*scope, user)));
            let key = DefinedKey::named("users", None, &user.name);
            let is_unnamed = file.has_users && self.is_lacking(&key);
            let is_granted = file.pruned.iter().any(|vhost| {
                !self.is_lacking(&DefinedKey::named("permissions", Some(vhost), &user.name))
            });
            // A user without any right belongs to no team, so only a file for the whole cluster removes it.
            let is_removed = is_unnamed
                && !is_granted
                && (is_whole || !grants.is_empty())
                && draft.other_vhost_of(&user.name).is_none();
            if !is_removed && !grants.iter().any(|(key, ..)| self.is_lacking(key)) {
                if is_unnamed
                    && is_granted
                    && draft.other_vhost_of(&user.name).is_none()
                    && user.needs_permissions
                {
                    self.steps.push(Step::new(
                        PlanAction::Keep,
                        key,
                        "a permission of the file names it",
                    ));
                }
                continue;
            }
            let is_admin = draft
                .defined
                .user(&user.name)
                .is_some_and(|it| is_administrator(it));
            let kept = if draft.planner.applicant.id.as_ref() == Some(&user.name) {
                Some("it is the administrator who applies the file")
            } else if user.origin == UserOrigin::Configuration {
                Some("it belongs to the server's settings")
            } else if is_removed && is_admin && administrators == 1 {
                Some("it is the last administrator")
            } else if is_removed && !user.needs_permissions && !is_whole {
                Some("it has rights in every virtual host")
            } else {
                None
            };
            if let Some(reason) = kept {
                self.steps.push(Step::new(PlanAction::Keep, key, reason));
            } else if is_removed {
                administrators -= usize::from(is_admin);
                let change = TopologyChange::DeleteUser {
                    name: user.name.clone(),
                };
                self.add(&key, &draft.known[&key], NamespaceId::DEFAULT, change);
            } else {
                for (key, namespace, change) in grants {
                    self.add(&key, &draft.known[&key], namespace, change);
                }
            }
        }
    }
}

/// The permissions of a user in a virtual host, with the changes that remove them.
fn grants_of(
    scope: TopologyScope<'_>,
    user: &UserSpec,
) -> Vec<(DefinedKey, NamespaceId, TopologyChange)> {
    let (namespace, name) = (scope.namespace(), &user.name);
    let key = |category| {
        DefinedKey::named(
            category,
            Some(scope.topology().namespace_name(namespace)),
            name,
        )
    };
    let mut grants = Vec::new();
    if matches!(scope.access(name), NamespaceAccess::Limited(_)) {
        grants.push((
            key("permissions"),
            namespace,
            TopologyChange::DeletePermission { user: name.clone() },
        ));
    }
    for address in scope.topic_permissions_of(name).map(|it| &it.spec.address) {
        let change = TopologyChange::DeleteTopicPermissions {
            user: name.clone(),
            address: Some(address.clone()),
        };
        grants.push((
            DefinedKey {
                qualifier: address.to_string(),
                ..key("topic_permissions")
            },
            namespace,
            change,
        ));
    }
    grants
}

/// What must be counted before an object is removed.
pub(super) fn measure(topology: &Topology, key: &DefinedKey) -> Option<Measure> {
    let scope = scope_of(topology, key)?;
    match &*key.category {
        "queues" => Some(Measure::Queue(scope.queue(&key.name)?.id)),
        "topics" => Some(Measure::Partitions(lists::partitions(
            scope.address(&key.name)?,
        ))),
        "groups" => Some(Measure::Group(scope.group(&key.name)?.id)),
        _ => None,
    }
}

pub(super) fn removes_route(step: &Step) -> bool {
    step.work.is_some()
        && matches!(
            &*step.key.category,
            "queues" | "exchanges" | "topics" | "groups" | "bindings"
        )
}

/// Cancels the removals of objects that have messages, and of those that a delayed message or a dead letter of a held
/// queue may pass.
pub(super) fn hold(removals: &mut [Step], topology: &Topology, contents: &Contents) {
    let mut needed = NeededObjects {
        topology,
        routes: Vec::from_iter(contents.delayed.iter().cloned()),
        keys: BTreeSet::new(),
    };
    for (key, _) in contents
        .removed
        .iter()
        .filter(|(key, messages)| key.category == "queues" && **messages > 0)
    {
        if let Some(queue) = scope_of(topology, key).and_then(|it| it.queue(&key.name)) {
            needed.add_queue(queue);
        }
    }
    needed.follow_routes();
    let is_needed_group = |key: &DefinedKey| {
        let named = |category, name: &str| DefinedKey::named(category, key.vhost.as_deref(), name);
        let retries = named("topics", &retry_topic(&key.name));
        let group = contents.removed.get(&named("groups", &key.name));
        group.is_some_and(|messages| *messages > 0 || needed.keys.contains(&retries))
    };
    for step in removals.iter_mut().filter(|it| it.work.is_some()) {
        let key = &step.key;
        let reason = match contents.removed.get(key) {
            Some(messages @ 1..) if key.category == "groups" => {
                format!("it has not consumed all messages: {messages}")
            }
            Some(messages @ 1..) => format!("it has messages: {messages}"),
            _ if matches!(&*key.category, "consume_modes" | "forbidden_topics")
                && is_needed_group(key) =>
            {
                "its group is held".to_owned()
            }
            _ if needed.keys.contains(key)
                || (key.category == "groups" && is_needed_group(key)) =>
            {
                "delayed messages, or those of a held queue, may need it".to_owned()
            }
            _ if contents.is_partial && removes_route(step) => {
                "the server has too many delayed messages to tell whether one needs it".to_owned()
            }
            _ => {
                waive_emptiness(step, contents);
                continue;
            }
        };
        step.cancel(PlanAction::Hold, reason);
    }
}

/// An exchange is not empty while it keeps a message for a delivery time, but that message outlasts it.
fn waive_emptiness(step: &mut Step, contents: &Contents) {
    if let Some(StepWork::Remove(namespace, change)) = &mut step.work
        && step.key.category == "exchanges"
        && contents
            .keeping
            .contains(&(*namespace, step.key.name.clone()))
    {
        *change = TopologyChange::DeleteAddress {
            name: step.key.name.as_str().into(),
            condition: UnusedCondition::NotRequired,
        };
    }
}

/// The objects that messages can reach. Only a direct exchange narrows that by the key.
struct NeededObjects<'t> {
    topology: &'t Topology,
    /// Those that are still to be followed.
    routes: Vec<Route>,
    keys: BTreeSet<DefinedKey>,
}

impl NeededObjects<'_> {
    fn add_queue(&mut self, queue: &Queue) {
        let spec = &queue.spec;
        let key = |category, name| {
            DefinedKey::named(
                category,
                Some(self.topology.namespace_name(spec.namespace)),
                name,
            )
        };
        let mut keys = vec![key("queues", &spec.name)];
        if let Some(applied) = spec.policies.as_ref().map(|it| &it.applied) {
            keys.extend(applied.user.iter().map(|it| key("policies", it)));
            let qualified = |key| DefinedKey {
                qualifier: OPERATOR_POLICY_COMPONENT.to_owned(),
                ..key
            };
            keys.extend(
                applied
                    .operator
                    .iter()
                    .map(|it| qualified(key("parameters", it))),
            );
        }
        self.keys.extend(keys);
        if let Some(target) = &spec.effective_options().dead_letter {
            self.routes.push((
                spec.namespace,
                target.address.to_string(),
                target.key.as_deref().map(str::to_owned),
            ));
        }
    }

    fn follow_routes(&mut self) {
        let (topology, mut followed) = (self.topology, BTreeSet::new());
        while let Some(route) = self.routes.pop() {
            if !followed.insert(route.clone()) {
                continue;
            }
            let (namespace, name, key) = route;
            let (scope, vhost) = (
                topology.scope(namespace),
                Some(topology.namespace_name(namespace)),
            );
            if name.is_empty() {
                key.and_then(|it| scope.queue(&it))
                    .into_iter()
                    .for_each(|it| self.add_queue(it));
                continue;
            }
            let Some(address) = scope.address(&name) else {
                continue;
            };
            // Other exchanges are followed once, whatever the key.
            if key.is_some() && address.spec.router != Router::Direct {
                self.routes.push((namespace, name, None));
                continue;
            }
            self.keys
                .extend(["exchanges", "topics"].map(|it| DefinedKey::named(it, vhost, &name)));
            let alternate = address.spec.effective_alternate();
            self.routes
                .extend(alternate.map(|it| (namespace, it.to_string(), key.clone())));
            let bindings = topology.bindings_from(address);
            for binding in
                bindings.filter(|it| key.as_deref().is_none_or(|key| *it.spec.key == *key))
            {
                let Some(shown) = export::binding(topology, binding, vhost, |_| true) else {
                    continue;
                };
                self.keys.insert(key_of("bindings", &to_json(&shown)));
                match binding.spec.target {
                    BindingTarget::Queue(id) => topology
                        .queue_by_id(id)
                        .into_iter()
                        .for_each(|it| self.add_queue(it)),
                    BindingTarget::Address(_) => {
                        self.routes
                            .push((namespace, shown.destination, key.clone()))
                    }
                }
            }
        }
    }
}
