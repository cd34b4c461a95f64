//! Planning rules for addresses.

use super::*;
use crate::refusal::{DeclaredField, ResourceKind};

#[test]
fn an_address_declared_again_must_be_equivalent() {
    let mut topology = fresh();
    let mut known = address("x", Router::Direct);
    known.alternate = Some("other".into());
    make(
        &mut topology,
        &[TopologyChange::DeclareAddress(known.clone())],
    );
    let with = |change: fn(&mut AddressSpec)| {
        let mut spec = known.clone();
        change(&mut spec);
        TopologyChange::DeclareAddress(spec)
    };
    let differs =
        |field, received, current| inequivalent(ResourceKind::Address, field, received, current);
    for (change, refusal) in [
        (
            with(|spec| spec.router = Router::Fanout),
            differs(DeclaredField::Router, "fanout", "direct"),
        ),
        (
            with(|spec| spec.durability = Durability::Volatile),
            differs(DeclaredField::Durable, "false", "true"),
        ),
        (
            with(|spec| spec.auto_delete = true),
            differs(DeclaredField::AutoDelete, "true", "false"),
        ),
        (
            with(|spec| spec.internal = true),
            differs(DeclaredField::Internal, "true", "false"),
        ),
        (
            with(|spec| spec.alternate = None),
            differs(DeclaredField::Alternate, "none", "other"),
        ),
        (
            with(|spec| spec.owner = Some(S1)),
            Refusal::Locked { name: "x".into() },
        ),
        (
            TopologyChange::DeclareAddress(address("x", Router::Partitioned)),
            Refusal::AddressTaken { name: "x".into() },
        ),
        (
            TopologyChange::SetPartitions(address("x", Router::Partitioned)),
            Refusal::AddressTaken { name: "x".into() },
        ),
    ] {
        assert_eq!(refused(&topology, change), refusal);
    }
    let other_words = with(|spec| spec.arguments = [1].into());
    assert!(
        topology
            .scope(NamespaceId::DEFAULT)
            .plan(&other_words)
            .unwrap()
            .facts
            .is_empty()
    );
}

#[test]
fn partitions_are_created_updated_and_keep_their_name() {
    let mut topology = fresh();
    let mut spec = address("t", Router::Partitioned);
    spec.durability = Durability::Volatile;
    let id = AddressId(1024);
    let set = |spec: &AddressSpec| TopologyChange::SetPartitions(spec.clone());
    let created = run(&mut topology, &set(&spec));
    assert_eq!(
        created,
        Ok(TopologyAnswer::AddressDeclared { id, created: true })
    );
    assert_eq!(
        topology
            .scope(NamespaceId::DEFAULT)
            .address("t")
            .unwrap()
            .spec
            .durability,
        Durability::Durable
    );
    make(
        &mut topology,
        &[
            TopologyChange::DeclareQueue(queue("q")),
            bind("t", to_queue("q"), "#"),
        ],
    );
    assert_eq!(
        topology
            .scope(NamespaceId::DEFAULT)
            .plan(&set(&spec))
            .unwrap()
            .facts,
        []
    );
    spec.partitions = Some(partitions(8));
    let updated = run(&mut topology, &set(&spec));
    assert_eq!(
        updated,
        Ok(TopologyAnswer::AddressDeclared { id, created: false })
    );
    assert_eq!(
        topology
            .scope(NamespaceId::DEFAULT)
            .address("t")
            .unwrap()
            .spec
            .partitions,
        Some(partitions(8))
    );
    // Bindings survive an update.
    assert_eq!(
        *reached(&topology, "t", &["tag"], &()),
        ["q".into(), "t".into()]
    );
    assert_eq!(
        refused(
            &topology,
            TopologyChange::DeclareAddress(address("t", Router::Fanout))
        ),
        Refusal::AddressTaken { name: "t".into() }
    );
    check_consistent(&topology);
}

#[test]
fn an_auto_delete_address_is_deleted_with_its_last_binding() {
    let auto = |name| {
        TopologyChange::DeclareAddress(AddressSpec {
            auto_delete: true,
            ..address(name, Router::Fanout)
        })
    };
    let mut topology = fresh();
    make(
        &mut topology,
        &[
            auto("a"),
            auto("b"),
            auto("never-bound"),
            TopologyChange::DeclareQueue(queue("q")),
            TopologyChange::DeclareQueue(queue("r")),
            bind("a", to_address("b"), "1"),
            bind("a", to_address("b"), "2"),
            bind("b", to_queue("q"), ""),
            bind("b", to_queue("r"), ""),
            delete_queue("q"),
        ],
    );
    assert!(topology.scope(NamespaceId::DEFAULT).address("b").is_some());
    // Deleting the queue removes the last binding of b, so b is deleted; this removes the last
    // binding of a.
    let plan = topology
        .scope(NamespaceId::DEFAULT)
        .plan(&delete_queue("r"))
        .unwrap();
    let kinds: Vec<bool> = plan
        .facts
        .iter()
        .map(|fact| matches!(fact, TopologyFact::AddressRemoved { .. }))
        .collect();
    assert_eq!(kinds, [false, true, true]);
    make(&mut topology, &[delete_queue("r")]);
    assert!(
        topology.scope(NamespaceId::DEFAULT).address("a").is_none()
            && topology.scope(NamespaceId::DEFAULT).address("b").is_none()
    );
    assert!(
        topology
            .scope(NamespaceId::DEFAULT)
            .address("never-bound")
            .is_some()
    );
    check_consistent(&topology);

    make(
        &mut topology,
        &[
            auto("a"),
            TopologyChange::DeclareQueue(queue("q")),
            bind("a", to_queue("q"), "1"),
            bind("a", to_queue("q"), "2"),
            unbind("a", to_queue("q"), "1"),
        ],
    );
    assert!(topology.scope(NamespaceId::DEFAULT).address("a").is_some());
    make(&mut topology, &[unbind("a", to_queue("q"), "2")]);
    assert!(topology.scope(NamespaceId::DEFAULT).address("a").is_none());

    // The same for two addresses that are bound to each other and to themselves.
    make(
        &mut topology,
        &[
            auto("a"),
            auto("b"),
            bind("a", to_address("a"), ""),
            bind("a", to_address("b"), ""),
            bind("b", to_address("a"), ""),
            delete_address("a"),
        ],
    );
    assert!(topology.scope(NamespaceId::DEFAULT).address("b").is_none());
    check_consistent(&topology);
}

