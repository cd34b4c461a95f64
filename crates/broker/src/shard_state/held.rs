//! How many delayed messages each address holds.
//!
//! Caveats: a message whose record is damaged stays counted. Messages of logs that older versions
//! wrote are not counted.

use std::collections::BTreeMap;

use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::NamespaceId;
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
}

/// Holders of no message are missing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct HeldMessages(BTreeMap<HolderKey, u64>);

impl HeldMessages {
    pub fn count(&self, holder: HolderKey) -> u64 {
        self.0.get(&holder).copied().unwrap_or(0)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn add(&mut self, holder: HolderKey) {
        *self.0.entry(holder).or_default() += 1;
    }

    pub fn release(&mut self, holder: HolderKey, messages: u64) {
        if let Some(count) = self.0.get_mut(&holder) {
            *count = count.saturating_sub(messages);
            if *count == 0 {
                self.0.remove(&holder);
            }
        }
    }

    pub fn encode(&self, out: &mut Vec<u8>) {
        out.put_number(self.0.len() as u64);
        for (HolderKey(key), count) in &self.0 {
            out.put_number(u64::from(*key));
            out.put_number(*count);
        }
    }

    pub fn slice(&self, from: SliceKey, out: &mut SliceWriter) -> SliceFlow {
        let last = HolderKey(u32::try_from(from[0]).unwrap_or(u32::MAX));
        let mut counts = self.0.range(..=last).rev();
        counts.try_for_each(|(key, count)| {
            out.item([key.0.into(), 0, 0], |out| out.put_number(*count))
        })
    }

    pub fn decode(reader: &mut ByteReader<'_>) -> Result<HeldMessages, Undecodable> {
        let mut held = HeldMessages::default();
        for _ in 0..reader.count()? {
            held.0.insert(HolderKey(reader.u32()?), reader.number()?);
        }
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
