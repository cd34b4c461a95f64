//! `enabled_plugins`. The functions of RabbitMQ's own plugins are built in, and [`crate::plugins`] stops those that the
//! list lacks.

use std::path::{Path, PathBuf};

use notations::erlang::{self, ErlangTerm};

use crate::foreign::regular_file::read_regular;
use crate::foreign::{KeyOutcome, TranslatedSettings};

const VARIABLE: &str = "RABBITMQ_ENABLED_PLUGINS";

/// Without `rabbitmq_`. Troika has their functions, or they only show something to operators, or do nothing without
/// keys of their own.
const NEEDLESS: &str = "amqp1_0 amqp_client auth_backend_cache auth_backend_http auth_backend_internal_loopback \
    auth_backend_ldap auth_backend_oauth2 auth_mechanism_ssl aws consistent_hash_exchange delayed_message_exchange \
    event_exchange exchange_federation federation federation_common federation_management federation_prometheus \
    jms_topic_exchange management management_agent management_visualiser message_deduplication mqtt \
    peer_discovery_aws peer_discovery_common peer_discovery_consul peer_discovery_etcd peer_discovery_k8s prometheus \
    queue_federation random_exchange recent_history_exchange shovel shovel_management shovel_prometheus stomp stream \
    stream_common stream_management top tracing trust_store web_dispatch web_mqtt web_mqtt_examples web_stomp \
    web_stomp_examples stomp_examples management_themes";
/// Old lists also name the libraries that plugins need.
const LIBRARIES: &str =
    "accept amqp10_client amqp10_common cowboy cowlib mochiweb oauth2_client sockjs webmachine";
/// Plugins that RabbitMQ 3.12 has replaced by interceptors, with our setting.
const INTERCEPTORS: [(&str, &str); 2] = [
    ("message_timestamp", "interceptors.timestamp"),
    ("routing_node_stamp", "interceptors.routing_node"),
];

/// There are none if no list can be read.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct EnabledPlugins {
    place: String,
    pub names: Vec<String>,
}

impl EnabledPlugins {
    /// `conf` is the key `rabbitmq.file`.
    pub fn of(conf: Option<&Path>, environment: &[(String, String)]) -> EnabledPlugins {
        let variable = |wanted: &str| {
            let mut set = environment.iter().filter(|(_, value)| !value.is_empty());
            set.find(|(name, _)| name == wanted).map(|(_, value)| value)
        };
        let folder = conf.and_then(|it| if it.is_dir() { Some(it) } else { it.parent() });
        let file = variable("RABBITMQ_ENABLED_PLUGINS_FILE").map(PathBuf::from);
        let file = file.or(folder.map(|folder| folder.join("enabled_plugins")));
        let listed = variable(VARIABLE).map(|text| EnabledPlugins::in_text(VARIABLE.into(), text));
        listed
            .or_else(|| EnabledPlugins::in_file(&file?))
            .unwrap_or_default()
    }

    /// `None` if the file is not readable.
    pub fn in_file(file: &Path) -> Option<EnabledPlugins> {
        let text = crate::text_file::decode(&read_regular(file).ok()?).ok()?;
        Some(EnabledPlugins::in_text(file.display().to_string(), &text))
    }

    /// The text is a list in Erlang's syntax, or has names between commas.
    fn in_text(place: String, text: &str) -> EnabledPlugins {
        let term = erlang::parse(text).ok().flatten();
        let names: Vec<String> = match term.as_ref().and_then(ErlangTerm::items) {
            Some(items) => items.iter().filter_map(ErlangTerm::scalar).collect(),
            None => (text.split(|c: char| !c.is_alphanumeric() && c != '_'))
                .filter(|word| word.starts_with("rabbitmq_"))
                .map(String::from)
                .collect(),
        };
        EnabledPlugins { place, names }
    }

    pub fn is_listed(&self) -> bool {
        !self.place.is_empty()
    }

    /// `None` if there is no list, or a variable has it.
    pub fn file(&self) -> Option<&Path> {
        (self.is_listed() && self.place != VARIABLE).then(|| Path::new(&self.place))
    }

    /// Whether RabbitMQ runs a plugin. `name` may lack `rabbitmq_`.
    pub fn has(&self, name: &str) -> bool {
        self.names.iter().any(|it| is_needed_by(name, it))
    }

    /// A list that `rabbitmq-plugins` has made from all built-in plugins asks for none of them. Only such a list names
    /// the library of federation.
    pub(crate) fn asks_for(&self, name: &str) -> bool {
        self.has(name) && !self.has("federation_common")
    }

    /// Adds the settings that plugins stand for, and reports the plugins that Troika lacks.
    pub(super) fn add_to(&self, found: &mut TranslatedSettings) {
        for name in &self.names {
            let is_in = |list: &str| list.split_whitespace().any(|it| it == short(name));
            let outcome = match INTERCEPTORS.iter().find(|(theirs, _)| *theirs == short(name)) {
                Some((_, ours)) => {
                    if found.get(ours).is_none() {
                        found.set(ours, "add".into(), &self.place);
                    }
                    KeyOutcome::Taken((*ours).into())
                }
                None if is_in(NEEDLESS) || is_in(LIBRARIES) => continue,
                None if short(name) == "sharding" && !self.asks_for(name) => continue,
                None if short(name) == "sharding" => KeyOutcome::Changed(
                    "a policy's shards-per-node gives a cluster one set of shards, not one for each node".into(),
                ),
                None => KeyOutcome::Omitted("Troika loads no plugins, and lacks this one's functions".into()),
            };
            found.note(&self.place, name, outcome);
        }
    }
}

/// Whether RabbitMQ starts `plugin` for `enabled`, which may be the same. The names may lack `rabbitmq_`.
///
/// Federation has one switch here, so RabbitMQ's plugins for its two kinds need it.
pub fn is_needed_by(plugin: &str, enabled: &str) -> bool {
    let (plugin, enabled) = (short(plugin), short(enabled).trim_end_matches("_examples"));
    let is_managed = plugin == "management" && enabled.ends_with("_management");
    let needed = enabled
        .strip_prefix("web_")
        .or(enabled.ends_with("_federation").then_some("federation"))
        .or(enabled.strip_suffix("_management"))
        .or(enabled.strip_suffix("_prometheus"));
    enabled == plugin || needed == Some(plugin) || is_managed
}

fn short(name: &str) -> &str {
    name.strip_prefix("rabbitmq_").unwrap_or(name)
}
