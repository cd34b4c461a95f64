//! The keys of RabbitMQ's plugins for MQTT.
//!
//! Invariant: none of them stops the start, because releases without MQTT have accepted all. A key that cannot be kept
//! closes the ports that it is about.

use serde::de::DeserializeOwned;

use super::plugin_ports::BIND_OF;
use super::{
    ConfLine, ConfTranslator, GUEST, KeyResult, as_it_is, ignored, is_on, nothing, number, omitted,
    tls,
};
use crate::listeners::check_origins;
use crate::{CertLoginFrom, CertLoginSanType, ListenHost};

const MQTT: &str = "listeners.mqtt";
const MQTTS: &str = "listeners.mqtts";
const WEB: &str = "listeners.web_mqtt";
const WEB_TLS: &str = "listeners.web_mqtt_tls";
const EXPIRY: &str = "mqtt.max_session_expiry";

/// Keys that we have under the same name.
const TEXTS: [&str; 2] = ["mqtt.vhost", "mqtt.exchange"];
const CHOICES: [&str; 5] = [
    "mqtt.sparkplug",
    "mqtt.allow_anonymous",
    "mqtt.disconnect_on_unauthorized",
    "mqtt.ssl_cert_login",
    "mqtt.ignore_colons_in_username",
];
const NUMBERS: [(&str, &str); 8] = [
    (
        "mqtt.max_topic_filters_per_packet",
        "mqtt.max_topic_filters_per_packet",
    ),
    (
        "mqtt.ssl_cert_login_san_index",
        "mqtt.ssl_cert_login_san_index",
    ),
    ("mqtt.login_timeout", "mqtt.login_timeout"),
    ("mqtt.topic_alias_maximum", "mqtt.topic_alias_maximum"),
    ("mqtt.mailbox_soft_limit", "mqtt.max_pending"),
    ("mqtt.max_packet_size_authenticated", "mqtt.max_packet_size"),
    (
        "mqtt.max_packet_size_unauthenticated",
        "mqtt.max_packet_size_unauthenticated",
    ),
    ("mqtt.prefetch", "mqtt.prefetch"),
];

/// The ports that stay closed if this key cannot be kept. None for a key of another plugin.
pub(super) fn ports_of(key: &str) -> &'static [&'static str] {
    match key.split_once('.') {
        Some(("web_mqtt", rest)) if rest.starts_with("ssl") => &[WEB_TLS],
        Some(("web_mqtt", _)) => &[WEB, WEB_TLS],
        Some((
            "mqtt",
            "ssl_cert_client_id_from" | "ssl_cert_login_san_type" | "ssl_cert_login_san_index",
        )) => &[MQTTS, WEB_TLS],
        Some(("mqtt", _)) => &[MQTT, MQTTS, WEB, WEB_TLS],
        _ => &[],
    }
}

impl<'a> ConfTranslator<'a> {
    /// Whether RabbitMQ would serve MQTT, as far as its files say.
    pub(super) fn has_mqtt(&self) -> bool {
        self.around.has_mqtt_plugin || self.has_keys("mqtt.") || self.has_keys("web_mqtt.")
    }

