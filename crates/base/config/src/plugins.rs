//! Which of RabbitMQ's plugins do not serve.
//!
//! Two lists decide. `enabled_plugins` belongs to the settings: a plugin that it lacks is disabled. The data directory
//! has the plugins that `rabbitmq-plugins` has disabled. A server reads both at its start, and when that command asks.
//! A reload reads them for the backends that it opens.
//!
//! Caveat: only plugins with a port, bridges or a backend for logins can stop. The others are part of the broker.

use std::path::Path;
use std::{fs, io};

pub use crate::foreign::rabbitmq::plugins::{EnabledPlugins, is_needed_by};
use crate::logins::{BackendKind, ChainStep, LoginsConfig};
use crate::{ConfigError, ListenerName, ServerConfig};

/// In the data directory, with a line for each plugin.
pub const DISABLED_FILE: &str = "disabled_plugins";
pub const SHOVEL: &str = "rabbitmq_shovel";
pub const FEDERATION: &str = "rabbitmq_federation";
const BACKENDS: [(BackendKind, &str); 3] = [
    (BackendKind::Http, "rabbitmq_auth_backend_http"),
    (BackendKind::Ldap, "rabbitmq_auth_backend_ldap"),
    (BackendKind::Oauth, "rabbitmq_auth_backend_oauth2"),
];
/// While a plugin has closed one of these, a port that detects protocols refuses its protocol, too.
pub const PROTOCOL_LISTENERS: [ListenerName; 2] = [ListenerName::Mqtt, ListenerName::Stomp];

/// ActiveMQ's ports for WebSocket serve both STOMP and MQTT, and its API can do what the management API can.
const STOPPABLE: [(&str, &[ListenerName]); 9] = {
    use ListenerName::{
        ActivemqApi, Management, ManagementTls, Metrics, MetricsTls, Mqtt, Mqtts, Stomp, StompWs,
        StompWss, Stomps, Stream, Streams, WebMqtt, WebMqttTls, WebStomp, WebStompTls,
    };
    [
        (
            "rabbitmq_management",
            &[Management, ManagementTls, ActivemqApi],
        ),
        ("rabbitmq_prometheus", &[Metrics, MetricsTls]),
        ("rabbitmq_stomp", &[Stomp, Stomps]),
        (
            "rabbitmq_web_stomp",
            &[WebStomp, WebStompTls, StompWs, StompWss],
        ),
        ("rabbitmq_mqtt", &[Mqtt, Mqtts]),
        (
            "rabbitmq_web_mqtt",
            &[WebMqtt, WebMqttTls, StompWs, StompWss],
        ),
        ("rabbitmq_stream", &[Stream, Streams]),
        (SHOVEL, &[]),
        (FEDERATION, &[]),
    ]
};

/// The plugins that need one of those.
const DEPENDANTS: [&str; 9] = [
    "rabbitmq_exchange_federation",
    "rabbitmq_federation_management",
    "rabbitmq_federation_prometheus",
    "rabbitmq_queue_federation",
    "rabbitmq_shovel_management",
    "rabbitmq_shovel_prometheus",
    "rabbitmq_stream_management",
    "rabbitmq_web_mqtt",
    "rabbitmq_web_stomp",
];

/// The `enabled_plugins` of a server in place of RabbitMQ.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct PluginList {
    /// As it was at the start.
    pub listed: EnabledPlugins,
    /// Troika's own settings name these ports, so the list does not close them.
    pub own_ports: Vec<ListenerName>,
    /// The same for backends.
    pub own_backends: Vec<BackendKind>,
}

/// The plugins that do not serve, and the listeners that are closed for that reason.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct DisabledPlugins {
    pub names: Vec<&'static str>,
    pub listeners: Vec<ListenerName>,
}

impl DisabledPlugins {
    /// `commanded` has the lines of [`DISABLED_FILE`].
    pub fn of(listed: &EnabledPlugins, commanded: &[String]) -> DisabledPlugins {
        DisabledPlugins::beside(listed, commanded, &[], &[])
    }

