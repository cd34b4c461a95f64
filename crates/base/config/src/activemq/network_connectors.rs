//! `[[activemq.network_connectors]]`: the bridges that this broker dials.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use toml::{Table, Value};

use super::network_uri::{MulticastUri, NetworkPeers, NetworkUri};
use super::virtual_destinations::check_count;
use super::{ActivemqConfig, ConfigError, NAME_MAX, check_pattern, fits_broker_name};
use crate::SecretKey;
use crate::spelling::closest;
use crate::trust::{Trust, TrustedNetwork};

const KEY: &str = "activemq.network_connectors";
const DEFAULT_NAME: &str = "NC";
const CONNECTORS_MAX: usize = 1_000;
const LISTED_MAX: usize = 256;
const PREFETCH_MAX: i32 = 32_767;

/// The keys have the meaning of ActiveMQ's attributes. An unset one has ActiveMQ's default.
#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct NetworkConnectorConfig {
    pub uri: String,
    pub name: Option<String>,
    pub user_name: Option<String>,
    pub password: Option<SecretKey>,
    /// For the login at the peer, instead of the two above.
    pub remote_user_name: Option<String>,
    pub remote_password: Option<SecretKey>,
    pub duplex: Option<bool>,
    pub dynamic_only: Option<bool>,
    pub static_bridge: Option<bool>,
    pub sync_durable_subs: Option<bool>,
    pub conduit_subscriptions: Option<bool>,
    pub suppress_duplicate_topic_subscriptions: Option<bool>,
    pub bridge_temp_destinations: Option<bool>,
    pub decrease_network_consumer_priority: Option<bool>,
    pub consumer_priority_base: Option<i8>,
    /// The default of the next two. -1 is no limit.
    pub network_ttl: Option<i32>,
    pub message_ttl: Option<i32>,
    pub consumer_ttl: Option<i32>,
    pub prefetch_size: Option<i32>,
    pub advisory_prefetch_size: Option<i32>,
    pub advisory_ack_percentage: Option<i32>,
    /// Each entry is like `queue://orders.>` or `topic://prices`.
    pub dynamically_included_destinations: Vec<String>,
    pub statically_included_destinations: Vec<String>,
    pub excluded_destinations: Vec<String>,
    /// Default: except for static destinations.
    pub replay_when_no_consumers: Option<bool>,
    pub replay_delay: Option<u32>,
}

impl NetworkConnectorConfig {
    pub fn name(&self) -> &str {
        self.name.as_deref().unwrap_or(DEFAULT_NAME)
    }

    /// As in ActiveMQ, a limit of 0 lets nothing cross the bridge.
    fn check_hops(&self) -> Result<(), String> {
        let zero = |key, own: Option<i32>| {
            let key = if own.is_some() { key } else { "network_ttl" };
            (own.or(self.network_ttl) == Some(0)).then_some(key)
        };
        // Static destinations need no news of consumers.
        let of_consumers = zero("consumer_ttl", self.consumer_ttl)
            .filter(|_| self.statically_included_destinations.is_empty());
        match zero("message_ttl", self.message_ttl).or(of_consumers) {
            Some(key) => Err(format!(
                "would forward nothing with a {key} of 0; write 1 for one bridge, or -1 for any number"
            )),
            None => Ok(()),
        }
    }

