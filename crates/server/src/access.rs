//! Authentication: checks credentials against the users of the topology, and the networks that need
//! no credentials. Every front end calls it. Permissions are part of the topology.
//!
//! A password that needs a slow hash is checked by another thread (`pending_logins`). Simulations have
//! none: there, every login is answered at once.

use std::cell::{Cell, RefCell};
use std::collections::HashSet;
use std::net::IpAddr;
use std::sync::Arc;

use broker::id::{Millis, SessionId};
use broker::topology::{Topology, UserOrigin, UserSpec};
use config::activemq::{ACTIVEMQ_ONLY_TAG, GROUP_TAG_PREFIX};
use config::networks::Network;
use config::trust::with_remedy;
use config::{AccessConfig, PasswordRule, password};
use gateway::access::{ANONYMOUS, Access, Credentials, Denied, Login, User};
use gateway::event_loop::AccessControl;
use gateway::frontend::{Peer, ProtocolFamily};

use crate::connection_table::ConnectionTable;
use crate::frontend_panics::{CAUSED_A_PANIC, FrontendPanics};
use crate::login_throttle::{LoginThrottle, TOO_MANY_FAILURES};
use crate::password_checker::PasswordChecker;
use crate::pending_logins::{PendingLogin, PendingLogins};
use crate::remote_logins::{NamedUsers, RemoteLogins};
use crate::throttle::SourceThrottle;

pub const DISABLED: &str = "the user is disabled";

/// Characters of a refused user name that are logged.
const NAME_SHOWN_MAX: usize = 128;

/// Which clients need no credentials, if their protocol has anonymous clients.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Anonymous {
    /// Clients from these networks need no credentials.
    pub networks: Vec<Network>,
    /// The configuration has no users but those of the console. Apache's brokers accept any password until they are
    /// configured, so the passwords of the default users are not checked.
    pub has_default_users: bool,
    pub activemq: ActivemqAnonymous,
}

/// Clients of ActiveMQ's protocols that send no credentials.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ActivemqAnonymous {
    /// They are let in from all networks.
    pub is_admitted: bool,
    /// For `activemq.authorization`. Default: `anonymous`.
    pub group: Option<String>,
}

impl ActivemqAnonymous {
    pub fn of(config: &AccessConfig) -> ActivemqAnonymous {
        ActivemqAnonymous {
            is_admitted: config.activemq_anonymous,
            group: config.activemq_anonymous_group.clone(),
        }
    }
}

/// What the server itself adds to the users of the topology.
pub struct AccessRules {
    anonymous: Anonymous,
    /// Limits the log lines: a peer can fail to log in any number of times.
    denied_log: SourceThrottle,
    logins: RefCell<LoginThrottle>,
    passwords: Arc<PasswordChecker>,
    remote: Arc<RemoteLogins>,
    /// `None` if every login is answered at once.
    pending: Option<PendingLogins>,
    /// Whether a user has a `secret_key`, as of an access version of the topology. A fleet has many users.
    has_signing_users: Cell<Option<(u64, bool)>>,
    pub panics: FrontendPanics,
    /// The connections of web pages of other sites. Trust in their address would not admit them.
    pub(crate) foreign_pages: HashSet<SessionId>,
    pub password_rule: PasswordRule,
    /// The names of the protocols to which ActiveMQ's anonymous access does not extend.
    pub uninvited_protocols: Vec<&'static str>,
}

impl AccessRules {
    pub fn new(
        anonymous: Anonymous,
        passwords: Arc<PasswordChecker>,
        remote: Arc<RemoteLogins>,
        pending: Option<PendingLogins>,
    ) -> AccessRules {
        AccessRules {
            anonymous,
            denied_log: SourceThrottle::default(),
            logins: RefCell::default(),
            passwords,
            remote,
            pending,
            has_signing_users: Cell::new(None),
            panics: FrontendPanics::default(),
            foreign_pages: HashSet::new(),
            password_rule: PasswordRule::default(),
            uninvited_protocols: Vec::new(),
        }
    }

    /// Must be called before each poll, and before connections are accepted.
    pub fn check_passwords(&self, connections: &mut ConnectionTable) {
        if let Some(pending) = &self.pending {
            pending.check_next(connections);
        }
    }

