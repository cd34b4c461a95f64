//! The files from which RabbitMQ takes settings, as one list of keys and values.

use std::fs;
use std::path::{Path, PathBuf};

use super::variables::RabbitmqVariables;
use crate::{ConfigError, text_file};

/// Stands for a file in Erlang's syntax.
pub(super) const ERLANG_FILE: &str = "this file";

/// A key of `rabbitmq.conf` with its value.
pub(super) struct ConfLine {
    /// A file with its line, or an environment variable.
    pub place: String,
    pub key: String,
    pub value: String,
}

impl ConfLine {
    pub fn new(place: impl ToString, key: &str, value: &str) -> ConfLine {
        ConfLine {
            place: place.to_string(),
            key: key.to_owned(),
            value: value.to_owned(),
        }
    }
}

/// Whether a configuration file is RabbitMQ's. Ours may have any name, so the text decides, too.
pub(crate) fn is_conf(path: &Path, text: &str) -> bool {
    let is_ours = || {
        let has_section = text.lines().any(|line| line.trim_start().starts_with('['));
        has_section || toml::from_str(text).is_ok_and(|table| crate::keys::has_ours(&table))
    };
    path.extension().is_some_and(|ending| ending == "conf") && !is_ours()
}

/// Reads a file, or those of a folder: `rabbitmq.conf`, then `conf.d/*.conf` by their names.
pub(super) fn read(
    path: &Path,
    variables: &mut RabbitmqVariables<'_>,
) -> Result<Vec<ConfLine>, ConfigError> {
    let mut lines = match path.is_dir() {
        true => read_folder(path, variables)?,
        false => read_file(path)?,
    };
    // As in RabbitMQ, a listener in a file comes first.
    if !lines
        .iter()
        .any(|line| line.key.starts_with("listeners.tcp"))
    {
        lines.extend(variables.take_line("RABBITMQ_NODE_PORT", "listeners.tcp.default"));
    }
    Ok(lines)
}

fn read_folder(
    path: &Path,
    variables: &mut RabbitmqVariables<'_>,
) -> Result<Vec<ConfLine>, ConfigError> {
    let mut lines = Vec::new();
    // RabbitMQ's image has loaded this file by itself.
    let definitions = path.join("definitions.json");
    if definitions.is_file() {
        let name = definitions.to_string_lossy();
        lines.push(ConfLine::new(&name, "management.load_definitions", &name));
    }
    let main = match variables.take("RABBITMQ_CONFIG_FILE").map(PathBuf::from) {
        Some(file) if file.extension().is_none() => Some(file.with_extension("conf")),
        Some(file) => Some(file),
        None => Some(path.join("rabbitmq.conf")).filter(|file| file.exists()),
    };
    let others = match variables.take("RABBITMQ_CONFIG_FILES") {
        None => conf_files(&path.join("conf.d")),
        Some(named) => match Path::new(named.strip_suffix("*.conf").unwrap_or(named)) {
            folder if folder.is_dir() => conf_files(folder),
            _ => vec![named.into()],
        },
    };
    for file in main.into_iter().chain(others) {
        lines.extend(read_file(&file)?);
    }
    let erlang = ["rabbitmq.config", "advanced.config"].map(|name| path.join(name));
    let erlang = erlang.iter().filter(|file| file.exists());
    lines.extend(erlang.map(|file| ConfLine::new(file.display(), ERLANG_FILE, "")));
    Ok(lines)
}

/// In the order of their names.
fn conf_files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten();
    let mut files: Vec<PathBuf> = entries.flatten().map(|entry| entry.path()).collect();
    files.retain(|file| file.extension().is_some_and(|ending| ending == "conf"));
    files.sort();
    files
}

fn read_file(path: &Path) -> Result<Vec<ConfLine>, ConfigError> {
    let text = text_file::read(path).map_err(|source| ConfigError::Unreadable {
        path: path.into(),
        source,
    })?;
    parse(path, &text, |name| std::env::var(name).ok())
}

/// `variable` returns the value for a `$(NAME)`. Errors do not quote the line, which may have a
/// password.
pub(super) fn parse(
    path: &Path,
    text: &str,
    variable: fn(&str) -> Option<String>,
) -> Result<Vec<ConfLine>, ConfigError> {
    let mut lines = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let line = line.trim();
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let wrong = |cause: String| ConfigError::Syntax {
            path: path.into(),
            message: format!("line {number}: {cause}"),
        };
        let is_key = |key: &str| !key.is_empty() && !key.contains(char::is_whitespace);
        let pair = line.split_once('=');
        let Some((key, value)) = pair.filter(|(key, _)| is_key(key.trim_end())) else {
            return Err(wrong(match line.starts_with(['[', '{', '%']) {
                true => {
                    "this is Erlang's syntax; write the file as rabbitmq.conf, key = value".into()
                }
                false => "a line must be key = value, or a comment after #".into(),
            }));
        };
        let value = interpolate(bare(value), variable).map_err(wrong)?;
        let place = format!("{}:{number}", path.display());
        lines.push(ConfLine::new(place, key.trim_end(), &value));
    }
    Ok(lines)
}

/// A value without its comment. In single quotes, it may contain `#`.
fn bare(value: &str) -> &str {
    let value = value.trim();
    let quoted = value.strip_prefix('\'');
    match quoted.and_then(|rest| rest.split_once('\'')) {
        Some((inner, _)) => inner,
        None => value.split('#').next().unwrap_or_default().trim_end(),
    }
}

fn interpolate(mut rest: &str, variable: fn(&str) -> Option<String>) -> Result<String, String> {
    let mut value = String::new();
    while let Some((before, after)) = rest.split_once("$(")
        && let Some((name, after)) = after.split_once(')')
    {
        value += before;
        let missing = || format!("the environment variable {name} is not set");
        value += &variable(name).ok_or_else(missing)?;
        rest = after;
    }
    Ok(value + rest)
}
