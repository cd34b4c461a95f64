//! Who a client is, for all front ends. The [`guard`](crate::guard) decides what it may do.

mod asker;
mod grant_pattern;
mod grants;
mod home;
mod lease;
mod request_asker;
mod user;

use std::sync::Arc;

use broker::id::SessionId;
use broker::topology::{TopologyFact, TopologyScope};

use crate::frontend::Peer;

pub use asker::{AskedRight, RightsAnswer, RightsAsker, RightsDecision, RightsQuestion};
pub use broker::topology::{Action, NamespaceAccess, name_of_user};
pub use grant_pattern::GrantPattern;
pub(crate) use grants::{CLIENT_ID_VARIABLE, VhostGrants};
pub use grants::{GRANTS_MAX, Grant, Grants};
pub use lease::LoginLease;
pub use request_asker::DoubtfulResults;
pub use user::{ADMINISTRATOR, ANONYMOUS, OutsideLogin, RightsSource, User, UserKind};

/// Of an access token. Those of users in many groups have 8 KB and more.
pub const TOKEN_BYTES_MAX: usize = 32 << 10;

#[derive(Clone, Copy)]
pub enum Credentials<'a> {
    /// None were sent.
    Missing,
    Password {
        name: &'a str,
        password: &'a [u8],
    },
    /// The front end has verified who the client is.
    Verified {
        name: &'a str,
    },
    /// A signed request; both sides know the secret.
    Signature {
        name: &'a str,
        /// Whether this secret produces the request's signature.
        is_signed_with: &'a dyn Fn(&str) -> bool,
    },
    /// An unsupported mechanism, or malformed credentials.
    Unreadable,
}

/// The variable of topic permissions for the virtual host, in RabbitMQ's word and in the core's.
const NAMESPACE_VARIABLES: [&str; 2] = ["{vhost}", "{namespace}"];

/// The pattern of a topic permission for the core.
pub fn stored_topic_pattern(shown: &str) -> String {
    let [ours, stored] = NAMESPACE_VARIABLES;
    shown.replace(ours, stored)
}

/// The pattern of a topic permission, as operators and clients know it.
pub fn shown_topic_pattern(stored: &str) -> String {
    let [ours, core] = NAMESPACE_VARIABLES;
    stored.replace(core, ours)
}

/// The [id](User::id) of the user whose connections end with this fact, and what it is from then on.
pub fn locked_out(fact: &TopologyFact) -> Option<(&str, &'static str)> {
    if let TopologyFact::UserSet(user) = fact {
        return user.is_disabled.then_some((&user.name, "disabled"));
    }
    let TopologyFact::UserRemoved { name } = fact else {
        return None;
    };
    Some((name, "deleted"))
}

/// The [id](User::id) of the user whose rights this fact can change, unless it is deleted.
pub fn user_with_changed_rights(fact: &TopologyFact) -> Option<&Arc<str>> {
    match fact {
        TopologyFact::UserSet(spec) => Some(&spec.name),
        TopologyFact::PermissionSet(spec) => Some(&spec.user),
        TopologyFact::TopicPermissionSet(spec) => Some(&spec.user),
        TopologyFact::PermissionRemoved { user, .. }
        | TopologyFact::TopicPermissionRemoved { user, .. } => Some(user),
        _ => None,
    }
}

/// The credentials are wrong, or the user may not log in from this address. The log says which; the
/// peer learns only the remedy, or that it may try again.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Denied {
    /// The setting that would admit this peer, if trust in its address is all that is missing.
    pub remedy: Option<Box<str>>,
    /// A login backend has not answered, so the credentials may be right.
    pub is_unavailable: bool,
}

/// What a client learns of a login that [is not decided](Denied::is_unavailable).
pub const BACKEND_SILENT: &str = "a login backend does not answer";

impl Denied {
    /// The protocol's text for a refusal, and the remedy.
    pub fn explain(&self, refusal: &str) -> String {
        let outage = self.is_unavailable.then_some(BACKEND_SILENT);
        match (self.remedy.as_deref().or(outage), refusal.strip_suffix('.')) {
            (None, _) => refusal.to_owned(),
            (Some(remedy), Some(_)) => format!("{refusal} Hint: {remedy}"),
            (Some(remedy), None) => format!("{refusal}; {remedy}"),
        }
    }
}

