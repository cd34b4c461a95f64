//! The parts of a document that an import does not use. Each function returns reasons for a note.

use api::ignored::{quoted_key, unknown_keys};
use api::rabbitmq::PolicyRule;
use config::spelling::closest;
use gateway::amqp::queue_argument_names;
use serde_json::{Map, Value};

use super::plan::CATEGORIES;
use crate::rabbitmq::parameters::OPERATOR_POLICY_COMPONENT;
use crate::rabbitmq::policy_keys::NO_MIRRORS;

/// What an export says about itself, and about its virtual host.
const DESCRIPTIONS: &str = "rabbit_version rabbitmq_version product_name product_version \
    rabbitmq_definition_format explanation original_cluster_name original_vhost_name description \
    limits metadata";
const METADATA: &str = "description tags default_queue_type protected_from_deletion";
/// More arguments of an object are not compared with the known ones.
const COMPARED_MAX: usize = 32;

fn words(text: &str) -> Vec<&str> {
    text.split(' ').collect()
}

pub(super) fn of_document(document: &Map<String, Value>) -> Option<String> {
    let mut known: Vec<&str> = CATEGORIES.iter().map(|category| category.name).collect();
    known.extend(words(DESCRIPTIONS));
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
        ("users", _) => reasons.extend(inside("limits", &["max-connections", "max-channels"])),
        ("vhosts", _) => reasons.extend(inside("metadata", &words(METADATA))),
        ("parameters", _) if object["component"] == OPERATOR_POLICY_COMPONENT => {
            reasons.extend(inside("value", &PolicyRule::KEYS));
        }
        ("queues", Some(arguments)) => {
            reasons.extend(misspelt(arguments, &Vec::from_iter(queue_argument_names())));
        }
        ("exchanges", Some(arguments)) => {
            reasons.extend(misspelt(arguments, &["alternate-exchange"]));
        }
        _ => {}
    }
    reasons
}

/// Applications store arguments of their own, so only those that resemble a known one are named.
fn misspelt(arguments: &Map<String, Value>, known: &[&str]) -> Vec<String> {
    let unknown = arguments.keys().filter(|name| !known.contains(&&***name));
    let reasons = unknown.take(COMPARED_MAX).filter_map(|name| {
        let why = match name.starts_with("x-ha-") {
            true => NO_MIRRORS.to_owned(),
            false => format!("did you mean \"{}\"?", closest(name, known)?),
        };
        Some(format!("no effect of argument {}: {why}", quoted_key(name)))
    });
    reasons.collect()
}
