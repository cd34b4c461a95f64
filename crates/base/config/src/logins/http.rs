//! `[logins.http]`: a web service that answers the four requests of RabbitMQ's HTTP backend.

use serde::{Deserialize, Serialize};
use settings::{Setting, section};

use super::{LoginTlsConfig, TIMEOUT_MS_MAX};
use crate::ConfigError;

section! {
    pub struct HttpBackendConfig {
        /// The service answers at `/user`, `/vhost`, `/resource` and `/topic` below this URL.
        url: Option<String>;
        /// This URL checks passwords, in place of `/user`.
        user_url: Option<String>;
        /// This URL checks the access to virtual hosts, in place of `/vhost`.
        vhost_url: Option<String>;
        /// This URL checks the access to queues and exchanges, in place of `/resource`.
        resource_url: Option<String>;
        /// This URL checks the access to topics, in place of `/topic`.
        topic_url: Option<String>;
        /// Requests use this method: `post`, or `get`, which is RabbitMQ's default.
        method: HttpBackendMethod;
        /// The service must accept a connection within this time.
        connect_timeout_ms: Option<u64>, range(1..=TIMEOUT_MS_MAX), unit("milliseconds"), unset("that of a request");
        /// The service must answer a request within this time.
        timeout_ms: Option<u64>, range(1..=TIMEOUT_MS_MAX), unit("milliseconds"), unset("`logins.timeout_ms`");
        tls: LoginTlsConfig;
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum HttpBackendMethod {
    /// Puts the password into the URL, which services tend to log.
    Get,
    #[default]
    Post,
}

impl Setting for HttpBackendMethod {}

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
