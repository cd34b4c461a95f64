//! `troika mqproxy`: a server without a broker, whose only ports are those of the [proxy](grpc).

use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::thread;
use std::time::Duration;

use clap::{Args, ValueEnum};
use config::foreign::rocketmq::{self, PROXY_COMMAND, ProxyFile, RocketmqLaunch, RocketmqPart};
use config::{ConfigOverride, ServerConfig};
use server::parts::ServerParts;

use super::name_servers::fault;
use super::{MqScriptOptions, MqbrokerOptions};
use crate::running::RunningMark;
use crate::serve::{self, ServeOptions};

pub(super) const STARTED: &str = "rocketmq-proxy startup successfully";
/// Between attempts to find the first broker.
const RETRY_INTERVAL: Duration = Duration::from_millis(500);
/// The log has one warning for this many attempts.
const ATTEMPTS_PER_WARNING: usize = 10;

/// Those of this process, for its status.
static NAME_SERVERS: OnceLock<Vec<String>> = OnceLock::new();

/// Start a proxy as RocketMQ's script does: it serves clients for all brokers that the name servers list
///
/// Its ports 8081 and 8080 both take gRPC and remoting. Clients outside this machine and the trusted networks need
/// credentials.
#[derive(Args)]
pub struct MqproxyOptions {
    /// Name servers, separated by semicolons [default: namesrvAddr of the file, else NAMESRV_ADDR]
    #[arg(short = 'n', long = "namesrvAddr", value_name = "HOST:PORT")]
    name_servers: Option<String>,
    /// Written -pc [default: conf/rmq-proxy.json in ROCKETMQ_HOME, if it exists]
    #[arg(long = "proxyConfigPath", value_name = "FILE")]
    file: Option<PathBuf>,
    /// Written -pm
    #[arg(long = "proxyMode", value_name = "MODE", ignore_case = true)]
    mode: Option<MqproxyMode>,
    /// Written -bc: the broker's file, for the local mode
    #[arg(long = "brokerConfigPath", value_name = "FILE")]
    broker_file: Option<PathBuf>,
    #[arg(hide = true)]
    words: Vec<String>,
    #[command(flatten)]
    serve: ServeOptions,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum MqproxyMode {
    /// Apart from the broker
    Cluster,
    /// The same as `mqbroker --enable-proxy`
    Local,
}

/// The file that `-pc` names, or else that of the installation. Returns its path, too.
pub(super) fn read_file(named: Option<&Path>) -> Result<(Option<PathBuf>, ProxyFile), String> {
    let path = named
        .map(Path::to_owned)
        .or_else(|| rocketmq::installed_file("rmq-proxy.json"));
    let read = path.as_deref().map(ProxyFile::read).transpose();
    Ok((
        path,
        read.map_err(|error| error.to_string())?.unwrap_or_default(),
    ))
}

/// The port of the file, which an option overrides.
pub(super) fn grpc_port(
    file: &ProxyFile,
    serve: &ServeOptions,
) -> Result<Option<ConfigOverride>, String> {
    let key = "listeners.grpc";
    let is_set = serve.overrides()?.iter().any(|flag| flag.key == key);
    let value = file
        .grpc_port
        .filter(|_| !is_set)
        .map(|port| i64::from(port).into());
    Ok(value.map(|value| ConfigOverride { key, value }))
}

pub fn run(options: MqproxyOptions) -> Result<(), String> {
    let (path, file) = read_file(options.file.as_deref())?;
    let mut script = MqScriptOptions {
        file: None,
        prints: false,
        words: options.words,
        serve: options.serve,
    };
    if options
        .mode
        .map_or(file.is_local, |mode| mode == MqproxyMode::Local)
    {
        script.file = options.broker_file;
        return super::broker(MqbrokerOptions {
            name_servers: options.name_servers,
            enable_proxy: true,
            proxy_file: path,
            mode: None,
            script,
        });
    }
    let port = grpc_port(&file, &script.serve)?;
    let name_servers = name_servers(options.name_servers, &file)?;
    let name_servers = NAME_SERVERS.get_or_init(|| name_servers);
    let launch = RocketmqLaunch {
        name_servers: name_servers.clone(),
        has_proxy: true,
        proxy_needs_credentials: file.access_key.is_some(),
        proxy: file.options,
        ..script.launch(RocketmqPart::NameServer)
    };
    let mut config = script.load(launch, port)?;
    if config.listeners.grpc.number().is_none() {
        return Err("the proxy needs a port in listeners.grpc".into());
    }
    check_access(&config)?;
    if options.broker_file.is_some() {
        config
            .warnings
            .push("-bc is without effect, as in RocketMQ, without -pm local".into());
    }
    config.foreign.keys.extend(file.keys);
    let _mark = RunningMark::set(&super::marks(PROXY_COMMAND)).inspect_err(|error| {
        let text = format!("mqshutdown will not find this process: {error}");
        config.warnings.push(text);
    });
    let parts = ServerParts {
        start_services: |context| troika::start_services(context, || fault(NAME_SERVERS.get()?)),
        ..troika::server_parts()
    };
    serve::serve_and_announce(&config, parts, &|_, _| {
        let thread = thread::Builder::new().name("listing".into());
        if let Err(error) = thread.spawn(|| announce(name_servers)) {
            tracing::warn!("the boot line will not be printed: {error}");
        }
    })
}

/// The proxy has no users, so it can enforce no setting about them.
fn check_access(config: &ServerConfig) -> Result<(), String> {
    let access = &config.access;
    let settings = [
        ("TROIKA_USER or another user", !config.users.is_empty()),
        ("definitions.file", config.definitions.file.is_some()),
        (
            "access.anonymous_networks",
            access.anonymous_networks.is_some(),
        ),
        ("access.default_users", !access.default_users),
        ("access.loopback_users", !access.loopback_users.is_empty()),
    ];
    match settings.into_iter().find(|(_, is_set)| *is_set) {
        Some((name, _)) => Err(format!(
            "{name} is refused: the proxy passes clients on, and the broker checks their credentials; set it \
             for mqbroker, and not for mqproxy"
        )),
        None => Ok(()),
    }
}

fn name_servers(option: Option<String>, file: &ProxyFile) -> Result<Vec<String>, String> {
    let list = match option {
        Some(list) => rocketmq::name_servers(&list).map_err(|why| format!("-n: {why}"))?,
        None if !file.name_servers.is_empty() => file.name_servers.clone(),
        None => rocketmq::name_servers(&rocketmq::default_name_servers())
            .map_err(|why| format!("NAMESRV_ADDR: {why}"))?,
    };
    match list.is_empty() {
        true => Err("the proxy needs a name server: give -n, or set NAMESRV_ADDR".into()),
        false => Ok(list),
    }
}

/// Prints the boot line when a broker has been reached.
fn announce(name_servers: &[String]) {
    for (attempt, why) in std::iter::from_fn(|| fault(name_servers)).enumerate() {
        if attempt % ATTEMPTS_PER_WARNING == 0 {
            tracing::warn!("the proxy has no broker yet: {}", why.escape_debug());
        }
        thread::sleep(RETRY_INTERVAL);
    }
    tracing::info!("the proxy serves the brokers of {}", name_servers.join(";"));
    if let Err(error) = super::log_files::append("proxy.log", STARTED) {
        tracing::warn!("cannot write the boot line to proxy.log: {error}");
    }
    terminal::output::tell(STARTED);
}
