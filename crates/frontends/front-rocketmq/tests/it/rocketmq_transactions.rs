//! Tests of half messages: decided by the producer, decided after a check, and after a crash.

use amqp::Method;
use broker::drops::DropReason;
use broker::id::{Durability, NamespaceId};
use broker::topology::{BindingTargetName, Overflow, QueueSpec, TopologyChange, UnusedCondition};
use remoting::RequestCode as Code;

use testbed::amqp_client::{self, AmqpTestClient};
use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{
    ReceivedCommand, RocketmqTestClient, frontends, harness, send_fields,
};

const HALF: &str = "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG\u{2}TAGS\u{1}A\u{2}UNIQ_KEY\u{1}U\u{2}";

fn half(
    world: &mut GatewayHarness,
    client: &mut RocketmqTestClient,
    body: &str,
) -> ReceivedCommand {
    let mut fields = send_fields("T", "0", HALF);
    fields[5] = ("f", "4");
    let sent = client.request(world, Code::SendMessageV2, &fields, body.as_bytes());
    assert_eq!(sent.code, 0, "{}", sent.remark);
    sent
}

fn decide(
    world: &mut GatewayHarness,
    client: &mut RocketmqTestClient,
    sent: &ReceivedCommand,
    verdict: &str,
) -> ReceivedCommand {
    let id = sent.field("msgId").to_owned();
    let offset = u64::from_str_radix(&id[16..], 16).unwrap().to_string();
    let fields = [
        ("producerGroup", "PG"),
        ("tranStateTableOffset", sent.field("queueOffset")),
        ("commitLogOffset", &offset),
        ("commitOrRollback", verdict),
        ("msgId", "U"),
    ];
    client.request(world, Code::EndTransaction, &fields, &[])
}

fn visible(world: &mut GatewayHarness, client: &mut RocketmqTestClient) -> Vec<String> {
    let found = client.pull(world, "T", 0, "*");
    if found.code == 0 {
        found.bodies().into_iter().map(str::to_owned).collect()
    } else {
        vec![]
    }
}

#[test]
fn a_half_message_becomes_visible_when_it_is_committed() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let one = half(&mut world, &mut client, "one");
    let two = half(&mut world, &mut client, "two");
    assert_eq!(
        (one.field("queueOffset"), two.field("queueOffset")),
        ("0", "1")
    );
    assert_eq!(visible(&mut world, &mut client), [""; 0]);
    assert_eq!(decide(&mut world, &mut client, &two, "8").code, 0);
    assert_eq!(
        decide(&mut world, &mut client, &two, "8").code,
        0,
        "again does no harm"
    );
    assert_eq!(decide(&mut world, &mut client, &one, "12").code, 0);
    assert_eq!(
        decide(&mut world, &mut client, &one, "8").code,
        0,
        "too late"
    );
    let found = client.pull(&mut world, "T", 0, "A");
    assert_eq!(found.bodies(), ["two"]);
    let record = found.records()[0];
    assert_eq!(record.sys_flag & 12, 8, "committed");
    assert_eq!(
        format!("{:016X}", record.prepared_transaction_offset),
        two.field("msgId")[16..]
    );
    for (key, value) in [
        ("TRAN_MSG", Some("true")),
        ("PGROUP", Some("PG")),
        ("REAL_TOPIC", None),
        ("REAL_QID", None),
        ("TRANSACTION_CHECK_TIMES", None),
        ("__transactionId__", Some("U")),
    ] {
        assert_eq!(record.properties().get(key), value, "{key}");
    }
    let wrong = [
        ("producerGroup", "Other"),
        ("tranStateTableOffset", "7"),
        ("commitLogOffset", "0"),
        ("commitOrRollback", "8"),
        ("msgId", "U"),
    ];
    assert_eq!(
        client
            .request(&mut world, Code::EndTransaction, &wrong, &[])
            .code,
        1
    );
}

