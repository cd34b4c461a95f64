//! Requests to a provider, and the document in which it names its endpoints (OpenID Connect Discovery 1.0).

use std::time::Duration;

use config::logins::OauthConfig;
use http_types::Uri;
use http_types::header::LOCATION;
use serde::Deserialize;
use serde_json::Value;
use web::{WebAnswer, WebClient, WebLimits, parse_url};

use crate::BackendSetup;

const WELL_KNOWN: &str = ".well-known/openid-configuration";
const REDIRECTS: [u16; 5] = [301, 302, 303, 307, 308];
const REDIRECTS_MAX: usize = 3;
const LIMITS: WebLimits = WebLimits {
    connect: Duration::from_secs(4),
    request: Duration::from_secs(8),
    body_bytes: 512 << 10,
};

#[derive(Clone, Default, Deserialize)]
pub(super) struct ProviderMetadata {
    pub issuer: Option<String>,
    /// AD FS has another issuer in its access tokens.
    pub access_token_issuer: Option<String>,
    pub jwks_uri: Option<String>,
    pub authorization_endpoint: Option<String>,
    pub token_endpoint: Option<String>,
    pub end_session_endpoint: Option<String>,
}

impl ProviderMetadata {
    fn has_issuer_of(&self, url: &str) -> bool {
        let issuer = self.issuer.as_deref().and_then(https_place);
        (issuer.zip(https_place(url))).is_some_and(|(issuer, url)| url.starts_with(&issuer))
    }

    fn has_only_https(&self) -> bool {
        let urls = [
            &self.jwks_uri,
            &self.authorization_endpoint,
            &self.token_endpoint,
            &self.end_session_endpoint,
        ];
        urls.into_iter()
            .flatten()
            .all(|it| https_place(it).is_some())
    }
}

/// What follows `https://`, with the host in lower case, without the port 443, and with one slash at its end.
fn https_place(url: &str) -> Option<String> {
    let (scheme, rest) = url.split_once("://")?;
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    let host = host
        .strip_suffix(":443")
        .unwrap_or(host)
        .to_ascii_lowercase();
    let place = format!("{host}/{path}");
    (scheme.eq_ignore_ascii_case("https")).then(|| format!("{}/", place.trim_end_matches('/')))
}

pub(super) struct ProviderClient {
    pub web: WebClient,
    /// Whether addresses without TLS are refused.
    is_verifying: bool,
    verifies_issuer: bool,
    verifies_https: bool,
}

impl ProviderClient {
    pub fn new(config: &OauthConfig, setup: &BackendSetup) -> Result<ProviderClient, String> {
        let tls = setup.tls(&config.tls)?;
        Ok(ProviderClient {
            web: WebClient::new(move || Ok((*tls).clone()), LIMITS)
                .with_server_name(config.tls.server_name.clone()),
            is_verifying: config.tls.verify,
            verifies_issuer: config.verify_discovered_issuer,
            verifies_https: config.verify_discovered_https,
        })
    }

    /// Also for the addresses that a provider names.
    pub fn address(&self, url: &str) -> Result<Uri, String> {
        config::logins::oauth::check_provider_url(url, self.is_verifying)?;
        parse_url(url)
    }

    /// The request has no secret, so it may be redirected, but not from TLS to plain text.
    async fn follow(&self, url: &str) -> Result<WebAnswer, String> {
        let mut url = self.address(url)?;
        for _ in 0..=REDIRECTS_MAX {
            let answer = self.web.get(&url).await.map_err(|it| it.text)?;
            let location = answer.headers.get(LOCATION).and_then(|it| it.to_str().ok());
            let Some(location) = location.filter(|_| REDIRECTS.contains(&answer.status)) else {
                return Ok(answer);
            };
            let next = self.address(&resolved(&url, location))?;
            if url.scheme_str() == Some("https") && next.scheme_str() != Some("https") {
                return Err("it redirects to an address without TLS".into());
            }
            url = next;
        }
        Err(format!("it redirects more than {REDIRECTS_MAX} times"))
    }

    pub async fn document(&self, url: &str) -> Result<Value, String> {
        let shown = url.split('?').next().unwrap_or_default();
        let fetch = async {
            let answer = self.follow(url).await?;
            if answer.status != 200 {
                return Err(format!("the answer has the status {}", answer.status));
            }
            serde_json::from_slice(&answer.body).map_err(|_| "the answer is not JSON".to_owned())
        };
        fetch.await.map_err(|reason| format!("{shown}: {reason}"))
    }

    pub async fn metadata(&self, url: &str) -> Result<ProviderMetadata, String> {
        let document = self.document(url).await?;
        serde_json::from_value(document).map_err(|_| "the discovery document is malformed".into())
    }

    /// For the document that names the keys. Tokens of a sign-on are verified with those keys, too.
    pub async fn verified_metadata(&self, url: &str) -> Result<ProviderMetadata, String> {
        let metadata = self.metadata(url).await?;
        let refused = |why: &str, ours: &str, theirs: &str| {
            format!(
                "the discovery document {why}; to accept it, set logins.oauth.{ours} to false, or in rabbitmq.conf \
                 auth_oauth2.discovery.{theirs}"
            )
        };
        if self.verifies_issuer && !metadata.has_issuer_of(url) {
            let why = "has no issuer with https:// that is the beginning of its URL";
            return Err(refused(why, "verify_discovered_issuer", "verify_issuer"));
        }
        if self.verifies_https && !metadata.has_only_https() {
            let why = "has an endpoint without https://";
            return Err(refused(
                why,
                "verify_discovered_https",
                "verify_https_endpoints",
            ));
        }
        Ok(metadata)
    }
}

/// The absolute URL of a redirect.
fn resolved(from: &Uri, location: &str) -> String {
    let scheme = from.scheme_str().unwrap_or_default();
    let host = from.authority().map_or("", |it| it.as_str());
    let (folder, _) = from.path().rsplit_once('/').unwrap_or_default();
    match location {
        _ if location.starts_with("https://") || location.starts_with("http://") => location.into(),
        _ if location.starts_with("//") => format!("{scheme}:{location}"),
        _ if location.starts_with('/') => format!("{scheme}://{host}{location}"),
        _ => format!("{scheme}://{host}{folder}/{location}"),
    }
}

/// `path` may have a query.
pub(super) fn discovery_url(issuer: &str, path: Option<&str>) -> String {
    let path = path.unwrap_or(WELL_KNOWN).trim_start_matches('/');
    format!("{}/{path}", issuer.trim_end_matches('/'))
}

/// Operators write an issuer with and without its last slash.
pub(super) fn is_same_issuer(one: &str, other: &str) -> bool {
    one.trim_end_matches('/') == other.trim_end_matches('/')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_document_must_name_its_own_issuer_and_endpoints_with_tls() {
        for (url, fits, has_tls) in [
            ("https://id.example/shop", true, true),
            ("https://id.example/shop/", true, true),
            ("HTTPS://ID.example:443/shop", true, true),
            ("https://id.example", true, true),
            ("https://id.example:8443/shop", false, true),
            ("https://id.example/Shop", false, true),
            ("https://id.example/sho", false, true),
            ("https://other.example/shop", false, true),
            ("http://id.example/shop", false, false),
        ] {
            let metadata = ProviderMetadata {
                issuer: Some(url.into()),
                token_endpoint: Some(url.into()),
                ..ProviderMetadata::default()
            };
            let own = discovery_url("https://id.example/shop", None);
            let found = (metadata.has_issuer_of(&own), metadata.has_only_https());
            assert_eq!(found, (fits, has_tls), "{url}");
        }
    }
}
