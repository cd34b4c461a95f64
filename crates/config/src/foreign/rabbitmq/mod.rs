//! `[rabbitmq]`: `rabbitmq.conf`, and the environment variables of RabbitMQ's container image.
//!
//! - `sources`: finds the files, and splits them into keys and values. `variables`: the environment.
//! - `keys`: our setting for each key. `ignored`: the keys that have none.
//! - `default_user`: the user that `default_user` and `default_pass` describe.
//! - `volume`: the data directory in a volume that was RabbitMQ's.
//!
//! Caveat: files in Erlang's syntax, `rabbitmq.config` and `advanced.config`, are not read.

mod default_user;
mod ignored;
mod keys;
mod sources;
#[cfg(test)]
mod tests;
mod variables;
mod volume;

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::TranslatedSettings;
use crate::ConfigError;
use variables::RabbitmqVariables;

pub(crate) use sources::is_conf;
pub(crate) use variables::VARIABLE_PREFIX;

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct RabbitmqConfig {
    /// A `rabbitmq.conf`, or a folder like `/etc/rabbitmq`, which may be empty.
    pub file: Option<PathBuf>,
    /// Where a volume for RabbitMQ may be mounted. Only the container image sets it.
    pub volume: Option<PathBuf>,
}

/// Variables override files, as in RabbitMQ. `is_image`: the server stands in for RabbitMQ's image.
pub(crate) fn translate(
    path: Option<&Path>,
    environment: &[(String, String)],
    is_image: bool,
) -> Result<TranslatedSettings, ConfigError> {
    let mut variables = RabbitmqVariables::new(environment);
    let mut lines = match path {
        Some(path) => sources::read(path, &mut variables)?,
        None => Vec::new(),
    };
    lines.extend(variables.take_settings());
    let mut translation = keys::translate(&lines, is_image);
    translation.keys.extend(variables.unread(is_image));
    Ok(translation)
}

pub(crate) fn translate_text(
    path: &Path,
    text: &str,
    variable: fn(&str) -> Option<String>,
) -> Result<TranslatedSettings, ConfigError> {
    Ok(keys::translate(
        &sources::parse(path, text, variable)?,
        false,
    ))
}