    /// The error is the end of a sentence about the connector.
    fn check(&self, trust: &Trust) -> Result<(), String> {
        let uri: NetworkUri = self
            .uri
            .parse()
            .map_err(|why| format!("has an invalid uri: {why}"))?;
        let lists_none = trust.admits_bridges && trust.networks.is_empty();
        if matches!(uri.peers, NetworkPeers::Multicast(_)) && lists_none {
            return Err(format!(
                "needs bridges.allow in troika.toml: any host can announce itself by multicast, and would get \
                 the password and the messages; {}",
                trust.remedy(TrustedNetwork::Private)
            ));
        }
        for (key, value, range) in [
            ("network_ttl", self.network_ttl, -1..=i32::MAX),
            ("message_ttl", self.message_ttl, -1..=i32::MAX),
            ("consumer_ttl", self.consumer_ttl, -1..=i32::MAX),
            ("prefetch_size", self.prefetch_size, 1..=PREFETCH_MAX),
            (
                "advisory_prefetch_size",
                self.advisory_prefetch_size,
                0..=PREFETCH_MAX,
            ),
            (
                "advisory_ack_percentage",
                self.advisory_ack_percentage,
                1..=100,
            ),
        ] {
            if value.is_some_and(|value| !range.contains(&value)) {
                return Err(format!(
                    "needs a {key} from {} to {}",
                    range.start(),
                    range.end()
                ));
            }
        }
        self.check_hops()?;
        for (key, user, password) in [
            ("user_name", &self.user_name, &self.password),
            (
                "remote_user_name",
                &self.remote_user_name,
                &self.remote_password,
            ),
        ] {
            if user.is_none() && password.is_some() {
                return Err(format!("has a password, but no {key}"));
            }
            let mut texts = user.iter().chain(password.iter().map(|it| &it.0));
            if texts.any(|text| text.len() > NAME_MAX) {
                return Err(format!(
                    "has a {key} or password of more than {NAME_MAX} bytes"
                ));
            }
        }
        for (key, list) in [
            (
                "dynamically_included_destinations",
                &self.dynamically_included_destinations,
            ),
            (
                "statically_included_destinations",
                &self.statically_included_destinations,
            ),
            ("excluded_destinations", &self.excluded_destinations),
        ] {
            if list.len() > LISTED_MAX {
                return Err(format!("has more than {LISTED_MAX} {key}"));
            }
            for entry in list {
                let Some(("queue" | "topic", pattern)) = entry.split_once("://") else {
                    return Err(format!(
                        "has \"{entry}\" in {key}; write queue://{entry} or topic://{entry}"
                    ));
                };
                check_pattern(key, pattern).map_err(|error| format!("has invalid {error}"))?;
            }
        }
        Ok(())
    }
}

/// `index` is its place in the list, since several connectors can have the default name.
fn mistake(index: usize, name: &str, why: &str) -> ConfigError {
    ConfigError::Value(format!("{KEY}: connector {}, {name:?}, {why}", index + 1))
}

/// Finds unknown keys and values of the wrong type in the whole configuration. The parser would not name the connector.
pub(crate) fn check_keys(settings: &Table) -> Result<(), ConfigError> {
    let Some(listed) = settings
        .get("activemq")
        .and_then(|it| it.get("network_connectors"))
    else {
        return Ok(());
    };
    let no_list = || {
        ConfigError::Value(format!(
            "{KEY} must be written as [[{KEY}]], with two brackets, once for each connector"
        ))
    };
    for (index, connector) in listed.as_array().ok_or_else(no_list)?.iter().enumerate() {
        let name = connector.get("name").and_then(Value::as_str);
        for (key, value) in connector.as_table().ok_or_else(no_list)? {
            check_key(key, value)
                .map_err(|why| mistake(index, name.unwrap_or(DEFAULT_NAME), &why))?;
        }
    }
    Ok(())
}

/// The error is the end of a sentence about the connector, and quotes no value.
fn check_key(key: &str, value: &Value) -> Result<(), String> {
    let fits = |value: &Value| {
        let alone = Table::from_iter([(key.to_owned(), value.clone())]);
        alone.try_into::<NetworkConnectorConfig>().is_ok()
    };
    if fits(value) {
        return Ok(());
    }
    let kinds = [
        (Value::from(true), "true or false"),
        (Value::from(0), "a whole number"),
        (Value::from(""), "a text in quotes"),
        (Value::Array(Vec::new()), "a list of texts in quotes"),
    ];
    match kinds.iter().find(|(example, _)| fits(example)) {
        Some((example, _)) if example.is_integer() && value.is_integer() => {
            Err(format!("has a {key} that is out of range"))
        }
        Some((_, kind)) => Err(format!("needs {kind} for {key}")),
        None => {
            let all = serde_json::json!(NetworkConnectorConfig::default());
            let known = all.as_object().into_iter().flat_map(|it| it.keys());
            let hint =
                closest(&key.to_lowercase(), known).map(|it| format!("; did you mean \"{it}\"?"));
            Err(format!(
                "has the unknown key {key:?}{}",
                hint.unwrap_or_default()
            ))
        }
    }
}

