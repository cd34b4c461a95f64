//! Imports a document, and reports what could not be kept as it is.

use std::collections::BTreeMap;

use api::bridge::BridgeKind;
use api::definitions::{APPLY_HINT, DefinitionNote, DefinitionOutcome, ImportTotals};
use api::mqtt_definitions::{is_merged, merge_sessions};
use api::older_rabbitmq::{self, RabbitmqVersion};
use broker::topology::{PolicyLayer, QueueType, Topology};
use config::PasswordRule;
use serde_json::{Map, Value, json};
use server::mailbox::session::WORDS;
use server::setup::apply_changes::ApplyChanges;

use super::ignored::{self, EarlierObjects};
use super::kept_arguments::KeptArguments;
use super::plan::{self, Plan, PlanContext, PlannedObject};
use super::rocketmq::{self, RocketmqPlace};
use crate::policy_overlaps::ungrouped_warning;
use crate::rabbitmq::policy_keys::GROUP_BY;
use crate::rabbitmq::users;

/// Changes that are in progress at the same time.
pub(super) const CHANGES_MAX: usize = 256;
const PARAMETERS: &str = "parameters";
const PERMISSIONS: &str = "permissions";

/// A document whose structure was checked.
pub struct Definitions<'a> {
    pub(super) categories: &'a Map<String, Value>,
    /// The only virtual host that the import changes.
    pub(super) vhost: Option<&'a str>,
    pub(super) rocketmq: RocketmqPlace,
    password_rule: PasswordRule,
    /// Of a new virtual host that names none.
    queue_type: QueueType,
    kept: KeptArguments,
    /// What has changed since the version of the document.
    remarks: Vec<String>,
    is_of_rabbitmqctl: bool,
}

#[derive(Debug, Default)]
pub struct ImportReport {
    /// The number of objects that exist as defined, by category.
    pub kept: BTreeMap<&'static str, usize>,
    /// Why objects are not as defined.
    pub notes: Vec<DefinitionNote>,
    remarks: Vec<String>,
}

/// The outcome of an object, its reason, and [whether it is noticed](DefinitionNote::is_noticed).
type Difference = (DefinitionOutcome, String, bool);