    /// Must be called for every closed connection.
    pub fn forget_login(&mut self, session: SessionId) {
        self.foreign_pages.remove(&session);
        if let Some(pending) = &self.pending {
            pending.remove(session);
        }
    }

    /// A thread that checks passwords has answered.
    pub(crate) fn password_checked(&self, thread: usize) {
        if let Some(pending) = &self.pending {
            pending.checked(thread);
        }
    }

    /// Completes a login whose password was checked.
    pub fn finish(
        &self,
        login: &PendingLogin,
        is_right: bool,
        topology: &Topology,
        now: Millis,
    ) -> Result<User, Denied> {
        let authenticator = Authenticator {
            topology,
            rules: self,
            now,
            is_foreign_page: self.foreign_pages.contains(&login.session),
        };
        let credentials = Credentials::Password {
            name: &login.name,
            password: &login.password,
        };
        // The password may have been changed meanwhile.
        let check = |_: &[u8], stored: &str| is_right && *stored == *login.stored_hash;
        authenticator.decide(&login.peer, credentials, check)
    }

    /// Whether clients from this address have rights that those without an address lack.
    pub(crate) fn trusts_address(&self, address: IpAddr) -> bool {
        let mut networks = self.anonymous.networks.iter();
        self.anonymous.activemq.is_admitted
            || address.to_canonical().is_loopback()
            || networks.any(|network| network.contains(address))
            || self.remote.with_trust(|trust| trust.contains(address))
    }

    pub fn set_anonymous(&mut self, anonymous: Anonymous) {
        self.anonymous = anonymous;
    }

    /// Also for the HTTP API, which shares them.
    pub(crate) fn set_named_users(&self, named: NamedUsers) {
        self.remote.configure(named);
    }

    /// The rules without any configuration.
    #[cfg(test)]
    pub fn unconfigured() -> AccessRules {
        let anonymous = Anonymous {
            networks: Network::loopback(),
            has_default_users: true,
            activemq: ActivemqAnonymous::default(),
        };
        let passwords = PasswordChecker::new().expect("the system has random bytes");
        AccessRules::new(anonymous, Arc::new(passwords), Arc::default(), None)
    }
}

impl AccessControl for AccessRules {
    fn access<'a>(&'a self, topology: &'a Topology, now: Millis) -> impl Access + 'a {
        Authenticator {
            topology,
            rules: self,
            now,
            is_foreign_page: false,
        }
    }
}

/// The user with this name and password, or the reason for the refusal. `check` gets the password and
/// the stored hash, which is empty if there is none.
pub fn verify_password<'t>(
    topology: &'t Topology,
    name: &str,
    password: &[u8],
    check: impl FnOnce(&[u8], &str) -> bool,
) -> Result<&'t Arc<UserSpec>, &'static str> {
    let user = topology.user(name);
    let is_right = check(password, user.map_or("", |user| &user.password_hash));
    let user = user.ok_or("no such user")?;
    if password.is_empty() {
        return Err("blank password");
    }
    if !is_right {
        return Err("wrong password");
    }
    Ok(user)
}

/// Authenticates peers against one state of the topology.
struct Authenticator<'a> {
    topology: &'a Topology,
    rules: &'a AccessRules,
    now: Millis,
    is_foreign_page: bool,
}

/// Why credentials do not admit a peer.
struct LoginRefusal {
    reason: &'static str,
    /// See [`Denied::remedy`].
    remedy: Option<String>,
}

impl From<&'static str> for LoginRefusal {
    fn from(reason: &'static str) -> LoginRefusal {
        LoginRefusal {
            reason,
            remedy: None,
        }
    }
}

