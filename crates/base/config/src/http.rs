//! `[http]`: where the console, RabbitMQ's HTTP API and the metrics answer, and what they refuse.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use settings::{Kind, Setting, list, section};

use super::ConfigError;
use super::listeners::check_origins;
use super::networks::Network;

section! {
    pub struct HttpConfig {
        /// The console, the API and the manual are below this path, such as `/mq`. `/health/…` also stays at the root.
        path_prefix: UrlPath = UrlPath(String::new());
        /// The metrics for Prometheus are at this path.
        metrics_path: UrlPath = UrlPath("/metrics".into());
        /// With `true`, all metrics need a user with the tag `monitoring` or `administrator`. With `false`, none does.
        metrics_login: Option<bool>, unset("[only names need one](metrics.md#who-may-read-them)");
        /// A user with the tag `activemq-only` may use ActiveMQ's HTTP API, even without a tag for the console.
        activemq_only_users: bool = true;
        /// At ActiveMQ's HTTP API, a request without credentials counts as one of the default user `admin`, as long as
        /// that user has its default password.
        activemq_login_optional: bool;
        /// At ActiveMQ's HTTP API, the login `user`/`user` counts as that of the default user `admin`, as long as
        /// `admin` has its default password and `user` does not exist.
        activemq_shipped_user: bool;
        /// The default user `guest` may use ActiveMQ's HTTP API with its default password.
        activemq_default_guest: bool = true;
        /// The port `listeners.activemq_api` serves only this machine and these networks.
        /// At the other HTTP ports, the same holds for the users with the tag `console`.
        #[serde(with = "list::optional")]
        activemq_networks: Option<Vec<Network>>, kind(Kind::NETWORKS), unset("all");
        /// The page at `http.metrics_path` has the metrics of each object, like that at `/per-object` below it.
        metrics_per_object: bool;
        /// Each sample at `listeners.rocketmq_metrics` also has these labels: `{ zone = "east" }`.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        rocketmq_labels: BTreeMap<String, String>, file_only;
        /// These web pages, such as `https://shop.example`, may use the management API from a browser (CORS). `*`
        /// admits all pages, but without the credentials that the browser has stored.
        #[serde(with = "list")]
        cors_origins: Vec<String>, kind(Kind::ORIGINS);
        /// A browser may keep the answer to its preflight request this long.
        cors_max_age: u32 = 1800, unit("seconds");
        /// A login at the console ends after this time.
        session_minutes: u64 = 12 * 60, range(1..), unit("minutes");
        /// The management API refuses a request with a larger body.
        max_body_size: usize = HttpConfig::BODY_BYTES_MAX, range(..=HttpConfig::BODY_BYTES_MAX as u64), unit("bytes");
        /// A request to `/api/queues/VHOST/NAME/get` may ask for this many messages.
        max_get_count: Option<usize>, range(1..=u32::MAX as u64), unset("any number");
        /// Such a request takes no further message once their bodies have this size.
        max_get_bytes: usize = HttpConfig::GET_BYTES_MAX, range(1..=HttpConfig::GET_BYTES_MAX as u64), unit("bytes");
        /// Each response of the management ports has these headers: `{ strict-transport-security = "max-age=600" }`.
        #[serde(skip_serializing_if = "BTreeMap::is_empty")]
        headers: BTreeMap<String, String>, file_only;
        /// These parts of the API are turned off: any of `operator_policy_changes`, `replica_changes` and
        /// `api_reference`.
        #[serde(with = "list")]
        disabled: Vec<HttpFeature>;
    }
}

impl HttpConfig {
    /// RabbitMQ's default. Several bodies are in memory at the same time.
    pub const BODY_BYTES_MAX: usize = 20_000_000;
    /// No more messages are taken from a queue in one request: the reply is built in memory.
    pub const GET_BYTES_MAX: usize = 64 << 20;

    /// Whether `cors_origins` can have this text.
    pub(crate) fn is_cors_origin(text: &str) -> bool {
        text == "*" || check_origins("", &[text.into()]).is_ok()
    }