impl<'a> Definitions<'a> {
    /// With a `vhost`, only [`plan::OF_ONE_VHOST`] are imported, all into it. Without one, all objects
    /// must name theirs.
    pub fn new(document: &'a Value, vhost: Option<&'a str>) -> Result<Definitions<'a>, String> {
        let Value::Object(categories) = document else {
            return Err("definitions must be a JSON object".to_owned());
        };
        for (name, objects) in categories {
            if plan::is_category(name) && !objects.is_array() {
                return Err(format!("\"{name}\" must be an array"));
            }
        }
        for (table, _) in rocketmq::TABLES {
            if categories
                .get(table)
                .is_some_and(|table| !table.is_object())
            {
                return Err(format!("\"{table}\" must be an object"));
            }
        }
        let is_orphaned = |name: &str| {
            let objects = categories.get(name).and_then(Value::as_array);
            let mut objects = objects.into_iter().flatten();
            objects.any(|object| object["vhost"].is_null())
        };
        if vhost.is_none()
            && let Some(name) = ["queues", "exchanges", "bindings"]
                .into_iter()
                .find(|name| is_orphaned(name))
        {
            return Err(format!(
                "some {name} name no virtual host: these are the definitions of a single one, and \
                 must be imported into one"
            ));
        }
        Ok(Definitions {
            categories,
            vhost,
            rocketmq: RocketmqPlace::default(),
            password_rule: PasswordRule::default(),
            queue_type: Default::default(),
            kept: KeptArguments::of(document),
            remarks: older_rabbitmq::remarks(document),
            // Only the HTTP API names the product.
            is_of_rabbitmqctl: RabbitmqVersion::of(document).is_some()
                && document["product_name"].is_null(),
        })
    }

    /// For a server whose RocketMQ clients work at this place.
    pub fn with_rocketmq(self, rocketmq: RocketmqPlace) -> Definitions<'a> {
        Definitions { rocketmq, ..self }
    }

    /// For a server that has this rule for new passwords.
    pub fn with_password_rule(self, password_rule: PasswordRule) -> Definitions<'a> {
        Definitions {
            password_rule,
            ..self
        }
    }

    /// New virtual hosts that name no queue type get this one.
    pub fn with_queue_type(self, queue_type: QueueType) -> Definitions<'a> {
        Definitions { queue_type, ..self }
    }

    /// Whether there are objects of this category.
    pub fn has(&self, category: &str) -> bool {
        let objects = self.categories.get(category).and_then(Value::as_array);
        let has_table =
            |(table, of): &(&str, &str)| *of == category && self.categories.contains_key(*table);
        objects.is_some_and(|objects| !objects.is_empty()) || rocketmq::TABLES.iter().any(has_table)
    }

    fn takes(&self, category: &str) -> bool {
        self.vhost.is_none() || plan::OF_ONE_VHOST.contains(&category)
    }

    /// The virtual hosts whose tracing is to be started or stopped. It is no part of the topology.
    pub fn traced(&self) -> Vec<(String, bool)> {
        let vhosts = self.categories.get("vhosts").and_then(Value::as_array);
        let vhosts = vhosts
            .filter(|_| self.takes("vhosts"))
            .into_iter()
            .flatten();
        let traced = vhosts.filter_map(|vhost| {
            let name = vhost["name"].as_str()?.to_owned();
            Some((name, vhost["tracing"].as_bool()?))
        });
        traced.collect()
    }

    pub fn import<T: ApplyChanges + ?Sized>(
        &self,
        target: &mut T,
    ) -> Result<ImportReport, T::Error> {
        let mut report = ImportReport {
            remarks: self.remarks.clone(),
            ..ImportReport::default()
        };
        for (reason, is_noticed) in self.unused_parts() {
            let difference = (DefinitionOutcome::Approximated, reason, is_noticed);
            report.add("definitions", &Value::Null, Some(difference));
        }
        self.keep_rights_in_use(target)?;
        let merged = self.with_merged_sessions();
        // Bridges come last: a running one would declare a missing queue, without its defined arguments.
        let passes = plan::CATEGORIES.iter().map(|category| (category, false));
        let bridges = plan::CATEGORIES.iter().filter(|it| it.name == PARAMETERS);
        for (category, of_bridges) in passes.chain(bridges.map(|category| (category, true))) {
            let objects = merged
                .get(category.name)
                .or(self.categories.get(category.name));
            let objects = objects.and_then(Value::as_array);
            let of_table = rocketmq::of_table(self.categories, category.name, &self.rocketmq);
            let mut objects: Vec<&Value> = objects.into_iter().flatten().chain(&of_table).collect();
            objects.retain(|object| is_bridge(category.name, object) == of_bridges);
            if !objects.is_empty() && !self.takes(category.name) {
                let reason = format!(
                    "\"{}\" are left out: an import into one virtual host takes only {}",
                    category.name,
                    plan::OF_ONE_VHOST.join(", ")
                );
                let difference = (DefinitionOutcome::Approximated, reason, false);
                report.add("definitions", &Value::Null, Some(difference));
                continue;
            }
            let mut earlier = EarlierObjects::default();
            for slice in objects.chunks(CHANGES_MAX) {
                // Objects refer to those of earlier categories.
                let topology = target.take_topology()?;
                let context = self.context(&topology);
                let planned = slice.iter().map(|&object| PlannedObject {
                    object,
                    plan: category
                        .plan(&context, object)
                        .map(|plan| plan.noting(earlier.add(category.name, object, self.vhost))),
                });
                self.apply(
                    category.name,
                    planned.collect(),
                    &topology,
                    target,
                    &mut report,
                )?;
            }
        }
        let policies = self.categories.get("policies").and_then(Value::as_array);
        for policy in policies
            .into_iter()
            .flatten()
            .filter(|it| !it["definition"][GROUP_BY].is_null())
        {
            let topology = target.take_topology()?;
            let vhost = self.vhost.or(policy["vhost"].as_str());
            let scope = vhost
                .and_then(|it| topology.namespace(it))
                .map(|it| topology.scope(it.id));
            let name = policy["name"].as_str().unwrap_or_default();
            // A note fails the command, so a policy that also serves a queue gets none.
            let scope = scope.filter(|scope| {
                let mut queues = scope
                    .queues()
                    .filter(|it| it.spec.queue_type != QueueType::Stream);
                let stored = scope.policy(PolicyLayer::User, name);
                stored.is_some_and(|stored| {
                    !queues.any(|it| scope.policy_matches(stored, &it.spec.name))
                })
            });
            if let Some(reason) =
                scope.and_then(|it| ungrouped_warning(it, PolicyLayer::User, name))
            {
                report.add(
                    "policies",
                    policy,
                    Some((DefinitionOutcome::Approximated, reason, false)),
                );
            }
        }
        if let Some(vhost) = self.vhost {
            let named = report
                .notes
                .iter_mut()
                .filter_map(|note| note.vhost.as_mut());
            named.for_each(|named| vhost.clone_into(named));
        }
        Ok(report)
    }

    /// The top-level keys without effect, each with [whether it is noticed](DefinitionNote::is_noticed).
    pub(super) fn unused_parts(&self) -> Vec<(String, bool)> {
        let mut parts = Vec::from_iter(ignored::of_document(self.categories).map(|it| (it, false)));
        for (table, loss) in rocketmq::UNUSED_TABLES {
            let entries = self.categories.get(table).and_then(Value::as_object);
            if entries.is_some_and(|entries| !entries.is_empty()) {
                parts.push((format!("{table}: {loss}"), true));
            }
        }
        parts
    }

    pub(super) fn context<'c>(&'c self, topology: &'c Topology) -> PlanContext<'c> {
        PlanContext {
            topology,
            vhost: self.vhost,
            has_only_default_users: self.has_only_default_users(topology),
            rocketmq: &self.rocketmq,
            password_rule: &self.password_rule,
            queue_type: self.queue_type,
            kept: self.kept,
            is_of_rabbitmqctl: self.is_of_rabbitmqctl,
        }
    }

    /// A user who needs no permission so far, such as the default `guest`, gets those of the document before its entry
    /// makes it need them. In between, its clients would lose their consumers and bindings. The pass over all
    /// permissions repeats these changes, and reports their refusals.
    fn keep_rights_in_use<T: ApplyChanges + ?Sized>(&self, target: &mut T) -> Result<(), T::Error> {
        if !self.takes("users") || !self.has("users") || !self.has(PERMISSIONS) {
            return Ok(());
        }
        let topology = target.take_topology()?;
        let is_unrestricted = |object: &&Value| {
            let user = object["user"].as_str().and_then(|it| topology.user(it));
            user.is_some_and(|it| !it.needs_permissions)
        };
        let objects = self.categories[PERMISSIONS]
            .as_array()
            .into_iter()
            .flatten();
        let objects = Vec::from_iter(objects.filter(is_unrestricted));
        let context = self.context(&topology);
        for category in plan::CATEGORIES.iter().filter(|it| it.name == PERMISSIONS) {
            for slice in objects.chunks(CHANGES_MAX) {
                let changes = slice
                    .iter()
                    .filter_map(|it| category.plan(&context, it).ok()?.change);
                target.apply(changes.collect())?;
            }
        }
        Ok(())
    }

    /// The queues and bindings with one queue for each MQTT session; null if the document has no others.
    fn with_merged_sessions(&self) -> Value {
        let [queues, bindings] = ["queues", "bindings"].map(|name| self.categories.get(name));
        let lists = [queues, bindings].into_iter().flatten();
        if !lists.filter_map(Value::as_array).flatten().any(is_merged) {
            return Value::Null;
        }
        let mut merged = json!({ "queues": queues, "bindings": bindings });
        merge_sessions(&mut merged);
        merged
    }

    fn has_only_default_users(&self, topology: &Topology) -> bool {
        let users = self.categories.get("users").and_then(Value::as_array);
        let mut names = users
            .into_iter()
            .flatten()
            .map(|user| user["name"].as_str());
        topology.users().all(|user| users::is_default(user))
            && names.all(|name| name.is_some_and(|name| topology.user(name).is_some()))
    }

    fn apply<T: ApplyChanges + ?Sized>(
        &self,
        category: &'static str,
        planned: Vec<PlannedObject<'_>>,
        topology: &Topology,
        target: &mut T,
        report: &mut ImportReport,
    ) -> Result<(), T::Error> {
        let refusal_of = |object: &Value, reason| {
            let is_noticed = !ignored::is_dangling(category, object, topology);
            (DefinitionOutcome::Refused, reason, is_noticed)
        };
        let (mut changes, mut changed) = (Vec::new(), Vec::new());
        for PlannedObject { object, plan } in planned {
            match plan {
                Ok(mut plan) => {
                    let change = plan.change.take();
                    changed.push((object, change.is_some(), plan));
                    changes.extend(change);
                }
                Err(reason) => {
                    report.add(category, object, Some(refusal_of(object, reason)));
                }
            }
        }
        let mut results = target.apply(changes)?.into_iter();
        for (
            object,
            has_change,
            Plan {
                lost,
                is_noticed,
                differs,
                ..
            },
        ) in changed
        {
            let refusal = match has_change {
                true => results.next().and_then(Result::err),
                false => None,
            };
            let refused = refusal.map(|refusal| refusal_of(object, refusal.text(&WORDS)));
            let lost = (!lost.is_empty())
                .then(|| (DefinitionOutcome::Approximated, lost.join("; "), is_noticed));
            if let Some(note) = report.add(category, object, refused.or(lost)) {
                note.differs = differs;
            }
        }
        Ok(())
    }
}

