//! Namespaces: what belongs to them, and how they are deleted.

use super::*;
use crate::bytes::Undecodable;

const DECLARED: usize = 5;

fn create(topology: &mut Topology, name: &str) -> NamespaceId {
    let change = TopologyChange::SetNamespace(NamespaceSpec::new(name));
    match run(topology, &change) {
        Ok(TopologyAnswer::NamespaceSet { id, created: true }) => id,
        other => panic!("{other:?}"),
    }
}

fn run_in(
    topology: &mut Topology,
    namespace: NamespaceId,
    change: &TopologyChange,
) -> Result<TopologyAnswer, Refusal> {
    let plan = topology.scope(namespace).plan(change)?;
    plan.facts.iter().for_each(|fact| topology.apply(fact));
    Ok(plan.answer)
}

/// A deleted namespace with some queues, an address with a binding, and a group.
fn closed() -> (Topology, NamespaceId) {
    let mut topology = fresh();
    let id = create(&mut topology, "v");
    for number in 0..DECLARED {
        let change = TopologyChange::DeclareQueue(queue(&format!("born.{number}")));
        run_in(&mut topology, id, &change).unwrap();
    }
    for change in [
        TopologyChange::DeclareAddress(address("a", Router::Fanout)),
        bind("a", to_queue("born.0"), ""),
        TopologyChange::SetGroup(ConsumerGroupSpec::new("g", [])),
    ] {
        run_in(&mut topology, id, &change).unwrap();
    }
    run(&mut topology, &TopologyChange::DeclareQueue(queue("stays"))).unwrap();
    let name = "v".into();
    run(&mut topology, &TopologyChange::DeleteNamespace { name }).unwrap();
    (topology, id)
}

#[test]
fn names_and_predeclared_addresses_belong_to_one_namespace() {
    let mut topology = fresh();
    let id = create(&mut topology, "v");
    for namespace in [NamespaceId::DEFAULT, id] {
        let change = TopologyChange::DeclareQueue(queue("born.x"));
        run_in(&mut topology, namespace, &change).unwrap();
        let scope = topology.scope(namespace);
        let topics = scope.address("topics").unwrap();
        assert!(topics.id.is_predeclared() && topics.spec.reserved);
        // The implicit binding is in the same namespace, and so is the default address.
        for (address, key) in [("topics", "x"), ("", "born.x")] {
            let mut route = Route::default();
            topology.route(scope.address(address).unwrap(), &[key], &(), &mut route);
            assert_eq!(route.queues, [scope.queue("born.x").unwrap().id]);
        }
    }
    assert_eq!((topology.queue_count(), topology.address_count()), (2, 4));
    assert!(topology.scope(NamespaceId(7)).address("").is_none());
}

#[test]
fn a_closed_namespace_is_empty_for_clients_and_is_removed_in_slices() {
    let (mut topology, id) = closed();
    assert!(topology.namespace("v").is_none() && topology.scope(id).queue("born.0").is_none());
    let declared = run_in(
        &mut topology,
        id,
        &TopologyChange::DeclareQueue(queue("late")),
    );
    let (kind, name) = (ResourceKind::Namespace, "v".into());
    assert_eq!(declared, Err(Refusal::NotFound { kind, name }));
    // The name is free for another namespace.
    let next = create(&mut topology, "v");
    assert!(next != id && topology.scope(next).queue("born.0").is_none());
    let mut slices = 0;
    while topology.namespace_by_id(id).is_some() {
        // A restart in between changes nothing.
        topology = restored(&topology);
        assert_eq!(topology.closed_namespaces().collect::<Vec<_>>(), [id]);
        let before = topology.queue_count() + topology.address_count() + topology.group_count();
        let change = TopologyChange::EmptyNamespace { id, at_most: 2 };
        run(&mut topology, &change).unwrap();
        let after = topology.queue_count() + topology.address_count() + topology.group_count();
        let predeclared = reserved().len();
        assert!(before - after <= 2 + predeclared, "{before} to {after}");
        slices += 1;
    }
    assert_eq!(slices, (DECLARED + 2).div_ceil(2));
    assert_eq!((topology.queue_count(), topology.binding_count()), (1, 0));
    assert_eq!(topology.address_count(), 2 * reserved().len());
}

#[test]
fn ids_of_removed_namespaces_are_not_reused() {
    let (mut topology, id) = closed();
    let at_most = usize::MAX;
    run(
        &mut topology,
        &TopologyChange::EmptyNamespace { id, at_most },
    )
    .unwrap();
    assert!(topology.namespace_by_id(id).is_none());
    assert!(create(&mut restored(&topology), "w") > id);
}

#[test]
fn deletion_and_limits_are_refused_by_name() {
    let mut topology = fresh();
    let kind = ResourceKind::Namespace;
    let delete = |name: &str| TopologyChange::DeleteNamespace { name: name.into() };
    let name = "/".into();
    assert_eq!(
        refused(&topology, delete("/")),
        Refusal::Reserved { kind, name }
    );
    let spec = NamespaceSpec {
        protected: true,
        queues_max: Some(1),
        ..NamespaceSpec::new("v")
    };
    make(&mut topology, &[TopologyChange::SetNamespace(spec)]);
    let name = "v".into();
    assert_eq!(
        refused(&topology, delete("v")),
        Refusal::Protected { kind, name }
    );
    let id = topology.namespace("v").unwrap().id;
    for (name, result) in [
        ("q", Ok(())),
        ("q", Ok(())),
        (
            "r",
            Err(Refusal::NamespaceFull {
                name: "r".into(),
                max: 1,
            }),
        ),
    ] {
        let declared = run_in(
            &mut topology,
            id,
            &TopologyChange::DeclareQueue(queue(name)),
        );
        assert_eq!(declared.map(drop), result);
    }
}

#[test]
fn facts_that_no_node_can_have_written_are_rejected() {
    let (topology, id) = closed();
    let spec = QueueSpec {
        namespace: NamespaceId(9),
        ..queue("q")
    };
    for fact in [
        TopologyFact::QueueSet {
            id: QueueId(99),
            spec,
        },
        TopologyFact::NamespaceRemoved { id },
        TopologyFact::NamespaceClosed {
            id: NamespaceId::DEFAULT,
        },
    ] {
        let mut topology = topology.clone();
        assert_eq!(topology.apply_read(&fact), Err(Undecodable("namespace")));
    }
}

#[test]
fn a_namespace_keeps_its_name_while_an_earlier_one_of_that_name_is_emptied() {
    let (mut topology, _) = closed();
    let id = create(&mut topology, "v");
    for topology in [restored(&topology), topology.durable()] {
        assert_eq!(topology.namespace("v").map(|found| found.id), Some(id));
    }
}
