//! The dialects of a server that is set up like RabbitMQ, and the ports that RabbitMQ would open.

use std::path::Path;

use toml::{Table, Value};

use super::foreign::rabbitmq::EnabledPlugins;
use super::foreign::{TranslatedSettings, activemq, rocketmq};
use super::keys::is_set;
use super::plugins::DisabledPlugins;
use super::{ListenerName, ServerConfig};

/// Variables for RabbitMQ's server. Applications on the same machine have others that begin alike.
const SERVER_VARIABLES: [&str; 11] = [
    "RABBITMQ_DEFAULT_USER",
    "RABBITMQ_DEFAULT_PASS",
    "RABBITMQ_DEFAULT_VHOST",
    "RABBITMQ_ERLANG_COOKIE",
    "RABBITMQ_NODENAME",
    "RABBITMQ_NODE_PORT",
    "RABBITMQ_CONFIG_FILE",
    "RABBITMQ_CONFIG_FILES",
    "RABBITMQ_ENABLED_PLUGINS",
    "RABBITMQ_ENABLED_PLUGINS_FILE",
    "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS",
];
/// In a folder like `/etc/rabbitmq`. The image has this folder for the users of all brokers.
const SERVER_FILES: [&str; 6] = [
    "rabbitmq.conf",
    "enabled_plugins",
    "definitions.json",
    "advanced.config",
    "rabbitmq.config",
    "rabbitmq-env.conf",
];
const GUEST: &str = "guest";