#[test]
fn a_configured_name_is_reserved_until_the_configuration_names_another() {
    let mut topology = fresh();
    let topic = |name: &str| address(name, Router::Partitioned);
    let reserve =
        |names: &[&str]| TopologyChange::Reserve(names.iter().map(|n| topic(n)).collect());
    let wider = AddressSpec {
        partitions: Some(partitions(9)),
        ..topic("later")
    };
    make(
        &mut topology,
        &[
            TopologyChange::SetPartitions(wider),
            TopologyChange::DeclareAddress(address("direct", Router::Direct)),
            reserve(&["old", "both"]),
        ],
    );
    let told = |topology: &Topology| {
        let declared = topology
            .scope(NamespaceId::DEFAULT)
            .addresses()
            .filter(|a| !a.id.is_predeclared());
        let told = declared.map(|address| {
            let spec = &address.spec;
            let partitions = spec.partitions.as_ref();
            assert!(partitions.is_none_or(|partitions| partitions.system == spec.reserved));
            let count = partitions.map_or(0, |partitions| partitions.read);
            format!("{} {} {count} {}", address.id, spec.name, spec.reserved)
        });
        told.collect::<Vec<_>>()
    };
    let before = [
        "1027 both 4 true",
        "1025 direct 0 false",
        "1024 later 9 false",
        "1026 old 4 true",
    ];
    assert_eq!(told(&topology), before);
    let taken = Refusal::Reserved {
        kind: ResourceKind::Address,
        name: "old".into(),
    };
    assert_eq!(refused(&topology, delete_address("old")), taken);
    let again = topology
        .scope(NamespaceId::DEFAULT)
        .plan(&reserve(&["both", "old"]))
        .unwrap();
    assert_eq!(again.facts, []);

    make(&mut topology, &[reserve(&["both", "later", "direct"])]);
    let after = [
        "1027 both 4 true",
        "1025 direct 0 false",
        "1024 later 9 true",
        "1026 old 4 false",
    ];
    assert_eq!(told(&topology), after);
    let mut bytes = Vec::new();
    topology.encode_checkpoint(&mut bytes);
    let limits = TopologyLimits::default();
    let restored = Topology::decode_checkpoint(&bytes, &reserved(), implicit_binding, limits);
    assert_eq!(told(&restored.unwrap()), after);
    assert_eq!(told(&topology.durable()), after);
    make(&mut topology, &[delete_address("old")]);
}

/// The queue has no name, so that lists do not contain it and clients cannot use it.
#[test]
fn a_history_has_a_queue_of_its_own() {
    let mut topology = fresh();
    let history = HistorySpec {
        messages_max: 3,
        skip_property: "skip".into(),
    };
    let spec = AddressSpec {
        history: Some(history),
        ..address("recent", Router::RecentHistory)
    };
    make(&mut topology, &[TopologyChange::DeclareAddress(spec)]);
    let id = topology
        .scope(NamespaceId::DEFAULT)
        .address("recent")
        .unwrap()
        .spec
        .history_queue;
    let queue = topology.queue_by_id(id.unwrap()).unwrap();
    assert_eq!(queue.spec.options.messages_max, Some(3));
    assert_eq!(
        (
            topology.scope(NamespaceId::DEFAULT).queues().count(),
            topology.queue_count()
        ),
        (0, 1)
    );
    assert!(topology.scope(NamespaceId::DEFAULT).queue("").is_none());
    let mut route = Route::default();
    let recent = topology
        .scope(NamespaceId::DEFAULT)
        .address("recent")
        .unwrap();
    topology.route(recent, &["k"], &(), &mut route);
    assert!(route.is_empty());
    assert_eq!(Some(route.histories[0]), id);
    make(&mut topology, &[delete_address("recent")]);
    assert_eq!(topology.queue_count(), 0);
    let nameless = QueueSpec::new("", Durability::Durable);
    let declared = topology
        .scope(NamespaceId::DEFAULT)
        .plan(&TopologyChange::DeclareQueue(nameless));
    assert!(declared.is_err());
}
