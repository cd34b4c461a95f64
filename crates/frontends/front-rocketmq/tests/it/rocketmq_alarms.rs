//! Tests of sends during an alarm, with a full disk, and in a full virtual host.

use broker::topology::{NamespaceSpec, TopologyChange};
use gateway::frontend::Alarms;
use remoting::RequestCode as Code;
use remoting::message::BatchItem;

use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{RocketmqTestClient, harness, send_fields};

const FULL: &str = "service not available now. It may be caused by one of the following reasons: \
                    the broker's disk is full";
const BUSY: &str = "[PC_SYNCHRONIZED]broker busy, start flow control for a while";

#[test]
fn sends_are_refused_under_an_alarm_and_pulls_go_on() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.heartbeat(&mut world, "C1", "CG", &["T"]);
    let sent = client.send(&mut world, "T", 0, "", "before");
    let id = sent.field("msgId").to_owned();
    let mut batch = Vec::new();
    BatchItem {
        flag: 0,
        body: b"part",
        properties: "",
    }
    .encode(&mut batch)
    .unwrap();
    for (memory, disk, code, remark) in [
        (true, false, 2, BUSY),
        (false, true, 14, FULL),
        (true, true, 14, FULL),
    ] {
        world.alarm(Alarms { memory, disk });
        for (topic, properties) in [("T", ""), ("Unknown", ""), ("T", "TRAN_MSG\u{1}true")] {
            let answer = client.send(&mut world, topic, 0, properties, "x");
            assert_eq!((answer.code, answer.remark.as_str()), (code, remark));
        }
        let mut fields = send_fields("T", "0", "");
        fields.push(("m", "true"));
        let answer = client.request(&mut world, Code::SendBatchMessage, &fields, &batch);
        assert_eq!((answer.code, answer.remark.as_str()), (code, remark));
        assert_eq!(client.pull(&mut world, "T", 0, "*").bodies(), ["before"]);
        assert_eq!(client.send(&mut world, "%RETRY%CG", 0, "", "again").code, 0);
    }
    let offset = u64::from_str_radix(&id[16..], 16).unwrap().to_string();
    let fields = [
        ("offset", offset.as_str()),
        ("group", "CG"),
        ("delayLevel", "0"),
        ("originTopic", "T"),
        ("originMsgId", id.as_str()),
        ("maxReconsumeTimes", "16"),
    ];
    let back = client.request(&mut world, Code::ConsumerSendMsgBack, &fields, &[]);
    assert_eq!(back.code, 0, "{}", back.remark);
    world.alarm(Alarms::NONE);
    assert_eq!(client.send(&mut world, "T", 0, "", "after").code, 0);
    let bodies = client.pull(&mut world, "T", 0, "*");
    assert_eq!(bodies.bodies(), ["before", "after"]);
}

fn limit(world: &mut GatewayHarness, bytes: u64) {
    world.change(TopologyChange::SetNamespace(NamespaceSpec {
        stored_bytes_max: Some(bytes),
        ..NamespaceSpec::new("/")
    }));
}

#[test]
fn retries_and_dead_letters_exceed_a_full_virtual_host_only_by_its_margin() {
    let body = "x".repeat(200_000);
    for (level, burst) in [("-1", 1), ("18", 1), ("-1", 40), ("18", 40)] {
        let world = &mut harness();
        let mut client = RocketmqTestClient::new(world);
        client.heartbeat(world, "C1", "CG", &["T"]);
        limit(world, 100_000);
        let sent = client.send(world, "T", 0, "", &body);
        let offset = u64::from_str_radix(&sent.field("msgId")[16..], 16);
        let offset = offset.unwrap().to_string();
        let fields = [
            ("offset", offset.as_str()),
            ("group", "CG"),
            ("delayLevel", level),
            ("originTopic", "T"),
            ("maxReconsumeTimes", "16"),
        ];
        let back = Code::ConsumerSendMsgBack;
        assert_eq!(client.send(world, "T", 0, "", "new").code, 14);
        assert_eq!(client.request(world, back, &fields, &[]).code, 0);
        let mut copies = 1;
        for _ in 0..10 {
            client.send_requests(world, burst, back, &fields);
            let answers = client.take(world);
            copies += answers.iter().filter(|it| it.code == 0).count();
        }
        // The margin is 1 MB, and as much can be on its way.
        let most = if burst == 1 { 5 } else { 11 };
        assert!((5..=most).contains(&copies), "{level} {burst}: {copies}");
        for refused in [
            client.request(world, back, &fields, &[]),
            client.send(world, "%RETRY%CG", 0, "", "again"),
        ] {
            assert_eq!(refused.code, 14);
            assert!(refused.remark.ends_with("max-stored-bytes"));
        }
        assert_eq!(client.pull(world, "T", 0, "*").records().len(), 1);
        limit(world, 10 << 20);
        assert_eq!(client.request(world, back, &fields, &[]).code, 0);
    }
}
