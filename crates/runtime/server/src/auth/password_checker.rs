//! Checks passwords, and remembers the results, so that repeated logins are cheap.
//!
//! A right password is remembered as a [proof](super::password_proofs). Of other attempts, only a keyed hash is
//! remembered, and the key never leaves the process. Both cover the stored hash, so a new password ends the old one.
//!
//! A wrong password costs one slow hash for each name, whether or not that user exists and has a slow hash. So the
//! time of a refusal does not tell which users exist. Wrong passwords have their own table, and never evict right ones.
//!
//! During a [lockout](super::login_throttle), the right password is treated like a wrong one: it takes one slow hash,
//! and is then remembered as refused. So the time of a refusal does not tell whether a guess was right.
//!
//! Caveat: with a copy of the server's memory, which has the key, recent passwords can be guessed
//! fast.

use std::collections::HashSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use broker::topology::Topology;
use config::password;
use config::password::{DUMMY_HASH, HashMemory};
use sha2::{Digest, Sha256};

use crate::auth::login_throttle::GuessCount;
use crate::auth::password_proofs::{PasswordProof, PasswordProofs};

/// The older half is forgotten if there are more. A half has room for all users.
const PROOFS_MAX: usize = 400_000;

type Proof = [u8; 16];

/// Shorter stored hashes are padded to this length, so that their kind does not change the time of a lookup.
const STORED_BYTES: usize = 128;

/// What a client has sent, and what it is checked against. Must not be printed.
#[derive(Clone, Copy)]
pub struct PasswordAttempt<'a> {
    pub name: &'a str,
    pub password: &'a [u8],
    /// The user's hash. It is empty for an unknown user, and for one without a password.
    pub stored: &'a str,
    /// Any password is refused.
    pub is_locked_out: bool,
}

impl<'a> PasswordAttempt<'a> {
    pub fn new(topology: &'a Topology, name: &'a str, password: &'a [u8]) -> PasswordAttempt<'a> {
        let stored = topology.user(name).map_or("", |user| &user.password_hash);
        PasswordAttempt {
            name,
            password,
            stored,
            is_locked_out: false,
        }
    }

    pub fn after(self, guess: GuessCount) -> PasswordAttempt<'a> {
        PasswordAttempt {
            is_locked_out: guess == GuessCount::LockedOut,
            ..self
        }
    }
}

/// A keyed hash of a [`PasswordAttempt`].
pub(crate) type AttemptId = Proof;

/// Shared by all threads that check passwords.
pub struct PasswordChecker {
    key: [u8; 32],
    pub right: PasswordProofs,
    slow_hashes: AtomicU64,
    wrong: Mutex<RecentProofs>,
    /// Those of [`PasswordChecker::remember`].
    proofs: Mutex<RecentProofs>,
    /// Those of [`PasswordChecker::is_new`].
    seen: Mutex<RecentProofs>,
    /// The attempts whose slow hash is being computed, at most one for each thread.
    running: Mutex<HashSet<AttemptId>>,
    finished: Condvar,
}

/// Makes equal attempts wait until it is dropped.
struct RunningCheck<'a>(&'a PasswordChecker, AttemptId);

impl Drop for RunningCheck<'_> {
    fn drop(&mut self) {
        locked(&self.0.running).remove(&self.1);
        self.0.finished.notify_all();
    }
}

/// A bounded table that keeps the proofs that are in use.
#[derive(Default)]
struct RecentProofs {
    newer: HashSet<Proof>,
    /// Those that were not used since `newer` was begun.
    older: HashSet<Proof>,
}

impl RecentProofs {
    fn contains(&mut self, proof: &Proof) -> bool {
        if self.older.remove(proof) {
            self.insert(*proof);
        }
        self.newer.contains(proof)
    }

    fn remove(&mut self, proof: &Proof) {
        self.newer.remove(proof);
        self.older.remove(proof);
    }

    fn insert(&mut self, proof: Proof) {
        if self.newer.len() >= PROOFS_MAX / 2 {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(proof);
    }
}

impl PasswordChecker {
    pub fn new() -> Result<PasswordChecker, getrandom::Error> {
        let mut key = [0; 32];
        getrandom::fill(&mut key)?;
        Ok(PasswordChecker {
            key,
            right: PasswordProofs::default(),
            slow_hashes: AtomicU64::new(0),
            proofs: Mutex::default(),
            seen: Mutex::default(),
            wrong: Mutex::default(),
            running: Mutex::default(),
            finished: Condvar::new(),
        })
    }

    /// How many slow hashes it has computed.
    pub fn slow_hashes(&self) -> u64 {
        self.slow_hashes.load(Ordering::Relaxed)
    }

    /// A random number that tells its proofs from those of an earlier start.
    pub(super) fn table_id(&self) -> u64 {
        u128::from_le_bytes(self.digest(&[b"table"])) as u64
    }

