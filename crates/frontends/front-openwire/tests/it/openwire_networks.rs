//! Tests of ActiveMQ's networks of brokers: where messages go.

use amqp::{BasicProperties, Method};
use front_openwire::BridgeOptions;
use gateway::frontend::StompDialect;
use openwire::*;

use testbed::amqp_client::AmqpTestClient;
use testbed::broker_network::{BrokerNetwork, connector, duplex};
use testbed::openwire_client::{OpenwireTestClient, queue, topic};

const A: usize = 0;
const B: usize = 1;
const C: usize = 2;

fn pair(options: BridgeOptions) -> BrokerNetwork {
    BrokerNetwork::new(&[(A, connector("b", options))])
}

fn far(ttl: i32) -> BridgeOptions {
    BridgeOptions {
        message_ttl: ttl,
        consumer_ttl: ttl,
        ..duplex()
    }
}

fn chain(options: &BridgeOptions) -> BrokerNetwork {
    BrokerNetwork::new(&[
        (A, connector("b", options.clone())),
        (B, connector("c", options.clone())),
    ])
}

fn ring() -> BrokerNetwork {
    BrokerNetwork::new(&[(A, "b"), (B, "c"), (C, "a")].map(|(at, to)| (at, connector(to, far(3)))))
}

#[test]
fn a_queue_is_forwarded_only_while_the_peer_consumes_it() {
    let mut network = pair(BridgeOptions::default());
    network.send(A, &queue("q"), "1 2");
    network.advance_time(500);
    assert_eq!(network.stored(B, "q"), None);
    let mut remote = network.consumer(B, queue("q"));
    assert_eq!(network.take(&mut remote), "1 2");
    let path = remote.jms.dispatched[0].message.broker_path.clone();
    assert_eq!(
        path,
        Some(vec![BrokerId {
            value: "ID:troika-a".into()
        }])
    );
    let mut local = network.consumer(A, queue("q"));
    network.send(A, &queue("q"), "3 4");
    assert_eq!(network.take(&mut local), "3 4", "local consumers go first");
    network.send(B, &queue("q"), "5");
    assert_eq!(network.take(&mut remote), "5");
    network.close(local);
    network.close(remote);
    network.settle();
    network.send(A, &queue("q"), "6");
    network.advance_time(500);
    assert_eq!([A, B].map(|at| network.stored(at, "q")), [Some(1), Some(0)]);
    assert_eq!([A, B].map(|at| network.link(at).counters.forwarded), [2, 2]);
}

#[test]
fn both_ends_of_a_duplex_bridge_count_both_directions() {
    let mut network = pair(duplex());
    for (from, to, destination, texts) in [(A, B, queue("q"), "1 2 3"), (B, A, topic("t"), "4 5")] {
        let mut consumer = network.consumer(to, destination.clone());
        network.send(from, &destination, texts);
        assert_eq!(network.take(&mut consumer), texts);
    }
    for (at, is_accepted) in [(A, false), (B, true)] {
        let link = network.link(at);
        // The body of a text begins with four bytes for its length.
        assert_eq!(
            (link.counters.forwarded, link.counters.forwarded_bytes),
            (5, 25)
        );
        assert_eq!(
            (link.is_accepted, link.source.uri.is_some()),
            (is_accepted, is_accepted)
        );
    }
}

#[test]
fn lists_choose_the_destinations() {
    let mut network = pair(BridgeOptions {
        dynamically_included: vec![queue("in.>"), topic("in.>")],
        statically_included: vec![queue("always")],
        excluded: vec![queue("in.secret"), topic("in.secret")],
        ..BridgeOptions::default()
    });
    for kind in [queue, topic] {
        let mut consumers =
            ["in.>", "in.secret", "out"].map(|name| network.consumer(B, kind(name)));
        for name in ["in.a", "in.secret", "out"] {
            network.send(A, &kind(name), name);
        }
        assert_eq!(
            consumers.each_mut().map(|it| network.take(it)),
            ["in.a", "", ""]
        );
    }
    network.send(A, &queue("always"), "1");
    network.settle();
    assert_eq!(network.stored(B, "always"), Some(1));
}