impl Authenticator<'_> {
    /// Whether a peer needs no credentials.
    fn admits_anonymous(&self, peer: &Peer) -> bool {
        let (protocol, address) = (peer.protocol.spec(), peer.remote.ip());
        let mut networks = self.rules.anonymous.networks.iter();
        // A foreign web page has this address, which even `0.0.0.0/0` must not admit.
        let is_foreign_page = protocol.has_browser_clients && address.is_unspecified();
        protocol.has_anonymous_clients
            && !is_foreign_page
            && (networks.any(|network| network.contains(address))
                || (self.rules.remote).with_trust(|it| it.admits_anonymous && it.contains(address)))
    }

    /// The remedy, if trust in its address would let this peer in without a user.
    fn anonymous_remedy(&self, peer: &Peer, credentials: Credentials<'_>) -> Option<String> {
        let could_enter = peer.protocol.spec().has_anonymous_clients
            && !must_be_right(peer, credentials)
            && self.ignores(credentials);
        self.rules.remote.with_trust(|trust| {
            let remedy = trust.remedy_for(peer.remote.ip());
            remedy.filter(|_| could_enter && trust.admits_anonymous)
        })
    }

    /// Whether a peer whose credentials prove nothing is let in. As in ActiveMQ, a server with users lets in
    /// only those from other networks that send none.
    fn admits_unproven(&self, peer: &Peer, credentials: Credentials<'_>) -> bool {
        let anonymous = &self.rules.anonymous;
        let is_invited = anonymous.activemq.is_admitted
            && is_of_activemq(peer)
            && !self.rules.uninvited_protocols.contains(&peer.protocol.name())
            // A web page that is not in `listeners.web_origins` has no address.
            && !peer.remote.ip().is_unspecified()
            && (anonymous.has_default_users || matches!(credentials, Credentials::Missing));
        let is_trusted = self.admits_anonymous(peer) && !must_be_right(peer, credentials);
        (is_invited || is_trusted) && self.ignores(credentials)
    }

    fn anonymous_user(&self, peer: &Peer) -> User {
        let group = self.rules.anonymous.activemq.group.as_deref();
        let tag = || format!("{GROUP_TAG_PREFIX}{}", group.unwrap_or(ANONYMOUS)).into();
        User::anonymous(is_of_activemq(peer).then(tag).into_iter().collect())
    }

    /// Returns the user with these credentials, or the reason for the refusal. For `check`, see
    /// [`verify_password`].
    fn verify_credentials(
        &self,
        peer: &Peer,
        credentials: Credentials<'_>,
        check: impl FnOnce(&[u8], &str) -> bool,
    ) -> Result<&UserSpec, LoginRefusal> {
        let user = match credentials {
            Credentials::Missing => return Err("no credentials".into()),
            Credentials::Unreadable => {
                return Err("unknown mechanism, or unreadable credentials".into());
            }
            Credentials::Password { name, password } => {
                let proven = verify_password(self.topology, name, password, check);
                if let Some(user) = self.topology.user(name) {
                    self.limit_guesses(peer, user, proven.is_ok())?;
                }
                proven?
            }
            Credentials::Verified { name } => self.topology.user(name).ok_or("no such user")?,
            Credentials::Signature {
                name,
                is_signed_with,
            } => {
                let user = self.topology.user(name);
                let signer = user.and_then(|user| Some((user, user.signing_secret.as_ref()?)));
                let Some((user, secret)) = signer else {
                    // Unknown names take as long as known ones if the peer needs credentials.
                    if !self.admits_anonymous(peer) {
                        is_signed_with("");
                    }
                    return Err(user
                        .map_or("no such user", |_| "user has no secret_key")
                        .into());
                };
                let is_proven = is_signed_with(secret.reveal());
                self.limit_guesses(peer, user, is_proven)?;
                if !is_proven {
                    return Err("wrong signature".into());
                }
                user
            }
        };
        if user.is_disabled {
            return Err(DISABLED.into());
        }
        if !is_of_activemq(peer) && user.tags.iter().any(|tag| &**tag == ACTIVEMQ_ONLY_TAG) {
            return Err("the user has the tag activemq-only".into());
        }
        if !peer.is_loopback() {
            let remote = &self.rules.remote;
            let checked = match credentials {
                Credentials::Password { password, .. } => remote.check(user, Some(password)),
                Credentials::Signature { .. } => remote.check_signed(user),
                _ => remote.check(user, None),
            };
            if let Err(reason) = checked {
                let trusted = remote.admit_by_trust(user, peer.remote.ip());
                trusted.map_err(|remedy| LoginRefusal { reason, remedy })?;
            }
        }
        Ok(user)
    }

    fn limit_guesses(
        &self,
        peer: &Peer,
        user: &UserSpec,
        is_proven: bool,
    ) -> Result<(), &'static str> {
        let mut logins = self.rules.logins.borrow_mut();
        match logins.refuses(self.now, peer.remote.ip(), &user.name, is_proven) {
            true => Err(TOO_MANY_FAILURES),
            false => Ok(()),
        }
    }

    /// Whether wrong credentials are ignored for a peer that needs none. Apache's brokers do not
    /// check them by default. But a wrong password for a user that was created is refused: it is a
    /// mistake that the client must see.
    fn ignores(&self, credentials: Credentials<'_>) -> bool {
        match credentials {
            Credentials::Missing => true,
            Credentials::Signature { name, .. } => !self.is_disabled(name),
            Credentials::Password { name, .. } => {
                let is_default = |user: &Arc<UserSpec>| {
                    let has_default_users = self.rules.anonymous.has_default_users;
                    has_default_users && user.origin == UserOrigin::Configuration
                };
                self.topology.user(name).is_none_or(is_default)
            }
            Credentials::Verified { .. } | Credentials::Unreadable => false,
        }
    }

    fn is_disabled(&self, name: &str) -> bool {
        let user = self.topology.user(name);
        user.is_some_and(|user| user.is_disabled)
    }

    /// The answer to these credentials. For `check`, see [`verify_password`]. Logs a denial.
    fn decide(
        &self,
        peer: &Peer,
        credentials: Credentials<'_>,
        check: impl FnOnce(&[u8], &str) -> bool,
    ) -> Result<User, Denied> {
        let user = match self.verify_credentials(peer, credentials, check) {
            Ok(user) => Ok(User::stored(user)),
            Err(_) if self.admits_unproven(peer, credentials) => Ok(self.anonymous_user(peer)),
            Err(LoginRefusal { reason, remedy }) => {
                let remedy = remedy.or_else(|| self.anonymous_remedy(peer, credentials));
                let remedy = remedy.filter(|_| !self.is_foreign_page);
                self.log_denied(peer, credentials, &with_remedy(reason, remedy.as_deref()));
                Err(Denied {
                    remedy: remedy.map(Box::from),
                })
            }
        }?;
        if self.has_caused_panic(peer, &user) {
            self.log_denied(peer, credentials, CAUSED_A_PANIC);
            return Err(Denied::default());
        }
        Ok(user)
    }

    fn has_caused_panic(&self, peer: &Peer, user: &User) -> bool {
        let panics = &self.rules.panics;
        panics.refuses_user(peer.remote.ip(), user.id(), self.now)
    }

    /// Whether a password can be checked without a slow hash.
    fn can_decide_fast(&self, peer: &Peer, credentials: Credentials<'_>) -> bool {
        let Credentials::Password { name, password } = credentials else {
            return true;
        };
        let user = self.topology.user(name);
        let stored = user.map_or("", |user| &user.password_hash);
        // ActiveMQ's clients often send a password that nobody needs. They learn nothing from the
        // time of the answer.
        let is_ignored = || self.admits_unproven(peer, credentials);
        self.rules.passwords.check_fast(password, stored)
            || !password::is_slow(stored) && is_ignored()
    }

    fn log_denied(&self, peer: &Peer, credentials: Credentials<'_>, reason: &str) {
        let Some(suppressed) = self.rules.denied_log.next_line(self.now, peer) else {
            return;
        };
        let name = match credentials {
            Credentials::Missing | Credentials::Unreadable => "",
            Credentials::Password { name, .. }
            | Credentials::Verified { name }
            | Credentials::Signature { name, .. } => name,
        };
        // A name can be as long as the frame that contains it.
        let user: String = name.chars().take(NAME_SHOWN_MAX).collect();
        let (address, protocol) = (peer.remote, peer.protocol.name());
        tracing::warn!(%address, user, reason, suppressed, "{protocol} login refused");
    }
}

