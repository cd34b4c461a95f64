//! General planning rules: names, ids, limits, and removals with their consequences.

use super::*;
use crate::refusal::ResourceKind;

#[test]
fn reserved_addresses_are_known_and_stay() {
    let mut topology = fresh();
    assert_eq!(
        topology.scope(NamespaceId::DEFAULT).address("").unwrap().id,
        AddressId(1)
    );
    assert_eq!(
        topology
            .scope(NamespaceId::DEFAULT)
            .address("topics")
            .unwrap()
            .id,
        AddressId(2)
    );
    let named = |name: &str| Refusal::Reserved {
        kind: ResourceKind::Address,
        name: name.into(),
    };
    make(&mut topology, &[TopologyChange::DeclareQueue(queue("q"))]);
    for (change, name) in [
        (delete_address("topics"), "topics"),
        (delete_address(""), ""),
        (
            TopologyChange::DeclareAddress(address("", Router::Direct)),
            "",
        ),
        (bind("", to_queue("q"), "q"), ""),
        (unbind("", to_queue("q"), "q"), ""),
        (bind("topics", to_address(""), "q"), ""),
    ] {
        assert_eq!(refused(&topology, change), named(name));
    }
    let again = TopologyChange::DeclareAddress(address("topics", Router::Pattern));
    let id = AddressId(2);
    assert_eq!(
        run(&mut topology, &again),
        Ok(TopologyAnswer::AddressDeclared { id, created: false })
    );
}

#[test]
fn ids_are_never_reused() {
    let mut topology = fresh();
    let declare = TopologyChange::DeclareQueue(queue("q"));
    let first = run(&mut topology, &declare).unwrap();
    make(&mut topology, &[delete_queue("q")]);
    let second = run(&mut topology, &declare).unwrap();
    assert_eq!(
        first,
        TopologyAnswer::QueueDeclared {
            id: QueueId(1),
            created: true
        }
    );
    assert_eq!(
        second,
        TopologyAnswer::QueueDeclared {
            id: QueueId(2),
            created: true
        }
    );
    let declare = TopologyChange::DeclareAddress(address("x", Router::Fanout));
    let created = |id| {
        Ok(TopologyAnswer::AddressDeclared {
            id: AddressId(id),
            created: true,
        })
    };
    assert_eq!(run(&mut topology, &declare), created(1024));
    make(&mut topology, &[delete_address("x")]);
    assert_eq!(run(&mut topology, &declare), created(1025));
}

#[test]
fn deleting_an_object_deletes_its_bindings() {
    let mut topology = fresh();
    make(
        &mut topology,
        &[
            TopologyChange::DeclareAddress(address("a", Router::Direct)),
            TopologyChange::DeclareAddress(address("b", Router::Pattern)),
            TopologyChange::DeclareQueue(queue("q")),
            bind("a", to_queue("q"), "k"),
            bind("a", to_address("b"), "k"),
            bind("b", to_queue("q"), "#"),
            bind("topics", to_address("a"), "#"),
        ],
    );
    let unused = TopologyChange::DeleteAddress {
        name: "a".into(),
        condition: UnusedCondition::Required,
    };
    assert_eq!(
        refused(&topology, unused),
        Refusal::InUse {
            kind: ResourceKind::Address,
            name: "a".into()
        }
    );
    let before = topology.clone();
    let deleted = |existed| Ok(TopologyAnswer::Deleted { existed });
    assert_eq!(run(&mut topology, &delete_address("a")), deleted(true));
    assert_eq!(topology.binding_count(), 1);
    check_consistent(&topology);
    assert_eq!(run(&mut topology, &delete_queue("q")), deleted(true));
    assert_eq!(topology.binding_count(), 0);
    check_consistent(&topology);
    assert_eq!(run(&mut topology, &delete_address("a")), deleted(false));
    assert_eq!(run(&mut topology, &delete_queue("q")), deleted(false));
    let unused = TopologyChange::DeleteAddress {
        name: "b".into(),
        condition: UnusedCondition::Required,
    };
    assert_eq!(run(&mut topology, &unused), deleted(true));
    // The snapshot is unchanged.
    assert_eq!(before.binding_count(), 4);
    assert_eq!(*reached(&before, "topics", &["k"], &()), ["q".into()]);
    check_consistent(&before);
}

