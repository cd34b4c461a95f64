//! The encoding of the durable part of a topology: `version | counters | count | facts`, each fact
//! with its length. The counters include volatile and deleted objects, so that their ids are not
//! reused. Version 1 has no counter of namespaces; it is still written if there was only one.
//!
//! While the log has the definitions of volatile objects, a checkpoint has them, too. A digest never does.

use super::parts::PartCursor;
use super::spec::*;
use super::{IdCounters, ImplicitBindingRule, Topology, TopologyLimits};
use crate::bytes::{ByteWriter, Undecodable, put_sized};
use crate::checkpoint_bytes::CheckpointBytes;
use crate::id::{AddressId, NamespaceId};

const ONE_NAMESPACE: u8 = 1;
const NAMESPACES: u8 = 2;

impl Topology {
    /// Appends the durable part. Takes time in proportion to the size of the topology.
    pub fn encode_checkpoint(&self, out: &mut Vec<u8>) {
        self.encode_counters(out);
        self.encode_facts(self.logs_volatile, out);
    }

    /// Passes on the length and the bytes of [`Topology::encode_checkpoint`]. It encodes each fact twice, so that only
    /// one is in memory.
    pub(crate) fn write_checkpoint(&self, out: &mut dyn FnMut(&[u8])) {
        let (mut count, mut fact_bytes) = (0, 0);
        self.for_each_encoded(self.logs_volatile, |fact| {
            (count, fact_bytes) = (count + 1, fact_bytes + fact.len());
        });
        let (mut length, mut head) = (Vec::new(), Vec::new());
        self.encode_counters(&mut head);
        head.put_number(count);
        length.put_number((head.len() + fact_bytes) as u64);
        out(&length);
        out(&head);
        self.for_each_encoded(self.logs_volatile, out);
    }

    fn encode_counters(&self, out: &mut Vec<u8>) {
        if self.counters.namespace == 1 {
            out.put_u8(ONE_NAMESPACE);
        } else {
            out.put_u8(NAMESPACES);
            out.put_number(self.counters.namespace);
        }
        for counter in [
            self.counters.address,
            self.counters.queue,
            self.counters.binding,
            self.counters.group,
        ] {
            out.put_number(counter);
        }
    }

    /// Appends the durable part for a digest: without the counters, but with the predeclared addresses
    /// and the index of the namespaces' names.
    pub fn encode_canonical(&self, out: &mut Vec<u8>) {
        out.put_number(self.predeclared.len() as u64);
        for (number, spec) in (1..).zip(self.predeclared.iter()) {
            let id = AddressId::predeclared(NamespaceId::DEFAULT, number);
            let spec = spec.clone();
            TopologyFact::AddressSet { id, spec }.encode(out);
        }
        out.put_number(self.namespace_names.size() as u64);
        for id in self.namespace_names.values() {
            out.put_number(id.0);
        }
        self.encode_facts(false, out);
    }

    fn encode_facts(&self, with_volatile: bool, out: &mut Vec<u8>) {
        let (mut count, mut facts) = (0, Vec::new());
        self.for_each_encoded(with_volatile, |fact| {
            count += 1;
            facts.extend_from_slice(fact);
        });
        out.put_number(count);
        out.extend_from_slice(&facts);
    }

    /// Visits each fact of the durable part, with its length in front.
    fn for_each_encoded(&self, with_volatile: bool, mut visit: impl FnMut(&[u8])) {
        let mut encoded = Vec::new();
        for part in self.parts(with_volatile, PartCursor::default()) {
            encoded.clear();
            put_sized(&mut encoded, |out| part.encode(out));
            visit(&encoded);
        }
    }

    /// Decodes a checkpoint and rejects extra bytes. The caller passes the predeclared addresses, as
    /// in [`Topology::new`].
    pub fn decode_checkpoint(
        bytes: &[u8],
        predeclared: &[AddressSpec],
        implicit_binding: ImplicitBindingRule,
        limits: TopologyLimits,
    ) -> Result<Topology, Undecodable> {
        let input = &mut CheckpointBytes::borrowed(bytes);
        Topology::new(predeclared, implicit_binding, limits).restored(input, bytes.len())
    }

    /// Fills a new topology from the next `length` bytes.
    pub(crate) fn restored(
        self,
        input: &mut CheckpointBytes<'_>,
        length: usize,
    ) -> Result<Topology, Undecodable> {
        let behind = input.left().checked_sub(length);
        let behind = behind.ok_or(Undecodable("end of bytes"))?;
        let counters = input.read(|reader| {
            let namespace = match reader.u8()? {
                ONE_NAMESPACE => 1,
                NAMESPACES => reader.number()?,
                _ => return Err(Undecodable("topology version")),
            };
            Ok(IdCounters {
                namespace,
                address: reader.number()?,
                queue: reader.number()?,
                binding: reader.number()?,
                group: reader.number()?,
            })
        })?;
        let mut topology = self;
        for _ in 0..input.read(|reader| reader.count())? {
            topology.apply_read(&input.read(|reader| TopologyFact::decode(reader.bytes()?))?)?;
        }
        if input.left() != behind {
            return Err(Undecodable("topology end"));
        }
        let reached = &mut topology.counters;
        reached.namespace = reached.namespace.max(counters.namespace);
        reached.address = reached.address.max(counters.address);
        reached.queue = reached.queue.max(counters.queue);
        reached.binding = reached.binding.max(counters.binding);
        reached.group = reached.group.max(counters.group);
        Ok(topology)
    }

    /// The durable part alone: what a restart finds. Builds it anew, which takes as long as a restart.
    pub fn durable(&self) -> Topology {
        let mut durable = self.emptied();
        for part in self.parts(false, PartCursor::default()) {
            durable.apply(&part.into_fact());
        }
        durable.replacing(self)
    }

    /// A new topology with the same predeclared addresses and limits.
    pub(crate) fn emptied(&self) -> Topology {
        Topology::new(&self.predeclared, self.implicit_binding, self.limits)
    }

    /// Takes the place of a topology that also has volatile objects.
    pub(crate) fn replacing(mut self, whole: &Topology) -> Topology {
        self.counters = whole.counters;
        self.work = whole.work.clone();
        self.memory = whole.memory.clone();
        self.limits_met = whole.limits_met.clone();
        self.is_replicated = whole.is_replicated;
        // Caches that were derived from an earlier version are void.
        self.version = whole.version + 1;
        self.access_version = whole.access_version + 1;
        self
    }
}
