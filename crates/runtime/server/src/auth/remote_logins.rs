//! Which users may log in from other machines.
//!
//! The rule is applied to each login, with the password or secret key that the client has used. So a
//! default password is refused however its user was created, changed, imported or restored.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use broker::topology::{Topology, UserSpec};
use config::trust::Trust;
use config::{PasswordConfig, SecretKey, ServerConfig, password};
use serde::{Deserialize, Serialize};

use crate::auth::access::chained::guessed_name;
use crate::auth::lockouts::Lockouts;
use crate::setup::users::{DEFAULT_USERS, admit_others, has_default_secret, is_built_in};

const LOOPBACK_ONLY: &str = "user is restricted to loopback";
const DEFAULT_PASSWORD: &str = "a default password works from this machine only; change it, or name \
     the user in access.remote_users";

/// Shared by the front ends and the HTTP API.
#[derive(Default)]
pub struct RemoteLogins {
    named: RwLock<NamedUsers>,
    /// For each default name, a stored hash and whether it is that of the default password.
    checked: Mutex<HashMap<&'static str, (Arc<str>, bool)>>,
    pub lockouts: Arc<Lockouts>,
}

/// The users that the configuration names.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub(crate) struct NamedUsers {
    loopback: BTreeSet<String>,
    remote: Vec<String>,
    /// Those in `[[users]]` with their default password.
    with_default_password: Vec<String>,
    /// Those in `[[users]]` whose secret key is their default password.
    with_default_secret: Vec<String>,
    #[serde(default)]
    pub trust: Trust,
}

impl NamedUsers {
    /// May compute a slow hash.
    pub fn of(config: &ServerConfig) -> NamedUsers {
        let defaults = config.users.iter().filter(|user| {
            DEFAULT_USERS.contains(&&*user.name)
                && !user.loopback_only
                && match &user.password {
                    Some(PasswordConfig::Clear(password)) => *password == user.name,
                    Some(PasswordConfig::Hash(hash)) => {
                        password::verify(user.name.as_bytes(), hash)
                    }
                    None => false,
                }
        });
        let signing = config.users.iter().filter(|user| {
            let is_name = |SecretKey(key): &SecretKey| *key == user.name;
            user.secret_key.as_ref().is_some_and(is_name)
        });
        NamedUsers {
            trust: config.trust(),
            with_default_secret: signing.map(|user| user.name.clone()).collect(),
            loopback: config.access.loopback_users.iter().cloned().collect(),
            remote: config.access.remote_users.clone(),
            with_default_password: defaults.map(|user| user.name.clone()).collect(),
        }
    }
}

impl From<NamedUsers> for RemoteLogins {
    fn from(named: NamedUsers) -> RemoteLogins {
        RemoteLogins {
            named: RwLock::new(named),
            checked: Mutex::default(),
            lockouts: Arc::default(),
        }
    }
}

impl RemoteLogins {
    pub fn new(config: &ServerConfig) -> RemoteLogins {
        NamedUsers::of(config).into()
    }

    pub(crate) fn configure(&self, named: NamedUsers) {
        *self.named.write().unwrap_or_else(PoisonError::into_inner) = named;
    }

