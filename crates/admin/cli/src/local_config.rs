//! Finds the configuration of the server on this machine.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use api::client::ControlClient;
use config::foreign::rocketmq::{RocketmqPart, state_folder};
use config::{ConfigError, ConfigOverride, DataDir, RabbitmqNode, ServerConfig, host_name};

use crate::started_brokers;

/// Where the packages install the configuration of the server.
const INSTALLED_CONFIG: &str = "/etc/troika/troika.toml";

/// The configuration of the server that a command is about, if no option names one: that of the working
/// directory, else that of the installed server. If these name no data directory, the server may be one that
/// `troika mqbroker` or `troika rabbitmq-server` has started.
pub fn server_config(file: Option<&Path>) -> Result<ServerConfig, String> {
    let runs = ControlClient::finds_server;
    // A broker's file is whole only with what `troika mqbroker` has added to it.
    let started = file.and_then(started_brokers::with_file);
    let registered = started.iter().filter(|it| !it.name_servers.is_empty());
    let name_servers = registered.map(|it| ConfigOverride {
        key: "rocketmq.name_servers",
        value: it.name_servers.clone().into(),
    });
    let config = match load(None, file, name_servers.collect()) {
        Ok(config) => config,
        // Settings such as `cluster.role` are whole only with the defaults of that command.
        Err(error) => {
            let completed = rabbitmq_node().ok().and_then(|node| {
                let has_run = node.data_dir().exists();
                let config = load(Some(node), file, Vec::new()).ok()?;
                (has_run || runs(&config.data_dir.0)).then_some(config)
            });
            return completed.ok_or(error);
        }
    };
    if let Some(in_use) = config.image.as_ref().and_then(|it| it.in_use.clone()) {
        let data_dir = DataDir(in_use);
        return Ok(ServerConfig { data_dir, ..config });
    }
    // The data of an earlier release moves into ActiveMQ's store only with the next start.
    let store = config.foreign.activemq_store.as_ref();
    let unmoved = store.and_then(|it| it.unmoved(&config.data_dir.0).map(PathBuf::from));
    if let Some(former) = unmoved.filter(|_| !config.data_dir.0.exists()) {
        let data_dir = DataDir(former);
        return Ok(ServerConfig { data_dir, ..config });
    }
    if config.data_dir == DataDir::default() && !config.data_dir.0.exists() {
        let running = || Some(broker_at(config.listeners.remoting)).filter(|it| runs(it));
        if let Some(of_broker) = started.map(|it| it.data_dir).or_else(running) {
            let data_dir = DataDir(of_broker);
            return Ok(ServerConfig { data_dir, ..config });
        }
    }
    let is_meant = |node: &RabbitmqNode| {
        let (usual, named) = (&config.data_dir.0, node.data_dir());
        config.data_dir == DataDir::default()
            && named.exists()
            && (!usual.exists() || (!runs(usual) && runs(&named)))
    };
    match rabbitmq_node().ok().filter(is_meant) {
        Some(node) => load(Some(node), file, Vec::new()),
        None => Ok(config),
    }
}

/// The data directory of the broker that `troika mqbroker` has started at this port, or else of the only one.
fn broker_at(port: u16) -> PathBuf {
    let running = running_brokers();
    let meant = running.iter().find(|it| it.0 == port || running.len() == 1);
    let usual = || RocketmqPart::Broker.data_dir(&state_folder(), port);
    meant.map_or_else(usual, |(_, data_dir)| data_dir.clone())
}

/// The port and the data directory of each broker that this user has started with `troika mqbroker`, and that answers.
pub fn running_brokers() -> Vec<(u16, PathBuf)> {
    let folder = state_folder().join("running");
    let marks = folder.join(RocketmqPart::Broker.command()).read_dir();
    let described = marks.into_iter().flatten().flatten().filter_map(|mark| {
        let text = std::fs::read_to_string(mark.path()).ok()?;
        let (port, data_dir) = text.split_once(' ')?;
        Some((port.parse().ok()?, PathBuf::from(data_dir)))
    });
    let mut running = Vec::from_iter(described.filter(|it| ControlClient::finds_server(&it.1)));
    running.sort();
    running.dedup();
    running
}

/// The file of the packages, unless the working directory has a server of its own.
fn installed_config() -> Option<&'static Path> {
    let is_here = ["troika.toml", "troika-data"]
        .iter()
        .any(|name| Path::new(name).exists());
    Some(Path::new(INSTALLED_CONFIG)).filter(|it| !is_here && it.exists())
}

/// The data directory of a running server that this user has started, if only a package's settings name another one.
/// Standard error names it. A demo never stands in for the package's service.
pub(crate) fn beside_idle_package() -> Option<PathBuf> {
    static TOLD: std::sync::Once = std::sync::Once::new();
    installed_config().filter(|_| std::env::var_os("TROIKA__DATA_DIR").is_none())?;
    let broker = broker_at(server_config(None).ok()?.listeners.remoting);
    let node = rabbitmq_node().ok().map(|it| it.data_dir());
    let mut started = [broker].into_iter().chain(node);
    let running = started.find(|it| ControlClient::finds_server(it))?;
    TOLD.call_once(|| {
        terminal::say::complain(format_args!(
            "the installed service is not running; using the server in {}",
            running.display()
        ));
    });
    Some(running)
}

/// With `node`, as `troika rabbitmq-server` reads it.
pub fn load(
    node: Option<RabbitmqNode>,
    file: Option<&Path>,
    flags: Vec<ConfigOverride>,
) -> Result<ServerConfig, String> {
    let file = file.or(installed_config());
    ServerConfig::load_as(node, file, environment(), flags).map_err(|error| match &error {
        ConfigError::Unreadable { source, .. } if source.kind() == ErrorKind::PermissionDenied => {
            format!("{error}; only root and the user of the server can query it")
        }
        _ => error.to_string(),
    })
}

/// The node that RabbitMQ's variables describe.
pub fn rabbitmq_node() -> Result<RabbitmqNode, String> {
    let environment: Vec<_> = environment().collect();
    RabbitmqNode::of(&environment, &host_name()).map_err(|error| error.to_string())
}

/// Whether this is a name of this machine.
pub fn is_local_host(host: &str) -> bool {
    host == "localhost" || is_same_host(host, &host_name())
}

/// A name without a domain stands for that name in any domain.
pub fn is_same_host(one: &str, other: &str) -> bool {
    match (one.split_once('.'), other.split_once('.')) {
        (Some((short, _)), None) => short.eq_ignore_ascii_case(other),
        (None, Some((short, _))) => short.eq_ignore_ascii_case(one),
        (Some(_), Some(_)) | (None, None) => one.eq_ignore_ascii_case(other),
    }
}

/// The data directory that `troika rabbitmq-server` has made for the node `name` or `name@host`.
pub fn named_data_dir(name: &str) -> Option<PathBuf> {
    let own = rabbitmq_node().ok()?;
    let named = own.named(name);
    let here = is_local_host(named.host()).then(|| own.named(named.label()));
    let mut dirs = [named].into_iter().chain(here).map(|node| node.data_dir());
    dirs.find(|dir| dir.exists())
}

/// Environment variables in UTF-8; others cannot be settings of Troika.
pub fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}
