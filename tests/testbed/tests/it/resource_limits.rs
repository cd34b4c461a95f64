//! Tests of resource limits: a client that exceeds one gets an error in its own protocol, and other
//! clients are still served.

use amqp::{ChannelNumber, Method, encode};
use broker::topology::TopologyLimits;
use gateway::frontend::{Frontend, Protocol, UNAUTHENTICATED_BYTES_MAX};
use openwire::{
    Destination, DestinationInfo, KeepAliveInfo, MessageDispatch, MessagePull, OpenwireCommand,
    ProducerInfo, WireFormatOptions,
};
use remoting::{FrameWriter, Opaque, Prefix, RequestCode as Code, Version};

use testbed::amqp_client::{self, bind, consume, declare, exchange};
use testbed::harness::GatewayHarness;
use testbed::openwire_client::{self, queue};
use testbed::rocketmq_client;

/// Low topology limits; the broker's own addresses use part of them.
const FEW: TopologyLimits = TopologyLimits {
    addresses: 40,
    queues: 30,
    bindings: 50,
    groups: 8,
    users: 4,
    namespaces: 2,
    policies: 10,
    policy_name_bytes: 255,
    permissions: 10,
    parameters: 1,
    recall_marks: 8,
    jobs: 8,
    retained: 8,
    name_bytes: 255,
};

/// Its users have full access, and thus no share: they reach the limits themselves.
fn with_few_names(frontends: Vec<(Protocol, Box<dyn Frontend>)>) -> GatewayHarness {
    let mut world = GatewayHarness::limited(frontends, FEW);
    world.permit_everything();
    world
}

/// Calls `send` until an answer reports a limit, and returns that answer.
fn call_until_refused(most: usize, mut send: impl FnMut(usize) -> Vec<String>) -> String {
    for number in 0..most {
        let mut received = send(number).into_iter();
        if let Some(line) = received.find(|line| line.contains("reached") || line.contains("busy"))
        {
            return line;
        }
    }
    panic!("{most} are not too many");
}

#[test]
fn names_are_limited_over_amqp() {
    let mut world = with_few_names(amqp_client::frontends());
    let mut client = amqp_client::AmqpTestClient::open(&mut world);
    let names: Vec<_> = (0..100).map(|n| format!("n{n}")).collect();
    client.call(&mut world, 1, &[declare("first")]);
    let mut again = |world: &mut GatewayHarness, method: Method<'_>| {
        let received = client.call(world, 1, &[method]);
        if received.iter().any(|line| line.contains("channel.close ")) {
            client.call(world, 1, &[Method::ChannelCloseOk, Method::ChannelOpen]);
        }
        received
    };
    for (make, expected) in [
        (
            (|name| declare(name)) as fn(&str) -> Method<'_>,
            "1 channel.close 406 PRECONDITION_FAILED - cannot declare queue 'n29': queue limit in cluster (30) is reached (50/10)",
        ),
        (
            |name| exchange(name, "direct"),
            "1 channel.close 406 PRECONDITION_FAILED - cannot declare exchange 'n20' in vhost '/': exchange limit of 40 is reached (40/10)",
        ),
        (
            |name| bind("first", "amq.direct", name),
            "1 channel.close 406 PRECONDITION_FAILED - the limit of 50 bindings is reached (50/20)",
        ),
    ] {
        let refused = call_until_refused(100, |n| again(&mut world, make(&names[n])));
        assert_eq!(refused, expected);
    }
    let mut other = amqp_client::AmqpTestClient::open(&mut world);
    let received = other.publish(
        &mut world,
        "",
        "first",
        &amqp::BasicProperties::default(),
        b"x",
    );
    assert!(received.is_empty(), "{received:?}");
    let received = other.call(&mut world, 1, &[amqp_client::get("first")]);
    assert!(received[0].contains("basic.get-ok"), "{received:?}");
}

