//! The defaults of `troika mqbroker` and `troika mqnamesrv`. Every other source of settings overrides them.

use std::path::{Path, PathBuf};

use toml::{Table, Value};

use super::{ProxyOptions, RocketmqPart};
use crate::foreign::TranslatedSettings;
use crate::networks::Network;
use crate::rocketmq::is_host_and_port;
use crate::{ListenerName, ListenersConfig};

/// The name of the proxy's script.
pub const PROXY_COMMAND: &str = "mqproxy";
pub const NAME_SERVERS_OPTION: &str = "-Drocketmq.namesrv.addr=";
/// A broker's console is this far above its port. So each broker of a machine has one, and 15672 stays free for
/// RabbitMQ or `troika serve`.
const CONSOLE_DISTANCE: u16 = 5000;
/// The proxy's second port, which its file calls that of remoting.
const PROXY_REMOTING_PORT: u16 = 8080;

/// One of RocketMQ's two servers, as its command line and environment describe it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RocketmqLaunch {
    pub part: RocketmqPart,
    /// The option `-c`.
    pub file: Option<PathBuf>,
    /// See [`default_name_servers`].
    pub name_servers: Vec<String>,
    /// The option `--enable-proxy`. With a name server, this is `mqproxy`: it has no broker either.
    pub has_proxy: bool,
    /// The proxy's file asks gRPC clients for credentials, whatever the broker's file says.
    pub proxy_needs_credentials: bool,
    /// What else the proxy's file says.
    pub proxy: ProxyOptions,
    /// Has a data directory for each part and port.
    pub state_folder: PathBuf,
}

/// For [`RocketmqLaunch::state_folder`].
pub fn state_folder() -> PathBuf {
    let home = std::env::var_os("HOME").unwrap_or_default();
    Path::new(&home).join(".local/state/troika")
}

/// A file that RocketMQ's proxy reads without an option, if it exists. It is in the folder `conf` of the installation:
/// `RMQ_PROXY_HOME`, `ROCKETMQ_HOME`, or else the folder above the script.
pub fn installed_file(name: &str) -> Option<PathBuf> {
    let variable = |name| std::env::var_os(name).filter(|it| !it.is_empty());
    let above_script = || {
        let script = PathBuf::from(std::env::args_os().next()?);
        let is_script = script.file_name()?.as_encoded_bytes().starts_with(b"mq");
        let folder = script
            .parent()
            .filter(|it| is_script && *it != Path::new(""))?;
        Some(folder.join(".."))
    };
    let home = variable("RMQ_PROXY_HOME").or_else(|| variable("ROCKETMQ_HOME"));
    let home = home.map(PathBuf::from).or_else(above_script)?;
    Some(home.join("conf").join(name)).filter(|file| file.exists())
}

/// The list of name servers that applies without an option or a key. As in RocketMQ, Java's property comes before
/// `NAMESRV_ADDR`. `tools.sh` takes that property as an argument, too.
pub fn default_name_servers() -> String {
    let options = ["JAVA_TOOL_OPTIONS", "JAVA_OPT", "JAVA_OPT_EXT"];
    let options = options.into_iter().filter_map(std::env::var_os);
    let options = options
        .chain(std::env::args_os())
        .filter_map(|it| it.into_string().ok());
    let options = Vec::from_iter(options).join(" ");
    let mut words = options.split_whitespace().rev();
    let named = words.find_map(|word| word.strip_prefix(NAME_SERVERS_OPTION));
    let named = named.map(|list| list.trim_matches(['"', '\'']).to_owned());
    named
        .or_else(|| std::env::var("NAMESRV_ADDR").ok())
        .unwrap_or_default()
}

/// Splits RocketMQ's list of name servers.
pub fn name_servers(list: &str) -> Result<Vec<String>, String> {
    let entries = list.split(';').map(str::trim).filter(|it| !it.is_empty());
    match entries.clone().all(is_host_and_port) {
        true => Ok(entries.map(String::from).collect()),
        false => Err("it must be HOST:PORT, or several with ; between them".into()),
    }
}

