//! `[logins.oauth]`: whose tokens are accepted, and which rights they give.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::path::Path;

use serde::{Deserialize, Serialize};
use settings::{list, section};

use super::LoginTlsConfig;
use crate::{ConfigError, StorePassword};

pub(crate) const ALGORITHMS: [&str; 12] = [
    "RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "EdDSA", "HS256",
    "HS384", "HS512",
];
/// The size of the shortest hash (RFC 7518, section 3.2).
const SECRET_BYTES_MIN: usize = 32;

section! {
    /// One audience, and the provider of its tokens.
    pub struct OauthConfig {
        /// A token must name this issuer, whose discovery document says where the signing keys are.
        issuer: Option<String>, unset("any");
        /// A token may also name one of these issuers.
        #[serde(with = "list")]
        other_issuers: Vec<String>;
        /// The discovery document is at this path below the issuer. The path may have a query.
        discovery_path: Option<String>, unset("that of OpenID Connect");
        /// The discovery document for the keys must name an issuer with `https://` that is the beginning of its URL.
        verify_discovered_issuer: bool = true;
        /// All endpoints in that document must begin with `https://`, even on this machine or without `tls.verify`.
        verify_discovered_https: bool = true;
        /// The provider publishes its signing keys at this URL.
        jwks_uri: Option<String>, unset("discovered");
        /// The console sends a user to this URL to sign on.
        authorization_endpoint: Option<String>, unset("discovered");
        /// A sign-on at the console gets its token from this URL.
        token_endpoint: Option<String>, unset("discovered");
        /// The console sends a user to this URL to sign off.
        end_session_endpoint: Option<String>, unset("discovered");
        /// A key that the provider has withdrawn may still work this long.
        key_refresh_seconds: u64 = 300, range(1..=7 * 24 * 3600), unit("seconds");
        /// For each key id, this table names a file with a PEM key, a certificate or a JWK.
        keys: BTreeMap<String, TokenKey>;
        /// The key with this id verifies tokens that have no key id.
        default_key: Option<String>;
        /// This secret verifies tokens that are signed with HMAC.
        secret: Option<StorePassword>;
        /// A token must be signed with one of these algorithms, such as `["RS256"]`.
        #[serde(with = "list")]
        algorithms: Vec<String>, unset("all that suit the key");
        /// A token must be issued for this audience.
        audience: Option<String>;
        /// The server refuses a token that does not name the audience.
        verify_audience: bool = true;
        /// The server refuses a token that never expires.
        require_expiry: bool = true;
        /// The first of these claims that a token has is the user's name. `sub` and `client_id` are tried after them.
        #[serde(with = "list")]
        user_claims: Vec<String>;
        /// This table gives each role its scopes, without their prefix and with blanks between them.
        roles: BTreeMap<String, String>;
        /// A token has its roles in these claims. The default suits Entra ID and Keycloak.
        #[serde(with = "list")]
        role_claims: Vec<String> = vec!["roles".into(), "realm_access.roles".into()];
        /// Only the scopes with this prefix count.
        scope_prefix: Option<String>, unset("the audience and a dot");
        /// A token has scopes in these claims, besides `scope`.
        #[serde(with = "list")]
        scope_claims: Vec<String>;
        /// Each scope in this table stands for others, which are written with their prefix and blanks between them.
        aliases: BTreeMap<String, String>;
        /// The patterns in scopes are regular expressions instead of wildcards.
        regex_scopes: bool;
        /// The entries of a token's `authorization_details` with this type give permissions.
        details_type: Option<String>;
        console: OauthConsoleConfig;
        /// Each entry is a table like `[logins.oauth]` for another audience or provider, and inherits nothing.
        more: Vec<OauthConfig>, entries(OauthConfig::keys);
        tls: LoginTlsConfig;
    }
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

section! {
    /// Single sign-on, which `client_id` turns on.
    pub struct OauthConsoleConfig {
        /// The console offers single sign-on, as the provider's client with this id.
        client_id: Option<String>;
        /// The console authenticates at the provider with this secret.
        client_secret: Option<StorePassword>;
        /// A sign-on asks for these scopes, which have blanks between them.
        scopes: String = "openid profile".into();
        /// The button for the sign-on has this label if there are several buttons.
        label: Option<String>, unset("the audience");
        /// The login page also keeps its form for a name and a password.
        passwords: bool = true;
        /// A sign-on uses this issuer in place of `logins.oauth.issuer`.
        issuer: Option<String>;
        /// A sign-on reads the discovery document at this URL.
        metadata_url: Option<String>;
        /// A request to the authorization endpoint has these further parameters.
        authorization_params: BTreeMap<String, String>;
        /// A request to the token endpoint has these further parameters.
        token_params: BTreeMap<String, String>;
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
