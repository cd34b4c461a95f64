//! `[logins.oauth]`: whose tokens are accepted, and which rights they give.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::LoginTlsConfig;
use crate::keys::ConfigValueKind::{self, Choice, Number, Tables, Text, Words};
use crate::list::one_or_more;
use crate::{ConfigError, StorePassword};

pub(super) const KEYS: &[(&str, ConfigValueKind)] = &[
    ("logins.oauth.issuer", Text),
    ("logins.oauth.other_issuers", Words),
    ("logins.oauth.discovery_path", Text),
    ("logins.oauth.jwks_uri", Text),
    ("logins.oauth.authorization_endpoint", Text),
    ("logins.oauth.token_endpoint", Text),
    ("logins.oauth.end_session_endpoint", Text),
    ("logins.oauth.key_refresh_seconds", Number),
    ("logins.oauth.keys", Tables),
    ("logins.oauth.default_key", Text),
    ("logins.oauth.secret", Text),
    ("logins.oauth.algorithms", Words),
    ("logins.oauth.audience", Text),
    ("logins.oauth.verify_audience", Choice),
    ("logins.oauth.require_expiry", Choice),
    ("logins.oauth.user_claims", Words),
    ("logins.oauth.roles", Tables),
    ("logins.oauth.role_claims", Words),
    ("logins.oauth.scope_prefix", Text),
    ("logins.oauth.scope_claims", Words),
    ("logins.oauth.aliases", Tables),
    ("logins.oauth.regex_scopes", Choice),
    ("logins.oauth.details_type", Text),
    ("logins.oauth.console.client_id", Text),
    ("logins.oauth.console.client_secret", Text),
    ("logins.oauth.console.scopes", Text),
    ("logins.oauth.console.label", Text),
    ("logins.oauth.console.passwords", Choice),
    ("logins.oauth.console.issuer", Text),
    ("logins.oauth.console.metadata_url", Text),
    ("logins.oauth.console.authorization_params", Tables),
    ("logins.oauth.console.token_params", Tables),
    ("logins.oauth.more", Tables),
];

pub(crate) const ALGORITHMS: [&str; 12] = [
    "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA", "HS256",
    "HS384", "HS512",
];
/// The size of the shortest hash (RFC 7518, section 3.2).
const SECRET_BYTES_MIN: usize = 32;
const KEY_REFRESH_SECONDS_MAX: u64 = 7 * 24 * 3600;

/// One audience, and the provider of its tokens.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct OauthConfig {
    /// Tokens must name it, and its discovery document says where the keys are.
    pub issuer: Option<String>,
    /// Tokens may name these, too.
    #[serde(deserialize_with = "one_or_more")]
    pub other_issuers: Vec<String>,
    /// Of the discovery document, below the issuer. It may have a query.
    pub discovery_path: Option<String>,
    /// These four replace what that document says.
    pub jwks_uri: Option<String>,
    pub authorization_endpoint: Option<String>,
    pub token_endpoint: Option<String>,
    pub end_session_endpoint: Option<String>,
    pub key_refresh_seconds: u64,
    /// By key id.
    pub keys: BTreeMap<String, TokenKey>,
    /// The key id for tokens without one.
    pub default_key: Option<String>,
    /// For HMAC.
    pub secret: Option<StorePassword>,
    /// Default: all that suit the key.
    #[serde(deserialize_with = "one_or_more")]
    pub algorithms: Vec<String>,
    pub tls: LoginTlsConfig,
    pub audience: Option<String>,
    pub verify_audience: bool,
    pub require_expiry: bool,
    /// The first of them that a token has is the user's name. `sub` and `client_id` follow.
    #[serde(deserialize_with = "one_or_more")]
    pub user_claims: Vec<String>,
    /// The scopes of each role, without prefix, and with blanks between them.
    pub roles: BTreeMap<String, String>,
    /// Default: where Entra ID and Keycloak put roles.
    #[serde(deserialize_with = "one_or_more")]
    pub role_claims: Vec<String>,
    /// Default: the audience and a dot.
    pub scope_prefix: Option<String>,
    /// Where a token has scopes, besides `scope`.
    #[serde(deserialize_with = "one_or_more")]
    pub scope_claims: Vec<String>,
    /// Scopes that stand for others. Those have their prefix, and blanks between them.
    pub aliases: BTreeMap<String, String>,
    /// The patterns in scopes are regular expressions instead of wildcards.
    pub regex_scopes: bool,
    /// The entries of `authorization_details` with this type give rights.
    pub details_type: Option<String>,
    pub console: OauthConsoleConfig,
    /// Further audiences or providers. They inherit nothing.
    pub more: Vec<OauthConfig>,
}