impl Access for Authenticator<'_> {
    fn authenticate(&self, peer: &Peer, credentials: Credentials<'_>) -> Result<User, Denied> {
        let passwords = &self.rules.passwords;
        match self.can_decide_fast(peer, credentials) {
            true => self.decide(peer, credentials, |password, stored| {
                passwords.check_fast(password, stored)
            }),
            false => self.decide(peer, credentials, |password, stored| {
                passwords.check(password, stored)
            }),
        }
    }

    fn log_in(&self, session: SessionId, peer: &Peer, credentials: Credentials<'_>) -> Login {
        if let Some(pending) = &self.rules.pending
            && let Credentials::Password { name, password } = credentials
            && !self.can_decide_fast(peer, credentials)
        {
            let user = self.topology.user(name);
            let stored_hash = user.map(|user| Arc::clone(&user.password_hash));
            pending.add(PendingLogin {
                session,
                peer: *peer,
                name: name.into(),
                password: password.into(),
                stored_hash: stored_hash.unwrap_or_default(),
            });
            return Login::Pending;
        }
        let is_foreign_page = self.rules.foreign_pages.contains(&session);
        let of_session = Authenticator {
            is_foreign_page,
            ..*self
        };
        Login::Finished(of_session.authenticate(peer, credentials))
    }

    fn anonymous(&self, peer: &Peer) -> Option<User> {
        self.admits_anonymous(peer)
            .then(|| self.anonymous_user(peer))
            .filter(|user| !self.has_caused_panic(peer, user))
    }

    fn admits_without_credentials(&self, peer: &Peer) -> bool {
        self.admits_unproven(peer, Credentials::Missing)
    }

    fn admit_broker(&self, peer: &Peer) -> Result<(), Denied> {
        let address = peer.remote.ip();
        self.rules
            .remote
            .with_trust(|trust| match trust.admits_brokers {
                true if trust.is_near(address) => Ok(()),
                true => Err(Denied {
                    remedy: trust.remedy_for(address).map(Box::from),
                }),
                false => Err(Denied::default()),
            })
    }

    fn check_new_secret(&self, secret: &str) -> Result<(), String> {
        self.rules.password_rule.check(secret)
    }

    fn has_signing_users(&self) -> bool {
        let (known, version) = (
            &self.rules.has_signing_users,
            self.topology.access_version(),
        );
        let found = known.get().filter(|it| it.0 == version).unwrap_or_else(|| {
            let mut users = self.topology.users();
            (version, users.any(|user| user.signing_secret.is_some()))
        });
        known.set(Some(found));
        found.1
    }
}

