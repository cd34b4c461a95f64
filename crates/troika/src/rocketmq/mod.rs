//! `troika mqnamesrv`, `mqbroker`, `mqproxy`, `mqshutdown` and [`mqadmin`]: RocketMQ's scripts.
//!
//! The first three are `serve` with the defaults of [`RocketmqLaunch`]. `running` lets `mqshutdown` find them.
//!
//! `mqnamesrv` and `mqbroker` are each a whole server, with only its own ports open. Neither hands its work to the
//! other, so either can be killed, replaced by Apache's, or moved to another machine. `mqshutdown` asks the kernel
//! who locks a file, because a process list also has Apache's servers, and a stored process id can belong to another
//! program after a crash.

mod listing;
mod log_files;
mod name_servers;
mod proxy_command;

use std::ffi::OsString;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, ValueEnum};
use config::foreign::rocketmq::{self, PROXY_COMMAND, ProxyFile, RocketmqLaunch, RocketmqPart};
use config::{ConfigOverride, ListenerName, ServerConfig};
use rustix::process::{Signal, kill_process};
use terminal::say::{print, say};

use crate::running::{self, RunningMark};
use crate::serve::{ForgetOption, ServeOptions};
use proxy_command::MqproxyMode;
pub use proxy_command::{MqproxyOptions, run as run_proxy};

const CONTROLLER_COMMAND: &str = "mqcontroller";
const COMMANDS: [&str; 7] = [
    "mqadmin",
    "mqbroker",
    CONTROLLER_COMMAND,
    "mqnamesrv",
    PROXY_COMMAND,
    "mqshutdown",
    "tools.sh",
];
/// Options of two letters, and their long forms.
const SHORT_OPTIONS: [(&str, &str); 3] = [
    ("-pc", "--proxyConfigPath"),
    ("-pm", "--proxyMode"),
    ("-bc", "--brokerConfigPath"),
];

/// Start a broker as RocketMQ's script does: it registers with name servers
///
/// Only RocketMQ's ports are open, and those that an option or a setting names. This machine reaches the console 5000
/// above the broker's port: localhost:15911. Unless a data directory is configured, it has one for its port in
/// ~/.local/state/troika. troika.toml is read only with --config.
#[derive(Args)]
pub struct MqbrokerOptions {
    /// Name servers, separated by semicolons [default: namesrvAddr of the file, else NAMESRV_ADDR]
    #[arg(short = 'n', long = "namesrvAddr", value_name = "HOST:PORT")]
    name_servers: Option<String>,
    /// Also be a proxy for all brokers of the name servers, at the ports 8081 and 8080
    #[arg(long)]
    enable_proxy: bool,
    /// Written -pc: the proxy's file [default: conf/rmq-proxy.json in ROCKETMQ_HOME, if it exists]
    #[arg(long = "proxyConfigPath", value_name = "FILE")]
    proxy_file: Option<PathBuf>,
    /// Written -pm. RocketMQ's script passes it to the proxy
    #[arg(
        long = "proxyMode",
        hide = true,
        ignore_case = true,
        requires = "enable_proxy"
    )]
    mode: Option<MqproxyMode>,
    #[command(flatten)]
    script: MqScriptOptions,
}

/// Start a name server as RocketMQ's script does: it lists the brokers that register with it
///
/// Only its own port is open, and those that an option or a setting names. Unless a data directory is configured,
/// it has one for its port in ~/.local/state/troika. troika.toml is read only with --config.
#[derive(Args)]
pub struct MqnamesrvOptions {
    /// Networks from which brokers may register, separated by commas [default: this machine, and --trust]
    #[arg(long, value_name = "NETWORKS")]
    allowed_brokers: Option<String>,
    /// Without effect, as in RocketMQ, although many guides have it
    #[arg(short = 'n', long = "namesrvAddr", hide = true)]
    name_servers: Option<String>,
    #[command(flatten)]
    script: MqScriptOptions,
}

/// Start a controller as RocketMQ's script does; the brokers elect their master without it
///
/// It is a name server at the controller's port.
#[derive(Args)]
pub struct MqcontrollerOptions {
    /// RocketMQ's configuration file
    #[arg(short = 'c', long = "configFile", value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    forget: ForgetOption,
}

