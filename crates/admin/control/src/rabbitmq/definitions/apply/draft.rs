//! The steps that make a topology match a file. They are tried on a copy.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use api::definitions_plan::{ApplyOptions, FieldChange, PlanAction, PlanStep};
use broker::id::{NamespaceId, QueueId};
use broker::topology::{
    NamespaceAccess, PolicyLayer, PolicySpec, QueueOptions, Topology, TopologyChange, TopologyScope,
};
use declarations::predeclared::is_reserved_name;
use declarations::rocketmq::acl_decision::is_administrator;
use gateway::bridges::PASSWORD_MASK;
use serde_json::Value;
use server::mailbox::session::WORDS;

use super::applicant::Applicant;
use super::contents::{Contents, Measure};
use super::file::{DefinedFile, DefinedObject};
use super::snapshot::{self, Snapshot, differences};
use super::{in_place, prune};
use crate::policy_overlaps::ungrouped_warning;
use crate::rabbitmq::definitions::import::{Definitions, is_bridge};
use crate::rabbitmq::definitions::key::DefinedKey;
use crate::rabbitmq::definitions::plan::PlanContext;
use crate::rabbitmq::parameters::OPERATOR_POLICY_COMPONENT;
use crate::{bridges, lists};

/// The fields of a user.
const SECRETS: [&str; 4] = [
    "password",
    "password_hash",
    "hashing_algorithm",
    "secret_key",
];
const NOT_COMPARED: &str =
    "its secrets were not compared, and stay as they are: that needs the right to change it";
/// The work of finding the queues that a plan changes, in steps of patterns. It takes a few seconds, in which other
/// changes of definitions wait.
const STEPS_MAX: u64 = if cfg!(test) { 1 << 22 } else { 1 << 29 };
/// A further question about the same queue takes memory, and a request to the event loop.
const QUESTION_STEPS: u64 = 1 << 14;
const TOO_COSTLY: &str = "too many policies change for too many queues to count the messages that they would drop; \
     change fewer in one run";

pub(super) struct Step {
    pub key: DefinedKey,
    pub shown: PlanStep,
    /// `None` if it changes nothing.
    pub work: Option<StepWork>,
}

pub(super) enum StepWork {
    Define(DefinedObject),
    Remove(NamespaceId, TopologyChange),
}

impl Step {
    pub fn new(action: PlanAction, key: DefinedKey, reason: impl Into<String>) -> Step {
        let shown = PlanStep {
            action,
            category: key.category.clone(),
            vhost: key.vhost.clone(),
            name: match &*key.qualifier {
                qualifier if qualifier.is_empty() || key.category == "bindings" => key.name.clone(),
                qualifier => format!("{} ({qualifier})", key.name),
            },
            fields: Vec::new(),
            reason: reason.into(),
            is_done: false,
        };
        Step {
            key,
            shown,
            work: None,
        }
    }

    /// Takes the change out of the plan.
    pub fn cancel(&mut self, action: PlanAction, reason: impl Into<String>) {
        (self.shown.action, self.shown.reason, self.work) = (action, reason.into(), None);
    }
}

/// What a plan and its execution share.
pub(super) struct Planner<'a> {
    pub definitions: &'a Definitions<'a>,
    pub applicant: Applicant<'a>,
    pub options: ApplyOptions,
}

/// What gives an object its definition.
#[derive(Default)]
pub(super) struct ObjectPlan {
    change: Option<(NamespaceId, TopologyChange)>,
    /// The parts of the definition without effect.
    ignored: Vec<String>,
    /// Why the applicant may not make the change. That matters only if it changes something.
    forbidden: Option<String>,
}

impl ObjectPlan {
    pub fn permitted(self) -> Result<Option<(NamespaceId, TopologyChange)>, String> {
        self.forbidden.map_or(Ok(self.change), Err)
    }
}

