//! `troika rabbitmq-server`: `serve` with RabbitMQ's defaults, for a node that others can join.

use std::env;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use clap::Args;
use cli::local_config;
use config::{RabbitmqNode, ServerConfig};
use terminal::say::say;

use crate::detach::detach;
use crate::serve::{self, ServeOptions};

const NAME: &str = "rabbitmq-server";
const DETACHED: &str = "--detached";
/// In the data directory, unless `RABBITMQ_LOG_BASE` is set.
const LOG_FOLDER: &str = "logs";

/// Start a server as RabbitMQ's script does: other nodes with its .erlang.cookie can join it
///
/// It listens on all addresses, also at port 25672, and is named rabbit@HOST or as RABBITMQ_NODENAME says. Unless a
/// data directory is configured, it has one in ~/.local/state/troika, where all commands find it.
#[derive(Args)]
pub struct RabbitmqServerOptions {
    /// Return when the server is ready, and leave it running; also written -detached
    #[arg(long)]
    detached: bool,
    #[command(flatten)]
    serve: ServeOptions,
}

/// Adds the command if the program has its name, and spells `-detached` as an option.
pub fn with_usual_words(mut words: Vec<OsString>) -> Vec<OsString> {
    let program = words.first().and_then(|word| Path::new(word).file_name());
    if program.is_some_and(|program| program == NAME) {
        words.splice(..1, ["troika".into(), NAME.into()]);
    }
    if words.get(1).is_some_and(|word| word == NAME) {
        let flags = words.iter_mut().filter(|word| *word == "-detached");
        flags.for_each(|flag| *flag = DETACHED.into());
    }
    words
}

pub fn run(options: &RabbitmqServerOptions) -> Result<(), String> {
    let node = local_config::rabbitmq_node()?;
    let load = || {
        let (file, flags) = (options.serve.config.as_deref(), options.serve.overrides()?);
        local_config::load(Some(node.clone()), file, flags)
    };
    let mut config = load()?;
    let uses_cookie = config
        .cluster_section()
        .is_some_and(|it| it.secret_file == node.cookie_file());
    if uses_cookie && node.create_cookie() {
        config = load()?;
    }
    if options.detached {
        return start_detached(&node, &config);
    }
    if let Some(file) = variable("RABBITMQ_PID_FILE") {
        let written = fs::write(&file, format!("{}\n", std::process::id()));
        written.map_err(|error| {
            format!(
                "RABBITMQ_PID_FILE: cannot write {}: {error}",
                file.display()
            )
        })?;
    }
    serve::serve_configured(&config)
}

fn variable(name: &str) -> Option<PathBuf> {
    env::var_os(name)
        .filter(|it| !it.is_empty())
        .map(PathBuf::from)
}

/// Starts this command again in the background.
fn start_detached(node: &RabbitmqNode, config: &ServerConfig) -> Result<(), String> {
    let folder =
        variable("RABBITMQ_LOG_BASE").unwrap_or_else(|| config.data_dir.0.join(LOG_FOLDER));
    let path = folder.join(format!("{}.log", node.name()));
    let words = with_usual_words(env::args_os().collect()).into_iter();
    let process = detach(words.skip(1).filter(|word| word != DETACHED), &path)?;
    let (name, log) = (node.name(), path.display());
    say!("{name} runs as process {process}; its log is {log}");
    Ok(())
}