#[derive(Args)]
struct MqScriptOptions {
    /// RocketMQ's configuration file
    #[arg(
        short = 'c',
        long = "configFile",
        alias = "brokerConfigPath",
        value_name = "FILE"
    )]
    file: Option<PathBuf>,
    /// Print the settings under RocketMQ's names, and start nothing; also written -m
    #[arg(
        short = 'p',
        long = "printConfigItem",
        short_alias = 'm',
        alias = "printImportantConfig"
    )]
    prints: bool,
    /// Without effect, as in RocketMQ, although many guides have them
    #[arg(hide = true)]
    words: Vec<String>,
    #[command(flatten)]
    serve: ServeOptions,
}

/// Stop all brokers, name servers or proxies that this user has started with these commands
///
/// It returns when they have ended. The exit code is 1 if none runs.
#[derive(Args)]
pub struct MqshutdownOptions {
    part: MqshutdownTarget,
}

#[derive(Clone, Copy, ValueEnum)]
enum MqshutdownTarget {
    Broker,
    Namesrv,
    Proxy,
    Controller,
    /// Troika has none
    #[value(name = "brokerContainer", hide = true)]
    BrokerContainer,
}

/// The folder in which the processes of a command mark themselves.
fn marks(command: &str) -> PathBuf {
    rocketmq::state_folder().join("running").join(command)
}

/// Adds the command if the program has its name, and spells out [`SHORT_OPTIONS`].
pub fn with_usual_words(mut words: Vec<OsString>) -> Vec<OsString> {
    let program = words.first().and_then(|word| Path::new(word).file_name());
    if let Some(name) = COMMANDS
        .into_iter()
        .find(|name| program.is_some_and(|it| it == *name))
    {
        words.splice(..1, ["troika".into(), name.into()]);
    }
    if words
        .get(1)
        .is_some_and(|word| word == "mqbroker" || word == PROXY_COMMAND)
    {
        for (short, long) in SHORT_OPTIONS {
            let flags = words.iter_mut().filter(|word| *word == short);
            flags.for_each(|flag| *flag = long.into());
        }
    }
    words
}

pub fn broker(mut options: MqbrokerOptions) -> Result<(), String> {
    if options.proxy_file.is_some() && !options.enable_proxy {
        return Err("-pc is refused without --enable-proxy".into());
    }
    if options.mode == Some(MqproxyMode::Cluster) {
        return Err("-pm cluster starts no broker; run mqproxy for that".into());
    }
    let mut proxy_file = ProxyFile::default();
    if options.enable_proxy {
        (_, proxy_file) = proxy_command::read_file(options.proxy_file.as_deref())?;
        // RocketMQ's script then starts the proxy, which has a default for the broker's file.
        let script = &mut options.script;
        if script.file.is_none() && !script.names_file()? {
            let named = proxy_file.broker_file.take();
            script.file = named.or_else(|| rocketmq::installed_file("broker.conf"));
        }
    }
    let port = proxy_command::grpc_port(&proxy_file, &options.script.serve)?;
    let split = |source: &str, list: &str| {
        rocketmq::name_servers(list).map_err(|why| format!("{source}: {why}"))
    };
    let flag = options
        .name_servers
        .as_deref()
        .map(|list| split("-n", list));
    let flag = flag.transpose()?.map(|list| ConfigOverride {
        key: "rocketmq.name_servers",
        value: list.into(),
    });
    let variable = flag.is_none().then(rocketmq::default_name_servers);
    let launch = RocketmqLaunch {
        name_servers: match proxy_file.name_servers.is_empty() {
            true => split("NAMESRV_ADDR", &variable.unwrap_or_default())?,
            false => proxy_file.name_servers,
        },
        has_proxy: options.enable_proxy,
        proxy_needs_credentials: proxy_file.access_key.is_some(),
        proxy: proxy_file.options,
        ..options.script.launch(RocketmqPart::Broker)
    };
    let mut config = options.script.load(launch, flag.into_iter().chain(port))?;
    config.foreign.keys.extend(proxy_file.keys);
    if config.rocketmq.name_servers.is_empty() {
        config.warnings.push(
            "no name server is named by -n, namesrvAddr or NAMESRV_ADDR; clients can use the broker's port as one"
                .into(),
        );
    }
    // In RocketMQ, such a broker runs within the proxy.
    let is_proxy = options.enable_proxy && !options.script.prints;
    let _mark = is_proxy.then(|| RunningMark::set(&marks(PROXY_COMMAND)));
    options.script.run(RocketmqPart::Broker, config)
}

