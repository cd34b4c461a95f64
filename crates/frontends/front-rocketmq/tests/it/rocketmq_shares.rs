//! Tests that a user who fills a shared table leaves room for others.

use broker::topology::TopologyChange;
use remoting::RequestCode as Code;

use testbed::harness::GatewayHarness;
use testbed::harness_access::SIGNING_SECRET;
use testbed::rocketmq_client::{RocketmqTestClient, frontends, harness, pull_fields};

fn connect(world: &mut GatewayHarness, user: &'static str) -> RocketmqTestClient {
    world.enable_signing();
    RocketmqTestClient::new(world).signing(user, SIGNING_SECRET)
}

fn codes(world: &mut GatewayHarness, client: &mut RocketmqTestClient) -> Vec<i32> {
    let answers = client.take(world);
    answers.iter().map(|answer| answer.code).collect()
}

#[test]
fn a_backlog_of_changes_neither_refuses_nor_delays_another_user() {
    let mut world = harness();
    let [mut busy, mut other] = ["guest", "admin"].map(|user| connect(&mut world, user));
    world.stop_log();
    let create = Code::UpdateAndCreateSubscriptionGroup;
    for number in 0..4097 {
        let group = format!(r#"{{"groupName":"G{number}"}}"#);
        busy.send_request(&mut world, create, &[], group.as_bytes());
    }
    assert_eq!(codes(&mut world, &mut busy), [2]);
    other.send_request(&mut world, create, &[], br#"{"groupName":"Other"}"#);
    for _ in 0..3 {
        world.sync();
        world.run();
    }
    assert_eq!(codes(&mut world, &mut other), [0]);
    assert_eq!(codes(&mut world, &mut busy), [0, 0]);
}

#[test]
fn searches_of_one_user_leave_room_for_another() {
    let mut world = harness();
    let [mut busy, mut other] = ["guest", "admin"].map(|user| connect(&mut world, user));
    assert_eq!(
        other.send(&mut world, "T", 0, "KEYS\u{1}k\u{2}", "x").code,
        0
    );
    let query = [
        ("topic", "T"),
        ("key", "k"),
        ("maxNum", "1"),
        ("beginTimestamp", "0"),
        ("endTimestamp", "9000000000000"),
    ];
    // The second round finds the share released.
    for _ in 0..2 {
        let mut requests = |client: &mut RocketmqTestClient, times| {
            let bytes = client.encode_requests(times, Code::QueryMessage, &query);
            world.send_later(client.session, &bytes);
        };
        requests(&mut busy, 1030);
        requests(&mut other, 1);
        world.run();
        assert_eq!(codes(&mut world, &mut other), [0]);
        let codes = codes(&mut world, &mut busy);
        let count = |code| codes.iter().filter(|found| **found == code).count();
        assert_eq!((count(0), count(2)), (1024, 6));
    }
}

#[test]
fn waiting_pulls_of_one_user_leave_room_for_another() {
    let mut world = harness();
    let mut other = connect(&mut world, "admin");
    other.send(&mut world, "T", 0, "", "x");
    other.pull(&mut world, "T", 0, "*");
    let pull = pull_fields("T", "1", "*", "6", "20000");
    let wait = |world: &mut GatewayHarness, times| {
        // Unsigned requests are faster to test.
        let mut client = RocketmqTestClient::new(world);
        client.send_requests(world, times, Code::PullMessage, &pull);
        (client.take(world).len(), client.session)
    };
    let held = [(); 4].map(|()| wait(&mut world, 16_384));
    assert_eq!(held.map(|(answered, _)| answered), [0; 4]);
    assert!(wait(&mut world, 2000).0 >= 2000 - 1024);
    other.send_request(&mut world, Code::PullMessage, &pull, &[]);
    assert_eq!(other.take(&mut world), []);
    world.disconnect(held[0].1);
    assert_eq!(wait(&mut world, 2000).0, 0, "closing releases the share");
    world.advance_time(20_000);
    assert_eq!(codes(&mut world, &mut other), [19]);
    assert_eq!(wait(&mut world, 16_384).0, 0, "answers release the share");
}

/// A topic `T` of four queues, in which `CG` has an offset.
fn with_offset() -> GatewayHarness {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.send(&mut world, "T", 0, "", "x");
    client.pull(&mut world, "T", 0, "*");
    let stored = client.request(&mut world, Code::UpdateConsumerOffset, &OF_ANY_SURVEY, &[]);
    assert_eq!(stored.code, 0);
    world
}

const OF_ANY_SURVEY: [(&str, &str); 10] = [
    ("topic", "T"),
    ("group", "CG"),
    ("consumerGroup", "CG"),
    ("queueId", "0"),
    ("commitOffset", "1"),
    ("index", "0"),
    ("count", "1"),
    ("isOrder", "false"),
    ("timestamp", "0"),
    ("isForce", "true"),
];

#[test]
fn surveys_of_one_user_take_turns_and_another_user_passes_them() {
    let mut world = with_offset();
    world.permit_everything();
    let mut other = connect(&mut world, "admin");
    let mut busy = RocketmqTestClient::new(&mut world);
    for code in [
        Code::GetAllConsumerOffset,
        Code::QueryConsumeTimeSpan,
        Code::GetBrokerConsumeStats,
        Code::QueryConsumeQueue,
        Code::GetConsumeStats,
        Code::GetTopicStatsInfo,
        Code::QueryTopicConsumeByWho,
        Code::InvokeBrokerToResetOffset,
        Code::GetBrokerRuntimeInfo,
        Code::GetAllTopicConfig,
        Code::GetAllTopicListFromNameServer,
    ] {
        for (client, times) in [(&mut busy, 50), (&mut other, 1)] {
            let bytes = client.encode_requests(times, code, &OF_ANY_SURVEY);
            world.send_later(client.session, &bytes);
        }
        world.read_turn(0);
        let early = codes(&mut world, &mut busy).len();
        assert!(early < 50, "{code:?}: all were done at once");
        assert_eq!(codes(&mut world, &mut other), [0], "{code:?}");
        world.run();
        assert_eq!(codes(&mut world, &mut busy), vec![0; 50 - early]);
    }
}

#[test]
fn waiting_surveys_are_limited_by_connection_and_by_user() {
    let mut world = with_offset();
    let mut other = connect(&mut world, "admin");
    let mut first = RocketmqTestClient::new(&mut world);
    // It stays in progress until its offsets are stored.
    world.stop_log();
    let reset = Code::InvokeBrokerToResetOffset;
    first.send_request(&mut world, reset, &OF_ANY_SURVEY, &[]);
    let refused_of = |world: &mut GatewayHarness, times| {
        let mut client = RocketmqTestClient::new(world);
        client.send_requests(world, times, Code::GetAllConsumerOffset, &[]);
        let refused = codes(world, &mut client);
        assert!(refused.iter().all(|code| *code == 2));
        (refused.len(), client)
    };
    let full = [(); 4].map(|()| refused_of(&mut world, 1030));
    assert_eq!(full.each_ref().map(|(refused, _)| *refused), [6; 4]);
    assert_eq!(refused_of(&mut world, 3).0, 3);
    other.send_requests(&mut world, 3, Code::GetAllConsumerOffset, &[]);
    assert_eq!(codes(&mut world, &mut other), [0; 3]);
    full.iter().for_each(|(_, it)| world.disconnect(it.session));
    let (refused, mut last) = refused_of(&mut world, 3);
    assert_eq!(refused, 0, "closing releases the share");
    world.disconnect(first.session);
    assert_eq!(codes(&mut world, &mut last), [0; 3]);
}

#[test]
fn a_client_that_reads_nothing_gets_no_further_lists() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let value = "x".repeat(1 << 20);
    let (name, value) = ("\0rocketmq.kv/n/k".into(), value.into());
    world.change(TopologyChange::SetParameter { name, value });
    world.stop_receiving(client.session);
    let fields = [("namespace", "n")];
    client.send_requests(&mut world, 34, Code::GetKvListByNamespace, &fields);
    assert_eq!(codes(&mut world, &mut client)[31..], [0, 2, 2]);
}

#[test]
fn stored_entries_of_one_user_leave_room_for_another_after_a_restart() {
    let mut world = with_offset();
    let ask = |world: &mut GatewayHarness, user, topic: &str| {
        RocketmqTestClient::new(world).send(world, topic, 0, "", "x");
        let fields = [
            ("namespace", "ORDER_TOPIC_CONFIG"),
            ("key", topic),
            ("value", "broker-a:1"),
            ("group", "CG"),
            ("topic", topic),
            ("readable", "false"),
        ];
        let mode = format!(r#"{{"topic":"{topic}","consumerGroup":"CG","mode":"POP"}}"#);
        let mut client = connect(world, user);
        [
            Code::PutKvConfig,
            Code::UpdateAndGetGroupForbidden,
            Code::SetMessageRequestMode,
        ]
        .map(|code| client.request(world, code, &fields, mode.as_bytes()).code)
    };
    assert_eq!(ask(&mut world, "guest", "T"), [0; 3]);
    // Copies under other names, until one is left of each share.
    let first = world.topology().parameters();
    let first = Vec::from_iter(first.map(|(name, value)| (name.clone(), value.clone())));
    assert_eq!(first.len(), 3);
    for (name, value) in first {
        for number in 2..5000 {
            // The ids of a consume mode are numbers that must stay the same.
            let (folder, last) = name.rsplit_once('/').unwrap();
            let zeros = |count| "0".repeat(count);
            let (folder, first) = folder.rsplit_once('/').unwrap();
            let (left, right) = (zeros(number / 100), zeros(number % 100));
            let name = format!("{folder}/{left}{first}/{right}{last}").into();
            let value = value.clone();
            world.change(TopologyChange::SetParameter { name, value });
        }
    }
    assert_eq!(ask(&mut world, "guest", "Last"), [0; 3]);
    world.crash(frontends());
    assert_eq!(ask(&mut world, "guest", "More"), [2; 3]);
    assert_eq!(ask(&mut world, "guest", "Last"), [0; 3]);
    assert_eq!(ask(&mut world, "admin", "More"), [0; 3]);
}