#[test]
fn only_without_conduit_a_selector_holds_at_the_source() {
    for (conduit_subscriptions, left) in [(true, 0), (false, 1)] {
        let mut network = pair(BridgeOptions {
            conduit_subscriptions,
            ..BridgeOptions::default()
        });
        let mut client = network.client(B);
        let info = ConsumerInfo {
            selector: Some("JMSPriority = 9".into()),
            ..client.jms.consumer(1, queue("q"), 9)
        };
        client
            .jms
            .request(&mut network.brokers[B], OpenwireCommand::ConsumerInfo(info));
        network.send(A, &queue("q"), "1");
        assert_eq!(network.take(&mut client), "");
        assert_eq!(network.stored(A, "q"), Some(left));
    }
}

#[test]
fn a_duplex_bridge_carries_a_request_and_its_reply() {
    for (from, to) in [(A, B), (B, A)] {
        for replies in [
            Destination::new(DestinationKind::TempQueue, "ID:x:1"),
            Destination::new(DestinationKind::TempTopic, "ID:x:2"),
        ] {
            let mut network = pair(duplex());
            let (mut service, mut asking) =
                (network.consumer(to, queue("ask")), network.client(from));
            let world = &mut network.brokers[from];
            asking.jms.request(
                world,
                asking.jms.temporary(replies.clone(), DestinationInfo::ADD),
            );
            asking.jms.consume(world, 1, replies.clone(), 9);
            network.send(from, &queue("ask"), "question");
            assert_eq!(network.take(&mut service), "question");
            network.send(to, &replies, "answer");
            assert_eq!(network.take(&mut asking), "answer");
            network.close(asking);
            network.settle();
            let late = service.jms.send(&mut network.brokers[to], replies, "late");
            assert!(late[0].contains("DestinationDoesNotExist"), "{late:?}");
        }
    }
}

#[test]
fn a_time_to_live_limits_the_hops() {
    for (options, expected, at_b) in [
        (far(1), "", None),
        (far(2), "1", Some(0)),
        (far(-1), "1", Some(0)),
        (
            BridgeOptions {
                message_ttl: 1,
                ..far(2)
            },
            "",
            Some(1),
        ),
    ] {
        let mut network = chain(&options);
        let mut consumer = network.consumer(C, queue("q"));
        network.send(A, &queue("q"), "1");
        network.advance_time(2_000);
        assert_eq!(network.take(&mut consumer), expected);
        assert_eq!(network.stored(B, "q"), at_b.or(Some(0)));
    }
}

#[test]
fn a_ring_delivers_a_topic_once_and_forgets_its_demand() {
    let mut network = ring();
    let mut consumers = [A, B, C].map(|at| network.consumer(at, topic("t")));
    for from in [A, B, C] {
        network.advance_time(1);
        network.send(from, &topic("t"), "1 2");
        assert_eq!(consumers.each_mut().map(|it| network.take(it)), ["1 2"; 3]);
    }
    consumers.into_iter().for_each(|it| network.close(it));
    let consumer = network.consumer(A, queue("q"));
    network.close(consumer);
    network.settle();
    for broker in &network.brokers {
        assert_eq!(broker.queue_status("q").unwrap().consumers, 0);
        assert_eq!(broker.topology().queue_count(), 1);
    }
}

#[test]
fn messages_follow_a_consumer_that_has_moved() {
    for (replay_when_no_consumers, expected) in [(None, "1 2"), (Some(false), "")] {
        let mut network = chain(&BridgeOptions {
            replay_when_no_consumers,
            ..far(2)
        });
        network.send(A, &queue("q"), "1 2");
        let mut before = network.consumer(C, queue("q"));
        assert_eq!(network.received(&mut before), "1 2");
        network.close(before);
        network.settle();
        let mut after = network.consumer(A, queue("q"));
        assert_eq!(network.take(&mut after), "", "not before the delay");
        network.advance_time(3_000);
        assert_eq!(network.take(&mut after), expected);
    }
}

