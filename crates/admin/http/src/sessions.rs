//! Logins of the console: a cookie instead of a password in every request.
//!
//! A session remembers its user and the stored hash of the password, never the password. Each
//! request looks the user up again, so a new password or the end of the user ends the session.
//! That of a login with an outside backend keeps the credentials, with which the chain is asked again each minute.
//!
//! A browser sends the cookie whatever page causes the request. So changes need the token of the
//! session as well, which only a page of this server can read.
//!
//! In a cluster, a session stays on the node of the login, which sends its [`SessionLogin`] with each forwarded
//! request.
//!
//! Caveat: sessions end with the server.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use api::rabbitmq::{ConsoleLogin, ConsoleLogout, ConsoleUser};
use axum::http::HeaderMap;
use axum::http::header::{AUTHORIZATION, COOKIE};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use broker::limits_met::Limit;
use broker::topology::Topology;
use config::logins::{BackendKind, ChainStep};
use serde::{Deserialize, Serialize};
use server::system::fair_queue::displaced;

use super::login::{ApiUser, ChainedLogin, LoginTurn};
use super::node::ApiNode;
use super::reply::{ApiError, ApiReply, ApiResult};
use super::request::{ApiRequest, HttpPeer, RequestHead};
use super::routes::ApiMethod;
use super::sign_on::SignedOn;

const IDLE_MAX: Duration = Duration::from_secs(3600);
/// If there are more, the user with the most loses the one that was unused for longest.
const SESSIONS_MAX: usize = 1024;
const TOKEN_HEADER: &str = "x-troika-token";
/// No stored user has it. So an older leader, which compares only hashes, takes no outside user for a stored one.
const NO_HASH: &str = "outside";
/// Random bytes of an id or a token.
const SECRET_BYTES: usize = 24;

pub(super) struct ConsoleSessions {
    /// By the id in the cookie.
    open: Mutex<HashMap<String, ConsoleSession>>,
    age_max: Duration,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SessionLogin {
    /// Its id.
    user: String,
    #[serde(flatten)]
    proof: SessionProof,
    token: String,
}

/// What shows in each request that the user of a session may still log in. Must not be printed.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct SessionProof {
    /// As it was at the login.
    pub password_hash: String,
    /// The header of a login with an outside backend.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    authorization: Option<String>,
    /// The backend that has proved that header. No other one gets it again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    backend: Option<String>,
}

impl SessionProof {
    pub fn by_hash(password_hash: String) -> SessionProof {
        SessionProof {
            password_hash,
            authorization: None,
            backend: None,
        }
    }

    /// `authorization` is the value of such a header.
    pub fn by_header(authorization: String) -> SessionProof {
        SessionProof {
            password_hash: NO_HASH.into(),
            authorization: Some(authorization),
            backend: None,
        }
    }
}

struct ConsoleSession {
    login: SessionLogin,
    signed_on: Option<Arc<SignedOn>>,
    opened: Instant,
    used: Instant,
}

impl ConsoleSession {
    fn is_valid(&self, now: Instant, age_max: Duration) -> bool {
        now.duration_since(self.used) < IDLE_MAX && now.duration_since(self.opened) < age_max
    }
}

impl SessionLogin {
    pub fn authorization(&self) -> Option<&str> {
        self.proof.authorization.as_deref()
    }

    pub fn backend(&self) -> Option<&str> {
        self.proof.backend.as_deref()
    }

    pub fn token(&self) -> &str {
        &self.token
    }

    /// `chained` is what the chain says about the credentials of the session.
    fn resume(
        &self,
        node: &ApiNode,
        chained: Option<&ChainedLogin>,
        topology: &Topology,
        peer: &HttpPeer,
    ) -> Result<ApiUser, ApiError> {
        if let Some(login) = chained {
            let user = node.logins.enter_chained(login, topology, peer);
            // A refusal of credentials would make the browser ask for others.
            return user.map_err(|error| match error == ApiError::wrong_credentials() {
                true => ApiError::session_ended(),
                false => error,
            });
        }
        let admits = |step: &ChainStep| {
            let is_local = step.has(BackendKind::InternalLoopback);
            !step.login.is_outside() && !step.rights.is_outside() && (peer.is_local || !is_local)
        };
        let chain = node.control.logins.api_chain();
        if chain.is_some_and(|chain| !chain.steps().iter().any(admits)) {
            return Err(ApiError::session_ended());
        }
        (node.logins).resume(&self.user, &self.proof.password_hash, topology, peer)
    }
}