/// How RabbitMQ treats the topics and sessions of MQTT.
pub(crate) fn mqtt_dialect() -> [(&'static str, Value); 2] {
    [
        ("mqtt.dots_separate", true.into()),
        ("mqtt.max_session_expiry", 86_400.into()),
    ]
}

/// The first file or variable of RabbitMQ's that sets a server up. `conf` is the key `rabbitmq.file`.
pub(super) fn rabbitmq_source(
    conf: Option<&Path>,
    environment: &[(String, String)],
) -> Option<String> {
    let file = conf.and_then(|path| {
        let parts = std::fs::read_dir(path.join("conf.d")).into_iter().flatten();
        let files = [path.to_owned()].into_iter();
        let files = files.chain(SERVER_FILES.map(|name| path.join(name)));
        let mut files = files.chain(parts.flatten().map(|entry| entry.path()));
        files.find(|file| file.exists() && !file.is_dir())
    });
    let mut set = environment.iter().filter(|(_, value)| !value.is_empty());
    let variable = set.find(|(name, _)| SERVER_VARIABLES.contains(&name.as_str()));
    let file = file.map(|file| file.display().to_string());
    file.or(variable.map(|(name, _)| name.clone()))
}

/// Like [`rabbitmq_source`], for a path that may be that of any broker.
fn source_among_brokers(path: &Path) -> Option<String> {
    let is_rocketmqs = !path.is_dir() && !rocketmq::find(path).is_empty();
    let is_other = is_rocketmqs || activemq::find(path).is_some();
    rabbitmq_source(Some(path), &[]).filter(|_| !is_other)
}

impl ServerConfig {
    /// `amqp.bare_names_like_rabbitmq`, or its default. The key itself stays unset, because the members of a cluster
    /// compare a digest of `[amqp]`.
    pub fn has_rabbitmqs_bare_names(&self) -> bool {
        let chosen = self.amqp.bare_names_like_rabbitmq;
        chosen.unwrap_or(self.rabbitmq.is_in_its_place)
    }

    /// Opens the ports of enabled plugins. Lets those give way that neither a setting names nor the original opens.
    pub(super) fn let_unasked_ports_yield(
        &mut self,
        named: &[ListenerName],
        plugins: &EnabledPlugins,
    ) {
        use ListenerName::{
            Amqp, Management, Metrics, Mqtt, Nameserver, Remoting, Stomp, Stream, WebMqtt, WebStomp,
        };
        let (of_rabbitmq, of_rocketmq) = (
            self.rabbitmq.is_in_its_place,
            self.trust_sources.has_rocketmq,
        );
        if !of_rabbitmq && self.foreign.activemq_file.is_none() {
            return;
        }
        for name in [Stomp, WebStomp, Mqtt, WebMqtt, Stream] {
            if of_rabbitmq && plugins.has(name.as_str()) {
                self.listeners.keep_default(name);
            }
        }
        let implied = [
            (
                Amqp,
                of_rabbitmq && !self.listeners.tls_required.contains(&Amqp),
            ),
            (Management, of_rabbitmq && plugins.has("management")),
            (Metrics, of_rabbitmq && plugins.has("prometheus")),
            (Nameserver, of_rocketmq),
            (Remoting, of_rocketmq),
        ];
        let implied = implied
            .into_iter()
            .filter_map(|(name, is_open)| is_open.then_some(name));
        let asked = Vec::from_iter(named.iter().copied().chain(implied));
        self.warnings
            .extend(self.listeners.let_unasked_ports_yield(&asked));
    }
}

impl TranslatedSettings {
    /// Whether a file, or any in a folder, is one that sets a server up like RabbitMQ.
    pub fn is_of_rabbitmq(path: &Path) -> bool {
        source_among_brokers(path).is_some()
    }

    /// Adds what a server would imply for its dialects and ports, if these settings are from RabbitMQ's files.
    pub fn with_plugins_of(self, path: &Path) -> TranslatedSettings {
        let Some(place) = source_among_brokers(path) else {
            return self;
        };
        let mut all = self.with_rabbitmq_plugins(&Table::new(), &place);
        all.set("amqp.bare_names_like_rabbitmq", true.into(), &place);
        // A printed configuration has no list of plugins.
        let listed = EnabledPlugins::of(Some(path), &[]);
        for name in DisabledPlugins::of(&listed, &[]).listeners {
            all.set(name.spec().key, false.into(), &place);
        }
        if listed.asks_for("prometheus") && all.get("http.metrics_login").is_none() {
            all.set("http.metrics_login", false.into(), &place);
        }
        let needs_tls = all.get("listeners.tls_required").and_then(Value::as_array);
        let is_amqp_off = needs_tls.is_some_and(|names| names.contains(&"amqp".into()));
        let fixed = (!is_amqp_off).then_some(ListenerName::Amqp);
        all.move_default_ports(&place, fixed.as_slice());
        all
    }

    /// Adds what RabbitMQ's plugins for STOMP and MQTT do without any key.
    /// `own` is our configuration above these settings.
    pub(crate) fn with_rabbitmq_plugins(mut self, own: &Table, place: &str) -> TranslatedSettings {
        let mut implied: Vec<(&'static str, Value)> = vec![
            ("listeners.stomp_dialect", "rabbitmq".into()),
            ("stomp.ssl_cert_login", false.into()),
            ("mqtt.ssl_cert_login", false.into()),
        ];
        implied.extend(mqtt_dialect());
        for login in [
            ["stomp.default_user", "stomp.default_password"],
            ["mqtt.default_user", "mqtt.default_password"],
        ] {
            // These say who a client without a login is.
            let keys = [
                login[0],
                "access.anonymous_networks",
                "access.activemq_anonymous",
            ];
            if !keys.iter().any(|key| is_set(own, key)) && !self.refuses_anonymous_login {
                implied.extend(login.map(|key| (key, GUEST.into())));
            }
        }
        for (key, value) in implied {
            if self.get(key).is_none() {
                self.set(key, value, place);
            }
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::{ConfigError, ConfiguredDialect, ServerConfig};

    fn parse(text: &str, environment: &[(&str, &str)]) -> Result<ServerConfig, ConfigError> {
        let environment = environment.iter();
        let environment = environment.map(|(name, value)| (name.to_string(), value.to_string()));
        ServerConfig::parse(Path::new("troika.toml"), text, environment, [])
    }

    fn is_rabbitmqs(text: &str, environment: &[(&str, &str)]) -> bool {
        let listeners = parse(text, environment).unwrap().listeners;
        listeners.stomp_dialect == ConfiguredDialect::Rabbitmq
    }

    #[test]
    fn a_file_of_rabbitmq_chooses_its_dialect_and_an_empty_folder_does_not() {
        for (name, text) in [
            ("rabbitmq.conf", "heartbeat = 30"),
            ("enabled_plugins", "[rabbitmq_stomp]."),
            ("conf.d/10.conf", ""),
        ] {
            let folder = tempfile::tempdir().unwrap();
            fs::create_dir(folder.path().join("conf.d")).unwrap();
            let variables = [("TROIKA__RABBITMQ__FILE", folder.path().to_str().unwrap())];
            assert!(!is_rabbitmqs("", &variables));
            fs::write(folder.path().join(name), text).unwrap();
            assert!(is_rabbitmqs("", &variables), "{name}");
            let explicit = "listeners.stomp_dialect = 'activemq'";
            assert!(!is_rabbitmqs(explicit, &variables));
        }
    }

    #[test]
    fn a_variable_for_the_server_chooses_it_and_one_for_applications_does_not() {
        assert!(is_rabbitmqs("", &[("RABBITMQ_DEFAULT_VHOST", "shop")]));
        assert!(!is_rabbitmqs("", &[("RABBITMQ_DEFAULT_VHOST", "")]));
        assert!(!is_rabbitmqs("", &[("RABBITMQ_URL", "amqp://a")]));
    }

    #[test]
    fn bare_names_are_rabbitmqs_on_a_server_in_its_place_unless_the_key_is_set() {
        let node = [("RABBITMQ_NODENAME", "a")];
        for (text, environment, expected) in [
            ("", &[][..], false),
            ("", &node, true),
            ("amqp.bare_names_like_rabbitmq = true", &[], true),
            ("amqp.bare_names_like_rabbitmq = false", &node, false),
        ] {
            let config = parse(text, environment).unwrap();
            assert_eq!(config.has_rabbitmqs_bare_names(), expected, "{text}");
            let key = config.amqp.bare_names_like_rabbitmq;
            assert_eq!(key.is_none(), text.is_empty(), "the digest would change");
        }
    }

    #[test]
    fn a_client_without_a_login_is_guest_unless_our_settings_name_it() {
        let user = |text| {
            let config = parse(text, &[("RABBITMQ_NODENAME", "a")]).unwrap();
            let password = config.stomp.default_password.map(|it| it.0);
            config.stomp.default_user.zip(password)
        };
        assert_eq!(user(""), Some((GUEST.into(), GUEST.into())));
        assert_eq!(user("access.anonymous_networks = '10.0.0.0/8'"), None);
        let named = "[stomp]\ndefault_user = 'a'\ndefault_password = 'b'";
        assert_eq!(user(named), Some(("a".into(), "b".into())));
    }

    #[test]
    fn mistakes_are_named() {
        for (text, expected) in [
            ("default_user = 'a'", "need each other"),
            ("default_vhost = ''", "must not be empty"),
            ("default_topic_exchange = ''", "1 to 255 bytes"),
            ("max_frame_size = 1", "from 1024"),
            ("login_timeout = 0", "must not be 0"),
        ] {
            let found = parse(&format!("[stomp]\n{text}"), &[]).unwrap_err();
            assert!(found.to_string().contains(expected), "{found}");
        }
    }
}
