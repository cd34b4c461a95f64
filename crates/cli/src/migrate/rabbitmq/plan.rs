//! Decides which objects of the source are imported, and which queues are moved.

use std::collections::{BTreeMap, BTreeSet};

use api::bridge::{BridgeKind, BridgeRow};
use regex_lite::Regex;
use serde_json::Value;

use super::management::{SampledQueue, SampledQueues};
use crate::migrate::source::MoveName;

/// Identifies a cluster, so it is not imported.
pub(super) const CLUSTER_ID: &str = "internal_cluster_id";

/// Why a queue is neither moved nor declared here. Its owner declares it again.
pub(super) fn reason_to_omit(queue: &SampledQueue) -> Option<&'static str> {
    if queue.exclusive {
        Some("it is exclusive to a connection")
    } else if queue.auto_delete {
        Some("it is auto-delete, so a consumer would delete it")
    } else if queue.name.starts_with("amq.") {
        Some("the source has chosen its name")
    } else if !queue.arguments["x-internal-purpose"].is_null() {
        Some("it belongs to a federation link")
    } else {
        None
    }
}

fn objects<'a>(definitions: &'a mut Value, category: &str) -> Option<&'a mut Vec<Value>> {
    definitions.get_mut(category)?.as_array_mut()
}

fn queue_of(object: &Value, key: &str) -> MoveName {
    let text = |key: &str| object[key].as_str().unwrap_or_default().to_owned();
    MoveName {
        vhost: text("vhost"),
        name: text(key),
    }
}

/// Turns the source's export into the document to import. Returns the names of the bridges that arrive paused.
pub(super) fn adapt(
    definitions: &mut Value,
    queues: &SampledQueues,
    known_bridges: &[BridgeRow],
) -> Vec<String> {
    let is_omitted = |name: MoveName| queues.get(&name).and_then(reason_to_omit).is_some();
    if let Some(defined) = objects(definitions, "queues") {
        defined.retain(|it| !is_omitted(queue_of(it, "name")));
    }
    if let Some(bindings) = objects(definitions, "bindings") {
        bindings.retain(|it| {
            it["destination_type"] != "queue" || !is_omitted(queue_of(it, "destination"))
        });
    }
    if let Some(parameters) = objects(definitions, "global_parameters") {
        parameters.retain(|it| it["name"] != CLUSTER_ID);
    }
    let known = known_bridges.iter();
    let known: BTreeSet<_> = known.map(|it| (it.kind, &*it.vhost, &*it.name)).collect();
    let mut paused = Vec::new();
    let Some(parameters) = objects(definitions, "parameters") else {
        return paused;
    };
    parameters.retain_mut(|parameter| {
        let component = parameter["component"].as_str();
        let Some(kind) = component.and_then(BridgeKind::of_component) else {
            return true;
        };
        let MoveName { vhost, name } = queue_of(parameter, "name");
        if parameter["value"]["migration"].is_object() {
            return false;
        }
        // An operator may have changed or resumed it since an earlier start.
        let is_new = !known.contains(&(kind, &*vhost, &*name));
        if is_new && kind != BridgeKind::FederationUpstreamSet {
            parameter["paused"] = true.into();
            paused.push(format!("{} \"{name}\" in {vhost}", kind.name()));
        }
        is_new
    });
    paused
}

/// The queues that the user certainly may not consume. A pattern that only RabbitMQ understands permits all.
pub(super) fn unreadable<'a>(
    definitions: &Value,
    user: &str,
    queues: impl Iterator<Item = &'a MoveName>,
) -> Vec<&'a MoveName> {
    let permissions = definitions["permissions"].as_array().into_iter().flatten();
    let patterns = permissions
        .filter(|it| it["user"] == user)
        .filter_map(|it| {
            let pattern = it["read"].as_str().filter(|pattern| !pattern.is_empty())?;
            Some((it["vhost"].as_str()?, Regex::new(pattern).ok()))
        });
    let patterns: BTreeMap<_, _> = patterns.collect();
    let may_read = |queue: &MoveName| {
        let pattern = patterns.get(&*queue.vhost);
        pattern.is_some_and(|it| it.as_ref().is_none_or(|it| it.is_match(&queue.name)))
    };
    queues.filter(|queue| !may_read(queue)).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_user_needs_the_read_permission() {
        let permission = |vhost, user, read| json!({"vhost": vhost, "user": user, "read": read});
        let definitions = json!({"permissions": [
            permission("some", "u", "^a"),
            permission("none", "u", ""),
            permission("pcre", "u", "^(?!b)"),
            permission("other", "v", ".*"),
        ]});
        for (vhost, name, may_read) in [
            ("some", "ab", true),
            ("some", "ba", false),
            ("none", "a", false),
            ("pcre", "a", true),
            ("other", "a", false),
        ] {
            let (vhost, name) = (vhost.to_owned(), name.to_owned());
            let queue = MoveName { vhost, name };
            let found = unreadable(&definitions, "u", [&queue].into_iter());
            assert_eq!(found.is_empty(), may_read, "{queue}");
        }
    }
}
