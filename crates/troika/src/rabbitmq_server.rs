//! `troika rabbitmq-server`: `serve` with RabbitMQ's defaults, for a node that others can join.

use std::env;
use std::ffi::{OsStr, OsString};
use std::fs;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Args;
use cli::local_config;
use config::{RabbitmqNode, ServerConfig};
use rustix::fs::{Access, access};
use terminal::say::say;

use crate::detach::detach;
use crate::file_owner::files_of_settings;
use crate::serve::{self, ServeOptions};

const NAME: &str = "rabbitmq-server";
const DETACHED: &str = "--detached";
const START_ARGUMENTS: &str = "RABBITMQ_SERVER_START_ARGS";
/// In the data directory, unless `RABBITMQ_LOG_BASE` is set.
const LOG_FOLDER: &str = "logs";
/// Start scripts for RabbitMQ's image follow the log in this folder.
const IMAGE_LOG_BASE: &str = "/var/log/rabbitmq";
/// RabbitMQ has its PID file in this folder, unless a variable names another.
const MNESIA_BASE: &str = "/var/lib/rabbitmq/mnesia";

/// Start a server as RabbitMQ's script does: other nodes with its .erlang.cookie can join it
///
/// It listens on all addresses, also at port 25672, and is named rabbit@HOST or as RABBITMQ_NODENAME says. Unless a
/// data directory is configured, it has one in ~/.local/state/troika, where all commands find it.
#[derive(Args)]
pub struct RabbitmqServerOptions {
    /// Return when the server is ready, and leave it running; also written -detached
    #[arg(long)]
    pub detached: bool,
    #[command(flatten)]
    serve: ServeOptions,
}

/// Adds the command if the program has its name, spells `-detached` as an option, and leaves out Erlang's arguments.
pub fn with_usual_words(words: Vec<OsString>) -> Vec<OsString> {
    split_words(words).0
}

/// Our words, and Erlang's. Those begin with a word such as `+S` or `-rabbit`, and end before our next long option.
fn split_words(mut words: Vec<OsString>) -> (Vec<OsString>, Vec<OsString>) {
    let program = words.first().and_then(|word| Path::new(word).file_name());
    if program.is_some_and(|program| program == NAME) {
        words.splice(..1, ["troika".into(), NAME.into()]);
    }
    let (mut of_erlang, mut is_erlang) = (Vec::new(), false);
    if words.get(1).is_none_or(|word| word != NAME) {
        return (words, of_erlang);
    }
    for (at, mut word) in words.split_off(2).into_iter().enumerate() {
        if word == "-detached" {
            word = DETACHED.into();
        }
        match word.as_encoded_bytes() {
            // Many guides have this word, which Erlang ignores.
            b"start" if at == 0 || words.last().is_some_and(|it| it == DETACHED) => continue,
            [b'-', b'-', ..] => is_erlang = false,
            [b'+', ..] | [b'-', _, b'a'..=b'z', ..] => is_erlang = true,
            _ => {}
        }
        if is_erlang {
            of_erlang.push(word);
        } else {
            words.push(word);
        }
    }
    (words, of_erlang)
}

/// RabbitMQ's script appends its arguments to those of a variable. So this process starts again with them there.
fn pass_erlang_arguments() -> Result<(), String> {
    let (words, of_erlang) = split_words(env::args_os().collect());
    if of_erlang.is_empty() {
        return Ok(());
    }
    let all = Vec::from_iter(env::var_os(START_ARGUMENTS).into_iter().chain(of_erlang));
    let program = env::current_exe().map_err(|error| error.to_string())?;
    let mut again = Command::new(program);
    again.arg0("troika").args(&words[1..]);
    let error = again.env(START_ARGUMENTS, all.join(OsStr::new(" "))).exec();
    Err(format!("cannot start again: {error}"))
}