    /// See [`PluginList`] for what Troika's own settings name.
    fn beside(
        listed: &EnabledPlugins,
        commanded: &[String],
        own_ports: &[ListenerName],
        own_backends: &[BackendKind],
    ) -> DisabledPlugins {
        let mut disabled = DisabledPlugins::default();
        for (plugin, listeners) in STOPPABLE {
            let is_named =
                |it: &&str| is_exclusive(commanded) && !commanded.iter().any(|line| line == it);
            let mut named = DEPENDANTS.into_iter().filter(is_named);
            let is_commanded = commanded.iter().any(|it| is_needed_by(it, plugin))
                && !named.any(|it| is_needed_by(plugin, it));
            if is_commanded || (listed.is_listed() && !listed.has(plugin)) {
                let closed = listeners
                    .iter()
                    .filter(|it| is_commanded || !own_ports.contains(it));
                disabled.listeners.extend(closed);
                disabled.names.push(plugin);
            }
        }
        for (kind, plugin) in BACKENDS {
            let is_lacking = listed.is_listed() && !listed.has(plugin);
            if commanded.iter().any(|it| it == plugin)
                || (is_lacking && !own_backends.contains(&kind))
            {
                disabled.names.push(plugin);
            }
        }
        disabled
    }

    /// The disabled plugins that a chain of these settings needs.
    pub fn backends_of(&self, logins: &LoginsConfig) -> Vec<&'static str> {
        let used = BACKENDS.into_iter().filter(|(kind, _)| logins.uses(*kind));
        Vec::from_iter(used.map(|(_, plugin)| plugin).filter(|it| self.has(it)))
    }

    /// These settings without the steps that need a disabled plugin. As in RabbitMQ, each chain must keep a step.
    pub fn remaining(&self, logins: &LoginsConfig) -> Result<LoginsConfig, String> {
        let (lacking, mut remaining) = (self.backends_of(logins), logins.clone());
        if lacking.is_empty() {
            return Ok(remaining);
        }
        let needs = |step: &ChainStep, (kind, plugin)| step.has(kind) && self.has(plugin);
        (remaining.backends, remaining.api_backends) = (logins.chain(), logins.api_chain());
        for steps in [&mut remaining.backends, &mut remaining.api_backends] {
            steps.retain(|step| !BACKENDS.into_iter().any(|it| needs(step, it)));
            if steps.is_empty() {
                return Err(format!(
                    "all backends for logins are disabled; run `rabbitmq-plugins enable {}`",
                    lacking.join(" ")
                ));
            }
        }
        Ok(remaining)
    }

    pub fn has(&self, plugin: &str) -> bool {
        self.names.contains(&plugin)
    }
}

/// Whether [`DISABLED_FILE`] is from `set`, or from a tool that disables all that it does not name. Only these disable
/// the library of federation. The operator has then named the other plugins, so those that they need keep running.
pub fn is_exclusive(commanded: &[String]) -> bool {
    commanded
        .iter()
        .any(|it| it == "rabbitmq_federation_common")
}

/// Whether a plugin stops when it is disabled.
pub fn can_stop(plugin: &str) -> bool {
    STOPPABLE.iter().any(|(name, _)| *name == plugin) || BACKENDS.iter().any(|it| it.1 == plugin)
}