    /// Why a user with the right credentials may not log in from another machine. `password` is `None`
    /// for a certificate.
    pub fn check(&self, user: &UserSpec, password: Option<&[u8]>) -> Result<(), &'static str> {
        let is_name = password == Some(user.name.as_bytes());
        self.check_named(user, is_name, |named| &named.with_default_password)
    }

    /// The same for a user of an outside backend. As in RabbitMQ, `guest` is restricted by default. A directory takes a
    /// name in any case.
    pub(crate) fn check_outside(&self, name: &str) -> Result<(), &'static str> {
        let named = self.named.read().unwrap_or_else(PoisonError::into_inner);
        let name = guessed_name(name);
        let is_named = |other: &String| guessed_name(other) == name;
        let is_guest = &*name == "guest" && !named.remote.iter().any(is_named);
        match is_guest || named.loopback.iter().any(is_named) {
            true => Err(LOOPBACK_ONLY),
            false => Ok(()),
        }
    }

    /// Like [`RemoteLogins::check`], for a request with the right signature.
    pub(crate) fn check_signed(&self, user: &UserSpec) -> Result<(), &'static str> {
        let is_name = has_default_secret(user);
        self.check_named(user, is_name, |named| &named.with_default_secret)
    }

    /// `is_name`: the credential is the user's name. `allowed` gives the users for whom it may be.
    fn check_named(
        &self,
        user: &UserSpec,
        is_name: bool,
        allowed: fn(&NamedUsers) -> &Vec<String>,
    ) -> Result<(), &'static str> {
        let named = self.named.read().unwrap_or_else(PoisonError::into_inner);
        let is_in = |names: &[String]| names.iter().any(|name| **name == *user.name);
        let has_default_name = DEFAULT_USERS.contains(&&*user.name);
        if has_default_name && is_in(&named.remote) {
            return Ok(());
        }
        if user.loopback_only || named.loopback.contains(&*user.name) {
            return Err(LOOPBACK_ONLY);
        }
        match has_default_name && is_name && !is_in(allowed(&named)) {
            true => Err(DEFAULT_PASSWORD),
            false => Ok(()),
        }
    }

    /// The trust that is in effect.
    pub fn trust(&self) -> Trust {
        self.with_trust(Trust::clone)
    }

    pub(crate) fn with_trust<T>(&self, read: impl FnOnce(&Trust) -> T) -> T {
        read(
            &self
                .named
                .read()
                .unwrap_or_else(PoisonError::into_inner)
                .trust,
        )
    }

    /// Whether trust lifts a refusal of [`RemoteLogins::check`] for this address. The error has the remedy, if trust
    /// in the address would.
    pub fn admit_by_trust(&self, user: &UserSpec, address: IpAddr) -> Result<(), Option<String>> {
        self.with_trust(|trust| {
            // On loopback, only the request of another site is refused, which trust must not admit.
            match is_lifted(trust, user) && !address.to_canonical().is_loopback() {
                true if trust.contains(address) => Ok(()),
                true => Err(trust.remedy_for(address)),
                false => Err(None),
            }
        })
    }

    /// The users who have their default password, also as a secret key.
    pub fn default_passwords(&self, topology: &Topology) -> Vec<&'static str> {
        let has_default = |name: &&'static str| {
            let user = topology.user(name);
            user.is_some_and(|user| has_default_secret(user) || self.has_default_password(user))
        };
        DEFAULT_USERS.into_iter().filter(has_default).collect()
    }

    /// Computes a slow hash when the password has changed.
    fn has_default_password(&self, user: &UserSpec) -> bool {
        let Some(name) = DEFAULT_USERS.into_iter().find(|name| **name == *user.name) else {
            return false;
        };
        let mut checked = self.checked.lock().unwrap_or_else(PoisonError::into_inner);
        let (hash, is_default) = checked.entry(name).or_default();
        if *hash != user.password_hash {
            *is_default = password::verify(name.as_bytes(), &user.password_hash);
            *hash = Arc::clone(&user.password_hash);
        }
        *is_default
    }

    /// Like [`RemoteLogins::check`], for the password that is stored.
    pub fn check_stored(&self, user: &UserSpec) -> Result<(), &'static str> {
        let is_default = self.has_default_password(user);
        self.check(user, is_default.then_some(user.name.as_bytes()))
    }
}

/// Whether this user may log in from trusted networks, whatever its name and password are.
pub(crate) fn is_lifted(trust: &Trust, user: &UserSpec) -> bool {
    let is_in = |names: &[String]| names.iter().any(|name| **name == *user.name);
    is_in(&trust.users) && (is_in(&trust.built_in_users) || !is_built_in(user))
}

/// Whether a server with these imported users has any login for other machines.
pub fn admit_anybody(config: &ServerConfig, imported: Option<&Topology>) -> bool {
    admit_others(config) || imported.is_some_and(|it| admit_any(config, it.users()))
}

/// Whether any of these users could log in from another machine.
pub(crate) fn admit_any<'t>(
    config: &ServerConfig,
    mut users: impl Iterator<Item = &'t Arc<UserSpec>>,
) -> bool {
    let logins = RemoteLogins::new(config);
    users.any(|user| {
        (!user.password_hash.is_empty() && logins.check_stored(user).is_ok())
            || (user.signing_secret.is_some() && logins.check_signed(user).is_ok())
            || (needs_no_password(config, &user.name) && logins.check(user, None).is_ok())
    })
}