    pub(super) fn take_mqtt(&mut self, line: &ConfLine) -> KeyResult {
        let (key, value) = (&*line.key, &*line.value);
        if let Some(ours) = TEXTS.into_iter().find(|it| *it == key) {
            return self.copy(ours, line);
        }
        if let Some(ours) = CHOICES.into_iter().find(|it| *it == key) {
            return self.set(ours, is_on(value)?, line);
        }
        if let Some((_, ours)) = NUMBERS.into_iter().find(|(theirs, _)| *theirs == key) {
            return match number(value)? {
                // No limit but the number of packet identifiers.
                0 if ours == "mqtt.prefetch" => self.set(ours, i64::from(u16::MAX), line),
                number => self.set_in_range(ours, number, line),
            };
        }
        match Vec::from_iter(key.split('.'))[..] {
            ["mqtt", "default_user" | "default_pass"] => {
                self.set_mqtt_user(["mqtt.default_user", "mqtt.default_pass"], line)
            }
            [
                "mqtt",
                "max_session_expiry_interval_seconds" | "subscription_ttl",
            ] if matches!(value, "infinity" | "undefined") => self.set(EXPIRY, u32::MAX, line),
            ["mqtt", "max_session_expiry_interval_seconds"] => {
                self.set_in_range(EXPIRY, number(value)?, line)
            }
            ["mqtt", "subscription_ttl"] => {
                let seconds = (number(value)? as u64).div_ceil(1000);
                self.set_in_range(EXPIRY, seconds as i64, line)
            }
            ["mqtt", "retained_message_store"] => {
                self.set("mqtt.retain_available", !value.ends_with("_noop"), line)
            }
            [_, "proxy_protocol"] if is_on(value) == Ok(false) => {
                as_it_is("Troika has it off, too")
            }
            ["mqtt", "ssl_cert_client_id_from"] => {
                self.copy_name::<CertLoginFrom>("mqtt.ssl_cert_client_id_from", line)
            }
            ["mqtt", "ssl_cert_login_san_type"]
                if self.value("mqtt.ssl_cert_client_id_from")
                    != Some("subject_alternative_name") =>
            {
                as_it_is("no client id is compared with an alternative name")
            }
            ["mqtt", "ssl_cert_login_san_type"] => {
                self.copy_name::<CertLoginSanType>("mqtt.ssl_cert_login_san_type", line)
            }
            [plugin, "proxy_protocol"] => {
                is_on(value)?;
                let [plain, secure] = listeners_of(plugin);
                self.add("listeners.proxy_protocol", plain, line)?;
                self.add("listeners.proxy_protocol", secure, line)
            }
            [plugin, "max_connections"] => self.take_connections_max(&listeners_of(plugin), line),
            ["mqtt", "listeners", "tcp", ..] => self.take_port_or_omit(MQTT, None, line),
            ["mqtt", "listeners", "ssl", ..] => self.take_port_or_omit(MQTTS, None, line),
            ["web_mqtt", "tcp", "port" | "listener"] => {
                self.take_port_or_omit(WEB, self.value("web_mqtt.tcp.ip"), line)
            }
            ["web_mqtt", "tcp", "ip"] => self.bind_plugin(WEB, value, line),
            ["web_mqtt", "ssl", ref rest @ ..] if !rest.is_empty() => {
                self.take_web_mqtt_tls(rest, line)
            }
            ["web_mqtt", "allow_origins"] => nothing(value, "any page may connect"),
            ["web_mqtt", "allow_origins", _] => {
                let origin = value.trim_matches('"');
                check_origins("it", &[origin.into()]).map_err(|error| error.to_string())?;
                self.add("mqtt.allowed_origins", origin, line)
            }
            _ => Ok(ignored::outcome(key)),
        }
    }

    /// For a key whose values are the variants of `Part`.
    fn copy_name<Part: DeserializeOwned>(
        &mut self,
        ours: &'static str,
        line: &ConfLine,
    ) -> KeyResult {
        match toml::Value::from(line.value.trim_matches('"')).try_into::<Part>() {
            Ok(_) => self.copy(ours, line),
            Err(_) => Err("Troika cannot read this part of a certificate".into()),
        }
    }

    /// `theirs` are the keys of a name and of its password.
    fn set_mqtt_user(&mut self, theirs: [&str; 2], line: &ConfLine) -> KeyResult {
        let [name, password] = theirs.map(|key| self.value(key).unwrap_or(GUEST).trim_matches('"'));
        self.set("mqtt.default_password", password, line)?;
        self.set("mqtt.default_user", name, line)
    }

    fn take_web_mqtt_tls(&mut self, rest: &[&str], line: &ConfLine) -> KeyResult {
        let has_port = ["web_mqtt.ssl.port", "web_mqtt.ssl.listener"].map(|key| self.value(key));
        match rest {
            _ if has_port == [None; 2] => omitted("it needs web_mqtt.ssl.port"),
            _ if !self.has_certificate_for(WEB_TLS) => omitted("it needs web_mqtt.ssl.certfile"),
            ["port" | "listener"] => {
                self.take_port_or_omit(WEB_TLS, self.value("web_mqtt.ssl.ip"), line)
            }
            ["ip"] => self.bind_plugin(WEB_TLS, &line.value, line),
            _ => self.take_tls(tls::WEB_MQTT, line),
        }
    }

