//! `[http]`: where the console, RabbitMQ's HTTP API and the metrics answer, and what they refuse.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::ConfigError;
use super::list::{one_or_more, texts};

#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct HttpConfig {
    /// The console, the API and the guides are below it.
    pub path_prefix: UrlPath,
    pub metrics_path: UrlPath,
    /// Metrics need a user with the tag `monitoring` or `administrator`.
    pub metrics_login: bool,
    /// A login at the console ends after this time.
    pub session_minutes: u64,
    /// Of a request of the management API, in bytes.
    pub max_body_size: usize,
    /// Added to each response of the management ports.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, String>,
    #[serde(deserialize_with = "one_or_more", serialize_with = "texts")]
    pub disabled: Vec<HttpFeature>,
}

impl HttpConfig {
    /// RabbitMQ's default. Several bodies are in memory at the same time.
    pub const BODY_BYTES_MAX: usize = 20_000_000;

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        let wrong = |text: String| Err(ConfigError::Value(text));
        if self.session_minutes == 0 {
            return wrong("http.session_minutes must not be 0".into());
        }
        if self.max_body_size > HttpConfig::BODY_BYTES_MAX {
            let max = HttpConfig::BODY_BYTES_MAX;
            return wrong(format!("http.max_body_size must be at most {max}"));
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

impl Default for HttpConfig {
    fn default() -> HttpConfig {
        HttpConfig {
            path_prefix: UrlPath(String::new()),
            metrics_path: UrlPath("/metrics".into()),
            metrics_login: false,
            session_minutes: 12 * 60,
            max_body_size: HttpConfig::BODY_BYTES_MAX,
            headers: BTreeMap::new(),
            disabled: Vec::new(),
        }
    }
}

/// Empty, or segments that each begin with a slash.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(try_from = "String")]
pub struct UrlPath(String);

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
