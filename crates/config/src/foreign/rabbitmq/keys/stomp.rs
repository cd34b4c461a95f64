//! The keys of RabbitMQ's plugins for STOMP. None stops the start: where a port would be more open than its
//! operator believes, it stays closed.

use std::net::{IpAddr, SocketAddr};

use super::{ConfLine, ConfTranslator, KeyOutcome, KeyResult, ignored, without_effect};

/// The plain listeners of `stomp` and of `web_stomp`.
const PLAIN: [&str; 2] = ["listeners.stomp", "listeners.web_stomp"];

impl ConfTranslator<'_> {
    pub(super) fn take_stomp(&mut self, line: &ConfLine) -> KeyResult {
        self.set("listeners.stomp_dialect", "rabbitmq", line)?;
        let parts: Vec<&str> = line.key.split('.').collect();
        match parts[..] {
            ["stomp", "listeners", "tcp", ..] => self.take_stomp_port(PLAIN[0], None, line),
            ["stomp", "listeners", "ssl", ..] => {
                self.take_stomp_port("listeners.stomps", None, line)
            }
            ["web_stomp", "tcp", "port" | "listener"] | ["web_stomp", "port"] => {
                self.take_stomp_port(PLAIN[1], self.value("web_stomp.tcp.ip"), line)
            }
            ["web_stomp", "ssl", "port" | "listener"] => self.take_stomp_port(
                "listeners.web_stomp_tls",
                self.value("web_stomp.ssl.ip"),
                line,
            ),
            ["web_stomp", "tcp", "ip"] if !is_everywhere(&line.value) => {
                self.keep_closed(PLAIN[1], line)
            }
            ["web_stomp", "ssl", "certfile" | "keyfile"] if !self.uses_web_certificate() => {
                without_effect(
                    "all ports have one certificate, that of ssl_options, with a key that is not encrypted",
                )
            }
            ["web_stomp", "ssl", "certfile"] => self.copy("tls.certificate", line),
            ["web_stomp", "ssl", "keyfile"] => self.copy("tls.key", line),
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

    /// The value is a port, an address with a port, or `none`.
    fn take_stomp_port(
        &mut self,
        ours: &'static str,
        ip: Option<&str>,
        line: &ConfLine,
    ) -> KeyResult {
        if line.value == "none" {
            return self.set(ours, false, line);
        }
        let address = line.value.parse::<SocketAddr>().ok();
        let address = address.filter(|address| address.ip().is_unspecified());
        let port = address.map(|it| it.port()).or(line.value.parse().ok());
        let Some(port) = port.filter(|_| ip.is_none_or(is_everywhere)) else {
            return self.keep_closed(ours, line);
        };
        if !PLAIN.contains(&ours) && !self.has_certificate() && !self.uses_web_certificate() {
            return without_effect("there is no certificate in ssl_options");
        }
        match self
            .translation
            .get(ours)
            .and_then(|known| known.as_integer())
        {
            Some(known) if known != i64::from(port) => {
                without_effect("Troika has one port for each listener")
            }
            Some(_) | None => self.set(ours, i64::from(port), line),
        }
    }

    fn keep_closed(&mut self, ours: &'static str, line: &ConfLine) -> KeyResult {
        if self.translation.get(ours).is_none() {
            self.set(ours, false, line)?;
        }
        Ok(KeyOutcome::Changed(format!(
            "the port stays closed, because all ports have the addresses of listeners.bind; {ours} opens it"
        )))
    }

    fn has_certificate(&self) -> bool {
        let keys = [
            "ssl_options.certfile",
            "management.ssl.certfile",
            "management.listener.ssl_opts.certfile",
        ];
        keys.iter().any(|key| self.value(key).is_some())
    }

    fn uses_web_certificate(&self) -> bool {
        let has = |key| self.value(key).is_some();
        !self.has_certificate() && has("web_stomp.ssl.certfile")
    }
}

fn is_everywhere(ip: &str) -> bool {
    ip.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::foreign::TranslatedSettings;

    #[test]
    fn the_ports_are_taken_or_stay_closed() {
        let certificate = "ssl_options.certfile = a.pem\n";
        for (text, expected) in [
            (
                "stomp.listeners.tcp.1 = 7\nstomp.listeners.tcp.2 = 8",
                "stomp = 7",
            ),
            ("stomp.listeners.tcp.1 = 0.0.0.0:7", "stomp = 7"),
            ("stomp.listeners.tcp.1 = 127.0.0.1:7", "stomp = false"),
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
                "web_stomp = false",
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