#[test]
fn a_message_does_not_circle_while_the_consumer_is_busy() {
    let mut network = ring();
    let mut busy = network.client(C);
    busy.jms.consume(&mut network.brokers[C], 1, queue("q"), 1);
    network.settle();
    network.brokers[C].alarm(gateway::frontend::Alarms {
        memory: true,
        disk: false,
    });
    network.send(A, &queue("q"), &["m"; 2_100].join(" "));
    network.advance_time(3_000);
    assert_eq!(
        [A, B].map(|at| network.stored(at, "q")),
        [Some(1_000), Some(1_100)]
    );
}

fn subscribe(network: &mut BrokerNetwork, at: usize) -> testbed::broker_network::NetworkClient {
    let mut client = network.client(at);
    network.brokers[at].disconnect(client.jms.session);
    client.jms = OpenwireTestClient::open(&mut network.brokers[at], "ID:durable");
    let info = ConsumerInfo {
        subscription_name: Some("s".into()),
        ..client.jms.consumer(1, topic("t"), 9)
    };
    client.jms.request(
        &mut network.brokers[at],
        OpenwireCommand::ConsumerInfo(info),
    );
    network.advance_time(300);
    client
}

fn unsubscribe(network: &mut BrokerNetwork) {
    let mut client = OpenwireTestClient::open(&mut network.brokers[B], "ID:durable");
    let info = RemoveSubscriptionInfo {
        client_id: Some("client-ID:durable".into()),
        subscription_name: Some("s".into()),
        ..RemoveSubscriptionInfo::default()
    };
    let answers = client.request(
        &mut network.brokers[B],
        OpenwireCommand::RemoveSubscriptionInfo(info),
    );
    assert!(answers[0].starts_with("Response"), "{answers:?}");
}

const COLLECTED: &str = "amq.sub.NC_b_inbound_a.NC-DS_a_t";

#[test]
fn a_durable_subscription_collects_while_the_bridge_is_down() {
    let mut network = pair(BridgeOptions::default());
    let away = subscribe(&mut network, B);
    network.close(away);
    network.crash(A);
    network.send(A, &topic("t"), "1 2");
    assert_eq!(network.stored(A, COLLECTED), Some(2));
    network.advance_time(300);
    let mut back = subscribe(&mut network, B);
    assert_eq!(network.take(&mut back), "1 2");
    network.close(back);
    unsubscribe(&mut network);
    network.advance_time(300);
    assert_eq!(network.stored(A, COLLECTED), None);
}

#[test]
fn a_relayed_subscription_stays_while_its_binding_waits_for_the_log() {
    let mut network = chain(&far(2));
    network.advance_time(300);
    // The next sweep finds a changed topology.
    network.send(B, &queue("new"), "0");
    network.brokers[B].stop_log();
    let away = subscribe(&mut network, C);
    network.brokers[B].continue_log();
    network.close(away);
    network.advance_time(300);
    network.send(A, &topic("t"), "1 2");
    let mut back = subscribe(&mut network, C);
    assert_eq!(network.take(&mut back), "1 2");
}

#[test]
fn only_synchronizing_ends_a_subscription_whose_removal_was_missed() {
    for (sync_durable_subs, left) in [(false, Some(0)), (true, None)] {
        let mut network = pair(BridgeOptions {
            sync_durable_subs,
            ..BridgeOptions::default()
        });
        let away = subscribe(&mut network, B);
        network.close(away);
        network.cut(|_| true);
        network.advance_time(300);
        assert_eq!(network.stored(A, COLLECTED), Some(0));
        network.cut(|_| true);
        unsubscribe(&mut network);
        network.advance_time(600);
        assert_eq!(network.stored(A, COLLECTED), left);
    }
}

