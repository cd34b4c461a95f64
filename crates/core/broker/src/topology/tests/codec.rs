//! The encoding of facts, which later versions must be able to read.

use super::*;
use crate::bytes::Undecodable;
use crate::id::ShardId;

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn goldens() -> Vec<(TopologyFact, &'static str)> {
    let full_address = AddressSpec {
        auto_delete: true,
        internal: true,
        alternate: Some("b".into()),
        partitions: Some(PartitionsSpec {
            read: 4,
            write: 300,
            permissions: 6,
            ordered: true,
            system: false,
            attributes: [9].into(),
        }),
        owner: Some(SessionId(5)),
        arguments: [1, 2].into(),
        ..address("a", Router::Partitioned)
    };
    let full_queue = QueueSpec {
        durability: Durability::Volatile,
        auto_delete: true,
        owner: Some(SessionId(5)),
        implicit: true,
        options: QueueOptions {
            priority_max: Some(9),
            priority_default: 4,
            priority_min: 0,
            ack_timeout_is_error: false,
            returns: ReturnOptions {
                first: true,
                attempts_max: Some(-1),
                attempts_default: None,
                all_fail: false,
                delay: RetryDelay {
                    returns: Some(DelayedReturns::All),
                    min_ms: Some(5),
                    max_ms: Some(6),
                },
            }
            .into(),
            message_ttl_ms: Some(1000),
            idle_ms: Some(1),
            dead_letter: Some(DeadLetter {
                address: "d".into(),
                key: Some("k".into()),
                persistent_only: true,
                create_queue: false,
            }),
            single_active_consumer: true,
            messages_max: Some(0),
            body_bytes_max: Some(1),
            pending_max: Some(2),
            pending_keeps_persistent: false,
            group_by: None,
            history_ms: None,
            history_bytes_max: None,
            overflow: Some(Overflow::RefuseAndDeadLetter),
            age_ms_max: Some(3),
            deduplication: Some(Arc::new(DeduplicationSpec {
                property: "i".into(),
                retention: KeyRetention::Window(KeyWindowSpec {
                    keys_max: 5,
                    ttl_ms: Some(6),
                    ttl_property: Some("t".into()),
                }),
            })),
            dead_letter_strategy: Some(DeadLetterStrategy::AtLeastOnce),
            ack_timeout_ms: Some(7),
            removal: None,
            delivery_rate: None,
            dispatch_start: None,
        },
        arguments: [255].into(),
        ..queue("q")
    };
    let binding = BindingSpec {
        filter: Some(Arc::new(Predicate::Constant(Some(true)))),
        ..BindingSpec::new(AddressId(1024), BindingTarget::Address(AddressId(2)), "a.#")
    };
    let plain = BindingSpec {
        target: BindingTarget::Queue(QueueId(3)),
        filter: None,
        ..binding.clone()
    };
    let (id, durability) = (BindingId(7), Durability::Durable);
    let user = UserSpec {
        tags: vec!["t".into()],
        loopback_only: true,
        ..UserSpec::configured("u", "h")
    };
    let signing = UserSpec {
        signing_secret: Some(SigningSecret::new("s")),
        ..user.clone()
    };
    let made_at_runtime = UserSpec {
        origin: UserOrigin::Runtime,
        ..user.clone()
    };
    let group = ConsumerGroupSpec::new("g", [3]);
    let full_policy = PolicySpec {
        targets: PolicyTargets {
            queues: true,
            addresses: false,
        },
        excluded: vec![QueueType::Quorum],
        priority: -1,
        options: PolicyOptions {
            history_ms: None,
            history_bytes_max: None,
            group_by: None,
            delivery_rate: None,
            message_ttl_ms: Some(1),
            idle_ms: Some(2),
            messages_max: Some(3),
            body_bytes_max: Some(4),
            age_ms_max: Some(5),
            overflow: Some(Overflow::DropHead),
            deduplication: Some(Arc::new(DeduplicationSpec {
                property: "i".into(),
                retention: KeyRetention::WhileQueued,
            })),
            dead_letter_address: Some("".into()),
            dead_letter_key: Some("k".into()),
            alternate: Some("a".into()),
            attempts_max: Some(3),
            retry_delay: RetryDelay {
                returns: Some(DelayedReturns::Failed),
                min_ms: Some(5),
                max_ms: Some(6),
            },
            dead_letter_strategy: Some(DeadLetterStrategy::AtMostOnce),
            ack_timeout_ms: Some(7),
            subqueues: None,
            timeline: false,
        },
        arguments: [7].into(),
        ..PolicySpec::new("p", PolicyLayer::Operator, "^q")
    };
    let applied = AppliedPolicies {
        user: None,
        operator: Some("p".into()),
    };
    let governed_queue = QueueSpec {
        policies: Some(Box::new(QueuePolicies {
            applied: applied.clone(),
            options: QueueOptions {
                messages_max: Some(3),
                ..QueueOptions::default()
            },
            unknown_options: Box::default(),
        })),
        ..queue("q")
    };
    let governed_address = AddressSpec {
        policies: Some(Box::new(AddressPolicies {
            applied,
            alternate: Some("a".into()),
        })),
        ..address("b", Router::Direct)
    };
    vec![
        (
            TopologyFact::AddressSet {
                id: AddressId(1024),
                spec: full_address,
            },
            "01018008 0161 05 01 020101 040101 080162 0a0804ac0206010001 09 0c0105 0e020102 00",
        ),
        (
            TopologyFact::AddressSet {
                id: AddressId(9),
                spec: address("é", Router::Direct),
            },
            "010109 02c3a9 01 01 00",
        ),
        (
            TopologyFact::AddressSet {
                id: AddressId(9),
                spec: AddressSpec {
                    hash_property: Some("h".into()),
                    ..address("a", Router::ConsistentHash)
                },
            },
            "010109 0161 02 01 120107 140168 00",
        ),
        (
            TopologyFact::AddressSet {
                id: AddressId(9),
                spec: AddressSpec {
                    subqueues: Some(Arc::new(SubqueueSpec {
                        count: 2,
                        key: "k".into(),
                        prefix: "p".into(),
                        infix: "i".into(),
                    })),
                    ..address("a", Router::HopLimited)
                },
            },
            "010109 0161 02 01 12010d 5e0702016b01700169 00",
        ),
        (
            TopologyFact::AddressSet {
                id: AddressId(9),
                spec: AddressSpec {
                    deduplication: Some(Arc::new(DeduplicationSpec {
                        property: "i".into(),
                        retention: KeyRetention::WhileQueued,
                    })),
                    key_queue: Some(QueueId(4)),
                    ..address("a", Router::Deduplicating)
                },
            },
            "010109 0161 02 01 12010c 3c03016900 3e0104 00",
        ),
        (
            TopologyFact::AddressRemoved {
                id: AddressId(9),
                durability,
            },
            "0102 09 01",
        ),
        (
            TopologyFact::QueueSet {
                id: QueueId(3),
                spec: full_queue,
            },
            "0103 03 0171 02 020101 040105 060101 0801ff 0a02e807 0c0101 0e07 0164 01016b 01 00 \
             100101 120100 140101 160102 180103 1c0109 2a0103 320104 340101 360101 380102 3a0105 \
             3c09 0169 01 05 0106 010174 3e0102 400107 420106 00",
        ),
        (
            TopologyFact::QueueSet {
                id: QueueId(2),
                spec: queue("q"),
            },
            "0103 02 0171 01 00",
        ),
        (TopologyFact::QueueRemoved { id: QueueId(3) }, "0104 03"),
        (
            TopologyFact::Bound {
                id,
                binding,
                durability,
            },
            "0105 07 8008 02 02 03612e23 0203010101 00 01",
        ),
        (
            TopologyFact::Bound {
                id,
                binding: plain,
                durability: Durability::Volatile,
            },
            "0105 07 8008 01 03 03612e23 00 02",
        ),
        (TopologyFact::Unbound { id, durability }, "0106 07 01"),
        (
            TopologyFact::GroupSet {
                id: ConsumerGroupId(1),
                spec: group,
            },
            "0107 01 0167 020103 00",
        ),
        (
            TopologyFact::PolicySet(PolicySpec {
                options: PolicyOptions {
                    history_ms: Some(6),
                    history_bytes_max: Some(7),
                    ..full_policy.options.clone()
                },
                ..full_policy.clone()
            }),
            "0114017002025e71020201000401010601070a01010c01020e0103100104120101140016016b1801612801022a01053401063601033801053a01063c030169003e0101400107 620106 640107 00",
        ),
        (
            TopologyFact::PolicySet(full_policy),
            "0114017002025e71020201000401010601070a01010c01020e0103100104120101140016016b1801612801022a01053401063601033801053a01063c030169003e010140010700",
        ),
        (
            TopologyFact::PolicyRemoved {
                namespace: NamespaceId::DEFAULT,
                layer: PolicyLayer::User,
                name: "p".into(),
            },
            "011500010170",
        ),
        (
            TopologyFact::QueueSet {
                id: QueueId(2),
                spec: governed_queue,
            },
            "0103020171012808000101701201030000",
        ),
        (
            TopologyFact::AddressSet {
                id: AddressId(9),
                spec: governed_address,
            },
            "0101090162010128070001017001016100",
        ),
        (
            TopologyFact::GroupRemoved {
                id: ConsumerGroupId(1),
            },
            "0108 01",
        ),
        (
            TopologyFact::UserSet(user),
            "0109 0175 020168 0603010174 080101 00",
        ),
        (
            TopologyFact::UserSet(signing),
            "0109 0175 020168 04020173 0603010174 080101 00",
        ),
        (
            TopologyFact::UserSet(made_at_runtime),
            "0109 0175 020168 0603010174 080101 0a0102 00",
        ),
        (
            TopologyFact::UserSet(UserSpec {
                connections_max: Some(1),
                channels_max: Some(2),
                ..UserSpec::created("u")
            }),
            "0109 0175 0a0102 0c0101 0e0101 100102 00",
        ),
        (
            TopologyFact::UserSet(UserSpec {
                publish_rate: crate::topology::PublishRate {
                    messages: Some(1),
                    bytes: Some(2),
                },
                ..UserSpec::created("u")
            }),
            "0109 0175 0a0102 0c0101 aa010101 ac010102 00",
        ),
        (
            TopologyFact::UserSet(UserSpec {
                home: Some("v".into()),
                ..UserSpec::created("u")
            }),
            "0109 0175 0a0102 0c0101 8c010176 00",
        ),
        (TopologyFact::UserRemoved { name: "u".into() }, "010a 0175"),
        (
            TopologyFact::PermissionSet(PermissionSpec {
                namespace: NamespaceId(2),
                configure: "c".into(),
                write: "w".into(),
                read: "r".into(),
                revoked: true,
                ..PermissionSpec::new("u")
            }),
            "011e 0175 020102 040163 060177 080172 0a0101 00",
        ),
        (
            TopologyFact::PermissionRemoved {
                namespace: NamespaceId(2),
                user: "u".into(),
            },
            "011f 02 0175",
        ),
        (
            TopologyFact::TopicPermissionSet(TopicPermissionSpec {
                namespace: NamespaceId(2),
                write: "w".into(),
                read: "r".into(),
                ..TopicPermissionSpec::new("u", "x")
            }),
            "0120 0175 0178 020102 040177 060172 00",
        ),
        (
            TopologyFact::TopicPermissionRemoved {
                namespace: NamespaceId(2),
                user: "u".into(),
                address: "x".into(),
            },
            "0121 02 0175 0178",
        ),
        (
            TopologyFact::ParameterSet {
                name: "p".into(),
                value: "1".into(),
            },
            "0128 0170 0131",
        ),
        (
            TopologyFact::ParameterRemoved { name: "p".into() },
            "0129 0170",
        ),
        (
            TopologyFact::ComponentParameterSet {
                namespace: NamespaceId(2),
                parameter: crate::topology::ComponentParameter {
                    creator: Some("u".into()),
                    ..crate::topology::ComponentParameter::new("c", "p", "1")
                },
            },
            "012a 02 0163 0170 0131 00 01 0175",
        ),
        (
            TopologyFact::ComponentParameterSet {
                namespace: NamespaceId(2),
                parameter: crate::topology::ComponentParameter {
                    creator: Some("u".into()),
                    creator_digest: Some(5),
                    ..crate::topology::ComponentParameter::new("c", "p", "1")
                },
            },
            "01c8 02 0163 0170 0131 00 01 0175 05",
        ),
        (
            TopologyFact::ComponentParameterRemoved {
                namespace: NamespaceId(2),
                component: "c".into(),
                name: "p".into(),
            },
            "012b 02 0163 0170",
        ),
        (TopologyFact::SharedSettingsSet("s".into()), "0132 0173"),
        (
            TopologyFact::NamespaceSet {
                id: NamespaceId(2),
                spec: NamespaceSpec {
                    description: "d".into(),
                    tags: vec!["t".into()],
                    protected: true,
                    connections_max: Some(1),
                    queues_max: Some(0),
                    queue_type: QueueType::Quorum,
                    ..NamespaceSpec::new("v")
                },
            },
            "010b 02 0176 020164 0403010174 060101 080101 0a0100 320102 00",
        ),
        (
            TopologyFact::NamespaceClosed { id: NamespaceId(2) },
            "010c 02",
        ),
        (
            TopologyFact::NamespaceRemoved { id: NamespaceId(2) },
            "010d 02",
        ),
        (
            TopologyFact::QueueSet {
                id: QueueId(2),
                spec: QueueSpec {
                    namespace: NamespaceId(2),
                    queue_type: QueueType::Quorum,
                    ..queue("q")
                },
            },
            "0103 02 0171 01 1a0102 1e0102 00",
        ),
    ]
}

