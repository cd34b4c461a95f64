//! Who signs tokens: its names, and its keys as they change.
//!
//! The published keys are fetched at the start, periodically, and for a token with an unknown key id. A fetch replaces
//! all of them, and a failed one changes nothing.
//!
//! Anybody can send unknown key ids. So there is one fetch at a time, with a pause after it, and only the login that
//! has started it waits for long: the others would use up the backend's places while the provider hangs.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use config::logins::OauthConfig;
use jsonwebtoken::Algorithm;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use super::discovery::{ProviderClient, discovery_url, is_same_issuer};
use super::entra;
use super::keys::{ProviderKeys, SigningKey, published_keys};
use super::token::{Token, shown};
use crate::{BackendFailure, BackendSetup, Steps};

/// Between two fetches for unknown keys.
const FETCH_PAUSE: Duration = Duration::from_secs(5);
/// From the start of a fetch, for the logins that have not started it.
const SHARED_WAIT: Duration = Duration::from_secs(1);
/// The next periodic fetch follows a failed one after at most this time.
const RETRY_PAUSE: Duration = Duration::from_secs(30);

pub(super) struct Provider {
    /// Any issuer is accepted if this is empty.
    issuers: Vec<String>,
    /// Any that suits the key if this is empty.
    algorithms: Vec<Algorithm>,
    own_keys: Vec<Arc<SigningKey>>,
    default_key: Option<String>,
    source: Option<KeyPublisher>,
    published: Mutex<PublishedKeys>,
}

struct KeyPublisher {
    client: ProviderClient,
    discovery_url: Option<String>,
    jwks_uri: Option<String>,
}

#[derive(Default)]
struct PublishedKeys {
    keys: ProviderKeys,
    /// From the discovery document.
    issuers: Vec<String>,
    /// Of the last fetch.
    failure: Option<String>,
    running: Option<KeyFetch>,
    /// No login starts a fetch before.
    paused_until: Option<Instant>,
}

#[derive(Clone)]
struct KeyFetch {
    started: Instant,
    /// Its sender is dropped at the end.
    end: watch::Receiver<()>,
}

impl KeyFetch {
    async fn finished(mut self) {
        // Nothing is sent, so this is always the error of a dropped sender.
        let _ = self.end.changed().await;
    }
}

impl Provider {
    pub fn open(config: &OauthConfig, setup: &BackendSetup) -> Result<Arc<Provider>, String> {
        let named = config.keys.iter();
        let named = named.map(|(id, key)| SigningKey::of_setting(id, key));
        let secret = config.secret.iter();
        let secret = secret.map(|secret| SigningKey::of_secret(secret.0.as_bytes()));
        let own_keys = named.chain(secret).map(|key| key.map(Arc::new));
        let algorithms = config.algorithms.iter().map(|name| name.parse());
        let issuer = config.issuer.as_ref().filter(|_| config.jwks_uri.is_none());
        let discovery_url = issuer.map(|it| discovery_url(it, config.discovery_path.as_deref()));
        let source = match discovery_url.is_some() || config.jwks_uri.is_some() {
            true => Some(KeyPublisher {
                client: ProviderClient::new(config, setup)?,
                discovery_url,
                jwks_uri: config.jwks_uri.clone(),
            }),
            false => None,
        };
        let provider = Arc::new(Provider {
            issuers: Vec::from_iter(config.issuer.iter().chain(&config.other_issuers).cloned()),
            algorithms: (algorithms.collect::<Result<_, _>>())
                .map_err(|_| "an algorithm is not supported")?,
            own_keys: own_keys.collect::<Result<_, _>>()?,
            default_key: config.default_key.clone(),
            source,
            published: Mutex::default(),
        });
        if provider.source.is_some() {
            let interval = Duration::from_secs(config.key_refresh_seconds);
            tokio::spawn(refresh(Arc::downgrade(&provider), interval));
        }
        Ok(provider)
    }

    /// Uses the keys that `former` has fetched until a fetch succeeds, so that a reload needs no provider.
    pub fn succeed(&self, former: &Provider) {
        let (keys, issuers) = {
            let old = former.published();
            (old.keys.clone(), old.issuers.clone())
        };
        let mut published = self.published();
        if published.keys.usable.is_empty() {
            (published.keys, published.issuers) = (keys, issuers);
        }
    }

    pub fn has_issuer(&self, issuer: Option<&str>) -> bool {
        let published = self.published();
        let mut known = self.issuers.iter().chain(&published.issuers);
        self.issuers.is_empty()
            || issuer.is_some_and(|issuer| {
                known.any(|it| is_same_issuer(it, issuer) || entra::is_same_tenant(it, issuer))
            })
    }

    /// The key for a token with this header.
    pub async fn key(
        self: &Arc<Provider>,
        token: &Token<'_>,
        algorithm: Algorithm,
        steps: &Steps,
    ) -> Result<Arc<SigningKey>, BackendFailure> {
        if !self.algorithms.is_empty() && !self.algorithms.contains(&algorithm) {
            let reason = format!("the token's algorithm {algorithm:?} is not allowed");
            return Err(BackendFailure::Invalid(reason));
        }
        // AD FS names the key only by the thumbprint of its certificate, which is also its id.
        let thumbprint = token
            .thumbprint()
            .filter(|it| self.keys_for(Some(*it)).iter().any(|key| key.id.is_some()));
        let id = token
            .key_id()
            .or(self.default_key.as_deref())
            .or(thumbprint);
        let mut keys = self.keys_for(id);
        if keys.is_empty() && self.source.is_some() {
            steps.note(|| "the token's key is not known; asking the provider".into());
            self.await_new_keys().await;
            keys = self.keys_for(id);
        }
        let is_unknown = keys.is_empty();
        keys.retain(|key| key.suits(algorithm));
        let reason = match (keys.pop(), id) {
            (Some(key), _) if keys.is_empty() || id.is_some() => return Ok(key),
            (Some(_), _) => "the token names no key, and there are several: set default_key".into(),
            (None, _) if !is_unknown => format!("the key is not for the algorithm {algorithm:?}"),
            (None, _) => {
                if let Some(outage) = self.outage() {
                    return Err(BackendFailure::Unavailable(outage));
                }
                self.why_unknown(id.unwrap_or_default())
            }
        };
        Err(BackendFailure::Invalid(reason))
    }

