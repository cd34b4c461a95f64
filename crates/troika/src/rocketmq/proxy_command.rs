//! `troika mqproxy`: a server without a broker, for its log and status, beside the ports of the proxy.

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, OnceLock};

use clap::{Args, ValueEnum};
use config::foreign::rocketmq::{self, PROXY_COMMAND, ProxyFile, RocketmqLaunch, RocketmqPart};
use config::{ConfigOverride, ListenerName, ServerConfig, TlsMode};
use server::parts::ServerParts;

use super::proxy::{self, ProxyPort, SeparateProxy};
use super::{MqScriptOptions, MqbrokerOptions};
use crate::running::RunningMark;
use crate::serve::{self, ServeOptions};

const REMOTING_PORT: u16 = 8080;
pub(super) const STARTED: &str = "rocketmq-proxy startup successfully";

/// The proxy of this process, for its status.
static PROXY: OnceLock<Arc<SeparateProxy>> = OnceLock::new();

/// Start a proxy as RocketMQ's script does: it serves gRPC clients for the broker that the name servers list
///
/// Its ports are 8081, and 8080 for remoting. It admits only this machine and trusted networks.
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
    #[command(flatten)]
    serve: ServeOptions,
}

#[derive(Clone, Copy, PartialEq, Eq, ValueEnum)]
enum MqproxyMode {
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
            assignments: Vec::new(),
            script,
        });
    }
    if let Some(path) = &path {
        file.check_separate(path)
            .map_err(|error| error.to_string())?;
    }
    let name_servers = name_servers(options.name_servers, &file)?;
    let launch = RocketmqLaunch {
        has_proxy: true,
        ..script.launch(RocketmqPart::NameServer)
    };
    let mut config = script.load(launch, grpc_port(&file, &script.serve)?)?;
    check_access(&config)?;
    if options.broker_file.is_some() {
        config
            .warnings
            .push("-bc is without effect, as in RocketMQ, without -pm local".into());
    }
    let listeners = Mutex::new(listen(&mut config, file.remoting_port)?);
    config.foreign.keys.extend(file.keys);
    let _mark = RunningMark::set(&super::marks(PROXY_COMMAND)).inspect_err(|error| {
        let text = format!("mqshutdown will not find this process: {error}");
        config.warnings.push(text);
    });
    let proxy = PROXY.get_or_init(|| SeparateProxy::new(name_servers, config.trust()));
    let parts = ServerParts {
        start_services: |context| troika::start_services(context, || PROXY.get()?.fault()),
        ..troika::server_parts()
    };
    serve::serve_and_announce(&config, parts, &|_, _| {
        let listeners = std::mem::take(&mut *listeners.lock().expect("this is its only use"));
        for (_, listener) in &listeners {
            if let Ok(at) = listener.local_addr() {
                tracing::info!("the proxy listens at {at}");
            }
        }
        if let Err(error) = proxy.start(listeners, announce) {
            tracing::error!("the proxy cannot start: {error}");
        }
    })
}

/// The proxy reads no request, so it can enforce no setting about logins.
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
        ("tls.client_ca", config.tls.has_client_ca()),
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
        None => rocketmq::name_servers(&std::env::var("NAMESRV_ADDR").unwrap_or_default())
            .map_err(|why| format!("NAMESRV_ADDR: {why}"))?,
    };
    match list.is_empty() {
        true => Err("the proxy needs a name server: give -n, or set NAMESRV_ADDR".into()),
        false => Ok(list),
    }
}

/// The default port for remoting is skipped if it is taken.
fn listen(
    config: &mut ServerConfig,
    remoting: Option<u16>,
) -> Result<Vec<(ProxyPort, TcpListener)>, String> {
    let grpc = config.listeners.grpc.number();
    let grpc = grpc.ok_or("the proxy needs a port in listeners.grpc")?;
    if config.listeners.tls_mode(ListenerName::Grpc) == Some(TlsMode::Required) {
        return Err(
            "the proxy passes TLS on to the broker; set listeners.tls_required there".into(),
        );
    }
    let hosts = config.listeners.hosts(ListenerName::Grpc);
    let bind = |kind, port| {
        let bound = proxy::bind(hosts, port);
        let bound =
            bound.map_err(|error| format!("the proxy cannot listen at port {port}: {error}"))?;
        Ok::<_, String>(bound.into_iter().map(move |listener| (kind, listener)))
    };
    let mut all = Vec::from_iter(bind(ProxyPort::Grpc, grpc)?);
    match bind(ProxyPort::Remoting, remoting.unwrap_or(REMOTING_PORT)) {
        Ok(bound) => all.extend(bound),
        Err(why) if remoting.is_none() => config.warnings.push(format!("{why}; it is skipped")),
        Err(why) => return Err(why),
    }
    Ok(all)
}

fn announce() {
    if let Err(error) = super::log_files::append("proxy.log", STARTED) {
        tracing::warn!("cannot write the boot line to proxy.log: {error}");
    }
    terminal::output::tell(STARTED);
}