#[test]
fn the_bytes_of_facts_stay_the_same() {
    for (fact, golden) in goldens() {
        let mut bytes = Vec::new();
        fact.encode(&mut bytes);
        assert_eq!(hex(&bytes), golden.replace(' ', ""), "{fact:?}");
        assert_eq!(TopologyFact::decode(&bytes), Ok(fact));
    }
}

#[test]
fn a_fact_of_wrong_length_is_undecodable() {
    for (fact, _) in goldens() {
        let mut bytes = Vec::new();
        fact.encode(&mut bytes);
        for end in 0..bytes.len() {
            assert!(
                TopologyFact::decode(&bytes[..end]).is_err(),
                "{fact:?} cut at {end}"
            );
        }
        bytes.push(0);
        assert_eq!(
            TopologyFact::decode(&bytes),
            Err(Undecodable("topology fact end"))
        );
    }
}

#[test]
fn a_queue_of_a_missing_shard_is_undecodable() {
    let id = QueueId::new(1, ShardId(5));
    let mut bytes = Vec::new();
    TopologyFact::QueueRemoved { id }.encode(&mut bytes);
    assert_eq!(TopologyFact::decode(&bytes), Err(Undecodable("queue")));
}

/// Only the address is refused, not the log entry: it may be deleted later.
#[test]
fn a_router_of_a_newer_version_is_an_unknown_option() {
    let option = UnknownOption {
        tag: 18,
        value: [200].into(),
    };
    let fact = TopologyFact::AddressSet {
        id: AddressId(1024),
        spec: AddressSpec {
            unknown_options: [option].into(),
            ..address("a", Router::Fanout)
        },
    };
    let mut bytes = Vec::new();
    fact.encode(&mut bytes);
    assert_eq!(TopologyFact::decode(&bytes), Ok(fact.clone()));
    let mut topology = fresh();
    topology.apply(&fact);
    let refusal = topology.check_options().unwrap_err().to_string();
    assert_eq!(
        refusal,
        "address \"a\" has option 18, written by a newer version"
    );
    make(&mut topology, &[delete_address("a")]);
    assert_eq!(topology.check_options(), Ok(()));
}

