//! Limits how often a peer can guess the password of a user.
//!
//! Failures are counted for each user and address, so that an attacker does not lock out the user's
//! own clients elsewhere. The limit is high, because a client with an old password tries again every
//! few seconds, and others at its address may have the new one.
//!
//! A guess must count as soon as the peer can learn its result. If the right password would be accepted at once, the
//! wait for a slow hash already tells that a guess is wrong. Such a guess counts when it
//! [arrives](LoginThrottle::arrive), so its client gains nothing by hanging up. Any other login counts only when it has
//! [failed](LoginThrottle::conclude), so clients with right passwords may time out and reconnect without limit.
//!
//! A count is about one stored password. So a renewed one is not refused for the failures that the old one has caused.
//!
//! Caveat: clients on this machine are not limited. Behind a proxy without PROXY headers, all clients
//! look local, and one of them could lock out the others.

use std::collections::HashMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use broker::id::Millis;
use broker::limits_met::{Limit, LimitedParty};
use broker::topology::{Topology, UserSpec};
use broker::user_shares::UserShares;

use super::access::chained::guessed_name;
use super::lockouts::{Lockout, Lockouts, LoginEntrance};
use crate::logs::throttle::network;

/// Reason of a refusal, for the log.
pub const TOO_MANY_FAILURES: &str = "too many failed logins of this user from this address";

/// Failures in one window. Then the user cannot log in from there until the window ends.
pub(crate) const FAILURES_MAX: u32 = 100;
const WINDOW_MS: u64 = 60_000;
/// An address's share of the counts. Its further users have one count together.
const COUNTED_MAX: usize = 10_000;
/// Between two searches for counts whose window has ended.
const SWEEP_MS: u64 = 1000;

/// Counts a login that [`LoginThrottle::refuses`] among the limits that were met. The peer has chosen `name`.
pub fn note_lockout(topology: &Topology, name: &str, address: IpAddr) {
    const LIMIT: Limit = Limit::fixed("failed logins of a user from one address");
    const SHOWN_CHARS_MAX: usize = 48;
    let name = String::from_iter(name.chars().take(SHOWN_CHARS_MAX));
    let party = LimitedParty::named(format!("{address} as {name:?}"));
    topology.limits_met().note(LIMIT, party);
}

/// Whose password is guessed.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct GuessedUser {
    name: Arc<str>,
    /// Changes with the stored password and secret key. 0 without a stored user.
    version: u64,
}

impl GuessedUser {
    pub fn stored(user: &UserSpec) -> GuessedUser {
        let mut hasher = DefaultHasher::new();
        let secret = user.signing_secret.as_ref().map(|it| it.reveal());
        (&*user.password_hash, secret).hash(&mut hasher);
        GuessedUser {
            name: Arc::clone(&user.name),
            version: hasher.finish(),
        }
    }

    /// For a chain of backends, which may take a name in [several spellings](guessed_name).
    pub fn typed(name: &str, topology: &Topology) -> GuessedUser {
        let stored = topology.user(name).map(|user| GuessedUser::stored(user));
        GuessedUser {
            version: stored.map_or(0, |it| it.version),
            ..GuessedUser::from(name)
        }
    }
}

/// Like [`GuessedUser::typed`], where the stored users are not known.
impl From<&str> for GuessedUser {
    fn from(name: &str) -> GuessedUser {
        GuessedUser {
            name: guessed_name(name),
            version: 0,
        }
    }
}

/// What was decided about a login when its password arrived.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum GuessCount {
    /// It counts if it fails.
    #[default]
    Open,
    /// It has been counted as a failure.
    Counted,
    /// It is refused whatever its password is.
    LockedOut,
}

#[derive(Default)]
pub struct LoginThrottle {
    failures: HashMap<(IpAddr, GuessedUser), FailureCount>,
    /// How many entries of `failures` each address has.
    shares: UserShares,
    /// The counts of at most [`COUNTED_MAX`] addresses without room in `failures`. More are not limited.
    further_users: HashMap<IpAddr, FailureCount>,
    swept: Millis,
    /// Where the beginning of each lockout is recorded. With `None`, it is not logged either.
    record: Option<(Arc<Lockouts>, LoginEntrance)>,
}

struct FailureCount {
    since: Millis,
    count: u32,
}

impl FailureCount {
    fn is_open(&self, now: Millis) -> bool {
        now.since(self.since) < WINDOW_MS
    }
}

impl LoginThrottle {
    pub fn recorded_in(lockouts: &Arc<Lockouts>, entrance: LoginEntrance) -> LoginThrottle {
        LoginThrottle {
            record: Some((Arc::clone(lockouts), entrance)),
            ..LoginThrottle::default()
        }
    }

    /// Must be called before the password decides how long a login waits. `is_refuted` says whether it is
    /// [known to be wrong](super::password_checker::PasswordChecker::refutes).
    pub fn arrive(
        &mut self,
        now: Millis,
        address: IpAddr,
        user: &GuessedUser,
        is_refuted: impl FnOnce() -> bool,
    ) -> GuessCount {
        if self.refuses(now, address, user, true) {
            GuessCount::LockedOut
        } else if address.to_canonical().is_loopback() || !is_refuted() {
            GuessCount::Open
        } else if self.refuses(now, address, user, false) {
            GuessCount::LockedOut
        } else {
            GuessCount::Counted
        }
    }