#[test]
fn channels_and_consumers_are_limited_over_amqp() {
    // Only `--all` takes the time for the default.
    let mut settings = front_amqp::AmqpSettings::default();
    let consumers_max = support::seed_count(settings.amqp.consumer_max_per_channel);
    settings.amqp.consumer_max_per_channel = consumers_max;
    let mut world = GatewayHarness::new(amqp_client::frontends_with(settings));
    let mut client = amqp_client::AmqpTestClient::open(&mut world);
    let refused = call_until_refused(10, |n| {
        let mut bytes = Vec::new();
        for number in 0..500 {
            let channel = ChannelNumber(n as u16 * 500 + number + 2);
            encode::method(&mut bytes, channel, &Method::ChannelOpen);
        }
        world.send(client.session, &bytes);
        client.receive(&mut world)
    });
    assert_eq!(
        refused,
        "0 connection.close 530 NOT_ALLOWED - number of channels opened (2047) has reached the \
         negotiated channel_max (2047) (20/10)"
    );
    let mut client = amqp_client::AmqpTestClient::open(&mut world);
    let refused = call_until_refused(132, |n| {
        let name = format!("q{n}");
        let tags: Vec<_> = (0..500).map(|number| format!("c{n}-{number}")).collect();
        let mut methods = vec![declare(&name)];
        methods.extend(tags.iter().map(|tag| consume(&name, tag)));
        client.call(&mut world, 1, &methods)
    });
    assert_eq!(
        refused,
        format!(
            "0 connection.close 530 NOT_ALLOWED - reached maximum ({consumers_max}) of consumers per \
             channel (60/20)"
        )
    );
}

#[test]
fn connection_resources_are_limited_over_openwire() {
    let mut world = openwire_client::harness();
    let mut client = openwire_client::OpenwireTestClient::open(&mut world, "ID:1");
    let failure = "ConnectionError ResourceAllocationException: ";
    let many = |n: usize| (n as i64 * 1_000 + 2)..(n as i64 * 1_000 + 1_002);
    // Only the memory limits sessions.
    let account = world.topology().memory().clone();
    account.set_exact_limit(2 << 20);
    let mut opened = 0;
    let refused = (0..50).find_map(|n| {
        let sessions: Vec<_> = many(n).map(|value| client.session_info(value)).collect();
        client.send_frames(&mut world, &sessions);
        opened += sessions.len();
        client.receive(&mut world).into_iter().next()
    });
    let refused = refused.unwrap_or_default();
    assert!(
        refused.starts_with(failure) && refused.contains("limits.memory_bytes"),
        "{refused}"
    );
    assert!(opened > 15_000, "{opened}");
    account.set_limit(None);
    let refused = call_until_refused(51, |n| {
        let producer = |value| {
            let producer_id = openwire::ProducerId {
                value,
                ..client.producer_id()
            };
            OpenwireCommand::ProducerInfo(ProducerInfo {
                producer_id: Some(producer_id),
                ..ProducerInfo::default()
            })
        };
        let producers: Vec<_> = many(n).map(producer).collect();
        client.send_frames(&mut world, &producers);
        client.receive(&mut world)
    });
    assert_eq!(
        refused,
        format!("{failure}openwire-producers has reached 50000")
    );
    // Only `--all` takes the time to reach the limit.
    let thousands = support::seed_count(66);
    let refused = (0..thousands).find_map(|n| {
        let to = queue(&format!("q{n}"));
        let consumer = |value| OpenwireCommand::ConsumerInfo(client.consumer(value, to.clone(), 0));
        let consumers: Vec<_> = many(n).map(consumer).collect();
        client.send_frames(&mut world, &consumers);
        client.receive(&mut world).into_iter().next()
    });
    let expected = format!("{failure}openwire-consumers has reached 65536");
    assert_eq!(refused, (thousands == 66).then_some(expected));
    let refused = call_until_refused(2_000, |_| {
        let pull = MessagePull {
            consumer_id: Some(client.consumer_id(2)),
            destination: Some(queue("q0")),
            timeout: 0,
            ..MessagePull::default()
        };
        client.send_commands(&mut world, [OpenwireCommand::MessagePull(pull)]);
        client.receive(&mut world)
    });
    assert_eq!(refused, format!("{failure}openwire-pulls has reached 1024"));
}