/// Facts about `q`, `e`, a binding between them, `g`, `u` and its permissions, and `n`, all with the
/// same option.
fn facts_with_option(option: &UnknownOption) -> [TopologyFact; 8] {
    let options = || [option.clone()].into();
    let durability = Durability::Durable;
    let binding = BindingSpec::new(AddressId(1024), BindingTarget::Queue(QueueId(2)), "k");
    [
        TopologyFact::AddressSet {
            id: AddressId(1024),
            spec: AddressSpec {
                unknown_options: options(),
                ..address("e", Router::Direct)
            },
        },
        TopologyFact::QueueSet {
            id: QueueId(2),
            spec: QueueSpec {
                unknown_options: options(),
                ..queue("q")
            },
        },
        TopologyFact::Bound {
            id: BindingId(1),
            binding: BindingSpec {
                unknown_options: options(),
                ..binding
            },
            durability,
        },
        TopologyFact::GroupSet {
            id: ConsumerGroupId(1),
            spec: ConsumerGroupSpec {
                unknown_options: options(),
                ..ConsumerGroupSpec::new("g", [])
            },
        },
        TopologyFact::UserSet(UserSpec {
            unknown_options: options(),
            ..UserSpec::configured("u", "h")
        }),
        TopologyFact::PermissionSet(PermissionSpec {
            unknown_options: options(),
            ..PermissionSpec::new("u")
        }),
        TopologyFact::TopicPermissionSet(TopicPermissionSpec {
            unknown_options: options(),
            ..TopicPermissionSpec::new("u", "e")
        }),
        TopologyFact::NamespaceSet {
            id: NamespaceId(1),
            spec: NamespaceSpec {
                unknown_options: options(),
                ..NamespaceSpec::new("n")
            },
        },
    ]
}