    /// Like [`LoginThrottle::refuses`], for a login that has arrived with this `guess`.
    pub fn conclude(
        &mut self,
        now: Millis,
        address: IpAddr,
        user: &GuessedUser,
        guess: GuessCount,
        is_proven: bool,
    ) -> bool {
        // An outside backend has accepted a password that is not the stored one.
        if guess == GuessCount::Counted
            && is_proven
            && let Some(known) = self.failures.get_mut(&(network(address), user.clone()))
        {
            known.count = known.count.saturating_sub(1);
        }
        guess == GuessCount::LockedOut
            || self.refuses(
                now,
                address,
                user,
                is_proven || guess == GuessCount::Counted,
            )
    }

    /// Whether this user has failed too often from there. Counts a failure if the credentials are
    /// wrong.
    pub fn refuses(
        &mut self,
        now: Millis,
        address: IpAddr,
        user: &GuessedUser,
        is_proven: bool,
    ) -> bool {
        let is_local = address.to_canonical().is_loopback();
        if is_proven && self.failures.is_empty() && self.further_users.is_empty() || is_local {
            return false;
        }
        let key = (network(address), user.clone());
        let is_open = |count: &&mut FailureCount| count.is_open(now);
        let own = self.failures.get_mut(&key).filter(is_open);
        if let Some(known) = own.or_else(|| self.further_users.get_mut(&key.0).filter(is_open)) {
            known.count = known.count.saturating_add(u32::from(!is_proven));
            let (count, since) = (known.count, known.since);
            if !is_proven && count == FAILURES_MAX + 1 {
                self.announce(key, WINDOW_MS - now.since(since));
            }
            return count > FAILURES_MAX;
        }
        if !is_proven {
            self.begin_count(now, key);
        }
        false
    }

    fn announce(&self, (address, user): (IpAddr, GuessedUser), ms: u64) {
        let Some((lockouts, entrance)) = &self.record else {
            return;
        };
        let (name, seconds) = (&*user.name, ms.div_ceil(1000));
        tracing::warn!(%address, user = name, seconds, "a user is locked out after {FAILURES_MAX} failed logins");
        lockouts.add(Lockout {
            address,
            entrance: *entrance,
            user,
            end: Instant::now() + Duration::from_millis(ms),
        });
    }

    fn begin_count(&mut self, now: Millis, key: (IpAddr, GuessedUser)) {
        if now.since(self.swept) >= SWEEP_MS {
            self.swept = now;
            self.further_users.retain(|_, count| count.is_open(now));
            for ((address, _), _) in self.failures.extract_if(|_, count| !count.is_open(now)) {
                self.shares.release(&address.to_string(), 1);
            }
        }
        let first = FailureCount {
            since: now,
            count: 1,
        };
        let address: Arc<str> = key.0.to_string().into();
        if let Some(ended) = self.failures.get_mut(&key) {
            *ended = first;
        } else if self.shares.has_room(&address, 1, COUNTED_MAX) {
            self.shares.take(&address, 1);
            self.failures.insert(key, first);
        } else if self.further_users.len() < COUNTED_MAX {
            self.further_users.insert(key.0, first);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use super::*;

    #[test]
    fn a_guesser_is_refused_until_the_window_ends() {
        let mut throttle = LoginThrottle::default();
        let mut login = |at, address: &str, user: &str, is_proven| {
            throttle.refuses(
                Millis(at),
                address.parse().unwrap(),
                &user.into(),
                is_proven,
            )
        };
        for _ in 0..FAILURES_MAX {
            assert!(!login(0, "10.0.0.7", "ann", false));
        }
        assert!(
            !login(10, "10.0.0.7", "ann", true),
            "the limit is not exceeded"
        );
        assert!(login(10, "10.0.0.7", "ann", false));
        assert!(login(20, "10.0.0.7", "ann", true));
        assert!(!login(20, "10.0.0.8", "ann", true), "another address");
        assert!(!login(20, "10.0.0.7", "bob", true), "another user");
        assert!(!login(WINDOW_MS, "10.0.0.7", "ann", true));
    }

    #[test]
    fn a_guess_counts_once_and_not_if_a_backend_accepts_it() {
        let (mut throttle, address, ann) = (LoginThrottle::default(), [10, 0, 0, 7], "ann".into());
        let mut login = |is_proven| {
            let guess = throttle.arrive(Millis(0), address.into(), &ann, || true);
            !throttle.conclude(Millis(0), address.into(), &ann, guess, is_proven)
        };
        assert!((0..2 * FAILURES_MAX).all(|_| login(true)));
        assert!((0..FAILURES_MAX).all(|_| login(false)));
        assert!(!login(false) && !login(true));
    }

    #[test]
    fn the_memory_is_limited() {
        let mut throttle = LoginThrottle::default();
        for number in 0..3 * COUNTED_MAX as u32 + 10 {
            let address = Ipv4Addr::from_bits(10 << 24 | number).into();
            throttle.refuses(Millis(0), address, &"ann".into(), false);
        }
        assert!(throttle.failures.len() <= 2 * COUNTED_MAX);
        assert_eq!(throttle.further_users.len(), COUNTED_MAX);
    }

    #[test]
    fn an_address_that_fills_its_share_changes_nothing_for_others() {
        let mut throttle = LoginThrottle::default();
        let mut login = |at, host: u8, user: &str, is_proven| {
            throttle.refuses(Millis(at), [10, 0, 0, host].into(), &user.into(), is_proven)
        };
        for number in 0..COUNTED_MAX {
            assert!(!login(0, 7, &format!("user-{number}"), false));
        }
        for host in [7, 8] {
            (0..FAILURES_MAX).for_each(|_| assert!(!login(0, host, "ann", false)));
            assert!(login(0, host, "ann", false), "{host} does not escape");
        }
        assert!(!login(0, 8, "bob", true));
        assert!(!login(WINDOW_MS, 7, "ann", false));
        assert_eq!(throttle.shares.held_by("10.0.0.7"), 1);
    }
}
