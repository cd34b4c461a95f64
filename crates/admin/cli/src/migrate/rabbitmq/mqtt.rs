//! The persistent sessions of RabbitMQ's MQTT plugin. It has a queue for each QoS, and this broker has one for both.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::plan::{objects, queue_of};
use crate::migrate::mqtt::{SESSION_PREFIX, session_queue};

/// The options of a subscription, among the arguments of its binding. Clients of MQTT 3 have none.
const OPTIONS: &str = "x-mqtt-subscription-opts";
/// Such a queue expires into the will's topic, also if its client has returned to this broker.
pub(super) const WILL_PREFIX: &str = "mqtt-will-";

/// The queue here for a queue of subscriptions with QoS 0. `None` for any other one.
pub(super) fn merged_into(queue: &str) -> Option<String> {
    let client_id = queue.strip_prefix(SESSION_PREFIX)?.strip_suffix("qos0")?;
    Some(session_queue(client_id))
}

/// Gives each session one queue. If it had two, that for QoS 1 keeps its arguments.
pub(super) fn merge_sessions(definitions: &mut Value) {
    if let Some(queues) = objects(definitions, "queues") {
        let defined = BTreeSet::from_iter(queues.iter().map(|it| queue_of(it, "name")));
        queues.retain_mut(|queue| {
            let Some(merged) = queue["name"].as_str().and_then(merged_into) else {
                return true;
            };
            queue["name"] = merged.into();
            !defined.contains(&queue_of(queue, "name"))
        });
    }
    for binding in objects(definitions, "bindings").into_iter().flatten() {
        let merged = binding["destination"].as_str().and_then(merged_into);
        let Some(merged) = merged.filter(|_| binding["destination_type"] == "queue") else {
            continue;
        };
        binding["destination"] = merged.into();
        let mut arguments = binding["arguments"]
            .as_object()
            .cloned()
            .unwrap_or_default();
        (arguments.entry(OPTIONS)).or_insert_with(|| json!({ "qos": 0 }));
        binding["arguments"] = arguments.into();
    }
}