/// A public key or a certificate in PEM, a JSON Web Key, or the path of a file with one of them.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct TokenKey(pub String);

impl TokenKey {
    /// `None` if the text is the key itself.
    pub fn path(&self) -> Option<&Path> {
        let is_key = self.0.trim_start().starts_with('{') || self.0.contains("-----BEGIN ");
        (!is_key).then(|| Path::new(&self.0))
    }

    /// A JSON Web Key may be a secret.
    fn shown(&self) -> &str {
        self.path().map_or("…", |_| &self.0)
    }
}

impl fmt::Debug for TokenKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "TokenKey({})", self.shown())
    }
}

impl Serialize for TokenKey {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(self.shown())
    }
}

/// Single sign-on, which `client_id` turns on.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize, Serialize)]
#[serde(default, deny_unknown_fields)]
pub struct OauthConsoleConfig {
    pub client_id: Option<String>,
    pub client_secret: Option<StorePassword>,
    /// With blanks between them.
    pub scopes: String,
    /// Of the button, if there are several. Default: the audience.
    pub label: Option<String>,
    /// The page also asks for a name and a password.
    pub passwords: bool,
    /// These two replace the provider's, for the sign-on.
    pub issuer: Option<String>,
    pub metadata_url: Option<String>,
    pub authorization_params: BTreeMap<String, String>,
    pub token_params: BTreeMap<String, String>,
}

impl Default for OauthConfig {
    fn default() -> OauthConfig {
        OauthConfig {
            issuer: None,
            other_issuers: Vec::new(),
            discovery_path: None,
            jwks_uri: None,
            authorization_endpoint: None,
            token_endpoint: None,
            end_session_endpoint: None,
            key_refresh_seconds: 300,
            keys: BTreeMap::new(),
            default_key: None,
            secret: None,
            algorithms: Vec::new(),
            tls: LoginTlsConfig::default(),
            audience: None,
            verify_audience: true,
            require_expiry: true,
            user_claims: Vec::new(),
            roles: BTreeMap::new(),
            role_claims: vec!["roles".into(), "realm_access.roles".into()],
            scope_prefix: None,
            scope_claims: Vec::new(),
            aliases: BTreeMap::new(),
            regex_scopes: false,
            details_type: None,
            console: OauthConsoleConfig::default(),
            more: Vec::new(),
        }
    }
}

impl Default for OauthConsoleConfig {
    fn default() -> OauthConsoleConfig {
        OauthConsoleConfig {
            client_id: None,
            client_secret: None,
            scopes: "openid profile".into(),
            label: None,
            passwords: true,
            issuer: None,
            metadata_url: None,
            authorization_params: BTreeMap::new(),
            token_params: BTreeMap::new(),
        }
    }
}

impl OauthConfig {
    pub(super) fn is_configured(&self) -> bool {
        *self != OauthConfig::default()
    }

    /// This one and the further ones.
    pub fn audiences(&self) -> impl Iterator<Item = &OauthConfig> {
        std::iter::once(self).chain(&self.more)
    }

    pub(super) fn check(&self) -> Result<(), ConfigError> {
        if !self.is_configured() {
            return Ok(());
        }
        let wrong = |place: &str, text| ConfigError::Value(format!("logins.oauth{place}{text}"));
        let tls = |it: &OauthConfig| it.tls.check("logins.oauth.tls");
        self.audiences().try_for_each(tls)?;
        self.check_own().map_err(|text| wrong(".", text))?;
        for (at, more) in self.more.iter().enumerate() {
            let checked = match more.more.is_empty() {
                true => more.check_own(),
                false => Err("more cannot be nested".into()),
            };
            checked.map_err(|text| wrong(&format!(".more, entry {}: ", at + 1), text))?;
        }
        Ok(())
    }

