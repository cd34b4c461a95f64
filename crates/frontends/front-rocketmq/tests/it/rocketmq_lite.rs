//! Priorities and lite topics, with the requests that the translation of gRPC sends. The broker's own tests have the
//! details of subscriptions and expiry.

use broker::topology::{PermissionSpec, TopologyChange, UserSpec};
use remoting::RequestCode as Code;
use testbed::harness::GatewayHarness;
use testbed::harness_access::SIGNING_SECRET;
use testbed::rocketmq_client::{
    PopFields, ReceivedCommand, RocketmqTestClient, frontends, harness, pop_fields, send_fields,
};

const BOUND: &str = r#""+lite.bind.topic":"T""#;
const OF_CLIENT: PopFields<'_> = &[("liteClientId", "one")];

/// The topic `T` with four queues, and the group `CG`.
struct TypedTopic {
    world: GatewayHarness,
    client: RocketmqTestClient,
}

impl TypedTopic {
    fn new(message_type: &str, group_attributes: &str) -> TypedTopic {
        let mut world = harness();
        let client = RocketmqTestClient::new(&mut world);
        let mut test = TypedTopic { world, client };
        let attributes = format!("+message.type={message_type}");
        let fields = [
            ("topic", "T"),
            ("defaultTopic", "TBW102"),
            ("readQueueNums", "4"),
            ("writeQueueNums", "4"),
            ("perm", "6"),
            ("topicFilterType", "SINGLE_TAG"),
            ("order", "false"),
            ("attributes", &attributes),
        ];
        assert_eq!(test.ask(Code::UpdateAndCreateTopic, &fields, "").code, 0);
        test.change_group(group_attributes);
        test
    }

    fn let_guest_read(&mut self, pattern: &str) {
        let permission = PermissionSpec {
            read: pattern.into(),
            ..PermissionSpec::new("guest")
        };
        self.world.change(TopologyChange::SetPermission(permission));
    }

    fn ask(&mut self, code: Code, fields: PopFields<'_>, body: &str) -> ReceivedCommand {
        let world = &mut self.world;
        self.client.request(world, code, fields, body.as_bytes())
    }

    fn change_group(&mut self, attributes: &str) {
        let group = format!(r#"{{"groupName":"CG","attributes":{{{attributes}}}}}"#);
        let answer = self.ask(Code::UpdateAndCreateSubscriptionGroup, &[], &group);
        assert_eq!(answer.code, 0, "{}", answer.remark);
    }

    /// The body is the value of the property.
    fn send(&mut self, key: &str, value: &str, more: &str) -> ReceivedCommand {
        let properties = format!("{key}\u{1}{value}\u{2}{more}");
        self.client
            .send(&mut self.world, "T", 1, &properties, value)
    }

    fn pop(&mut self, changed: PopFields<'_>) -> ReceivedCommand {
        let fields = [changed, &[("queueId", "-1")]].concat();
        self.ask(Code::PopMessage, &pop_fields(&fields), "")
    }

    fn subscribe(&mut self, client: &str, action: &str, names: &[&str]) -> i32 {
        let body = format!(
            r#"{{"subscriptionSet":[{{"action":"{action}","clientId":"{client}","group":"CG","topic":"T",
                "liteTopicSet":{names:?}}}]}}"#
        );
        self.ask(Code::LiteSubscriptionCtl, &[], &body).code
    }
}

#[test]
fn each_priority_has_its_queue_and_a_pop_takes_the_highest_first() {
    let mut test = TypedTopic::new("PRIORITY", "");
    for (priority, more, queue) in [
        ("0", "", "0"),
        ("9", "", "3"),
        ("2", "", "2"),
        ("3", "", "3"),
        ("-1", "", "1"),
        ("7", "__SHARDINGKEY\u{1}k", "1"),
    ] {
        let answer = test.send("_SYS_MSG_PRIORITY_", priority, more);
        assert_eq!(answer.field("queueId"), queue, "{priority}");
    }
    assert_eq!(test.pop(&[("maxMsgNums", "1")]).bodies(), ["9"]);
    assert_eq!(test.pop(&[]).bodies(), ["3", "2", "-1", "7", "0"]);
}

