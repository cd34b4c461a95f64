//! Tests of what RocketMQ's tools can keep: the messages of a topic for its own time, and the offsets of a deleted
//! group.

use broker::topology::{AddressSpec, TopologyChange};
use front_rocketmq::RocketmqSettings;
use remoting::RequestCode as Code;

use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{RocketmqTestClient, frontends, harness};

use crate::rocketmq_tool_settings::AdministeredBroker;

const HOUR_MS: u64 = 3_600_000;

fn ask(world: &mut GatewayHarness, code: Code, fields: &[(&str, &str)]) -> (i32, String) {
    let answer = RocketmqTestClient::new(world).request(world, code, fields, &[]);
    (answer.code, answer.field("offset").to_owned())
}

fn update(world: &mut GatewayHarness, topic: &str, attributes: &str) {
    let fields = [
        ("topic", topic),
        ("defaultTopic", "TBW102"),
        ("readQueueNums", "1"),
        ("writeQueueNums", "1"),
        ("perm", "6"),
        ("topicFilterType", "SINGLE_TAG"),
        ("order", "false"),
        ("attributes", attributes),
    ];
    assert_eq!(ask(world, Code::UpdateAndCreateTopic, &fields).0, 0);
}

fn fill(world: &mut GatewayHarness, topic: &str) {
    let mut client = RocketmqTestClient::new(world);
    for _ in 0..3 {
        client.send(world, topic, 0, "", "x");
    }
}

fn is_trimmed(world: &mut GatewayHarness, topic: &str) -> bool {
    let queue = [("topic", topic), ("queueId", "0")];
    ask(world, Code::GetMinOffset, &queue) != (0, "0".into())
}

#[test]
fn a_topic_keeps_its_messages_for_its_own_hours() {
    let mut world = harness();
    world.retain_for(3 * HOUR_MS);
    let topics = [("Short", 1), ("Usual", -1), ("Zero", 0), ("Long", 5)];
    for (topic, hours) in topics {
        update(&mut world, topic, &format!("+reserve.time={hours}"));
        fill(&mut world, topic);
    }
    let mut after = |ms| {
        world.advance_time(ms);
        topics.map(|(topic, _)| is_trimmed(&mut world, topic))
    };
    assert_eq!(after(HOUR_MS - 60_000), [false; 4]);
    assert_eq!(after(120_000), [true, false, false, false]);
    assert_eq!(after(3 * HOUR_MS), [true, true, true, false]);
    assert_eq!(after(HOUR_MS), [true; 4]);
}

#[test]
fn without_a_setting_only_what_groups_have_read_expires() {
    let mut world = harness();
    world.keep_unread();
    update(&mut world, "Ordered", "+reserve.time=72");
    let topics = [
        ("Pulled", Some("2"), "2"),
        ("%RETRY%CG", Some("1"), "1"),
        ("%DLQ%CG", Some("3"), "0"),
        ("Popped", None, "0"),
        ("Unread", None, "0"),
        ("RMQ_SYS_TRACE_TOPIC", None, "3"),
        ("Ordered", None, "3"),
    ];
    let mut client = RocketmqTestClient::new(&mut world);
    client.heartbeat(&mut world, "c", "CG", &["Pulled"]);
    for (topic, read, _) in topics {
        fill(&mut world, topic);
        if let Some(offset) = read {
            let queue = [("consumerGroup", "CG"), ("topic", topic), ("queueId", "0")];
            let commit = [&queue[..], &[("commitOffset", offset)]].concat();
            assert_eq!(ask(&mut world, Code::UpdateConsumerOffset, &commit).0, 0);
        }
    }
    let born = world.now().0.to_string();
    let pop = [
        ("consumerGroup", "CG"),
        ("topic", "Popped"),
        ("queueId", "0"),
        ("maxMsgNums", "3"),
        ("invisibleTime", "60000"),
        ("pollTime", "0"),
        ("bornTime", &born),
        ("initMode", "0"),
    ];
    let popped = client.request(&mut world, Code::PopMessage, &pop, &[]);
    assert_eq!(popped.bodies().len(), 3);
    world.advance_time(73 * HOUR_MS);
    for (topic, _, first) in topics {
        let queue = [("topic", topic), ("queueId", "0")];
        let found = ask(&mut world, Code::GetMinOffset, &queue);
        assert_eq!(found, (0, first.into()), "{topic}");
    }
}

/// Whether new messages are removed after each of these numbers of hours, which add up.
fn trimmed_after<const N: usize>(
    world: &mut GatewayHarness,
    topic: &str,
    hours: [u64; N],
) -> [bool; N] {
    fill(world, topic);
    hours.map(|hours| {
        world.advance_time(hours * HOUR_MS);
        is_trimmed(world, topic)
    })
}

