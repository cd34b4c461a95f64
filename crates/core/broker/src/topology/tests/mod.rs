//! Tests of the topology rules: tables, scripts and a naive model.

mod addresses;
mod bindings;
mod codec;
mod durability;
mod filters;
mod growth;
mod model;
mod namespaces;
mod orphans;
mod permissions;
mod queues;
mod replay;
mod routing;
mod rules;
mod scale;
mod text_limits;

use std::sync::Arc;

use support::Rng;

use super::*;
use crate::counters::AddressCounters;
use crate::filter::{Literal, Predicate};
use crate::properties::{Properties, Value};
use crate::refusal::{DeclaredField, Refusal, ResourceKind};

const S1: SessionId = SessionId(1);
const S2: SessionId = SessionId(2);

fn address(name: &str, router: Router) -> AddressSpec {
    AddressSpec {
        partitions: (router == Router::Partitioned).then(|| partitions(4)),
        ..AddressSpec::new(name, router, Durability::Durable)
    }
}

fn partitions(count: u32) -> PartitionsSpec {
    PartitionsSpec {
        read: count,
        write: count,
        permissions: 6,
        ordered: false,
        system: false,
        attributes: [].into(),
    }
}

fn queue(name: &str) -> QueueSpec {
    QueueSpec::new(name, Durability::Durable)
}

fn to_queue(name: &str) -> BindingTargetName {
    BindingTargetName::Queue(name.into())
}

fn to_address(name: &str) -> BindingTargetName {
    BindingTargetName::Address(name.into())
}

fn bind(source: &str, target: BindingTargetName, key: &str) -> TopologyChange {
    let (source, key) = (source.into(), key.into());
    TopologyChange::Bind {
        source,
        target,
        key,
        filter: None,
        arguments: [].into(),
    }
}

fn unbind(source: &str, target: BindingTargetName, key: &str) -> TopologyChange {
    TopologyChange::Unbind {
        source: source.into(),
        target,
        key: key.into(),
        arguments: [].into(),
    }
}

fn delete_address(name: &str) -> TopologyChange {
    TopologyChange::DeleteAddress {
        name: name.into(),
        condition: UnusedCondition::NotRequired,
    }
}

fn end_session(session: SessionId) -> TopologyChange {
    TopologyChange::EndSession {
        session,
        at_most: usize::MAX,
    }
}

fn delete_queue(name: &str) -> TopologyChange {
    TopologyChange::DeleteQueue { name: name.into() }
}

/// Queues with the prefix "born." get a binding from the reserved pattern address.
fn implicit_binding(name: &str) -> Option<ImplicitBinding> {
    let key = name.strip_prefix("born.")?;
    Some(ImplicitBinding {
        source: "topics".into(),
        key: key.into(),
    })
}

fn reserved() -> Vec<AddressSpec> {
    vec![
        address("", Router::Direct),
        address("topics", Router::Pattern),
    ]
}

fn fresh() -> Topology {
    Topology::new(&reserved(), implicit_binding, TopologyLimits::default())
}

/// Plans and applies a change and returns the answer. Planning must change nothing.
fn run(topology: &mut Topology, change: &TopologyChange) -> Result<TopologyAnswer, Refusal> {
    let version = topology.version();
    let plan = topology.scope(NamespaceId::DEFAULT).plan(change)?;
    assert_eq!(topology.version(), version);
    for fact in &plan.facts {
        topology.apply(fact);
    }
    Ok(plan.answer)
}

/// What a checkpoint of the topology gives.
fn restored(topology: &Topology) -> Topology {
    let mut bytes = Vec::new();
    topology.encode_checkpoint(&mut bytes);
    let limits = TopologyLimits::default();
    Topology::decode_checkpoint(&bytes, &reserved(), implicit_binding, limits).unwrap()
}

/// What a digest is made of.
fn canonical(topology: &Topology) -> Vec<u8> {
    let mut bytes = Vec::new();
    topology.encode_canonical(&mut bytes);
    bytes
}

