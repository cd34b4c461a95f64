//! The parts of a document that an import does not use. Each function returns reasons for a note.

use std::collections::HashMap;

use api::ignored::{quoted_key, unknown_keys};
use api::rabbitmq::PolicyRule;
use broker::topology::Topology;
use declarations::predeclared::is_reserved_name;
use serde_json::{Map, Value};

use super::plan::CATEGORIES;
use super::rocketmq;
use crate::rabbitmq::parameters::OPERATOR_POLICY_COMPONENT;
use crate::rabbitmq::without_effect;

/// What an export says about itself, and about its virtual host.
const DESCRIPTIONS: &str = "rabbit_version rabbitmq_version product_name product_version \
    rabbitmq_definition_format explanation original_cluster_name original_vhost_name description \
    limits metadata activemq_authorization";
const METADATA: &str = "description tags default_queue_type protected_from_deletion";

fn words(text: &str) -> Vec<&str> {
    text.split(' ').collect()
}

pub(super) fn of_document(document: &Map<String, Value>) -> Option<String> {
    let mut known: Vec<&str> = CATEGORIES.iter().map(|category| category.name).collect();
    known.extend(words(DESCRIPTIONS));
    known.extend(rocketmq::DESCRIPTIONS);
    let tables = rocketmq::TABLES.iter().chain(&rocketmq::UNUSED_TABLES);
    known.extend(tables.map(|(table, _)| *table));
    unknown_keys(document.keys(), &known)
}

/// `known` has the keys of the category.
pub(super) fn of_object(category: &str, known: &str, object: &Value) -> Vec<String> {
    let unknown = |part: &Value, known: &[&str]| unknown_keys(part.as_object()?.keys(), known);
    let inside = |key: &str, known: &[&str]| {
        unknown(&object[key], known).map(|text| format!("in {key}: {text}"))
    };
    let mut reasons = Vec::from_iter(unknown(object, &words(known)));
    let arguments = object["arguments"].as_object();
    match (category, arguments) {
        ("users", _) => reasons.extend(inside("limits", &crate::rabbitmq::limits::OF_USER)),
        ("vhosts", _) => reasons.extend(inside("metadata", &words(METADATA))),
        ("parameters", _) if object["component"] == OPERATOR_POLICY_COMPONENT => {
            reasons.extend(inside("value", &PolicyRule::KEYS));
        }
        ("queues", Some(arguments)) => {
            reasons.extend(without_effect::of_queue(arguments));
        }
        ("exchanges", Some(arguments)) => {
            reasons.extend(without_effect::of_exchange(arguments));
        }
        ("bindings", Some(arguments)) => reasons.extend(without_effect::of_binding(arguments)),
        _ => {}
    }
    reasons
}

/// Whether RabbitMQ reads a key of the object that is unknown here.
pub(super) fn has_key_of_rabbitmq(category: &str, object: &Value) -> bool {
    let has_old_tag = object["tags"].is_null() && !object["administrator"].is_null();
    category == "users" && (has_old_tag || object["permissions"].is_object())
}

/// Whether an object names a virtual host, user, queue or exchange that does not exist. RabbitMQ cannot create it
/// either, but has exchanges of its own.
pub(super) fn is_dangling(category: &str, object: &Value, topology: &Topology) -> bool {
    let text = |key: &str| object[key].as_str();
    let Some(vhost) = text("vhost") else {
        return false;
    };
    let Some(namespace) = topology.namespace(vhost) else {
        return true;
    };
    let scope = topology.scope(namespace.id);
    let lacks_exchange = |name: &str| !is_reserved_name(name) && scope.address(name).is_none();
    match category {
        "permissions" | "topic_permissions" => {
            text("user").is_some_and(|name| topology.user(name).is_none())
        }
        "bindings" => {
            let lacks_destination = |name: &str| match text("destination_type") {
                Some("queue") => scope.queue(name).is_none(),
                _ => lacks_exchange(name),
            };
            text("source").is_some_and(lacks_exchange)
                || text("destination").is_some_and(lacks_destination)
        }
        _ => false,
    }
}

/// For an import into `vhost`.
pub(super) fn other_vhost(object: &Value, vhost: &str) -> Option<String> {
    let named = object["vhost"].as_str().filter(|named| *named != vhost)?;
    let [named, vhost] = [named, vhost].map(quoted_key);
    Some(format!(
        "no effect of vhost {named}: the import is into {vhost}"
    ))
}

/// Finds the objects of a category that replace an earlier one of the document.
#[derive(Default)]
pub(super) struct EarlierObjects<'a>(HashMap<[Option<&'a str>; 9], &'a Value>);

impl<'a> EarlierObjects<'a> {
    /// `vhost` is that of the import.
    pub fn add(
        &mut self,
        category: &str,
        object: &'a Value,
        vhost: Option<&'a str>,
    ) -> Option<String> {
        // These are never replaced.
        if matches!(
            category,
            "exchanges" | "queues" | "bindings" | "topics" | "topic_bindings"
        ) {
            return None;
        }
        let mut identity = [
            "vhost",
            "name",
            "user",
            "exchange",
            "component",
            "group",
            "topic",
            "namespace",
            "key",
        ]
        .map(|key| object[key].as_str());
        identity[0] = vhost.or(identity[0]);
        let earlier = self.0.insert(identity, object)?;
        (earlier != object)
            .then(|| "it is defined more than once, and replaces the earlier values".to_owned())
    }
}
