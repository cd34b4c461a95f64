//! `troika activemq`: the tasks of ActiveMQ's start script, for the broker in one of its folders.

mod installation;
mod instance;
mod query;

use std::path::Path;
use std::process::ExitCode;

use api::client::ControlClient;
use clap::{Args, ValueEnum};
use cli::local_config;
use config::foreign::KeyOutcome;
use config::foreign::activemq::{self, XmlSurroundings};
use config::used_settings::UsedSettings;
use config::{ConfigOrigin, ConfigOverride, ServerConfig};
use rustix::process::{Pid, Signal, kill_process};
use server::nodes::shared_store::{self, StoreHolder};
use terminal::say::{complain_plainly, say};
use toml::Value;

use crate::detach::detach;
use crate::serve;
pub use installation::with_usual_words;
pub use instance::mark_in_image;
use instance::{BrokerInstance, status};
use query::QueryTask;

const NOT_RUNNING: &str = "the broker is not running; in ActiveMQ's words: ActiveMQ not running";
const USUAL_PORT: u16 = 61616;
const STOCK_PORTS: [(&str, u16); 2] = [("listeners.amqp", 5672), ("listeners.mqtt", 1883)];

/// Start or stop the broker of an ActiveMQ folder, with its conf/activemq.xml
///
/// The folder is ACTIVEMQ_BASE, else that of a link bin/activemq to this program, else the working directory or its
/// parent, else ACTIVEMQ_HOME. Its data/troika leads to the data, which are in the file's store: brokers with the same
/// store are master and slave. A conf/troika.toml overrides the XML. If OpenWire's port is not 61616, the system
/// chooses the ports that the files do not name, so that several brokers run on one machine. Words like
/// -Djetty.host=0.0.0.0 define Java's system properties.
#[derive(Args)]
#[command(
    args_conflicts_with_subcommands = true,
    subcommand_negates_reqs = true,
    version
)]
pub struct ActivemqOptions {
    #[command(subcommand)]
    query: Option<QueryTask>,
    #[arg(required = true)]
    task: Option<ActivemqTask>,
    /// Another activemq.xml or folder; also written xbean:file:PATH
    file: Option<String>,
    /// For `stop`; a folder has only one broker
    #[arg(long, hide = true)]
    all: bool,
    #[command(flatten)]
    jmx: query::JmxOptions,
    #[command(flatten)]
    trust: serve::TrustOption,
    #[command(flatten)]
    forget: serve::ForgetOption,
}

#[derive(Clone, Copy, ValueEnum)]
enum ActivemqTask {
    /// Start it in the background, and return when it is ready, or waits as a slave
    Start,
    /// Run it in the foreground
    Console,
    /// Stop it, and return when it has ended
    Stop,
    /// End it with SIGKILL
    Kill,
    /// Stop it if it runs, and start it
    Restart,
    /// Say whether it runs; the exit code is 1 if not
    Status,
}

impl ActivemqOptions {
    /// Whether this process becomes the broker.
    pub fn serves(&self) -> bool {
        matches!(self.task, Some(ActivemqTask::Console))
    }
}

