//! Which permissions each operation needs, for all three protocols. Clients stay connected while
//! their permissions change.

use amqp::client::declare_with;
use amqp::{AmqpValue, BasicProperties, Method, Table, TableRef};
use broker::id::{Durability, Index, MessageRef};
use broker::topology::{
    AddressSpec, PermissionSpec, QueueSpec, Router, TopicPermissionSpec, TopologyChange,
    UnusedCondition, UserSpec,
};
use openwire::{ConnectionInfo, Destination, DestinationInfo, DestinationKind, OpenwireCommand};
use remoting::RequestCode;

use testbed::amqp_client::{
    AmqpTestClient, PERSISTENT, PLAIN, bind, consume, declare, exchange, get, passive,
};
use testbed::harness::GatewayHarness;
use testbed::harness_access::SIGNING_SECRET;
use testbed::openwire_client::{OpenwireTestClient, queue, topic};
use testbed::rocketmq_client::pop_fields;
use testbed::rocketmq_client::{ReceivedCommand, RocketmqTestClient, send_fields};
use testbed::transcript::harness;

const USER: &str = "guest";

/// One client of each protocol, all of the same user.
struct Clients {
    amqp: AmqpTestClient,
    openwire: OpenwireTestClient,
    rocketmq: RocketmqTestClient,
    consumers: i64,
}

/// Returns what the client received.
type Operation = fn(&mut GatewayHarness, &mut Clients) -> String;