/// Whether trust in the address of a peer does not excuse these credentials.
fn must_be_right(peer: &Peer, credentials: Credentials<'_>) -> bool {
    peer.protocol.spec().has_rabbitmq_clients && !matches!(credentials, Credentials::Missing)
}

fn is_of_activemq(peer: &Peer) -> bool {
    peer.protocol.family() == ProtocolFamily::Activemq
}

#[cfg(test)]
mod tests {
    use broker::topology::{NamespaceAccess, SigningSecret, TopologyFact, TopologyLimits};
    use gateway::frontend::Protocol;

    use super::*;

    const HERE: &str = "127.0.0.1:50000";
    const NEAR: &str = "10.0.0.7:50000";
    const FAR: &str = "192.0.2.1:50000";

    fn peer(protocol: Protocol, remote: &str) -> Peer {
        Peer {
            protocol,
            remote: remote.parse().unwrap(),
            local: "10.0.0.1:1".parse().unwrap(),
        }
    }

    fn topology() -> Topology {
        let mut topology = Topology::new(&[], |_| None, TopologyLimits::default());
        for (name, password, secret, loopback_only) in [
            ("guest", "guest", None, true),
            ("ann", "sesame", Some("signing"), false),
            ("blank", "", Some("near"), true),
            ("admin", "strong", Some("admin"), false),
        ] {
            topology.apply(&TopologyFact::UserSet(UserSpec {
                signing_secret: secret.map(SigningSecret::new),
                tags: vec!["administrator".into()],
                loopback_only,
                ..UserSpec::configured(name, &password::fast_hash(password.as_bytes()).unwrap())
            }));
        }
        topology
    }

    /// The name of the authenticated user, if any.
    fn admitted(networks: &[&str], peer: &Peer, credentials: Credentials<'_>) -> Option<String> {
        let anonymous = Anonymous {
            networks: networks.iter().map(|text| text.parse().unwrap()).collect(),
            has_default_users: false,
            activemq: ActivemqAnonymous::default(),
        };
        admitted_by(anonymous, peer, credentials)
    }

    fn admitted_by(
        anonymous: Anonymous,
        peer: &Peer,
        credentials: Credentials<'_>,
    ) -> Option<String> {
        let topology = topology();
        let mut rules = AccessRules::unconfigured();
        rules.set_anonymous(anonymous);
        let access = rules.access(&topology, Millis(0));
        let user = access.authenticate(peer, credentials).ok()?;
        Some(user.name().to_owned())
    }