/// A confirmed decision survives a crash.
#[test]
fn decisions_are_answered_after_they_are_stored() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let sent = half(&mut world, &mut client, "one");
    let offset = u64::from_str_radix(&sent.field("msgId")[16..], 16).unwrap();
    let fields = [
        ("producerGroup", "PG"),
        ("tranStateTableOffset", "0"),
        ("commitLogOffset", &offset.to_string()),
        ("commitOrRollback", "8"),
        ("msgId", "U"),
    ];
    client.send_requests(&mut world, 2, Code::EndTransaction, &fields);
    let answers = client.take(&mut world);
    let codes: Vec<_> = answers.iter().map(|answer| answer.code).collect();
    assert_eq!(codes, [2, 0], "busy at once, and done when it is");
    assert_eq!(decide(&mut world, &mut client, &sent, "8").code, 0);
    assert_eq!(visible(&mut world, &mut client), ["one"]);
}

#[test]
fn a_silent_producer_is_checked() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let mut other = RocketmqTestClient::new(&mut world);
    half(&mut world, &mut client, "open");
    client.heartbeat(&mut world, "p", "CG", &[]);
    client.take(&mut world);
    world.advance_time(40_000);
    let asked: Vec<_> = client
        .take(&mut world)
        .into_iter()
        .filter(|answer| answer.code == 39)
        .collect();
    assert_eq!(asked.len(), 1);
    let check = &asked[0];
    assert_eq!(
        (check.field("tranStateTableOffset"), check.field("msgId")),
        ("0", "U")
    );
    let record = check.records()[0];
    assert_eq!((record.body, record.topic), (&b"open"[..], "T"));
    for (key, value) in [
        ("TRANSACTION_CHECK_TIMES", "1"),
        ("REAL_TOPIC", "T"),
        ("REAL_QID", "0"),
    ] {
        assert_eq!(record.properties().get(key), Some(value), "{key}");
    }
    let fields = [
        ("producerGroup", "PG"),
        ("tranStateTableOffset", "0"),
        ("commitLogOffset", check.field("commitLogOffset")),
        ("commitOrRollback", "8"),
        ("fromTransactionCheck", "true"),
        ("msgId", "U"),
    ];
    client.oneway(&mut world, Code::EndTransaction, &fields, &[]);
    assert_eq!(visible(&mut world, &mut other), ["open"]);
    let found = other.pull(&mut world, "T", 0, "*");
    let properties = found.records()[0].properties();
    assert_eq!(properties.get("TRANSACTION_CHECK_TIMES"), Some("1"));
    assert_eq!(properties.get("REAL_TOPIC"), None);
    world.advance_time(60_000);
    assert_eq!(client.take(&mut world), [], "no further checks");
}

#[test]
fn undecided_messages_are_moved_after_the_last_check() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    half(&mut world, &mut client, "lost");
    world.advance_time(17 * 30_000);
    let mut reader = RocketmqTestClient::new(&mut world);
    let aside = reader.pull(&mut world, "TRANS_CHECK_MAX_TIME_TOPIC", 0, "*");
    assert_eq!(aside.bodies(), ["lost"], "{}", aside.remark);
    // As in Apache, with the data that an operator needs to send it again.
    let record = aside.records()[0];
    assert_eq!(record.topic, "TRANS_CHECK_MAX_TIME_TOPIC");
    assert_eq!(
        (record.sys_flag, record.prepared_transaction_offset),
        (0, 0)
    );
    for (key, value) in [
        ("REAL_TOPIC", "T"),
        ("REAL_QID", "0"),
        ("TRANSACTION_CHECK_TIMES", "15"),
    ] {
        assert_eq!(record.properties().get(key), Some(value), "{key}");
    }
    assert_eq!(visible(&mut world, &mut reader), [""; 0]);
    assert_eq!(world.dropped(DropReason::TransactionUndecided), 1);

    // An operator has it checked again. No other message can become a half message.
    let mut resume = |world: &mut GatewayHarness, offset: i64| {
        let id = format!("7F00000100002A9F{offset:016X}");
        reader.request(world, Code::ResumeCheckHalfMessage, &[("msgId", &id)], &[])
    };
    let resumed = resume(&mut world, record.physical_offset);
    assert_eq!(resumed.code, 0, "{}", resumed.remark);
    let mut producer = RocketmqTestClient::new(&mut world);
    decide(&mut world, &mut producer, &resumed, "8");
    assert_eq!(visible(&mut world, &mut producer), ["lost"]);
    let committed = producer.pull(&mut world, "T", 0, "*").records()[0].physical_offset;
    for offset in [committed, 0, -1, i64::MAX] {
        assert_eq!(resume(&mut world, offset).code, 1);
    }
}

