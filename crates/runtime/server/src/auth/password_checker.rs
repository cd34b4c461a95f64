//! Checks passwords, and remembers the results, so that repeated logins are cheap.
//!
//! Only a keyed hash of a password is remembered, and the key never leaves the process. It covers the
//! stored hash, so a new password ends the old one.
//!
//! A wrong password costs one slow hash for each name, whether or not that user exists and has a slow hash. So the
//! time of a refusal does not tell which users exist. Wrong passwords have their own table, and never evict right ones.
//!
//! Caveat: with a copy of the server's memory, which has the key, recent passwords can be guessed
//! fast.

use std::collections::HashSet;
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use broker::topology::Topology;
use config::password;
use config::password::{DUMMY_HASH, HashMemory};
use sha2::{Digest, Sha256};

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
}

impl<'a> PasswordAttempt<'a> {
    pub fn new(topology: &'a Topology, name: &'a str, password: &'a [u8]) -> PasswordAttempt<'a> {
        let stored = topology.user(name).map_or("", |user| &user.password_hash);
        PasswordAttempt {
            name,
            password,
            stored,
        }
    }
}

/// A keyed hash of a [`PasswordAttempt`].
pub(crate) type AttemptId = Proof;

/// Shared by all threads that check passwords.
pub struct PasswordChecker {
    key: [u8; 32],
    proofs: Mutex<RecentProofs>,
    wrong: Mutex<RecentProofs>,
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

/// A bounded set that keeps the proofs that are in use.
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
            proofs: Mutex::default(),
            wrong: Mutex::default(),
            running: Mutex::default(),
            finished: Condvar::new(),
        })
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
        let is_slow = password::is_slow(attempt.stored);
        let is_right = verify(if is_slow { attempt.stored } else { DUMMY_HASH }) && is_slow;
        if is_right {
            self.remember(attempt.password, attempt.stored);
        } else {
            locked(&self.wrong).insert(id);
        }
        is_right
    }

    fn begin(&self, id: AttemptId) -> RunningCheck<'_> {
        let running = locked(&self.running);
        drop(self.finished.wait_while(running, |it| !it.insert(id)));
        RunningCheck(self, id)
    }

    /// Whether the password is right. `None` if the answer must wait for a slow hash.
    pub fn recall(&self, attempt: PasswordAttempt<'_>) -> Option<bool> {
        let id = self.id_of(attempt);
        if locked(&self.wrong).contains(&id) {
            return Some(false);
        }
        self.is_proven(attempt.password, attempt.stored)
            .then_some(true)
    }

    pub(crate) fn id_of(&self, attempt: PasswordAttempt<'_>) -> AttemptId {
        let stored = attempt.stored.as_bytes();
        let padding = &[0; STORED_BYTES][stored.len().min(STORED_BYTES)..];
        self.digest(&[attempt.name.as_bytes(), stored, padding, attempt.password])
    }

    fn is_proven(&self, password: &[u8], stored: &str) -> bool {
        match password::is_slow(stored) {
            true => self.remembers(password, stored),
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
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;

    fn by_ann<'a>(password: &'a [u8], stored: &'a str) -> PasswordAttempt<'a> {
        PasswordAttempt {
            name: "ann",
            password,
            stored,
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
        assert_eq!(checker.proofs().newer.len(), 1);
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