    /// Must be called after all lines.
    pub(super) fn finish_mqtt(&mut self) {
        self.add_anonymous_mqtt_user();
        // A default port must not be a way around what the file says about the plain one.
        let no_plain = self.lines.get("mqtt.listeners.tcp").copied();
        if let Some(line) = no_plain.filter(|it| it.value == "none" && !self.has_keys("web_mqtt."))
        {
            self.closed_ports.insert(WEB, line);
        }
        let is_bound = self.bound.contains(MQTT);
        if let Some(line) = self.first_line("mqtt.listeners.tcp").filter(|_| is_bound) {
            let others = [
                (
                    "mqtts",
                    self.has_keys("mqtt.listeners.ssl") || !self.has_certificate(),
                ),
                ("web_mqtt", self.has_keys("web_mqtt.")),
            ];
            for (name, _) in others.into_iter().filter(|(_, is_settled)| !is_settled) {
                self.put_entry(BIND_OF, &[name], ListenHost::LOCALHOST.into(), line);
            }
        }
    }

    /// RabbitMQ 4 has one such user for all protocols. Where it serves no MQTT, that user gets no new way in.
    fn add_anonymous_mqtt_user(&mut self) {
        const KEYS: [&str; 2] = ["anonymous_login_user", "anonymous_login_pass"];
        let Some(line) = KEYS.iter().find_map(|key| self.lines.get(key).copied()) else {
            return;
        };
        if self.translation.get("mqtt.default_user").is_some() {
            return;
        }
        let outcome = match self.value(KEYS[0]) != Some("none") && self.has_mqtt() {
            true => self.set_mqtt_user(KEYS, line),
            false => self.set("mqtt.allow_anonymous", false, line),
        };
        outcome.expect("the values have the types of their keys");
    }
}

