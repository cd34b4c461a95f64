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

    /// Whether the consumer gets the lock of the first queue for this client id.
    fn locks(&mut self, client: &str) -> bool {
        let queue = r#"{"brokerName":"broker-a","queueId":0,"topic":"T"}"#;
        let body = format!(r#"{{"clientId":"{client}","consumerGroup":"CG","mqSet":[{queue}]}}"#);
        let answer =
            self.consumer
                .request(&mut self.world, Code::LockBatchMq, &[], body.as_bytes());
        assert_eq!(answer.code, 0, "{}", answer.remark);
        answer.text().contains("queueId")
    }

    fn is_closed(&self) -> bool {
        self.world.closing(self.consumer.session).is_some()
    }

    fn codes(&mut self) -> Vec<i32> {
        self.answers().iter().map(|answer| answer.code).collect()
    }
}

#[test]
fn a_request_that_waits_gets_no_message_that_a_new_one_would_not_get() {
    let changes: [fn(&mut WaitingTest); 6] = [
        |test| test.permit("^CG$"),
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
        // The first two change the user's rights, which also ends the pull at once.
        let at_once = if number < 2 { 3 } else { 2 };
        assert_eq!(test.codes(), vec![16; at_once], "{number}");
        test.send(0, "m");
        assert_eq!(test.codes(), vec![16; 3 - at_once], "{number}: the pull");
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

#[test]
fn a_locked_out_user_loses_its_polls_locks_memberships_and_connection() {
    let changes: [fn(&mut WaitingTest); 2] = [
        |test| test.set_user(true),
        |test| {
            let name = "guest".into();
            test.world.change(TopologyChange::DeleteUser { name });
        },
    ];
    for change in changes {
        let mut test = WaitingTest::new();
        test.consumer
            .heartbeat(&mut test.world, "old", "CG", &["T"]);
        assert!(test.locks("old") && !test.locks("new"));
        test.answers();
        for code in [Code::PopMessage, Code::Notification, Code::PullMessage] {
            test.wait(code, &[]);
        }
        change(&mut test);
        assert_eq!(test.codes(), [16; 3]);
        assert!(test.is_closed());

        test.admin = RocketmqTestClient::new(&mut test.world);
        test.allow_everything();
        test.send(0, "m");
        assert_eq!(test.codes(), [0; 0]);
        test.world.disconnect(test.consumer.session);
        let (list, group) = (Code::GetConsumerListByGroup, [("consumerGroup", "CG")]);
        let members = test.admin.request(&mut test.world, list, &group, &[]);
        assert_eq!(members.remark, "no consumer for this group, CG");
        test.consumer = RocketmqTestClient::new(&mut test.world).signing("guest", SIGNING_SECRET);
        assert!(test.locks("new"));
        test.wait(Code::PopMessage, &[]);
        let answers = test.answers();
        assert_eq!(
            (answers[0].bodies(), answers[0].records()[0].reconsume_times),
            (vec!["m"], 0)
        );
    }
}

#[test]
fn a_connection_ends_with_any_user_who_has_signed_on_it() {
    let mut test = WaitingTest::new();
    for name in ["account", "admin"] {
        let permission = PermissionSpec {
            read: ".*".into(),
            ..PermissionSpec::new(name)
        };
        test.world
            .change(TopologyChange::SetUser(UserSpec::created(name)));
        test.world.change(TopologyChange::SetPermission(permission));
    }
    assert!(test.locks("old"));
    for user in ["account", "guest"] {
        test.consumer = test.consumer.signing(user, SIGNING_SECRET);
        test.wait(Code::PullMessage, &[]);
    }
    let delete = |name: &str| TopologyChange::DeleteUser { name: name.into() };
    test.world.change(delete("admin"));
    assert!(test.codes().is_empty() && !test.is_closed());
    test.world.change(delete("account"));
    assert_eq!(test.codes(), [16, 14]);
    assert!(test.is_closed());
    test.consumer = RocketmqTestClient::new(&mut test.world);
    assert!(!test.locks("new"), "the other user keeps its lock");
}

#[test]
fn skipped_time_counts_neither_for_a_lock_nor_as_silence() {
    let mut test = WaitingTest::new();
    assert!(test.locks("old"));
    test.world.set_clock_forward(3_600_000);
    test.world.advance_time(60_000);
    assert!(!test.locks("new"));
    test.world.advance_time(1);
    assert!(test.locks("new"));
    test.world.advance_time(119_999);
    assert!(!test.is_closed());
    test.world.advance_time(1);
    assert!(test.is_closed());
}