    fn why_unknown(&self, id: &str) -> String {
        let published = self.published();
        let mut unusable = published.keys.unusable.iter();
        match unusable.find(|(known, _)| known == id) {
            Some((_, why)) => format!("the provider's key {} cannot be used: {why}", shown(id)),
            None => format!("the key {} is unknown", shown(id)),
        }
    }

    /// Keys without an id serve where no key has the wanted one.
    fn keys_for(&self, id: Option<&str>) -> Vec<Arc<SigningKey>> {
        let published = self.published();
        let all = self.own_keys.iter().chain(&published.keys.usable);
        let with_id = |id| Vec::from_iter(all.clone().filter(|it| it.id.as_deref() == id).cloned());
        match (id, with_id(id)) {
            (None, _) => all.cloned().collect(),
            (Some(_), named) if named.is_empty() && self.source.is_none() => with_id(None),
            (Some(_), named) => named,
        }
    }

    /// Why no token can be verified, if there is no key and the last fetch has failed.
    pub fn lack_of_keys(&self) -> Option<String> {
        let published = self.published();
        let has_none = published.keys.usable.is_empty() && self.own_keys.is_empty();
        published.failure.clone().filter(|_| has_none)
    }

    fn outage(&self) -> Option<String> {
        let published = self.published();
        let is_late = published.running.is_some();
        let late = || is_late.then(|| "the provider has not sent its keys yet".to_owned());
        published.failure.clone().or_else(late)
    }

    async fn await_new_keys(self: &Arc<Provider>) {
        let (fetch, limit) = {
            let mut published = self.published();
            let is_paused = published.paused_until.is_some_and(|it| Instant::now() < it);
            let has_keys = !published.keys.usable.is_empty() || !self.own_keys.is_empty();
            match published.running.clone() {
                Some(fetch) => {
                    let limit = has_keys.then(|| fetch.started + SHARED_WAIT);
                    (fetch, limit)
                }
                None if is_paused => return,
                None => (self.start_fetch(&mut published, FETCH_PAUSE), None),
            }
        };
        match limit {
            Some(limit) => drop(timeout_at(limit, fetch.finished()).await),
            None => fetch.finished().await,
        }
    }

    /// The fetch goes on if the login that waits for it ends.
    fn start_fetch(self: &Arc<Provider>, state: &mut PublishedKeys, pause: Duration) -> KeyFetch {
        let (end, receiver) = watch::channel(());
        let provider = Arc::clone(self);
        tokio::spawn(async move {
            let _end = end;
            let source = provider.source.as_ref().expect("only a source is fetched");
            let fetched = source.fetch().await;
            provider.published().replace(fetched, pause);
        });
        let fetch = KeyFetch {
            started: Instant::now(),
            end: receiver,
        };
        state.running.insert(fetch).clone()
    }

    fn published(&self) -> MutexGuard<'_, PublishedKeys> {
        (self.published.lock()).unwrap_or_else(PoisonError::into_inner)
    }
}

type FetchedKeys = (ProviderKeys, Vec<String>);

impl PublishedKeys {
    fn replace(&mut self, fetched: Result<FetchedKeys, String>, pause: Duration) {
        self.running = None;
        self.paused_until = self.paused_until.max(Some(Instant::now() + pause));
        match fetched {
            Ok((keys, issuers)) => {
                (self.keys, self.issuers, self.failure) = (keys, issuers, None);
            }
            Err(reason) => {
                if self.failure.as_ref() != Some(&reason) {
                    let kept = self.keys.usable.len();
                    tracing::warn!(
                        reason,
                        kept,
                        "cannot fetch the keys of the OAuth 2 provider"
                    );
                }
                self.failure = Some(reason);
            }
        }
    }
}

impl KeyPublisher {
    async fn fetch(&self) -> Result<FetchedKeys, String> {
        let metadata = match &self.discovery_url {
            Some(url) => self.client.verified_metadata(url).await?,
            None => Default::default(),
        };
        let url = self.jwks_uri.as_ref().or(metadata.jwks_uri.as_ref());
        let url = url.ok_or("the discovery document has no jwks_uri")?;
        let keys = published_keys(&self.client.document(url).await?)?;
        let issuers = [metadata.issuer, metadata.access_token_issuer];
        Ok((keys, issuers.into_iter().flatten().collect()))
    }
}

/// Fetches the keys for as long as the provider is in use, so that a withdrawn key stops working.
async fn refresh(provider: Weak<Provider>, interval: Duration) {
    while let Some(provider) = provider.upgrade() {
        let fetch = {
            let mut published = provider.published();
            let running = published.running.clone();
            running.unwrap_or_else(|| provider.start_fetch(&mut published, Duration::ZERO))
        };
        fetch.finished().await;
        let pause = match provider.published().failure {
            Some(_) => interval.min(RETRY_PAUSE),
            None => interval,
        };
        drop(provider);
        sleep(pause).await;
    }
}