/// Whether a certificate or the mechanism `ANONYMOUS` can stand for this user.
pub(crate) fn needs_no_password(config: &ServerConfig, name: &str) -> bool {
    let mut mechanisms = config.amqp.auth_mechanisms.iter();
    let has_anonymous = mechanisms.any(|mechanism| mechanism.name() == "ANONYMOUS");
    config.tls.has_client_ca() || (has_anonymous && config.amqp.anonymous_login_user == name)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use broker::topology::SigningSecret;

    use super::*;

    fn parse(text: &str) -> ServerConfig {
        ServerConfig::parse(Path::new("troika.toml"), text, [], []).unwrap()
    }

    fn signer(name: &str, secret: &str) -> UserSpec {
        UserSpec {
            signing_secret: Some(SigningSecret::new(secret)),
            ..UserSpec::created(name)
        }
    }

    #[test]
    fn a_default_password_is_no_secret_key_for_other_machines_unless_it_is_named() {
        let admin = "[[users]]\nname = \"admin\"\n";
        for (text, secret, is_admitted) in [
            (String::new(), "admin", false),
            (String::new(), "other", true),
            (format!("{admin}secret_key = \"admin\""), "admin", true),
            (format!("{admin}password = \"admin\""), "admin", false),
            ("access.remote_users = \"admin\"".into(), "admin", true),
        ] {
            let checked = RemoteLogins::new(&parse(&text)).check_signed(&signer("admin", secret));
            assert_eq!(checked.is_ok(), is_admitted, "{secret} with {text}");
        }
    }

    #[test]
    fn trust_lifts_a_default_password_only_for_its_networks() {
        let logins = RemoteLogins::new(&parse("access.trust = '10.0.0.0/8,127.0.0.1'"));
        let admit = |name, address: &str| {
            logins.admit_by_trust(&UserSpec::created(name), address.parse().unwrap())
        };
        assert_eq!(admit("guest", "::ffff:10.0.0.1"), Ok(()));
        assert!(admit("guest", "192.0.2.7").is_err_and(|it| it.unwrap().ends_with(",192.0.2.7")));
        for (name, address) in [
            ("ann", "10.0.0.1"),
            ("guest", "127.0.0.1"),
            ("guest", "0.0.0.0"),
        ] {
            assert_eq!(admit(name, address), Err(None), "{name} at {address}");
        }
    }

    #[test]
    fn only_a_user_with_a_way_to_log_in_counts() {
        let anonymous = "amqp.auth_mechanisms = \"ANONYMOUS\"\namqp.anonymous_login_user = \"ann\"";
        for (text, user, counts) in [
            ("", UserSpec::created("ann"), false),
            ("", UserSpec::configured("ann", "hash"), true),
            ("", signer("ann", "key"), true),
            ("", signer("admin", "admin"), false),
            (anonymous, UserSpec::created("ann"), true),
            (anonymous, UserSpec::created("bob"), false),
        ] {
            let user = Arc::new(user);
            let found = admit_any(&parse(text), [&user].into_iter());
            assert_eq!(found, counts, "{user:?} with {text}");
        }
    }

    #[test]
    fn a_default_password_works_from_other_machines_only_if_it_is_named() {
        let named = "[[users]]\nname = \"admin\"\npassword = \"admin\"";
        let other = "[[users]]\nname = \"admin\"\npassword = \"sesame\"";
        let guest = "access.remote_users = [\"guest\"]";
        for (text, name, loopback_only, password, expected) in [
            ("", "admin", false, "admin", Err(DEFAULT_PASSWORD)),
            ("", "guest", false, "guest", Err(DEFAULT_PASSWORD)),
            ("", "admin", false, "123", Ok(())),
            ("", "guest", true, "123", Err(LOOPBACK_ONLY)),
            ("", "ann", false, "ann", Ok(())),
            (named, "admin", false, "admin", Ok(())),
            // Definitions have replaced the configured password.
            (other, "admin", false, "admin", Err(DEFAULT_PASSWORD)),
            (guest, "guest", true, "guest", Ok(())),
            (guest, "admin", true, "admin", Err(LOOPBACK_ONLY)),
            (guest, "admin", false, "admin", Err(DEFAULT_PASSWORD)),
            (
                "access.loopback_users = \"ann\"",
                "ann",
                false,
                "x",
                Err(LOOPBACK_ONLY),
            ),
        ] {
            let config = parse(text);
            let user = UserSpec {
                loopback_only,
                ..UserSpec::created(name)
            };
            let checked = RemoteLogins::new(&config).check(&user, Some(password.as_bytes()));
            assert_eq!(checked, expected, "{name} {password} with {text}");
        }
    }
}
