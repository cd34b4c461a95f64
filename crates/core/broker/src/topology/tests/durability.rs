//! Which objects a single node and a member of a cluster log.

use super::*;
use crate::id::Durability::{Durable, Volatile};

fn replicated() -> Topology {
    let mut topology = fresh();
    topology.set_replicated();
    topology
}

#[test]
fn a_cluster_logs_all_shared_objects_and_shows_them_as_declared() {
    for (declared, auto_delete, owner, single, cluster) in [
        (Durable, false, None, Durable, Durable),
        (Durable, true, None, Durable, Durable),
        (Durable, false, Some(S1), Volatile, Volatile),
        (Volatile, false, None, Volatile, Durable),
        (Volatile, true, None, Volatile, Volatile),
        (Volatile, false, Some(S1), Volatile, Volatile),
    ] {
        let changes = [
            TopologyChange::DeclareQueue(QueueSpec {
                auto_delete,
                owner,
                ..QueueSpec::new("x", declared)
            }),
            TopologyChange::DeclareAddress(AddressSpec {
                auto_delete,
                owner,
                ..AddressSpec::new("x", Router::Fanout, declared)
            }),
            bind("x", to_queue("x"), ""),
        ];
        for (mut topology, stored) in [(fresh(), single), (replicated(), cluster)] {
            make(&mut topology, &changes);
            let scope = topology.scope(NamespaceId::DEFAULT);
            let (queue, address) = (scope.queue("x").unwrap(), scope.address("x").unwrap());
            let is_shared = topology.is_replicated() && owner.is_none();
            let binding = topology.bindings().next().unwrap();
            assert_eq!(
                [
                    queue.id.durability(),
                    address.spec.durability,
                    binding.durability
                ],
                [stored, if is_shared { Durable } else { stored }, stored]
            );
            let shown = [
                queue.spec.is_declared_durable(),
                address.spec.is_declared_durable(),
                topology.is_declared_durable(binding),
            ];
            assert_eq!(shown, [single == Durable; 3]);
            // The restored topology is that of a single node, like a cluster's backup.
            let mut later = restored(&topology);
            assert_eq!(later.binding_count(), usize::from(stored == Durable));
            make(&mut later, &changes);
            make(&mut topology, &changes);
        }
    }
}

#[test]
fn a_logged_object_is_compared_as_declared() {
    let mut topology = replicated();
    let queue = |durability| TopologyChange::DeclareQueue(QueueSpec::new("x", durability));
    let address = |durability| {
        TopologyChange::DeclareAddress(AddressSpec::new("x", Router::Fanout, durability))
    };
    make(&mut topology, &[queue(Volatile), address(Volatile)]);
    for (kind, change) in [
        (ResourceKind::Queue, queue(Durable)),
        (ResourceKind::Address, address(Durable)),
    ] {
        let expected = inequivalent(kind, DeclaredField::Durable, "true", "false");
        assert_eq!(refused(&topology.durable(), change), expected);
    }
    assert!(topology.durable().is_replicated());
}

#[test]
fn a_volatile_implicit_queue_does_not_pass_for_a_logged_one() {
    let mut topology = replicated();
    let implicit = QueueSpec {
        implicit: true,
        auto_delete: true,
        ..QueueSpec::new("x", Volatile)
    };
    make(&mut topology, &[TopologyChange::DeclareQueue(implicit)]);
    for durability in [Durable, Volatile] {
        let change = TopologyChange::DeclareQueue(QueueSpec::new("x", durability));
        assert!(matches!(
            refused(&topology, change),
            Refusal::Inequivalent { .. }
        ));
    }
}