#[test]
fn names_are_limited_over_openwire() {
    let mut world = with_few_names(openwire_client::frontends());
    let mut client = openwire_client::OpenwireTestClient::open(&mut world, "ID:1");
    let refused = call_until_refused(100, |n| {
        client.send(&mut world, queue(&format!("q{n}")), "x")
    });
    assert!(
        refused.ends_with("ResourceAllocationException: the limit of 30 queues is reached"),
        "{refused}"
    );
    // This connection and others continue to work.
    assert!(client.send(&mut world, queue("q0"), "x")[0].starts_with("Response"));
    let mut other = openwire_client::OpenwireTestClient::open(&mut world, "ID:2");
    assert!(other.send(&mut world, queue("q1"), "x")[0].starts_with("Response"));
    let parts: Vec<_> = (0..257).map(|n| format!("q{n}")).collect();
    let received = other.send(&mut world, queue(&parts.join(",")), "x");
    assert!(received[0].contains("at most 256 parts"), "{received:?}");
}

/// They need no permission.
#[test]
fn temporary_destinations_leave_room_for_other_users() {
    let mut world = with_few_names(openwire_client::frontends());
    let mut fill = |connection: &str, kind| {
        let mut client = openwire_client::OpenwireTestClient::open(&mut world, connection);
        let refused = call_until_refused(100, |n| {
            let name = Destination::new(kind, format!("{connection}:{n}"));
            client.send_commands(&mut world, [client.temporary(name, DestinationInfo::ADD)]);
            client.receive(&mut world)
        });
        assert!(
            refused.contains("openwire-temporaries-of-user has reached"),
            "{refused}"
        );
        (client.session, refused)
    };
    let (first, refused) = fill("ID:1", openwire::DestinationKind::TempQueue);
    assert!(refused.ends_with("reached 15"), "{refused}");
    let (_, again) = fill("ID:2", openwire::DestinationKind::TempQueue);
    assert!(
        again.ends_with("reached 15"),
        "another connection has the same share: {again}"
    );
    fill("ID:3", openwire::DestinationKind::TempTopic);
    let mut client = openwire_client::OpenwireTestClient::open(&mut world, "ID:4");
    assert!(client.send(&mut world, queue("orders"), "x")[0].starts_with("Response"));
    world.disconnect(first);
    let name = Destination::new(openwire::DestinationKind::TempQueue, "ID:4:1");
    let answer = client.request(&mut world, client.temporary(name, DestinationInfo::ADD));
    assert!(answer[0].starts_with("Response"), "{answer:?}");
}

#[test]
fn temporary_destinations_are_limited_over_openwire() {
    let mut world = openwire_client::harness();
    let mut client = openwire_client::OpenwireTestClient::open(&mut world, "ID:1");
    let kind = openwire::DestinationKind::TempQueue;
    let refused = call_until_refused(11_000, |n| {
        let name = Destination::new(kind, format!("ID:1:{n}"));
        client.send_commands(&mut world, [client.temporary(name, DestinationInfo::ADD)]);
        client.receive(&mut world)
    });
    let expected = "openwire-temporaries has reached 10000";
    assert!(refused.ends_with(expected), "{refused}");
    // Closing the connection frees its resources.
    world.disconnect(client.session);
    let mut other = openwire_client::OpenwireTestClient::open(&mut world, "ID:2");
    let name = Destination::new(kind, "ID:2:1");
    assert_eq!(
        other.request(&mut world, other.temporary(name, DestinationInfo::ADD)),
        ["Response 3"]
    );
}

