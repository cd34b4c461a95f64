//! Tests of changes under a pop, a notification or a pull that waits.

use broker::topology::{PermissionSpec, TopologyChange, UserSpec};
use remoting::RequestCode as Code;

use testbed::harness::GatewayHarness;
use testbed::harness_access::SIGNING_SECRET;
use testbed::rocketmq_client::{ReceivedCommand, RocketmqTestClient, harness, pop_fields};

/// The user `guest` consumes the topic `T` in the group `CG`.
struct WaitingTest {
    world: GatewayHarness,
    admin: RocketmqTestClient,
    consumer: RocketmqTestClient,
}

impl WaitingTest {
    fn new() -> WaitingTest {
        let mut world = harness();
        world.enable_signing();
        let admin = RocketmqTestClient::new(&mut world);
        let consumer = RocketmqTestClient::between(&mut world, "192.0.2.7", "10.0.0.1");
        let consumer = consumer.signing("guest", SIGNING_SECRET);
        let mut test = WaitingTest {
            world,
            admin,
            consumer,
        };
        test.allow_everything();
        test
    }

    fn allow_everything(&mut self) {
        self.set_user(false);
        self.permit(".*");
        self.declare("1", "6");
        self.set_group(true);
        self.set_readable("true");
        self.set_broker_permission(6);
    }

    fn ask(&mut self, code: Code, fields: &[(&str, &str)], body: &str) {
        let answer = self
            .admin
            .request(&mut self.world, code, fields, body.as_bytes());
        assert_eq!(answer.code, 0, "{code:?}: {}", answer.remark);
    }

    fn set_user(&mut self, is_disabled: bool) {
        self.world.change(TopologyChange::SetUser(UserSpec {
            is_disabled,
            ..UserSpec::created("guest")
        }));
    }

    fn permit(&mut self, read: &str) {
        self.world
            .change(TopologyChange::SetPermission(PermissionSpec {
                read: read.into(),
                ..PermissionSpec::new("guest")
            }));
    }

    fn declare(&mut self, queues: &str, permission: &str) {
        let fields = [
            ("topic", "T"),
            ("defaultTopic", "TBW102"),
            ("readQueueNums", queues),
            ("writeQueueNums", queues),
            ("perm", permission),
            ("topicFilterType", "SINGLE_TAG"),
            ("order", "false"),
        ];
        self.ask(Code::UpdateAndCreateTopic, &fields, "");
    }

    fn set_group(&mut self, is_enabled: bool) {
        let group = format!(r#"{{"groupName":"CG","consumeEnable":{is_enabled}}}"#);
        self.ask(Code::UpdateAndCreateSubscriptionGroup, &[], &group);
    }

    fn set_readable(&mut self, readable: &str) {
        let fields = [("group", "CG"), ("topic", "T"), ("readable", readable)];
        self.ask(Code::UpdateAndGetGroupForbidden, &fields, "");
    }

    fn set_broker_permission(&mut self, permission: u8) {
        self.ask(
            Code::UpdateBrokerConfig,
            &[],
            &format!("brokerPermission={permission}"),
        );
    }

    fn wait(&mut self, code: Code, more: &[(&str, &str)]) {
        let waiting = [
            (
                "queueId",
                if code == Code::PullMessage { "0" } else { "-1" },
            ),
            ("pollTime", "15000"),
            ("queueOffset", "0"),
            ("sysFlag", "6"),
            ("commitOffset", "0"),
            ("suspendTimeoutMillis", "15000"),
            ("subscription", "*"),
            ("subVersion", "0"),
        ];
        let fields = pop_fields(&[])
            .into_iter()
            .chain(waiting)
            .chain(more.iter().copied());
        let fields = Vec::from_iter(std::collections::BTreeMap::from_iter(fields));
        self.consumer
            .send_request(&mut self.world, code, &fields, &[]);
    }

    fn send(&mut self, queue: i32, body: &str) {
        assert_eq!(
            self.admin.send(&mut self.world, "T", queue, "", body).code,
            0
        );
    }

    fn answers(&mut self) -> Vec<ReceivedCommand> {
        self.consumer.take(&mut self.world)
    }

    fn codes(&mut self) -> Vec<i32> {
        self.answers().iter().map(|answer| answer.code).collect()
    }
}

#[test]
fn a_request_that_waits_gets_no_message_that_a_new_one_would_not_get() {
    let changes: [fn(&mut WaitingTest); 7] = [
        |test| test.permit("^CG$"),
        |test| test.set_user(true),
        |test| {
            test.world.change(TopologyChange::DeletePermission {
                user: "guest".into(),
            })
        },
        |test| test.declare("1", "2"),
        |test| test.set_group(false),
        |test| test.set_readable("false"),
        |test| test.set_broker_permission(2),
    ];
    for (number, change) in changes.into_iter().enumerate() {
        let mut test = WaitingTest::new();
        for code in [Code::PopMessage, Code::Notification, Code::PullMessage] {
            test.wait(code, &[]);
        }
        test.allow_everything();
        assert_eq!(test.codes(), [0; 0], "{number}: nothing has changed");
        change(&mut test);
        assert_eq!(
            test.codes(),
            [16, 16],
            "{number}: the pop and the notification"
        );
        test.send(0, "m");
        assert_eq!(test.codes(), [16], "{number}: the pull");
        test.allow_everything();
        test.wait(Code::PopMessage, &[]);
        let answers = test.answers();
        assert_eq!(
            (answers[0].bodies(), answers[0].records()[0].reconsume_times),
            (vec!["m"], 0)
        );
    }
}

#[test]
fn a_pop_that_waits_follows_the_queues_of_its_topic_and_keeps_its_time() {
    let mut test = WaitingTest::new();
    test.wait(Code::PopMessage, &[]);
    test.wait(Code::PopMessage, &[]);
    test.world.advance_time(10_000);
    test.declare("2", "6");
    test.send(1, "m");
    assert_eq!(test.answers()[0].bodies(), ["m"]);
    test.wait(Code::PopMessage, &[("queueId", "1")]);
    test.declare("1", "6");
    assert_eq!(test.codes(), [29]);
    test.world.advance_time(4949);
    assert_eq!(test.codes(), [0; 0]);
    test.world.advance_time(1);
    assert_eq!(test.codes(), [210]);
}

#[test]
fn an_ordered_pop_continues_when_retention_removes_the_message_that_blocks_it() {
    let mut test = WaitingTest::new();
    test.world.retain_for(3_600_000);
    test.send(0, "0");
    test.world.advance_time(10_000);
    test.send(0, "1");
    let ordered = [
        ("order", "true"),
        ("maxMsgNums", "1"),
        ("invisibleTime", "86400000"),
    ];
    test.wait(Code::PopMessage, &ordered);
    assert_eq!(test.answers()[0].bodies(), ["0"]);
    test.world.advance_time(3_595_000);
    let mut late = RocketmqTestClient::new(&mut test.world);
    let popped = late.request(
        &mut test.world,
        Code::PopMessage,
        &pop_fields(&ordered),
        &[],
    );
    assert_eq!(popped.bodies(), ["1"]);
    let acknowledged = late.request(&mut test.world, Code::AckMessage, &pop_fields(&[]), &[]);
    assert_eq!(acknowledged.code, 208);
}
