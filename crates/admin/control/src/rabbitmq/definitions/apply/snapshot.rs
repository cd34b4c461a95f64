//! The exported objects of some virtual hosts, and the differences between two versions of one.

use std::collections::{BTreeMap, BTreeSet};

use api::definitions_plan::FieldChange;
use api::json::to_json;
use broker::topology::Topology;
use gateway::bridges::PASSWORD_MASK;
use serde_json::Value;

use super::file::DefinedFile;
use crate::rabbitmq::definitions::export::{self, Export};
use crate::rabbitmq::definitions::key::DefinedKey;
use crate::rabbitmq::definitions::plan::OF_ONE_VHOST;
use crate::rabbitmq::parameters::LIMITS_COMPONENT;

/// The title of a step has these fields, or another field repeats them.
const UNSHOWN: [&str; 8] = [
    "vhost",
    "name",
    "user",
    "group",
    "source",
    "destination",
    "routing_key",
    "hashing_algorithm",
];

pub(super) type Snapshot = BTreeMap<DefinedKey, Value>;

/// A file may have the binding of a topic in either category.
pub(super) fn key_of(category: &str, object: &Value) -> DefinedKey {
    match category {
        "topic_bindings" => DefinedKey::of("bindings", object),
        _ => DefinedKey::of(category, object),
    }
}

/// The objects that a file can concern. The limits of a virtual host are only in its own object.
pub(super) fn take(topology: &Topology, file: &DefinedFile) -> Snapshot {
    fn is_outside(category: &str) -> bool {
        category != "vhosts" && !OF_ONE_VHOST.contains(&category)
    }
    let mut found = Snapshot::new();
    let mut add = |category: &str, object: Value| found.insert(key_of(category, &object), object);
    for namespace in file.vhosts.iter().filter_map(|it| topology.namespace(it)) {
        add("vhosts", to_json(&export::vhost(namespace)));
        for (category, mut object) in
            Export::new(topology, Some(namespace), "").objects(|it| OF_ONE_VHOST.contains(&it))
        {
            if object["component"] != LIMITS_COMPONENT {
                object["vhost"] = (*namespace.spec.name).into();
                add(&category, object);
            }
        }
    }
    if file.has_access || file.objects.keys().any(|it| is_outside(&it.category)) {
        for (category, object) in Export::new(topology, None, "").objects(is_outside) {
            add(&category, object);
        }
    }
    found
}

/// `None` for an object that does not exist. Of a new or removed one, the empty values are left out.
pub(crate) fn differences(old: Option<&Value>, new: Option<&Value>) -> Vec<FieldChange> {
    let is_whole = old.is_none() || new.is_none();
    let [old, new] = [old, new].map(|object| {
        let mut fields = BTreeMap::new();
        object
            .into_iter()
            .for_each(|it| flatten(String::new(), it, &mut fields));
        fields.retain(|name, value| !(UNSHOWN.contains(&&**name) || is_whole && is_empty(value)));
        fields
    });
    let names = BTreeSet::from_iter(old.keys().chain(new.keys()));
    let changed = names
        .into_iter()
        .filter(|name| old.get(*name) != new.get(*name));
    let change = |name: &String| {
        let shown = |value: Option<&Value>| match value {
            Some(hash) if name == "password_hash" && *hash != "" => PASSWORD_MASK.into(),
            value => value.cloned().unwrap_or_default(),
        };
        FieldChange {
            field: name.clone(),
            old: shown(old.get(name)),
            new: shown(new.get(name)),
        }
    };
    changed.map(change).collect()
}

fn is_empty(value: &Value) -> bool {
    *value == false
        || *value == ""
        || value.is_null()
        || value.as_array().is_some_and(Vec::is_empty)
}

/// Tags have no order, and the limit -1 is none.
fn flatten(path: String, value: &Value, fields: &mut BTreeMap<String, Value>) {
    let inner = |name: &str| match &*path {
        "" => name.to_owned(),
        path => format!("{path}.{name}"),
    };
    match value {
        Value::Object(parts) => parts
            .iter()
            .for_each(|(name, part)| flatten(inner(name), part, fields)),
        Value::Array(parts) if parts.iter().any(Value::is_object) => {
            (parts.iter().enumerate())
                .for_each(|(at, part)| flatten(inner(&at.to_string()), part, fields));
        }
        Value::Array(tags) if matches!(&*path, "tags" | "metadata.tags") => {
            let tags = BTreeSet::from_iter(tags.iter().filter_map(Value::as_str));
            fields.insert(path, Value::from_iter(tags));
        }
        limit if path.starts_with("limits.") && *limit == -1 => {}
        value => {
            fields.insert(path, value.clone());
        }
    }
}
