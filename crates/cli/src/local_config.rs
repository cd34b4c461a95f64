//! Finds the configuration of the server on this machine.

use std::io::ErrorKind;
use std::path::Path;

use config::{ConfigError, ServerConfig};

/// Where the packages install the configuration of the server.
const INSTALLED_CONFIG: &str = "/etc/troika/troika.toml";

/// The configuration of the server that a command is about, if no option names one: that of the working
/// directory, else that of the installed server.
pub fn server_config(file: Option<&Path>) -> Result<ServerConfig, String> {
    let is_here = ["troika.toml", "troika-data"]
        .iter()
        .any(|name| Path::new(name).exists());
    let installed = Path::new(INSTALLED_CONFIG);
    let file = file.or_else(|| (!is_here && installed.exists()).then_some(installed));
    ServerConfig::load(file, environment(), Vec::new()).map_err(|error| match &error {
        ConfigError::Unreadable { source, .. } if source.kind() == ErrorKind::PermissionDenied => {
            format!("{error}; only root and the user of the server can query it")
        }
        _ => error.to_string(),
    })
}

/// Environment variables in UTF-8; others cannot be settings of Troika.
pub fn environment() -> impl Iterator<Item = (String, String)> {
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
}