/// A received message that its consumer sends again in a transaction still contains its first
/// topic.
#[test]
fn committed_messages_lose_their_old_target() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let properties = format!("{HALF}REAL_TOPIC\u{1}Old\u{2}REAL_QID\u{1}7\u{2}");
    let mut fields = send_fields("T", "0", &properties);
    fields[5] = ("f", "4");
    let sent = client.request(&mut world, Code::SendMessageV2, &fields, b"on");
    assert_eq!(decide(&mut world, &mut client, &sent, "8").code, 0);
    let found = client.pull(&mut world, "T", 0, "*");
    let record = found.records()[0];
    assert_eq!(
        (record.topic, record.properties().get("REAL_TOPIC")),
        ("T", None)
    );
    assert_eq!(record.properties().get("REAL_QID"), None);
}

/// Fifteen checks in total, however often the broker restarts.
#[test]
fn check_counts_survive_a_crash() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    half(&mut world, &mut client, "lost");
    let mut asked = Vec::new();
    for _ in 0..5 {
        let mut producer = RocketmqTestClient::new(&mut world);
        producer.heartbeat(&mut world, "p", "CG", &[]);
        producer.take(&mut world);
        for _ in 0..4 {
            world.advance_time(30_000);
            let received = producer.take(&mut world);
            for check in received.iter().filter(|answer| answer.code == 39) {
                let record = check.records()[0];
                let times = record.properties().get("TRANSACTION_CHECK_TIMES");
                asked.push(times.expect("a number").to_owned());
            }
            producer.heartbeat(&mut world, "p", "CG", &[]);
        }
        world.crash(frontends());
        world.advance_time(1);
    }
    let expected: Vec<String> = (1..=15).map(|times| times.to_string()).collect();
    assert_eq!(asked, expected);
    let mut reader = RocketmqTestClient::new(&mut world);
    let aside = reader.pull(&mut world, "TRANS_CHECK_MAX_TIME_TOPIC", 0, "*");
    assert_eq!(aside.bodies(), ["lost"], "{}", aside.remark);
}

#[test]
fn half_messages_and_decisions_survive_a_crash() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let open = half(&mut world, &mut client, "open");
    let done = half(&mut world, &mut client, "done");
    let undone = half(&mut world, &mut client, "undone");
    decide(&mut world, &mut client, &done, "8");
    decide(&mut world, &mut client, &undone, "12");
    for _ in 0..2 {
        world.crash(frontends());
        world.advance_time(1);
        let mut again = RocketmqTestClient::new(&mut world);
        assert_eq!(visible(&mut world, &mut again), ["done"]);
        again.heartbeat(&mut world, "p", "CG", &[]);
        again.take(&mut world);
        world.advance_time(61_000);
        let checks: Vec<_> = again
            .take(&mut world)
            .into_iter()
            .filter(|a| a.code == 39)
            .collect();
        assert!(!checks.is_empty());
        assert!(
            checks
                .iter()
                .all(|check| check.field("tranStateTableOffset") == "0"),
            "{checks:?}"
        );
    }
    let mut last = RocketmqTestClient::new(&mut world);
    assert_eq!(decide(&mut world, &mut last, &open, "8").code, 0);
    assert_eq!(visible(&mut world, &mut last), ["done", "open"]);
}