pub fn name_server(options: &MqnamesrvOptions) -> Result<(), String> {
    let flag = options
        .allowed_brokers
        .as_deref()
        .map(|networks| ConfigOverride {
            key: "rocketmq.allowed_brokers",
            value: networks.into(),
        });
    let launch = options.script.launch(RocketmqPart::NameServer);
    let mut config = options.script.load(launch, flag)?;
    if options.name_servers.is_some() {
        let text =
            "-n is without effect, as in RocketMQ; --bind and --nameserver-port set the address";
        config.warnings.push(text.into());
    }
    options.script.run(RocketmqPart::NameServer, config)
}

pub fn controller(options: MqcontrollerOptions) -> Result<(), String> {
    const LOG: &str = "controller.log";
    const BOOT_LINE: &str = "The Controller boot success. serializeType=JSON";
    let port = ConfigOverride {
        key: "listeners.nameserver",
        value: i64::from(rocketmq::controller_port(options.file.as_deref())?).into(),
    };
    let script = MqScriptOptions {
        file: options.file,
        prints: false,
        words: Vec::new(),
        serve: ServeOptions::default(),
    };
    let mut config = script.load(script.launch(RocketmqPart::NameServer), [port])?;
    config.forgets_settings = options.forget.forget_settings;
    let _mark = RunningMark::set(&marks(CONTROLLER_COMMAND)).inspect_err(|error| {
        config
            .warnings
            .push(format!("mqshutdown will not find this process: {error}"));
    });
    let copy = log_files::LogCopy::new(LOG);
    let served = listing::serve_and_boot(&config, &copy, |_, _| {
        log_files::append_boot_line(LOG, BOOT_LINE);
        terminal::output::tell(BOOT_LINE);
    });
    copy.flush();
    served
}

impl MqScriptOptions {
    fn launch(&self, part: RocketmqPart) -> RocketmqLaunch {
        RocketmqLaunch {
            part,
            file: self.file.clone(),
            name_servers: Vec::new(),
            has_proxy: false,
            proxy_needs_credentials: false,
            proxy: Default::default(),
            state_folder: rocketmq::state_folder(),
        }
    }

    /// Whether Troika's own settings name the broker's file.
    fn names_file(&self) -> Result<bool, String> {
        if self.serve.config.is_none() && std::env::var_os("TROIKA__ROCKETMQ__FILE").is_none() {
            return Ok(false);
        }
        let config = self.load(self.launch(RocketmqPart::Broker), None)?;
        Ok(config.foreign.rocketmq_file.is_some())
    }

    fn load(
        &self,
        launch: RocketmqLaunch,
        flags: impl IntoIterator<Item = ConfigOverride>,
    ) -> Result<ServerConfig, String> {
        let flags = self.serve.overrides()?.into_iter().chain(flags);
        let (file, environment) = (
            self.serve.config.as_deref(),
            cli::local_config::environment(),
        );
        let mut config = ServerConfig::load_as_rocketmq(launch, file, environment, flags)
            .map_err(|error| error.to_string())?;
        config.forgets_settings = self.serve.forget.forget_settings;
        for word in &self.words {
            // A file that is left out may demand credentials.
            let is_path = word.contains(['.', '/']) && !word.contains(['=', ':']);
            if is_path || Path::new(word).is_file() {
                return Err(format!(
                    "unexpected argument {word:?}; a file is named with -c"
                ));
            }
            let key = word.split('=').next().unwrap_or_default();
            config.warnings.push(format!(
                "{key} on the command line is without effect, as in RocketMQ; write it into the file of -c"
            ));
        }
        Ok(config)
    }

    fn run(&self, part: RocketmqPart, mut config: ServerConfig) -> Result<(), String> {
        if self.prints {
            print(format_args!("{}", rocketmq::properties(&config, part)));
            return Ok(());
        }
        // A refused broker must not claim the store.
        config.check_other_data().map_err(|it| it.to_string())?;
        if rocketmq::claim_store(&config) {
            let again = config.read_again().map_err(|error| error.to_string())?;
            config.data_dir = again.data_dir;
        }
        let mark = RunningMark::set(&marks(part.command())).inspect_err(|error| {
            let text = format!("mqshutdown will not find this process: {error}");
            config.warnings.push(text);
        });
        if let (Ok(mark), RocketmqPart::Broker) = (&mark, part) {
            mark.describe(&config);
        }
        let file = self.file.as_ref().or(self.serve.config.as_ref());
        if let (Some(file), RocketmqPart::Broker) = (file, part) {
            // Then a take-over on the stopped broker needs --config.
            let _ = cli::started_brokers::note(&config, file);
        }
        let copy = log_files::LogCopy::new(match part {
            RocketmqPart::Broker => "broker.log",
            RocketmqPart::NameServer => "namesrv.log",
        });
        let served = listing::serve_and_boot(&config, &copy, move |config, addresses| {
            announce(part, config, addresses)
        });
        copy.flush();
        served
    }
}

