//! Health checks, features and errors.

use serde::Serialize;
use serde_json::Value;

use super::NoItems;
use crate::request::AlarmResource;

/// Why a request was refused.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitError {
    /// The kind, such as `not_found`.
    pub error: &'static str,
    /// A text, or a list that begins with one and quotes the wrong value.
    pub reason: Value,
}

/// The result of a health check. Each check has only its own details.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct HealthCheck {
    pub status: HealthStatus,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub alarms: Option<Vec<RabbitAlarm>>,
    /// The wanted port, which is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missing: Option<MissingListeners>,
    /// Those that are open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ports: Option<Vec<u16>>,
    /// Those that are served.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protocols: Option<Vec<&'static str>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expired: Option<Vec<ExpiringListener>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connections: Option<usize>,
    /// Of connections.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
}

impl HealthCheck {
    pub fn failed(reason: impl Into<String>) -> HealthCheck {
        HealthCheck {
            status: HealthStatus::Failed,
            reason: Some(reason.into()),
            ..HealthCheck::default()
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum HealthStatus {
    #[default]
    Ok,
    Failed,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitAlarm {
    pub node: String,
    pub resource: AlarmResource,
}

/// The wanted port or protocols that have no listener.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged)]
pub enum MissingListeners {
    Port(u16),
    Protocols(Vec<String>),
}

/// A listener whose certificate expires soon.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExpiringListener {
    pub node: String,
    pub protocol: &'static str,
    pub interface: String,
    pub port: u16,
    pub certfile: String,
    /// `null` if the file cannot be read.
    pub certfile_expires_on: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitFeatureFlag {
    pub name: &'static str,
    pub desc: &'static str,
    pub doc_url: &'static str,
    pub state: &'static str,
    pub stability: &'static str,
    pub require_level: &'static str,
    pub experiment_level: &'static str,
    pub callbacks: NoItems,
    pub provided_by: &'static str,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitDeprecatedFeature {
    pub name: &'static str,
    pub desc: &'static str,
    /// `permitted` or `denied`.
    pub state: &'static str,
    pub deprecation_phase: &'static str,
    pub doc_url: &'static str,
    pub provided_by: &'static str,
}
