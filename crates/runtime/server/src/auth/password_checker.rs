//! Checks passwords, and remembers those that were right, so that repeated logins are cheap.
//!
//! Only a keyed hash of a password is remembered, and the key never leaves the process. It covers the
//! stored hash, so a new password ends the old one.
//!
//! Caveat: with a copy of the server's memory, which has the key, recent passwords can be guessed
//! fast.

use std::collections::HashSet;
use std::sync::{Mutex, MutexGuard, PoisonError};

use config::password;
use config::password::{DUMMY_HASH, HashMemory};
use sha2::{Digest, Sha256};

/// The older half is forgotten if there are more. A half has room for all users.
const PROOFS_MAX: usize = 400_000;

type Proof = [u8; 16];

/// Shared by all threads that check passwords.
pub struct PasswordChecker {
    key: [u8; 32],
    proofs: Mutex<RecentProofs>,
}

/// The proofs of right passwords.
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
        })
    }

    /// Whether the password has this hash. `stored` is empty for an unknown user, and for one without
    /// a password. Every wrong password takes as long as a slow hash, so that the time does not tell
    /// which users exist.
    pub fn check(&self, password: &[u8], stored: &str) -> bool {
        self.check_in(&mut HashMemory::default(), password, stored)
    }

    /// The same for one of many passwords.
    pub fn check_in(&self, memory: &mut HashMemory, password: &[u8], stored: &str) -> bool {
        if self.check_fast(password, stored) {
            return true;
        }
        if !password::is_slow(stored) {
            memory.verify(password, DUMMY_HASH);
            return false;
        }
        let is_right = memory.verify(password, stored);
        if is_right {
            self.remember(password, stored);
        }
        is_right
    }

    /// The same without a slow hash. A password that was not right before is refused if its hash is
    /// slow.
    pub fn check_fast(&self, password: &[u8], stored: &str) -> bool {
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
        self.proofs.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn proof(&self, password: &[u8], stored: &str) -> Proof {
        let length = (stored.len() as u64).to_le_bytes();
        let hasher = Sha256::new_with_prefix(self.key);
        let hasher = hasher.chain_update(length).chain_update(stored);
        let digest = hasher.chain_update(password).finalize();
        std::array::from_fn(|at| digest[at])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_right_password_is_remembered_until_it_is_changed() {
        let checker = PasswordChecker::new().unwrap();
        let [old, new] = [b"old", b"new"].map(|password| password::hash(password).unwrap());
        assert!(!checker.check_fast(b"old", &old), "not proven yet");
        assert!(!checker.check(b"new", &old));
        assert!(
            !checker.check_fast(b"new", &old),
            "a wrong one is not remembered"
        );
        assert!(checker.check(b"old", &old));
        assert!(checker.check_fast(b"old", &old));
        assert!(!checker.check_fast(b"old", &new));
        assert!(!checker.check(b"old", &new));
        // RabbitMQ's hashes need no memory.
        let fast = password::fast_hash(b"old").unwrap();
        assert!(checker.check_fast(b"old", &fast) && !checker.check(b"new", &fast));
        assert!(!checker.check(b"", ""), "nobody has no password");
        assert_eq!(checker.proofs().newer.len(), 1);
    }

    #[test]
    fn a_check_does_not_depend_on_the_last_one_in_its_memory() {
        let (checker, memory) = (PasswordChecker::new().unwrap(), &mut HashMemory::default());
        let stored = password::hash(b"right").unwrap();
        assert!(!checker.check_in(memory, b"wrong", &stored));
        assert!(checker.check_in(memory, b"right", &stored));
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