fn unknown(tag: u64) -> UnknownOption {
    let value = [7, 8].into();
    UnknownOption { tag, value }
}

#[test]
fn an_unknown_optional_option_is_kept() {
    let mut topology = fresh();
    for fact in facts_with_option(&unknown(201)) {
        let mut bytes = Vec::new();
        fact.encode(&mut bytes);
        assert_eq!(TopologyFact::decode(&bytes), Ok(fact.clone()));
        topology.apply(&fact);
    }
    assert_eq!(topology.check_options(), Ok(()));
    // Declaring the same things again changes nothing.
    for change in [
        TopologyChange::DeclareQueue(queue("q")),
        TopologyChange::SetGroup(ConsumerGroupSpec::new("g", [])),
        TopologyChange::SetUser(UserSpec::configured("u", "h")),
        TopologyChange::SetNamespace(NamespaceSpec::new("n")),
    ] {
        assert_eq!(
            topology
                .scope(NamespaceId::DEFAULT)
                .plan(&change)
                .unwrap()
                .facts,
            []
        );
    }
    let rebind = TopologyChange::Bind {
        source: "e".into(),
        target: to_queue("q"),
        key: "k".into(),
        filter: Some(not_coloured("red")),
        arguments: [].into(),
    };
    run(&mut topology, &rebind).unwrap();
    let mut checkpoint = Vec::new();
    topology.encode_checkpoint(&mut checkpoint);
    let stored = hex(&checkpoint).matches("c901020708").count();
    assert_eq!(stored, 8);
}