/// An operation that needs all of these permissions: `c`, `w` or `r` and the name.
struct Row(&'static str, &'static [&'static str], Operation);

const TABLE: &[Row] = &[
    Row("declare a queue", &["c new"], |w, c| {
        c.amqp(w, declare("new"))
    }),
    Row("declare a queue again", &["c q"], |w, c| {
        c.amqp(w, declare("q"))
    }),
    Row(
        "declare a queue with dead letters",
        &["c new", "r new", "w dlx"],
        |w, c| {
            let arguments = Table::new()
                .with("x-dead-letter-exchange", "dlx")
                .to_bytes();
            c.amqp(w, declare_with("new", TableRef::parse(&arguments).unwrap()))
        },
    ),
    Row("delete a queue", &["c q"], |w, c| {
        let method = Method::QueueDelete {
            queue: "q",
            if_unused: false,
            if_empty: false,
            nowait: false,
        };
        c.amqp(w, method)
    }),
    Row("declare an exchange", &["c new"], |w, c| {
        c.amqp(w, exchange("new", "topic"))
    }),
    Row(
        "declare an exchange with an alternate",
        &["c new", "r new", "w dlx"],
        |w, c| {
            let arguments = Table::new().with("alternate-exchange", "dlx").to_bytes();
            let method = Method::ExchangeDeclare {
                exchange: "new",
                kind: "topic",
                passive: false,
                durable: true,
                auto_delete: false,
                internal: false,
                nowait: false,
                arguments: TableRef::parse(&arguments).unwrap(),
            };
            c.amqp(w, method)
        },
    ),
    Row("delete an exchange", &["c x"], |w, c| {
        let method = Method::ExchangeDelete {
            exchange: "x",
            if_unused: false,
            nowait: false,
        };
        c.amqp(w, method)
    }),
    Row("bind a queue", &["w q", "r x"], |w, c| {
        c.amqp(w, bind("q", "x", "k"))
    }),
    Row("bind an exchange", &["w dlx", "r x"], |w, c| {
        let method = Method::ExchangeBind {
            destination: "dlx",
            source: "x",
            routing_key: "k",
            nowait: false,
            arguments: TableRef::EMPTY,
        };
        c.amqp(w, method)
    }),
    Row("publish", &["w x"], |w, c| {
        c.amqp.publish(w, "x", "k", &PLAIN, b"").concat()
    }),
    Row("publish to a queue", &["w amq.default"], |w, c| {
        c.amqp.publish(w, "", "q", &PLAIN, b"").concat()
    }),
    Row("get", &["r q"], |w, c| c.amqp(w, get("q"))),
    Row("consume", &["r q"], |w, c| c.amqp(w, consume("q", ""))),
    Row("consume direct replies", &[], |w, c| {
        let method = Method::BasicConsume {
            queue: "amq.rabbitmq.reply-to",
            consumer_tag: "",
            no_local: false,
            no_ack: true,
            exclusive: false,
            nowait: false,
            arguments: TableRef::EMPTY,
        };
        c.amqp(w, method)
    }),
    Row("purge", &["r q"], |w, c| {
        let (queue, nowait) = ("q", false);
        c.amqp(w, Method::QueuePurge { queue, nowait })
    }),
    Row("JMS: send to a queue", &["w q"], |w, c| {
        c.openwire.send(w, queue("q"), "").concat()
    }),
    Row("JMS: send to a topic", &["w amq.topic"], |w, c| {
        c.openwire.send(w, topic("t"), "").concat()
    }),
    Row("JMS: consume from a queue", &["r q"], |w, c| {
        c.consumers += 1;
        c.openwire.consume(w, c.consumers, queue("q"), 0).concat()
    }),
    Row("JMS: subscribe to a topic", &["r amq.topic"], |w, c| {
        c.consumers += 1;
        c.openwire.consume(w, c.consumers, topic("t"), 0).concat()
    }),
    Row("JMS: create a queue", &["c new"], |w, c| {
        let info = DestinationInfo {
            destination: Some(queue("new")),
            operation_type: DestinationInfo::ADD,
            ..DestinationInfo::default()
        };
        let command = OpenwireCommand::DestinationInfo(info);
        c.openwire.request(w, command).concat()
    }),
    // Temporary destinations need no permission, but this one is the permanent queue.
    Row(
        "JMS: send to a queue as to a temporary one",
        &["w ID:q:1"],
        |w, c| c.openwire.send(w, temporary_q(), "").concat(),
    ),
    Row("JMS: consume from it", &["r ID:q:1"], |w, c| {
        c.consumers += 1;
        let consumed = c.openwire.consume(w, c.consumers, temporary_q(), 0);
        consumed.concat()
    }),
    Row("JMS: remove it", &["c ID:q:1"], |w, c| {
        let command = c.openwire.temporary(temporary_q(), DestinationInfo::REMOVE);
        c.openwire.request(w, command).concat()
    }),
    Row("RocketMQ: send", &["w T"], |w, c| {
        let fields = send_fields("T", "0", "");
        let answer = c
            .rocketmq
            .request(w, RequestCode::SendMessageV2, &fields, b"x");
        answer.code.to_string()
    }),
    Row("RocketMQ: pull", &["r T", "r CG"], |w, c| {
        c.rocketmq.pull(w, "T", 0, "*").code.to_string()
    }),
    Row("RocketMQ: pull retries", &["r CG"], |w, c| {
        c.rocketmq.pull(w, "%RETRY%CG", 0, "*").code.to_string()
    }),
    Row("RocketMQ: pop", &["r T", "r CG"], |w, c| {
        let answer = c
            .rocketmq
            .request(w, RequestCode::PopMessage, &pop_fields(&[]), &[]);
        answer.code.to_string()
    }),
    Row("RocketMQ: ack", &["r T", "r CG"], |w, c| {
        let answer = c
            .rocketmq
            .request(w, RequestCode::AckMessage, &pop_fields(&[]), &[]);
        answer.code.to_string()
    }),
    Row("RocketMQ: ack a batch", &["r T", "r CG"], |w, c| {
        let body = br#"{"acks":[{"b":"AQ==","c":"CG","t":"T"}]}"#;
        let answer = c
            .rocketmq
            .request(w, RequestCode::BatchAckMessage, &[], body);
        answer.code.to_string()
    }),
    Row("RocketMQ: declare POP mode", &["c CG", "r T"], |w, c| {
        let body = br#"{"consumerGroup":"CG","mode":"POP","topic":"T"}"#;
        let answer = c
            .rocketmq
            .request(w, RequestCode::SetMessageRequestMode, &[], body);
        answer.code.to_string()
    }),
    Row("RocketMQ: count messages", &["r T", "r CG"], |w, c| {
        let fields = [("statsName", "GROUP_GET_NUMS"), ("statsKey", "T@CG")];
        let answer = c
            .rocketmq
            .request(w, RequestCode::ViewBrokerStatsData, &fields, &[]);
        answer.code.to_string()
    }),
    Row("RocketMQ: view a message by its id", &["r T"], |w, c| {
        let sent = RocketmqTestClient::new(w).send(w, "T", 0, "", "x");
        let number = number(&sent).to_string();
        let fields = [("offset", &*number)];
        let answer = c
            .rocketmq
            .request(w, RequestCode::ViewMessageById, &fields, &[]);
        answer.code.to_string()
    }),
    Row("RocketMQ: send back", &["r T", "r CG"], |w, c| {
        let sent = RocketmqTestClient::new(w).send(w, "T", 0, "", "x");
        let number = number(&sent).to_string();
        let fields = [("offset", &*number), ("group", "CG"), ("delayLevel", "0")];
        let answer = c
            .rocketmq
            .request(w, RequestCode::ConsumerSendMsgBack, &fields, &[]);
        answer.code.to_string()
    }),
    Row("RocketMQ: roll back a transaction", &["w T"], |w, c| {
        let half = "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG\u{2}";
        let mut fields = send_fields("T", "0", half);
        fields[5] = ("f", "4");
        let mut producer = RocketmqTestClient::new(w);
        let sent = producer.request(w, RequestCode::SendMessageV2, &fields, b"x");
        let number = number(&sent).to_string();
        let fields = [
            ("producerGroup", "PG"),
            ("tranStateTableOffset", sent.field("queueOffset")),
            ("commitLogOffset", &*number),
            ("commitOrRollback", "12"),
            ("msgId", "U"),
        ];
        let answer = c
            .rocketmq
            .request(w, RequestCode::EndTransaction, &fields, &[]);
        answer.code.to_string()
    }),
    Row("RocketMQ: ask for an offset", &["r CG", "r T"], |w, c| {
        let fields = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0")];
        c.rocketmq
            .request(w, RequestCode::QueryConsumerOffset, &fields, &[])
            .code
            .to_string()
    }),
    Row(
        "RocketMQ: list the members of a group",
        &["r CG"],
        |w, c| {
            let fields = [("consumerGroup", "CG")];
            c.rocketmq
                .request(w, RequestCode::GetConsumerListByGroup, &fields, &[])
                .code
                .to_string()
        },
    ),
    Row("RocketMQ: ask who consumes a topic", &["r T"], |w, c| {
        c.rocketmq
            .request(
                w,
                RequestCode::QueryTopicConsumeByWho,
                &[("topic", "T")],
                &[],
            )
            .code
            .to_string()
    }),
    Row("RocketMQ: ask for a new group", &["r NEW"], |w, c| {
        c.rocketmq
            .request(
                w,
                RequestCode::GetSubscriptionGroupConfig,
                &[("group", "NEW")],
                &[],
            )
            .code
            .to_string()
    }),
    Row("RocketMQ: unlock queues", &["r CG"], |w, c| {
        let body = br#"{"consumerGroup":"CG","clientId":"c","mqSet":[]}"#;
        let answer = c.rocketmq.request(w, RequestCode::UnlockBatchMq, &[], body);
        answer.code.to_string()
    }),
    Row("RocketMQ: delete a topic", &["c T2"], |w, c| {
        let fields = [("topic", "T2")];
        let answer = c
            .rocketmq
            .request(w, RequestCode::DeleteTopicInBroker, &fields, &[]);
        answer.code.to_string()
    }),
];

/// The number of a sent message, which its id contains.
fn number(sent: &ReceivedCommand) -> u64 {
    u64::from_str_radix(&sent.field("msgId")[16..], 16).unwrap()
}

/// A lasting queue has its name.
fn temporary_q() -> Destination {
    Destination::new(DestinationKind::TempQueue, "ID:q:1")
}

impl Clients {
    fn connect(world: &mut GatewayHarness) -> Clients {
        let mut openwire =
            OpenwireTestClient::negotiate(world, "ID:c", &OpenwireTestClient::plain());
        let info = ConnectionInfo {
            user_name: Some(USER.into()),
            password: Some(USER.into()),
            ..openwire.connection_info()
        };
        let connected = openwire.request(world, OpenwireCommand::ConnectionInfo(info));
        assert_eq!(connected, ["Response 1"]);
        openwire.send_commands(world, [openwire.session_info(1)]);
        Clients {
            amqp: AmqpTestClient::open(world),
            openwire,
            rocketmq: RocketmqTestClient::new(world).signing(USER, SIGNING_SECRET),
            consumers: 0,
        }
    }

    /// Calls a method on a channel that is opened again after an error.
    fn amqp(&mut self, world: &mut GatewayHarness, method: Method<'_>) -> String {
        self.amqp.call(world, 1, &[method]).concat()
    }
}

fn is_refused(answer: &str) -> bool {
    answer.contains("403 ACCESS_REFUSED") || answer.contains("SecurityException") || answer == "16"
}

/// Grants exactly these permissions.
fn grant(world: &mut GatewayHarness, permissions: &[&str]) {
    let names = |action: &str| {
        let of_action = permissions
            .iter()
            .filter_map(|one| one.strip_prefix(action));
        let names: Vec<_> = of_action.map(|name| format!("^{}$", name.trim())).collect();
        names.join("|").into()
    };
    world.change(TopologyChange::SetPermission(PermissionSpec {
        configure: names("c "),
        write: names("w "),
        read: names("r "),
        ..PermissionSpec::new(USER)
    }));
}

/// What the operations may have created or deleted.
fn reset(world: &mut GatewayHarness) {
    let name = "new";
    let condition = UnusedCondition::NotRequired;
    world.change(TopologyChange::DeleteQueue { name: name.into() });
    world.change(TopologyChange::DeleteAddress {
        name: name.into(),
        condition,
    });
    let durable = Durability::Durable;
    for name in ["q", "ID:q:1"] {
        world.change(TopologyChange::DeclareQueue(QueueSpec::new(name, durable)));
    }
    for name in ["x", "dlx"] {
        let spec = AddressSpec::new(name, Router::Pattern, durable);
        world.change(TopologyChange::DeclareAddress(spec));
    }
}

fn world_with_user() -> GatewayHarness {
    let mut world = harness();
    world.enable_signing();
    world.change(TopologyChange::SetUser(UserSpec::created(USER)));
    grant(&mut world, &[]);
    reset(&mut world);
    // Topics of an anonymous client.
    for topic in ["T", "T2"] {
        let sent = RocketmqTestClient::new(&mut world).send(&mut world, topic, 0, "", "x");
        assert_eq!(sent.code, 0);
    }
    world
}

#[test]
fn each_operation_needs_all_of_its_permissions_and_no_others() {
    let mut world = world_with_user();
    let mut clients = Clients::connect(&mut world);
    let mut check = |permissions: &[&str], row: &Row, is_permitted: bool| {
        reset(&mut world);
        grant(&mut world, permissions);
        let answer = (row.2)(&mut world, &mut clients);
        let was_permitted = !is_refused(&answer);
        assert_eq!(
            was_permitted, is_permitted,
            "{} with {permissions:?}: {answer}",
            row.0
        );
        let changes = [
            "declare", "create", "delete", "remove", "bind", "purge", "reset",
        ];
        let is_change = row.0.split(' ').any(|word| changes.contains(&word));
        let audited = world.take_refused_changes();
        assert_eq!(
            audited.len(),
            usize::from(is_change && !is_permitted),
            "{}: {audited:?}",
            row.0
        );
        // A consumer that the row has opened must end before the next row.
        grant(&mut world, &[]);
        clients.openwire.receive(&mut world);
        let notice = clients.amqp.receive(&mut world).concat();
        if answer.contains("channel.close") || notice.contains("channel.close") {
            let reopen = [Method::ChannelCloseOk, Method::ChannelOpen];
            clients.amqp.call(&mut world, 1, &reopen);
        }
    };
    for row in TABLE {
        let needed = row.1;
        for left_out in 0..needed.len() {
            let mut permissions = needed.to_vec();
            permissions.remove(left_out);
            check(&permissions, row, false);
        }
        check(needed, row, true);
    }
    for right in ["c q", "w q", "r q"] {
        check(
            &[right],
            &Row("passive", &[], |w, c| c.amqp(w, passive("q"))),
            true,
        );
    }
    check(
        &["c other"],
        &Row("passive", &[], |w, c| c.amqp(w, passive("q"))),
        false,
    );
}

/// All messages have their numbers in one sequence.
#[test]
fn a_guessed_number_shows_no_message_of_other_protocols() {
    let mut world = world_with_user();
    let mut clients = Clients::connect(&mut world);
    grant(&mut world, &["w amq.default", "r amq.default", "r T"]);
    let sent = RocketmqTestClient::new(&mut world).send(&mut world, "T", 0, "", "x");
    clients
        .amqp
        .publish(&mut world, "", "q", &PERSISTENT, b"secret");
    let first = MessageRef::from_u64(number(&sent)).unwrap();
    let guesses = (1..10).map(|more| {
        let index = Index(first.index().0 + more);
        MessageRef::new(first.shard(), index, 0)
            .as_u64()
            .to_string()
    });
    let mut view = |number: &str| {
        let rocketmq = &mut clients.rocketmq;
        let fields = [("offset", number)];
        rocketmq.request(&mut world, RequestCode::ViewMessageById, &fields, &[])
    };
    let answers: Vec<_> = guesses.map(|number| view(&number)).collect();
    assert!(
        answers
            .iter()
            .all(|answer| answer.code != 0 && answer.body.is_empty())
    );
    assert!(
        answers.iter().any(|answer| answer.code == 16),
        "it exists: {answers:?}"
    );
}

#[test]
fn topic_permissions_restrict_keys_and_jms_topics() {
    let mut world = world_with_user();
    let mut clients = Clients::connect(&mut world);
    grant(
        &mut world,
        &["c q", "w q", "w x", "w amq.topic", "r x", "r amq.topic"],
    );
    for address in ["x", "amq.topic"] {
        world.change(TopologyChange::SetTopicPermission(TopicPermissionSpec {
            write: "^{username}\\.".into(),
            read: "^{username}\\.".into(),
            ..TopicPermissionSpec::new(USER, address)
        }));
    }
    let copies = Table::new()
        .with("CC", vec![AmqpValue::from("other")])
        .to_bytes();
    let copied = BasicProperties {
        headers: TableRef::parse(&copies).ok(),
        ..PLAIN
    };
    let refusal = |what: &str, key: &str| {
        format!(
            "403 ACCESS_REFUSED - {what} access to topic '{key}' in exchange 'x' in vhost '/' \
             refused for user 'guest'"
        )
    };
    let Clients { amqp, openwire, .. } = &mut clients;
    let reopen = [Method::ChannelCloseOk, Method::ChannelOpen];
    for (answer, expected) in [
        (amqp.publish(&mut world, "x", "guest.a", &PLAIN, b""), None),
        (amqp.call(&mut world, 1, &[bind("q", "x", "guest.#")]), None),
        (
            amqp.publish(&mut world, "x", "a", &PLAIN, b""),
            Some(refusal("write", "a")),
        ),
        (amqp.call(&mut world, 1, &reopen), None),
        (
            amqp.publish(&mut world, "x", "guest.a", &copied, b""),
            Some(refusal("write", "other")),
        ),
        (amqp.call(&mut world, 1, &reopen), None),
        (
            amqp.call(&mut world, 1, &[bind("q", "x", "#")]),
            Some(refusal("read", "#")),
        ),
        (openwire.send(&mut world, topic("guest.a"), ""), None),
        (
            openwire.send(&mut world, topic("a"), ""),
            Some("User guest is not authorized to write to: topic://a".into()),
        ),
        (openwire.consume(&mut world, 1, topic("guest.>"), 1), None),
        (
            openwire.consume(&mut world, 2, topic(">"), 1),
            Some("User guest is not authorized to read from: topic://>".into()),
        ),
    ] {
        let answer = answer.concat();
        match expected {
            Some(text) => assert!(answer.contains(&text), "{answer}"),
            None => assert!(!is_refused(&answer), "{answer}"),
        }
    }
}

#[test]
fn a_revoked_jms_consumer_gets_nothing_more_and_is_closed_even_if_its_client_does_not_obey() {
    let world = &mut world_with_user();
    grant(world, &["r q", "r kept"]);
    let mut client = Clients::connect(world).openwire;
    for (number, name, prefetch) in [(1, "q", 10), (2, "q", 0), (3, "kept", 10)] {
        client.consume(world, number, queue(name), prefetch);
    }
    let mut other = OpenwireTestClient::open(world, "ID:other");
    other.send(world, queue("q"), "held");
    grant(world, &["r kept"]);
    let told = client.receive(world).concat();
    assert_eq!(told.matches("ConsumerControl").count(), 2, "{told}");

    other.send(world, queue("q"), "later");
    other.send(world, queue("kept"), "kept");
    let pull = openwire::MessagePull {
        consumer_id: client.consumer(2, queue("q"), 0).consumer_id,
        timeout: -1,
        ..Default::default()
    };
    client.send_frame(world, &OpenwireCommand::MessagePull(pull));
    world.advance_time(2_000);
    let seen = client.receive(world).concat();
    assert!(seen.contains("kept") && !seen.contains("later"), "{seen}");
    assert_eq!(world.queue_status("q").unwrap().ready, 2);
}

#[test]
fn the_lists_of_rocketmq_show_what_the_user_has_a_right_for() {
    let mut world = world_with_user();
    let mut clients = Clients::connect(&mut world);
    let mut other = RocketmqTestClient::new(&mut world);
    for group in ["CG", "HIDDEN"] {
        other.request(
            &mut world,
            RequestCode::GetSubscriptionGroupConfig,
            &[("group", group)],
            &[],
        );
    }
    grant(&mut world, &["w T", "r CG"]);
    for (code, shown, hidden) in [
        (RequestCode::GetAllTopicListFromNameServer, "\"T\"", "T2"),
        (RequestCode::GetAllTopicConfig, "\"T\"", "T2"),
        (RequestCode::GetAllSubscriptionGroupConfig, "CG", "HIDDEN"),
    ] {
        let list = clients.rocketmq.request(&mut world, code, &[], &[]);
        assert!(
            list.text().contains(shown) && !list.text().contains(hidden),
            "{}",
            list.text()
        );
    }
    let [known, unknown] = ["T2", "absent"].map(|topic| {
        let code = RequestCode::GetRouteInfoByTopic;
        clients
            .rocketmq
            .request(&mut world, code, &[("topic", topic)], &[])
            .text()
            .to_owned()
    });
    assert_eq!(known, unknown);
}

#[test]
fn a_connection_id_of_another_user_ends_no_connection() {
    let mut world = world_with_user();
    let owner = Clients::connect(&mut world).openwire;
    let mut other = OpenwireTestClient::negotiate(&mut world, "ID:c", &OpenwireTestClient::plain());
    let answer = other.connect(&mut world).concat();
    assert!(answer.contains("belongs to another user"), "{answer}");
    assert_eq!(world.closing(owner.session), None);
}

#[test]
fn a_producer_that_reconnects_creates_no_queue_without_a_right() {
    let mut world = harness();
    let mut client =
        OpenwireTestClient::negotiate(&mut world, "ID:c", &OpenwireTestClient::plain());
    let info = ConnectionInfo {
        failover_reconnect: true,
        ..client.connection_info()
    };
    client.send_commands(
        &mut world,
        [
            OpenwireCommand::ConnectionInfo(info),
            client.session_info(1),
        ],
    );
    let producer = OpenwireCommand::ProducerInfo(openwire::ProducerInfo {
        producer_id: Some(client.producer_id()),
        destination: Some(queue("forbidden")),
        ..Default::default()
    });
    assert!(is_refused(&client.request(&mut world, producer).concat()));
    assert_eq!(world.queue_status("forbidden"), None);
}

#[test]
fn a_deleted_user_is_disconnected() {
    let mut world = world_with_user();
    let mut clients = Clients::connect(&mut world);
    let name = USER.into();
    world.change(TopologyChange::DeleteUser { name });
    let received = clients.amqp.receive(&mut world).concat();
    let expected = "0 connection.close 320 CONNECTION_FORCED - user 'guest' is deleted";
    assert!(received.contains(expected), "{received}");
    assert!(world.closing(clients.openwire.session).is_some());
}

#[test]
fn a_user_has_a_limit_of_channels() {
    let mut world = world_with_user();
    let mut first = AmqpTestClient::open(&mut world);
    world.change(TopologyChange::SetUser(UserSpec {
        channels_max: Some(2),
        ..UserSpec::created(USER)
    }));
    let mut second = AmqpTestClient::open(&mut world);
    let refused = "0 connection.close 530 NOT_ALLOWED - number of channels opened for user 'guest' \
                   has reached the maximum allowed user limit of 2";
    let answer = second.call(&mut world, 2, &[Method::ChannelOpen]).concat();
    assert!(answer.contains(refused), "{answer}");
    world.disconnect(second.session);
    let opened = first.call(&mut world, 2, &[Method::ChannelOpen]);
    assert_eq!(opened, ["2 channel.open-ok"]);
}
