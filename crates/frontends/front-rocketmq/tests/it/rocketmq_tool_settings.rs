//! Tests of what tools store: settings, write permission, key-value entries and forbidden topics.

use front_rocketmq::{RocketmqFrontend, RocketmqSettings};
use gateway::frontend::Protocol;
use gateway::refused_change::ChangeKind;
use remoting::RequestCode as Code;
use remoting::body::{TopicRouteData, from_slice};
use settings::RocketmqConfig;

use testbed::harness::GatewayHarness;
use testbed::harness_access::SIGNING_SECRET;
use testbed::rocketmq_client::{ReceivedCommand, RocketmqTestClient, harness, pull_fields};

/// A broker with a local client.
pub struct AdministeredBroker {
    pub world: GatewayHarness,
    pub client: RocketmqTestClient,
}

impl AdministeredBroker {
    pub fn new() -> AdministeredBroker {
        let mut world = harness();
        let client = RocketmqTestClient::new(&mut world);
        AdministeredBroker { world, client }
    }

    /// `fields` are words of the form `name=value`.
    pub fn ask(&mut self, code: Code, fields: &str, body: &str) -> ReceivedCommand {
        let fields: Vec<_> = fields
            .split(' ')
            .filter_map(|word| word.split_once('='))
            .collect();
        self.client
            .request(&mut self.world, code, &fields, body.as_bytes())
    }

    #[track_caller]
    pub fn succeed(&mut self, code: Code, fields: &str, body: &str) -> ReceivedCommand {
        let answer = self.ask(code, fields, body);
        assert_eq!(answer.code, 0, "{}", answer.remark);
        answer
    }

    pub fn send(&mut self, topic: &str, body: &str) -> i32 {
        self.client
            .send(&mut self.world, topic, 0, "TAGS\u{1}A\u{2}", body)
            .code
    }

    /// Continues as a user who is no administrator.
    pub fn sign_as_guest(&mut self) {
        self.world.enable_signing();
        let remote = RocketmqTestClient::between(&mut self.world, "192.0.2.7", "10.0.0.1");
        self.client = remote.signing("guest", SIGNING_SECRET);
    }

    fn pull(&mut self, topic: &str) -> i32 {
        self.client.pull(&mut self.world, topic, 0, "*").code
    }

    pub fn restart(&mut self, settings: RocketmqSettings) {
        let frontend = Box::new(RocketmqFrontend::new(settings));
        self.world.crash(vec![(Protocol::Rocketmq, frontend)]);
        self.world.advance_time(1);
        self.client = RocketmqTestClient::new(&mut self.world);
    }

    pub fn setting(&mut self, name: &str) -> String {
        let all = self.succeed(Code::GetBrokerConfig, "", "");
        let mut lines = all.text().lines().filter_map(|line| line.split_once('='));
        lines.find(|(key, _)| *key == name).unwrap().1.to_owned()
    }

    fn route(&mut self) -> TopicRouteData {
        from_slice(&self.succeed(Code::GetRouteInfoByTopic, "topic=T", "").body).unwrap()
    }

    fn parameters(&self) -> usize {
        self.world.topology().parameters().count()
    }
}

#[test]
fn a_changed_setting_holds_until_the_configuration_changes() {
    let mut broker = AdministeredBroker::new();
    broker.succeed(
        Code::UpdateBrokerConfig,
        "",
        "maxMessageSize=3\nbrokerName=broker-a\n",
    );
    assert_eq!([broker.send("T", "abc"), broker.send("T", "abcd")], [0, 13]);
    broker.succeed(
        Code::UpdateBrokerConfig,
        "",
        "autoCreateTopicEnable = FALSE\r\n",
    );
    broker.restart(RocketmqSettings::default());
    assert_eq!(
        [broker.send("T", "abcd"), broker.send("New", "a")],
        [13, 17]
    );
    broker.restart(RocketmqSettings {
        rocketmq: RocketmqConfig {
            max_message_size: 5,
            ..RocketmqConfig::default()
        },
        ..RocketmqSettings::default()
    });
    assert_eq!(broker.setting("maxMessageSize"), "5");
    // The old change does not return with the old configuration.
    broker.restart(RocketmqSettings::default());
    assert_eq!(broker.setting("maxMessageSize"), "4194304");
    assert_eq!(broker.setting("autoCreateTopicEnable"), "false");
    broker.succeed(Code::UpdateBrokerConfig, "", "autoCreateTopicEnable=true");
    assert_eq!((broker.send("New", "a"), broker.parameters()), (0, 0));
}

