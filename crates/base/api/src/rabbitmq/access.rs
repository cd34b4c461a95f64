//! Virtual hosts, users, their permissions and their logins.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{MessageStats, QueueTotals, RabbitLimits};

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitVhost {
    pub name: String,
    pub description: String,
    pub tags: Vec<String>,
    pub default_queue_type: String,
    pub protected_from_deletion: bool,
    pub metadata: VhostMetadata,
    /// By node.
    pub cluster_state: BTreeMap<String, String>,
    pub limits: RabbitLimits,
    #[serde(default)]
    pub tracing: bool,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct VhostMetadata {
    pub description: String,
    pub tags: Vec<String>,
    pub default_queue_type: String,
    /// Only in definitions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub protected_from_deletion: Option<bool>,
}

/// A virtual host with the messages of its queues, as of the last sample.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitVhostTotals {
    #[serde(flatten)]
    pub vhost: RabbitVhost,
    #[serde(flatten)]
    pub totals: QueueTotals,
    pub message_stats: MessageStats,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitUser {
    pub name: String,
    /// Empty if the user has no password.
    pub password_hash: String,
    pub hashing_algorithm: String,
    pub tags: Vec<String>,
    pub limits: RabbitLimits,
    /// Only for a user that RocketMQ's tools have disabled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disabled: Option<bool>,
    /// The virtual host of the user's clients that name none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<String>,
}

/// Regular expressions for the names of resources.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitPermission {
    pub vhost: String,
    pub user: String,
    pub configure: String,
    pub write: String,
    pub read: String,
    /// The entries that RocketMQ's tools have set, such as `Custom Topic:orders* Pub,Sub Allow`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rocketmq_acl: Option<Vec<String>>,
}

/// Regular expressions for the routing keys of an exchange.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitTopicPermission {
    pub vhost: String,
    pub user: String,
    pub exchange: String,
    pub write: String,
    pub read: String,
}

/// The user of a request.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitIdentity {
    pub name: String,
    pub tags: Vec<String>,
    pub is_internal_user: bool,
    /// The outside backend that has checked the login: `oauth`, `ldap` or `http`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backend: Option<String>,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitLogin {
    pub token: LoginToken,
    pub user: RabbitIdentity,
}

/// The two parts of the header `Authorization`.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LoginToken {
    pub r#type: &'static str,
    pub value: String,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitLoginAttempts {
    pub protocol: &'static str,
    pub auth_attempts: u64,
    pub auth_attempts_failed: u64,
    pub auth_attempts_succeeded: u64,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitPasswordHash {
    /// The salt and the hash, in Base64.
    pub ok: String,
}

/// Whether a user has a key for the requests of RocketMQ clients. The key is never shown.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SecretKeyState {
    pub is_set: bool,
}

/// Who is logged in at the console.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsoleLogin {
    /// `null` if nobody is.
    pub user: Option<ConsoleUser>,
    /// Changes need it in the header `X-Troika-Token`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<String>,
}

/// The end of a single sign-on.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsoleLogout {
    /// The provider's page that ends the session there.
    pub url: String,
}

/// How one can log in at the console.
#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsoleSignOns {
    /// The label of each single sign-on.
    pub providers: Vec<String>,
    pub passwords: bool,
}

/// The page sends the browser to `url`, and keeps the rest until it returns.
#[derive(Clone, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsoleSignOnStart {
    pub url: String,
    pub state: String,
    pub nonce: String,
    pub verifier: String,
}

#[derive(Clone, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ConsoleUser {
    pub name: String,
    pub tags: Vec<String>,
}