#[test]
fn ending_a_session_deletes_its_objects() {
    let mut topology = fresh();
    let owned = |name, owner| {
        TopologyChange::DeclareQueue(QueueSpec {
            owner: Some(owner),
            ..queue(name)
        })
    };
    let temporary = AddressSpec {
        owner: Some(S1),
        auto_delete: true,
        ..address("t", Router::Fanout)
    };
    make(
        &mut topology,
        &[
            owned("q1", S1),
            owned("q2", S1),
            owned("q3", S2),
            TopologyChange::DeclareAddress(temporary),
            bind("t", to_queue("q1"), ""),
            bind("topics", to_queue("q2"), "#"),
        ],
    );
    assert_eq!(
        topology
            .scope(NamespaceId::DEFAULT)
            .address("t")
            .unwrap()
            .spec
            .durability,
        Durability::Volatile
    );
    let plan = topology
        .scope(NamespaceId::DEFAULT)
        .plan(&end_session(S1))
        .unwrap();
    assert!(
        plan.facts
            .iter()
            .all(|fact| fact.durability() == Durability::Volatile)
    );
    assert_eq!(plan.facts.len(), 3);
    assert_eq!(
        run(&mut topology, &end_session(S1)),
        Ok(TopologyAnswer::Ended)
    );
    let left: Vec<_> = topology
        .scope(NamespaceId::DEFAULT)
        .queues()
        .map(|queue| &*queue.spec.name)
        .collect();
    assert_eq!(left, ["q3"]);
    assert_eq!((topology.address_count(), topology.binding_count()), (2, 0));
    assert_eq!(
        topology
            .scope(NamespaceId::DEFAULT)
            .plan(&end_session(S1))
            .unwrap()
            .facts,
        []
    );
    check_consistent(&topology);
}

#[test]
fn groups_and_users_are_set_and_deleted() {
    let mut topology = fresh();
    let group = |config: &[u8]| TopologyChange::SetGroup(ConsumerGroupSpec::new("g", config));
    let set = |created| {
        Ok(TopologyAnswer::GroupSet {
            id: ConsumerGroupId(1),
            created,
        })
    };
    assert_eq!(run(&mut topology, &group(b"1")), set(true));
    assert_eq!(
        topology
            .scope(NamespaceId::DEFAULT)
            .plan(&group(b"1"))
            .unwrap()
            .facts,
        []
    );
    assert_eq!(run(&mut topology, &group(b"2")), set(false));
    assert_eq!(
        &*topology
            .scope(NamespaceId::DEFAULT)
            .group("g")
            .unwrap()
            .spec
            .config,
        b"2"
    );
    let delete = TopologyChange::DeleteGroup { name: "g".into() };
    for existed in [true, false] {
        assert_eq!(
            run(&mut topology, &delete),
            Ok(TopologyAnswer::Deleted { existed })
        );
    }
    let user = |hash: &str| {
        TopologyChange::SetUser(UserSpec {
            tags: vec!["t".into()],
            loopback_only: true,
            ..UserSpec::configured("u", hash)
        })
    };
    let set = |created| Ok(TopologyAnswer::UserSet { created });
    assert_eq!(run(&mut topology, &user("a")), set(true));
    assert_eq!(
        topology
            .scope(NamespaceId::DEFAULT)
            .plan(&user("a"))
            .unwrap()
            .facts,
        []
    );
    assert_eq!(run(&mut topology, &user("b")), set(false));
    assert_eq!(&*topology.user("u").unwrap().password_hash, "b");
    for version in [6, 7] {
        topology.set_machine_version(version);
        assert_eq!(run(&mut topology, &user("pbkdf2$a")).is_ok(), version == 7);
    }
    let delete = TopologyChange::DeleteUser { name: "u".into() };
    for existed in [true, false] {
        assert_eq!(
            run(&mut topology, &delete),
            Ok(TopologyAnswer::Deleted { existed })
        );
    }
}

#[test]
fn parameters_are_replaced_and_deleted() {
    let mut topology = fresh();
    let set = |value: &str| TopologyChange::SetParameter {
        name: "p".into(),
        value: value.into(),
    };
    for (value, created) in [("1", true), ("1", false), ("2", false)] {
        let answer = TopologyAnswer::ParameterSet { created };
        assert_eq!(run(&mut topology, &set(value)), Ok(answer));
        assert_eq!(topology.parameter("p").map(|found| &**found), Some(value));
    }
    assert_eq!(topology.durable().parameters().count(), 1);
    let delete = TopologyChange::DeleteParameter { name: "p".into() };
    for existed in [true, false] {
        let answer = TopologyAnswer::Deleted { existed };
        assert_eq!(run(&mut topology, &delete), Ok(answer));
    }
    assert_eq!(topology.durable().parameters().count(), 0);
}