/// The lines of [`DISABLED_FILE`].
pub fn read_disabled(data_dir: &Path) -> Result<Vec<String>, ConfigError> {
    let path = data_dir.join(DISABLED_FILE);
    match fs::read_to_string(&path) {
        Ok(text) => Ok(text.split_whitespace().map(String::from).collect()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(source) => Err(ConfigError::Unreadable { path, source }),
    }
}

impl ServerConfig {
    /// Reads both lists. If `enabled_plugins` has become unreadable, it counts as it was at the start.
    pub fn disabled_plugins(&self) -> Result<DisabledPlugins, ConfigError> {
        let commanded = read_disabled(&self.data_dir.0)?;
        let list = &self.foreign.plugin_list;
        let now = list.listed.file().and_then(EnabledPlugins::in_file);
        Ok(DisabledPlugins::beside(
            now.as_ref().unwrap_or(&list.listed),
            &commanded,
            &list.own_ports,
            &list.own_backends,
        ))
    }

    /// Whether the operator has asked for metrics with names and without a login at this listener.
    pub fn is_open_exporter(&self, name: ListenerName) -> bool {
        let is_asked = if name == ListenerName::RocketmqMetrics {
            let mut places = self.foreign.places.iter();
            places.any(|(key, _)| *key == name.spec().key)
        } else {
            self.foreign.plugin_list.listed.asks_for("prometheus")
        };
        self.http
            .metrics_login
            .map_or(is_asked, |needs_login| !needs_login)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The open ports of plugins.
    fn served(settings: &str, listed: Option<&str>, commanded: &str) -> String {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        fs::write(dir.join("rabbitmq.conf"), "").unwrap();
        fs::write(dir.join(DISABLED_FILE), commanded).unwrap();
        if let Some(listed) = listed {
            fs::write(dir.join("enabled_plugins"), listed).unwrap();
        }
        let text = format!("data_dir = {dir:?}\nrabbitmq.file = {dir:?}\n{settings}");
        let config = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap();
        let closed = config.disabled_plugins().unwrap().listeners;
        let of_plugin = |name: &ListenerName| STOPPABLE.iter().any(|(_, all)| all.contains(name));
        let open = config.listeners.open().map(|(name, _)| name);
        let open = open.filter(|name| of_plugin(name) && !closed.contains(name));
        Vec::from_iter(open.map(ListenerName::as_str)).join(" ")
    }

    #[test]
    fn either_list_closes_the_ports_of_a_plugin() {
        let all = "management metrics activemq_api stomp stomp_ws web_stomp mqtt web_mqtt stream";
        assert_eq!(
            served("", None, "rabbitmq_sharding\nrabbitmq_management_agent\n"),
            all
        );
        assert_eq!(
            served("", None, "rabbitmq_mqtt\nrabbitmq_management\n"),
            "metrics stomp web_stomp stream"
        );
        let of_set = "rabbitmq_federation_common rabbitmq_mqtt rabbitmq_stomp rabbitmq_web_stomp";
        assert_eq!(
            served("", None, of_set),
            "management metrics activemq_api mqtt web_mqtt stream"
        );
        assert_eq!(served("", Some("[]."), ""), "");
        assert_eq!(
            served("", Some("[rabbitmq_web_mqtt]."), ""),
            "mqtt web_mqtt"
        );
        assert_eq!(served("", Some("[rabbitmq_mqtt]."), "rabbitmq_mqtt"), "");
    }

    #[test]
    fn only_a_command_closes_a_port_of_our_own_settings() {
        assert_eq!(served("listeners.mqtt = 1884", Some("[]."), ""), "mqtt");
        assert_eq!(
            served("listeners.mqtt = 1884", Some("[]."), "rabbitmq_mqtt"),
            ""
        );
    }

    #[test]
    fn the_plugin_for_one_kind_of_federation_keeps_it_running() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("enabled_plugins");
        let swept = "rabbitmq_federation rabbitmq_federation_common rabbitmq_federation_management \
            rabbitmq_federation_prometheus rabbitmq_queue_federation";
        for (listed, commanded, is_disabled) in [
            ("rabbitmq_exchange_federation", "", false),
            ("rabbitmq_queue_federation", "", false),
            ("rabbitmq_queue_federation", FEDERATION, true),
            ("rabbitmq_exchange_federation", swept, false),
            ("rabbitmq_consistent_hash_exchange", "", true),
        ] {
            fs::write(&file, format!("[{listed}].")).unwrap();
            let lines = Vec::from_iter(commanded.split_whitespace().map(String::from));
            let disabled = DisabledPlugins::of(&EnabledPlugins::in_file(&file).unwrap(), &lines);
            assert_eq!(
                disabled.has(FEDERATION),
                is_disabled,
                "{listed} {commanded}"
            );
        }
    }

    #[test]
    fn a_reload_may_add_a_backend_that_the_list_lacks() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        fs::write(dir.join("rabbitmq.conf"), "").unwrap();
        fs::write(dir.join("enabled_plugins"), "[].").unwrap();
        let [old, new] = ["", "logins.http.url = 'http://127.0.0.1:1/auth'"].map(|own| {
            let text = format!("data_dir = {dir:?}\nrabbitmq.file = {dir:?}\n{own}");
            ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap()
        });
        for config in [old.with_changeable(&new), old.with_own_changeable(&new)] {
            let remaining = config.disabled_plugins().unwrap().remaining(&config.logins);
            assert!(remaining.unwrap().uses(BackendKind::Http));
        }
    }

    #[test]
    fn the_steps_of_a_disabled_backend_are_skipped() {
        const BOTH: &str = "auth_backends.1.authn = internal\nauth_backends.1.authz = http\nauth_backends.2 = internal";
        const OWN: &str = "logins.http.url = 'http://127.0.0.1:1/auth'";
        const PLUGIN: &str = "rabbitmq_auth_backend_http";
        for (own, conf, listed, commanded, expected) in [
            ("", BOTH, PLUGIN, "", Some("internal+http internal")),
            ("", BOTH, "", "", Some("internal")),
            ("", BOTH, PLUGIN, PLUGIN, Some("internal")),
            ("", "auth_backends.1 = http", "", "", None),
            (OWN, "", "", "", Some("internal http")),
            (OWN, "", "", PLUGIN, Some("internal")),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let dir = dir.path();
            fs::write(dir.join("rabbitmq.conf"), conf).unwrap();
            fs::write(dir.join("enabled_plugins"), format!("[{listed}].")).unwrap();
            fs::write(dir.join(DISABLED_FILE), commanded).unwrap();
            let text = format!("data_dir = {dir:?}\nrabbitmq.file = {dir:?}\n{own}");
            let config = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap();
            let remaining = config.disabled_plugins().unwrap().remaining(&config.logins);
            let steps =
                remaining.map(|it| Vec::from_iter(it.chain().iter().map(ToString::to_string)));
            assert_eq!(
                steps.ok().map(|it| it.join(" ")).as_deref(),
                expected,
                "{own} {conf}"
            );
        }
    }

    #[test]
    fn an_exporter_is_open_only_if_the_operator_asks_for_it() {
        const PLUGIN: &str = "[rabbitmq_prometheus].";
        for (own, name, text, expected) in [
            ("", "enabled_plugins", "[rabbitmq_mqtt].", [false; 2]),
            ("", "enabled_plugins", PLUGIN, [true, false]),
            (
                "",
                "enabled_plugins",
                "[rabbitmq_federation_common,rabbitmq_prometheus].",
                [false; 2],
            ),
            (
                "http.metrics_login = true",
                "enabled_plugins",
                PLUGIN,
                [false; 2],
            ),
            ("http.metrics_login = false", "rabbitmq.conf", "", [true; 2]),
            (
                "",
                "rabbitmq.conf",
                "prometheus.authentication.enabled = false",
                [true; 2],
            ),
            ("", "broker.conf", "metricsExporterType=PROM", [false, true]),
            (
                "listeners.rocketmq_metrics = 5557",
                "broker.conf",
                "deleteWhen=04",
                [false; 2],
            ),
        ] {
            let dir = tempfile::tempdir().unwrap();
            let file = dir.path().join(name);
            fs::write(&file, text).unwrap();
            let own = match name {
                "broker.conf" => format!("rocketmq.file = {file:?}\n{own}"),
                _ => format!("rabbitmq.file = {:?}\n{own}", dir.path()),
            };
            let config = ServerConfig::parse(Path::new("troika.toml"), &own, [], []).unwrap();
            let listeners = [ListenerName::Metrics, ListenerName::RocketmqMetrics];
            assert_eq!(
                listeners.map(|it| config.is_open_exporter(it)),
                expected,
                "{own} {text}"
            );
        }
    }
}
