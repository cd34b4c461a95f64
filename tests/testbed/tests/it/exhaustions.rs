//! A selector that takes too many steps does not match. That is counted, with the object that has it.

use broker::exhaustion::MatcherKind;
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::{Destination, OpenwireCommand};
use remoting::RequestCode;

use testbed::harness::GatewayHarness;
use testbed::openwire_client::{OpenwireTestClient, queue, topic};
use testbed::rocketmq_client::{RocketmqTestClient, pull_fields};
use testbed::transcript::harness;

/// The count, and the latest owner.
fn exhausted(world: &GatewayHarness, kind: MatcherKind) -> (u64, Box<str>) {
    let exhaustions = world.topology().exhaustions();
    let owner = exhaustions.latest(kind).map(|latest| latest.owner);
    (exhaustions.count(kind), owner.unwrap_or_default())
}

fn costly_consumer(
    client: &OpenwireTestClient,
    id: i64,
    destination: &Destination,
) -> OpenwireCommand<'static> {
    let mut info = client.consumer(id, destination.clone(), 10);
    info.selector = Some(format!("s LIKE '%{}b{id}%'", "a_".repeat(1000)).into());
    OpenwireCommand::ConsumerInfo(info)
}

fn message_with(
    client: &mut OpenwireTestClient,
    destination: &Destination,
    text: String,
) -> OpenwireCommand<'static> {
    let mut message = client.text(destination.clone(), "text");
    let mut properties = Vec::new();
    encode_map(
        &[("s".into(), OpenwireValue::String(text.into()))],
        &mut properties,
    );
    message.marshalled_properties = Some(properties.into());
    OpenwireCommand::Message(message)
}

/// Runs turns until so many matches were given up, which is the most work that a match can be.
fn most_in_a_turn(world: &mut GatewayHarness, kind: MatcherKind, total: u64) -> u64 {
    let mut most = 0;
    for _ in 0..10 * total {
        let before = exhausted(world, kind).0;
        world.read_turn(1);
        world.sync();
        most = most.max(exhausted(world, kind).0 - before);
    }
    assert_eq!(exhausted(world, kind).0, total);
    most
}

#[test]
fn costly_selectors_leave_turns_to_other_clients() {
    let (q, t) = (|n| queue(&format!("q{n}")), topic("t"));
    for (consumed, sent, kind) in [
        (vec![q(1)], vec![q(1); 6], MatcherKind::Consumer),
        (vec![q(1); 6], vec![q(1)], MatcherKind::Consumer),
        (
            Vec::from_iter((0..6).map(q)),
            Vec::from_iter((0..6).map(q)),
            MatcherKind::Consumer,
        ),
        (vec![t.clone()], vec![t.clone(); 6], MatcherKind::Binding),
    ] {
        for are_consumers_first in [true, false] {
            let mut world = harness();
            let mut client = OpenwireTestClient::open(&mut world, "c");
            let consumers = (1..)
                .zip(&consumed)
                .map(|(id, it)| costly_consumer(&client, id, it));
            let consumers = Vec::from_iter(consumers);
            let messages = sent
                .iter()
                .map(|it| message_with(&mut client, it, "a".repeat(4000)));
            let messages = Vec::from_iter(messages);
            let (first, then) = match are_consumers_first || kind == MatcherKind::Binding {
                true => (consumers, messages),
                false => (messages, consumers),
            };
            client.send_frames(&mut world, &first);
            world.use_sockets();
            client.send_frames(&mut world, &then);
            let most = most_in_a_turn(&mut world, kind, 6);
            assert!(most <= 2, "{most} of {consumed:?}");
        }
    }
}

#[test]
fn jms_selectors_of_queues_and_topics_are_counted() {
    for (destination, kind, owner) in [
        (queue("q"), MatcherKind::Consumer, "q"),
        (topic("t"), MatcherKind::Binding, "amq.topic"),
    ] {
        let mut world = harness();
        let mut client = OpenwireTestClient::open(&mut world, "c");
        let subscription = costly_consumer(&client, 1, &destination);
        client.request(&mut world, subscription);
        for (text, expected) in [
            ("short".to_owned(), (0, "".into())),
            ("a".repeat(20_000), (1, owner.into())),
        ] {
            let message = message_with(&mut client, &destination, text);
            client.request(&mut world, message);
            assert_eq!(exhausted(&world, kind), expected);
        }
        assert!(client.dispatched.is_empty());
    }
}

#[test]
fn sql92_filters_are_counted() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let properties = format!("s\u{1}{}\u{2}", "a".repeat(30_000));
    client.send(&mut world, "T", 0, &properties, "text");
    let filter = vec!["s CONTAINS 'b'"; 400].join(" OR ");
    let mut fields = pull_fields("T", "0", &filter, "4", "0");
    fields.push(("expressionType", "SQL92"));
    client.send_request(&mut world, RequestCode::PullMessage, &fields, &[]);
    let answers = client.take(&mut world);
    assert_eq!(answers[0].remark, "NO_MATCHED_MESSAGE");
    assert_eq!(exhausted(&world, MatcherKind::Consumer), (1, "T".into()));
}
