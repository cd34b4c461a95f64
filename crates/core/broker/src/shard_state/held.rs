//! How many delayed messages each address holds, and how many jobs each user has.
//!
//! Caveats: a message whose record is damaged stays counted. Messages of logs that older versions
//! wrote are not counted.

use std::collections::BTreeMap;

use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::NamespaceId;
use crate::record::Envelope;
use crate::schedule::Schedule;
use crate::state_slice::{SliceFlow, SliceKey, SliceWriter};

/// Names an address by a hash: a held message is released by name, whether the address still exists
/// or not. It is stored in the log, so it must not change.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct HolderKey(pub u32);

impl HolderKey {
    /// FNV-1a. Two addresses with the same key only share their count.
    pub fn of(namespace: NamespaceId, address: &str) -> HolderKey {
        let namespace = namespace.0.to_le_bytes();
        let bytes = namespace.iter().chain(address.as_bytes());
        HolderKey(bytes.fold(0x811c_9dc5, |hash, byte| {
            (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193)
        }))
    }

    /// For the jobs of a user in all namespaces. No namespace has this id.
    pub fn of_sender(user: &str) -> HolderKey {
        HolderKey::of(NamespaceId(u64::MAX), user)
    }

    /// That of its sender, if the message is a job that has one.
    pub(crate) fn of_job(envelope: &Envelope<'_>) -> Option<HolderKey> {
        Some(HolderKey::of_sender(Schedule::of(envelope)?.sender?.name))
    }

    pub(crate) fn of_delayed(envelope: &Envelope<'_>) -> HolderKey {
        HolderKey::of_job(envelope).unwrap_or(HolderKey::of(envelope.namespace, envelope.address))
    }
}

/// Holders of no message are missing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct HeldMessages {
    counts: BTreeMap<HolderKey, u64>,
    /// Their sum.
    pub total: u64,
}

impl HeldMessages {
    pub fn count(&self, holder: HolderKey) -> u64 {
        self.counts.get(&holder).copied().unwrap_or(0)
    }

    pub fn is_empty(&self) -> bool {
        self.counts.is_empty()
    }

    pub fn add(&mut self, holder: HolderKey) {
        *self.counts.entry(holder).or_default() += 1;
        self.total += 1;
    }

    pub fn release(&mut self, holder: HolderKey, messages: u64) {
        if let Some(count) = self.counts.get_mut(&holder) {
            let released = messages.min(*count);
            *count -= released;
            self.total -= released;
            if *count == 0 {
                self.counts.remove(&holder);
            }
        }
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.counts.len() as u64);
        for (HolderKey(key), count) in &self.counts {
            out.put_number(u64::from(*key));
            out.put_number(*count);
        }
    }

    pub fn slice(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        let last = HolderKey(u32::try_from(from[0]).unwrap_or(u32::MAX));
        let mut counts = self.counts.range(..=last).rev();
        counts.try_for_each(|(key, count)| {
            out.item([key.0.into(), 0, 0], |out| out.put_number(*count))
        })
    }

    pub fn decode(reader: &mut ByteReader<'_>) -> Result<HeldMessages, Undecodable> {
        let mut held = HeldMessages::default();
        for _ in 0..reader.count()? {
            held.counts
                .insert(HolderKey(reader.u32()?), reader.number()?);
        }
        held.total = (held.counts.values()).fold(0, |sum, count| count.saturating_add(sum));
        Ok(held)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_never_changes() {
        let key = |namespace, address| HolderKey::of(NamespaceId(namespace), address);
        assert_eq!(key(0, ""), HolderKey(0x9be1_7165));
        assert_ne!(key(0, "x"), key(1, "x"));
    }
}
