//! The leases of all consumer groups, and how they move the cursors.
//!
//! A group has an entry for a partition only while it has leases there; otherwise its cursor says everything.

use std::ops::RangeInclusive;

use super::{LeaseChange, PartitionLeases, ShardState, fact};
use crate::bytes::{ByteReader, ByteWriter, Undecodable};
use crate::id::{ConsumerGroupId, PartitionId, Position};

pub type LeaseKey = (PartitionId, ConsumerGroupId);

/// The keys of all groups in a partition.
pub(crate) fn lease_keys_of(partition: PartitionId) -> RangeInclusive<LeaseKey> {
    (partition, ConsumerGroupId(0))..=(partition, ConsumerGroupId(u64::MAX))
}

impl ShardState {
    /// Whether a group is done with a message, by its cursor or by the end of its lease.
    pub(crate) fn has_consumed(&self, key: LeaseKey, position: Position) -> bool {
        let is_acknowledged = |leases: &PartitionLeases| {
            position < leases.next() && leases.first_in(position..position.next()).is_none()
        };
        self.cursors.get(&key).is_some_and(|at| position < *at)
            || self.leases.get(&key).is_some_and(is_acknowledged)
    }

    pub fn leases(&self) -> impl Iterator<Item = (LeaseKey, &PartitionLeases)> {
        self.leases.iter().map(|(key, leases)| (*key, leases))
    }

    pub(super) fn change_leases(&mut self, key: LeaseKey, change: &LeaseChange) {
        let first = self.partitions.get(&key.0).map(|state| state.first);
        let cursor = self.cursors.entry(key).or_default();
        let leases = self.leases.entry(key);
        let leases = leases.or_insert_with(|| PartitionLeases::starting_at(*cursor));
        leases.apply(change, first.unwrap_or_default());
        *cursor = leases.cursor();
        if leases.messages() == 0 {
            self.leases.remove(&key);
        }
    }

    /// Ends the leases of the messages that retention has removed.
    pub(super) fn trim_leases(&mut self, partition: PartitionId, below: Position) {
        let keys = self.leases.range(lease_keys_of(partition));
        for key in keys.map(|(key, _)| *key).collect::<Vec<_>>() {
            self.change_leases(key, &LeaseChange::Ended(Position(0)..below));
        }
    }

    pub(super) fn encode_leases(&self, out: &mut Vec<u8>) {
        out.put_number(self.leases.len() as u64);
        for ((partition, group), leases) in &self.leases {
            fact::put_partition(out, *partition);
            out.put_number(group.0);
            leases.encode(out);
        }
    }

    pub(super) fn decode_leases(&mut self, reader: &mut ByteReader<'_>) -> Result<(), Undecodable> {
        for _ in 0..reader.count()? {
            let key = (fact::partition(reader)?, ConsumerGroupId(reader.number()?));
            self.leases.insert(key, PartitionLeases::decode(reader)?);
        }
        Ok(())
    }
}