pub fn run(options: &ActivemqOptions) -> Result<ExitCode, String> {
    let trust = options.trust.networks.as_deref();
    let (file, mut config) = match load_in_image(options)? {
        Some(config) => (config.foreign.activemq_file.clone(), Ok(config)),
        None => {
            let file = match (
                installation::find_file(options.file.as_deref()),
                &options.query,
            ) {
                // The server of a package has no activemq.xml.
                (Err(_), Some(query)) => {
                    query.run(&local_config::server_config(None)?.data_dir.0)?;
                    return Ok(ExitCode::SUCCESS);
                }
                (file, _) => file?,
            };
            let config = load(&file, trust);
            (Some(file), config)
        }
    };
    if let Ok(config) = &mut config {
        config.forgets_settings = options.forget.forget_settings;
    }
    let broker = BrokerInstance {
        file: file.as_deref(),
        config: config.as_ref().ok(),
    };
    let valid = || config.as_ref().map_err(String::clone);
    let meant = || {
        let neighbour = || broker.only_neighbour().filter(|_| options.file.is_none());
        broker.process().map(|own| own.or_else(neighbour))
    };
    let Some(task) = options.task else {
        // A master may answer at the directory of a slave that has ended.
        meant()?.ok_or("the broker is not running")?;
        let dirs = [
            Some(broker.own_dir()),
            broker.config.map(|it| it.data_dir.0.clone()),
        ];
        let serving = dirs
            .into_iter()
            .flatten()
            .find(|it| ControlClient::finds_server(it));
        let query = options
            .query
            .as_ref()
            .expect("a task is required without it");
        query.run(&serving.ok_or("the broker starts, or waits for its data")?)?;
        return Ok(ExitCode::SUCCESS);
    };
    match task {
        ActivemqTask::Console => {
            let _mark = broker.mark().inspect_err(|error| {
                complain_plainly(&format!(
                    "`activemq stop` will not find this broker: {error}"
                ));
            });
            let config = valid()?;
            if installation::variable("ACTIVEMQ_USER").is_some()
                && rustix::process::geteuid().is_root()
            {
                complain_plainly("ACTIVEMQ_USER is without effect; run the script as that user");
            }
            let _pid_file = broker.write_pid_file(config);
            serve::serve_configured(config)?;
        }
        ActivemqTask::Start => start(&broker, valid()?, trust)?,
        ActivemqTask::Stop => stop(meant()?, Signal::TERM)?,
        ActivemqTask::Kill => stop(meant()?, Signal::KILL)?,
        ActivemqTask::Restart => {
            let config = valid()?;
            // A broker that could not start again keeps running.
            UsedSettings::check(config).map_err(|it| it.to_string())?;
            stop(meant()?, Signal::TERM)?;
            start(&broker, config, trust)?;
        }
        ActivemqTask::Status => match meant()? {
            Some(process) => report(&broker, process)?,
            None => {
                say!("{NOT_RUNNING}");
                return Ok(ExitCode::FAILURE);
            }
        },
    }
    Ok(ExitCode::SUCCESS)
}

/// The image finds a mounted file by itself, and needs none. `None` outside the image, and for a file that is named.
fn load_in_image(options: &ActivemqOptions) -> Result<Option<ServerConfig>, String> {
    if options.file.is_some() || std::env::var_os(config::IMAGE_VARIABLE).is_none() {
        return Ok(None);
    }
    let trust = options.trust.networks.as_deref().map(|it| ConfigOverride {
        key: config::trust::TRUST_KEY,
        value: it.into(),
    });
    let mut config = local_config::load(None, None, Vec::from_iter(trust))?;
    let in_use = config.image.as_ref().and_then(|it| it.in_use.clone());
    if let (
        Some(in_use),
        None | Some(ActivemqTask::Status | ActivemqTask::Stop | ActivemqTask::Kill),
    ) = (in_use, options.task)
    {
        config.data_dir.0 = in_use;
    }
    Ok(Some(config))
}

/// The settings of the files, with the defaults of this command.
pub(crate) fn load(file: &Path, trust: Option<&str>) -> Result<ServerConfig, String> {
    let text = |path: &Path| Value::from(path.to_string_lossy().into_owned());
    let own = Some(file.with_file_name("troika.toml")).filter(|own| own.exists());
    let with = |defaults: Vec<(&'static str, Value)>| {
        let flags = defaults.into_iter().chain([("activemq.file", text(file))]);
        let flags = flags.chain(trust.map(|it| (config::trust::TRUST_KEY, it.into())));
        let flags = flags.map(|(key, value)| ConfigOverride { key, value });
        local_config::load(None, Some(own.as_deref().unwrap_or(file)), flags.collect())
    };
    let plain = with(Vec::new())?;
    if plain.image.is_some() || plain.listeners.openwire == USUAL_PORT {
        return Ok(plain);
    }
    let mut unset = plain.effective_settings();
    unset.retain(|it| {
        let is_default = match &it.origin {
            None => true,
            // Copies of the stock file keep its connectors for AMQP and MQTT, whose ports the first broker needs.
            Some(ConfigOrigin::File(path)) if Some(path) != own.as_ref() => STOCK_PORTS
                .iter()
                .any(|(key, port)| it.key == *key && it.value == *port),
            Some(_) => false,
        };
        is_default && it.key.starts_with("listeners.") && it.value.is_u64()
    });
    with(
        unset
            .iter()
            .map(|setting| (setting.key, 0.into()))
            .collect(),
    )
}