fn random_text() -> Result<String, ApiError> {
    let mut bytes = [0; SECRET_BYTES];
    getrandom::fill(&mut bytes).map_err(|error| ApiError::unavailable(error.to_string()))?;
    Ok(BASE64.encode(bytes))
}

impl ConsoleSessions {
    pub fn new(minutes_max: u64) -> ConsoleSessions {
        ConsoleSessions {
            open: Mutex::default(),
            age_max: Duration::from_secs(minutes_max.saturating_mul(60)),
        }
    }

    fn locked(&self) -> MutexGuard<'_, HashMap<String, ConsoleSession>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// `Some` if a new session would replace another.
    pub fn limit_met(&self) -> Option<Limit> {
        let (sessions, now) = (self.locked(), Instant::now());
        let valid = sessions
            .values()
            .filter(|it| it.is_valid(now, self.age_max));
        (valid.count() >= SESSIONS_MAX).then_some(Limit::fixed("console sessions"))
    }

    /// Returns the id and the token of a new session. `user` is an id, too.
    pub fn open(&self, user: &str, proof: SessionProof) -> Result<[String; 2], ApiError> {
        let [id, token] = [random_text()?, random_text()?];
        let now = Instant::now();
        let mut sessions = self.locked();
        sessions.retain(|_, session| session.is_valid(now, self.age_max));
        if sessions.len() >= SESSIONS_MAX {
            let all = sessions
                .iter()
                .map(|(id, one)| (&one.login.user, 1, one.used, id));
            let oldest = displaced(all).cloned();
            oldest.and_then(|id| sessions.remove(&id));
        }
        let session = ConsoleSession {
            login: SessionLogin {
                user: user.to_owned(),
                proof,
                token: token.clone(),
            },
            signed_on: None,
            opened: now,
            used: now,
        };
        sessions.insert(id.clone(), session);
        Ok([id, token])
    }

    /// Returns the id of a new session.
    pub fn open_signed_on(
        &self,
        user: &str,
        proof: SessionProof,
        signed_on: SignedOn,
    ) -> Result<String, ApiError> {
        let [id, _] = self.open(user, proof)?;
        if let Some(session) = self.locked().get_mut(&id) {
            session.signed_on = Some(Arc::new(signed_on));
        }
        Ok(id)
    }

    /// The id and the sign-on of the session that a request has on this node.
    pub fn signed_on(
        &self,
        headers: &HeaderMap,
        peer: &HttpPeer,
    ) -> Option<(String, Arc<SignedOn>)> {
        let id = session_id(headers, peer)?;
        let sessions = self.locked();
        let session = sessions.get(id);
        let session = session.filter(|it| it.is_valid(Instant::now(), self.age_max))?;
        Some((id.to_owned(), session.signed_on.clone()?))
    }

    pub fn set_proof(&self, id: &str, proof: SessionProof) {
        if let Some(session) = self.locked().get_mut(id) {
            session.login.proof = proof;
        }
    }

    pub fn find(&self, head: &RequestHead) -> Option<SessionLogin> {
        match &head.origin {
            Some(origin) => origin.session.clone(),
            None => self.find_own(&head.headers, &head.peer),
        }
    }

    /// The session that a request has on this node, which is in use now.
    pub fn find_own(&self, headers: &HeaderMap, peer: &HttpPeer) -> Option<SessionLogin> {
        let now = Instant::now();
        let mut sessions = self.locked();
        let session = sessions.get_mut(session_id(headers, peer)?)?;
        session.is_valid(now, self.age_max).then(|| {
            session.used = now;
            session.login.clone()
        })
    }

    /// For a new session of the outside user whom this request has proved.
    pub fn outside_proof(&self, head: &RequestHead, backend: &str) -> SessionProof {
        let header = head.header(AUTHORIZATION.as_str()).map(str::to_owned);
        let header = header.or_else(|| self.find(head)?.proof.authorization);
        SessionProof {
            backend: Some(backend.to_owned()),
            ..SessionProof::by_header(header.unwrap_or_default())
        }
    }
}

/// The user of the session of a request. `None` if it has credentials, or no session.
pub(super) fn user(
    node: &ApiNode,
    head: &RequestHead,
    method: ApiMethod,
    turn: &LoginTurn,
    topology: &Topology,
) -> Result<Option<ApiUser>, ApiError> {
    if head.headers.contains_key(AUTHORIZATION) {
        return Ok(None);
    }
    let token = head.header(TOKEN_HEADER);
    let Some(session) = node.sessions.find(head) else {
        return match token {
            // The console asks for the password itself, not the browser.
            Some(_) => Err(ApiError::session_ended()),
            None => Ok(None),
        };
    };
    if method != ApiMethod::Get && token != Some(&session.token) {
        return Err(ApiError::other_site());
    }
    let user = session.resume(node, turn.chained.as_ref(), topology, &head.peer);
    user.map(Some)
}