impl Planner<'_> {
    pub fn change(
        &self,
        topology: &Topology,
        object: &DefinedObject,
    ) -> Result<ObjectPlan, String> {
        let (key, value) = (&object.key, &object.value);
        let context = PlanContext {
            vhost: None,
            ..self.definitions.context(topology)
        };
        let mut plan = object.category().plan(&context, value)?;
        if plan.differs {
            let (scope, vhost) = context.scope(&key.vhost)?;
            let change = match (plan.replacement.take(), &*key.category) {
                (Some(change), _) => change,
                (None, "queues") => in_place::queue(scope, vhost, value)?,
                (None, _) => in_place::exchange(scope, vhost, value)?,
            };
            plan.change = Some((scope.namespace(), change));
            plan.lost.remove(0);
        }
        let mut forbidden = None;
        if let Some((namespace, change)) = &mut plan.change {
            // Otherwise an administrator would lose the virtual hosts that the file does not name.
            if let TopologyChange::SetUser(spec) = change
                && let Some(known) = topology.user(&spec.name)
            {
                spec.needs_permissions = known.needs_permissions;
            }
            let permitted = self
                .applicant
                .permit(topology.scope(*namespace), key, value, change);
            forbidden = permitted.err().map(|error| error.into_text());
        }
        if key.category == "vhosts" && value["tracing"] == true {
            plan.lost
                .push("no effect of tracing: it is no definition".to_owned());
        }
        Ok(ObjectPlan {
            change: plan.change,
            ignored: plan.lost,
            forbidden,
        })
    }
}

pub(super) fn scope_of<'t>(topology: &'t Topology, key: &DefinedKey) -> Option<TopologyScope<'t>> {
    Some(topology.scope(topology.namespace(key.vhost.as_deref()?)?.id))
}

/// Of a policy or an operator policy, and else 0.
pub(super) fn priority_of(object: &Value) -> i64 {
    let priority = object["priority"].as_i64();
    priority
        .or(object["value"]["priority"].as_i64())
        .unwrap_or(0)
}

pub(super) fn try_change(
    topology: &mut Topology,
    namespace: NamespaceId,
    change: &TopologyChange,
) -> Result<(), String> {
    let plan = topology.scope(namespace).plan(change);
    let facts = plan.map_err(|refusal| refusal.text(&WORDS))?.facts;
    facts.iter().for_each(|fact| topology.apply(fact));
    Ok(())
}

/// A plan before the messages are counted.
pub(super) struct Draft<'a> {
    pub planner: &'a Planner<'a>,
    pub file: DefinedFile,
    pub before: &'a Topology,
    /// Of `before`.
    pub known: Snapshot,
    /// With the objects of the file.
    pub defined: Topology,
    /// The same after all removals.
    pub pruned: Topology,
    steps: Vec<Step>,
    removals: Vec<Step>,
    /// The questions for [`Contents::removed`].
    pub removed: Vec<(DefinedKey, Measure)>,
    /// The questions for [`Contents::dropped`].
    pub dropped: Vec<(DefinedKey, Measure)>,
    /// The options in the last of these questions about each queue.
    measured: BTreeMap<QueueId, QueueOptions>,
    /// The work for these questions, up to [`STEPS_MAX`].
    spent_steps: u64,
}

