//! Logins at the HTTP APIs that a chain of backends decides.
//!
//! The task of a request waits for the chain before the request takes a thread or a place. So a backend that hangs
//! holds nothing that other users need.

use std::sync::Arc;
use std::time::Instant;

use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use broker::topology::Topology;
use logins::{Chain, ChainAdmission, ChainRefusal, LoginAttempt, Secret};
use server::auth::access::chained::{self, StoredPassword};
use server::auth::login_throttle::{GuessCount, GuessedUser, TOO_MANY_FAILURES, note_lockout};
use server::auth::password_checker::PasswordAttempt;
use tokio::sync::OwnedSemaphorePermit;
use tokio::task::spawn_blocking;

use super::{basic_credentials, header_credentials, stored_name};
use crate::reply::ApiError;
use crate::request::{HttpPeer, RequestHead};
use crate::service::{Api, failed};

/// What a request has waited for before a thread checks its credentials.
#[derive(Default)]
pub(crate) struct LoginTurn {
    /// For a slow hash. The thread must hold them.
    _places: Option<[OwnedSemaphorePermit; 2]>,
    pub guess: GuessCount,
    /// `None` if the stored users alone decide.
    pub chained: Option<ChainedLogin>,
    /// The present topology, if the credentials can be checked with it and without a slow hash or a query.
    pub topology: Option<Topology>,
}

/// The answer of a chain.
#[derive(Clone)]
pub(crate) enum ChainedLogin {
    Admitted(ChainAdmission, StoredPassword),
    /// With the name that the client has sent.
    Refused(String, ChainRefusal),
    Failed(ApiError),
}

/// What a client has sent.
struct Presented {
    name: String,
    password: Secret,
    is_token: bool,
}

impl Presented {
    fn password(name: String, password: &str) -> Presented {
        Presented {
            name,
            password: Secret::new(password.as_bytes()),
            is_token: false,
        }
    }

    fn of_header(header: &str) -> Option<Presented> {
        match header.split_once(' ')? {
            (scheme, token) if scheme.eq_ignore_ascii_case("bearer") => Some(Presented {
                is_token: true,
                ..Presented::password(String::new(), token.trim())
            }),
            _ => basic_credentials(header).map(|(name, it)| Presented::password(name, &it)),
        }
    }
}

impl Api {
    /// Waits until the credentials in the headers of a request may be checked, or until a chain has checked them.
    pub async fn new_login(&self, headers: &HeaderMap, peer: &HttpPeer) -> LoginTurn {
        let mut turn = LoginTurn::default();
        match self.node.control.logins.api_chain() {
            Some(chain) => {
                let header = headers.get(AUTHORIZATION).and_then(|it| it.to_str().ok());
                let presented = header.and_then(Presented::of_header);
                turn.chained = Some(self.run_chain(&chain, presented, peer).await);
            }
            None => {
                let is_slow;
                if let Some(credentials) = header_credentials(headers)
                    && let Some(topology) = self.node.control.handle.lent_topology()
                {
                    (turn.guess, is_slow) = self.node.logins.arrive(&credentials, &topology, peer);
                    turn.topology = (!is_slow).then_some(topology);
                } else {
                    (turn.guess, is_slow) = self.arrive(headers, peer).await;
                }
                if is_slow {
                    turn._places = Some(self.login_turn(peer).await);
                }
            }
        }
        turn
    }

    /// Like [`Logins::arrive`](super::Logins::arrive), for the headers of a request.
    async fn arrive(&self, headers: &HeaderMap, peer: &HttpPeer) -> (GuessCount, bool) {
        // A remembered password from elsewhere must not overtake the guesses that are not counted yet.
        let is_limited = !peer.remote.ip().to_canonical().is_loopback();
        let Some(credentials) = header_credentials(headers)
            .filter(|_| is_limited || self.node.logins.may_be_new(headers))
        else {
            return (GuessCount::Open, false);
        };
        // The thread goes on if the client hangs up.
        let (node, peer) = (Arc::clone(&self.node), *peer);
        let arrive = move || {
            let topology = node
                .known_users
                .topology(&node.control.handle)
                .ok()?
                .topology;
            Some(node.logins.arrive(&credentials, &topology, &peer))
        };
        let arrived = spawn_blocking(arrive).await.ok().flatten();
        arrived.unwrap_or((GuessCount::Open, true))
    }

