//! Tests of requests that the broker sends to clients: messages to consume, and replies.

use std::collections::BTreeMap;

use broker::id::{PartitionId, Position};
use gateway::operated::MovedOffsets;
use remoting::{RequestCode as Code, ResponseCode};

use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{ReceivedCommand, RocketmqTestClient, harness};

/// The only request that the broker sent to a client, apart from change notices.
fn asked(world: &mut GatewayHarness, client: &mut RocketmqTestClient) -> ReceivedCommand {
    let requests = client.take(world).into_iter();
    let mut requests = requests.filter(|request| request.is_request && request.code != 40);
    let request = requests.next().expect("a request");
    assert_eq!(requests.next(), None);
    request
}

/// The answer with this opaque number, if it was received.
fn answer_to(
    world: &mut GatewayHarness,
    client: &mut RocketmqTestClient,
    opaque: i32,
) -> Option<ReceivedCommand> {
    let answers = client.take(world).into_iter();
    answers
        .filter(|answer| !answer.is_request)
        .find(|a| a.opaque == opaque)
}

#[test]
fn a_tool_has_a_message_consumed() {
    let mut world = harness();
    let (mut tool, mut consumer) = (
        RocketmqTestClient::new(&mut world),
        RocketmqTestClient::new(&mut world),
    );
    consumer.heartbeat(&mut world, "c", "CG", &["T"]);
    let sent = tool.send(&mut world, "T", 0, "", "once more");
    let fields = [
        ("consumerGroup", "CG"),
        ("clientId", "c"),
        ("topic", "T"),
        ("msgId", sent.field("msgId")),
    ];
    let opaque = tool.send_request(&mut world, Code::ConsumeMessageDirectly, &fields, &[]);
    let request = asked(&mut world, &mut consumer);
    assert_eq!(
        (request.code, request.field("brokerName")),
        (309, "broker-a")
    );
    assert_eq!(request.bodies(), ["once more"]);
    consumer.answer(&mut world, &request, ResponseCode::Success, b"{}");
    assert_eq!(
        answer_to(&mut world, &mut tool, opaque)
            .expect("an answer")
            .code,
        0
    );
}

fn reply<'a>(client: &'a str, properties: &'a mut String) -> [(&'a str, &'a str); 9] {
    *properties = format!(
        "CORRELATION_ID\u{1}7\u{2}REPLY_TO_CLIENT\u{1}{client}\u{2}MSG_TYPE\u{1}reply\u{2}"
    );
    [
        ("a", "PG"),
        ("b", "DefaultCluster_REPLY_TOPIC"),
        ("c", "TBW102"),
        ("d", "4"),
        ("e", "0"),
        ("f", "0"),
        ("g", "5"),
        ("h", "3"),
        ("i", properties),
    ]
}

#[test]
fn a_reply_goes_to_the_producer_that_waits_for_it() {
    let mut world = harness();
    let (mut asker, mut replier) = (
        RocketmqTestClient::new(&mut world),
        RocketmqTestClient::new(&mut world),
    );
    asker.heartbeat(&mut world, "p@1", "CG", &[]);
    let mut properties = String::new();
    let fields = reply("p@1", &mut properties);
    let opaque = replier.send_request(&mut world, Code::SendReplyMessageV2, &fields, b"yes");
    let pushed = asked(&mut world, &mut asker);
    assert_eq!((pushed.code, pushed.body.as_slice()), (326, &b"yes"[..]));
    assert_eq!(
        (pushed.field("flag"), pushed.field("bornTimestamp")),
        ("3", "5")
    );
    assert!(
        pushed
            .field("properties")
            .contains("CORRELATION_ID\u{1}7\u{2}")
    );
    assert!(pushed.field("properties").contains("PUSH_REPLY_TIME\u{1}"));
    assert_eq!(answer_to(&mut world, &mut replier, opaque), None);
    asker.answer(&mut world, &pushed, ResponseCode::Success, &[]);
    let answer = answer_to(&mut world, &mut replier, opaque).expect("an answer");
    assert_eq!((answer.code, answer.field("queueOffset")), (0, "0"));
    let stored = replier.pull(&mut world, "DefaultCluster_REPLY_TOPIC", 0, "*");
    assert_eq!(stored.bodies(), ["yes"]);
}

#[test]
fn a_reply_without_a_receiver_is_refused() {
    let mut world = harness();
    let (mut asker, mut replier) = (
        RocketmqTestClient::new(&mut world),
        RocketmqTestClient::new(&mut world),
    );
    let mut properties = String::new();
    let fields = reply("p@1", &mut properties);
    let refused = replier.request(&mut world, Code::SendReplyMessageV2, &fields, b"yes");
    assert_eq!(refused.code, 1);
    assert_eq!(
        refused.remark,
        "push reply message fail, channel of <p@1> not found."
    );
    asker.heartbeat(&mut world, "p@1", "CG", &[]);
    let opaque = replier.send_request(&mut world, Code::SendReplyMessageV2, &fields, b"yes");
    let pushed = asked(&mut world, &mut asker);
    asker.answer(&mut world, &pushed, ResponseCode::SystemError, &[]);
    let refused = answer_to(&mut world, &mut replier, opaque).expect("an answer");
    assert_eq!(refused.code, 1);
}

#[test]
fn members_read_on_from_where_the_operator_says() {
    let mut world = harness();
    let mut consumer = RocketmqTestClient::new(&mut world);
    consumer.heartbeat(&mut world, "c", "CG", &["T"]);
    for text in ["a", "b", "c"] {
        consumer.send(&mut world, "T", 0, "", text);
    }
    let report = |offset| {
        [
            ("consumerGroup", "CG"),
            ("topic", "T"),
            ("queueId", "0"),
            ("commitOffset", offset),
        ]
    };
    consumer.request(&mut world, Code::UpdateConsumerOffset, &report("3"), &[]);
    let partition = PartitionId {
        address: world.address("T"),
        number: 0,
    };
    world.move_offsets(&MovedOffsets {
        namespace: broker::id::NamespaceId::DEFAULT,
        group: "CG".into(),
        topic: "T".into(),
        offsets: BTreeMap::from([(partition, Position(1))]),
    });
    let told = asked(&mut world, &mut consumer);
    assert_eq!((told.code, told.field("group")), (220, "CG"));
    let table = r#"{"offsetTable":{{"brokerName":"broker-a","queueId":0,"topic":"T"}:1}}"#;
    assert_eq!(told.text(), table);
    // Reported before it was told.
    consumer.request(&mut world, Code::UpdateConsumerOffset, &report("3"), &[]);
    let asks = &report("")[..3];
    let stored = consumer.request(&mut world, Code::QueryConsumerOffset, asks, &[]);
    assert_eq!(stored.field("offset"), "1");
}
