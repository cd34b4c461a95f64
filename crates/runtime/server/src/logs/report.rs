//! Log lines about the server itself: version, files, users, addresses, and how it stops.

use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::time::Instant;

use broker::topology::Topology;
use config::foreign::KeyOutcome;
use config::networks::Network;
use config::trust::{Trust, with_remedy};
use config::{ClusterConfig, ListenerName, ListenersConfig, ServerConfig};
use gateway::frontend::Protocol;

use crate::auth::remote_logins::{RemoteLogins, is_lifted};
use crate::error::ServerError;
use crate::lifecycle::signals::Signals;

/// The first lines of each start.
pub(crate) fn starting(config: &ServerConfig) {
    let (version, process) = (env!("CARGO_PKG_VERSION"), std::process::id());
    tracing::info!(
        "Troika {version} is starting as process {process}; Ctrl-C or `kill {process}` stops it"
    );
    match config
        .file
        .as_ref()
        .or(config.foreign.rocketmq_file.as_ref())
    {
        Some(file) => tracing::info!("configuration file: {}", absolute_path(file)),
        // RocketMQ's scripts look for no file.
        None if !config.listeners.closed.is_empty() => {}
        None => tracing::info!(
            "configuration file: none, {} does not exist",
            absolute_path("troika.toml")
        ),
    }
    for key in &config.foreign.keys {
        match key.outcome {
            KeyOutcome::Taken(_) => tracing::info!("{key}"),
            // The usual files of ActiveMQ and RocketMQ have a dozen of these, which would hide the warnings.
            KeyOutcome::WithoutEffect(_)
                if config.foreign.activemq_file.is_some()
                    || config.foreign.rocketmq_file.is_some() =>
            {
                tracing::info!("{key}")
            }
            KeyOutcome::Changed(_)
            | KeyOutcome::WithoutEffect(_)
            | KeyOutcome::Omitted(_)
            | KeyOutcome::Refused(_) => {
                tracing::warn!("{key}")
            }
        }
    }
    tracing::info!("data directory: {}", absolute_path(&config.data_dir.0));
    let short_cookie = crate::short_cookie_warning(config);
    for warning in config.warnings.iter().chain(&short_cookie) {
        tracing::warn!("{warning}");
    }
}

pub(crate) fn joinable(section: &ClusterConfig) {
    let (name, secret) = (section.name(), section.secret_source());
    if section.admits_by_trust() {
        return tracing::info!(
            "this broker has the only copy; trusted brokers of its group can join it at {name}"
        );
    }
    tracing::info!("this node is single; nodes with the secret in {secret} can join it at {name}");
}

/// Logs why a single node has no port for a cluster, and returns the reason.
pub(crate) fn unjoinable(section: &ClusterConfig, error: &ServerError) -> String {
    let why = match error {
        ServerError::Secret(error) => format!("{}: {error}", section.secret_source()),
        other => other.to_string(),
    };
    tracing::warn!("this node serves alone, and can neither join nor be joined: {why}");
    why
}

/// Logs the users, and which are restricted to this machine.
pub(crate) fn users(topology: &Topology, remote: &RemoteLogins) {
    let (trust, mut groups) = (remote.trust(), [const { Vec::new() }; 3]);
    for user in topology.users() {
        let group = match remote.check(user, None) {
            Ok(()) => 0,
            Err(_) if !trust.networks.is_empty() && is_lifted(&trust, user) => 1,
            Err(_) => 2,
        };
        groups[group].push(&*user.name);
    }
    let places = [
        "",
        " from this machine and trusted networks",
        " from this machine only",
    ];
    for (place, names) in places.iter().zip(groups).filter(|it| !it.1.is_empty()) {
        tracing::info!("users{place}: {}", names.join(", "));
    }
}

/// Logs the chain of backends, unless it has only the stored users.
pub(crate) fn logins(config: &config::logins::LoginsConfig) {
    if config.has_outside_backend() {
        let steps = Vec::from_iter(config.chain().iter().map(ToString::to_string));
        tracing::info!("logins are checked by: {}", steps.join(", "));
    }
}

