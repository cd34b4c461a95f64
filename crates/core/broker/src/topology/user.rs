//! Users: names with credentials, valid for every protocol.

use std::fmt;
use std::sync::Arc;

use super::Topology;
use super::options::UnknownOption;
use super::plan::{TopologyAnswer, TopologyPlan, check_room};
use super::publish_rate::PublishRate;
use super::spec::TopologyFact;
use super::text_limits::check_user_texts;
use crate::node::MACHINE_VERSION_SEVENTH;
use crate::refusal::{Refusal, ResourceKind};

/// Begins the id of an outside user, and ends the backend in it. No name of a stored user begins with it.
const OUTSIDE_MARK: char = '\0';

/// The id under which a user that only an outside backend knows owns things. That of a stored user is its name.
pub fn outside_user_id(backend: &str, name: &str) -> Arc<str> {
    format!("{OUTSIDE_MARK}{backend}{OUTSIDE_MARK}{name}").into()
}

/// The backend and the name in the id of an outside user.
#[inline]
pub fn outside_user_parts(id: &str) -> Option<(&str, &str)> {
    id.strip_prefix(OUTSIDE_MARK)?.split_once(OUTSIDE_MARK)
}

pub fn is_outside_user(id: &str) -> bool {
    id.starts_with(OUTSIDE_MARK)
}

/// The name to show for the id of a user.
#[inline]
pub fn name_of_user(id: &str) -> &str {
    outside_user_parts(id).map_or(id, |(_, name)| name)
}

/// The declaration of a user. Credentials are created and checked outside of this crate.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct UserSpec {
    pub name: Arc<str>,
    /// A salted hash with its parameters, as text. If empty, no password is accepted.
    pub password_hash: Arc<str>,
    /// The key for the user's signatures. If `None`, no signature is accepted.
    pub signing_secret: Option<SigningSecret>,
    pub tags: Vec<Arc<str>>,
    /// The user is restricted to loopback connections.
    pub loopback_only: bool,
    /// The user cannot log in.
    pub is_disabled: bool,
    pub origin: UserOrigin,
    /// Without a permission, the user may not enter a namespace. Others have all permissions.
    pub needs_permissions: bool,
    /// The maximum number of connections; checked by the front ends.
    pub connections_max: Option<u64>,
    /// The maximum number of channels on all connections; checked by the front ends that have some.
    pub channels_max: Option<u64>,
    /// For all namespaces together.
    pub publish_rate: PublishRate,
    /// The name of the namespace that the user enters where a protocol names none. It outlasts that namespace.
    pub home: Option<Arc<str>>,
    pub unknown_options: Box<[UnknownOption]>,
}

/// What controls whether the user exists.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum UserOrigin {
    /// The configuration: the user is deleted if it is missing there at the next start.
    #[default]
    Configuration,
    /// A command at runtime: only a command deletes the user.
    Runtime,
}

/// A secret shared with the client. It is stored in clear text, because checking a signature means
/// computing it again.
#[derive(Clone, PartialEq, Eq)]
pub struct SigningSecret(Arc<str>);

impl SigningSecret {
    pub fn new(secret: &str) -> SigningSecret {
        SigningSecret(secret.into())
    }

    /// The secret itself. Use it only to compute a signature, never print it.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

/// Facts and changes may be printed; secrets must not be.
impl fmt::Debug for SigningSecret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SigningSecret(…)")
    }
}

impl UserSpec {
    /// A user of the configuration that logs in with a password, from any address, and has all
    /// permissions.
    pub fn configured(name: &str, password_hash: &str) -> UserSpec {
        UserSpec {
            name: name.into(),
            password_hash: password_hash.into(),
            signing_secret: None,
            tags: Vec::new(),
            loopback_only: false,
            is_disabled: false,
            origin: UserOrigin::Configuration,
            needs_permissions: false,
            connections_max: None,
            channels_max: None,
            publish_rate: PublishRate::default(),
            home: None,
            unknown_options: Box::default(),
        }
    }

    /// A user that a command creates: without credentials and permissions.
    pub fn created(name: &str) -> UserSpec {
        UserSpec {
            origin: UserOrigin::Runtime,
            needs_permissions: true,
            ..UserSpec::configured(name, "")
        }
    }
}

/// Planning.
impl Topology {
    /// Whether all members can check such a hash.
    pub fn check_pbkdf2(&self) -> Result<(), Refusal> {
        self.require_version(MACHINE_VERSION_SEVENTH, "a PBKDF2 hash")
    }

    pub(super) fn plan_set_user(&self, spec: &UserSpec) -> Result<TopologyPlan, Refusal> {
        let known = self.user(&spec.name);
        if known.is_none() {
            self.check_new_name(&spec.name)?;
            if is_outside_user(&spec.name) {
                let (kind, name) = (ResourceKind::User, (*spec.name).into());
                return Err(Refusal::Reserved { kind, name });
            }
            check_room("users", self.user_count(), self.limits().users)?;
        }
        self.check_publish_rate(spec.publish_rate)?;
        check_user_texts(spec, known.map(|known| &**known))?;
        if let Some(home) = &spec.home {
            self.check_new_name(home)?;
            self.require_version(MACHINE_VERSION_SEVENTH, "a user's home")?;
        }
        if spec.password_hash.starts_with("pbkdf2$") {
            self.check_pbkdf2()?;
        }
        let answer = TopologyAnswer::UserSet {
            created: known.is_none(),
        };
        let mut spec = spec.clone();
        if let Some(user) = known {
            spec.unknown_options = user.unknown_options.clone();
            if **user == spec {
                return Ok(TopologyPlan::nothing(answer));
            }
        }
        Ok(TopologyPlan::one(TopologyFact::UserSet(spec), answer))
    }

    pub(super) fn plan_delete_user(&self, name: &Arc<str>) -> TopologyPlan {
        match self.user(name) {
            Some(_) => TopologyPlan::one(
                TopologyFact::UserRemoved {
                    name: Arc::clone(name),
                },
                TopologyAnswer::Deleted { existed: true },
            ),
            None => TopologyPlan::nothing(TopologyAnswer::Deleted { existed: false }),
        }
    }
}