#[test]
fn amqp_consumers_and_bindings_are_demand() {
    let mut network = pair(BridgeOptions::default());
    network.send(B, &queue("q"), "local");
    let mut rabbit = AmqpTestClient::open(&mut network.brokers[B]);
    let arguments = Default::default();
    let consume = Method::BasicConsume {
        queue: "q",
        consumer_tag: "c",
        no_local: false,
        no_ack: true,
        exclusive: false,
        nowait: false,
        arguments,
    };
    let bind = Method::QueueBind {
        queue: "q",
        exchange: "amq.topic",
        routing_key: "news.#",
        nowait: false,
        arguments,
    };
    rabbit.call(&mut network.brokers[B], 1, &[consume, bind]);
    network.advance_time(300);
    network.send(A, &queue("q"), "by-queue");
    network.send(A, &topic("news.eu"), "by-topic");
    let mut sender = AmqpTestClient::open(&mut network.brokers[A]);
    sender.publish(
        &mut network.brokers[A],
        "",
        "q",
        &BasicProperties::default(),
        b"by-amqp",
    );
    network.settle();
    let received = rabbit.receive(&mut network.brokers[B]);
    let bodies = Vec::from_iter(received.iter().filter_map(|line| line.rsplit(": ").next()));
    assert_eq!(bodies, ["by-queue", "by-topic", "by-amqp"]);
}

#[test]
fn a_subscriber_in_rabbitmqs_stomp_is_demand_with_its_selector() {
    let mut network = pair(BridgeOptions {
        conduit_subscriptions: false,
        ..BridgeOptions::default()
    });
    let session = network.brokers[B].connect_stomp(StompDialect::Rabbitmq);
    let frames = b"CONNECT\nlogin:guest\npasscode:guest\n\n\0\
        SUBSCRIBE\nid:1\ndestination:/queue/q\nselector:colour = 'red'\n\n\0\
        SUBSCRIBE\nid:2\ndestination:/queue/all\n\n\0";
    network.brokers[B].send(session, frames);
    // The sweep must add no demand without the selector.
    network.advance_time(300);
    network.send(A, &queue("q"), "unselected");
    network.send(A, &queue("all"), "forwarded");
    network.settle();
    assert_eq!(network.stored(A, "q"), Some(1));
    assert_eq!(network.stored(A, "all"), Some(0));
    network.brokers[B].disconnect(session);
    network.settle();
    network.send(A, &queue("all"), "later");
    network.settle();
    assert_eq!(network.stored(A, "all"), Some(1));
}

#[test]
fn a_virtual_topic_that_is_bridged_with_its_queue_is_reported() {
    let mut network = pair(BridgeOptions::default());
    let mut consumer = network.consumer(B, queue("Consumer.x.VirtualTopic.t"));
    network.send(A, &topic("VirtualTopic.t"), "1");
    assert_eq!(network.take(&mut consumer), "1");
    assert_eq!(network.brokers[A].take_log_lines(), [""; 0]);
    network.consumer(B, topic("VirtualTopic.>"));
    network.send(A, &topic("VirtualTopic.t"), "2 3");
    let lines = network.brokers[A].take_log_lines();
    assert!(
        matches!(&*lines, [line] if line.contains("both the virtual topic")),
        "{lines:?}"
    );
}

#[test]
fn many_consumers_are_replayed_in_slices_while_they_change() {
    let mut network = pair(BridgeOptions {
        conduit_subscriptions: false,
        ..BridgeOptions::default()
    });
    network.cut(|_| true);
    let [mut first, mut second] = [B, B].map(|at| network.client(at));
    let world = &mut network.brokers[B];
    for number in 0..1_500 {
        first.jms.consume(world, number, queue("q"), 1);
    }
    second.jms.consume(world, 0, queue("q"), 1);
    network.brokers[A].advance_time(100);
    network.settle();
    let demand = |network: &BrokerNetwork| network.brokers[A].queue_status("q").unwrap().consumers;
    assert!(
        (1..1_500).contains(&demand(&network)),
        "{}",
        demand(&network)
    );
    let world = &mut network.brokers[B];
    // The first client is listed, and the second is not.
    first
        .jms
        .request(world, first.jms.remove(first.jms.consumer_id(1_499), 0));
    first.jms.consume(world, 2_000, queue("q"), 1);
    second
        .jms
        .request(world, second.jms.remove(second.jms.consumer_id(0), 0));
    second.jms.consume(world, 1, queue("q"), 1);
    network.advance_time(100);
    assert_eq!(demand(&network), 1_501);
    network.close(first);
    network.close(second);
    network.settle();
    assert_eq!(demand(&network), 0);
}