#[test]
fn one_wrong_setting_is_named_and_nothing_is_changed() {
    let mut broker = AdministeredBroker::new();
    for (line, remark) in [
        ("brokerName=other", "cannot change brokerName"),
        ("rocketmqHome=/", "cannot change rocketmqHome"),
        (
            "orderMessageEnable=true",
            "cannot change orderMessageEnable",
        ),
        (
            "fileReservedTime=0",
            "fileReservedTime must be a number from 1",
        ),
        ("deleteWhen=04;24", "deleteWhen must be hours"),
        (
            "brokerPermission=8",
            "brokerPermission must be a number from 0 to 7",
        ),
        (
            "autoCreateTopicEnable=1",
            "autoCreateTopicEnable must be true or false",
        ),
        ("messageDelayLevel=1s 5", "messageDelayLevel must be"),
        ("traceOn", "traceOn has no value"),
        (&"#".repeat(1 << 16), "more than 65536 bytes"),
    ] {
        let answer = broker.ask(
            Code::UpdateBrokerConfig,
            "",
            &format!("maxMessageSize=9\n{line}"),
        );
        assert!(
            answer.code == 29 && answer.remark.contains(remark),
            "{}",
            answer.remark
        );
        assert_eq!(
            broker.world.take_refused_changes()[0].kind,
            ChangeKind::SetParameter
        );
    }
    assert_eq!(
        broker
            .ask(Code::UpdateNameServerConfig, "", "brokerPermission=4")
            .code,
        29
    );
    assert_eq!(broker.parameters(), 0);
}

#[test]
fn the_configuration_can_keep_settings_and_lists_from_tools() {
    let mut broker = AdministeredBroker::new();
    broker.restart(RocketmqSettings {
        rocketmq: RocketmqConfig {
            fixed_settings: vec!["fileReservedTime".into()],
            all_topic_list: false,
            ..RocketmqConfig::default()
        },
        ..RocketmqSettings::default()
    });
    let answer = broker.ask(Code::UpdateBrokerConfig, "", "fileReservedTime=1");
    assert!(answer.remark.contains("configBlackList") && broker.parameters() == 0);
    let lists = |broker: &mut AdministeredBroker| {
        let codes = [
            Code::GetAllTopicListFromNameServer,
            Code::GetTopicsByCluster,
        ];
        codes.map(|code| broker.ask(code, "cluster=DefaultCluster", "").code)
    };
    assert_eq!(lists(&mut broker), [1, 0]);
    broker.restart(RocketmqSettings {
        rocketmq: RocketmqConfig {
            topic_list: false,
            ..RocketmqConfig::default()
        },
        ..RocketmqSettings::default()
    });
    assert_eq!(lists(&mut broker), [0, 1]);
}

#[test]
fn permissions_of_the_broker_show_in_routes() {
    let mut broker = AdministeredBroker::new();
    broker.send("T", "a");
    let other = broker.succeed(Code::WipeWritePermOfBroker, "brokerName=other", "");
    assert_eq!(
        (
            other.field("wipeTopicCount"),
            broker.route().queue_datas[0].perm
        ),
        ("0", 6)
    );
    for (code, body, routed, pulled) in [
        (Code::WipeWritePermOfBroker, "", 4, 0),
        (Code::AddWritePermOfBroker, "", 6, 0),
        (Code::UpdateBrokerConfig, "brokerPermission=2", 2, 16),
        (Code::WipeWritePermOfBroker, "", 0, 16),
        (Code::UpdateBrokerConfig, "brokerPermission=4", 4, 0),
    ] {
        broker.succeed(code, "brokerName=broker-a", body);
        for _ in 0..2 {
            assert_eq!(
                (broker.route().queue_datas[0].perm, broker.pull("T")),
                (routed, pulled)
            );
            broker.restart(RocketmqSettings::default());
        }
    }
    let list = r#"{"topicConfigList":[{"topicName":"Ordered","order":true}]}"#;
    broker.succeed(Code::UpdateAndCreateTopicList, "", list);
    assert_eq!(
        [broker.send("T", "a"), broker.send("Ordered", "a")],
        [0, 16]
    );
}