    /// Whether the password is right. Computes a slow hash unless [`PasswordChecker::recall`] has the answer.
    pub fn check(&self, attempt: PasswordAttempt<'_>) -> bool {
        self.check_in(&mut HashMemory::default(), attempt)
    }

    /// Like [`PasswordChecker::check`], for a thread that checks many passwords.
    pub fn check_in(&self, memory: &mut HashMemory, attempt: PasswordAttempt<'_>) -> bool {
        self.check_by(attempt, |hash| memory.verify(attempt.password, hash))
    }

    fn check_by(&self, attempt: PasswordAttempt<'_>, verify: impl FnOnce(&str) -> bool) -> bool {
        let id = self.id_of(attempt);
        let _running = self.begin(id);
        if let Some(is_right) = self.recall(attempt) {
            return is_right;
        }
        self.slow_hashes.fetch_add(1, Ordering::Relaxed);
        let is_slow = password::is_slow(attempt.stored);
        let is_right = verify(if is_slow { attempt.stored } else { DUMMY_HASH }) && is_slow;
        let PasswordAttempt {
            password, stored, ..
        } = attempt;
        if is_right && !attempt.is_locked_out {
            let proof = PasswordProof::new(attempt.name, stored, password);
            self.right.insert(proof);
            return true;
        }
        let refused = match is_right || self.is_proven(password, stored) {
            true => id,
            false => self.id_of(attempt.after(GuessCount::Open)),
        };
        locked(&self.wrong).insert(refused);
        false
    }

    fn begin(&self, id: AttemptId) -> RunningCheck<'_> {
        let running = locked(&self.running);
        drop(self.finished.wait_while(running, |it| !it.insert(id)));
        RunningCheck(self, id)
    }

    /// Whether the password is right. `None` if the answer must wait for a slow hash.
    pub fn recall(&self, attempt: PasswordAttempt<'_>) -> Option<bool> {
        let is_refused = |attempt| {
            let id = self.id_of(attempt);
            locked(&self.wrong).contains(&id)
        };
        if is_refused(attempt) {
            Some(false)
        } else if attempt.is_locked_out {
            is_refused(attempt.after(GuessCount::Open)).then_some(false)
        } else {
            self.is_proven(attempt.password, attempt.stored)
                .then_some(true)
        }
    }

    /// Whether a password that waits for a slow hash is known to be wrong, because the right one would not wait. The
    /// wait itself then answers the guess. A repeated guess tells nothing new, so this holds only once for each.
    pub fn refutes(&self, attempt: PasswordAttempt<'_>) -> bool {
        let stored = attempt.stored;
        let has_proof = || self.right.check(stored, attempt.password).is_some();
        let knows_right = !password::is_slow(stored) || has_proof();
        !stored.is_empty() && knows_right && self.recall(attempt).is_none() && self.is_new(attempt)
    }

    /// Whether this is the first call with this attempt, as far as the table reaches back.
    pub fn is_new(&self, attempt: PasswordAttempt<'_>) -> bool {
        let id = self.id_of(attempt);
        let mut seen = locked(&self.seen);
        let is_new = !seen.contains(&id);
        seen.insert(id);
        is_new
    }

    pub(crate) fn id_of(&self, attempt: PasswordAttempt<'_>) -> AttemptId {
        let stored = attempt.stored.as_bytes();
        let padding = &[0; STORED_BYTES][stored.len().min(STORED_BYTES)..];
        let (name, lockout) = (attempt.name.as_bytes(), [u8::from(attempt.is_locked_out)]);
        self.digest(&[name, stored, padding, attempt.password, &lockout])
    }

    fn is_proven(&self, password: &[u8], stored: &str) -> bool {
        match password::is_slow(stored) {
            true => self.right.check(stored, password) == Some(true),
            false => password::verify(password, stored),
        }
    }

    pub fn remember(&self, password: &[u8], stored: &str) {
        let proof = self.proof(password, stored);
        self.proofs().insert(proof);
    }

    pub fn forget(&self, password: &[u8], stored: &str) {
        let proof = self.proof(password, stored);
        self.proofs().remove(&proof);
    }

    pub fn remembers(&self, password: &[u8], stored: &str) -> bool {
        let proof = self.proof(password, stored);
        self.proofs().contains(&proof)
    }

