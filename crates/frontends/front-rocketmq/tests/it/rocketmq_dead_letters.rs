//! Tests of retries, and of messages without retries left.

use remoting::RequestCode as Code;

use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{ReceivedCommand, RocketmqTestClient, harness};

/// Sends to a retry topic like a consumer that allows two retries.
fn retry(
    world: &mut GatewayHarness,
    client: &mut RocketmqTestClient,
    times: &str,
    properties: &str,
) -> ReceivedCommand {
    let fields = [
        ("a", "CG"),
        ("b", "%RETRY%CG"),
        ("c", "TBW102"),
        ("d", "4"),
        ("e", "-1"),
        ("f", "0"),
        ("g", "0"),
        ("h", "0"),
        ("i", properties),
        ("j", times),
        ("l", "2"),
    ];
    let sent = client.request(world, Code::SendMessageV2, &fields, times.as_bytes());
    assert_eq!(sent.code, 0, "{}", sent.remark);
    sent
}

#[test]
fn exhausted_retries_are_dead_lettered() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.heartbeat(&mut world, "c", "CG", &["T"]);
    for (times, level) in [("2", "4"), ("3", "5")] {
        let properties = format!("RETRY_TOPIC\u{1}T\u{2}DELAY\u{1}{level}");
        retry(&mut world, &mut client, times, &properties);
    }
    let dead = client.pull(&mut world, "%DLQ%CG", 0, "*");
    assert_eq!(dead.bodies(), ["3"]);
    world.advance_time(30_001);
    let back = client.pull(&mut world, "%RETRY%CG", 0, "*");
    assert_eq!(back.bodies(), ["2"]);
    assert_eq!(back.records()[0].reconsume_times, 2);
}

/// Up to release 5.1.3, an ordered consumer sends the number of retries so far, without the
/// requested one.
#[test]
fn ordered_consumers_dead_letter_after_the_last_retry() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.heartbeat(&mut world, "c", "CG", &["T"]);
    retry(&mut world, &mut client, "2", "DELAY\u{1}5\u{2}");
    assert_eq!(client.pull(&mut world, "%DLQ%CG", 0, "*").bodies(), ["2"]);
    world.advance_time(3_600_000);
    let mut client = RocketmqTestClient::new(&mut world);
    assert_eq!(client.pull(&mut world, "%RETRY%CG", 0, "*").code, 19);
}

/// Delay and half-message properties apply only to the first delivery.
#[test]
fn dead_letters_are_not_delayed() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.heartbeat(&mut world, "c", "CG", &["T"]);
    let timed = "DELAY\u{1}5\u{2}TIMER_DELAY_SEC\u{1}60\u{2}TIMER_OUT_MS\u{1}1000\u{2}";
    retry(&mut world, &mut client, "3", timed);
    let half = "DELAY\u{1}5\u{2}TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG\u{2}";
    retry(&mut world, &mut client, "4", half);
    let dead = client.pull(&mut world, "%DLQ%CG", 0, "*");
    assert_eq!(dead.bodies(), ["3", "4"]);
}

/// The sender has chosen a queue of the template, as for every topic without a route.
#[test]
fn a_retry_topic_of_an_unknown_group_has_the_queue_that_is_sent_to() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    for queue in ["3", "0"] {
        let fields = [
            ("a", "PG"),
            ("b", "%RETRY%Unknown"),
            ("c", "TBW102"),
            ("d", "4"),
            ("e", queue),
            ("f", "0"),
            ("g", "0"),
            ("h", "0"),
        ];
        let sent = client.request(&mut world, Code::SendMessageV2, &fields, b"x");
        assert_eq!(
            (sent.code, sent.field("queueId")),
            (0, queue),
            "{}",
            sent.remark
        );
    }
}
