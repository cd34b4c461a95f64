//! `[[activemq.network_connectors]]`: the bridges that this broker dials.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::network_uri::{MulticastUri, NetworkPeers, NetworkUri};
use super::virtual_destinations::check_count;
use super::{ActivemqConfig, ConfigError, NAME_MAX, check_pattern, fits_broker_name};
use crate::{BridgesConfig, SecretKey};

const KEY: &str = "activemq.network_connectors";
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
        self.name.as_deref().unwrap_or("NC")
    }

    /// The error is the end of a sentence about the connector.
    fn check(&self, bridges: &BridgesConfig) -> Result<(), String> {
        let uri: NetworkUri = self
            .uri
            .parse()
            .map_err(|why| format!("has an invalid uri: {why}"))?;
        if matches!(uri.peers, NetworkPeers::Multicast(_)) && bridges.allow.is_none() {
            return Err("needs bridges.allow in troika.toml: any host can announce itself by multicast, and would get \
                        the password and the messages".into());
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

pub(crate) fn check(config: &ActivemqConfig, bridges: &BridgesConfig) -> Result<(), ConfigError> {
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
    for connector in connectors {
        let name = connector.name();
        let fits = |c: char| fits_broker_name(c) || matches!(c, ' ' | '>');
        let checked = if !(1..=64).contains(&name.len()) || !name.chars().all(fits) {
            Err(
                "needs a name of 1 to 64 ASCII letters, digits, blanks or signs of . _ - : >"
                    .into(),
            )
        } else if !names.insert(name) {
            Err("has the name of another one".into())
        } else {
            connector.check(bridges)
        };
        checked
            .map_err(|why| ConfigError::Value(format!("{KEY}: the connector {name:?} {why}")))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::ServerConfig;

    const STATIC: &str = "[[activemq.network_connectors]]\nuri = 'static:(tcp://a:1)'\n";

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
        for (text, expected) in [
            (multicast.to_owned(), "needs bridges.allow"),
            ("[[activemq.network_connectors]]".into(), "invalid uri"),
            (STATIC.repeat(2), "\"NC\" has the name of another"),
            (format!("{STATIC}name = ''"), "needs a name"),
            (format!("{STATIC}network_ttl = -2"), "network_ttl from -1"),
            (format!("{STATIC}prefetch_size = 0"), "prefetch_size from 1"),
            (format!("{STATIC}password = 'sesame'"), "no user_name"),
            (format!("{STATIC}pasword = 'sesame'"), "pasword"),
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