pub(super) fn is_bridge(category: &str, object: &Value) -> bool {
    let component = object["component"].as_str();
    category == PARAMETERS && component.and_then(BridgeKind::of_component).is_some()
}

impl ImportReport {
    pub fn totals(&self) -> ImportTotals {
        let kept = self.kept.iter();
        ImportTotals {
            kept: kept
                .map(|(category, count)| ((*category).to_owned(), *count))
                .collect(),
        }
    }

    pub fn log(&self, origin: &str) {
        let kept: usize = self.kept.values().sum();
        tracing::info!("definitions from {origin}: {kept} objects are as defined");
        for remark in &self.remarks {
            tracing::info!("definitions: {remark}");
        }
        for note in &self.notes {
            let DefinitionNote {
                outcome,
                category,
                vhost,
                name,
                reason,
                ..
            } = note;
            let vhost = vhost.as_deref().unwrap_or_default();
            tracing::warn!(
                vhost,
                name,
                reason,
                "definitions: {category} {}",
                outcome.name()
            );
        }
        if self.notes.iter().any(|note| note.differs) {
            tracing::warn!("definitions: {APPLY_HINT}");
        }
    }

    /// Returns the note of an object that is not as defined.
    fn add(
        &mut self,
        category: &'static str,
        object: &Value,
        difference: Option<Difference>,
    ) -> Option<&mut DefinitionNote> {
        let Some((outcome, reason, is_noticed)) = difference else {
            *self.kept.entry(category).or_default() += 1;
            return None;
        };
        let text = |field: &str| object[field].as_str().map(str::to_owned);
        let name = ["name", "user", "source", "group", "key"]
            .into_iter()
            .find_map(text);
        self.notes.push(DefinitionNote {
            outcome,
            category: category.to_owned(),
            vhost: text("vhost"),
            name: name.unwrap_or_default(),
            fields: Vec::new(),
            reason,
            is_noticed,
            differs: false,
        });
        self.notes.last_mut()
    }
}
