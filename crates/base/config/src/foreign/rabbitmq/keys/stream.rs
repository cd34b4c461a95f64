//! The keys of RabbitMQ's plugin for the stream protocol.
//!
//! Invariant: none of them stops the start, because releases without this protocol have accepted all. A key that cannot
//! be kept closes its ports.

use super::plugin_ports::BIND_OF;
use super::{ConfLine, ConfTranslator, KeyResult, as_it_is, ignored, number};
use crate::keys::{all_keys, bounds};
use crate::{ListenHost, StreamConfig};

const PLAIN: &str = "listeners.stream";
const SECURE: &str = "listeners.streams";

/// The ports that stay closed if this key cannot be kept. None for a key of another plugin.
pub(super) fn ports_of(key: &str) -> &'static [&'static str] {
    match key.starts_with("stream.") {
        true => &[PLAIN, SECURE],
        false => &[],
    }
}

impl ConfTranslator<'_> {
    /// Whether RabbitMQ would serve the protocol, as far as its files say. Other keys also apply to AMQP's streams.
    pub(super) fn has_streams(&self) -> bool {
        self.around.has_stream_plugin || self.has_keys("stream.listeners.")
    }

    pub(super) fn take_stream(&mut self, line: &ConfLine) -> KeyResult {
        if let Some(ours) = all_keys().find(|it| *it == line.key) {
            return self.take_stream_setting(ours, line);
        }
        match Vec::from_iter(line.key.split('.'))[1..] {
            ["listeners", "tcp", ..] => self.take_port_or_omit(PLAIN, None, line),
            ["listeners", "ssl", ..] => self.take_port_or_omit(SECURE, None, line),
            ["max_connections"] => self.take_connections_max(&["stream", "streams"], line),
            ["ssl_cert_login"] => as_it_is("auth_mechanisms decides, as in RabbitMQ"),
            _ => Ok(ignored::outcome(&line.key)),
        }
    }

    fn take_stream_setting(&mut self, ours: &'static str, line: &ConfLine) -> KeyResult {
        let value = line.value.trim_matches('"');
        if value == "undefined" && ours.starts_with("stream.advertised_") {
            return as_it_is("clients get the address that they have reached");
        }
        let Some(range) = bounds(ours) else {
            return match StreamConfig::is_host(value) {
                true => self.set(ours, value, line),
                false => Err("it must be a host name or an IP address".into()),
            };
        };
        let number = match (ours, value) {
            ("stream.frame_max", "0") | ("stream.max_super_stream_partitions", "infinity") => {
                i64::MAX
            }
            _ => number(value)?,
        };
        if ours.ends_with("_port") && !(range.0..=range.1).contains(&(number as u64)) {
            return Err("it must be a port".into());
        }
        self.set_within(ours, number, range, line)
    }

    /// The default port for TLS must not be a way around the address of the plain one.
    pub(super) fn finish_streams(&mut self) {
        let is_bound = self.bound.contains(PLAIN);
        if let Some(line) = self.first_line("stream.listeners.tcp")
            && is_bound
            && self.has_certificate()
            && !self.has_keys("stream.listeners.ssl")
        {
            self.put_entry(BIND_OF, &["streams"], ListenHost::LOCALHOST.into(), line);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use crate::{ListenerName, ServerConfig, StreamConfig};

    fn load(files: &[(&str, &str)]) -> ServerConfig {
        let folder = tempfile::tempdir().unwrap();
        for (name, text) in files {
            fs::write(folder.path().join(name), text).unwrap();
        }
        let own = format!("rabbitmq.file = {:?}", folder.path());
        ServerConfig::parse("troika.toml".as_ref(), &own, [], []).unwrap()
    }

    #[test]
    fn the_settings_are_taken() {
        let text = "stream.advertised_tls_host = b.example\nstream.advertised_port = 1\n\
            stream.advertised_tls_port = 2\nstream.frame_max = 0\nstream.initial_frame_max = 1\n\
            stream.heartbeat = 0\nstream.initial_credits = 9\nstream.credits_required_for_unblocking = 3\n\
            stream.max_super_stream_partitions = infinity\nstream.max_uncompressed_sub_entry_batch_size = 5";
        let erlang = r#"[{rabbitmq_stream, [{advertised_host, <<"a">>}, {tcp_listeners, [7]}]}]."#;
        let config = load(&[("rabbitmq.conf", text), ("advanced.config", erlang)]);
        let expected = StreamConfig {
            advertised_host: Some("a".into()),
            advertised_port: Some(1),
            advertised_tls_host: Some("b.example".into()),
            advertised_tls_port: Some(2),
            frame_max: 256 << 20,
            initial_frame_max: 1024,
            heartbeat: 0,
            initial_credits: 9,
            credits_required_for_unblocking: 3,
            max_super_stream_partitions: 2000,
            max_uncompressed_sub_entry_batch_size: 5,
        };
        assert_eq!(config.stream, expected);
        assert_eq!(config.listeners.port(ListenerName::Stream), Some(7));

        // As in the guides of the clients.
        let arguments = "SERVER_ADDITIONAL_ERL_ARGS='-rabbitmq_stream advertised_host localhost'";
        let host = load(&[("rabbitmq-env.conf", arguments)])
            .stream
            .advertised_host;
        assert_eq!(host.as_deref(), Some("localhost"));
    }

    #[test]
    fn the_ports_are_taken_or_stay_closed() {
        let certificate = "ssl_options.certfile = a.pem\n";
        let everywhere = "listeners.tcp.1 = 0.0.0.0:5672\n";
        for (text, expected) in [
            (String::new(), "5552"),
            ("stream.listeners.tcp.1 = 7".into(), "7"),
            ("stream.listeners.tcp.1 = 5672".into(), ""),
            ("stream.listeners.ssl.1 = 7".into(), "5552"),
            (format!("{certificate}stream.listeners.tcp = none"), "5551"),
            (format!("{everywhere}{certificate}"), "*5552 *5551"),
            (
                format!("{everywhere}{certificate}stream.listeners.tcp.1 = 127.0.0.1:7"),
                "7 5551",
            ),
            ("stream.max_conections = 1".into(), ""),
            ("stream.advertised_host = a:1".into(), ""),
            ("stream.advertised_port = 70000".into(), ""),
            ("stream.read_ahead = false".into(), "5552"),
        ] {
            let listeners = load(&[("rabbitmq.conf", &text)]).listeners;
            let open = listeners.open().filter(|(name, _)| name.is_of_streams());
            let ports = open.map(|(name, port)| {
                assert!(listeners.may_be_skipped(name), "{text}");
                let is_exposed = listeners.exposed().any(|(exposed, _)| exposed == name);
                format!("{}{port}", if is_exposed { "*" } else { "" })
            });
            assert_eq!(Vec::from_iter(ports).join(" "), expected, "{text}");
        }
    }
}