impl<'a> Draft<'a> {
    pub fn new(planner: &'a Planner<'a>, mut file: DefinedFile, before: &'a Topology) -> Draft<'a> {
        let mut draft = Draft {
            planner,
            before,
            known: snapshot::take(before, &file),
            steps: std::mem::take(&mut file.faults),
            file,
            defined: before.clone(),
            pruned: before.clone(),
            removals: Vec::new(),
            removed: Vec::new(),
            dropped: Vec::new(),
            measured: BTreeMap::new(),
            spent_steps: 0,
        };
        draft.define_all();
        draft.pruned = draft.defined.clone();
        let removals = match planner.options.prune {
            true => prune::removals(&draft),
            false => Vec::new(),
        };
        for step in &removals {
            if let Some(StepWork::Remove(namespace, change)) = &step.work {
                draft
                    .removed
                    .extend(prune::measure(before, &step.key).map(|it| (step.key.clone(), it)));
                let old = draft.pruned.clone();
                // `finish` reports a refusal.
                _ = try_change(&mut draft.pruned, *namespace, change);
                draft.measure_queues(&step.key, [&old, &draft.pruned.clone()], change);
            }
        }
        draft.removals = removals;
        draft.measure_topics();
        draft
    }

    pub fn prunes(&self, namespace: NamespaceId) -> bool {
        self.file
            .pruned
            .contains(self.before.namespace_name(namespace))
    }

    pub fn removes_routes(&self) -> bool {
        self.removals.iter().any(prune::removes_route)
    }

    /// Only an administrator may learn whether a guess at a secret is right.
    fn omit_secrets(&mut self) {
        let users = self
            .file
            .objects
            .values_mut()
            .filter(|it| it.key.category == "users");
        for DefinedObject { key, value, .. } in users {
            let Some(fields) = value.as_object_mut() else {
                continue;
            };
            let count = fields.len();
            fields.retain(|name, _| !SECRETS.contains(&&**name));
            if fields.len() < count {
                self.steps
                    .push(Step::new(PlanAction::Keep, key.clone(), NOT_COMPARED));
            }
        }
    }

    /// Whether an applicant who may not change an object may learn that it is as defined. Of the users, those are the
    /// ones that belong to the file's virtual hosts.
    fn is_comparable(&self, key: &DefinedKey) -> bool {
        let has_permission = |vhost: &str| {
            (self.known).contains_key(&DefinedKey::named("permissions", Some(vhost), &key.name))
        };
        match &*key.category {
            "policies" | "parameters" => true,
            "permissions" | "topic_permissions" => key.vhost.as_deref().is_some_and(has_permission),
            "users" => {
                self.file.pruned.iter().any(|it| has_permission(it))
                    && self
                        .before
                        .user(&key.name)
                        .is_some_and(|it| it.needs_permissions)
                    && self.other_vhost_of(&key.name).is_none()
            }
            _ => false,
        }
    }

    fn define_all(&mut self) {
        let planner = self.planner;
        if planner.applicant.is_restricted() {
            self.omit_secrets();
        }
        let mut objects = Vec::from_iter(self.file.objects.values().map(|it| self.completed(it)));
        // A new limit may dead-letter messages at once, and a bridge would declare a missing queue.
        objects.sort_by_key(|DefinedObject { key, rank, value }| {
            let phase = match &*key.category {
                category if is_bridge(category, value) => 2,
                "policies" | "parameters" => 1,
                "queues" | "exchanges" => u8::from(self.known.contains_key(key)),
                _ => 0,
            };
            // The exceptions come before the policy for all other queues.
            (phase, *rank, Reverse(priority_of(value)))
        });
        let mut tried = Vec::new();
        for object in objects {
            let closed = planner.applicant.check_category(&object.key).err();
            let defined = match &closed {
                None => self.define(&object),
                Some(reason) if self.is_comparable(&object.key) => {
                    self.define(&object).map_err(|_| reason.clone())
                }
                Some(reason) => Err(reason.clone()),
            };
            match defined {
                Ok(None) => {}
                Ok(Some(plan)) => tried.push((object, plan, closed)),
                Err(reason) => self
                    .steps
                    .push(Step::new(PlanAction::Refuse, object.key, reason)),
            }
        }
        let defined = snapshot::take(&self.defined, &self.file);
        for (object, plan, closed) in tried {
            if !plan.ignored.is_empty() {
                self.steps.push(Step::new(
                    PlanAction::Ignore,
                    object.key.clone(),
                    plan.ignored.join("; "),
                ));
            }
            let key = object.key.clone();
            let Some(mut step) = self.step_for(object, &defined) else {
                let is_forbidden_bridge = plan.forbidden.is_some() && key.category == "parameters";
                if is_forbidden_bridge && self.secret(self.before, &key).is_some() {
                    self.steps
                        .push(Step::new(PlanAction::Keep, key, NOT_COMPARED));
                }
                continue;
            };
            if let Some(reason) = closed {
                step = Step::new(PlanAction::Refuse, key, reason);
            } else if let Some(reason) = plan.forbidden.or_else(|| self.objection(&step)) {
                step.cancel(PlanAction::Refuse, reason);
            } else if key.category == "policies" {
                let warning = scope_of(&self.defined, &key)
                    .and_then(|it| ungrouped_warning(it, PolicyLayer::User, &key.name));
                step.shown.reason = warning.unwrap_or_default();
            }
            self.steps.push(step);
        }
    }

    /// Says what an import leaves open: a user keeps its password, and pruning ends the limits and the home that the
    /// file lacks.
    fn completed(&self, object: &DefinedObject) -> DefinedObject {
        let mut object = object.clone();
        let (value, is_user) = (&mut object.value, object.key.category == "users");
        let Some(known) = self.known.get(&object.key) else {
            return object;
        };
        if is_user && value["password"].is_null() && value["password_hash"].is_null() {
            for field in ["password_hash", "hashing_algorithm"] {
                value[field] = known[field].clone();
            }
        }
        if !self.planner.options.prune || self.planner.applicant.is_restricted() {
            return object;
        }
        if known["home"].is_string() && value["home"].is_null() {
            value["home"] = "".into();
        }
        for name in known["limits"]
            .as_object()
            .into_iter()
            .flat_map(|it| it.keys())
        {
            if (value["limits"].is_null() || value["limits"].is_object())
                && value["limits"][name].is_null()
            {
                value["limits"][name] = if is_user { (-1).into() } else { Value::Null };
            }
        }
        object
    }

    /// `None` if there is nothing to try.
    fn define(&mut self, object: &DefinedObject) -> Result<Option<ObjectPlan>, String> {
        let (key, value) = (&object.key, &object.value);
        let known = self.known.get(key);
        let is_reserved = |field: &str| {
            value[field]
                .as_str()
                .is_some_and(|it| !it.is_empty() && is_reserved_name(it))
        };
        // An export also has what clients own, and no file can create the queues with reserved names.
        let is_left_out = match &*key.category {
            "queues" => {
                is_reserved("name") || (known.is_some() && prune::has_owned_name(&key.name))
            }
            "exchanges" => is_reserved("name"),
            "bindings" => value["destination_type"] == "queue" && is_reserved("destination"),
            _ => false,
        };
        if is_left_out || known == Some(value) {
            return Ok(None);
        }
        // No export has such a queue, so the comparison would find nothing to do.
        let queue = match &*key.category {
            "queues" => value["name"].as_str(),
            "bindings" if value["destination_type"] == "queue" => value["destination"].as_str(),
            _ => None,
        };
        let queue = queue.and_then(|name| scope_of(self.before, key)?.queue(name));
        if let Some(queue) = queue.filter(|it| it.spec.owner.is_some()) {
            return Err(format!(
                "queue \"{}\" is exclusive to a connection",
                queue.spec.name
            ));
        }
        let mut plan = self.planner.change(&self.defined, object)?;
        // A client may have bound it with numbers of another width.
        if key.category == "bindings" && known.is_some() {
            plan.change = None;
        }
        if let Some((namespace, change)) = &plan.change {
            let old = self.defined.clone();
            try_change(&mut self.defined, *namespace, change)?;
            self.measure_queues(key, [&old, &self.defined.clone()], change);
        }
        Ok(Some(plan))
    }

    /// `None` if the object has not changed.
    fn step_for(&self, object: DefinedObject, defined: &Snapshot) -> Option<Step> {
        let key = &object.key;
        let (old, new) = (self.known.get(key), defined.get(key)?);
        let mut fields = differences(old, Some(new));
        let [old_secret, new_secret] = [self.before, &self.defined].map(|it| self.secret(it, key));
        if old_secret != new_secret {
            let masked =
                |secret: Option<String>| secret.map_or(Value::Null, |_| PASSWORD_MASK.into());
            let field = if key.category == "users" {
                "secret_key"
            } else {
                "passwords"
            };
            fields.push(FieldChange {
                field: field.to_owned(),
                old: masked(old_secret),
                new: masked(new_secret),
            });
        }
        let (action, reason) = match (old, &*key.category) {
            (None, _) => (PlanAction::Create, ""),
            (Some(_), _) if fields.is_empty() => return None,
            (Some(_), "queues" | "exchanges") => (PlanAction::Change, in_place::OLD_DECLARATIONS),
            (Some(_), _) => (PlanAction::Change, ""),
        };
        let mut step = Step::new(action, key.clone(), reason);
        (step.shown.fields, step.work) = (fields, Some(StepWork::Define(object)));
        Some(step)
    }

    /// What no export has. A plan must not confirm a guess at the passwords of another user's bridge.
    fn secret(&self, topology: &Topology, key: &DefinedKey) -> Option<String> {
        let applicant = &self.planner.applicant;
        match &*key.category {
            "users" => Some(
                topology
                    .user(&key.name)?
                    .signing_secret
                    .as_ref()?
                    .reveal()
                    .to_owned(),
            ),
            "parameters" => {
                let bridge =
                    scope_of(topology, key)?.component_parameter(&key.qualifier, &key.name)?;
                let passwords = bridges::passwords(bridge)?;
                let is_foreign = applicant.is_restricted() && bridge.creator != applicant.id;
                Some(if is_foreign { String::new() } else { passwords })
            }
            _ => None,
        }
    }

    /// Why a valid change must not be made.
    fn objection(&self, step: &Step) -> Option<String> {
        let key = &step.key;
        if key.category == "parameters" {
            let bridge =
                scope_of(self.before, key)?.component_parameter(&key.qualifier, &key.name)?;
            return bridges::is_part_of_migration(bridge)
                .then(|| "it belongs to a migration".to_owned());
        }
        let new = self.defined.user(&key.name);
        let new = new.filter(|_| key.category == "users")?;
        if let Some(home) = &new.home
            && self.defined.namespace(home).is_none()
        {
            return Some(format!("its home, virtual host \"{home}\", does not exist"));
        }
        let old = self.before.user(&key.name)?;
        if is_administrator(old) && !is_administrator(new) {
            if self.planner.applicant.id.as_ref() == Some(&old.name) {
                return Some("the administrator who applies a file must stay one".to_owned());
            }
            if !self.defined.users().any(|it| is_administrator(it)) {
                return Some("the last administrator must stay one".to_owned());
            }
        }
        if self.planner.applicant.id.as_ref() == Some(&old.name)
            && new.password_hash.is_empty()
            && !old.password_hash.is_empty()
        {
            return Some("the administrator who applies a file must keep a password".to_owned());
        }
        let other = self
            .other_vhost_of(&key.name)
            .filter(|_| !self.file.pruned.is_empty())?;
        Some(format!(
            "the user also has a permission in \"{other}\", which the file does not name; change a shared user by \
             command, or in a file without virtual hosts"
        ))
    }

    /// A virtual host outside the file in which a user has a permission.
    pub fn other_vhost_of(&self, user: &str) -> Option<&'a str> {
        let before = self.before;
        let mut others = before.namespaces().filter(|it| !self.prunes(it.id));
        let found = others.find(|it| {
            matches!(
                before.scope(it.id).access(user),
                NamespaceAccess::Limited(_)
            )
        });
        found.map(|it| &*it.spec.name)
    }

