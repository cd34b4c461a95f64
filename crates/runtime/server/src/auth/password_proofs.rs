//! What a node keeps of each password that has matched a slow hash, so that the next login needs none.
//!
//! A proof is a SHA-256 of the stored hash and the password. The stored hash has a random salt, so no table can be
//! computed ahead, and a new password voids the proof at once. A sweep then removes it from memory. The members of a
//! cluster [exchange](super::proof_exchange) their proofs, which have serial numbers for that.
//!
//! Invariant: no proof reaches the log or a disk.
//!
//! Caveat: no client can log in with a proof, but it lets its reader test guesses at the speed of SHA-256.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};

use broker::topology::Topology;
use sha2::{Digest, Sha256};

/// The oldest is forgotten if there are more. That is room for all users, and for as many void proofs.
const PROOFS_MAX: usize = 400_000;

/// Shared by all threads that check passwords.
#[derive(Default)]
pub struct PasswordProofs(Mutex<ProofTable>);

/// Must not be printed.
#[derive(Clone)]
pub(super) struct PasswordProof {
    /// The user who has logged in. The proof also serves others with the same stored hash.
    pub user: Box<str>,
    /// A digest of the stored hash.
    pub hash_id: u128,
    pub digest: u128,
}

#[derive(Default)]
struct ProofTable {
    by_serial: BTreeMap<u64, PasswordProof>,
    /// By [`PasswordProof::hash_id`].
    serials: HashMap<u128, u64>,
    last_serial: u64,
    /// The next sweep begins behind this serial number.
    swept: u64,
}

impl PasswordProof {
    pub fn new(user: &str, stored: &str, password: &[u8]) -> PasswordProof {
        PasswordProof {
            user: user.into(),
            hash_id: hash_id(stored),
            digest: digest(stored, password),
        }
    }

    /// Whether its user still has that password.
    pub fn is_valid_in(&self, topology: &Topology) -> bool {
        let user = topology.user(&self.user);
        user.is_some_and(|it| hash_id(&it.password_hash) == self.hash_id)
    }
}

impl PasswordProofs {
    pub fn count(&self) -> usize {
        self.table().by_serial.len()
    }

    /// Whether this is the password of a stored hash. `None` without a proof for that hash.
    pub(super) fn check(&self, stored: &str, password: &[u8]) -> Option<bool> {
        let (id, tried) = (hash_id(stored), digest(stored, password));
        let table = self.table();
        Some(table.by_serial[table.serials.get(&id)?].digest == tried)
    }

    /// A proof that is known keeps its serial number.
    pub(super) fn insert(&self, proof: PasswordProof) {
        let table = &mut *self.table();
        if table.serials.contains_key(&proof.hash_id) {
            return;
        }
        if table.by_serial.len() == PROOFS_MAX
            && let Some((_, oldest)) = table.by_serial.pop_first()
        {
            table.serials.remove(&oldest.hash_id);
        }
        table.last_serial += 1;
        table.serials.insert(proof.hash_id, table.last_serial);
        table.by_serial.insert(table.last_serial, proof);
    }

    /// The next proofs behind a serial number, each with its own.
    pub(super) fn after(&self, serial: u64, count_max: usize) -> Vec<(u64, PasswordProof)> {
        let table = self.table();
        let later = table.by_serial.range(serial.saturating_add(1)..);
        let later = later.take(count_max);
        later.map(|(serial, it)| (*serial, it.clone())).collect()
    }

    /// Checks the next `count` proofs, and removes the void ones. Behind the last, it begins again.
    pub(super) fn sweep(&self, topology: &Topology, count: usize) {
        let table = &mut *self.table();
        let next = Vec::from_iter(table.by_serial.range(table.swept + 1..).take(count));
        let last = next.last().filter(|_| next.len() == count);
        table.swept = last.map_or(0, |(serial, _)| **serial);
        let void = next.into_iter().filter(|(_, it)| !it.is_valid_in(topology));
        for (serial, id) in Vec::from_iter(void.map(|(serial, it)| (*serial, it.hash_id))) {
            table.by_serial.remove(&serial);
            table.serials.remove(&id);
        }
    }

    fn table(&self) -> MutexGuard<'_, ProofTable> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn hash_id(stored: &str) -> u128 {
    shortened(Sha256::new_with_prefix("stored hash").chain_update(stored))
}

fn digest(stored: &str, password: &[u8]) -> u128 {
    let hasher = Sha256::new_with_prefix("password proof");
    let hasher = hasher.chain_update((stored.len() as u64).to_le_bytes());
    shortened(hasher.chain_update(stored).chain_update(password))
}

fn shortened(hasher: Sha256) -> u128 {
    let digest = hasher.finalize();
    u128::from_le_bytes(std::array::from_fn(|at| digest[at]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_oldest_proof_gives_way_at_the_limit() {
        let proofs = PasswordProofs::default();
        proofs.insert(PasswordProof::new("ann", "hash", b"right"));
        assert_eq!(proofs.check("hash", b"right"), Some(true));
        assert_eq!(proofs.check("hash", b"wrong"), Some(false));
        for hash_id in 0..PROOFS_MAX as u128 {
            let (user, digest) = (Box::default(), 0);
            proofs.insert(PasswordProof {
                user,
                hash_id,
                digest,
            });
        }
        assert_eq!(proofs.check("hash", b"right"), None);
        assert_eq!(
            [proofs.count(), proofs.table().serials.len()],
            [PROOFS_MAX; 2]
        );
        assert!(PROOFS_MAX / 2 >= broker::topology::TopologyLimits::default().users);
    }
}