pub fn run(options: &RabbitmqServerOptions) -> Result<(), String> {
    pass_erlang_arguments()?;
    let node = local_config::rabbitmq_node()?;
    let load = || {
        let (file, flags) = (options.serve.config.as_deref(), options.serve.overrides()?);
        local_config::load(Some(node.clone()), file, flags)
    };
    let mut config = load()?;
    if let Some(folder) = folder_of_service(&config).filter(|_| options.serve.config.is_none()) {
        env::set_current_dir(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        config = load()?;
    }
    // The log of a detached server may create the data directory.
    config.check_other_data().map_err(|it| it.to_string())?;
    let uses_cookie = config
        .cluster_section()
        .is_some_and(|it| it.secret_file == node.cookie_file());
    if uses_cookie && node.create_cookie() {
        config = load()?;
    }
    config.forgets_settings = options.serve.forget.forget_settings;
    if options.detached {
        return start_detached(&node, &config);
    }
    // Otherwise this start fails, and the file may be that of the server that runs.
    if config.standby || !config::is_in_use(&config.data_dir.0) {
        write_pid_file(&node, &config)?;
    }
    if config.image.is_some() {
        // The log goes to standard error. A script that ends with `tail -f` needs the file to stay alive.
        let mut file = fs::OpenOptions::new();
        let _ = file
            .append(true)
            .create(true)
            .open(log_file(&node, &config));
    }
    serve::serve_configured(&config)?;
    let keeps = env::var("RABBITMQ_KEEP_PID_FILE_ON_EXIT").unwrap_or_default();
    let is_kept = ["1", "yes", "true"].contains(&&*keeps.trim().to_ascii_lowercase());
    if let Some(file) = variable("RABBITMQ_PID_FILE").filter(|_| !is_kept) {
        // The next start replaces one that stays.
        let _ = fs::remove_file(file);
    }
    Ok(())
}

/// The packages' service works in the folder of its settings. Returns that folder if a relative path needs it.
fn folder_of_service(config: &ServerConfig) -> Option<&Path> {
    let folder = config.file.as_deref()?.parent()?;
    let is_there = |file: &Path| !file.exists() && folder.join(file).exists();
    (config.data_dir.0.is_absolute() && files_of_settings(config).any(is_there)).then_some(folder)
}

fn write_pid_file(node: &RabbitmqNode, config: &ServerConfig) -> Result<(), String> {
    let line = format!("{}\n", std::process::id());
    if let Some(file) = variable("RABBITMQ_PID_FILE") {
        let wrong = |error| {
            format!(
                "RABBITMQ_PID_FILE: cannot write {}: {error}",
                file.display()
            )
        };
        let folder = file.parent().map_or(Ok(()), fs::create_dir_all);
        return folder.and_then(|()| fs::write(&file, line)).map_err(wrong);
    }
    // Outside the image, the usual folder belongs to an installed RabbitMQ.
    let usual = config.image.as_ref().map(|_| MNESIA_BASE.into());
    if let Some(folder) = variable("RABBITMQ_MNESIA_BASE").or(usual) {
        // Nobody has asked for this file, so a read-only folder is no error.
        let _ = fs::create_dir_all(&folder);
        let _ = fs::write(folder.join(format!("{}.pid", node.name())), line);
    }
    Ok(())
}

fn log_file(node: &RabbitmqNode, config: &ServerConfig) -> PathBuf {
    // A relative path, such as `-` for the console, is not meant for this file.
    if let Some(file) = variable("RABBITMQ_LOGS").filter(|it| it.is_absolute()) {
        return file;
    }
    let is_writable = |folder: &PathBuf| access(folder.as_path(), Access::WRITE_OK).is_ok();
    let of_image = config.image.as_ref().map(|_| PathBuf::from(IMAGE_LOG_BASE));
    let folder = variable("RABBITMQ_LOG_BASE").or(of_image.filter(is_writable));
    let folder = folder.unwrap_or_else(|| config.data_dir.0.join(LOG_FOLDER));
    folder.join(format!("{}.log", node.name()))
}

fn variable(name: &str) -> Option<PathBuf> {
    env::var_os(name)
        .filter(|it| !it.is_empty())
        .map(PathBuf::from)
}

/// Starts this command again in the background.
fn start_detached(node: &RabbitmqNode, config: &ServerConfig) -> Result<(), String> {
    let path = log_file(node, config);
    let words = with_usual_words(env::args_os().collect()).into_iter();
    let process = detach(
        words.skip(1).filter(|word| word != DETACHED),
        &config.data_dir.0,
        &path,
    )?;
    let (name, log) = (node.name(), path.display());
    say!("{name} runs as process {process}; its log is {log}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn erlangs_arguments_are_told_from_ours() {
        for (line, ours, of_erlang) in [
            ("start -detached", "--detached", ""),
            ("-c start", "-c start", ""),
            (
                "+S 2 -rabbit heartbeat 5 -detached",
                "--detached",
                "+S 2 -rabbit heartbeat 5",
            ),
            ("-noinput --config a", "--config a", "-noinput"),
        ] {
            let words = [NAME].into_iter().chain(line.split(' '));
            let found = split_words(words.map(OsString::from).collect());
            let space = OsStr::new(" ");
            assert_eq!(
                (found.0[2..].join(space), found.1.join(space)),
                (ours.into(), of_erlang.into())
            );
        }
    }
}
