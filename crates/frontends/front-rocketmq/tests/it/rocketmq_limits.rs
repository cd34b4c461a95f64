//! Tests of limits and invalid requests.

use gateway::frontend::CloseMode;
use remoting::RequestCode as Code;
use remoting::message::BatchItem;

use testbed::rocketmq_client::{RocketmqTestClient, harness, send_fields};

#[test]
fn a_bad_frame_ends_the_connection() {
    for bytes in [
        &[0x7f, 0xff, 0xff, 0xff][..],
        &[0, 0, 0, 0],
        &[0, 0, 0, 8, 9, 0, 0, 4, 0, 0, 0, 0],
        b"PROXY TCP4 127.0.0.1 127.0.0.1 5 6\r\n",
    ] {
        let mut world = harness();
        let client = RocketmqTestClient::new(&mut world);
        world.send(client.session, bytes);
        assert_eq!(
            world.closing(client.session),
            Some(CloseMode::AfterFlush),
            "{bytes:?}"
        );
    }
}

#[test]
fn a_frame_may_come_in_pieces() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let mut frame = Vec::new();
    let prefix = remoting::Prefix::request(
        Code::GetBrokerClusterInfo,
        remoting::Opaque(5),
        remoting::Version::V5_3_3,
    );
    remoting::FrameWriter::begin(&mut frame, prefix)
        .finish()
        .unwrap();
    for byte in frame {
        assert_eq!(client.take(&mut world), []);
        world.send(client.session, &[byte]);
    }
    assert_eq!(client.take(&mut world)[0].opaque, 5);
}

#[test]
fn half_messages_are_checked_after_their_producer_disconnects() {
    let mut world = harness();
    let mut gone = RocketmqTestClient::new(&mut world);
    let mut fields = testbed::rocketmq_client::send_fields(
        "T",
        "0",
        "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG\u{2}UNIQ_KEY\u{1}U\u{2}",
    );
    fields[5] = ("f", "4");
    gone.oneway(&mut world, Code::SendMessageV2, &fields, b"half");
    world.disconnect(gone.session);
    let mut other = RocketmqTestClient::new(&mut world);
    other.heartbeat(&mut world, "p", "CG", &[]);
    other.take(&mut world);
    world.advance_time(31_000);
    let asked = other.take(&mut world);
    assert_eq!(asked.iter().filter(|request| request.code == 39).count(), 1);
}

#[test]
fn a_large_topic_that_is_named_often_is_refused_before_it_is_listed() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let create = [
        ("topic", "Big"),
        ("defaultTopic", "TBW102"),
        ("readQueueNums", "16384"),
        ("writeQueueNums", "1"),
        ("perm", "6"),
        ("topicFilterType", "SINGLE_TAG"),
        ("topicSysFlag", "0"),
        ("order", "false"),
    ];
    let created = client.request(&mut world, Code::UpdateAndCreateTopic, &create, &[]);
    assert_eq!(created.code, 0, "{}", created.remark);
    let group = br#"{"groupName":"G"}"#;
    let code = Code::UpdateAndCreateSubscriptionGroup;
    assert_eq!(client.request(&mut world, code, &[], group).code, 0);
    // The full answer would have 160 million rows, too many for memory.
    let names = "Big;".repeat(10_000);
    let asked = [("consumerGroup", "G"), ("topicList", names.as_str())];
    let stats = client.request(&mut world, Code::GetConsumeStats, &asked, &[]);
    assert_eq!(stats.code, 2, "{}", stats.remark);
}

#[test]
fn a_batch_of_many_keys_is_taken_whole() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let own: String = (0..4_000).map(|n| format!("k{n:04}\u{1}v\u{2}")).collect();
    let item = BatchItem {
        flag: 0,
        body: b"x",
        properties: &own,
    };
    let mut payload = Vec::new();
    for _ in 0..100 {
        item.encode(&mut payload).unwrap();
    }
    // Each key is the last one of each item: the worst case for a linear search.
    let outer = "k3999\u{1}w\u{2}".repeat(4_000);
    let fields = send_fields("T", "0", &outer);
    client.send(&mut world, "T", 0, "", "first");
    let sent = client.request(&mut world, Code::SendBatchMessage, &fields, &payload);
    assert_eq!(sent.code, 0, "{}", sent.remark);
    assert_eq!(sent.field("msgId").split(',').count(), 100);
}

/// Their ids together exceed the header limit of a request. Apache's sample sends as many messages.
#[test]
fn a_batch_of_many_messages_is_answered() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let item = BatchItem {
        flag: 0,
        body: b"x",
        properties: "",
    };
    let mut payload = Vec::new();
    for _ in 0..10_000 {
        item.encode(&mut payload).unwrap();
    }
    client.send(&mut world, "T", 0, "", "first");
    let fields = send_fields("T", "0", "");
    let sent = client.request(&mut world, Code::SendBatchMessage, &fields, &payload);
    assert_eq!(sent.code, 0, "{}", sent.remark);
    assert_eq!(sent.field("msgId").split(',').count(), 10_000);
}

#[test]
fn a_batch_whose_properties_need_too_many_copies_is_refused() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let item = BatchItem {
        flag: 0,
        body: b"x",
        properties: "",
    };
    let mut payload = Vec::new();
    for _ in 0..2_300 {
        item.encode(&mut payload).unwrap();
    }
    client.send(&mut world, "T", 0, "", "first");
    let outer = format!("k\u{1}{}\u{2}", "v".repeat(30_000));
    let fields = send_fields("T", "0", &outer);
    let sent = client.request(&mut world, Code::SendBatchMessage, &fields, &payload);
    assert_eq!(
        (sent.code, world.logged_records()),
        (13, 1),
        "{}",
        sent.remark
    );
}
