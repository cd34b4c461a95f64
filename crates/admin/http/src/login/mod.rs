//! Authentication against the users of the node or a chain of backends, and the roles that RabbitMQ's user tags give.
//!
//! Tools send the password with every request. The [`PasswordChecker`] remembers it.

mod chained;
mod checked_sessions;
mod console_names;
mod known_users;

use std::net::SocketAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use api::names::NOT_ADMINISTRATOR;
use axum::http::header::AUTHORIZATION;
use axum::http::{HeaderMap, StatusCode};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use broker::id::Millis;
use broker::topology::{Topology, TopologyScope, UserSpec};
use config::activemq::CONSOLE_TAG;
use config::networks::Network;
use config::trust::with_remedy;
use gateway::access::{BACKEND_SILENT, User};
use gateway::guard::StoredRights;
use server::auth::access::chained::check_admitted;
use server::auth::access::{DISABLED, LoginRefusal, verify_password};
use server::auth::lockouts::LoginEntrance;
use server::auth::login_throttle::{
    GuessCount, GuessedUser, LoginThrottle, TOO_MANY_FAILURES, note_lockout,
};
use server::auth::password_checker::{PasswordAttempt, PasswordChecker};
use server::auth::remote_logins::RemoteLogins;
use server::logs::throttle::LogThrottle;

use super::activemq::refuse_unlisted;
use super::reply::ApiError;
use super::request::HttpPeer;
use checked_sessions::CheckedSessions;
use console_names::stored_name;

pub(super) use chained::{ChainedLogin, LoginTurn};
pub(super) use known_users::KnownUsers;

/// Takes the place of a stored hash for credentials that were right.
const HEADER: &str = "Authorization";
/// Takes the place of a stored hash for credentials that the leader has accepted in a forwarded request.
const FORWARDED: &str = "Forwarded";
pub(super) const LOCALHOST_ONLY: &str = "User can only log in via localhost";
/// Characters of a refused user name that are logged.
const NAME_SHOWN_MAX: usize = 128;

/// Who may use an operation.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Permitted {
    /// No credentials are needed.
    Anyone,
    /// Every user who may use the API at all.
    Management,
    Monitoring,
    Administrator,
    /// Users who may enter the virtual host in the path.
    Vhost,
    /// The same, and all who may see every virtual host.
    VisibleVhost,
    /// Policymakers who may enter the virtual host in the path.
    VhostPolicymaker,
}

impl Permitted {
    /// For the description of the API.
    pub fn name(self) -> &'static str {
        match self {
            Permitted::Anyone => "anyone",
            Permitted::Management => "management",
            Permitted::Monitoring => "monitoring",
            Permitted::Administrator => "administrator",
            Permitted::Vhost => "vhost",
            Permitted::VisibleVhost => "visible-vhost",
            Permitted::VhostPolicymaker => "vhost-policymaker",
        }
    }
}

/// A user of the API.
#[derive(Clone, Debug)]
pub(super) struct ApiUser {
    pub name: String,
    pub tags: Vec<String>,
    pub identity: User,
}

impl ApiUser {
    /// For one request.
    pub fn of(identity: User) -> ApiUser {
        ApiUser {
            name: identity.name().to_owned(),
            tags: identity.tags.iter().map(ToString::to_string).collect(),
            identity: identity.for_request(),
        }
    }

    /// Each result of a request passes here. It becomes an error with the status 503 if it may lack an object, or be
    /// a refusal, only because a backend has not answered.
    pub fn unless_undecided<T>(&self, result: Result<T, ApiError>) -> Result<T, ApiError> {
        (self.identity).unless_undecided(result, || ApiError::unavailable(BACKEND_SILENT))
    }

