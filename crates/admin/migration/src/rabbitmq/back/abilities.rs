//! What the old broker's version and plugins can take.

use serde_json::Value;

type Version = (u32, u32);

const NEVER: Version = (u32::MAX, 0);
/// The first version with a key of policies, or with its argument. A key that is not listed is older than 3.8.
const KEYS_SINCE: [(&str, Version); 17] = [
    ("consumer-disconnected-timeout", (4, 3)),
    ("consumer-timeout", (3, 12)),
    ("dead-letter-strategy", (3, 10)),
    ("delayed-retry-max", (4, 3)),
    ("delayed-retry-min", (4, 3)),
    ("delayed-retry-type", (4, 3)),
    ("history", NEVER),
    ("history-bytes", NEVER),
    ("max-age", (3, 9)),
    ("max-delivery-rate", NEVER),
    ("max-publish-bytes-rate", NEVER),
    ("max-publish-rate", NEVER),
    ("max-stored-bytes", NEVER),
    ("message-group-by", NEVER),
    ("stream-filter-size-bytes", (3, 13)),
    ("target-group-size", (3, 13)),
    ("timeline", NEVER),
];

pub(super) struct OldBroker {
    /// `None` for another Troika, which takes everything.
    version: Option<Version>,
    exchange_types: Vec<String>,
    /// The names of the running applications, in one text.
    plugins: String,
}

impl OldBroker {
    /// By the answers of the management API.
    pub fn of(overview: &Value, nodes: &Value) -> OldBroker {
        let mut numbers = overview["rabbitmq_version"]
            .as_str()
            .unwrap_or_default()
            .split('.');
        let [major, minor] =
            [(); 2].map(|()| numbers.next().and_then(|it| it.parse().ok()).unwrap_or(0));
        let types = overview["exchange_types"].as_array().into_iter().flatten();
        OldBroker {
            version: (overview["product_name"] != "Troika").then_some((major, minor)),
            exchange_types: types
                .filter_map(|it| Some(it["name"].as_str()?.to_owned()))
                .collect(),
            plugins: format!(
                "{}{}",
                nodes[0]["enabled_plugins"], nodes[0]["applications"]
            ),
        }
    }

    pub fn is_troika(&self) -> bool {
        self.version.is_none()
    }

    pub fn is_before(&self, version: Version) -> bool {
        self.version.is_some_and(|it| it < version)
    }

    fn lacks_plugin(&self, name: &str) -> bool {
        !self.is_troika() && !self.plugins.contains(name)
    }

    /// For a key of a policy or of limits, or an argument of a queue.
    pub fn lacks_key(&self, key: &str) -> bool {
        let key = key.strip_prefix("x-").unwrap_or(key);
        let since = KEYS_SINCE.iter().find(|(name, _)| *name == key);
        since.is_some_and(|(_, version)| self.is_before(*version))
            || (key.starts_with("ha-") && !self.is_troika() && !self.is_before((4, 0)))
            || (key.starts_with("federation-") && self.lacks_plugin("federation"))
            || (key == "message-deduplication" && self.lacks_plugin("deduplication"))
    }

    /// Why it cannot have this object at all.
    pub fn refusal(&self, category: &str, object: &Value) -> Option<String> {
        let text = |key: &str| object[key].as_str().unwrap_or_default();
        match category {
            "exchanges" if !self.exchange_types.iter().any(|it| it == text("type")) => {
                Some(format!("the old broker lacks the type {}", text("type")))
            }
            "queues" if text("type") == "stream" && self.is_before((3, 9)) => {
                Some("the old broker has no streams".to_owned())
            }
            "queues"
                if object["durable"] == false && !self.is_troika() && !self.is_before((4, 3)) =>
            {
                Some("the old broker has only durable queues".to_owned())
            }
            "policies"
                if self.is_before((3, 12))
                    && !["all", "queues", "exchanges"].contains(&text("apply-to")) =>
            {
                Some(format!(
                    "the old broker cannot apply a policy to {}",
                    text("apply-to")
                ))
            }
            "parameters" => {
                let mut plugins = ["shovel", "federation"].into_iter();
                let plugin = plugins
                    .find(|it| text("component").starts_with(it) && self.lacks_plugin(it))?;
                Some(format!("the old broker lacks the plugin rabbitmq_{plugin}"))
            }
            _ => None,
        }
    }
}
