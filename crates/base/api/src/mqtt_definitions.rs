//! The persistent sessions in the definitions of RabbitMQ's MQTT plugin. It has a queue for each QoS, and this broker
//! has one for both.

use std::collections::BTreeSet;

use serde_json::{Value, json};

/// The options of a subscription, among the arguments of its binding. Clients of MQTT 3 have none.
const OPTIONS: &str = "x-mqtt-subscription-opts";

/// The queue here for a queue of subscriptions with QoS 0. `None` for any other one.
pub fn merged_into(queue: &str) -> Option<String> {
    let stem = queue.strip_suffix("qos0")?;
    (stem.starts_with("mqtt-subscription-")).then(|| format!("{stem}qos1"))
}

/// Whether [`merge_sessions`] changes this queue or binding.
pub fn is_merged(object: &Value) -> bool {
    let mut names = ["name", "destination"].into_iter();
    names.any(|key| object[key].as_str().and_then(merged_into).is_some())
}

/// Gives each session one queue. If it had two, that for QoS 1 keeps its arguments.
pub fn merge_sessions(definitions: &mut Value) {
    if let Some(queues) = objects(definitions, "queues") {
        let name_of = |queue: &Value| (queue["vhost"].to_string(), queue["name"].to_string());
        let defined = BTreeSet::from_iter(queues.iter().map(name_of));
        queues.retain_mut(|queue| {
            let Some(merged) = queue["name"].as_str().and_then(merged_into) else {
                return true;
            };
            queue["name"] = merged.into();
            !defined.contains(&name_of(queue))
        });
    }
    for binding in objects(definitions, "bindings").into_iter().flatten() {
        let merged = binding["destination"].as_str().and_then(merged_into);
        let Some(merged) = merged.filter(|_| binding["destination_type"] == "queue") else {
            continue;
        };
        binding["destination"] = merged.into();
        let arguments = binding["arguments"].as_object();
        let mut arguments = arguments.cloned().unwrap_or_default();
        (arguments.entry(OPTIONS)).or_insert_with(|| json!({ "qos": 0 }));
        binding["arguments"] = arguments.into();
    }
}

fn objects<'a>(definitions: &'a mut Value, category: &str) -> Option<&'a mut Vec<Value>> {
    definitions.get_mut(category)?.as_array_mut()
}