    /// The same for the console's session of a request, unless the hash of a stored password proves its user.
    pub async fn session_login(&self, head: &RequestHead) -> LoginTurn {
        let mut turn = LoginTurn::default();
        if let Some(chain) = self.node.control.logins.api_chain()
            && let Some(session) = self.node.sessions.find(head)
            && let Some(header) = session.authorization()
        {
            let checked = self.node.logins.checked_sessions.of(session.token());
            // A page makes several requests at once, and the backend must see its password only once.
            let mut checked = checked.lock().await;
            turn.chained = checked.current(Instant::now());
            if turn.chained.is_none() {
                // An earlier backend would count the password against its own account of that name.
                let own = session.backend().map(|backend| chain.proving_by(backend));
                let chain = own.unwrap_or(chain);
                let login = self.run_chain(&chain, Presented::of_header(header), &head.peer);
                let login = login.await;
                turn.chained = Some(checked.update(login, chain.grace, Instant::now()));
            }
        }
        turn
    }

    /// The same for a form with `username` and `password`.
    pub async fn form_login(&self, form: &[u8], peer: &HttpPeer) -> Option<ChainedLogin> {
        let chain = self.node.control.logins.api_chain()?;
        let (name, password) = super::form_credentials(form)?;
        let presented = Presented::password(name, &password);
        Some(self.run_chain(&chain, Some(presented), peer).await)
    }

    /// Whether this node could check the password in the headers of a request only with a slow hash.
    pub async fn needs_slow_hash(&self, headers: &HeaderMap) -> bool {
        let logins = &self.node.logins;
        let Some(credentials) = header_credentials(headers).filter(|_| logins.may_be_new(headers))
        else {
            return false;
        };
        let topology = self.own_topology().await.ok();
        topology.is_none_or(|topology| logins.needs_slow_hash(&credentials, &topology))
    }

    pub async fn own_topology(&self) -> Result<Topology, ApiError> {
        let node = Arc::clone(&self.node);
        let known = spawn_blocking(move || node.known_users.topology(&node.control.handle));
        Ok(known.await.map_err(failed)??.topology)
    }

    async fn run_chain(
        &self,
        chain: &Chain,
        presented: Option<Presented>,
        peer: &HttpPeer,
    ) -> ChainedLogin {
        let Some(presented) = presented else {
            return ChainedLogin::Failed(ApiError::wrong_credentials());
        };
        let login = self.try_chain(chain, presented, peer).await;
        login.unwrap_or_else(ChainedLogin::Failed)
    }

    async fn try_chain(
        &self,
        chain: &Chain,
        presented: Presented,
        peer: &HttpPeer,
    ) -> Result<ChainedLogin, ApiError> {
        let Presented {
            name,
            password,
            is_token,
        } = presented;
        let topology = self.own_topology().await?;
        let name = stored_name(&name, &topology).into_owned();
        let (logins, guessed) = (&self.node.logins, GuessedUser::typed(&name, &topology));
        let throttled = |name: String| {
            note_lockout(&topology, &name, peer.remote.ip());
            ChainedLogin::Refused(name, ChainRefusal::because(TOO_MANY_FAILURES))
        };
        let attempt = PasswordAttempt::new(&topology, &name, password.reveal());
        let mut guess = GuessCount::Open;
        if !is_token {
            let is_refuted = || chained::refutes(chain, &logins.passwords, attempt);
            guess = (logins.guesses()).arrive(logins.now(), peer.remote.ip(), &guessed, is_refuted);
        }
        if guess == GuessCount::LockedOut {
            return Ok(throttled(name));
        }
        let is_right = match chained::check_fast(chain, &logins.passwords, attempt) {
            Some(is_right) => is_right,
            None => {
                let places = self.login_turn(peer).await;
                let (passwords, password) = (Arc::clone(&logins.passwords), password.clone());
                let (topology, name) = (topology.clone(), name.clone());
                let check = move || {
                    let _places = places;
                    passwords.check(PasswordAttempt::new(&topology, &name, password.reveal()))
                };
                spawn_blocking(check).await.map_err(failed)?
            }
        };
        let attempt = LoginAttempt {
            name: name.clone(),
            password: Some(password),
            address: peer.remote.ip(),
            vhost: None,
            client_id: None,
        };
        let (mut request, stored) = chained::request(attempt, peer.is_local, is_right, &topology);
        request.is_token = is_token;
        let (chain, node, remote) = (chain.clone(), Arc::clone(&self.node), peer.remote);
        // The task goes on if the client hangs up.
        let counted = tokio::spawn(async move {
            let result = chain.log_in(request).await;
            let is_guess = result.as_ref().is_err_and(|refusal| refusal.is_guess);
            // A guesser's requests may all have begun before the first one has failed.
            (is_token || !node.logins.has_guessed(remote, &guessed, guess, !is_guess))
                .then_some(result)
        });
        let Some(result) = counted.await.map_err(failed)? else {
            return Ok(throttled(name));
        };
        Ok(match result {
            Ok(admission) => ChainedLogin::Admitted(admission, stored),
            Err(refusal) => ChainedLogin::Refused(name, refusal),
        })
    }
}