/// Logs the networks that need no credentials.
pub(crate) fn anonymous(networks: &[Network]) {
    if !networks.is_empty() {
        let networks = joined(networks);
        let specs = Protocol::ALL.into_iter().map(Protocol::spec);
        let names = specs
            .filter(|it| it.has_anonymous_clients)
            .map(|it| it.name);
        let names = Vec::from_iter(names).join(", ");
        tracing::info!("clients of {names} need no credentials from {networks}");
    }
}

/// Logs what is trusted.
pub(crate) fn trust(trust: &Trust) {
    if let Some(summary) = trust.summary() {
        tracing::info!("{summary}");
    }
}

pub(crate) fn disabled_plugins(disabled: &config::plugins::DisabledPlugins) {
    if !disabled.names.is_empty() {
        let names = disabled.names.join(", ");
        tracing::info!("disabled plugins: {names}; `rabbitmq-plugins enable` starts them");
    }
}

pub(crate) fn listening(config: &ServerConfig, addresses: &[(ListenerName, SocketAddr)]) {
    // `mqproxy` has its own ports, and logs them.
    if addresses.is_empty() {
        return;
    }
    let mut ips: Vec<IpAddr> = Vec::new();
    for (_, address) in addresses {
        if !ips.contains(&address.ip()) {
            ips.push(address.ip());
        }
    }
    tracing::info!("listening at {}", joined(&ips));
    let mut ports = Vec::from_iter(
        addresses
            .iter()
            .map(|(name, at)| format!("{name}={}", at.port())),
    );
    ports.dedup();
    tracing::info!("ports: {}", ports.join(" "));
    if ips.iter().all(|ip| ip.to_canonical().is_loopback()) && is_in_container() {
        let text = "nothing outside this container reaches its ports, because they are on loopback";
        tracing::info!(
            "{}",
            with_remedy(text, config.remedy_for_closed().as_deref())
        );
    }
    let dialects = config.listeners.dialects();
    let dialects = dialects.map(|(name, dialect)| format!("{} at {name}", dialect.name()));
    let dialects = Vec::from_iter(dialects).join(", ");
    if !dialects.is_empty() {
        tracing::info!("dialects of STOMP: {dialects}; see listeners.stomp_dialect");
    }
    if let Some(notice) = config.listeners.left_defaults_notice() {
        tracing::info!("{notice}");
    }
}

/// Logs the ports of a standby that another process uses. The active server uses all of them if it
/// has the same configuration.
pub(crate) fn taken(config: &ListenersConfig, taken: &[(ListenerName, SocketAddr)]) {
    let ports: Vec<String> = taken
        .iter()
        .map(|(name, at)| format!("{at} for {name}"))
        .collect();
    let ports = ports.join(", ");
    match taken.len() {
        0 => {}
        count if count == config.needed().count() => tracing::info!(
            "standby: its ports are in use, most likely by that server, and must be free then: {ports}"
        ),
        _ => tracing::warn!(
            "standby: another process has ports that this server needs; unless they are free then, \
             it cannot take over: {ports}"
        ),
    }
}

/// Docker and Podman leave a file, systemd and Kubernetes a variable.
fn is_in_container() -> bool {
    let has_variable = |name| std::env::var_os(name).is_some();
    platform::current().has_container_mark()
        || ["container", "KUBERNETES_SERVICE_HOST"]
            .into_iter()
            .any(has_variable)
}

fn joined(items: &[impl ToString]) -> String {
    let texts: Vec<String> = items.iter().map(ToString::to_string).collect();
    texts.join(", ")
}

pub(crate) fn stopping(signals: &Signals) {
    match signals.received() {
        Some(signal) => tracing::info!("stopping on {signal}"),
        None => tracing::info!("stopping"),
    }
}

pub(crate) fn stopped(begun: Instant) {
    tracing::info!("stopped in {:.1} s", begun.elapsed().as_secs_f32());
}

fn absolute_path(path: impl AsRef<Path>) -> String {
    let path = path.as_ref();
    let absolute = std::path::absolute(path);
    absolute.as_deref().unwrap_or(path).display().to_string()
}