#[test]
fn shared_settings_are_stored_and_are_no_parameter() {
    let encoded = |topology: &Topology| {
        let (mut checkpoint, mut canonical) = (Vec::new(), Vec::new());
        topology.encode_checkpoint(&mut checkpoint);
        topology.encode_canonical(&mut canonical);
        (checkpoint, canonical)
    };
    let set = |text: &str| [TopologyChange::SetSharedSettings(text.into())];
    let mut topology = fresh();
    let (before, version) = (encoded(&topology), topology.version());
    make(&mut topology, &set(""));
    assert_eq!(topology.version(), version, "a single node logs nothing");
    make(&mut topology, &set("s"));
    assert_eq!(topology.durable().shared_settings(), Some(&"s".into()));
    assert_eq!(topology.parameters().count(), 0);
    let after = encoded(&topology);
    assert!(after.0 != before.0 && after.1 != before.1);
    make(&mut topology, &set(""));
    assert_eq!(encoded(&topology), before);
}

#[test]
fn a_topology_remembers_that_it_had_users() {
    let mut topology = fresh();
    assert!(!topology.durable().has_had_users());
    let user = TopologyChange::SetUser(UserSpec::configured("u", ""));
    make(&mut topology, &[user]);
    assert!(topology.durable().has_had_users());
    let delete = TopologyChange::DeleteUser { name: "u".into() };
    make(&mut topology, &[delete]);
    assert!(topology.durable().has_had_users());
    assert_eq!(topology.durable().user_count(), 0);
}

#[test]
fn new_objects_need_a_name() {
    let topology = fresh();
    for change in [
        TopologyChange::SetNamespace(NamespaceSpec::new("")),
        TopologyChange::SetUser(UserSpec::configured("", "")),
        TopologyChange::SetPolicy(PolicySpec::new("", PolicyLayer::User, "^a")),
        TopologyChange::SetGroup(ConsumerGroupSpec::new("", [])),
        TopologyChange::SetParameter {
            name: "".into(),
            value: "1".into(),
        },
    ] {
        assert_eq!(refused(&topology, change), Refusal::NameMissing);
    }
}

#[test]
fn exceeded_limits_are_refused() {
    let limits = TopologyLimits {
        addresses: 3,
        queues: 1,
        bindings: 1,
        groups: 1,
        users: 1,
        namespaces: 1,
        policies: 1,
        policy_name_bytes: 255,
        permissions: 1,
        parameters: 1,
        recall_marks: 1,
        jobs: 1,
        retained: 1,
        name_bytes: 4,
    };
    let mut topology = Topology::new(
        &[address("a", Router::Fanout), address("b", Router::Fanout)],
        implicit_binding,
        limits,
    );
    let over = |limit, max| Refusal::LimitReached { limit, max };
    let group = |name: &str| TopologyChange::SetGroup(ConsumerGroupSpec::new(name, []));
    let policy =
        |name: &str| TopologyChange::SetPolicy(PolicySpec::new(name, PolicyLayer::User, "^a"));
    let user = |name: &str| TopologyChange::SetUser(UserSpec::configured(name, ""));
    let parameter = |name: &str| TopologyChange::SetParameter {
        name: name.into(),
        value: "1".into(),
    };
    make(
        &mut topology,
        &[
            TopologyChange::DeclareAddress(address("c", Router::Fanout)),
            TopologyChange::DeclareQueue(queue("q")),
            bind("a", to_queue("q"), "k"),
            group("g"),
            user("u"),
            policy("p"),
            parameter("m"),
        ],
    );
    for (change, refusal) in [
        (
            TopologyChange::DeclareAddress(address("d", Router::Fanout)),
            over("exchanges and topics", 3),
        ),
        (TopologyChange::DeclareQueue(queue("r")), over("queues", 1)),
        (bind("a", to_queue("q"), "l"), over("bindings", 1)),
        (group("h"), over("groups", 1)),
        (user("v"), over("users", 1)),
        (policy("r"), over("policies", 1)),
        (parameter("n"), over("parameters", 1)),
        (
            TopologyChange::DeclareQueue(queue("abcde")),
            Refusal::NameTooLong { bytes_max: 4 },
        ),
        (
            bind("a", to_queue("q"), "abcde"),
            Refusal::NameTooLong { bytes_max: 4 },
        ),
    ] {
        assert_eq!(refused(&topology, change), refusal);
    }
    // Existing objects can be redeclared.
    make(
        &mut topology,
        &[
            TopologyChange::DeclareQueue(queue("q")),
            group("g"),
            user("u"),
        ],
    );
}
