//! `troika activemq`: the tasks of ActiveMQ's start script, for the broker in one of its folders.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use api::answer::ServerStatus;
use api::client::{ControlClient, ControlClientError};
use api::question;
use clap::{Args, ValueEnum};
use cli::local_config;
use config::foreign::{KeyOutcome, activemq};
use config::{ConfigOverride, ServerConfig};
use rustix::process::{Pid, Signal, kill_process};
use terminal::say::{complain_plainly, say};
use toml::Value;

use crate::detach::detach;
use crate::serve;

const USUAL_PORT: u16 = 61616;
/// Below ActiveMQ's data folder.
const DATA_DIR: &str = "troika";

/// Start or stop the broker of an ActiveMQ folder, with its conf/activemq.xml
///
/// The folder is ACTIVEMQ_BASE, else the working directory or its parent, else ACTIVEMQ_HOME. The data are in its
/// data/troika. A conf/troika.toml overrides the XML. If OpenWire's port is not 61616, the system chooses the ports
/// that the files do not name, so that several brokers run on one machine.
#[derive(Args)]
pub struct ActivemqOptions {
    task: ActivemqTask,
    /// Another activemq.xml or folder; also written xbean:file:PATH
    file: Option<String>,
    #[command(flatten)]
    trust: serve::TrustOption,
}

#[derive(Clone, Copy, ValueEnum)]
enum ActivemqTask {
    /// Start it in the background, and return when it is ready
    Start,
    /// Run it in the foreground
    Console,
    /// Stop it, and return when it has ended
    Stop,
    /// Stop it if it runs, and start it
    Restart,
    /// Say whether it runs; the exit code is 1 if not
    Status,
}

