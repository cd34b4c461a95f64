//! The lines for which Testcontainers and start scripts wait in the log of the container image.
//!
//! Each names Troika, and quotes the words of the original. RocketMQ's lines belong to its scripts: see `rocketmq`.
//!
//! Invariant: they are printed once, when clients can connect.

use std::net::{SocketAddr, TcpStream};
use std::thread;
use std::time::Duration;

use api::names::BUILT_IN_PLUGINS;
use config::{ListenerName, ServerConfig};
use terminal::output::tell;

/// Only the image of Artemis has this variable.
const ARTEMIS_VARIABLE: &str = "ARTEMIS_USER";
const RETRY_PAUSE: Duration = Duration::from_millis(20);

/// Does nothing outside the image.
pub fn announce(config: &ServerConfig, addresses: &[(ListenerName, SocketAddr)]) {
    let is_artemis = std::env::var_os(ARTEMIS_VARIABLE).is_some();
    let disabled = config.disabled_plugins().unwrap_or_default();
    let plugins = BUILT_IN_PLUGINS.iter().filter(|it| !disabled.has(it));
    let lines = lines(addresses, is_artemis, plugins.count());
    let Some(&(first, _)) = lines.first().filter(|_| config.image.is_some()) else {
        return;
    };
    let print = move || lines.iter().for_each(|(_, line)| tell(line));
    if config.cluster.is_none() {
        return print();
    }
    // A node of a cluster opens its ports later, when it has a leader.
    let wait = move || {
        while TcpStream::connect(first).is_err() {
            thread::sleep(RETRY_PAUSE);
        }
        print();
    };
    if let Err(error) = thread::Builder::new().name("awaited".into()).spawn(wait) {
        tracing::warn!("the lines for Testcontainers will not be printed: {error}");
    }
}

/// Each line with the address that it is about. The line with which a module ends its wait follows those about TLS.
fn lines(
    addresses: &[(ListenerName, SocketAddr)],
    is_artemis: bool,
    plugins: usize,
) -> Vec<(SocketAddr, String)> {
    use ListenerName::{Amqp, Amqps, Management, Mqtt, Openwire, Openwires, Stomp};
    let find = |wanted: &[ListenerName]| {
        let found = addresses.iter().find(|(name, _)| wanted.contains(name));
        found.map(|(_, at)| *at)
    };
    let line = |at: SocketAddr, clients: &str, original: &str, words: &str| {
        let text = format!("Troika serves {clients} at {at}; in {original}'s words: {words}");
        (at, text)
    };
    let mut lines = Vec::new();
    for (name, clients, words) in [
        (Amqp, "AMQP", "started TCP listener on [::]:"),
        (
            Amqps,
            "AMQP with TLS",
            "started TLS (SSL) listener on [::]:",
        ),
        (Mqtt, "MQTT", "started MQTT TCP listener on [::]:"),
        (Stomp, "STOMP", "started STOMP TCP listener on [::]:"),
        (
            Management,
            "HTTP",
            "Management plugin: HTTP (non-TLS) listener started on port ",
        ),
    ] {
        if let Some(at) = find(&[name]) {
            lines.push(line(
                at,
                clients,
                "RabbitMQ",
                &format!("{words}{}", at.port()),
            ));
        }
    }
    if let Some(at) = find(&[Amqp, Amqps]) {
        let words = format!("completed with {plugins} plugins.");
        lines.push(line(at, "AMQP", "RabbitMQ", &words));
        lines.push(line(at, "AMQP", "RabbitMQ", "Server startup complete"));
    }
    if let Some(at) = find(&[ListenerName::ActivemqApi]) {
        let words = format!("ActiveMQ WebConsole available at http://{at}/");
        lines.push(line(at, "HTTP", "ActiveMQ", &words));
    }
    if let Some(at) = find(&[Openwire]).filter(|_| !is_artemis) {
        let words = format!("Listening for connections at: tcp://{at}; Connector openwire started");
        lines.push(line(at, "OpenWire", "ActiveMQ", &words));
    }
    if let Some(at) = find(&[Openwire, Openwires]) {
        lines.push(if is_artemis {
            line(at, "OpenWire", "Artemis", "HTTP Server started")
        } else {
            line(at, "OpenWire", "ActiveMQ", "Apache ActiveMQ started")
        });
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_open_ports_have_a_line() {
        use ListenerName::{Amqp, Amqps, Nameserver, Openwire};
        let at = SocketAddr::from(([0, 0, 0, 0], 5671));
        for (name, is_artemis, expected) in [
            (Nameserver, false, ""),
            (
                Amqp,
                false,
                "started TCP listener on [::]:5671, completed with 3 plugins., Server startup complete",
            ),
            (
                Amqps,
                false,
                "started TLS (SSL) listener on [::]:5671, completed with 3 plugins., Server startup complete",
            ),
            (
                Openwire,
                false,
                "Listening for connections at: tcp://0.0.0.0:5671; Connector openwire started, Apache ActiveMQ started",
            ),
            (
                ListenerName::ActivemqApi,
                false,
                "ActiveMQ WebConsole available at http://0.0.0.0:5671/",
            ),
            (Openwire, true, "HTTP Server started"),
        ] {
            // A listener may have several addresses.
            let lines = lines(&[(name, at), (name, at)], is_artemis, 3);
            assert!(lines.iter().all(|(_, line)| line.starts_with("Troika ")));
            let words = lines.iter().map(|it| it.1.split_once("words: ").unwrap().1);
            assert_eq!(Vec::from_iter(words).join(", "), expected);
        }
    }
}