    /// What the user may do in a virtual host.
    pub fn rights<'t>(&self, scope: TopologyScope<'t>) -> StoredRights<'t> {
        StoredRights::of_user(scope, self.identity.clone())
    }

    fn has_any_tag(&self, wanted: &[&str]) -> bool {
        self.tags.iter().any(|tag| wanted.contains(&&**tag))
    }

    pub fn is_administrator(&self) -> bool {
        self.has_any_tag(&["administrator"])
    }

    /// Sees the connections of others.
    pub fn is_monitoring(&self) -> bool {
        self.has_any_tag(&["administrator", "monitoring"])
    }

    pub fn is_policymaker(&self) -> bool {
        self.has_any_tag(&["administrator", "policymaker"])
    }

    pub fn is_management(&self) -> bool {
        self.has_any_tag(&["administrator", "monitoring", "policymaker", "management"])
    }

    /// `vhost` is the one in the path. A missing one and a closed one get the same refusal.
    pub fn check(
        &self,
        permitted: Permitted,
        topology: &Topology,
        vhost: Option<&str>,
    ) -> Result<(), ApiError> {
        let may_enter = || {
            let is_open = |name| {
                let namespace = topology.namespace(name);
                namespace.is_some_and(|one| self.rights(topology.scope(one.id)).is_admitted())
            };
            let entered = vhost.is_none_or(is_open).then_some(());
            self.unless_undecided(entered.ok_or_else(|| ApiError::not_found("Not Found")))
        };
        let require = |has_role: bool, refusal| match has_role {
            true => Ok(()),
            false => Err(ApiError::not_authorised(refusal)),
        };
        const NO_ACCESS: &str = "User not authorised to access object";
        match permitted {
            Permitted::Anyone | Permitted::Management => Ok(()),
            Permitted::Monitoring => require(self.is_monitoring(), "Not monitor user"),
            Permitted::Administrator => require(self.is_administrator(), NOT_ADMINISTRATOR),
            Permitted::Vhost | Permitted::VisibleVhost if self.is_administrator() => Ok(()),
            Permitted::VisibleVhost if self.is_monitoring() => Ok(()),
            Permitted::Vhost | Permitted::VisibleVhost => may_enter(),
            Permitted::VhostPolicymaker if self.is_administrator() => Ok(()),
            Permitted::VhostPolicymaker => {
                require(self.is_policymaker(), NO_ACCESS).and_then(|()| may_enter())
            }
        }
    }
}

/// Decides whether a forwarded request waits among the new logins.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum ForwardedLogin {
    /// The leader has accepted the password before.
    Accepted,
    /// The request waits if its password needs a slow hash.
    Unknown,
    /// The request waits whatever its password is.
    Suspect,
}

/// Finds the users of requests.
pub(super) struct Logins {
    pub passwords: Arc<PasswordChecker>,
    remote: Arc<RemoteLogins>,
    /// `http.activemq_networks`, which restricts the users of Jetty's realm at every port.
    pub console_networks: Option<Vec<Network>>,
    guesses: Mutex<LoginThrottle>,
    /// The different passwords that this node has forwarded without knowing them.
    forwarded_guesses: Mutex<LoginThrottle>,
    checked_sessions: CheckedSessions,
    refused_log: Mutex<LogThrottle>,
    started: Instant,
    succeeded: AtomicU64,
    failed: AtomicU64,
}

impl Logins {
    pub fn new(passwords: Arc<PasswordChecker>, remote: Arc<RemoteLogins>) -> Logins {
        Logins {
            passwords,
            guesses: Mutex::new(LoginThrottle::recorded_in(
                &remote.lockouts,
                LoginEntrance::Api,
            )),
            remote,
            console_networks: None,
            forwarded_guesses: Mutex::default(),
            checked_sessions: CheckedSessions::default(),
            refused_log: Mutex::default(),
            started: Instant::now(),
            succeeded: AtomicU64::new(0),
            failed: AtomicU64::new(0),
        }
    }

    /// Whether the password of a request may need a slow hash.
    pub fn may_be_new(&self, headers: &HeaderMap) -> bool {
        header_credentials(headers).is_some_and(|(name, password)| {
            !self.passwords.remembers(&joined(&name, &password), HEADER)
        })
    }