#[test]
fn topics_groups_and_requests_are_limited_over_rocketmq() {
    let mut world = with_few_names(rocketmq_client::frontends());
    world.advance_time(1);
    let mut client = rocketmq_client::RocketmqTestClient::new(&mut world);
    let busy = "[REJECTREQUEST]system busy, start flow control for a while: ";
    let refused = call_until_refused(100, |n| {
        let topic = format!("T{n}");
        vec![client.send(&mut world, &topic, 0, "", "x").remark]
    });
    assert_eq!(refused, "the limit of 40 exchanges and topics is reached");
    let refused = call_until_refused(100, |n| {
        let group = format!(r#"{{"groupName":"G{n}"}}"#);
        let code = Code::UpdateAndCreateSubscriptionGroup;
        vec![
            client
                .request(&mut world, code, &[], group.as_bytes())
                .remark,
        ]
    });
    assert_eq!(refused, "the limit of 8 groups is reached");
    let mut world = rocketmq_client::harness();
    let mut client = rocketmq_client::RocketmqTestClient::new(&mut world);
    let producers: Vec<_> = (0..2_049)
        .map(|n| format!(r#"{{"groupName":"P{n}"}}"#))
        .collect();
    let beat = format!(
        r#"{{"clientID":"c","producerDataSet":[{}]}}"#,
        producers.join(",")
    );
    let received = client.request(&mut world, Code::HeartBeat, &[], beat.as_bytes());
    assert_eq!(
        (received.code, received.remark),
        (2, format!("{busy}groups of one client"))
    );

    // Waiting pulls: there is no second message.
    client.send(&mut world, "T0", 0, "", "x");
    client.heartbeat(&mut world, "c", "CG", &["T0"]);
    let fields = rocketmq_client::pull_fields("T0", "1", "*", "6", "20000");
    let refused = call_until_refused(17_000, |_| {
        client.send_request(&mut world, Code::PullMessage, &fields, &[]);
        let received = client.take(&mut world);
        received.into_iter().map(|answer| answer.remark).collect()
    });
    assert_eq!(refused, format!("{busy}requests of this connection"));
    let mut other = rocketmq_client::RocketmqTestClient::new(&mut world);
    assert_eq!(other.send(&mut world, "T0", 0, "", "x").code, 0);
}

/// Sends bytes in the portions in which an unauthenticated connection is read; returns the maximum
/// number of buffered bytes.
fn most_kept(world: &mut GatewayHarness, session: broker::id::SessionId, bytes: &[u8]) -> usize {
    let mut most = 0;
    let mut rest = bytes;
    while !rest.is_empty() && world.closing(session).is_none() {
        let (unread, unsent) = world.kept(session);
        let room = match unsent {
            0 => (6 << 10).min(UNAUTHENTICATED_BYTES_MAX - unread),
            _ => 0,
        };
        if room == 0 {
            return most;
        }
        let (portion, behind) = rest.split_at(room.min(rest.len()));
        rest = behind;
        world.send(session, portion);
        let (unread, unsent) = world.kept(session);
        most = most.max(unread + unsent);
    }
    most
}

#[test]
fn unauthenticated_memory_is_limited_over_amqp() {
    for (greeting, frame) in [
        (&b""[..], &b"AMQP"[..]),
        (b"AMQP\x00\x00\x09\x01", &[1, 0, 0, 0, 0, 0x1f, 0xf8]),
        (b"AMQP\x00\x00\x09\x01", &[8, 0, 0, 0, 0, 0, 0, 0xce]),
        (b"AMQP\x00\x00\x09\x01", &[1, 0, 0, 0, 0, 0xff, 0xff]),
    ] {
        let mut world = amqp_client::harness();
        let session = world.connect(Protocol::Amqp);
        world.send(session, greeting);
        world.take(session);
        world.stop_receiving(session);
        let mut bytes = frame.to_vec();
        while bytes.len() < 100_000 {
            match frame[0] {
                8 => bytes.extend_from_slice(frame),
                _ => bytes.push(0),
            }
        }
        let most = most_kept(&mut world, session, &bytes);
        assert!(most <= UNAUTHENTICATED_BYTES_MAX, "{most} for {frame:?}");
    }
    // A frame larger than authentication needs is refused by its length.
    let mut world = amqp_client::harness();
    let session = world.connect(Protocol::Amqp);
    world.send(session, b"AMQP\x00\x00\x09\x01\x01\x00\x00\x00\x00\x21\x00");
    assert!(world.closing(session).is_some());
    let mut bytes = Vec::new();
    encode::method(&mut bytes, ChannelNumber(1), &Method::ChannelOpen);
    let session = world.connect(Protocol::Amqp);
    world.send(session, &[b"AMQP\x00\x00\x09\x01", &bytes[..]].concat());
    assert!(
        world.closing(session).is_some(),
        "channels before the login"
    );
}

#[test]
fn unauthenticated_memory_is_limited_over_openwire() {
    let cached = WireFormatOptions::broker("5.18.3", "test", 1 << 20);
    for options in [openwire_client::OpenwireTestClient::plain(), cached] {
        let mut world = openwire_client::harness();
        let mut client =
            openwire_client::OpenwireTestClient::negotiate(&mut world, "ID:1", &options);
        client.receive(&mut world);
        world.stop_receiving(client.session);
        let mut encoder = openwire::OpenwireEncoder::new();
        let ours = WireFormatOptions::broker("5.18.3", "test", 104_857_600);
        encoder.switch(&openwire::negotiate(&ours, &options));
        let mut bytes = Vec::new();
        for command_id in 0..10_000 {
            let mut alive = KeepAliveInfo::default();
            alive.base.command_id = command_id;
            alive.base.response_required = true;
            let alive = OpenwireCommand::KeepAliveInfo(alive);
            encoder.encode(&alive, &mut bytes).unwrap();
        }
        let most = most_kept(&mut world, client.session, &bytes);
        assert!(
            (2_000..=UNAUTHENTICATED_BYTES_MAX).contains(&most),
            "{most}"
        );
        assert_eq!(world.closing(client.session), None);
        // The connection continues when the peer reads.
        let (_, before) = world.kept(client.session);
        world.take(client.session);
        world.send(client.session, &[]);
        assert!(world.kept(client.session).1 > before / 2);
    }
}

#[test]
fn unauthenticated_peers_fill_no_cache_over_openwire() {
    let options = WireFormatOptions {
        tight_encoding_enabled: false,
        cache_size: 16_000,
        ..WireFormatOptions::broker("5.18.3", "test", 1 << 20)
    };
    let mut world = openwire_client::harness();
    let client = openwire_client::OpenwireTestClient::negotiate(&mut world, "ID:1", &options);
    let mut encoder = openwire::OpenwireEncoder::new();
    let ours = WireFormatOptions::broker("5.18.3", "test", 104_857_600);
    encoder.switch(&openwire::negotiate(&ours, &options));
    for number in 0.. {
        assert!(
            number < 10,
            "a stranger may cache {number} names of 4000 bytes"
        );
        let dispatch = MessageDispatch {
            destination: Some(queue(&format!("{number}{}", "n".repeat(4_000)))),
            ..MessageDispatch::default()
        };
        let mut bytes = Vec::new();
        let dispatch = OpenwireCommand::MessageDispatch(dispatch);
        encoder.encode(&dispatch, &mut bytes).unwrap();
        world.send(client.session, &bytes);
        if world.closing(client.session).is_some() {
            break;
        }
    }
}

#[test]
fn unauthenticated_memory_is_limited_over_rocketmq() {
    let mut world = rocketmq_client::harness();
    let session = world.connect_from(Protocol::Rocketmq, [10, 0, 0, 1]);
    world.stop_receiving(session);
    let mut bytes = Vec::new();
    for number in 0..1_000 {
        let prefix = Prefix::request(Code::HeartBeat, Opaque(number), Version::V5_3_3);
        FrameWriter::begin(&mut bytes, prefix).finish().unwrap();
    }
    let most = most_kept(&mut world, session, &bytes);
    assert!(
        (2_000..=UNAUTHENTICATED_BYTES_MAX).contains(&most),
        "{most}"
    );
    let session = world.connect_from(Protocol::Rocketmq, [10, 0, 0, 1]);
    world.send(session, &[0, 0, 0x10, 0]);
    assert!(world.closing(session).is_some(), "more than 4 KB");
}

#[test]
fn slow_bytes_do_not_extend_the_handshake() {
    let info =
        OpenwireCommand::WireFormatInfo(openwire_client::OpenwireTestClient::plain().to_info());
    let mut negotiation = Vec::new();
    let mut encoder = openwire::OpenwireEncoder::new();
    encoder.encode(&info, &mut negotiation).unwrap();
    for (mut world, protocol, bytes, seconds) in [
        (
            amqp_client::harness(),
            Protocol::Amqp,
            &b"AMQP\x00\x00\x09\x01\x01\x00\x00\x00\x00\x10"[..],
            10,
        ),
        (
            openwire_client::harness(),
            Protocol::Openwire,
            &negotiation,
            30,
        ),
    ] {
        let session = world.connect(protocol);
        for (second, byte) in bytes.iter().chain(&[0; 60]).enumerate().take(60) {
            let is_over = second >= seconds;
            assert_eq!(
                world.closing(session).is_some(),
                is_over,
                "{protocol:?} {second}"
            );
            world.send(session, &[*byte]);
            world.advance_time(1_000);
        }
    }
}