fn listeners_of(plugin: &str) -> [&'static str; 2] {
    match plugin {
        "mqtt" => ["mqtt", "mqtts"],
        _ => ["web_mqtt", "web_mqtt_tls"],
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use crate::{
        CertLoginFrom, CertLoginSanType, ListenerName, MqttConfig, ServerConfig, StorePassword,
    };

    const CERTIFICATE: &str = "ssl_options.certfile = a.pem\n";

    fn load(files: &[(&str, &str)]) -> ServerConfig {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            fs::write(folder.path().join(name), text).unwrap();
        }
        let own = format!("rabbitmq.file = {:?}", folder.path());
        ServerConfig::parse("troika.toml".as_ref(), &own, [], []).unwrap()
    }

    fn conf(text: &str) -> ServerConfig {
        load(&[("rabbitmq.conf", text)])
    }

    #[test]
    fn the_settings_are_taken() {
        let text = "mqtt.vhost = iot\nmqtt.exchange = things\nmqtt.allow_anonymous = false\n\
            mqtt.default_user = ann\nmqtt.ssl_cert_login = true\nmqtt.disconnect_on_unauthorized = true\n\
            mqtt.prefetch = 0\nmqtt.login_timeout = 0\nmqtt.topic_alias_maximum = 3\nmqtt.sparkplug = true\n\
            mqtt.mailbox_soft_limit = 9\nmqtt.max_packet_size_authenticated = 4096\n\
            mqtt.max_packet_size_unauthenticated = 512\nmqtt.subscription_ttl = 1500\n\
            mqtt.ssl_cert_client_id_from = subject_alternative_name\nmqtt.max_topic_filters_per_packet = 5\n\
            mqtt.ssl_cert_login_san_type = uri\nmqtt.ssl_cert_login_san_index = 1\n\
            web_mqtt.allow_origins.1 = https://shop.example\n\
            mqtt.retained_message_store = rabbit_mqtt_retained_msg_store_noop";
        let erlang =
            "[{rabbitmq_mqtt, [{ignore_colons_in_username, true}, {tcp_listeners, [7]}]}].";
        let config = load(&[("rabbitmq.conf", text), ("advanced.config", erlang)]);
        let expected = MqttConfig {
            exchange: "things".into(),
            vhost: Some("iot".into()),
            dots_separate: true,
            sparkplug: true,
            allow_anonymous: false,
            default_user: Some("ann".into()),
            default_password: Some(StorePassword("guest".into())),
            ssl_cert_client_id_from: Some(CertLoginFrom::Alternative),
            ssl_cert_login_san_type: CertLoginSanType::Uri,
            ssl_cert_login_san_index: 1,
            ignore_colons_in_username: true,
            disconnect_on_unauthorized: true,
            retain_available: false,
            max_session_expiry: Some(2),
            prefetch: 65_535,
            topic_alias_maximum: 3,
            max_topic_filters_per_packet: 5,
            max_pending: 9,
            max_packet_size: Some(4096),
            max_packet_size_unauthenticated: 512,
            login_timeout: 1,
            allowed_origins: vec!["https://shop.example".into()],
            ..MqttConfig::default()
        };
        assert_eq!(config.mqtt, expected);
        assert_eq!(
            ["MQTT", "STOMP"].map(|it| config.allowed_origins(it).len()),
            [1, 0]
        );
        assert_eq!(config.listeners.port(ListenerName::Mqtt), Some(7));

        let implied = load(&[("enabled_plugins", "[rabbitmq_mqtt].")]).mqtt;
        assert!(implied.dots_separate && !implied.ssl_cert_login);
        assert_eq!(implied.max_session_expiry, Some(86_400));
        let endless = conf("mqtt.max_session_expiry_interval_seconds = infinity").mqtt;
        assert_eq!(endless.max_session_expiry, Some(u32::MAX));
    }

    #[test]
    fn a_client_without_credentials_is_the_user_that_it_is_in_rabbitmq() {
        let app = "anonymous_login_user = app\nanonymous_login_pass = x";
        for (text, plugins, expected) in [
            ("", "[].", Some("guest")),
            (app, "[rabbitmq_web_mqtt].", Some("app")),
            (app, "[rabbitmq_stomp].", None),
            ("anonymous_login_user = none", "[rabbitmq_mqtt].", None),
        ] {
            let mqtt = load(&[("rabbitmq.conf", text), ("enabled_plugins", plugins)]).mqtt;
            let user = mqtt.default_user.filter(|_| mqtt.allow_anonymous);
            assert_eq!(user.as_deref(), expected, "{text} {plugins}");
        }
    }

    #[test]
    fn the_ports_are_taken_or_stay_closed() {
        let everywhere = "listeners.tcp.1 = 0.0.0.0:5672\n";
        for (text, expected) in [
            (String::new(), "1883 15675"),
            ("mqtt.listeners.tcp.1 = 7\nweb_mqtt.tcp.port = 8".into(), "7 8"),
            ("mqtt.listeners.tcp.1 = 5672".into(), "15675"),
            ("mqtt.listeners.ssl.1 = 7".into(), "1883 15675"),
            (format!("{CERTIFICATE}mqtt.listeners.tcp = none"), "8883"),
            (
                format!("{everywhere}{CERTIFICATE}mqtt.listeners.tcp.1 = 127.0.0.1:7"),
                "7 8883 15675",
            ),
            (format!("{everywhere}web_mqtt.tcp.ip = ::1"), "*1883 15675"),
            (
                "web_mqtt.ssl.port = 7\nweb_mqtt.ssl.certfile = a.pem".into(),
                "1883 15675 7",
            ),
            (
                "web_mqtt.ssl.port = 7\nweb_mqtt.ssl.certfile = a.pem\nweb_mqtt.ssl.crl_check = true".into(),
                "1883 15675",
            ),
            (
                format!("{CERTIFICATE}mqtt.ssl_cert_client_id_from = distinguished_name"),
                "1883 8883 15675",
            ),
            (
                format!(
                    "{CERTIFICATE}mqtt.ssl_cert_client_id_from = subject_alternative_name\n\
                     mqtt.ssl_cert_login_san_type = other_name"
                ),
                "1883 15675",
            ),
            ("mqtt.exchang = a\nmqtt.listeners.tcp.1 = 7".into(), ""),
            ("auth_mechanisms.1 = EXTERNAL".into(), ""),
            ("auth_mechanisms.1 = EXTERNAL\nmqtt.vhost = a".into(), "1883 15675"),
        ] {
            let listeners = conf(&text).listeners;
            let open = listeners.open().filter(|(name, _)| name.is_of_mqtt());
            let ports = open.map(|(name, port)| {
                assert!(listeners.may_be_skipped(name), "{text}");
                let is_exposed = listeners.exposed().any(|(exposed, _)| exposed == name);
                format!("{}{port}", if is_exposed { "*" } else { "" })
            });
            assert_eq!(Vec::from_iter(ports).join(" "), expected, "{text}");
        }
    }
}