    /// Whether these credentials can be decided only with a slow hash.
    pub fn needs_slow_hash(
        &self,
        (name, password): &(String, String),
        topology: &Topology,
    ) -> bool {
        let name = &*stored_name(name, topology);
        let attempt = PasswordAttempt::new(topology, name, password.as_bytes());
        self.passwords.recall(attempt).is_none()
    }

    /// Counts a guess before its request waits, as [`LoginThrottle::arrive`] describes. Also returns whether it needs a
    /// slow hash.
    pub fn arrive(
        &self,
        (name, password): &(String, String),
        topology: &Topology,
        peer: &HttpPeer,
    ) -> (GuessCount, bool) {
        let name = &*stored_name(name, topology);
        let attempt = PasswordAttempt::new(topology, name, password.as_bytes());
        let guess = topology.user(name).map_or(GuessCount::Open, |user| {
            let is_refuted = || self.passwords.refutes(attempt);
            (self.guesses()).arrive(
                self.now(),
                peer.remote.ip(),
                &GuessedUser::stored(user),
                is_refuted,
            )
        });
        (guess, self.passwords.recall(attempt.after(guess)).is_none())
    }

    /// What a follower knows of the password of a request that it forwards.
    ///
    /// The leader cannot count a guess whose client hangs up while it waits here. So after too many unknown passwords,
    /// all requests of that user and address wait alike.
    pub fn arrive_at_follower(&self, headers: &HeaderMap, peer: &HttpPeer) -> ForwardedLogin {
        let Some((name, password)) = header_credentials(headers) else {
            return ForwardedLogin::Unknown;
        };
        let is_known = (self.passwords).remembers(&joined(&name, &password), FORWARDED);
        let attempt = PasswordAttempt {
            name: &name,
            password: password.as_bytes(),
            stored: FORWARDED,
            is_locked_out: false,
        };
        let is_new = || !is_known && self.passwords.is_new(attempt);
        let guesses = self.forwarded_guesses.lock();
        let mut guesses = guesses.unwrap_or_else(PoisonError::into_inner);
        match guesses.arrive(
            self.now(),
            peer.remote.ip(),
            &GuessedUser::from(name.as_str()),
            is_new,
        ) {
            GuessCount::LockedOut => ForwardedLogin::Suspect,
            GuessCount::Open | GuessCount::Counted if is_known => ForwardedLogin::Accepted,
            GuessCount::Open | GuessCount::Counted => ForwardedLogin::Unknown,
        }
    }

    /// Notes the leader's answer to a request. That decides how the next one waits, and admits nobody.
    pub fn leader_answered(&self, headers: &HeaderMap, status: StatusCode) {
        let Some((name, password)) = header_credentials(headers) else {
            return;
        };
        if status.is_success() {
            self.passwords
                .remember(&joined(&name, &password), FORWARDED);
        } else if status == StatusCode::UNAUTHORIZED {
            self.passwords.forget(&joined(&name, &password), FORWARDED);
        }
    }

