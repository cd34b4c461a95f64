//! Warnings about arguments and tags that are stored, but do not do what was meant.
//!
//! Applications store arguments and tags of their own, so of the unknown ones only those that resemble a
//! known one are named.

use api::ignored::quoted_key;
use config::spelling::closest;
use declarations::rabbitmq::arguments::{PLACEMENT_TAG, queue_argument_names};
use serde_json::{Map, Value};

use super::policy_keys::ONE_COPY_PER_NODE;

/// More names of an object are not compared with the known ones.
const COMPARED_MAX: usize = 32;
const GROUP_SIZE: &str = "x-quorum-initial-group-size";
const ONLY_IN_POLICIES: [&str; 2] = ["max-delivery-rate", "message-group-by"];
const MATCH: &str = "x-match";
const TAGS: [&str; 5] = [
    "administrator",
    "monitoring",
    "policymaker",
    "management",
    "impersonator",
];

pub fn of_queue(arguments: &Map<String, Value>) -> Vec<String> {
    let names = || arguments.keys().map(String::as_str);
    let is_mirroring = |name: &&str| name.starts_with("x-ha-") || *name == PLACEMENT_TAG;
    let is_policy_key = |name: &&str| ONLY_IN_POLICIES.contains(&name.trim_start_matches("x-"));
    let known = Vec::from_iter(queue_argument_names());
    let mut warnings = misspelt(
        "argument",
        names().filter(|name| !is_mirroring(name) && !is_policy_key(name)),
        &known,
    );
    let mirroring = names().filter(is_mirroring).take(COMPARED_MAX);
    warnings.extend(mirroring.map(|name| warning("argument", name, ONE_COPY_PER_NODE)));
    let policy_keys = names().filter(is_policy_key).take(COMPARED_MAX);
    warnings.extend(policy_keys.map(|name| warning("argument", name, "only a policy can set it")));
    let copies = arguments.get(GROUP_SIZE).and_then(Value::as_u64);
    if copies.is_some_and(|copies| copies > 1) {
        warnings.push(warning("argument", GROUP_SIZE, ONE_COPY_PER_NODE));
    }
    warnings
}

pub fn of_exchange(arguments: &Map<String, Value>) -> Vec<String> {
    let names = arguments.keys().map(String::as_str);
    misspelt("argument", names, &["alternate-exchange"])
}

/// Most arguments of a binding are the names of headers.
pub fn of_binding(arguments: &Map<String, Value>) -> Vec<String> {
    if arguments.contains_key(MATCH) {
        return Vec::new();
    }
    let names = arguments.keys().map(String::as_str);
    misspelt(
        "argument",
        names.filter(|name| name.starts_with(['x', 'X'])),
        &[MATCH],
    )
}

/// Of a user.
pub fn of_tags(tags: &[impl AsRef<str>]) -> Vec<String> {
    misspelt("tag", tags.iter().map(AsRef::as_ref), &TAGS)
}

fn misspelt<'a>(noun: &str, names: impl Iterator<Item = &'a str>, known: &[&str]) -> Vec<String> {
    let unknown = names.filter(|name| !known.contains(name));
    let warnings = unknown.take(COMPARED_MAX).filter_map(|name| {
        let why = format!("did you mean \"{}\"?", closest(name, known)?);
        Some(warning(noun, name, &why))
    });
    warnings.collect()
}

fn warning(noun: &str, name: &str, why: &str) -> String {
    format!("no effect of {noun} {}: {why}", quoted_key(name))
}