    /// Whether Prometheus accepts this name for a label.
    pub(crate) fn is_label_name(name: &str) -> bool {
        let is_letter = |c: char| c.is_ascii_alphanumeric() || c == '_';
        name.starts_with(|c: char| !c.is_ascii_digit())
            && !name.starts_with("__")
            && name.chars().all(is_letter)
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let named = self.cors_origins.iter().filter(|it| *it != "*");
        check_origins("http.cors_origins", &Vec::from_iter(named.cloned()))?;
        let wrong = |text: String| Err(ConfigError::Value(text));
        let mut labels = self.rocketmq_labels.keys();
        if let Some(name) = labels.find(|name| !HttpConfig::is_label_name(name)) {
            return wrong(format!(
                "http.rocketmq_labels: {name:?} must have letters, digits and _, and begin with neither a digit nor __"
            ));
        }
        let is_name = |name: &str| {
            let is_letter = |c: char| c.is_ascii_alphanumeric() || c == '-';
            (1..=255).contains(&name.len()) && name.chars().all(is_letter)
        };
        let is_value = |value: &str| value.chars().all(|c| c == ' ' || c.is_ascii_graphic());
        let mut headers = self.headers.iter();
        match headers.find(|(name, value)| !is_name(name) || !is_value(value)) {
            Some((name, _)) => wrong(format!(
                "http.headers: {name:?} must have letters, digits and -, and a value of printable ASCII"
            )),
            None => Ok(()),
        }
    }
}

/// Empty, or segments that each begin with a slash.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(try_from = "String")]
pub struct UrlPath(String);

impl Setting for UrlPath {}

impl UrlPath {
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// As in RabbitMQ, the slashes at both ends are optional.
impl TryFrom<String> for UrlPath {
    type Error = String;

    fn try_from(text: String) -> Result<UrlPath, String> {
        let is_letter = |c: char| c.is_ascii_alphanumeric() || "-._~%@:+".contains(c);
        let is_segment =
            |part: &str| !["", ".", ".."].contains(&part) && part.chars().all(is_letter);
        match text.trim_matches('/') {
            "" => Ok(UrlPath(String::new())),
            inner if inner.split('/').all(is_segment) => Ok(UrlPath(format!("/{inner}"))),
            _ => Err("it must be the path of a URL, such as /mq".into()),
        }
    }
}

/// A part of the management API that can be turned off.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HttpFeature {
    /// The OpenAPI description.
    ApiReference,
    OperatorPolicyChanges,
    /// Of quorum queues.
    ReplicaChanges,
}

impl HttpFeature {
    const NAMES: [(HttpFeature, &str); 3] = [
        (HttpFeature::ApiReference, "api_reference"),
        (
            HttpFeature::OperatorPolicyChanges,
            "operator_policy_changes",
        ),
        (HttpFeature::ReplicaChanges, "replica_changes"),
    ];
}

impl fmt::Display for HttpFeature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let found = HttpFeature::NAMES.iter().find(|(known, _)| known == self);
        f.write_str(found.expect("each has a name").1)
    }
}

impl FromStr for HttpFeature {
    type Err = String;

    fn from_str(text: &str) -> Result<HttpFeature, String> {
        let found = HttpFeature::NAMES.iter().find(|(_, name)| *name == text);
        found.map(|(feature, _)| *feature).ok_or_else(|| {
            let names = HttpFeature::NAMES.map(|(_, name)| name).join(", ");
            format!("\"{text}\" cannot be disabled, only {names}")
        })
    }
}

#[test]
fn a_path_gets_one_form_or_is_refused() {
    for (text, expected) in [
        ("/", Some("")),
        ("mq", Some("/mq")),
        ("/a/b/", Some("/a/b")),
        ("/a//b", None),
        ("/a/../b", None),
        ("/a b", None),
        ("/a;Domain=b", None),
        ("/a?b", None),
    ] {
        let path = UrlPath::try_from(text.to_owned()).ok();
        assert_eq!(path.as_ref().map(UrlPath::as_str), expected, "{text}");
    }
}
