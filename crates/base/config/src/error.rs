//! What is wrong with a configuration, and where.

use std::path::PathBuf;

/// An invalid configuration, described for the operator.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    #[error("cannot read the configuration file {path}: {source}", path = path.display())]
    Unreadable {
        path: PathBuf,
        source: std::io::Error,
    },
    #[error("{path}: {message}", path = path.display())]
    Syntax { path: PathBuf, message: String },
    #[error("unknown key \"{key}\"{origin}{hint}", origin = origin.suffix(), hint = hint(suggestion))]
    UnknownKey {
        key: String,
        origin: ConfigOrigin,
        suggestion: Option<String>,
    },
    #[error("{0}")]
    Value(String),
}

/// The source of a key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ConfigOrigin {
    File(PathBuf),
    Environment(String),
    Flag,
}

impl ConfigOrigin {
    pub(super) fn suffix(&self) -> String {
        match self {
            ConfigOrigin::File(path) => format!(" in {}", path.display()),
            ConfigOrigin::Environment(name) => format!(" in the environment variable {name}"),
            // The option itself is named.
            ConfigOrigin::Flag => String::new(),
        }
    }
}

fn hint(suggestion: &Option<String>) -> String {
    suggestion
        .as_ref()
        .map(|key| format!("; did you mean \"{key}\"?"))
        .unwrap_or_default()
}