    /// The number of requests with right and with wrong credentials.
    pub fn attempts(&self) -> (u64, u64) {
        let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);
        (count(&self.succeeded), count(&self.failed))
    }

    pub fn reset_attempts(&self) {
        self.succeeded.store(0, Ordering::Relaxed);
        self.failed.store(0, Ordering::Relaxed);
    }

    /// Refuses users who may not use the management API.
    pub fn admit(&self, user: &ApiUser, peer: &HttpPeer) -> Result<(), ApiError> {
        match user.is_management() {
            true => {
                self.succeeded.fetch_add(1, Ordering::Relaxed);
                Ok(())
            }
            false => {
                self.log_refused(peer.remote, &user.name, "user has no management tag");
                Err(ApiError::not_authorised("Not management user"))
            }
        }
    }

    /// Any user of the node, or of a backend.
    pub fn authenticate(
        &self,
        turn: &LoginTurn,
        headers: &HeaderMap,
        topology: &Topology,
        peer: &HttpPeer,
    ) -> Result<ApiUser, ApiError> {
        let Some(header) = headers.get(AUTHORIZATION) else {
            return Err(ApiError::no_credentials());
        };
        if let Some(login) = &turn.chained {
            return self.enter_chained(login, topology, peer);
        }
        let credentials = header.to_str().ok().and_then(basic_credentials);
        let (name, password) = credentials.ok_or_else(ApiError::wrong_credentials)?;
        let user = self.log_in(&name, &password, turn.guess, topology, peer);
        match &user {
            Ok(_) => self.passwords.remember(&joined(&name, &password), HEADER),
            // The password was changed, so it may need a slow hash again.
            Err(_) => self.passwords.forget(&joined(&name, &password), HEADER),
        }
        user
    }

    /// The user with this name and password, whatever its tags.
    pub fn log_in(
        &self,
        name: &str,
        password: &str,
        guess: GuessCount,
        topology: &Topology,
        peer: &HttpPeer,
    ) -> Result<ApiUser, ApiError> {
        let name = &*stored_name(name, topology);
        let check = |attempt: PasswordAttempt<'_>| self.passwords.check(attempt.after(guess));
        let verified = verify_password(topology, name, password.as_bytes(), check);
        let verified = match topology.user(name) {
            Some(user)
                if self.has_guessed(
                    peer.remote,
                    &GuessedUser::stored(user),
                    guess,
                    verified.is_ok(),
                ) =>
            {
                note_lockout(topology, &user.name, peer.remote.ip());
                Err(TOO_MANY_FAILURES)
            }
            _ => verified,
        };
        self.enter(name, verified, peer)
    }

    /// The user of an earlier login, whose password had this hash.
    pub fn resume(
        &self,
        name: &str,
        password_hash: &str,
        topology: &Topology,
        peer: &HttpPeer,
    ) -> Result<ApiUser, ApiError> {
        let verified = match topology.user(name) {
            None => Err("no such user"),
            Some(user) if *user.password_hash != *password_hash => Err("password was changed"),
            Some(user) => Ok(user),
        };
        self.enter(name, verified, peer)
    }

    /// Logs a refusal, and refuses users who may not log in from this peer.
    fn enter(
        &self,
        name: &str,
        verified: Result<&Arc<UserSpec>, &str>,
        peer: &HttpPeer,
    ) -> Result<ApiUser, ApiError> {
        let verified = verified.and_then(|user| match user.is_disabled {
            true => Err(DISABLED),
            false => Ok(user),
        });
        let user = verified.map_err(|reason| {
            self.log_refused(peer.remote, name, reason);
            ApiError::wrong_credentials()
        })?;
        if !peer.is_local
            && let Err(reason) = self.remote.check_stored(user)
            && let Err(remedy) = self.remote.admit_by_trust(user, peer.remote.ip())
        {
            self.log_refused(peer.remote, name, &with_remedy(reason, remedy.as_deref()));
            return Err(ApiError::not_authorised(&with_remedy(
                LOCALHOST_ONLY,
                remedy.as_deref(),
            )));
        }
        if let Some(networks) = &self.console_networks
            && user.tags.iter().any(|tag| **tag == *CONSOLE_TAG)
            && let Some(reason) = refuse_unlisted(networks, peer.remote)
        {
            self.log_refused(peer.remote, name, &reason);
            return Err(ApiError::wrong_credentials());
        }
        Ok(ApiUser::of(User::stored(user)))
    }

    /// The same for the answer of a chain.
    pub fn enter_chained(
        &self,
        login: &ChainedLogin,
        topology: &Topology,
        peer: &HttpPeer,
    ) -> Result<ApiUser, ApiError> {
        let (admission, stored) = match login {
            ChainedLogin::Admitted(admission, stored) => (admission, stored),
            ChainedLogin::Failed(error) => return Err(error.clone()),
            ChainedLogin::Refused(name, refusal) => {
                self.log_refused(peer.remote, name, &refusal.reason);
                return Err(match refusal.is_unavailable {
                    true => ApiError::unavailable(BACKEND_SILENT),
                    false => ApiError::wrong_credentials(),
                });
            }
        };
        let from = Some(peer.remote.ip()).filter(|_| !peer.is_local);
        let user = &admission.user;
        if let Err(LoginRefusal { reason, remedy }) =
            check_admitted(admission, stored, topology, &self.remote, from)
        {
            let remedy = remedy.as_deref();
            self.log_refused(peer.remote, user.name(), &with_remedy(reason, remedy));
            let is_for_address = check_admitted(admission, stored, topology, &self.remote, None);
            return Err(match is_for_address.is_ok() {
                true => ApiError::not_authorised(&with_remedy(LOCALHOST_ONLY, remedy)),
                false => ApiError::wrong_credentials(),
            });
        }
        Ok(ApiUser::of(admission.current_user(topology)))
    }

    /// Why a port without logins, which only trust has opened, does not serve this peer. Logs it.
    pub fn refuse_untrusted(&self, remote: SocketAddr) -> Option<String> {
        let trust = self.remote.trust();
        if remote.ip().to_canonical().is_loopback() {
            return None;
        }
        let remedy = trust.remedy_for(remote.ip())?;
        let reason = with_remedy("this port serves trusted networks only", Some(&remedy));
        self.log_refused(remote, "", &reason);
        Some(reason)
    }

    fn has_guessed(
        &self,
        remote: SocketAddr,
        user: &GuessedUser,
        guess: GuessCount,
        is_proven: bool,
    ) -> bool {
        (self.guesses()).conclude(self.now(), remote.ip(), user, guess, is_proven)
    }

    fn guesses(&self) -> MutexGuard<'_, LoginThrottle> {
        self.guesses.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Since the start.
    fn now(&self) -> Millis {
        Millis(self.started.elapsed().as_millis() as u64)
    }

    fn log_refused(&self, remote: SocketAddr, name: &str, reason: &str) {
        self.failed.fetch_add(1, Ordering::Relaxed);
        let throttle = self.refused_log.lock();
        let throttle = throttle.unwrap_or_else(PoisonError::into_inner);
        if let Some(suppressed) = throttle.next_line(self.now()) {
            let user: String = name.chars().take(NAME_SHOWN_MAX).collect();
            tracing::warn!(address = %remote, user, reason, suppressed, "HTTP login refused");
        }
    }
}

