//! The keys of RabbitMQ's plugins for STOMP.

use toml::Value;

use super::plugin_ports::BIND_OF;
use super::{ConfLine, ConfTranslator, KeyResult, ignored, is_on, number};
use crate::StompConfig;

/// Keys whose value stays as it is.
const VALUES: [(&str, &str); 5] = [
    ("stomp.default_vhost", "stomp.default_vhost"),
    ("stomp.default_user", "stomp.default_user"),
    ("stomp.default_pass", "stomp.default_password"),
    (
        "stomp.default_topic_exchange",
        "stomp.default_topic_exchange",
    ),
    ("stomp.login_timeout", "stomp.login_timeout"),
];
const CHOICES: [(&str, &str); 5] = [
    ("stomp.implicit_connect", "stomp.implicit_connect"),
    ("stomp.ssl_cert_login", "stomp.ssl_cert_login"),
    ("stomp.default_nack_requeue", "stomp.default_nack_requeue"),
    ("stomp.hide_server_info", "stomp.hide_server_info"),
    ("web_stomp.use_http_auth", "stomp.use_http_auth"),
];

/// The plain listeners of `stomp` and of `web_stomp`.
const PLAIN: [&str; 2] = ["listeners.stomp", "listeners.web_stomp"];

impl ConfTranslator<'_> {
    pub(super) fn take_stomp(&mut self, line: &ConfLine) -> KeyResult {
        self.set("listeners.stomp_dialect", "rabbitmq", line)?;
        let is_named = |(theirs, _): &&(&str, &str)| *theirs == line.key;
        if let Some((_, ours)) = VALUES.iter().find(is_named) {
            return self.copy(ours, line);
        }
        if let Some((_, ours)) = CHOICES.iter().find(is_named) {
            return self.set(ours, is_on(&line.value)?, line);
        }
        let parts: Vec<&str> = line.key.split('.').collect();
        match parts[..] {
            ["stomp", "max_frame_size"] => {
                let max = StompConfig::FRAME_BYTES_MAX as i64;
                self.set_at_most("stomp.max_frame_size", number(&line.value)?, max, line)
            }
            ["stomp", "max_prefetch_count"] => {
                self.set_in_range("stomp.max_prefetch_count", number(&line.value)?, line)
            }
            ["stomp", "listeners", "tcp", ..] => self.take_plugin_port(PLAIN[0], None, line),
            ["stomp", "listeners", "ssl", ..] => {
                self.take_plugin_port("listeners.stomps", None, line)
            }
            ["web_stomp", "tcp", "port" | "listener"] | ["web_stomp", "port"] => {
                self.take_plugin_port(PLAIN[1], self.value("web_stomp.tcp.ip"), line)
            }
            ["web_stomp", "ssl", "port" | "listener"] => self.take_plugin_port(
                "listeners.web_stomp_tls",
                self.value("web_stomp.ssl.ip"),
                line,
            ),
            ["web_stomp", "ws_frame"] => {
                self.set("stomp.binary_websocket", line.value == "binary", line)
            }
            ["web_stomp", "tcp", "ip"] => self.bind_plugin(PLAIN[1], &line.value, line),
            ["web_stomp", "ssl", "ip"] => {
                self.bind_plugin("listeners.web_stomp_tls", &line.value, line)
            }
            [plugin, "proxy_protocol"] if matches!(&*line.value, "true" | "on") => {
                let names = match plugin {
                    "stomp" => ["stomp", "stomps"],
                    _ => ["web_stomp", "web_stomp_tls"],
                };
                self.add("listeners.proxy_protocol", names[0], line)?;
                self.add("listeners.proxy_protocol", names[1], line)
            }
            _ => Ok(ignored::outcome(&line.key)),
        }
    }

    /// The default ports for STOMP that RabbitMQ does not have must not be a way around an address in the file. Must
    /// be called after all lines.
    pub(super) fn restrict_other_stomp_ports(&mut self) {
        let is_bound = |ours: &str| self.bound.contains(ours);
        let has_stomps = self.translation.get("listeners.stomps").is_some();
        let others = [
            ("stomp_ws", PLAIN.into_iter().any(is_bound)),
            (
                "stomps",
                is_bound(PLAIN[0]) && !has_stomps && self.has_certificate(),
            ),
        ];
        let mut settings = self.translation.settings.iter_mut();
        if let Some((_, Value::Table(table), _)) = settings.find(|(key, ..)| *key == BIND_OF) {
            for (name, _) in others.into_iter().filter(|(_, is_local)| *is_local) {
                table.insert(name.into(), crate::ListenHost::LOCALHOST.into());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::foreign::TranslatedSettings;

    #[test]
    fn the_keys_about_logins_and_frames_are_taken() {
        let text = "stomp.default_vhost = shop\nstomp.default_user = ann\nstomp.default_pass = 123\n\
            stomp.implicit_connect = true\nstomp.ssl_cert_login = true\nweb_stomp.use_http_auth = true\n\
            stomp.default_topic_exchange = news\nstomp.default_nack_requeue = false\nweb_stomp.ws_frame = binary\n\
            stomp.hide_server_info = true\nstomp.max_frame_size = 4096\nstomp.login_timeout = 500\n\
            stomp.max_prefetch_count = 9";
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("rabbitmq.conf");
        std::fs::write(&path, text).unwrap();
        let config = crate::ServerConfig::parse(&path, text, [], []).unwrap();
        let expected = crate::StompConfig {
            default_vhost: Some("shop".into()),
            default_user: Some("ann".into()),
            default_password: Some(crate::StorePassword("123".into())),
            implicit_connect: true,
            ssl_cert_login: true,
            use_http_auth: true,
            binary_websocket: true,
            default_topic_exchange: "news".into(),
            default_nack_requeue: false,
            hide_server_info: true,
            max_frame_size: 4096,
            max_prefetch_count: 9,
            login_timeout: 500,
        };
        assert_eq!(config.stomp, expected);
    }

    #[test]
    fn the_ports_are_taken_or_stay_closed() {
        let certificate = "ssl_options.certfile = a.pem\n";
        for (text, expected) in [
            (
                "stomp.listeners.tcp.1 = 7\nstomp.listeners.tcp.2 = 8",
                "further_of = { stomp = [\"8\"] }",
            ),
            ("stomp.listeners.tcp.1 = 0.0.0.0:7", "stomp = 7"),
            ("stomp.listeners.tcp.1 = localhost:7", "stomp = false"),
            (
                "stomp.listeners.tcp.1 = 127.0.0.1:7\nstomp.listeners.tcp.2 = ::1:7",
                "bind_of = { stomp = [\"127.0.0.1\",\"::1\"], stomp_ws = \"localhost\" }",
            ),
            ("stomp.listeners.tcp = none", "stomp = false"),
            ("stomp.listeners.ssl.1 = 61614", ""),
            (
                &format!("{certificate}stomp.listeners.ssl.1 = 61614"),
                "stomps = 61614",
            ),
            (
                "web_stomp.tcp.port = 7\nweb_stomp.ws_path = /stomp",
                "web_stomp = 7",
            ),
            (
                "web_stomp.tcp.port = 7\nweb_stomp.tcp.ip = 10.0.0.1",
                "bind_of = { stomp_ws = \"localhost\", web_stomp = [\"10.0.0.1\"] }",
            ),
            (
                "web_stomp.ssl.port = 7\nweb_stomp.ssl.certfile = a.pem",
                "web_stomp_tls = 7",
            ),
            (
                "web_stomp.ssl.port = 7\nweb_stomp.ssl.certfile = a.pem\nweb_stomp.ssl.password = x",
                "web_stomp_tls = 7",
            ),
            (
                "stomp.proxy_protocol = true",
                "proxy_protocol = [\"stomp\",\"stomps\"]",
            ),
            (
                "stomp.default_user = guest\nstomp.implicit_connect = true",
                "",
            ),
        ] {
            let translated =
                TranslatedSettings::of_text(Path::new("rabbitmq.conf"), text, |_| None).unwrap();
            translated.check().unwrap();
            let toml = translated
                .to_toml()
                .replace("stomp_dialect = \"rabbitmq\"\n", "");
            let (_, listeners) = toml.split_once("[listeners]\n").unwrap();
            assert_eq!(listeners.lines().next(), Some(expected), "{text}");
        }
    }
}