pub(crate) fn check(config: &ActivemqConfig, trust: &Trust) -> Result<(), ConfigError> {
    if let Some(Err(why)) = config
        .discovery_uri
        .as_deref()
        .map(str::parse::<MulticastUri>)
    {
        return Err(ConfigError::Value(format!("activemq.discovery_uri: {why}")));
    }
    let connectors = &config.network_connectors;
    check_count("network_connectors", connectors.len(), CONNECTORS_MAX)?;
    let mut names = BTreeSet::new();
    for (index, connector) in connectors.iter().enumerate() {
        let name = connector.name();
        let fits = |c: char| fits_broker_name(c) || matches!(c, ' ' | '>');
        let checked = if !(1..=64).contains(&name.len()) || !name.chars().all(fits) {
            Err(
                "needs a name of 1 to 64 ASCII letters, digits, blanks or signs of . _ - : >"
                    .into(),
            )
        } else if !names.insert(name) {
            Err("has the name of another one; give each its own name".into())
        } else {
            connector.check(trust)
        };
        checked.map_err(|why| mistake(index, name, &why))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::ServerConfig;

    const STATIC: &str = "[[activemq.network_connectors]]\nuri = 'static:(tcp://a:1)'\n";
    const ALWAYS: &str = "statically_included_destinations = ['queue://a']\n";

    fn parse(text: &str) -> Result<ServerConfig, String> {
        ServerConfig::parse(Path::new("troika.toml"), text, [], []).map_err(|it| it.to_string())
    }

    #[test]
    fn a_connector_survives_the_log_of_a_cluster_and_hides_its_password() {
        let config = parse(&format!("{STATIC}user_name = 'ann'\npassword = 'sesame'")).unwrap();
        let stored = serde_json::to_string(&config.activemq).unwrap();
        assert_eq!(
            serde_json::from_str(&stored).ok().as_ref(),
            Some(&config.activemq)
        );
        let shown = format!("{config:?} {:?}", config.effective_settings());
        assert!(!shown.contains("sesame"), "{shown}");
    }

    #[test]
    fn mistakes_are_named() {
        let multicast = "[[activemq.network_connectors]]\nuri = 'multicast://default'";
        parse(&format!("bridges.allow = '10.0.0.0/8'\n{multicast}")).unwrap();
        parse(&format!("access.trust = 'private'\n{multicast}")).unwrap();
        parse(&format!("{STATIC}{ALWAYS}consumer_ttl = 0")).unwrap();
        for (text, expected) in [
            (multicast.to_owned(), "needs bridges.allow"),
            ("[[activemq.network_connectors]]".into(), "invalid uri"),
            (
                STATIC.repeat(2),
                "connector 2, \"NC\", has the name of another",
            ),
            (format!("{STATIC}name = ''"), "needs a name"),
            (format!("{STATIC}network_ttl = -2"), "network_ttl from -1"),
            (format!("{STATIC}prefetch_size = 0"), "prefetch_size from 1"),
            (format!("{STATIC}password = 'sesame'"), "no user_name"),
            (
                format!("{STATIC}network_ttl = 0"),
                "nothing with a network_ttl of 0",
            ),
            (
                format!("{STATIC}consumer_ttl = 0"),
                "nothing with a consumer_ttl of 0",
            ),
            (
                format!("{STATIC}{ALWAYS}message_ttl = 0"),
                "nothing with a message_ttl of 0",
            ),
            (
                format!("{STATIC}{STATIC}name = 'b'\npasword = 'sesame'"),
                "connector 2, \"b\", has the unknown key \"pasword\"; did you mean \"password\"?",
            ),
            (format!("{STATIC}networkTTL = 2"), "mean \"network_ttl\"?"),
            (
                format!("{STATIC}duplex = 'sesame'"),
                "connector 1, \"NC\", needs true or false for duplex",
            ),
            (
                format!("{STATIC}password = ['sesame']"),
                "a text in quotes for password",
            ),
            (
                format!("{STATIC}replay_delay = -1"),
                "replay_delay that is out of range",
            ),
            ("[activemq.network_connectors]".into(), "with two brackets"),
            (
                format!("{STATIC}excluded_destinations = ['a']"),
                "write queue://a",
            ),
            (
                format!("{STATIC}excluded_destinations = ['queue://a,b']"),
                "one name",
            ),
            (
                "activemq.discovery_uri = 'tcp://a:1'".into(),
                "activemq.discovery_uri",
            ),
        ] {
            let error = parse(&text).unwrap_err();
            assert!(
                error.contains(expected) && !error.contains("sesame"),
                "{text}: {error}"
            );
        }
    }
}
