//! The members that may lead fetch each other's [proofs](super::password_proofs), so that a fleet repeats no slow hash
//! after an election or a rolling restart.
//!
//! ```text
//! member                                         each other one, on the control lane
//!   request: table, last serial number ────────▶ twice a second, and at once after a full portion
//!                                      ◀──────── portion: table, applied index, the next proofs; only if there are any
//! ```
//!
//! The member that answers keeps no state, so a lost frame or a restart of either side needs no rule. Each start
//! gives a table a new id, and a request for another table is answered from the beginning.
//!
//! Invariants:
//! - A proof is sent and kept only while its user has that password in the member's own topology.
//! - A learner or a witness gets no proof.
//! - A peer causes at most one portion for each request, and one check of [`PORTION_MAX`] proofs for each portion.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use broker::bytes::{ByteReader, ByteWriter, Undecodable};
use broker::id::Index;
use broker::topology::Topology;

use super::password_checker::PasswordChecker;
use super::password_proofs::PasswordProof;

/// The first bytes of the two frames. No message of consensus begins with them.
const REQUEST: u8 = 0xfd;
const PORTION: u8 = 0xfe;
/// The proofs of one frame, and of one sweep. They take about a millisecond, and 25 KB with names of usual length.
const PORTION_MAX: usize = 512;
const INTERVAL: Duration = Duration::from_millis(500);

pub(crate) struct ProofExchange {
    passwords: Arc<PasswordChecker>,
    /// How far this member has read the table of each peer, by its number.
    cursors: BTreeMap<u64, TableCursor>,
    due: Duration,
}

/// What this member has applied.
#[derive(Clone, Copy)]
pub(crate) struct AppliedUsers<'a> {
    pub topology: &'a Topology,
    pub index: Index,
}

#[derive(Clone, Copy, Default, PartialEq)]
struct TableCursor {
    table: u64,
    serial: u64,
}

impl ProofExchange {
    pub fn new(passwords: Arc<PasswordChecker>) -> ProofExchange {
        ProofExchange {
            passwords,
            cursors: BTreeMap::new(),
            due: Duration::ZERO,
        }
    }

    /// Whether a frame of a peer is for [`ProofExchange::receive`].
    #[inline]
    pub fn takes(frame: &[u8]) -> bool {
        matches!(frame.first(), Some(&(REQUEST | PORTION)))
    }

    /// Sweeps, and returns a request for each of the `partners`, if that is due.
    pub fn tick(
        &mut self,
        partners: impl Iterator<Item = u64>,
        topology: &Topology,
        now: Duration,
    ) -> Vec<(u64, Vec<u8>)> {
        if now < self.due {
            return Vec::new();
        }
        self.due = now + INTERVAL;
        self.passwords.right.sweep(topology, PORTION_MAX);
        let known = |peer| (peer, self.cursors.get(&peer).copied().unwrap_or_default());
        self.cursors = partners.map(known).collect();
        let cursors = self.cursors.iter();
        cursors.map(|(peer, it)| (*peer, it.request())).collect()
    }

    /// Returns the answer, if there is one. Ignores a peer that was no partner at the last tick.
    pub fn receive(
        &mut self,
        peer: u64,
        frame: &[u8],
        own: AppliedUsers<'_>,
    ) -> Result<Option<Vec<u8>>, Undecodable> {
        let Some(mut cursor) = self.cursors.get(&peer).copied() else {
            return Ok(None);
        };
        let reader = &mut ByteReader::new(frame);
        let kind = reader.u8()?;
        let start = TableCursor {
            table: reader.number()?,
            serial: reader.number()?,
        };
        if kind == REQUEST {
            return Ok(self.portion(start, own));
        }
        if start.table != cursor.table && start.serial == 0 {
            cursor = start;
        }
        // A slow link brings the answers to several equal requests.
        if start != cursor {
            return Ok(None);
        }
        let has_more = self.take_portion(reader, &mut cursor, own)?;
        self.cursors.insert(peer, cursor);
        Ok(has_more.then(|| cursor.request()))
    }

    fn portion(&self, asked: TableCursor, own: AppliedUsers<'_>) -> Option<Vec<u8>> {
        let table = self.passwords.table_id();
        let serial = if asked.table == table {
            asked.serial
        } else {
            0
        };
        let proofs = self.passwords.right.after(serial, PORTION_MAX);
        let (last, _) = proofs.last()?;
        let mut out = TableCursor { table, serial }.frame(PORTION);
        out.put_number(own.index.0);
        out.put_number(*last);
        out.put_flag(proofs.len() == PORTION_MAX);
        for (serial, proof) in proofs.iter().filter(|it| it.1.is_valid_in(own.topology)) {
            out.put_number(*serial);
            out.put_str(&proof.user);
            out.extend(proof.hash_id.to_le_bytes());
            out.extend(proof.digest.to_le_bytes());
        }
        Some(out)
    }

    /// Moves the cursor behind what it takes. Returns whether the next portion can follow at once.
    fn take_portion(
        &self,
        reader: &mut ByteReader<'_>,
        cursor: &mut TableCursor,
        own: AppliedUsers<'_>,
    ) -> Result<bool, Undecodable> {
        let (applied, last, is_full) = (Index(reader.number()?), reader.number()?, reader.flag()?);
        let mut count = 0;
        while !reader.is_empty() {
            count += 1;
            if count > PORTION_MAX {
                return Err(Undecodable("portion of proofs"));
            }
            let serial = reader.number()?;
            let proof = PasswordProof {
                user: reader.str()?.into(),
                hash_id: read_digest(reader)?,
                digest: read_digest(reader)?,
            };
            if proof.is_valid_in(own.topology) {
                self.passwords.right.insert(proof);
            } else if own.index < applied {
                // The password may be in an entry that is not applied here yet. The next tick asks again.
                return Ok(false);
            }
            cursor.serial = serial;
        }
        cursor.serial = last;
        Ok(is_full)
    }
}

impl TableCursor {
    fn request(self) -> Vec<u8> {
        self.frame(REQUEST)
    }

    fn frame(self, kind: u8) -> Vec<u8> {
        let mut out = vec![kind];
        out.put_number(self.table);
        out.put_number(self.serial);
        out
    }
}

fn read_digest(reader: &mut ByteReader<'_>) -> Result<u128, Undecodable> {
    let bytes = reader.take(size_of::<u128>())?;
    Ok(u128::from_le_bytes(std::array::from_fn(|at| bytes[at])))
}

#[cfg(test)]
mod tests;