/// What is remembered of a header. A user could write the header itself in thousands of ways, which
/// would displace the passwords of all others.
fn joined(name: &str, password: &str) -> Vec<u8> {
    format!("{name}:{password}").into_bytes()
}

/// The user and the password in the body of `/api/login`.
pub(super) fn form_credentials(form: &[u8]) -> Option<(String, String)> {
    let field = |wanted: &str| {
        let fields = form_urlencoded::parse(form).filter(|(name, _)| name == wanted);
        fields.last().map(|(_, value)| value.into_owned())
    };
    field("username").zip(field("password"))
}

fn header_credentials(headers: &HeaderMap) -> Option<(String, String)> {
    basic_credentials(headers.get(AUTHORIZATION)?.to_str().ok()?)
}

/// The user and the password of a header.
fn basic_credentials(header: &str) -> Option<(String, String)> {
    let (scheme, encoded) = header.split_once(' ')?;
    if !scheme.eq_ignore_ascii_case("basic") {
        return None;
    }
    let decoded = BASE64.decode(encoded.trim()).ok()?;
    let (user, password) = std::str::from_utf8(&decoded).ok()?.split_once(':')?;
    Some((user.to_owned(), password.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_read_from_the_header() {
        let read = |header| basic_credentials(header);
        let ann = Some(("ann".to_owned(), "a:b".to_owned()));
        assert_eq!(read("Basic YW5uOmE6Yg=="), ann);
        assert_eq!(read("basic  YW5uOmE6Yg=="), ann);
        for wrong in [
            "",
            "Basic",
            "Basic x",
            "Basic YW5u",
            "Bearer YW5uOmE6Yg==",
            "Basic /w==",
        ] {
            assert_eq!(read(wrong), None, "{wrong}");
        }
    }

    fn remote_peer(host: u8) -> HttpPeer {
        HttpPeer::new(
            ([10, 0, 0, host], 1).into(),
            ([10, 0, 0, 1], 1).into(),
            false,
        )
    }

    #[test]
    fn a_user_of_jettys_realm_logs_in_only_from_its_networks() {
        let mut logins = Logins::new(Arc::new(PasswordChecker::new().unwrap()), Arc::default());
        logins.console_networks = Some(vec!["10.0.0.7".parse().unwrap()]);
        let mut topology = Topology::new(&[], |_| None, Default::default());
        for (tag, host, is_admitted) in [
            (CONSOLE_TAG, 7, true),
            (CONSOLE_TAG, 8, false),
            ("other", 8, true),
        ] {
            let mut ann =
                UserSpec::configured("ann", &config::password::fast_hash(b"right").unwrap());
            ann.tags = vec![tag.into()];
            topology.apply(&broker::topology::TopologyFact::UserSet(ann));
            let user = logins.log_in(
                "ann",
                "right",
                GuessCount::Open,
                &topology,
                &remote_peer(host),
            );
            assert_eq!(user.is_ok(), is_admitted, "{tag} {host}");
        }
    }

    #[test]
    fn a_guess_counts_although_its_client_hangs_up() {
        let logins = Logins::new(Arc::new(PasswordChecker::new().unwrap()), Arc::default());
        let mut topology = Topology::new(&[], |_| None, Default::default());
        let ann = UserSpec::configured("ann", &config::password::fast_hash(b"right").unwrap());
        topology.apply(&broker::topology::TopologyFact::UserSet(ann));
        let arrive = |host, password: &str| {
            let credentials = ("ann".to_owned(), password.to_owned());
            logins.arrive(&credentials, &topology, &remote_peer(host))
        };
        for guess in 0..=100 {
            assert_eq!(arrive(7, "right"), (GuessCount::Open, false));
            assert!(arrive(7, &guess.to_string()).1);
        }
        assert_eq!(arrive(7, "right"), (GuessCount::LockedOut, true));
        for (host, is_admitted) in [(7, false), (8, true)] {
            let (guess, peer) = (arrive(host, "right").0, remote_peer(host));
            let user = logins.log_in("ann", "right", guess, &topology, &peer);
            assert_eq!(user.is_ok(), is_admitted);
        }
    }

    #[test]
    fn a_follower_lets_the_right_password_wait_after_many_guesses() {
        let logins = Logins::new(Arc::new(PasswordChecker::new().unwrap()), Arc::default());
        let headers = |password: &str| {
            let header = format!("Basic {}", BASE64.encode(joined("ann", password)));
            HeaderMap::from_iter([(AUTHORIZATION, header.parse().unwrap())])
        };
        let arrive = |host, password: &str| {
            logins.arrive_at_follower(&headers(password), &remote_peer(host))
        };
        assert!((0..200).all(|_| arrive(7, "right") == ForwardedLogin::Unknown));
        logins.leader_answered(&headers("right"), StatusCode::OK);
        for guess in 0..100 {
            assert_eq!(arrive(7, "right"), ForwardedLogin::Accepted);
            arrive(7, &guess.to_string());
        }
        assert_eq!(arrive(7, "right"), ForwardedLogin::Suspect);
        assert_eq!(arrive(8, "right"), ForwardedLogin::Accepted);
    }

    #[test]
    fn all_spellings_of_a_header_are_remembered_as_one() {
        let passwords = Arc::new(PasswordChecker::new().unwrap());
        let logins = Logins::new(Arc::clone(&passwords), Arc::default());
        let is_new = |header: &str| {
            let headers = [(AUTHORIZATION, header.parse().unwrap())];
            logins.may_be_new(&headers.into_iter().collect())
        };
        assert!(is_new("Basic YW5uOmE6Yg=="));
        passwords.remember(&joined("ann", "a:b"), HEADER);
        assert!(!is_new("Basic YW5uOmE6Yg==") && !is_new("bASIC    YW5uOmE6Yg=="));
    }
}