/// Says whether a running broker is a slave, and which messages it lacks.
fn report(broker: &BrokerInstance<'_>, process: u32) -> Result<(), String> {
    let store = broker
        .config
        .and_then(|it| Some((it.foreign.activemq_store.as_ref()?, &it.data_dir.0)));
    let master = store.and_then(|(store, _)| shared_store::holder(store));
    let is_slave = master.is_some_and(|it| it != StoreHolder::Troika(Some(process)));
    // A server of an earlier release has its data in the former directory.
    let serving = match store {
        Some((_, data_dir)) if master.is_some() => status(data_dir),
        Some(_) | None => status(&broker.own_dir()),
    };
    let serving = if is_slave {
        serving.unwrap_or_default()
    } else {
        serving?
    };
    match (serving.map(|status| status.process == process), is_slave) {
        (Some(true), _) => say!("the broker is running as process {process}"),
        (None, false) => {
            say!("the broker is running as process {process}; it starts, or waits for its data")
        }
        (Some(false), _) | (None, true) => {
            say!("the broker is running as process {process}, as a slave with closed ports");
        }
    }
    // Health checks search for these words.
    say!("in ActiveMQ's words: ActiveMQ is running (pid '{process}')");
    let unused = store
        .into_iter()
        .flat_map(|(store, data_dir)| store.unused_data(data_dir));
    unused.for_each(|line| complain_plainly(&line));
    Ok(())
}

fn start(
    broker: &BrokerInstance<'_>,
    config: &ServerConfig,
    trust: Option<&str>,
) -> Result<(), String> {
    let (file, data_dir) = (broker.file, &config.data_dir.0);
    if let Some(process) = broker
        .process()?
        .filter(|_| !config.standby || config.image.is_none())
    {
        say!("the broker is already running as process {process}");
        return Ok(());
    }
    // The log may create the data directory.
    config.check_other_data().map_err(|it| it.to_string())?;
    for key in &config.foreign.keys {
        if let KeyOutcome::Omitted(_) | KeyOutcome::Changed(_) = key.outcome {
            complain_plainly(&key.to_string());
        }
    }
    for warning in &config.warnings {
        complain_plainly(warning);
    }
    let log = file
        .map_or(data_dir.clone(), |it| {
            activemq::data_folder(it, XmlSurroundings::REAL)
        })
        .join("troika.log");
    // A failed start is explained from the log, so that must be a file.
    let named = installation::variable("ACTIVEMQ_OUT").filter(|it| !it.starts_with("/dev"));
    let log = named.unwrap_or(log);
    let words = ["activemq".into(), "console".into()].into_iter();
    let trust = trust.map(|it| format!("--trust={it}").into());
    let forget = config.forgets_settings.then(|| "--forget-settings".into());
    let store = config.foreign.activemq_store.as_ref();
    let unmoved = store.and_then(|store| store.unmoved(data_dir));
    let process = detach(
        words.chain(file.map(Into::into)).chain(trust).chain(forget),
        data_dir,
        &log,
    )?;
    say!(
        "the broker runs as process {process}; its log is {}",
        log.display()
    );
    // A slave has no ports yet, and the master answers, if it can.
    let serving = status(data_dir).unwrap_or_default();
    match (serving.filter(|it| it.process == process), store) {
        (Some(status), _) => say!("{}", cli::ports_line(&status)),
        (None, Some(store)) => {
            say!("{}", store.slave_line());
            if let Some(apache @ StoreHolder::Activemq) = shared_store::holder(store) {
                complain_plainly(&apache.to_string());
            }
        }
        (None, None) => {}
    }
    if let Some(store) = store {
        if let Some(former) = unmoved.filter(|_| store.unmoved(data_dir).is_none()) {
            say!(
                "the data of {} is in the store from now on",
                former.display()
            );
        }
        store
            .unused_data(data_dir)
            .iter()
            .for_each(|line| complain_plainly(line));
    }
    say!(
        "other commands reach it with --data-dir {}",
        data_dir.display()
    );
    Ok(())
}

fn stop(process: Option<u32>, signal: Signal) -> Result<(), String> {
    let Some(id) = process else {
        say!("{NOT_RUNNING}");
        return Ok(());
    };
    let process = i32::try_from(id).ok().and_then(Pid::from_raw);
    let process = process.ok_or("the server has no process id")?;
    kill_process(process, signal)
        .map_err(|error| format!("process {id} cannot be stopped: {error}"))?;
    rabbitmqctl::wait_for_end(process);
    say!("the broker has stopped");
    Ok(())
}