    fn proofs(&self) -> MutexGuard<'_, RecentProofs> {
        locked(&self.proofs)
    }

    fn proof(&self, password: &[u8], stored: &str) -> Proof {
        self.digest(&[stored.as_bytes(), password])
    }

    fn digest(&self, parts: &[&[u8]]) -> Proof {
        let mut hasher = Sha256::new_with_prefix(self.key);
        for part in parts {
            hasher.update((part.len() as u64).to_le_bytes());
            hasher.update(part);
        }
        let digest = hasher.finalize();
        std::array::from_fn(|at| digest[at])
    }
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicUsize;

    use super::*;

    fn by_ann<'a>(password: &'a [u8], stored: &'a str) -> PasswordAttempt<'a> {
        PasswordAttempt {
            name: "ann",
            password,
            stored,
            is_locked_out: false,
        }
    }

    #[test]
    fn a_lockout_treats_the_right_password_like_a_wrong_one() {
        for hash in [password::hash, password::fast_hash] {
            let (checker, stored) = (PasswordChecker::new().unwrap(), hash(b"right").unwrap());
            assert!(checker.check(by_ann(b"right", &stored)));
            for (password, is_right) in [(b"right", true), (b"wrong", false)] {
                let attempt = by_ann(password, &stored);
                let locked_out = attempt.after(GuessCount::LockedOut);
                assert_eq!(checker.recall(locked_out), None);
                assert!(!checker.check(locked_out));
                assert_eq!(checker.recall(locked_out), Some(false));
                assert_eq!(checker.recall(attempt), Some(is_right), "after the lockout");
            }
        }
    }

    #[test]
    fn a_guess_is_refuted_once_and_only_if_the_right_password_would_not_wait() {
        let checker = PasswordChecker::new().unwrap();
        let [slow, fast] = [password::hash, password::fast_hash].map(|it| it(b"right").unwrap());
        let refutes = |password: &[u8], stored: &str| checker.refutes(by_ann(password, stored));
        assert!(!refutes(b"right", &slow) && !refutes(b"wrong", &slow) && !refutes(b"wrong", ""));
        assert!(checker.check(by_ann(b"right", &slow)));
        for stored in [&slow, &fast] {
            assert!(!refutes(b"right", stored));
            assert!(refutes(b"wrong", stored) && !refutes(b"wrong", stored));
        }
    }

    #[test]
    fn a_wrong_password_costs_one_hash_for_each_name_of_any_kind() {
        let checker = PasswordChecker::new().unwrap();
        let [slow, fast] = [password::hash, password::fast_hash].map(|it| it(b"right").unwrap());
        for (name, stored) in [("ann", &*slow), ("bob", &fast), ("eve", ""), ("joe", "")] {
            let attempt = PasswordAttempt {
                name,
                ..by_ann(b"wrong", stored)
            };
            assert_eq!(checker.recall(attempt), None, "{name}");
            let hashes = AtomicUsize::new(0);
            let verify = |hash: &str| {
                hashes.fetch_add(usize::from(password::is_slow(hash)), Ordering::Relaxed);
                password::verify(b"wrong", hash)
            };
            std::thread::scope(|scope| {
                for _ in 0..8 {
                    scope.spawn(|| assert!(!checker.check_by(attempt, verify)));
                }
            });
            assert_eq!(hashes.into_inner(), 1, "{name}");
            assert_eq!(checker.recall(attempt), Some(false), "{name}");
        }
        let changed = password::hash(b"wrong").unwrap();
        assert!(checker.check(by_ann(b"wrong", &changed)));
        assert!(locked(&checker.running).is_empty());
    }

    #[test]
    fn a_right_password_is_remembered_until_it_is_changed() {
        let checker = PasswordChecker::new().unwrap();
        let [old, new] = [b"old", b"new"].map(|password| password::hash(password).unwrap());
        assert!(!checker.is_proven(b"old", &old), "not proven yet");
        assert!(!checker.check(by_ann(b"new", &old)));
        assert!(
            !checker.is_proven(b"new", &old),
            "a wrong one proves nothing"
        );
        assert!(checker.check(by_ann(b"old", &old)));
        assert!(checker.is_proven(b"old", &old));
        assert!(!checker.is_proven(b"old", &new));
        assert!(!checker.check(by_ann(b"old", &new)));
        // RabbitMQ's hashes need no memory.
        let fast = password::fast_hash(b"old").unwrap();
        assert!(checker.is_proven(b"old", &fast) && !checker.check(by_ann(b"new", &fast)));
        assert!(!checker.check(by_ann(b"", "")), "nobody has no password");
        assert_eq!(checker.right.count(), 1);
    }

    #[test]
    fn a_check_does_not_depend_on_the_last_one_in_its_memory() {
        let (checker, memory) = (PasswordChecker::new().unwrap(), &mut HashMemory::default());
        let stored = password::hash(b"right").unwrap();
        assert!(!checker.check_in(memory, by_ann(b"wrong", &stored)));
        assert!(checker.check_in(memory, by_ann(b"right", &stored)));
    }

    #[test]
    fn the_memory_is_limited_and_keeps_what_is_used() {
        let mut proofs = RecentProofs::default();
        let proof = |number: usize| (number as u128).to_le_bytes();
        for number in 0..=PROOFS_MAX + 1 {
            proofs.insert(proof(number));
            assert!(number % 1000 > 0 || proofs.contains(&proof(0)), "{number}");
        }
        assert!(!proofs.contains(&proof(1)));
        assert!(proofs.newer.len() + proofs.older.len() <= PROOFS_MAX);
        assert!(PROOFS_MAX / 2 >= broker::topology::TopologyLimits::default().users);
    }
}
