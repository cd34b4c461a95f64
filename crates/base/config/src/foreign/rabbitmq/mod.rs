//! `[rabbitmq]`: `rabbitmq.conf`, and the environment variables of RabbitMQ's container image.
//!
//! - `sources`: finds the files, and splits them into keys and values. `variables`: the environment, and `env_file`.
//!   `erlang`: the files and arguments in Erlang's syntax. `includes`: the files that a line names.
//!   `encrypted`: their encrypted values. `plugins`: the file `enabled_plugins`.
//! - `keys`: our setting for each key. `ignored`: the keys that have none.
//! - `default_user`: the user that `default_user` and `default_pass` describe.

mod default_user;
mod encrypted;
mod env_file;
mod erlang;
#[cfg(test)]
mod erlang_tests;
#[cfg(test)]
mod formation_tests;
mod ignored;
mod includes;
mod keys;
pub(crate) mod plugins;
#[cfg(test)]
mod safety_tests;
mod sources;
#[cfg(test)]
mod tests;
mod variables;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use settings::section;

use super::TranslatedSettings;
use crate::{ConfigError, DefaultQueueType, SecretKey};
use sources::ConfFiles;
use variables::RabbitmqVariables;

pub(crate) use plugins::EnabledPlugins;
pub(crate) use sources::is_conf;
pub use variables::WEB_ACCESS;
pub(crate) use variables::{BITNAMI_ACCESS, BITNAMI_PASSWORD, VARIABLE_PREFIX};

section! {
    pub struct RabbitmqConfig {
        /// The server also reads this [`rabbitmq.conf`](rabbitmq-conf.md), or a directory like `/etc/rabbitmq`.
        file: Option<PathBuf>;
        /// The container image looks for a RabbitMQ volume at this path.
        volume: Option<PathBuf>;
        /// A virtual host that a command or definitions create without a queue type gets this one.
        default_queue_type: DefaultQueueType;
        /// The server runs these [static shovels](../bridges/shovels.md#static-shovels). Each name has a definition as
        /// JSON text.
        #[serde(skip_serializing)]
        shovels: BTreeMap<String, SecretKey>, file_only;
    }
    computed {
        /// A file or variable of RabbitMQ's server sets this one up.
        is_in_its_place: bool;
    }
}

/// What kind of server the settings are for.
#[derive(Clone, Copy, Default)]
pub(crate) struct ConfSurroundings {
    /// It stands in for RabbitMQ's image.
    pub is_image: bool,
    /// It was started as `rabbitmq-server`, so RabbitMQ's variables are meant for it.
    pub is_node: bool,
    /// No server starts. The files may be a copy from another machine.
    pub is_trial: bool,
    /// It has a port for other nodes.
    pub has_links: bool,
    /// `cluster.nodes` is set.
    pub has_nodes: bool,
    /// RabbitMQ would run a plugin for MQTT. [`translate`] finds that out.
    pub has_mqtt_plugin: bool,
    /// The same for the stream protocol.
    pub has_stream_plugin: bool,
    /// RabbitMQ would run a plugin for STOMP.
    pub has_stomp_plugin: bool,
    /// RabbitMQ would run the management plugin.
    pub has_management_plugin: bool,
    /// There is a list of plugins, without that for shovels.
    pub lacks_shovel_plugin: bool,
}

/// Variables override files, as in RabbitMQ.
pub(crate) fn translate(
    path: Option<&Path>,
    environment: &[(String, String)],
    around: ConfSurroundings,
) -> Result<TranslatedSettings, ConfigError> {
    let plugins = EnabledPlugins::of(path, environment);
    let around = ConfSurroundings {
        has_mqtt_plugin: plugins.has("mqtt"),
        has_stream_plugin: plugins.has("stream"),
        has_stomp_plugin: plugins.has("stomp"),
        has_management_plugin: plugins.has("management"),
        lacks_shovel_plugin: plugins.is_listed() && !plugins.has("shovel"),
        ..around
    };
    let mut variables = RabbitmqVariables::new(environment);
    let ConfFiles { first, mut lines } = match path {
        Some(path) => sources::read(path, &mut variables, around)?,
        None if around.is_node => sources::read_named(&mut variables)?,
        None => ConfFiles::default(),
    };
    let cookie = variables.cookie_argument();
    lines.extend(variables.take_default_access(&lines));
    lines.extend(variables.take_settings());
    if around.is_image {
        lines.extend(variables.take_tls());
        lines.extend(variables.take_watermark());
    }
    encrypted::decrypt_lines(&mut lines);
    let mut translation = keys::translate(&lines, around);
    translation.rabbitmq_file = first;
    plugins.add_to(&mut translation);
    translation.node_variables.extend(cookie);
    if translation.get("cluster.discovery").is_some() {
        variables.take_identity(&mut translation);
    }
    if around.is_image {
        variables.take_store_folders(&mut translation);
    } else if around.is_node {
        translation.store_folders.extend(variables.store_folders());
    }
    translation.keys.extend(variables.unread(around.is_image));
    Ok(translation)
}

pub(crate) fn translate_text(
    path: &Path,
    text: &str,
    variable: fn(&str) -> Option<String>,
) -> Result<TranslatedSettings, ConfigError> {
    let mut lines = sources::parse(path, text, variable)?;
    encrypted::decrypt_lines(&mut lines);
    Ok(keys::translate(&lines, ConfSurroundings::default()))
}