#[test]
fn entries_are_kept_and_orders_reach_routes() {
    let mut broker = AdministeredBroker::new();
    broker.send("T", "a");
    for entry in [
        "namespace=a/b key=c value=1",
        "namespace=a key=b/c value=2",
        "namespace=ORDER_TOPIC_CONFIG key=T value=broker-a:2",
    ] {
        broker.succeed(Code::PutKvConfig, entry, "");
    }
    assert_eq!(broker.route().order_topic_conf, None);
    broker.succeed(Code::UpdateNameServerConfig, "", "orderMessageEnable=true");
    broker.restart(RocketmqSettings::default());
    assert_eq!(broker.route().order_topic_conf.unwrap(), "broker-a:2");
    let listed = broker.succeed(Code::GetKvListByNamespace, "namespace=a", "");
    assert_eq!(listed.text(), r#"{"table":{"b/c":"2"}}"#);
    assert_eq!(
        broker
            .succeed(Code::GetKvConfig, "namespace=a/b key=c", "")
            .field("value"),
        "1"
    );
    broker.succeed(Code::DeleteKvConfig, "namespace=a/b key=c", "");
    assert_eq!(
        broker
            .ask(Code::GetKvConfig, "namespace=a/b key=c", "")
            .code,
        22
    );
    assert_eq!(
        broker
            .ask(Code::GetKvListByNamespace, "namespace=a/b", "")
            .code,
        22
    );
    for wrong in [
        format!("namespace=a key=k value={}", "x".repeat(1025)),
        format!("namespace=a key={} value=v", "x".repeat(240)),
        "namespace=ORDER_TOPIC_CONFIG key=T value=broker-a".into(),
        "namespace=ORDER_TOPIC_CONFIG key=T value=broker-a:2000000000".into(),
    ] {
        assert_eq!(broker.ask(Code::PutKvConfig, &wrong, "").code, 29);
    }
    broker.succeed(
        Code::PutKvConfig,
        &format!("namespace=a key={} value=v", "x".repeat(239)),
        "",
    );
}

#[test]
fn a_forbidden_topic_ends_with_its_group() {
    let mut broker = AdministeredBroker::new();
    assert_eq!([broker.send("T", "a"), broker.send("U", "a")], [0, 0]);
    let code = Code::UpdateAndGetGroupForbidden;
    for (readable, pulled) in [(false, 16), (true, 0), (false, 16)] {
        broker.succeed(code, &format!("group=CG topic=T readable={readable}"), "");
        assert_eq!([broker.pull("T"), broker.pull("U")], [pulled, 0]);
    }
    broker.restart(RocketmqSettings::default());
    let pop = "consumerGroup=CG topic=T queueId=0 maxMsgNums=1 invisibleTime=10000 pollTime=0 bornTime=0 initMode=0";
    assert_eq!(broker.ask(Code::PopMessage, pop, "").code, 16);
    let asked = broker.succeed(code, "group=CG topic=T", "");
    assert_eq!(
        asked.text(),
        r#"{"group":"CG","readable":false,"topic":"T"}"#
    );
    let groups = broker.succeed(Code::GetAllSubscriptionGroupConfig, "", "");
    assert!(groups.text().contains(r#""forbiddenTable":{"CG":{"T":4}}"#));
    broker.succeed(Code::DeleteSubscriptionGroup, "groupName=CG", "");
    assert_eq!((broker.pull("T"), broker.parameters()), (0, 0));
}

#[test]
fn only_administrators_change_the_broker() {
    let mut broker = AdministeredBroker::new();
    let fields = "namespace=n key=k value=v brokerName=broker-a";
    broker.succeed(Code::PutKvConfig, fields, "");
    broker.sign_as_guest();
    for code in [
        Code::PutKvConfig,
        Code::DeleteKvConfig,
        Code::UpdateBrokerConfig,
        Code::UpdateNameServerConfig,
        Code::WipeWritePermOfBroker,
        Code::AddWritePermOfBroker,
        Code::CleanExpiredConsumeQueue,
        Code::CleanUnusedTopic,
        Code::DeleteExpiredCommitLog,
        Code::ResumeCheckHalfMessage,
    ] {
        assert_eq!(broker.ask(code, fields, "").code, 16, "{code:?}");
    }
    assert_eq!(
        (
            broker.world.take_refused_changes().len(),
            broker.parameters()
        ),
        (6, 1)
    );
    for (topic, code) in [("T", 0), ("forbidden", 16)] {
        let order = format!("namespace=ORDER_TOPIC_CONFIG key={topic} value=broker-a:1");
        assert_eq!(broker.ask(Code::PutKvConfig, &order, "").code, code);
    }
}

#[test]
fn the_group_of_the_tools_needs_no_automatic_creation() {
    let mut broker = AdministeredBroker::new();
    broker.succeed(
        Code::UpdateBrokerConfig,
        "",
        "autoCreateSubscriptionGroup=false",
    );
    broker.send("T", "a");
    let mut pull = pull_fields("T", "0", "*", "4", "0");
    for (group, code) in [("CG", 26), ("TOOLS_CONSUMER", 0)] {
        pull[0].1 = group;
        let answer = broker
            .client
            .request(&mut broker.world, Code::PullMessage, &pull, &[]);
        assert_eq!(answer.code, code, "{group}");
    }
}
