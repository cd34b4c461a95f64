//! What a [worker](crate::workers) needs to keep a copy of the topology that is ahead of its own node: single changes,
//! and the whole topology in slices.

use std::sync::Arc;

use super::parts::PartCursor;
use super::{Topology, TopologyFact};
use crate::bytes::{ByteReader, Undecodable, put_sized};
use crate::id::{Durability, Index};

/// The memory of a [`LoggedChange`] without its fact.
const CHANGE_BYTES: usize = 48;

/// A change of the topology, with its log entry.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct LoggedChange {
    pub index: Index,
    /// An encoded [`TopologyFact`]. `None`: a lead begins, which ends all volatile objects.
    pub fact: Option<Arc<[u8]>>,
}

/// Encodes a snapshot, with its volatile objects, one slice at a time.
pub struct TopologyExport {
    topology: Topology,
    cursor: PartCursor,
}

/// Tells whether a later snapshot of the same node has other objects, or other rights.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TopologyVersions {
    objects: u64,
    access: u64,
}

impl LoggedChange {
    pub fn new(index: Index, fact: Option<&TopologyFact>) -> LoggedChange {
        let fact = fact.map(|fact| {
            let mut bytes = Vec::new();
            fact.encode(&mut bytes);
            bytes.into()
        });
        LoggedChange { index, fact }
    }

    pub fn decode_fact(&self) -> Result<Option<TopologyFact>, Undecodable> {
        self.fact.as_deref().map(TopologyFact::decode).transpose()
    }

    pub fn memory_bytes(&self) -> usize {
        CHANGE_BYTES + self.fact.as_ref().map_or(0, |it| it.len())
    }
}

impl TopologyExport {
    pub fn new(topology: Topology) -> TopologyExport {
        let cursor = PartCursor::default();
        TopologyExport { topology, cursor }
    }

    /// The next facts, up to the one that exceeds `bytes_max`, and whether they are the last ones.
    pub fn next_slice(&mut self, bytes_max: usize) -> (Vec<u8>, bool) {
        let mut slice = Vec::new();
        for part in self.topology.parts(true, self.cursor) {
            if slice.len() > bytes_max {
                return (slice, false);
            }
            self.cursor.pass(&part);
            put_sized(&mut slice, |out| part.encode(out));
        }
        (slice, true)
    }
}

impl Topology {
    /// An empty topology for the slices of a [`TopologyExport`]. It shares the accounts of this one.
    pub fn begin_import(&self) -> Topology {
        Topology {
            exhaustions: self.exhaustions.clone(),
            machine_version: self.machine_version,
            ..self.emptied().replacing(self)
        }
    }

    pub fn import_slice(&mut self, slice: &[u8]) -> Result<(), Undecodable> {
        let mut reader = ByteReader::new(slice);
        while !reader.is_empty() {
            self.apply_read(&TopologyFact::decode(reader.bytes()?)?)?;
        }
        Ok(())
    }

    /// Returns the fact. The beginning of a lead has none, and takes time in proportion to the volatile objects.
    pub fn apply_change(
        &mut self,
        change: &LoggedChange,
    ) -> Result<Option<TopologyFact>, Undecodable> {
        let fact = change.decode_fact()?;
        match &fact {
            Some(fact) => self.apply_read(fact)?,
            None => self.remove_volatile()?,
        }
        Ok(fact)
    }

    fn remove_volatile(&mut self) -> Result<(), Undecodable> {
        let (before, durability) = (self.clone(), Durability::Volatile);
        let queues = before.queues.keys().rev();
        let queues = queues
            .take_while(|id| id.durability() == durability)
            .map(|&id| TopologyFact::QueueRemoved { id });
        let addresses = before
            .all_addresses()
            .filter(|it| it.spec.durability == durability)
            .map(|it| it.id)
            .map(|id| TopologyFact::AddressRemoved { id, durability });
        queues
            .chain(addresses)
            .try_for_each(|fact| self.apply_read(&fact))
    }

    pub fn versions(&self) -> TopologyVersions {
        TopologyVersions {
            objects: self.version,
            access: self.access_version,
        }
    }

    /// Takes the place of `earlier`, so that the caches of that one become void as far as needed. `earlier` has at
    /// least the changes of a snapshot of this one's node with the versions `base`.
    pub fn succeeding(self, earlier: &Topology, base: Option<TopologyVersions>) -> Topology {
        let has_other_objects = base.is_none_or(|it| it.objects != self.version);
        let has_other_rights = base.is_none_or(|it| it.access != self.access_version);
        Topology {
            version: earlier.version + u64::from(has_other_objects),
            access_version: earlier.access_version + u64::from(has_other_rights),
            ..self
        }
    }
}
