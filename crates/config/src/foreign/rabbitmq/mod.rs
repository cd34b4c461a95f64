//! `[rabbitmq]`: `rabbitmq.conf`, and the environment variables of RabbitMQ's container image.
//!
//! - `sources`: finds the files, and splits them into keys and values.
//! - `keys`: our setting for each key. `ignored`: the keys that have none.
//! - `volume`: the data directory in a volume that was RabbitMQ's.
//!
//! Caveat: files in Erlang's syntax, `rabbitmq.config` and `advanced.config`, are not read.

mod ignored;
mod keys;
mod sources;
#[cfg(test)]
mod tests;
mod volume;

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::TranslatedSettings;
use crate::ConfigError;

pub(crate) use sources::{VARIABLES, is_conf};

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct RabbitmqConfig {
    /// A `rabbitmq.conf`, or a folder like `/etc/rabbitmq`, which may be empty.
    pub file: Option<PathBuf>,
    /// Where a volume for RabbitMQ may be mounted.
    pub volume: Option<PathBuf>,
}

/// Variables override files, as in RabbitMQ.
pub(crate) fn translate(
    path: Option<&Path>,
    environment: &[(String, String)],
) -> Result<TranslatedSettings, ConfigError> {
    let mut lines = match path {
        Some(path) => sources::read(path, environment)?,
        None => Vec::new(),
    };
    lines.extend(sources::of_environment(environment));
    Ok(keys::translate(&lines))
}

pub(crate) fn translate_text(
    path: &Path,
    text: &str,
    variable: fn(&str) -> Option<String>,
) -> Result<TranslatedSettings, ConfigError> {
    Ok(keys::translate(&sources::parse(path, text, variable)?))
}
