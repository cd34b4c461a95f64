//! What a source in RabbitMQ's dialect can ask for: filters, priority, a timeout and direct replies.

use amqp::{BasicProperties, Method, TableRef};
use amqp10::{
    Attach, Described, Descriptor, Detach, Flow, List, Map, Message, Outcome, Performative,
    Properties, STREAM_FILTER, STREAM_MATCH_UNFILTERED, STREAM_OFFSET_SPEC, SenderSettleMode,
    Source, Symbols, Value, descriptor, write_section,
};
use testbed::amqp_client::AmqpTestClient;
use testbed::amqp10_client::{Amqp10Peer, counts, credit, message_with, node, receiver, sender};
use testbed::harness::GatewayHarness;

use crate::management::{Fields, Manager, keyed, manager};

const SQL: &str = "amqp:sql-filter";
const QUORUM: (&str, Value<'static>) = ("x-queue-type", Value::String("quorum"));
const FIRST: (&str, Value<'static>) = (STREAM_OFFSET_SPEC, Value::String("first"));

/// The queue `f` has the messages 0 to 2, with a subject, a number and, but for the last, a filter value.
fn filled(queue_type: &str) -> GatewayHarness {
    let mut node = node();
    let mut peer = manager(&mut node);
    peer.declare(
        &mut node,
        "f",
        &[("x-queue-type", Value::String(queue_type))],
    );
    peer.attach(&mut node, sender(0, "/queues/f"));
    for (n, subject) in (0..).zip(["order.new", "order.paid", "invoice"]) {
        let mut payload = Vec::new();
        let value = [(
            Value::Symbol("x-stream-filter-value"),
            Value::String(subject),
        )];
        if n < 2 {
            write_section(
                descriptor::MESSAGE_ANNOTATIONS,
                Value::Map(Map::of(&value)),
                &mut payload,
            );
        }
        Properties {
            subject: Some(subject),
            ..Properties::default()
        }
        .encode(&mut payload);
        let number = [(Value::String("n"), Value::Int(n))];
        write_section(
            descriptor::APPLICATION_PROPERTIES,
            Value::Map(Map::of(&number)),
            &mut payload,
        );
        write_section(
            descriptor::DATA,
            Value::Binary(n.to_string().as_bytes()),
            &mut payload,
        );
        let transfer = peer.new_transfer(0);
        peer.transfer(&mut node, transfer, &payload);
    }
    node
}

/// Returns the number of filters in effect and the bodies, or the refusal.
fn filtered(node: &mut GatewayHarness, address: &str, filters: Fields<'_>) -> String {
    let described = |name, value| Value::Described(Described::new(Descriptor::Name(name), value));
    let filters = Vec::from_iter(
        filters
            .iter()
            .map(|(name, value)| (Value::Symbol(name), described(*name, value))),
    );
    let source = Source {
        address: Some(address),
        filter: Map::of(&filters),
        ..Source::default()
    };
    let mut peer = Amqp10Peer::open(node);
    let answer = peer.attach(
        node,
        Attach {
            source: Some(source),
            ..receiver(0, "")
        },
    );
    let Some(source) = Attach::decode(&peer.frames[0]).unwrap().source else {
        return answer.replace("attach 0 null; detach 0 ", "");
    };
    let in_effect = source.filter.len();
    let bodies = peer
        .flow(node, credit(0, 0, 10))
        .replace("transfer 0", "")
        .replace("; ", "");
    node.disconnect(peer.session);
    format!("{in_effect}:{bodies}")
}

#[test]
fn a_bare_name_reads_a_stream_from_an_offset() {
    let node = &mut filled("stream");
    assert_eq!(
        filtered(node, "f", &[(STREAM_OFFSET_SPEC, Value::Ulong(1))]),
        "1: 1 2"
    );
}

#[test]
fn a_bare_name_like_rabbitmqs_is_a_durable_queue_without_activemqs_dead_letters() {
    for (is_chosen, address, has_dead_letters) in [
        (true, "new", false),
        (true, "queue://new", true),
        (false, "new", true),
    ] {
        let mut settings = front_amqp10::Amqp10Settings::default();
        settings.amqp.bare_names_like_rabbitmq = Some(is_chosen);
        let node = &mut testbed::amqp10_client::node_with(settings);
        let mut peer = Amqp10Peer::open(node);
        peer.attach(node, sender(0, address));
        let mut payload = Vec::new();
        amqp10::Header {
            durable: true,
            ..amqp10::Header::default()
        }
        .encode(&mut payload);
        write_section(descriptor::DATA, Value::Binary(b"m"), &mut payload);
        let transfer = peer.new_transfer(0);
        peer.transfer(node, transfer, &payload);
        peer.attach(node, receiver(1, address));
        assert_eq!(peer.flow(node, credit(1, 0, 1)), "transfer 1 m");
        peer.settle(node, (0, 0), Outcome::Rejected(amqp10::Rejected::default()));
        assert_eq!(counts(node, "new"), (0, 0));
        let dead = node.queue_status("ActiveMQ.DLQ").map(|it| it.ready);
        assert_eq!(dead, has_dead_letters.then_some(1), "{is_chosen} {address}");
        let names = node.topology().scope(broker::id::NamespaceId::DEFAULT);
        assert_eq!(
            names.queue("new").unwrap().id.durability(),
            broker::id::Durability::Durable
        );
    }
}

#[test]
fn a_stream_is_read_from_an_offset_and_by_filter_values() {
    let node = &mut filled("stream");
    let values = (
        STREAM_FILTER,
        Value::List(List::of(&[Value::String("order.paid")])),
    );
    for (filters, expected) in [
        (vec![], "0:"),
        (vec![FIRST], "1: 0 1 2"),
        (vec![(STREAM_OFFSET_SPEC, Value::Ulong(1))], "1: 1 2"),
        (vec![(STREAM_OFFSET_SPEC, Value::Symbol("last"))], "1: 2"),
        (vec![(STREAM_OFFSET_SPEC, Value::Timestamp(0))], "1: 0 1 2"),
        (
            vec![(STREAM_OFFSET_SPEC, Value::String("soon"))],
            "amqp:precondition-failed",
        ),
        (vec![FIRST, values], "2: 1"),
        (
            vec![FIRST, values, (STREAM_MATCH_UNFILTERED, Value::Bool(true))],
            "3: 1 2",
        ),
        (vec![FIRST, values, (SQL, Value::String("n = 0"))], "3:"),
        (
            vec![FIRST, (SQL, Value::String("n =")), ("other", Value::Null)],
            "1: 0 1 2",
        ),
        (vec![FIRST; 17], "amqp:resource-limit-exceeded"),
    ] {
        assert_eq!(
            filtered(node, "/queues/f", &filters),
            expected,
            "{filters:?}"
        );
    }
}

#[test]
fn an_empty_filter_value_counts_as_none() {
    let (node, mut payload) = (&mut filled("stream"), Vec::new());
    let empty = [(Value::Symbol("x-stream-filter-value"), Value::String(""))];
    write_section(
        descriptor::MESSAGE_ANNOTATIONS,
        Value::Map(Map::of(&empty)),
        &mut payload,
    );
    write_section(descriptor::DATA, Value::Binary(b"3"), &mut payload);
    let mut peer = Amqp10Peer::open(node);
    peer.attach(node, sender(0, "/queues/f"));
    let transfer = peer.new_transfer(0);
    peer.transfer(node, transfer, &payload);
    let (values, unfiltered) = (
        (STREAM_FILTER, Value::String("order.paid")),
        (STREAM_MATCH_UNFILTERED, Value::Bool(true)),
    );
    assert_eq!(filtered(node, "/queues/f", &[FIRST, values]), "2: 1");
    assert_eq!(
        filtered(node, "/queues/f", &[FIRST, values, unfiltered]),
        "3: 1 2 3"
    );
}

#[test]
fn expressions_work_on_every_queue() {
    let (subject, number) = (
        keyed(&[("subject", Value::String("&p:order."))]),
        keyed(&[("n", Value::Ubyte(2))]),
    );
    let subject = ("amqp:properties-filter", Value::Map(Map::of(&subject)));
    let number = (
        "amqp:application-properties-filter",
        Value::Map(Map::of(&number)),
    );
    for queue_type in ["classic", "quorum"] {
        let node = &mut filled(queue_type);
        for (filters, expected) in [
            (vec![subject], "1: 0 1"),
            (vec![number], "1: 2"),
            (vec![subject, (SQL, Value::String("n % 2 != 0"))], "2: 1"),
            (
                vec![("apache.org:selector-filter:string", Value::String("n > 0"))],
                "1: 1 2",
            ),
            (vec![(SQL, Value::String("n ="))], "amqp:invalid-field"),
            (vec![FIRST], "amqp:precondition-failed"),
        ] {
            assert_eq!(
                filtered(node, "/queues/f", &filters),
                expected,
                "{queue_type} {filters:?}"
            );
        }
        assert_eq!(counts(node, "f"), (3, 0));
    }
}

#[test]
fn a_refused_source_on_an_exchange_leaves_no_queue() {
    let node = &mut node();
    assert_eq!(
        filtered(node, "/topic/a", &[FIRST]),
        "amqp:precondition-failed"
    );
    let mut peer = Amqp10Peer::open(node);
    peer.attach(node, sender(0, "/topic/a"));
    assert_eq!(peer.publish(node, 0, &["a"]), "disposition 0..0 released");
}

fn consumer(node: &mut GatewayHarness, property: &str, value: Value<'_>) -> Amqp10Peer {
    let (mut peer, properties) = (Amqp10Peer::open(node), [(Value::Symbol(property), value)]);
    peer.attach(
        node,
        Attach {
            properties: Map::of(&properties),
            ..receiver(0, "/queues/w")
        },
    );
    peer
}

fn producer(node: &mut GatewayHarness, arguments: Fields<'_>) -> Amqp10Peer {
    let mut peer = manager(node);
    peer.declare(node, "w", arguments);
    peer.attach(node, sender(0, "/queues/w"));
    peer
}

#[test]
fn the_higher_priority_is_served_while_it_has_credit() {
    let node = &mut node();
    let mut producer = producer(node, &[]);
    let [mut low, mut high] =
        [0, 5].map(|priority| consumer(node, "rabbitmq:priority", Value::Int(priority)));
    low.flow(node, credit(0, 0, 9));
    high.flow(node, credit(0, 0, 2));
    producer.publish(node, 0, &["a", "b", "c"]);
    assert_eq!(high.read(node), "transfer 0 a; transfer 0 b");
    assert_eq!(low.read(node), "transfer 0 c");
}

#[test]
fn a_single_active_consumer_learns_when_it_is_active() {
    let is_active = |peer: &Amqp10Peer, frame: usize| {
        Flow::decode(&peer.frames[frame])
            .unwrap()
            .properties
            .get("rabbitmq:active")?
            .as_bool()
    };
    let node = &mut node();
    let mut producer = producer(
        node,
        &[QUORUM, ("x-single-active-consumer", Value::Bool(true))],
    );
    let [mut first, mut second] =
        [(); 2].map(|()| consumer(node, "rabbitmq:priority", Value::Int(0)));
    assert_eq!(
        (is_active(&first, 1), is_active(&second, 1)),
        (Some(true), Some(false))
    );
    first.flow(node, credit(0, 0, 1));
    second.flow(node, credit(0, 0, 1));
    producer.publish(node, 0, &["a", "b"]);
    assert_eq!(
        (first.read(node), second.read(node)),
        ("transfer 0 a".into(), String::new())
    );
    node.disconnect(first.session);
    assert_eq!(second.read(node), "flow 0 count=0 credit=1; transfer 0 a");
    assert_eq!(is_active(&second, 0), Some(true));
}

#[test]
fn an_overdue_delivery_is_released_and_its_link_waits_for_the_settlement() {
    let node = &mut node();
    producer(node, &[QUORUM]).publish(node, 0, &["a"]);
    let mut slow = consumer(node, "rabbitmq:consumer-timeout", Value::Uint(1000));
    assert_eq!(slow.flow(node, credit(0, 0, 9)), "transfer 0 a");
    node.advance_time(1500);
    assert_eq!(slow.read(node), "disposition 0..0 released");
    let log = node.take_log_lines().concat();
    assert!(log.contains("consumer of queue \"w\" timed out"), "{log}");
    assert_eq!(slow.flow(node, credit(0, 1, 9)), "");
    assert_eq!(counts(node, "w"), (1, 0));
    assert_eq!(slow.settle(node, (0, 0), Outcome::Accepted), "transfer 0 a");

    node.advance_time(1500);
    let detach = Performative::Detach(Detach {
        handle: 0,
        closed: true,
        error: None,
    });
    assert_eq!(
        slow.send(node, detach),
        "disposition 1..1 released; detach 0"
    );
    assert_eq!(slow.settle(node, (1, 1), Outcome::Accepted), "");
    assert_eq!(counts(node, "w"), (1, 0));
}

fn consume(queue: &str) -> Method<'_> {
    Method::BasicConsume {
        queue,
        consumer_tag: "c",
        no_local: false,
        no_ack: true,
        exclusive: false,
        nowait: false,
        arguments: TableRef::EMPTY,
    }
}

#[test]
fn a_client_of_amqp_0_9_1_replies_directly() {
    let node = &mut node();
    let (mut requester, mut other) = (Amqp10Peer::open(node), manager(node));
    let source = Source {
        dynamic: true,
        capabilities: Symbols::of(&["rabbitmq:volatile-queue"]),
        ..Source::default()
    };
    requester.attach(
        node,
        Attach {
            source: Some(source),
            snd_settle_mode: SenderSettleMode::Settled,
            ..receiver(0, "")
        },
    );
    let address = Attach::decode(&requester.frames[0])
        .unwrap()
        .source
        .unwrap()
        .address
        .unwrap()
        .to_owned();
    let queue = address.strip_prefix("/queues/").unwrap();
    requester.attach(node, sender(1, "/queues/q"));
    let transfer = requester.new_transfer(1);
    requester.transfer(
        node,
        transfer,
        &message_with(
            &Properties {
                reply_to: Some(&address),
                ..Properties::default()
            },
            "ask",
        ),
    );

    let mut replier = AmqpTestClient::open(node);
    let received = replier.call(node, 1, &[consume("q")]).concat();
    assert!(
        received.contains(&format!("reply-to={queue}")),
        "{received}"
    );
    replier.publish(node, "", queue, &BasicProperties::default(), b"re");
    assert_eq!(
        requester.flow(node, credit(0, 0, 1)),
        "transfer 0 re settled"
    );

    assert_eq!(
        other.attach(node, receiver(0, &address)),
        "attach 0 null; detach 0 amqp:resource-locked"
    );
    assert_eq!(
        other.request(node, &format!("DELETE {address}"), &[]),
        "200"
    );
    assert_eq!(other.request(node, &format!("GET {address}"), &[]), "200");
    requester.send(
        node,
        Performative::Detach(Detach {
            handle: 0,
            closed: true,
            error: None,
        }),
    );
    assert!(
        other
            .request(node, &format!("GET {address}"), &[])
            .starts_with("404")
    );
}

#[test]
fn a_client_of_amqp_0_9_1_gets_a_direct_reply() {
    let node = &mut node();
    let mut requester = AmqpTestClient::open(node);
    requester.call(node, 1, &[consume("amq.rabbitmq.reply-to")]);
    let properties = BasicProperties {
        reply_to: Some(b"amq.rabbitmq.reply-to"),
        ..BasicProperties::default()
    };
    requester.publish(node, "", "q", &properties, b"ask");

    let mut replier = Amqp10Peer::open(node);
    replier.attach(node, receiver(0, "/queues/q"));
    replier.flow(node, credit(0, 0, 1));
    let to = Message::scan(&replier.messages[0])
        .unwrap()
        .properties
        .reply_to;
    let reply = message_with(
        &Properties {
            to,
            ..Properties::default()
        },
        "answer",
    );
    replier.attach(node, sender(1, ""));
    let transfer = replier.new_transfer(1);
    assert_eq!(
        replier.transfer(node, transfer, &reply),
        "disposition 0..0 accepted"
    );
    assert!(requester.receive(node).concat().contains("answer"));
}

#[test]
fn a_quorum_queue_or_stream_accepts_a_message_without_a_header_after_its_sync() {
    for queue_type in ["quorum", "stream"] {
        let node = &mut filled(queue_type);
        let mut peer = Amqp10Peer::open(node);
        peer.attach(node, sender(0, "/queues/f"));
        let mut payload = Vec::new();
        write_section(descriptor::DATA, Value::Binary(b"a"), &mut payload);
        node.stop_log();
        let transfer = peer.new_transfer(0);
        assert_eq!(peer.transfer(node, transfer, &payload), "");
        node.continue_log();
        assert_eq!(peer.read(node), "disposition 0..0 accepted");
    }
}

#[test]
fn a_planned_stop_applies_no_default_outcome() {
    for (ending, left) in [("client", 0), ("drain", 3), ("stop", 3)] {
        let node = &mut filled("classic");
        let mut peer = Amqp10Peer::open(node);
        let source = Some(Source {
            address: Some("/queues/f"),
            default_outcome: Some(Outcome::Accepted),
            ..Source::default()
        });
        peer.attach(
            node,
            Attach {
                source,
                ..receiver(0, "")
            },
        );
        peer.flow(node, credit(0, 0, 3));
        match ending {
            "drain" => node.dismiss(peer.session),
            "stop" => node.stop(),
            _ => {}
        }
        node.disconnect(peer.session);
        assert_eq!(counts(node, "f"), (left, 0), "{ending}");
    }
}

#[test]
fn modified_names_the_time_of_a_retry_in_a_quorum_queue() {
    let backing_off = [
        QUORUM,
        ("x-delayed-retry-type", Value::String("all")),
        ("x-delayed-retry-min", Value::Int(100)),
    ];
    let [timestamp, long]: [fn(i64) -> Value<'static>; 2] = [Value::Timestamp, Value::Long];
    for (arguments, typed, asked_ms, waited_ms) in [
        (&backing_off[..], timestamp, 4000, 4000),
        (&backing_off[..], timestamp, 50, 50),
        (&backing_off[..], timestamp, -1, 100),
        (&[QUORUM][..], long, 4000, 4000),
        (&[][..], timestamp, 4000, 0),
    ] {
        let node = &mut node();
        let mut peer = manager(node);
        peer.declare(node, "jobs", arguments);
        peer.attach(node, sender(0, "/queues/jobs"));
        peer.publish(node, 0, &["work"]);
        let mut worker = Amqp10Peer::open(node);
        worker.attach(node, receiver(0, "/queues/jobs"));
        assert_eq!(worker.flow(node, credit(0, 0, 9)), "transfer 0 work");
        let due = typed(node.now().0.cast_signed() + asked_ms);
        let annotations = [(Value::Symbol("x-opt-delivery-time"), due)];
        let modified = amqp10::Modified {
            message_annotations: Map::of(&annotations),
            ..amqp10::Modified::default()
        };
        let mut frames = worker.settle(node, (0, 0), Outcome::Modified(modified));
        if waited_ms > 0 {
            node.advance_time(waited_ms - 1);
            assert_eq!(frames + &worker.read(node), "", "{asked_ms}");
            node.advance_time(1);
            frames = worker.read(node);
        }
        assert_eq!(frames, "transfer 0 work", "{asked_ms}");
    }
}

#[test]
fn a_quorum_queue_delivers_at_the_annotated_time_and_not_for_a_token() {
    let node = &mut node();
    let mut peer = manager(node);
    peer.declare(node, "jobs", &[QUORUM]);
    peer.attach(node, sender(0, "/queues/jobs"));
    let due = Value::Timestamp(node.now().0.cast_signed() + 4000);
    let annotations = [(Value::Symbol("x-opt-delivery-time"), due)];
    let mut payload = Vec::new();
    write_section(
        descriptor::MESSAGE_ANNOTATIONS,
        Value::Map(Map::of(&annotations)),
        &mut payload,
    );
    write_section(descriptor::DATA, Value::Binary(b"work"), &mut payload);
    let transfer = peer.new_transfer(0);
    peer.transfer(node, transfer, &payload);
    let mut worker = Amqp10Peer::open(node);
    worker.attach(node, receiver(0, "/queues/jobs"));
    assert_eq!(worker.flow(node, credit(0, 0, 9)), "");
    node.advance_time(3999);
    assert_eq!(worker.read(node), "");
    node.advance_time(1);
    assert_eq!(worker.read(node), "transfer 0 work");
    let tokens = [(Value::Symbol("rabbitmq:deferral-tokens"), Value::Null)];
    let flow = Flow {
        properties: Map::of(&tokens),
        ..credit(0, 1, 9)
    };
    let answer = worker.flow(node, flow);
    assert!(answer.contains("amqp:not-implemented"), "{answer}");
}

#[test]
fn a_sole_connection_cannot_ask_to_replace_another() {
    let node = &mut node();
    let policy = [(
        Value::Symbol("sole-connection-enforcement-policy"),
        Value::Uint(1),
    )];
    let open = amqp10::Open {
        container_id: "one",
        desired_capabilities: Symbols::of(&["sole-connection-for-container"]),
        properties: Map::of(&policy),
        ..amqp10::Open::default()
    };
    let answer = Amqp10Peer::connect(node).log_in(node, "guest", "guest", open);
    assert!(answer.contains("close amqp:not-implemented"), "{answer}");
}
