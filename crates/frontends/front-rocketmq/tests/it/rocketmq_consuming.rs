//! Tests of delayed messages and retries.

use remoting::RequestCode as Code;

use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{RocketmqTestClient, harness};

#[test]
fn a_delayed_message_comes_when_it_is_due() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let properties = "TAGS\u{1}A\u{2}DELAY\u{1}2\u{2}UNIQ_KEY\u{1}U\u{2}";
    assert_eq!(client.send(&mut world, "T", 0, properties, "later").code, 0);
    world.advance_time(4_999);
    assert_eq!(client.pull(&mut world, "T", 0, "*").code, 19);
    world.advance_time(2);
    let found = client.pull(&mut world, "T", 0, "A");
    assert_eq!(found.bodies(), ["later"], "{}", found.remark);
    let record = found.records()[0];
    for (key, value) in [
        ("DELAY", "2"),
        ("REAL_TOPIC", "T"),
        ("REAL_QID", "0"),
        ("UNIQ_KEY", "U"),
    ] {
        assert_eq!(record.properties().get(key), Some(value), "{key}");
    }
    assert_eq!((record.topic, record.queue_id), ("T", 0));
    assert!(record.store_timestamp >= 1_700_000_005_000, "a fresh time");
}

#[test]
fn sent_back_messages_are_retried_then_dead_lettered() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.heartbeat(&mut world, "c", "CG", &["T"]);
    client.send(
        &mut world,
        "T",
        0,
        "TAGS\u{1}A\u{2}UNIQ_KEY\u{1}U\u{2}",
        "bad",
    );
    let first = client.pull(&mut world, "T", 0, "*").records()[0]
        .physical_offset
        .to_string();
    let back =
        |world: &mut GatewayHarness, client: &mut RocketmqTestClient, offset: &str, level: &str| {
            let fields = [
                ("offset", offset),
                ("group", "CG"),
                ("delayLevel", level),
                ("originTopic", "T"),
                ("maxReconsumeTimes", "1"),
            ];
            client.request(world, Code::ConsumerSendMsgBack, &fields, &[])
        };
    assert_eq!(back(&mut world, &mut client, "12345678", "0").code, 1);
    let answer = back(&mut world, &mut client, &first, "0");
    assert_eq!(answer.code, 0, "{}", answer.remark);
    assert_eq!(client.pull(&mut world, "%RETRY%CG", 0, "*").code, 19);
    world.advance_time(10_001);
    let retry = client.pull(&mut world, "%RETRY%CG", 0, "*");
    let record = retry.records()[0];
    assert_eq!((record.body, record.reconsume_times), (&b"bad"[..], 1));
    for (key, value) in [
        ("RETRY_TOPIC", "T"),
        ("TAGS", "A"),
        ("UNIQ_KEY", "U"),
        ("DELAY", "3"),
    ] {
        assert_eq!(record.properties().get(key), Some(value), "{key}");
    }
    let second = record.physical_offset.to_string();
    assert_eq!(back(&mut world, &mut client, &second, "0").code, 0);
    let dead = client.pull(&mut world, "%DLQ%CG", 0, "*");
    assert_eq!(dead.bodies(), ["bad"], "{}", dead.remark);
    let record = dead.records()[0];
    assert_eq!(record.properties().get("RETRY_TOPIC"), Some("T"));
    assert_eq!(record.properties().get("DLQ_ORIGIN_TOPIC"), Some("T"));
}
