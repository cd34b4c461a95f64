//! The users and permissions of the test harness.

use std::cell::RefCell;
use std::sync::{Arc, LazyLock};

use broker::exhaustion::Exhaustions;
use broker::id::{Millis, SessionId};
use broker::topology::{NamespaceAccess, Permission, PermissionSpec, Topology, TopologyScope};
use gateway::access::{
    Access, Credentials, Denied, Login, RightsAsker, RightsDecision, RightsQuestion, User, UserKind,
};
use gateway::event_loop::AccessControl;
use gateway::frontend::{Peer, Protocol};

use crate::harness_backend::HarnessBackend;

/// Test users and permissions.
#[derive(Default)]
pub struct HarnessAccess {
    pub users_sign: bool,
    /// Clients of other machines need no credentials either.
    pub admits_all: bool,
    pub permits_everything: bool,
    /// They log in like `guest`.
    pub further_users: Vec<String>,
    /// Logins that wait for their answer; `None` if they are answered at once.
    pub held_logins: RefCell<Option<Vec<HeldLogin>>>,
    pub backend: Option<HarnessBackend>,
}

pub type HeldLogin = (SessionId, Result<User, Denied>);

impl AccessControl for HarnessAccess {
    fn access<'a>(&'a self, _topology: &'a Topology, _now: Millis) -> impl Access + 'a {
        self
    }
}

/// The signing secret of every user.
pub const SIGNING_SECRET: &str = "signing secret";

/// `guest`, `admin` and `account` log in with their names as passwords, or with signatures by
/// [`SIGNING_SECRET`]; loopback clients need no credentials, except for AMQP. Users that are not in the
/// topology may use everything, except for resources named `forbidden…`.
impl Access for &HarnessAccess {
    fn log_in(&self, session: SessionId, peer: &Peer, credentials: Credentials<'_>) -> Login {
        let result = self.authenticate(peer, credentials);
        let result = match &self.backend {
            Some(backend) if backend.fails_logins => Err(Denied {
                is_unavailable: true,
                ..Denied::default()
            }),
            Some(backend) => result.map(|user| backend.user(&user)),
            None => result,
        };
        match &mut *self.held_logins.borrow_mut() {
            None => Login::Finished(result),
            Some(held) => {
                held.push((session, result));
                Login::Pending
            }
        }
    }

    fn authenticate(&self, peer: &Peer, credentials: Credentials<'_>) -> Result<User, Denied> {
        let is_known = |name: &str| {
            ["guest", "admin", "account"].contains(&name)
                || self.further_users.iter().any(|it| it == name)
        };
        let proven = match credentials {
            Credentials::Missing | Credentials::Unreadable => None,
            Credentials::Password { name, password } => {
                (is_known(name) && name.as_bytes() == password).then_some(name)
            }
            Credentials::Verified { name } => is_known(name).then_some(name),
            Credentials::Signature {
                name,
                is_signed_with,
            } => {
                let is_right = self.users_sign && is_signed_with(SIGNING_SECRET);
                (is_known(name) && is_right).then_some(name)
            }
        };
        let is_password = matches!(credentials, Credentials::Password { .. });
        match proven {
            Some(name) => Ok(User::with_id(name)),
            None if is_password => Err(Denied::default()),
            None => self.anonymous(peer).ok_or_else(Denied::default),
        }
    }

    fn anonymous(&self, peer: &Peer) -> Option<User> {
        let is_admitted =
            (self.admits_all || peer.is_loopback()) && peer.protocol != Protocol::Amqp;
        is_admitted.then(|| {
            let mut user = User::with_id("");
            user.kind = UserKind::Anonymous;
            user
        })
    }

    fn ask(
        &self,
        session: SessionId,
        _: &Arc<dyn RightsAsker>,
        question: RightsQuestion,
    ) -> Option<RightsDecision> {
        self.backend.as_ref()?.ask(session, question)
    }

    fn unstored_user(&self, id: &str) -> Option<User> {
        Some(User::with_id(id))
    }

    fn has_signing_users(&self) -> bool {
        self.users_sign
    }

    fn namespace_access<'t>(&self, user: &User, names: TopologyScope<'t>) -> NamespaceAccess<'t> {
        match names.topology().user(user.id()) {
            Some(_) => user.access(names),
            None if self.permits_everything => NamespaceAccess::Full,
            None => NamespaceAccess::Limited(&NOT_FORBIDDEN),
        }
    }
}

static NOT_FORBIDDEN: LazyLock<Permission> = LazyLock::new(|| {
    let pattern: Arc<str> = "^(?!forbidden)".into();
    let spec = PermissionSpec {
        configure: Arc::clone(&pattern),
        write: Arc::clone(&pattern),
        read: pattern,
        ..PermissionSpec::new("")
    };
    Permission::new(spec, Exhaustions::default())
});
