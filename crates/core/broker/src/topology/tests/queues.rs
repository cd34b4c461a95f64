//! Planning rules for queues.

use super::*;
use crate::refusal::{DeclaredField, ResourceKind};

#[test]
fn a_queue_declared_again_must_be_equivalent() {
    let mut topology = fresh();
    make(&mut topology, &[TopologyChange::DeclareQueue(queue("x"))]);
    let with = |change: fn(&mut QueueSpec)| {
        let mut spec = queue("x");
        change(&mut spec);
        TopologyChange::DeclareQueue(spec)
    };
    let differs =
        |field, received, current| inequivalent(ResourceKind::Queue, field, received, current);
    let other = || Refusal::ArgumentsDiffer {
        kind: ResourceKind::Queue,
        name: "x".into(),
    };
    for (change, refusal) in [
        (
            with(|spec| spec.durability = Durability::Volatile),
            differs(DeclaredField::Durable, "false", "true"),
        ),
        (
            with(|spec| spec.auto_delete = true),
            differs(DeclaredField::AutoDelete, "true", "false"),
        ),
        (with(|spec| spec.options.idle_ms = Some(1)), other()),
        (with(|spec| spec.arguments = [1].into()), other()),
        (
            with(|spec| spec.owner = Some(S1)),
            Refusal::Locked { name: "x".into() },
        ),
    ] {
        assert_eq!(refused(&topology, change), refusal);
    }
    let id = QueueId(1);
    let same = TopologyAnswer::QueueDeclared { id, created: false };
    assert_eq!(run(&mut topology, &with(|_| {})), Ok(same));
    // Implicit use of a queue is not a declaration, so nothing is compared.
    let implicit = with(|spec| {
        spec.implicit = true;
        spec.auto_delete = true;
    });
    assert_eq!(run(&mut topology, &implicit), Ok(same));
    assert!(
        !topology
            .scope(NamespaceId::DEFAULT)
            .queue("x")
            .unwrap()
            .spec
            .auto_delete
    );
}

#[test]
fn the_first_declaration_adopts_an_implicit_queue() {
    let mut topology = fresh();
    let implicit = QueueSpec {
        implicit: true,
        ..queue("x")
    };
    make(
        &mut topology,
        &[TopologyChange::DeclareQueue(implicit.clone())],
    );
    let asked = QueueSpec {
        durability: Durability::Volatile,
        auto_delete: true,
        arguments: [7].into(),
        ..queue("x")
    };
    let plan = topology
        .scope(NamespaceId::DEFAULT)
        .plan(&TopologyChange::DeclareQueue(asked.clone()))
        .unwrap();
    let granted = QueueSpec {
        durability: Durability::Durable,
        ..asked
    };
    let id = QueueId(1);
    assert_eq!(
        plan.facts,
        [TopologyFact::QueueSet {
            id,
            spec: granted.clone()
        }]
    );
    assert_eq!(
        plan.answer,
        TopologyAnswer::QueueDeclared { id, created: false }
    );
    topology.apply(&plan.facts[0]);
    assert_eq!(
        topology
            .scope(NamespaceId::DEFAULT)
            .queue("x")
            .unwrap()
            .spec,
        granted
    );
    assert_eq!(
        refused(&topology, TopologyChange::DeclareQueue(queue("x"))),
        inequivalent(
            ResourceKind::Queue,
            DeclaredField::AutoDelete,
            "false",
            "true"
        )
    );
    let mut topology = fresh();
    make(&mut topology, &[TopologyChange::DeclareQueue(implicit)]);
    let exclusive = QueueSpec {
        owner: Some(S1),
        ..queue("x")
    };
    assert_eq!(
        refused(&topology, TopologyChange::DeclareQueue(exclusive)),
        Refusal::Locked { name: "x".into() }
    );
}

#[test]
fn an_exclusive_queue_is_volatile_and_owned_by_its_session() {
    let mut topology = fresh();
    let mine = QueueSpec {
        owner: Some(S1),
        ..queue("x")
    };
    make(&mut topology, &[TopologyChange::DeclareQueue(mine.clone())]);
    let id = topology.scope(NamespaceId::DEFAULT).queue("x").unwrap().id;
    assert_eq!(id.durability(), Durability::Volatile);
    // Redeclaring it as durable is accepted.
    let again = run(&mut topology, &TopologyChange::DeclareQueue(mine));
    assert_eq!(
        again,
        Ok(TopologyAnswer::QueueDeclared { id, created: false })
    );
    for owner in [None, Some(S2)] {
        let change = TopologyChange::DeclareQueue(QueueSpec {
            owner,
            ..queue("x")
        });
        assert_eq!(
            refused(&topology, change),
            Refusal::Locked { name: "x".into() }
        );
    }
    let used = QueueSpec {
        implicit: true,
        ..queue("x")
    };
    let used = run(&mut topology, &TopologyChange::DeclareQueue(used));
    assert_eq!(
        used,
        Ok(TopologyAnswer::QueueDeclared { id, created: false })
    );
}

#[test]
fn a_queue_may_get_an_implicit_binding() {
    for implicit in [false, true] {
        let mut topology = fresh();
        let spec = QueueSpec {
            implicit,
            ..queue("born.a.*")
        };
        let plan = topology
            .scope(NamespaceId::DEFAULT)
            .plan(&TopologyChange::DeclareQueue(spec))
            .unwrap();
        assert_eq!(plan.facts.len(), 2);
        plan.facts.iter().for_each(|fact| topology.apply(fact));
        assert_eq!(
            *reached(&topology, "topics", &["a.b"], &()),
            ["born.a.*".into()]
        );
        assert_eq!(
            topology.bindings().next().unwrap().durability,
            Durability::Durable
        );
        check_consistent(&topology);
    }
    let mut unbound = Topology::new(
        &reserved()[..1],
        implicit_binding,
        TopologyLimits::default(),
    );
    make(
        &mut unbound,
        &[TopologyChange::DeclareQueue(queue("born.a"))],
    );
    assert_eq!((unbound.queue_count(), unbound.binding_count()), (1, 0));
}