    #[test]
    fn the_anonymous_access_of_activemq_is_for_its_clients_without_credentials() {
        let wrong = |name| Credentials::Password {
            name,
            password: b"wrong",
        };
        for (protocol, has_default_users, credentials, user) in [
            (
                Protocol::Openwire,
                false,
                Credentials::Missing,
                Some("anonymous"),
            ),
            (Protocol::Openwire, false, wrong("ann"), None),
            (Protocol::Openwire, false, wrong("nobody"), None),
            (Protocol::Openwire, true, wrong("nobody"), Some("anonymous")),
            (
                Protocol::Amqp10,
                false,
                Credentials::Missing,
                Some("anonymous"),
            ),
            (Protocol::Amqp10, false, wrong("nobody"), None),
            (Protocol::Amqp10, true, wrong("nobody"), Some("anonymous")),
            (Protocol::Rocketmq, true, Credentials::Missing, None),
            (Protocol::Amqp, true, wrong("nobody"), None),
        ] {
            let anonymous = Anonymous {
                networks: Vec::new(),
                has_default_users,
                activemq: ActivemqAnonymous {
                    is_admitted: true,
                    group: None,
                },
            };
            let foreign_page = peer(protocol, "0.0.0.0:1");
            assert_eq!(
                admitted_by(anonymous.clone(), &foreign_page, credentials),
                None
            );
            let found = admitted_by(anonymous, &peer(protocol, FAR), credentials);
            assert_eq!(found.as_deref(), user, "{protocol:?}");
        }
    }

    #[test]
    fn passwords_are_right_or_refused() {
        for (name, password, remote, is_admitted) in [
            ("guest", "guest", HERE, true),
            ("guest", "guest", "[::ffff:127.0.0.1]:5", true),
            ("guest", "guest", FAR, false),
            ("guest", "sesame", HERE, false),
            ("guest", "", HERE, false),
            ("ann", "sesame", FAR, true),
            ("ann", "sesame", HERE, true),
            ("ann", "guest", HERE, false),
            ("blank", "", HERE, false),
            ("nobody", "guest", HERE, false),
            ("", "", HERE, false),
        ] {
            let password = password.as_bytes();
            let credentials = Credentials::Password { name, password };
            for protocol in [Protocol::Amqp, Protocol::Openwire] {
                let found = admitted(&[], &peer(protocol, remote), credentials);
                let expected = is_admitted.then(|| name.to_owned());
                assert_eq!(found, expected, "{name}/{password:?} from {remote}");
            }
        }
    }

