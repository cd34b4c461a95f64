//! Tests of topics and groups that admin tools create, change and delete.

use remoting::RequestCode as Code;
use remoting::body::{ConsumeStats, TopicRouteData, TopicStatsTable, from_slice};

use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{ReceivedCommand, RocketmqTestClient, harness};

fn update(
    world: &mut GatewayHarness,
    client: &mut RocketmqTestClient,
    topic: &str,
    perm: &str,
    attributes: &str,
) -> ReceivedCommand {
    let fields = [
        ("topic", topic),
        ("defaultTopic", "TBW102"),
        ("readQueueNums", "3"),
        ("writeQueueNums", "2"),
        ("perm", perm),
        ("topicFilterType", "SINGLE_TAG"),
        ("topicSysFlag", "0"),
        ("order", "false"),
        ("attributes", attributes),
    ];
    client.request(world, Code::UpdateAndCreateTopic, &fields, &[])
}

#[test]
fn topics_and_groups_are_administered() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let made = update(&mut world, &mut client, "Made", "6", "+message.type=FIFO");
    assert_eq!(made.code, 0, "{}", made.remark);
    let shown = client.request(&mut world, Code::GetTopicConfig, &[("topic", "Made")], &[]);
    assert!(
        shown
            .text()
            .contains(r#""attributes":{"message.type":"FIFO"}"#),
        "{}",
        shown.text()
    );
    assert_eq!(update(&mut world, &mut client, "Made", "4", "").code, 0);
    let route = client.request(
        &mut world,
        Code::GetRouteInfoByTopic,
        &[("topic", "Made")],
        &[],
    );
    let route: TopicRouteData = from_slice(&route.body).unwrap();
    assert_eq!(
        (
            route.queue_datas[0].perm,
            route.queue_datas[0].read_queue_nums
        ),
        (4, 3)
    );
    let list = client.request(&mut world, Code::GetAllTopicListFromNameServer, &[], &[]);
    assert!(list.text().contains(r#""Made""#) && list.text().contains(r#""TBW102""#));

    let group = br#"{"groupName":"Team","retryMaxTimes":3}"#;
    let set = Code::UpdateAndCreateSubscriptionGroup;
    assert_eq!(client.request(&mut world, set, &[], group).code, 0);
    let groups = client.request(&mut world, Code::GetAllSubscriptionGroupConfig, &[], &[]);
    assert!(
        groups.text().contains(r#""Team":{"#) && groups.text().contains(r#""retryMaxTimes":3"#)
    );
    let name = [("groupName", "Team")];
    assert_eq!(
        client
            .request(&mut world, Code::DeleteSubscriptionGroup, &name, &[])
            .code,
        0
    );
    let groups = client.request(&mut world, Code::GetAllSubscriptionGroupConfig, &[], &[]);
    assert!(!groups.text().contains("Team"));

    client.send(&mut world, "Made", 0, "", "old");
    let topic = [("topic", "Made")];
    assert_eq!(
        client
            .request(&mut world, Code::DeleteTopicInBroker, &topic, &[])
            .code,
        0
    );
    assert_eq!(
        client
            .request(&mut world, Code::GetRouteInfoByTopic, &topic, &[])
            .code,
        17
    );
    let anew = client.send(&mut world, "Made", 0, "", "new");
    assert_eq!(
        anew.field("queueOffset"),
        "0",
        "a new topic of the same name has no offsets"
    );
}

#[test]
fn an_attribute_has_a_value_that_exists() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let made = update(
        &mut world,
        &mut client,
        "Made",
        "6",
        "+message.type=nonsense",
    );
    assert_eq!(made.code, 1);
    assert!(
        made.remark.starts_with("value is not in set: "),
        "{}",
        made.remark
    );
    let shown = client.request(&mut world, Code::GetTopicConfig, &[("topic", "Made")], &[]);
    assert_eq!(shown.code, 17);
    let group = br#"{"groupName":"Team","attributes":{"+color":"red"}}"#;
    let set = Code::UpdateAndCreateSubscriptionGroup;
    let refused = client.request(&mut world, set, &[], group);
    assert_eq!(
        (refused.code, refused.remark.as_str()),
        (1, "unsupported key: color")
    );
}

/// Neither predeclared topics nor those reserved by Apache's brokers.
#[test]
fn system_topics_cannot_be_changed() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    for topic in [
        "TBW102",
        "DefaultCluster",
        "RMQ_SYS_TRANS_OP_HALF_TOPIC",
        "RMQ_SYS_TRACE_TOPIC",
        "rmq_sys_wheel_timer",
    ] {
        let expected = format!("The topic[{topic}] is conflict with system topic.");
        let changed = update(&mut world, &mut client, topic, "2", "");
        assert_eq!(
            (changed.code, changed.remark.as_str()),
            (29, expected.as_str())
        );
        let name = [("topic", topic)];
        let deleted = client.request(&mut world, Code::DeleteTopicInBroker, &name, &[]);
        assert_eq!((deleted.code, deleted.remark), (29, expected));
    }
    // Clients send their traces to it; tools hide it.
    assert_eq!(
        client
            .send(&mut world, "RMQ_SYS_TRACE_TOPIC", 0, "", "x")
            .code,
        0
    );
    assert_eq!(
        update(&mut world, &mut client, "RMQ_SYS_TRACE_TOPIC", "2", "").code,
        29
    );
    let hidden = client.request(&mut world, Code::GetSystemTopicListFromBroker, &[], &[]);
    assert!(hidden.text().contains("RMQ_SYS_TRACE_TOPIC"));

    // Its offsets record which half messages are decided.
    let own = "CID_RMQ_SYS_TRANS";
    let offset = [
        ("consumerGroup", own),
        ("topic", "RMQ_SYS_TRANS_HALF_TOPIC"),
        ("queueId", "0"),
        ("commitOffset", "9"),
    ];
    assert_eq!(
        client
            .request(&mut world, Code::UpdateConsumerOffset, &offset, &[])
            .code,
        26
    );
    let name = [("groupName", own)];
    assert_eq!(
        client
            .request(&mut world, Code::DeleteSubscriptionGroup, &name, &[])
            .code,
        16
    );
}

/// `topicStatus` shows the time of the last message, `consumerProgress` that of the last consumed
/// one.
#[test]
fn tools_see_clients_and_message_times() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let mut times = Vec::new();
    for _ in 0..3 {
        world.advance_time(1_000);
        client.send(&mut world, "T", 1, "", "x");
        times.push(world.now().0 as i64);
    }
    client.heartbeat(&mut world, "c", "CG", &["T"]);
    let producers = client.request(&mut world, Code::GetAllProducerInfo, &[], &[]);
    assert!(
        producers
            .text()
            .starts_with(r#"{"data":{"PG":[{"clientId":"c""#)
    );
    let offset = [
        ("consumerGroup", "CG"),
        ("topic", "T"),
        ("queueId", "1"),
        ("commitOffset", "2"),
    ];
    client.request(&mut world, Code::UpdateConsumerOffset, &offset, &[]);

    let answer = client.request(&mut world, Code::GetTopicStatsInfo, &[("topic", "T")], &[]);
    let table: TopicStatsTable = from_slice(&answer.body).unwrap();
    let rows = table.offset_table.values();
    let seen: Vec<_> = rows
        .map(|row| (row.max_offset, row.last_update_timestamp))
        .collect();
    assert_eq!(seen, [(0, 0), (3, times[2]), (0, 0), (0, 0)]);

    let answer = client.request(
        &mut world,
        Code::GetConsumeStats,
        &[("consumerGroup", "CG")],
        &[],
    );
    let table: ConsumeStats = from_slice(&answer.body).unwrap();
    let rows = table.offset_table.values();
    let seen: Vec<_> = rows
        .map(|row| (row.consumer_offset, row.last_timestamp))
        .collect();
    assert_eq!(seen, [(0, 0), (2, times[1]), (0, 0), (0, 0)]);
}