#[test]
fn a_commit_waits_for_room_in_a_full_queue() {
    let both = || {
        frontends()
            .into_iter()
            .chain(amqp_client::frontends())
            .collect()
    };
    let mut world = GatewayHarness::new(both());
    world.advance_time(1);
    let mut client = RocketmqTestClient::new(&mut world);
    let sent = ["one", "two", "three"].map(|body| half(&mut world, &mut client, body));
    let mut queue = QueueSpec::new("q", Durability::Durable);
    queue.options.messages_max = Some(1);
    queue.options.overflow = Some(Overflow::Refuse);
    world.change(TopologyChange::DeclareQueue(queue));
    world.change(TopologyChange::Bind {
        source: "T".into(),
        target: BindingTargetName::Queue("q".into()),
        key: "#".into(),
        filter: None,
        arguments: [].into(),
    });
    for sent in &sent {
        assert_eq!(decide(&mut world, &mut client, sent, "8").code, 0);
    }
    world.advance_time(1);
    let found = client.pull(&mut world, "T", 0, "A");
    assert_eq!(found.bodies(), ["one", "two", "three"]);
    assert_eq!(found.records()[1].sys_flag & 12, 8, "committed");
    assert_eq!(found.records()[1].properties().get("REAL_TOPIC"), None);
    assert_eq!(world.dropped(DropReason::Refused), 0);

    world.crash(both());
    world.advance_time(17 * 30_000);
    let mut rabbit = AmqpTestClient::open(&mut world);
    let get = [Method::BasicGet {
        queue: "q",
        no_ack: true,
    }];
    for expected in ["one", "two", "three", "get-empty"] {
        let got = rabbit.call(&mut world, 1, &get);
        assert!(got[0].ends_with(expected), "{expected}: {got:?}");
        world.advance_time(200);
    }
    assert_eq!(world.dropped(DropReason::TransactionUndecided), 0);
}

#[test]
fn a_commit_to_a_deleted_topic_is_put_aside_and_counted() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let sent = half(&mut world, &mut client, "one");
    world.change(TopologyChange::DeleteAddress {
        name: "T".into(),
        condition: UnusedCondition::from_flag(false),
    });
    assert_eq!(decide(&mut world, &mut client, &sent, "8").code, 17);
    assert_eq!(world.dropped(DropReason::TransactionUnroutable), 1);
    world.advance_time(17 * 30_000);
    let mut reader = RocketmqTestClient::new(&mut world);
    let aside = reader.pull(&mut world, "TRANS_CHECK_MAX_TIME_TOPIC", 0, "*");
    assert_eq!(aside.bodies(), ["one"], "{}", aside.remark);
    assert_eq!(aside.records()[0].properties().get("REAL_TOPIC"), Some("T"));
    assert_eq!(world.dropped(DropReason::TransactionUndecided), 0);
}

#[test]
fn half_and_delayed_messages_for_a_removed_queue_go_to_a_remaining_one() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let mut fields = send_fields("T", "3", HALF);
    fields[5] = ("f", "4");
    let sent = client.request(&mut world, Code::SendMessageV2, &fields, b"half");
    assert_eq!(sent.field("queueId"), "3");
    let delayed = client.send(&mut world, "T", 3, "DELAY\u{1}1\u{2}", "delayed");
    assert_eq!(delayed.field("queueId"), "3");
    let names = world.topology().scope(NamespaceId::DEFAULT);
    let shrink = declarations::rocketmq::topic::declare_topic(names, "T", Some(1), 1);
    world.change(shrink.unwrap());
    assert_eq!(decide(&mut world, &mut client, &sent, "8").code, 0);
    world.advance_time(2_000);
    let found = client.pull(&mut world, "T", 0, "*");
    assert_eq!(found.bodies(), ["half", "delayed"]);
    assert!(found.records().iter().all(|record| record.queue_id == 0));
}
