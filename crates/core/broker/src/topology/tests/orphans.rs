//! The bindings of removed objects cannot be seen, whether they are swept or not.

use super::*;

const ROUTERS: [Router; 5] = [
    Router::Direct,
    Router::Pattern,
    Router::Fanout,
    Router::ModulusHash,
    Router::ConsistentHash,
];

/// What can be seen of the bindings.
fn seen(topology: &Topology) -> String {
    let scope = topology.scope(NamespaceId::DEFAULT);
    let mut checkpoint = Vec::new();
    topology.encode_checkpoint(&mut checkpoint);
    let of_address = |address: &Arc<Address>| {
        let visits = topology.explain(address, &["3"], &());
        let explained: Vec<usize> = visits.iter().map(|visit| visit.matching.len()).collect();
        (
            reached(topology, &address.spec.name, &["3"], &()),
            (explained, topology.can_route(address, None)),
            (
                topology.is_bound(address),
                topology.binding_count_from(address),
            ),
        )
    };
    let addresses: Vec<_> = scope.addresses().map(of_address).collect();
    format!("{} {addresses:?} {checkpoint:?}", topology.binding_count())
}

#[test]
fn a_topology_with_orphans_equals_a_swept_one() {
    let mut rng = Rng::mmix(11);
    let (mut lazy, mut swept, mut with_orphans) = (fresh(), fresh(), 0);
    for _ in 0..200 {
        let (number, other) = (rng.index(ROUTERS.len()), rng.index(3));
        let (source, target) = (format!("x{number}"), format!("q{other}"));
        let declared = AddressSpec {
            auto_delete: rng.index(2) == 0,
            alternate: Some("x2".into()),
            ..address(&source, ROUTERS[number])
        };
        let mut changes = vec![
            TopologyChange::DeclareAddress(declared),
            TopologyChange::DeclareQueue(queue(&target)),
        ];
        let to = [to_queue(&target), to_address(&format!("x{other}"))][rng.index(4) / 3].clone();
        let keys = 1..[3, 25][rng.index(2)];
        changes.extend(keys.map(|key| bind(&source, to.clone(), &key.to_string())));
        changes.push(match rng.index(4) {
            0 => delete_queue(&format!("q{}", rng.index(3))),
            1 => delete_address(&format!("x{}", rng.index(ROUTERS.len()))),
            _ => unbind(&source, to, "1"),
        });
        for change in &changes {
            assert_eq!(run(&mut lazy, change), run(&mut swept, change));
            swept.sweep(usize::MAX);
        }
        lazy.sweep(rng.index(25));
        with_orphans += usize::from(lazy.has_orphans());
        assert_eq!(seen(&lazy), seen(&swept));
        check_consistent(&lazy);
    }
    assert!(with_orphans > 30, "{with_orphans}");
    lazy.sweep(usize::MAX);
    assert!(!lazy.has_orphans());
    assert_eq!(lazy.bindings.size(), lazy.binding_count());
}

#[test]
fn deleting_an_object_with_many_bindings_unlinks_none_at_once() {
    let mut bound = fresh();
    let declared = TopologyChange::DeclareAddress(address("x", Router::Pattern));
    make(
        &mut bound,
        &[declared, TopologyChange::DeclareQueue(queue("q"))],
    );
    for key in 0..500 {
        make(&mut bound, &[bind("x", to_queue("q"), &format!("k.{key}"))]);
    }
    for deletion in [delete_queue("q"), delete_address("x")] {
        let mut topology = bound.clone();
        make(&mut topology, &[deletion]);
        assert_eq!(
            (topology.binding_count(), topology.bindings.size()),
            (0, 500)
        );
        topology.sweep(499);
        assert!(topology.has_orphans() && topology.bindings.size() == 1);
        topology.sweep(1);
        assert!(!topology.has_orphans() && topology.incoming.is_empty());
    }
}