    /// The error begins with a key.
    fn check_own(&self) -> Result<(), String> {
        let console = &self.console;
        for (key, url) in [
            ("issuer", &self.issuer),
            ("jwks_uri", &self.jwks_uri),
            ("authorization_endpoint", &self.authorization_endpoint),
            ("token_endpoint", &self.token_endpoint),
            ("end_session_endpoint", &self.end_session_endpoint),
            ("console.issuer", &console.issuer),
            ("console.metadata_url", &console.metadata_url),
        ] {
            let checked = url
                .as_ref()
                .map(|it| check_provider_url(it, self.tls.verify));
            checked.transpose().map_err(|why| format!("{key}: {why}"))?;
        }
        if let Some(name) = (self.algorithms.iter()).find(|it| !ALGORITHMS.contains(&it.as_str())) {
            let known = ALGORITHMS.join(", ");
            return Err(format!("algorithms has \"{name}\"; it may have {known}"));
        }
        let has_published_keys = self.issuer.is_some() || self.jwks_uri.is_some();
        let is_default_key_missing = |id: &String| !self.keys.contains_key(id);
        let has_endpoints = self.authorization_endpoint.is_some() && self.token_endpoint.is_some();
        let can_discover = [&self.issuer, &console.issuer, &console.metadata_url];
        let can_discover = can_discover.iter().any(|it| it.is_some());
        let faults = [
            (
                self.audience.as_ref().is_none_or(String::is_empty),
                "audience must be set (in rabbitmq.conf: auth_oauth2.resource_server_id)",
            ),
            (
                !has_published_keys && self.keys.is_empty() && self.secret.is_none(),
                "issuer, jwks_uri, keys or secret must be set",
            ),
            (
                !has_published_keys
                    && self
                        .default_key
                        .as_ref()
                        .is_some_and(is_default_key_missing),
                "default_key must be the id of one of the keys",
            ),
            (
                (self.secret.as_ref()).is_some_and(|it| it.0.len() < SECRET_BYTES_MIN),
                "secret must have at least 32 bytes",
            ),
            (
                !(1..=KEY_REFRESH_SECONDS_MAX).contains(&self.key_refresh_seconds),
                "key_refresh_seconds must be from 1 to 604800",
            ),
            (
                console.client_id.is_none() && *console != OauthConsoleConfig::default(),
                "console.client_id must be set, because the other keys of console need it",
            ),
            (
                console.client_id.is_some() && !can_discover && !has_endpoints,
                "console.client_id needs issuer, or authorization_endpoint and token_endpoint",
            ),
        ];
        let fault = faults.into_iter().find(|(is_found, _)| *is_found);
        fault.map_or(Ok(()), |(_, text)| Err(text.into()))
    }
}

/// Whoever can change a provider's answers can log in as anybody, so they need TLS.
pub fn check_provider_url(url: &str, is_verifying: bool) -> Result<(), String> {
    let (scheme, rest) = url.split_once("://").unwrap_or_default();
    let authority = rest.split(['/', '?', '#']).next().unwrap_or_default();
    let host = match authority.strip_prefix('[') {
        Some(bracketed) => bracketed.split(']').next(),
        None => authority.split(':').next(),
    };
    let host = host.unwrap_or_default();
    let is_local = host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
    match scheme {
        _ if authority.contains('@') => Err("the address must not have a user".into()),
        "https" if !host.is_empty() => Ok(()),
        "http" if is_local || (!is_verifying && !host.is_empty()) => Ok(()),
        _ => Err(
            "the address must begin with https://, unless it is on this machine or tls.verify is false"
                .into(),
        ),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use crate::ServerConfig;

    #[test]
    fn mistakes_name_their_key() {
        let issuer = "audience = 'a'\nissuer = 'https://id.example'";
        for (lines, expected) in [
            (issuer, ""),
            ("audience = 'a'\nissuer = 'http://[::1]:80/realm'", ""),
            (
                "audience = 'a'\nissuer = 'http://id'\ntls.verify = false",
                "",
            ),
            (
                "audience = 'a'\nissuer = 'http://id'",
                "oauth.issuer: the address must begin",
            ),
            (
                "audience = 'a'\njwks_uri = 'http://localhost:1@id'",
                "must not have a user",
            ),
            (
                "audience = 'a'",
                "issuer, jwks_uri, keys or secret must be set",
            ),
            (
                "issuer = 'https://id.example'",
                "oauth.audience must be set",
            ),
            ("audience = 'a'\nsecret = 'short'", "at least 32 bytes"),
            (
                &format!("{issuer}\nalgorithms = ['none']"),
                "algorithms has \"none\"",
            ),
            (
                &format!("{issuer}\nconsole.label = 'x'"),
                "client_id must be set",
            ),
            (
                &format!("{issuer}\nmore = [{{ audience = 'b' }}]"),
                "more, entry 1: issuer",
            ),
        ] {
            let text = format!("[logins.oauth]\n{lines}");
            let error = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).err();
            let error = error.map(|it| it.to_string()).unwrap_or_default();
            assert!(error.contains(expected), "{lines}: {error}");
            assert_eq!(error.is_empty(), expected.is_empty(), "{lines}: {error}");
        }
    }
}
