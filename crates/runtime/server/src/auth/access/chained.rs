//! What the front ends, the HTTP API and `troika user check` do before and after a chain of backends.
//!
//! The stored password is checked first, wherever `internal` is in the chain. An unknown name costs no slow hash: most
//! clients of such a server have one.

use std::net::IpAddr;
use std::sync::Arc;

use broker::topology::Topology;
use config::password;
use gateway::access::UserKind;
use logins::{Chain, ChainAdmission, ChainRequest, LoginAttempt, Secret, Steps};

use super::{DISABLED, LoginRefusal, NAME_SHOWN_MAX, verify_password};
use crate::auth::password_checker::{PasswordAttempt, PasswordChecker};
use crate::auth::remote_logins::RemoteLogins;
use crate::setup::users::is_built_in;

/// The password of the stored user that an attempt names, as it was when the chain began.
#[derive(Clone)]
pub struct StoredPassword {
    /// `None` for a certificate.
    hash: Option<Arc<str>>,
    /// The client has sent the name as the password.
    is_name: bool,
}

/// Empty if there is no such user, or it has no password.
pub fn stored_hash(topology: &Topology, name: &str) -> Arc<str> {
    let hash = topology.user(name).map(|it| Arc::clone(&it.password_hash));
    hash.unwrap_or_default()
}

/// Whether a password has the stored hash. `None` if only a slow hash can tell.
pub fn check_fast(
    chain: &Chain,
    passwords: &PasswordChecker,
    attempt: PasswordAttempt<'_>,
) -> Option<bool> {
    // A chain counts the failures of all names, so a fast refusal in a lockout does not tell which users exist.
    if !chain.checks_stored_passwords() || attempt.is_locked_out {
        return Some(false);
    }
    let is_fast = !password::is_slow(attempt.stored);
    passwords.recall(attempt).or(is_fast.then_some(false))
}

/// Like [`PasswordChecker::refutes`]. A token is no guess of the stored password.
pub fn refutes(chain: &Chain, passwords: &PasswordChecker, attempt: PasswordAttempt<'_>) -> bool {
    chain.checks_stored_passwords()
        && !chain.is_token(&Secret::new(attempt.password))
        && passwords.refutes(attempt)
}

/// The name under which failed logins are counted. A directory takes any case, and ignores blanks around a name.
/// A filter with `${ad_user}` takes any domain before it.
pub fn guessed_name(name: &str) -> Arc<str> {
    let name = name.split_once('\\').map_or(name, |(_, user)| user);
    let letters = name.chars().filter(|it| !it.is_whitespace());
    let letters = letters.flat_map(char::to_lowercase);
    String::from_iter(letters.take(NAME_SHOWN_MAX)).into()
}

/// `is_right`: the password of the attempt has the hash that is stored in `topology`.
pub fn request(
    attempt: LoginAttempt,
    is_local: bool,
    is_right: bool,
    topology: &Topology,
) -> (ChainRequest, StoredPassword) {
    let (name, password) = (&attempt.name, attempt.password.as_ref().map(Secret::reveal));
    let stored = match password {
        Some(password) => verify_password(topology, name, password, |_| is_right).map(drop),
        None => Ok(()),
    };
    let password = StoredPassword {
        hash: password.map(|_| stored_hash(topology, name)),
        is_name: password == Some(name.as_bytes()),
    };
    let request = ChainRequest {
        attempt,
        is_local,
        is_token: false,
        stored,
        users: topology.clone(),
        lends_rights: |user| !is_built_in(user),
        steps: Steps::off(),
    };
    (request, password)
}

/// Whether the user that a chain has admitted may come in now. `from` is `None` for a client on this machine.
pub fn check_admitted(
    admission: &ChainAdmission,
    password: &StoredPassword,
    topology: &Topology,
    remote: &RemoteLogins,
    from: Option<IpAddr>,
) -> Result<(), LoginRefusal> {
    let name = admission.user.name();
    if admission.user.kind != UserKind::Stored {
        return Ok(from.map_or(Ok(()), |_| remote.check_outside(name))?);
    }
    let stored = topology.user(name).ok_or("no such user")?;
    let is_by_stored = !admission.step.login.is_outside();
    let hash = password.hash.as_ref().filter(|_| is_by_stored);
    if hash.is_some_and(|hash| *hash != stored.password_hash) {
        return Err("password was changed".into());
    }
    if stored.is_disabled {
        return Err(DISABLED.into());
    }
    let password = (is_by_stored && password.is_name).then_some(name.as_bytes());
    if let Some(address) = from
        && let Err(reason) = remote.check(stored, password)
    {
        let trusted = remote.admit_by_trust(stored, address);
        trusted.map_err(|remedy| LoginRefusal { reason, remedy })?;
    }
    Ok(())
}
