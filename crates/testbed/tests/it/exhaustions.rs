//! A selector that takes too many steps does not match. That is counted, with the object that has it.

use broker::exhaustion::MatcherKind;
use openwire::OpenwireCommand;
use openwire::primitive::{OpenwireValue, encode_map};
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

#[test]
fn jms_selectors_of_queues_and_topics_are_counted() {
    for (destination, kind, owner) in [
        (queue("q"), MatcherKind::Consumer, "q"),
        (topic("t"), MatcherKind::Binding, "amq.topic"),
    ] {
        let mut world = harness();
        let mut client = OpenwireTestClient::open(&mut world, "c");
        let mut info = client.consumer(1, destination.clone(), 10);
        info.selector = Some(format!("s LIKE '%{}b%'", "a_".repeat(4000)).into());
        client.request(&mut world, OpenwireCommand::ConsumerInfo(info));
        for (text, expected) in [
            ("short".to_owned(), (0, "".into())),
            ("a".repeat(20_000), (1, owner.into())),
        ] {
            let mut message = client.text(destination.clone(), "text");
            let mut properties = Vec::new();
            encode_map(
                &[("s".into(), OpenwireValue::String(text.into()))],
                &mut properties,
            );
            message.marshalled_properties = Some(properties.into());
            client.request(&mut world, OpenwireCommand::Message(message));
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