/// Browsers send the cookies of all ports of a host.
fn cookie_name(peer: &HttpPeer) -> String {
    format!("troika-{}", peer.local.port())
}

fn session_id<'a>(headers: &'a HeaderMap, peer: &HttpPeer) -> Option<&'a str> {
    let name = cookie_name(peer);
    let mut cookies = headers.get(COOKIE)?.to_str().ok()?.split(';');
    cookies.find_map(|cookie| {
        let (found, value) = cookie.trim().split_once('=')?;
        (found == name).then_some(value)
    })
}

/// `value` is empty to remove the cookie.
pub(super) fn cookie(node: &ApiNode, peer: &HttpPeer, value: &str) -> String {
    let prefix = node.http.path_prefix.as_str();
    let secure = if peer.is_encrypted { "; Secure" } else { "" };
    let age = if value.is_empty() { "; Max-Age=0" } else { "" };
    let name = cookie_name(peer);
    format!("{name}={value}; Path={prefix}/api; HttpOnly; SameSite=Strict{secure}{age}")
}

fn shown(user: &ApiUser, token: &str) -> ConsoleLogin {
    ConsoleLogin {
        user: Some(ConsoleUser {
            name: user.name.clone(),
            tags: user.tags.iter().map(|tag| tag.to_string()).collect(),
        }),
        token: Some(token.to_owned()),
    }
}

/// Tells a page that was opened again who is logged in. Needs no credentials, because a browser would
/// ask for them.
pub(super) fn show(request: &ApiRequest) -> ApiResult<ConsoleLogin> {
    let node = &request.node;
    let session = node.sessions.find(&request.head);
    let user = session.and_then(|session| {
        let peer = &request.head.peer;
        let user = session.resume(node, request.chained.as_ref(), &request.topology, peer);
        let user = user.ok()?;
        node.logins.admit(&user, peer).ok()?;
        Some(shown(&user, &session.token))
    });
    Ok(ApiReply::json(&user.unwrap_or(ConsoleLogin {
        user: None,
        token: None,
    })))
}

pub(super) fn open(request: &ApiRequest) -> ApiResult<ConsoleLogin> {
    let sessions = &request.node.sessions;
    request.count(sessions.limit_met());
    let [id, token] = sessions.open(request.user.identity.id(), request.proof.clone())?;
    let reply = ApiReply::json(&shown(&request.user, &token));
    Ok(reply.with_cookie(&cookie(&request.node, &request.head.peer, &id)))
}

/// After a single sign-on, the answer says where the user logs out at the provider.
pub(super) fn close(request: &ApiRequest) -> ApiResult<Option<ConsoleLogout>> {
    let (node, peer) = (&request.node, &request.head.peer);
    let id = session_id(&request.head.headers, peer);
    let session = id.and_then(|id| node.sessions.locked().remove(id));
    let url = session.and_then(|session| session.signed_on?.logout_url.clone());
    let reply = ApiReply::optional(url.map(|url| ConsoleLogout { url }));
    Ok(reply.with_cookie(&cookie(node, peer, "")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_in_use_ends_at_the_configured_age() {
        let sessions = ConsoleSessions::new(5);
        let [id, _] = sessions
            .open("ann", SessionProof::by_hash(String::new()))
            .ok()
            .unwrap();
        let open = sessions.locked();
        let is_valid = |seconds| {
            open[&id].is_valid(
                open[&id].opened + Duration::from_secs(seconds),
                sessions.age_max,
            )
        };
        assert!(is_valid(299) && !is_valid(300));
    }

    #[test]
    fn a_user_ends_no_session_of_another() {
        let sessions = ConsoleSessions::new(60);
        let open = |user| {
            sessions
                .open(user, SessionProof::by_hash(String::new()))
                .ok()
                .unwrap()
        };
        let [kept, _] = open("ann");
        let own: Vec<_> = (0..SESSIONS_MAX + 5).map(|_| open("bob")).collect();
        let left = sessions.locked();
        assert!(left.contains_key(&kept) && !left.contains_key(&own[0][0]));
        assert_eq!(left.len(), SESSIONS_MAX);
    }
}