    #[test]
    fn a_signature_needs_the_secret_of_its_user() {
        let signed = |name, secret: &'static str, remote| {
            let is_signed_with = |ours: &str| ours == secret;
            let credentials = Credentials::Signature {
                name,
                is_signed_with: &is_signed_with,
            };
            admitted(
                &["10.0.0.0/8"],
                &peer(Protocol::Rocketmq, remote),
                credentials,
            )
        };
        assert_eq!(signed("ann", "signing", FAR).as_deref(), Some("ann"));
        assert_eq!(signed("ann", "signing", NEAR).as_deref(), Some("ann"));
        assert_eq!(signed("ann", "sesame", FAR), None);
        assert_eq!(signed("guest", "guest", FAR), None);
        assert_eq!(signed("blank", "near", FAR), None);
        assert_eq!(signed("admin", "admin", FAR), None);
        assert_eq!(signed("admin", "admin", HERE).as_deref(), Some("admin"));
        // Clients from this network need no credentials.
        for (name, secret) in [("ann", "wrong"), ("guest", "guest"), ("nobody", "x")] {
            assert_eq!(signed(name, secret, NEAR).as_deref(), Some("anonymous"));
        }
    }

    #[test]
    fn a_disabled_user_is_refused_even_where_no_credentials_are_needed() {
        let (mut topology, rules) = (topology(), AccessRules::unconfigured());
        topology.apply(&TopologyFact::UserSet(UserSpec {
            is_disabled: true,
            origin: UserOrigin::Runtime,
            ..UserSpec::clone(topology.user("ann").unwrap())
        }));
        let (name, password) = ("ann", b"sesame");
        let is_signed_with = &|secret: &str| secret == "signing";
        for (protocol, credentials) in [
            (
                Protocol::Rocketmq,
                Credentials::Signature {
                    name,
                    is_signed_with,
                },
            ),
            (Protocol::Openwire, Credentials::Password { name, password }),
            (Protocol::Amqp, Credentials::Verified { name }),
        ] {
            let access = rules.access(&topology, Millis(0));
            let user = access.authenticate(&peer(protocol, HERE), credentials);
            assert_eq!(user, Err(Denied::default()), "{protocol:?}");
        }
    }

    #[test]
    fn the_name_of_anonymous_clients_gives_no_rights() {
        let topology = topology();
        let names = topology.scope(broker::id::NamespaceId::DEFAULT);
        let named = User::stored(&UserSpec::created(ANONYMOUS));
        assert!(matches!(named.access(names), NamespaceAccess::Refused));
        assert!(matches!(
            User::anonymous(Vec::new()).access(names),
            NamespaceAccess::Full
        ));
    }

    #[test]
    fn a_verified_user_must_exist_and_may_be_restricted() {
        for (name, remote, is_admitted) in [
            ("guest", HERE, true),
            ("guest", FAR, false),
            ("ann", FAR, true),
            ("nobody", HERE, false),
        ] {
            let credentials = Credentials::Verified { name };
            let found = admitted(&[], &peer(Protocol::Amqp, remote), credentials);
            assert_eq!(found.is_some(), is_admitted, "{name} from {remote}");
        }
    }

    #[test]
    fn without_credentials_the_network_decides() {
        let networks = ["10.0.0.0/8", "::1"];
        for (protocol, remote, is_admitted) in [
            (Protocol::Openwire, NEAR, true),
            (Protocol::Rocketmq, NEAR, true),
            (Protocol::Rocketmq, "[::1]:9", true),
            (Protocol::Rocketmq, HERE, false),
            (Protocol::Openwire, FAR, false),
            (Protocol::Amqp, NEAR, false),
        ] {
            let found = admitted(&networks, &peer(protocol, remote), Credentials::Missing);
            assert_eq!(found.is_some(), is_admitted, "{protocol:?} from {remote}");
        }
    }

    #[test]
    fn no_anonymous_network_contains_a_foreign_web_page() {
        // The reactor gives such a page the unspecified address.
        for (remote, is_admitted) in [(HERE, true), (FAR, true), ("0.0.0.0:50000", false)] {
            let peer = peer(Protocol::Stomp, remote);
            let found = admitted(&["0.0.0.0/0", "::/0"], &peer, Credentials::Missing);
            assert_eq!(found.is_some(), is_admitted, "{remote}");
        }
    }

    #[test]
    fn a_password_that_nobody_asked_for_is_ignored_unless_the_user_exists() {
        let login = |name, protocol| {
            let password = b"manager";
            let credentials = Credentials::Password { name, password };
            admitted(&["10.0.0.0/8"], &peer(protocol, NEAR), credentials)
        };
        let ignored = login("system", Protocol::Openwire);
        assert_eq!(ignored.as_deref(), Some("anonymous"));
        assert_eq!(login("ann", Protocol::Openwire), None);
        assert_eq!(login("system", Protocol::Amqp), None);
    }

    #[test]
    fn the_default_users_have_any_password_where_none_is_needed() {
        for (password, protocol, remote, user) in [
            ("guest", Protocol::Openwire, HERE, Some("guest")),
            ("other", Protocol::Openwire, HERE, Some("anonymous")),
            ("", Protocol::Openwire, HERE, Some("anonymous")),
            ("other", Protocol::Openwire, FAR, None),
            ("other", Protocol::Amqp, HERE, None),
            ("other", Protocol::Amqp10, HERE, None),
        ] {
            let credentials = Credentials::Password {
                name: "guest",
                password: password.as_bytes(),
            };
            let anonymous = Anonymous {
                networks: Network::loopback(),
                has_default_users: true,
                activemq: ActivemqAnonymous::default(),
            };
            let found = admitted_by(anonymous, &peer(protocol, remote), credentials);
            assert_eq!(found.as_deref(), user, "{password:?} from {remote}");
        }
    }
}