    /// Finds the queues that have other options after a step. A limit drops messages even if a later step ends it.
    fn measure_queues(
        &mut self,
        step: &DefinedKey,
        states: [&Topology; 2],
        change: &TopologyChange,
    ) {
        let before = self.before;
        let is_needless = self.planner.options.discard_messages || self.spent_steps > STEPS_MAX;
        let Some(scope) = scope_of(before, step).filter(|_| !is_needless) else {
            return;
        };
        let [old, new] = states.map(|it| it.scope(scope.namespace()));
        let mut ids = BTreeSet::new();
        match change {
            TopologyChange::SetPolicy(PolicySpec { layer, name, .. })
            | TopologyChange::DeletePolicy { layer, name } => {
                let policies = [old, new].map(|it| it.policy(*layer, name));
                if policies[0].map(|it| &it.spec) != policies[1].map(|it| &it.spec) {
                    for policy in policies.into_iter().flatten() {
                        ids.extend(scope.queues_matching(policy, &mut self.spent_steps, STEPS_MAX));
                    }
                }
            }
            TopologyChange::ConfigureQueue(spec) => {
                ids.extend(scope.queue(&spec.name).map(|it| it.id))
            }
            _ => {}
        }
        for queue in ids.into_iter().filter_map(|id| before.queue_by_id(id)) {
            if self.spent_steps > STEPS_MAX {
                break;
            }
            let (spec, mut spent) = (&new.queue(&queue.spec.name).unwrap_or(queue).spec, 0);
            let policies = new.match_queue(spec, &mut spent);
            let options = policies.map_or_else(|| spec.options.clone(), |it| it.options);
            if options != *queue.spec.effective_options()
                && self.measured.get(&queue.id) != Some(&options)
            {
                if self.measured.insert(queue.id, options.clone()).is_some() {
                    spent += QUESTION_STEPS;
                }
                let key = DefinedKey::named("queues", step.vhost.as_deref(), &queue.spec.name);
                self.dropped
                    .push((key, Measure::Options(queue.clone(), Box::new(options))));
            }
            self.spent_steps += spent;
        }
        if self.spent_steps > STEPS_MAX {
            self.dropped.clear();
            self.steps
                .push(Step::new(PlanAction::Refuse, step.clone(), TOO_COSTLY));
        }
    }

