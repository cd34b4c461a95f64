//! Tests of the recall of timed messages.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE;
use broker::topology::TopologyLimits;
use remoting::RequestCode as Code;

use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{RocketmqTestClient, frontends, harness};

const LATE: &str = r#"IllegalOperation "recall failed, timestamp invalid""#;

/// Sends a message whose body is its unique key, and returns its handle.
fn send(world: &mut GatewayHarness, topic: &str, unique: &str, due: u64) -> String {
    let properties = format!("UNIQ_KEY\u{1}{unique}\u{2}TIMER_DELIVER_MS\u{1}{due}");
    let answer = RocketmqTestClient::new(world).send(world, topic, 0, &properties, unique);
    answer.field("recallHandle").to_owned()
}

/// The id of the recalled message, or the error.
fn recall(world: &mut GatewayHarness, topic: &str, handle: &str) -> String {
    let fields = [("topic", topic), ("recallHandle", handle)];
    let answer = RocketmqTestClient::new(world).request(world, Code::RecallMessage, &fields, &[]);
    match answer.code {
        0 => answer.field("msgId").to_owned(),
        _ => answer.line(),
    }
}

fn delivered(world: &mut GatewayHarness, topic: &str) -> String {
    let answer = RocketmqTestClient::new(world).pull(world, topic, 0, "*");
    answer.bodies().join(" ")
}

fn in_a_minute(world: &GatewayHarness) -> u64 {
    world.now().0 / 1000 * 1000 + 60_500
}

#[test]
fn a_recalled_message_and_its_copy_are_not_delivered_after_a_crash() {
    let mut world = harness();
    let due = in_a_minute(&world);
    let handle = send(&mut world, "T", "a", due);
    let expected = format!("v1 T broker-a {} a", due - 499);
    assert_eq!(handle, URL_SAFE.encode(expected));
    assert_eq!(send(&mut world, "T", "a", due), handle);
    let kept = send(&mut world, "T", "b", due);
    send(&mut world, "Other", "a", due);
    assert_eq!(recall(&mut world, "T", &handle), "a");
    assert_eq!(recall(&mut world, "T", &handle), "a");
    world.crash(frontends());
    world.advance_time(61_000);
    assert_eq!(delivered(&mut world, "T"), "b");
    assert_eq!(delivered(&mut world, "Other"), "a");
    assert_eq!(recall(&mut world, "T", &kept), LATE);
}

#[test]
fn only_timed_messages_have_a_handle() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    for properties in ["", "DELAY\u{1}3", "TIMER_DELIVER_MS\u{1}5"] {
        let answer = client.send(&mut world, "T", 0, properties, "x");
        assert_eq!((answer.code, answer.field("recallHandle")), (0, ""));
    }
}

#[test]
fn a_forged_handle_recalls_nothing() {
    let mut world = harness();
    let due = in_a_minute(&world);
    send(&mut world, "T", "a", due);
    send(&mut world, "Mine", "b", due);
    let mut check = |topic, text: String, expected: &str| {
        let answer = recall(&mut world, topic, &URL_SAFE.encode(&text));
        assert!(answer.contains(expected), "{text}: {answer}");
    };
    let of = |topic: &str| format!("v1 {topic} broker-a {due} a");
    check("forbidden", of("forbidden"), "NoPermission");
    check("Mine", of("T"), "topic not match");
    check("Absent", of("Absent"), "TopicNotExist");
    check("T", format!("v1 T b {due} a"), "service not available");
    for time in ["x", "-1", "1", "18446744073709551615"] {
        check("T", format!("v1 T broker-a {time} a"), LATE);
    }
    let long = of("T") + &"a".repeat(40_000);
    for text in ["v1 T broker-a 5".into(), of("T").replace("v1", "v2"), long] {
        check("T", text, "recall handle is invalid");
    }
    assert!(recall(&mut world, "T", "%").contains("recall handle is invalid"));
    assert_eq!(
        recall(&mut world, "Mine", &URL_SAFE.encode(of("Mine"))),
        "a"
    );
    world.advance_time(61_000);
    assert_eq!(delivered(&mut world, "T"), "a");
    assert_eq!(delivered(&mut world, "Mine"), "b");
}

#[test]
fn recalls_have_a_limit_until_their_time_has_passed() {
    let limits = TopologyLimits {
        recall_marks: 2,
        ..TopologyLimits::default()
    };
    let mut world = GatewayHarness::limited(frontends(), limits);
    world.advance_time(1);
    let due = in_a_minute(&world);
    let handle = send(&mut world, "T", "a", due + 60_000);
    let forged = |unique| URL_SAFE.encode(format!("v1 T broker-a {due} {unique}"));
    for unique in ["x", "y", "x"] {
        assert_eq!(recall(&mut world, "T", &forged(unique)), unique);
    }
    let refused = recall(&mut world, "T", &handle);
    assert!(refused.starts_with("SystemBusy"), "{refused}");
    world.advance_time(61_000);
    assert_eq!(recall(&mut world, "T", &handle), "a");
}
