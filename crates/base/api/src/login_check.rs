//! `troika user check`: a login that is only tried, step by step.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::question::{NoRow, Question};
use crate::request::{ClearPassword, ControlRequest};

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct LoginCheckRequest {
    pub user: String,
    /// `None`: a certificate has proved the name.
    pub password: Option<ClearPassword>,
    /// The address of the client. Default: this machine.
    #[serde(default)]
    pub from: Option<IpAddr>,
    /// Use the chain of the console and the HTTP APIs.
    #[serde(default)]
    pub api: bool,
    /// Ask whether the user may enter it. The objects below are in it, or else in `/`.
    #[serde(default)]
    pub vhost: Option<String>,
    #[serde(default)]
    pub queue: Option<String>,
    #[serde(default)]
    pub exchange: Option<String>,
    /// A routing key at that exchange.
    #[serde(default)]
    pub key: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct LoginCheck {
    pub steps: Vec<LoginCheckStep>,
    /// Why the login is refused.
    pub refused: Option<String>,
    /// `None` if it is refused.
    pub user: Option<CheckedUser>,
    /// The answers about the virtual host and its objects.
    pub rights: Vec<CheckedRight>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LoginCheckStep {
    pub backend: String,
    pub text: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckedUser {
    /// A token has its own.
    pub name: String,
    /// The entry of `logins.backends` that has admitted it.
    pub step: String,
    /// It is the stored user of that name, with its objects and limits.
    pub is_stored: bool,
    pub tags: Vec<String>,
    /// Since 1970.
    pub expires_ms: Option<u64>,
    /// `None` if the backend is asked about each right.
    pub grants: Option<Vec<String>>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CheckedRight {
    /// `enter`, `configure`, `write` or `read`.
    pub action: String,
    /// With its kind: `queue "orders"`.
    pub object: String,
    pub allowed: bool,
}

pub fn check(request: LoginCheckRequest) -> Question<NoRow, LoginCheck> {
    Question::new(ControlRequest::CheckLogin(request))
}
