//! The exchanges whose messages can pass another exchange, by bindings or because it is their alternate.

use std::collections::{BTreeMap, BTreeSet};

use broker::id::AddressId;
use broker::record::Record;
use broker::topology::{Address, BindingTarget, Topology, TopologyScope};

#[derive(Debug)]
pub(super) struct Feeders {
    target: AddressId,
    /// With that of the target.
    names: BTreeSet<Box<str>>,
}

impl Feeders {
    pub fn of(scope: TopologyScope<'_>, target: &Address) -> Feeders {
        let mut by_alternate = BTreeMap::<&str, Vec<AddressId>>::new();
        for address in scope.addresses() {
            if let Some(name) = address.spec.effective_alternate() {
                by_alternate.entry(name).or_default().push(address.id);
            }
        }
        let (topology, mut names, mut open) = (scope.topology(), BTreeSet::new(), vec![target.id]);
        while let Some(id) = open.pop() {
            if let Some(name) = topology.address_by_id(id).map(|it| &*it.spec.name)
                && names.insert(Box::from(name))
            {
                let bindings = topology.bindings_to(BindingTarget::Address(id));
                open.extend(bindings.iter().map(|binding| binding.spec.source));
                open.extend(by_alternate.remove(name).unwrap_or_default());
            }
        }
        Feeders {
            target: target.id,
            names,
        }
    }

    pub fn contains(&self, exchange: &str) -> bool {
        self.names.contains(exchange)
    }

    /// Routes the message again, because its record names only the first exchange.
    pub fn have_passed_on(&self, topology: &Topology, record: &Record<'_>) -> bool {
        let envelope = &record.envelope;
        let Some(first) = topology.scope(envelope.namespace).address(envelope.address) else {
            return false;
        };
        let copies = &envelope.copy_keys;
        let keys = [&[envelope.key][..], &copies.cc[..], &copies.bcc[..]].concat();
        let mut has_passed = first.id == self.target;
        if !has_passed {
            formats::view::with_properties(record, &mut |properties| {
                let visits = topology.explain(first, &keys, properties);
                has_passed = visits.iter().any(|visit| visit.address.id == self.target);
            });
        }
        has_passed
    }
}