#[test]
fn a_lite_topic_has_its_own_offsets_which_outlast_a_crash() {
    let mut test = TypedTopic::new("LITE", BOUND);
    for name in ["a", "b", "a"] {
        test.send("__LITE_TOPIC", name, "");
    }
    assert_eq!(test.subscribe("one", "PARTIAL_ADD", &["a"]), 0);
    let popped = test.pop(&[OF_CLIENT, &[("maxMsgNums", "1")]].concat());
    let queue = popped.records()[0].queue_id.to_string();
    let time = popped.field("popTime");
    let handle = format!("0 {time} 10000 999 0 broker-a {queue} 0");
    let receipt = [("queueId", &*queue), ("extraInfo", &handle)];
    assert_eq!(
        test.ask(Code::AckMessage, &pop_fields(&receipt), "").code,
        0
    );

    test.world.crash(frontends());
    test.client = RocketmqTestClient::new(&mut test.world);
    assert_eq!(test.subscribe("one", "COMPLETE_ADD", &["a", "b"]), 0);
    let popped = test.pop(OF_CLIENT);
    let offsets = popped.records().into_iter().map(|it| it.queue_offset);
    assert_eq!(Vec::from_iter(offsets), [1, 0]);
    assert_eq!(popped.bodies(), ["a", "b"]);
    assert_eq!(test.pop(&[]).bodies(), ["a", "b", "a"], "the queue has all");
}

#[test]
fn a_notification_about_lite_topics_is_refused() {
    let mut test = TypedTopic::new("LITE", BOUND);
    let fields = pop_fields(&[("isLiteConsumer", "true"), ("clientId", "one")]);
    assert_eq!(test.ask(Code::Notification, &fields, "").code, 3);
}

#[test]
fn a_consumer_that_loses_a_lite_topic_is_told() {
    let exclusive = format!(r#"{BOUND},"+lite.sub.model":"Exclusive""#);
    let mut test = TypedTopic::new("LITE", &exclusive);
    test.subscribe("one", "PARTIAL_ADD", &["a"]);
    let second = RocketmqTestClient::new(&mut test.world);
    let mut first = std::mem::replace(&mut test.client, second);
    test.subscribe("two", "PARTIAL_ADD", &["a"]);
    let [notice] = &first.take(&mut test.world)[..] else {
        panic!("one notice");
    };
    assert_eq!(notice.code, Code::NotifyUnsubscribeLite.to_wire());
    let fields = ["clientId", "liteTopic"].map(|name| notice.field(name));
    assert_eq!(fields, ["one", "a"]);
}

#[test]
fn what_a_lite_topic_cannot_have_is_refused() {
    let mut test = TypedTopic::new("LITE", &format!(r#"{BOUND},"+lite.sub.client.quota":"1""#));
    for (name, more) in [
        ("a.b", ""),
        ("a", "DELAY\u{1}1"),
        ("a", "TRAN_MSG\u{1}true"),
    ] {
        assert_eq!(test.send("__LITE_TOPIC", name, more).code, 13, "{more}");
    }
    let batch = test.ask(Code::SendBatchMessage, &send_fields("T", "0", ""), "x");
    assert!(batch.remark.contains("LITE"), "{}", batch.remark);
    let names = Vec::from_iter((0..302).map(|number| number.to_string()));
    let names = Vec::from_iter(names.iter().map(String::as_str));
    assert_eq!(test.subscribe("one", "COMPLETE_ADD", &names), 2018);
    assert_eq!(test.subscribe("one", "COMPLETE_ADD", &names[1..]), 0);
    assert_eq!(test.subscribe("one", "PARTIAL_ADD", &[""]), 604);
    assert_eq!(test.subscribe("one", "OTHER", &[]), 604);
    assert_eq!(test.pop(&[OF_CLIENT, &[("exp", "tag")]].concat()).code, 23);

    let mut normal = TypedTopic::new("NORMAL", BOUND);
    assert_eq!(normal.send("__LITE_TOPIC", "a.b", "").code, 0);
    assert_eq!(normal.subscribe("one", "PARTIAL_ADD", &["a"]), 29);
}

#[test]
fn a_waiting_pop_ends_when_its_group_loses_the_topic_or_its_user_the_right() {
    let mut test = TypedTopic::new("LITE", BOUND);
    test.world.enable_signing();
    test.world
        .change(TopologyChange::SetUser(UserSpec::created("guest")));
    test.let_guest_read(".*");
    let mut consumer = RocketmqTestClient::between(&mut test.world, "192.0.2.7", "10.0.0.1")
        .signing("guest", SIGNING_SECRET);
    let fields = [OF_CLIENT, &[("pollTime", "20000")]].concat();
    let mut code_after = |test: &mut TypedTopic, change: fn(&mut TypedTopic)| {
        consumer.send_request(&mut test.world, Code::PopMessage, &pop_fields(&fields), &[]);
        assert!(consumer.take(&mut test.world).is_empty());
        change(test);
        consumer.take(&mut test.world)[0].code
    };
    let unbind = |test: &mut TypedTopic| test.change_group(r#""-lite.bind.topic":"""#);
    assert_eq!(code_after(&mut test, unbind), 29);
    test.change_group(BOUND);
    assert_eq!(
        code_after(&mut test, |test| test.let_guest_read("^CG$")),
        16
    );
    test.client = consumer;
    assert_eq!(test.subscribe("one", "PARTIAL_ADD", &["a"]), 16);
}