impl RocketmqPart {
    /// The name of RocketMQ's script.
    pub fn command(self) -> &'static str {
        match self {
            RocketmqPart::Broker => "mqbroker",
            RocketmqPart::NameServer => "mqnamesrv",
        }
    }

    /// Unless one is configured.
    pub fn data_dir(self, state_folder: &Path, port: u16) -> PathBuf {
        state_folder.join(format!("{}-{port}", self.command()))
    }
}

impl RocketmqLaunch {
    /// The name of RocketMQ's script.
    pub fn command(&self) -> &'static str {
        match self.part {
            RocketmqPart::NameServer if self.has_proxy => PROXY_COMMAND,
            part => part.command(),
        }
    }

    /// The default port of the console. Only a broker at a fixed port has one.
    pub(crate) fn console_port(&self, listeners: &ListenersConfig) -> Option<u16> {
        let has_console = self.part == RocketmqPart::Broker && listeners.remoting != 0;
        let port = listeners.remoting.checked_add(CONSOLE_DISTANCE);
        port.filter(|_| has_console)
    }

    /// Adds to a configuration what it does not set itself. Returns the listeners to open: those of this part, and
    /// those to which the configuration gives a port. So several processes can run on one machine.
    pub(crate) fn fill(&self, table: &mut Table) -> Vec<ListenerName> {
        let ports = table.get("listeners");
        let port = |name: &str| ports?.get(name)?.as_integer();
        let usual = ListenersConfig::default();
        let mut defaults = TranslatedSettings::default();
        let (mut open, own_port) = match self.part {
            RocketmqPart::Broker => {
                defaults.set(
                    "rocketmq.name_servers",
                    self.name_servers.clone().into(),
                    "",
                );
                let mut open = vec![ListenerName::Remoting, ListenerName::RemotingVip];
                // A port that is set must be free, unlike a default.
                if let Some(grpc) = usual.grpc.number().filter(|_| self.has_proxy) {
                    defaults.set("listeners.grpc", i64::from(grpc).into(), "");
                    open.push(ListenerName::Grpc);
                }
                let own_port = port("remoting").map_or(usual.remoting, |it| it as u16);
                (open, own_port)
            }
            RocketmqPart::NameServer if self.has_proxy => {
                defaults.set("rocketmq.name_server_only", true.into(), "");
                let grpc = usual.grpc.number().unwrap_or_default();
                let own_port = port("grpc").map_or(grpc, |it| it as u16);
                defaults.set("listeners.grpc", i64::from(own_port).into(), "");
                (vec![ListenerName::Grpc], own_port)
            }
            RocketmqPart::NameServer => {
                let local = Vec::from_iter(Network::loopback().iter().map(Network::to_string));
                defaults.set("rocketmq.allowed_brokers", local.into(), "");
                defaults.set("rocketmq.name_server_only", true.into(), "");
                let own_port = port("nameserver").map_or(usual.nameserver, |it| it as u16);
                (vec![ListenerName::Nameserver], own_port)
            }
        };
        open.extend(ListenerName::named_in(table));
        let data_dir = (self.state_folder).join(format!("{}-{own_port}", self.command()));
        defaults.set("data_dir", Value::from(&*data_dir.to_string_lossy()), "");
        defaults.fill(table);
        if self.has_proxy {
            self.add_second_port(table);
        }
        open
    }

    /// Both ports of the proxy take both protocols, so the second is a further port of the first.
    fn add_second_port(&self, table: &mut Table) -> Option<()> {
        let (name, listeners) = (ListenerName::Grpc.as_str(), table.get_mut("listeners")?);
        let port = self.proxy.remoting_port.unwrap_or(PROXY_REMOTING_PORT);
        if listeners.get(name)?.as_integer()? != i64::from(port) {
            let further = listeners.as_table_mut()?.entry("further_of");
            let further = further.or_insert(Table::new().into()).as_table_mut()?;
            further.entry(name).or_insert(vec![port.to_string()].into());
        }
        Some(())
    }
}