pub fn run(options: &ActivemqOptions) -> Result<ExitCode, String> {
    let trust = options.trust.networks.as_deref();
    let (file, config) = match load_in_image(options)? {
        Some(config) => (config.foreign.activemq_file.clone(), Ok(config)),
        None => {
            let file = find_file(options.file.as_deref())?;
            let config = load(&file, &usual_dir(&file), trust);
            (Some(file), config)
        }
    };
    let file = file.as_deref();
    // A mistake in the file must not keep a server from being stopped.
    let data_dir = match &config {
        Ok(config) => config.data_dir.0.clone(),
        Err(_) => file.map(usual_dir).unwrap_or_default(),
    };
    match options.task {
        ActivemqTask::Console => serve::serve_configured(&config?)?,
        ActivemqTask::Start => start(file, &config?, trust)?,
        ActivemqTask::Stop => stop(&data_dir)?,
        ActivemqTask::Restart => {
            let config = config?;
            stop(&data_dir)?;
            start(file, &config, trust)?;
        }
        ActivemqTask::Status => match process(&data_dir)? {
            Some(process) => say!("the broker is running as process {process}"),
            None => {
                say!("the broker is not running");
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
    if let (Some(in_use), ActivemqTask::Status | ActivemqTask::Stop) = (in_use, options.task) {
        config.data_dir.0 = in_use;
    }
    Ok(Some(config))
}

fn usual_dir(file: &Path) -> PathBuf {
    activemq::data_folder(file).join(DATA_DIR)
}

fn find_file(named: Option<&str>) -> Result<PathBuf, String> {
    let variable = |name| {
        std::env::var_os(name)
            .filter(|it| !it.is_empty())
            .map(PathBuf::from)
    };
    let places: Vec<PathBuf> = match (
        named,
        variable("ACTIVEMQ_CONF").or(variable("ACTIVEMQ_BASE")),
    ) {
        (Some(named), _) => {
            let named = named.strip_prefix("xbean:").unwrap_or(named);
            let named = named.strip_prefix("file:").unwrap_or(named);
            vec![named.into(), Path::new("conf").join(named)]
        }
        (None, Some(folder)) => vec![folder],
        (None, None) => {
            let here = std::env::current_dir().map_err(|error| error.to_string())?;
            let parent = here.parent().map(PathBuf::from);
            [Some(here), parent, variable("ACTIVEMQ_HOME")]
                .into_iter()
                .flatten()
                .collect()
        }
    };
    let mut existing = places.iter().filter(|place| place.exists());
    let found = existing.find_map(|place| activemq::find(place)).ok_or_else(|| {
        let first = places[0].display();
        format!("there is no activemq.xml at {first}; run this in ActiveMQ's folder, or name the file")
    })?;
    std::path::absolute(found).map_err(|error| error.to_string())
}

/// The settings of the files, with the defaults of this command.
fn load(file: &Path, data_dir: &Path, trust: Option<&str>) -> Result<ServerConfig, String> {
    let text = |path: &Path| Value::from(path.to_string_lossy().into_owned());
    let own = Some(file.with_file_name("troika.toml")).filter(|own| own.exists());
    let with = |defaults: Vec<(&'static str, Value)>| {
        let flags = defaults.into_iter().chain([("activemq.file", text(file))]);
        let flags = flags.chain(trust.map(|it| (config::trust::TRUST_KEY, it.into())));
        let flags = flags.map(|(key, value)| ConfigOverride { key, value });
        local_config::load(None, Some(own.as_deref().unwrap_or(file)), flags.collect())
    };
    let plain = with(Vec::new())?;
    if plain.image.is_some() {
        return Ok(plain);
    }
    let mut unset = plain.effective_settings();
    unset.retain(|setting| setting.origin.is_none());
    let mut defaults = vec![("data_dir", text(data_dir))];
    if plain.listeners.openwire != USUAL_PORT {
        let is_port = |key: &str| key.starts_with("listeners.");
        let open = unset
            .iter()
            .filter(|it| is_port(it.key) && it.value.is_u64());
        defaults.extend(open.map(|setting| (setting.key, 0.into())));
    }
    defaults.retain(|(key, _)| unset.iter().any(|setting| setting.key == *key));
    with(defaults)
}

/// `None` if no server runs.
fn process(data_dir: &Path) -> Result<Option<u32>, String> {
    Ok(status(data_dir)?.map(|status| status.process))
}

fn status(data_dir: &Path) -> Result<Option<ServerStatus>, String> {
    let status = ControlClient::connect(data_dir).and_then(|mut it| it.ask(&question::status()));
    match status {
        Ok(status) => Ok(Some(status.result)),
        Err(ControlClientError::NotRunning { .. }) => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}

fn start(file: Option<&Path>, config: &ServerConfig, trust: Option<&str>) -> Result<(), String> {
    let data_dir = &config.data_dir.0;
    if let Some(process) = process(data_dir)?.filter(|_| !config.standby) {
        say!("the broker is already running as process {process}");
        return Ok(());
    }
    for key in &config.foreign.keys {
        if let KeyOutcome::Omitted(_) | KeyOutcome::Changed(_) = key.outcome {
            complain_plainly(&key.to_string());
        }
    }
    for warning in &config.warnings {
        complain_plainly(warning);
    }
    let log = file
        .map_or(data_dir.clone(), activemq::data_folder)
        .join("troika.log");
    let words = ["activemq".into(), "console".into()].into_iter();
    let trust = trust.map(|it| format!("--trust={it}").into());
    let process = detach(words.chain(file.map(Into::into)).chain(trust), &log)?;
    say!(
        "the broker runs as process {process}; its log is {}",
        log.display()
    );
    // A standby has no ports yet, and the other server answers.
    if let Some(status) = status(data_dir)?.filter(|it| it.process == process) {
        say!("{}", cli::ports_line(&status));
    }
    say!(
        "other commands reach it with --data-dir {}",
        data_dir.display()
    );
    Ok(())
}

fn stop(data_dir: &Path) -> Result<(), String> {
    let Some(id) = process(data_dir)? else {
        say!("the broker is not running");
        return Ok(());
    };
    let process = i32::try_from(id).ok().and_then(Pid::from_raw);
    let process = process.ok_or("the server has no process id")?;
    kill_process(process, Signal::TERM)
        .map_err(|error| format!("process {id} cannot be stopped: {error}"))?;
    rabbitmqctl::wait_for_end(process);
    say!("the broker has stopped");
    Ok(())
}
