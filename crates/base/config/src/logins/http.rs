//! `[logins.http]`: a web service that answers the four requests of RabbitMQ's HTTP backend.

use serde::{Deserialize, Serialize};

use super::LoginTlsConfig;
use crate::ConfigError;
use crate::keys::ConfigValueKind;

pub(super) const KEYS: &[(&str, ConfigValueKind)] = &[
    ("logins.http.url", ConfigValueKind::Text),
    ("logins.http.user_url", ConfigValueKind::Text),
    ("logins.http.vhost_url", ConfigValueKind::Text),
    ("logins.http.resource_url", ConfigValueKind::Text),
    ("logins.http.topic_url", ConfigValueKind::Text),
    ("logins.http.method", ConfigValueKind::Text),
    ("logins.http.connect_timeout_ms", ConfigValueKind::Number),
    ("logins.http.timeout_ms", ConfigValueKind::Number),
];

#[derive(Clone, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct HttpBackendConfig {
    /// The service answers at `/user`, `/vhost`, `/resource` and `/topic` below it.
    pub url: Option<String>,
    /// Each of these replaces one of those four.
    pub user_url: Option<String>,
    pub vhost_url: Option<String>,
    pub resource_url: Option<String>,
    pub topic_url: Option<String>,
    pub method: HttpBackendMethod,
    /// Default: the time for the whole request.
    pub connect_timeout_ms: Option<u64>,
    /// Replaces `logins.timeout_ms` for this backend.
    pub timeout_ms: Option<u64>,
    pub tls: LoginTlsConfig,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum HttpBackendMethod {
    /// Puts the password into the URL, which services tend to log.
    Get,
    #[default]
    Post,
}

/// What a request asks about.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum HttpBackendQuestion {
    User,
    Vhost,
    Resource,
    Topic,
}

impl HttpBackendQuestion {
    pub const ALL: [HttpBackendQuestion; 4] = [
        HttpBackendQuestion::User,
        HttpBackendQuestion::Vhost,
        HttpBackendQuestion::Resource,
        HttpBackendQuestion::Topic,
    ];

    pub fn name(self) -> &'static str {
        match self {
            HttpBackendQuestion::User => "user",
            HttpBackendQuestion::Vhost => "vhost",
            HttpBackendQuestion::Resource => "resource",
            HttpBackendQuestion::Topic => "topic",
        }
    }
}

impl HttpBackendConfig {
    pub(super) fn is_configured(&self) -> bool {
        *self != HttpBackendConfig::default()
    }

    /// `None` only in a section that is empty, or that the check of the configuration refuses.
    pub fn url_of(&self, question: HttpBackendQuestion) -> Option<String> {
        let own = match question {
            HttpBackendQuestion::User => &self.user_url,
            HttpBackendQuestion::Vhost => &self.vhost_url,
            HttpBackendQuestion::Resource => &self.resource_url,
            HttpBackendQuestion::Topic => &self.topic_url,
        };
        let below = |url: &String| format!("{}/{}", url.trim_end_matches('/'), question.name());
        own.clone().or_else(|| self.url.as_ref().map(below))
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        if !self.is_configured() {
            return Ok(());
        }
        let wrong = |text: String| Err(ConfigError::Value(text));
        for question in HttpBackendQuestion::ALL {
            let name = question.name();
            let Some(url) = self.url_of(question) else {
                return wrong(format!(
                    "[logins.http] needs url, or a {name}_url of its own"
                ));
            };
            if let Err(why) = check_url(&url) {
                return wrong(format!("logins.http.url or logins.http.{name}_url {why}"));
            }
        }
        let limits = [self.timeout_ms, self.connect_timeout_ms].into_iter();
        if (limits.flatten()).any(|ms| !(1..=super::TIMEOUT_MS_MAX).contains(&ms)) {
            return wrong(format!(
                "the time limits of [logins.http] must be from 1 to {}",
                super::TIMEOUT_MS_MAX
            ));
        }
        self.tls.check("logins.http.tls")
    }
}

/// The error does not quote the URL, which may have a password in it.
pub(crate) fn check_url(url: &str) -> Result<(), &'static str> {
    let rest = (url.strip_prefix("https://")).or_else(|| url.strip_prefix("http://"));
    let rest = rest.ok_or("must begin with https:// or http://")?;
    match rest.split(['/', '?']).next().unwrap_or_default() {
        "" => Err("needs a host"),
        host if host.contains('@') => {
            Err("must not have a user or password; the service can ask for a client certificate")
        }
        _ => Ok(()),
    }
}