/// Prints the lines that scripts wait for, and appends them to RocketMQ's logs.
fn announce(part: RocketmqPart, config: &ServerConfig, addresses: &[(ListenerName, SocketAddr)]) {
    let find = |name| {
        addresses
            .iter()
            .find(|(it, _)| *it == name)
            .map(|(_, at)| *at)
    };
    let mut lines = Vec::new();
    match part {
        RocketmqPart::NameServer => lines.extend(find(ListenerName::Nameserver).map(|at| {
            let line = format!("The Name Server boot success. serializeType=JSON, address {at}");
            ("namesrv.log", line)
        })),
        RocketmqPart::Broker => {
            let boot = find(ListenerName::Remoting).map(|at| broker_line(config, at));
            lines.extend(boot.clone().map(|line| ("broker.log", line)));
            if find(ListenerName::Grpc).is_some() {
                lines.extend(boot.map(|line| ("proxy.log", line)));
                lines.push(("proxy.log", proxy_command::STARTED.into()));
            }
        }
    }
    for (file, line) in &lines {
        log_files::append_boot_line(file, line);
    }
    lines.dedup_by(|later, earlier| later.1 == earlier.1);
    for (_, line) in lines {
        terminal::output::tell(&line);
    }
}

fn broker_line(config: &ServerConfig, mut at: SocketAddr) -> String {
    match config.broker.advertised_host {
        Some(ip) => at.set_ip(ip),
        None if at.ip().is_unspecified() => {
            at.set_ip(machine_address(config).unwrap_or(Ipv4Addr::LOCALHOST.into()))
        }
        None => {}
    }
    let at = match &config.broker.advertised_name {
        Some(name) => format!("{name}:{}", at.port()),
        None => at.to_string(),
    };
    let line = format!(
        "The broker[{}, {at}] boot success. serializeType=JSON",
        config.broker.name
    );
    match config.rocketmq.name_servers.as_slice() {
        [] => line,
        all => format!("{line} and name server is {}", all.join(";")),
    }
}

/// The address from which this machine reaches a name server on the network, or else its address in a trusted
/// network. No packet is sent.
fn machine_address(config: &ServerConfig) -> Option<IpAddr> {
    let name_servers = config.rocketmq.name_servers.iter();
    let found = name_servers.flat_map(|it| it.to_socket_addrs().into_iter().flatten());
    let mut sources = found.filter_map(|to| server::source_towards(to.ip()));
    let source = sources.find(|ip| !ip.is_loopback());
    source.or_else(|| troika::machine_address::trusted_address(config))
}

pub fn shut_down(options: &MqshutdownOptions) -> Result<ExitCode, String> {
    let name = match options.part {
        MqshutdownTarget::Broker => RocketmqPart::Broker.command(),
        MqshutdownTarget::Namesrv => RocketmqPart::NameServer.command(),
        MqshutdownTarget::Proxy => PROXY_COMMAND,
        MqshutdownTarget::Controller => CONTROLLER_COMMAND,
        MqshutdownTarget::BrokerContainer => "broker container",
    };
    let processes = running::processes(&marks(name))
        .map_err(|error| format!("cannot look for {name}: {error}"))?;
    if processes.is_empty() {
        say!("No {name} running.");
        return Ok(ExitCode::FAILURE);
    }
    for process in &processes {
        let id = process.as_raw_pid();
        say!("The {name}({id}) is running...");
        match kill_process(*process, Signal::TERM) {
            Ok(()) | Err(rustix::io::Errno::SRCH) => {
                say!("Send shutdown request to {name}({id}) OK")
            }
            Err(error) => return Err(format!("process {id} cannot be stopped: {error}")),
        }
    }
    processes.into_iter().for_each(rabbitmqctl::wait_for_end);
    Ok(ExitCode::SUCCESS)
}