    /// Finds the partitions that can no longer be read.
    fn measure_topics(&mut self) {
        for namespace in self
            .file
            .vhosts
            .iter()
            .filter_map(|it| self.before.namespace(it))
        {
            let key =
                |category, name| DefinedKey::named(category, Some(&namespace.spec.name), name);
            let (old, new) = (
                self.before.scope(namespace.id),
                self.pruned.scope(namespace.id),
            );
            for topic in old.addresses() {
                let Some(changed) = new
                    .address(&topic.spec.name)
                    .filter(|it| it.spec != topic.spec)
                else {
                    continue;
                };
                let mut hidden = lists::partitions(topic);
                hidden.retain(|it| {
                    let [was_read, is_read] = [topic, changed].map(|one| {
                        one.spec
                            .partitions_in(it.broker_group())
                            .is_some_and(|of| it.within_group() < of.read)
                    });
                    was_read && !is_read
                });
                if !hidden.is_empty() {
                    self.dropped
                        .push((key("topics", &topic.spec.name), Measure::Partitions(hidden)));
                }
            }
        }
    }

    pub fn finish(mut self, contents: &Contents) -> Vec<Step> {
        for (key, messages) in contents
            .dropped
            .iter()
            .filter(|(_, messages)| **messages > 0)
        {
            let reason = format!(
                "it would lose messages by its new limits: {messages}; --discard-messages accepts that"
            );
            match self
                .steps
                .iter_mut()
                .find(|it| it.key == *key && it.work.is_some())
            {
                Some(step) => step.cancel(PlanAction::Refuse, reason),
                None => self
                    .steps
                    .push(Step::new(PlanAction::Refuse, key.clone(), reason)),
            }
        }
        prune::hold(&mut self.removals, self.before, contents);
        let has_removed = self.removes_routes();
        for mut step in std::mem::take(&mut self.removals) {
            if let Some(StepWork::Remove(namespace, change)) = &step.work
                && let Err(reason) = try_change(&mut self.defined, *namespace, change)
            {
                step.cancel(PlanAction::Refuse, reason);
            }
            self.steps.push(step);
        }
        if has_removed {
            self.restore_auto_deleted();
        }
        let protects = self.planner.options.protects_operator_policies;
        for step in self
            .steps
            .iter_mut()
            .filter(|it| protects && it.work.is_some())
        {
            if step.key.category == "parameters" && step.key.qualifier == OPERATOR_POLICY_COMPONENT
            {
                step.cancel(
                    PlanAction::Refuse,
                    "http.disabled has operator_policy_changes",
                );
            }
        }
        self.steps
    }

    /// An auto-delete exchange ends with its last binding, and takes the bindings to it along.
    fn restore_auto_deleted(&mut self) {
        let left = snapshot::take(&self.defined, &self.file);
        let was_there = |key: &DefinedKey| {
            self.known.contains_key(key)
                || self
                    .steps
                    .iter()
                    .any(|it| it.key == *key && it.work.is_some())
        };
        let ended = self
            .file
            .objects
            .values()
            .filter(|it| !left.contains_key(&it.key) && was_there(&it.key));
        let mut ended = Vec::from_iter(ended.cloned());
        ended.sort_by_key(|it| it.rank);
        for object in ended {
            let reason = "again, because an auto-delete exchange ends with its last binding";
            let mut step = Step::new(PlanAction::Create, object.key.clone(), reason);
            step.work = Some(StepWork::Define(object));
            self.steps.push(step);
        }
    }
}