#[test]
fn an_unknown_required_option_is_refused() {
    let objects = [
        "address \"e\"",
        "queue \"q\"",
        "binding \"k\" from \"e\" to \"q\"",
        "consumer group \"g\"",
        "user \"u\"",
        "permission of user \"u\"",
        "topic permission of user \"u\"",
        "virtual host \"n\"",
    ];
    for (newer, object) in objects.into_iter().enumerate() {
        let mut topology = fresh();
        let known = facts_with_option(&unknown(201));
        let required = facts_with_option(&unknown(202));
        for (number, (known, required)) in known.iter().zip(&required).enumerate() {
            topology.apply(if number == newer { required } else { known });
        }
        let refused = topology.check_options().unwrap_err();
        assert_eq!(
            refused.to_string(),
            format!("{object} has option 202, written by a newer version")
        );
    }
}

#[test]
fn a_checkpoint_has_durable_objects_and_all_counters() {
    let mut topology = fresh();
    let volatile = QueueSpec {
        durability: Durability::Volatile,
        ..queue("gone")
    };
    make(
        &mut topology,
        &[
            TopologyChange::DeclareQueue(queue("q")),
            TopologyChange::DeclareQueue(volatile),
            bind("topics", to_queue("q"), "k"),
            bind("topics", to_queue("gone"), "k"),
        ],
    );
    let mut bytes = Vec::new();
    topology.encode_checkpoint(&mut bytes);
    let golden = "01 8008 03 03 01 02 07 010301 0171 01 00 0a 010501 02 01 01 016b 00 01";
    assert_eq!(hex(&bytes), golden.replace(' ', ""));
    let decode = |bytes: &[u8]| {
        Topology::decode_checkpoint(
            bytes,
            &reserved(),
            implicit_binding,
            TopologyLimits::default(),
        )
    };
    let mut restored = decode(&bytes).unwrap();
    check_consistent(&restored);
    assert_eq!(*reached(&restored, "topics", &["k"], &()), ["q".into()]);
    let next = run(&mut restored, &TopologyChange::DeclareQueue(queue("r"))).unwrap();
    assert_eq!(
        next,
        TopologyAnswer::QueueDeclared {
            id: QueueId(3),
            created: true
        }
    );
    for end in 0..bytes.len() {
        assert!(decode(&bytes[..end]).is_err(), "cut at {end}");
    }
    bytes.push(0);
    assert_eq!(decode(&bytes).err(), Some(Undecodable("topology end")));
}
