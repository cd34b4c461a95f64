//! Plans which addresses the configuration reserves for the broker. Unlike the predeclared ones, they
//! are logged: their names differ between configurations, and a replay must not depend on one.

use super::plan::{TopologyAnswer, TopologyPlan};
use super::spec::{AddressSpec, PartitionsSpec, TopologyFact};
use super::{Address, TopologyScope};
use crate::id::AddressId;

impl TopologyScope<'_> {
    /// Reserves exactly these partitioned addresses. One that exists keeps its partitions; one that
    /// is no longer reserved becomes an ordinary address. A name that belongs to another kind of
    /// address stays with it.
    pub(super) fn plan_reserve(&self, specs: &[AddressSpec]) -> TopologyPlan {
        let is_wanted = |address: &Address| specs.iter().any(|spec| spec.name == address.spec.name);
        let former = self.addresses().filter(|address| {
            address.spec.reserved && !address.id.is_predeclared() && !is_wanted(address)
        });
        let mut facts: Vec<_> = former
            .map(|address| TopologyFact::AddressSet {
                id: address.id,
                spec: with_reservation(&address.spec, false),
            })
            .collect();
        let mut next = self.topology.counters.address;
        for spec in specs {
            let (id, spec) = match self.address(&spec.name) {
                Some(known) if known.spec.reserved || known.spec.partitions.is_none() => continue,
                Some(known) => (known.id, &*known.spec),
                None => {
                    next += 1;
                    (AddressId(next - 1), spec)
                }
            };
            let spec = AddressSpec {
                namespace: self.namespace(),
                ..with_reservation(spec, true)
            };
            facts.push(TopologyFact::AddressSet { id, spec });
        }
        TopologyPlan {
            facts,
            answer: TopologyAnswer::Reserved,
        }
    }
}

fn with_reservation(spec: &AddressSpec, reserved: bool) -> AddressSpec {
    let partitions = spec.partitions.clone();
    AddressSpec {
        reserved,
        partitions: partitions.map(|partitions| PartitionsSpec {
            system: reserved,
            ..partitions
        }),
        ..spec.clone()
    }
}
