//! The objects of a document, each once and with its virtual host.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use api::definitions_plan::PlanAction;
use serde_json::{Map, Value, json};

use super::draft::Step;
use super::snapshot::key_of;
use crate::rabbitmq::definitions::import::Definitions;
use crate::rabbitmq::definitions::key::{DefinedKey, is_of_the_cluster};
use crate::rabbitmq::definitions::plan::{CATEGORIES, DefinedCategory, read};
use crate::rabbitmq::definitions::rocketmq::of_table;
use crate::rabbitmq::parameters::LIMITS_COMPONENT;

/// Without a virtual host, these are in that of `listeners.remoting_vhost`, as in an import.
const OF_ROCKETMQ: [&str; 4] = ["topics", "groups", "consume_modes", "forbidden_topics"];

#[derive(Clone)]
pub(super) struct DefinedObject {
    pub key: DefinedKey,
    /// Its index in [`CATEGORIES`].
    pub rank: usize,
    pub value: Value,
}

impl DefinedObject {
    pub fn category(&self) -> &'static DefinedCategory {
        &CATEGORIES[self.rank]
    }
}

#[derive(Default)]
pub(super) struct DefinedFile {
    pub objects: BTreeMap<DefinedKey, DefinedObject>,
    /// The virtual hosts that it names.
    pub pruned: BTreeSet<String>,
    /// These, and that of RocketMQ's objects which name none.
    pub vhosts: BTreeSet<String>,
    /// Without a list of users, it says nothing about who may log in.
    pub has_users: bool,
    /// It has a list of users or of permissions.
    pub has_access: bool,
    pub faults: Vec<Step>,
}

impl DefinedFile {
    pub fn read(definitions: &Definitions<'_>) -> DefinedFile {
        let (document, only) = (definitions.categories, definitions.vhost);
        let array = |name: &str| {
            document
                .get(name)
                .and_then(Value::as_array)
                .into_iter()
                .flatten()
        };
        let listed = match only {
            Some(vhost) => BTreeSet::from([vhost]),
            None => array("vhosts")
                .filter_map(|it| it["name"].as_str())
                .collect(),
        };
        let mut file = DefinedFile {
            pruned: listed.iter().map(|it| (*it).to_owned()).collect(),
            has_users: document.contains_key("users"),
            has_access: document.contains_key("users") || document.contains_key("permissions"),
            ..DefinedFile::default()
        };
        for (reason, _) in definitions.unused_parts() {
            let key = DefinedKey::named("definitions", None, "");
            file.faults.push(Step::new(PlanAction::Ignore, key, reason));
        }
        // The export of one virtual host describes it at the top.
        let described =
            ["limits", "metadata"].map(|it| Some((it.to_owned(), document.get(it)?.clone())));
        let mut described = Map::from_iter(described.into_iter().flatten());
        if let Some(vhost) = only.filter(|_| !described.is_empty()) {
            described.insert("name".to_owned(), vhost.into());
            file.add("vhosts", read(&described.into()).unwrap_or_default());
        }
        for category in CATEGORIES.iter().map(|it| it.name) {
            let of_table = of_table(document, category, &definitions.rocketmq);
            for object in array(category).cloned().chain(of_table) {
                let mut object: Value = read(&object).unwrap_or_default();
                match file.place(category, &mut object, definitions, &listed) {
                    // Limits have two spellings, and an export has both.
                    Ok(())
                        if category == "parameters" && object["component"] == LIMITS_COMPONENT =>
                    {
                        file.add(
                            "vhosts",
                            json!({ "name": object["vhost"], "limits": object["value"] }),
                        );
                    }
                    Ok(()) => file.add(category, object),
                    Err(reason) => file.refuse(key_of(category, &object), reason),
                }
            }
        }
        file.vhosts.extend(file.pruned.clone());
        file
    }

    /// Gives an object its virtual host. One outside the `listed` ones may be another team's.
    fn place(
        &mut self,
        category: &str,
        object: &mut Value,
        definitions: &Definitions<'_>,
        listed: &BTreeSet<&str>,
    ) -> Result<(), String> {
        if !object.is_object() {
            return Err("it is no JSON object".to_owned());
        }
        // The error of the parser would quote them.
        let is_text = |key: &str| object[key].is_null() || object[key].is_string();
        if !is_text("password") || !is_text("secret_key") {
            return Err("a password or a secret key must be a text".to_owned());
        }
        let named = match category {
            "vhosts" => &object["name"],
            _ if is_of_the_cluster(category) => return Ok(()),
            _ => &object["vhost"],
        };
        let vhost = match (named, definitions.vhost) {
            (Value::String(vhost), _) => vhost.clone(),
            (Value::Null, Some(vhost)) if category != "vhosts" => vhost.to_owned(),
            (Value::Null, None) if OF_ROCKETMQ.contains(&category) => {
                definitions.rocketmq.vhost.clone()
            }
            _ => return Err("it names no virtual host".to_owned()),
        };
        if !listed.is_empty() && !listed.contains(&*vhost) {
            return Err(format!("virtual host \"{vhost}\" is not one of the file's"));
        }
        if named.is_string() {
            self.pruned.insert(vhost.clone());
        }
        if category != "vhosts" {
            object["vhost"] = vhost.as_str().into();
        }
        self.vhosts.insert(vhost);
        Ok(())
    }

    fn add(&mut self, category: &str, value: Value) {
        let key = key_of(category, &value);
        let rank = CATEGORIES
            .iter()
            .position(|it| it.name == category)
            .expect("a category");
        let agrees = match self.objects.entry(key.clone()) {
            Entry::Vacant(free) => {
                free.insert(DefinedObject { key, rank, value });
                return;
            }
            Entry::Occupied(known) if category == "vhosts" => {
                merge(&mut known.into_mut().value, value)
            }
            Entry::Occupied(known) => key.category == "bindings" || known.get().value == value,
        };
        if !agrees {
            self.refuse(
                key,
                "it is defined more than once, with different values".to_owned(),
            );
        }
    }

    fn refuse(&mut self, key: DefinedKey, reason: String) {
        self.faults.push(Step::new(PlanAction::Refuse, key, reason));
    }
}

/// Returns whether both agree in all fields that they share.
fn merge(known: &mut Value, more: Value) -> bool {
    match (known, more) {
        (Value::Object(known), Value::Object(more)) => {
            let mut fields = more.into_iter();
            fields.all(|(name, value)| {
                merge(known.entry(name).or_insert_with(|| value.clone()), value)
            })
        }
        (known, more) => *known == more,
    }
}