/// The answer to a login.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Login {
    Finished(Result<User, Denied>),
    /// The password is being checked. The front end gets
    /// [`Frontend::login_finished`](crate::frontend::Frontend::login_finished), unless the connection
    /// is closed before.
    Pending,
}

/// Checks credentials and permissions for every front end.
pub trait Access {
    /// Returns the user for these credentials at once. Logs each denial. Passwords need
    /// [`Access::log_in`], because their check can take long.
    fn authenticate(&self, peer: &Peer, credentials: Credentials<'_>) -> Result<User, Denied>;

    /// Like [`Access::authenticate`], but the answer can follow later. Simulations answer at once.
    fn log_in(&self, _session: SessionId, peer: &Peer, credentials: Credentials<'_>) -> Login {
        Login::Finished(self.authenticate(peer, credentials))
    }

    /// [`Access::log_in`] for an MQTT client. A backend may want to know its virtual host and its id.
    fn log_in_device(
        &self,
        session: SessionId,
        peer: &Peer,
        credentials: Credentials<'_>,
        _vhost: &str,
        _client_id: &str,
    ) -> Login {
        self.log_in(session, peer, credentials)
    }

    /// The stored user for whom an HTTP API has opened a connection. That may be a user of a console.
    fn resume_local(&self, peer: &Peer, name: &str) -> Result<User, Denied> {
        self.authenticate(peer, Credentials::Verified { name })
    }

    /// Whether an outside backend may know the user that a certificate names.
    fn has_outside_users(&self) -> bool {
        false
    }

    /// The user of a peer that sent no credentials; `None` if credentials are required. For
    /// protocols without a login. Logs nothing.
    fn anonymous(&self, peer: &Peer) -> Option<User>;

    /// Whether a login with [`Credentials::Missing`] would succeed. Logs nothing.
    fn admits_without_credentials(&self, _session: SessionId, peer: &Peer) -> bool {
        self.anonymous(peer).is_some()
    }

    /// Whether gRPC clients need credentials, also where the other clients of RocketMQ need none.
    fn grpc_needs_credentials(&self) -> bool {
        false
    }

    /// Whether trust lets a broker at this address register. Logs nothing.
    fn admit_broker(&self, _peer: &Peer) -> Result<(), Denied> {
        Err(Denied::default())
    }

    /// Whether any user can sign requests. Otherwise an unauthenticated peer's large request need
    /// not be buffered to check its signature.
    fn has_signing_users(&self) -> bool;

    /// By how much a frame before the login may be larger than its protocol allows: [`TOKEN_BYTES_MAX`] if a backend
    /// takes tokens.
    fn token_bytes_max(&self) -> usize {
        0
    }

    /// Why the operator's rule for passwords refuses a new secret. Simulations have no rule.
    fn check_new_secret(&self, _secret: &str) -> Result<(), String> {
        Ok(())
    }

    /// Passes a question to the backend of a connection's user. Unless the decision is returned at once, it must be
    /// given to [`EventLoop::rights_decided`](crate::event_loop::EventLoop::rights_decided) later.
    fn ask(
        &self,
        _session: SessionId,
        _asker: &Arc<dyn RightsAsker>,
        _question: RightsQuestion,
    ) -> Option<RightsDecision> {
        Some(RightsDecision::FAILED)
    }

    /// A user with this id who has logged in at another thread, and is not in the topology. A server has none.
    fn unstored_user(&self, _id: &str) -> Option<User> {
        None
    }

    /// The current lease of the step that has these [settings](LoginLease::settings). Only a worker needs it, for a
    /// [login that has moved](crate::frontend::Context::import_login).
    fn lease(&self, _settings: u64) -> Option<LoginLease> {
        None
    }

    /// Continues an [exported](RightsAsker::export) asker with the backend of that lease.
    fn import_asker(&self, _lease: &LoginLease, _state: &[u8]) -> Option<Arc<dyn RightsAsker>> {
        None
    }

    /// What a user with stored rights may do in a namespace.
    fn namespace_access<'t>(&self, user: &User, names: TopologyScope<'t>) -> NamespaceAccess<'t> {
        user.access(names)
    }
}
