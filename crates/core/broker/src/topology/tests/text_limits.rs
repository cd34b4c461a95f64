//! New texts have limits; stored ones stay.

use super::*;

/// A change of each kind with a text of this length, and the limit of that text.
fn changes(bytes: usize) -> Vec<(TopologyChange, usize)> {
    let text: Arc<str> = "x".repeat(bytes).into();
    let (name, arguments): (_, Arc<[u8]>) = (Some(text.clone()), text.as_bytes().into());
    let policy = |set: &dyn Fn(&mut PolicySpec)| {
        let mut spec = PolicySpec::new("p", PolicyLayer::User, "^q");
        set(&mut spec);
        TopologyChange::SetPolicy(spec)
    };
    let user = |set: &dyn Fn(&mut UserSpec)| {
        let mut spec = UserSpec::created("u");
        set(&mut spec);
        TopologyChange::SetUser(spec)
    };
    let namespace = |set: &dyn Fn(&mut NamespaceSpec)| {
        let mut spec = NamespaceSpec::new("n");
        set(&mut spec);
        TopologyChange::SetNamespace(spec)
    };
    let declare = |set: &dyn Fn(&mut QueueSpec)| {
        let mut spec = queue("q");
        set(&mut spec);
        TopologyChange::DeclareQueue(spec)
    };
    let declare_address = |set: &dyn Fn(&mut AddressSpec)| {
        let mut spec = address("x", Router::Direct);
        set(&mut spec);
        TopologyChange::DeclareAddress(spec)
    };
    let dead_letter = |address: &Arc<str>, key| DeadLetter {
        address: address.clone(),
        key,
        persistent_only: false,
        create_queue: false,
    };
    let binding = TopologyChange::Bind {
        source: "topics".into(),
        target: to_address("topics"),
        key: "k".into(),
        filter: None,
        arguments: arguments.clone(),
    };
    let group = ConsumerGroupSpec::new("g", arguments.clone());
    vec![
        (
            policy(&|spec| spec.options.dead_letter_address = name.clone()),
            255,
        ),
        (
            policy(&|spec| spec.options.dead_letter_key = name.clone()),
            255,
        ),
        (policy(&|spec| spec.options.alternate = name.clone()), 255),
        (
            policy(&|spec| spec.arguments = arguments.clone()),
            128 << 10,
        ),
        (user(&|spec| spec.password_hash = text.clone()), 1024),
        (
            user(&|spec| spec.signing_secret = Some(SigningSecret::new(&text))),
            1024,
        ),
        (user(&|spec| spec.tags = vec![text.clone()]), 4095),
        (namespace(&|spec| spec.tags = vec![text.clone()]), 4095),
        (namespace(&|spec| spec.description = text.clone()), 4096),
        (
            declare(&|spec| spec.arguments = arguments.clone()),
            128 << 10,
        ),
        (
            declare(&|spec| spec.options.dead_letter = Some(dead_letter(&text, None))),
            255,
        ),
        (
            declare(&|spec| spec.options.dead_letter = Some(dead_letter(&"".into(), name.clone()))),
            255,
        ),
        (declare_address(&|spec| spec.alternate = name.clone()), 255),
        (
            declare_address(&|spec| spec.arguments = arguments.clone()),
            128 << 10,
        ),
        (binding, 128 << 10),
        (TopologyChange::SetGroup(group), 128 << 10),
    ]
}

/// The fact that a version without the limits has logged for a change.
fn unchecked_fact(topology: &Topology, change: TopologyChange) -> TopologyFact {
    match change {
        TopologyChange::SetPolicy(spec) => TopologyFact::PolicySet(spec),
        TopologyChange::SetUser(spec) => TopologyFact::UserSet(spec),
        TopologyChange::SetNamespace(spec) => TopologyFact::NamespaceSet {
            id: NamespaceId(1),
            spec,
        },
        TopologyChange::DeclareQueue(spec) => TopologyFact::QueueSet {
            id: QueueId::new(1, crate::id::ShardId::LOG),
            spec,
        },
        TopologyChange::DeclareAddress(spec) => TopologyFact::AddressSet {
            id: AddressId::FIRST_DECLARED,
            spec,
        },
        TopologyChange::SetGroup(spec) => TopologyFact::GroupSet {
            id: ConsumerGroupId(1),
            spec,
        },
        TopologyChange::Bind { key, arguments, .. } => {
            let id = topology
                .scope(NamespaceId::DEFAULT)
                .address("topics")
                .unwrap()
                .id;
            TopologyFact::Bound {
                id: BindingId(1),
                binding: BindingSpec {
                    arguments,
                    ..BindingSpec::new(id, BindingTarget::Address(id), key)
                },
                durability: Durability::Durable,
            }
        }
        other => unreachable!("{other:?}"),
    }
}

#[test]
fn a_text_above_its_limit_is_refused_unless_it_is_stored() {
    for (number, (_, max)) in changes(0).into_iter().enumerate() {
        let [fitting, long] = [max, max + 1].map(|bytes| changes(bytes).swap_remove(number).0);
        assert!(run(&mut fresh(), &fitting).is_ok(), "{number}");
        let mut topology = fresh();
        let refusal = run(&mut topology, &long);
        assert!(matches!(refusal, Err(Refusal::TooLong { .. })), "{number}");
        topology.apply(&unchecked_fact(&topology, long.clone()));
        assert_eq!(run(&mut restored(&topology), &long).err(), None, "{number}");
    }
}