#[test]
fn the_hours_of_a_tool_hold_over_a_restart_until_the_configuration_changes() {
    let mut broker = AdministeredBroker::new();
    broker.world.retain_for(72 * HOUR_MS);
    broker.succeed(
        Code::UpdateBrokerConfig,
        "",
        "fileReservedTime=24\ndeleteWhen=4;15\ndiskMaxUsedSpaceRatio=60",
    );
    assert_eq!(
        trimmed_after(&mut broker.world, "Short", [23, 2]),
        [false, true]
    );

    broker.restart(RocketmqSettings::default());
    broker.succeed(Code::UpdateBrokerConfig, "", "fileReservedTime=100");
    fill(&mut broker.world, "Long");
    broker.world.advance_time(80 * HOUR_MS);
    broker.restart(RocketmqSettings::default());
    let shown = ["fileReservedTime", "deleteWhen", "diskMaxUsedSpaceRatio"]
        .map(|name| broker.setting(name));
    assert_eq!(shown, ["100", "04;15", "60"]);
    assert_eq!(
        trimmed_after(&mut broker.world, "Long", [1, 20]),
        [false, true]
    );

    broker.restart(RocketmqSettings {
        retention_hours: Some(5),
        ..RocketmqSettings::default()
    });
    broker.world.retain_for(5 * HOUR_MS);
    assert_eq!(broker.setting("fileReservedTime"), "5");
    assert_eq!(
        trimmed_after(&mut broker.world, "Configured", [4, 2]),
        [false, true]
    );
}

#[test]
fn the_hours_need_an_administrator() {
    let mut broker = AdministeredBroker::new();
    broker.sign_as_guest();
    assert_eq!(
        broker
            .ask(Code::UpdateBrokerConfig, "", "fileReservedTime=1")
            .code,
        16
    );
    broker.client = RocketmqTestClient::new(&mut broker.world);
    assert_eq!(broker.setting("fileReservedTime"), "72");
}

#[test]
fn the_hours_that_an_older_release_has_stored_hold_when_they_are_set_again() {
    let mut world = harness();
    update(&mut world, "T", "+reserve.time=1");
    let address = world.topology().address_by_id(world.address("T"));
    let mut spec = AddressSpec::clone(&address.unwrap().spec);
    let released = b"\x01\x00\x00\x01\x0creserve.time\x011";
    spec.partitions.as_mut().unwrap().attributes = released[..].into();
    world.change(TopologyChange::SetPartitions(spec));
    fill(&mut world, "T");
    update(&mut world, "T", "+message.type=NORMAL");
    world.advance_time(2 * HOUR_MS);
    let topic = [("topic", "T")];
    let mut client = RocketmqTestClient::new(&mut world);
    let config = client.request(&mut world, Code::GetTopicConfig, &topic, &[]);
    assert!(config.text().contains(r#""reserve.time":"1""#));
    assert!(!is_trimmed(&mut world, "T"));
    update(&mut world, "T", "+reserve.time=1");
    world.advance_time(60_000);
    assert!(is_trimmed(&mut world, "T"));
}

#[test]
fn a_deleted_group_keeps_its_offsets_unless_they_are_cleaned() {
    for (field, expected) in [
        (("cleanOffset", "false"), "2"),
        (("removeOffset", "false"), "2"),
        (("other", "true"), "2"),
        (("cleanOffset", "true"), "0"),
        (("removeOffset", "true"), "0"),
    ] {
        let mut world = harness();
        let mut client = RocketmqTestClient::new(&mut world);
        for _ in 0..3 {
            client.send(&mut world, "T", 0, "", "x");
        }
        client.heartbeat(&mut world, "c", "CG", &["T"]);
        let queue = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0")];
        let commit = [&queue[..], &[("commitOffset", "2")]].concat();
        assert_eq!(ask(&mut world, Code::UpdateConsumerOffset, &commit).0, 0);
        let delete = [("groupName", "CG"), field];
        assert_eq!(ask(&mut world, Code::DeleteSubscriptionGroup, &delete).0, 0);
        world.crash(frontends());
        world.advance_time(1);
        let mut client = RocketmqTestClient::new(&mut world);
        let groups = client.request(&mut world, Code::GetAllSubscriptionGroupConfig, &[], &[]);
        assert!(!groups.text().contains("\"CG\""));
        client.heartbeat(&mut world, "c", "CG", &["T"]);
        let offset = ask(&mut world, Code::QueryConsumerOffset, &queue);
        assert_eq!(offset, (0, expected.into()), "{field:?}");
    }
}
