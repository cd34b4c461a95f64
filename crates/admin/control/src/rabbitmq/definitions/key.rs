//! What tells an object of definitions from all others.

use serde_json::{Value, json};

/// The categories whose objects belong to no virtual host.
const OF_THE_CLUSTER: [&str; 5] = [
    "users",
    "vhosts",
    "global_parameters",
    "key_values",
    "omitted_secret_keys",
];

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct DefinedKey {
    pub category: String,
    pub vhost: Option<String>,
    /// For people.
    pub name: String,
    /// The rest of the identity, such as the component of a parameter.
    pub qualifier: String,
}

pub(super) fn is_of_the_cluster(category: &str) -> bool {
    OF_THE_CLUSTER.contains(&category)
}

impl DefinedKey {
    pub fn of(category: &str, object: &Value) -> DefinedKey {
        let text = |key: &str| object[key].as_str().unwrap_or_default().to_owned();
        let (name, qualifier) = match category {
            // A binding cannot change.
            "bindings" | "topic_bindings" => {
                let [source, destination, kind, key] =
                    ["source", "destination", "destination_type", "routing_key"].map(text);
                let arguments = object["arguments"].as_object().filter(|it| !it.is_empty());
                let whole = json!([source, destination, kind, arguments]);
                (
                    format!("{source} → {destination} ({key})"),
                    whole.to_string(),
                )
            }
            "consume_modes" | "forbidden_topics" => (text("group"), text("topic")),
            "key_values" => (text("key"), text("namespace")),
            "parameters" => (text("name"), text("component")),
            "permissions" | "omitted_secret_keys" => (text("user"), String::new()),
            "topic_permissions" => (text("user"), text("exchange")),
            _ => (text("name"), String::new()),
        };
        let vhost = object["vhost"]
            .as_str()
            .filter(|_| !is_of_the_cluster(category));
        DefinedKey {
            category: category.to_owned(),
            vhost: vhost.map(str::to_owned),
            name,
            qualifier,
        }
    }

    /// Of an object that needs no qualifier.
    pub fn named(category: &str, vhost: Option<&str>, name: &str) -> DefinedKey {
        DefinedKey {
            category: category.to_owned(),
            vhost: vhost.map(str::to_owned),
            name: name.to_owned(),
            qualifier: String::new(),
        }
    }
}