fn make(topology: &mut Topology, changes: &[TopologyChange]) {
    for change in changes {
        run(topology, change).unwrap_or_else(|refusal| panic!("{change:?}: {refusal}"));
    }
}

fn refused(topology: &Topology, change: TopologyChange) -> Refusal {
    topology
        .scope(NamespaceId::DEFAULT)
        .plan(&change)
        .expect_err(&format!("{change:?} is refused"))
}

/// The refusal when "x" is redeclared with a different field.
fn inequivalent(
    kind: ResourceKind,
    field: DeclaredField,
    received: &str,
    current: &str,
) -> Refusal {
    let (received, current) = (received.into(), current.into());
    Refusal::Inequivalent {
        kind,
        name: "x".into(),
        field,
        received,
        current,
    }
}

/// The names of the queues, then of the partitioned addresses, that a message reaches.
fn reached(
    topology: &Topology,
    name: &str,
    keys: &[&str],
    properties: &dyn Properties,
) -> Vec<Arc<str>> {
    let mut route = Route::default();
    topology.route(
        topology.scope(NamespaceId::DEFAULT).address(name).unwrap(),
        keys,
        properties,
        &mut route,
    );
    let queues = route
        .queues
        .iter()
        .map(|id| &topology.queue_by_id(*id).unwrap().spec.name);
    let parted = route
        .partitioned
        .iter()
        .map(|id| &topology.address_by_id(*id).unwrap().spec.name);
    queues.chain(parted).cloned().collect()
}

/// A message with the property "colour".
struct ColouredMessage(&'static str);

impl Properties for ColouredMessage {
    fn property(&self, name: &str) -> Option<Value<'_>> {
        (name == "colour").then_some(Value::Text(self.0))
    }
}

/// Matches messages with another colour, or without one.
fn not_coloured(colour: &str) -> Arc<Predicate> {
    Arc::new(Predicate::differs("colour", Literal::Text(colour.into())))
}

/// Checks that all indexes agree.
fn check_consistent(topology: &Topology) {
    assert_eq!(
        topology.scope(NamespaceId::DEFAULT).addresses().count(),
        topology.address_count()
    );
    assert_eq!(
        topology.scope(NamespaceId::DEFAULT).queues().count(),
        topology.queue_count()
    );
    let outgoing: usize = topology
        .scope(NamespaceId::DEFAULT)
        .addresses()
        .map(|address| topology.binding_count_from(address))
        .sum();
    assert_eq!(outgoing, topology.binding_count());
    assert!(
        topology
            .scope(NamespaceId::DEFAULT)
            .bindings()
            .eq(topology.bindings())
    );
    for binding in topology.bindings() {
        let source = topology.address_by_id(binding.spec.source).unwrap();
        assert!(topology.bindings_from(source).any(|other| other == binding));
        assert!(topology.bindings_to(binding.spec.target).contains(binding));
        let spec = &binding.spec;
        assert_eq!(
            topology.edge_durability(spec.source, spec.target),
            binding.durability
        );
    }
    let mut incoming = 0;
    for queue in topology.scope(NamespaceId::DEFAULT).queues() {
        incoming += topology.bindings_to(BindingTarget::Queue(queue.id)).len();
    }
    for address in topology.scope(NamespaceId::DEFAULT).addresses() {
        incoming += topology
            .bindings_to(BindingTarget::Address(address.id))
            .len();
    }
    assert_eq!(incoming, topology.binding_count());
    assert_eq!(
        topology
            .incoming
            .values()
            .filter(|set| set.is_empty())
            .count(),
        0
    );
    for (session, target) in topology.owned.keys() {
        let owner = match *target {
            BindingTarget::Queue(id) => topology.queue_by_id(id).unwrap().spec.owner,
            BindingTarget::Address(id) => topology.address_by_id(id).unwrap().spec.owner,
        };
        assert_eq!(owner, Some(*session));
        assert!(topology.owned_by(*session).any(|own| own == *target));
    }
}
