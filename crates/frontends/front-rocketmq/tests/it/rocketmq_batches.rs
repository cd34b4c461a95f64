//! Tests of batches that take several turns.

use broker::memory::MemoryKind;
use remoting::client::RemotingClient;
use remoting::message::BatchItem;
use remoting::{RequestCode as Code, Version};
use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{RocketmqTestClient, harness, send_fields};

/// Each has sent one message to queue 1 of the topic.
fn producers<const N: usize>(world: &mut GatewayHarness) -> [RocketmqTestClient; N] {
    [(); N].map(|()| {
        let mut client = RocketmqTestClient::new(world);
        client.send(world, "T", 1, "", "first");
        client
    })
}

fn frame(code: Code, properties: &str, body: &[u8]) -> Vec<u8> {
    let (mut out, fields) = (Vec::new(), send_fields("T", "0", properties));
    RemotingClient::new(Version::V5_3_3).request_fields(code, &fields, body, &mut out);
    out
}

fn batch(count: usize, properties: &str) -> Vec<u8> {
    let mut item = Vec::new();
    let one = BatchItem {
        flag: 0,
        body: b"x",
        properties: "",
    };
    one.encode(&mut item).unwrap();
    frame(Code::SendBatchMessage, properties, &item.repeat(count))
}

fn single() -> Vec<u8> {
    frame(Code::SendMessageV2, "", b"y")
}

/// The first offset and the number of ids in each answer.
fn stored(client: &mut RocketmqTestClient, world: &mut GatewayHarness) -> Vec<(usize, usize)> {
    Vec::from_iter(client.take(world).into_iter().map(|sent| {
        assert_eq!(sent.code, 0, "{}", sent.remark);
        let ids = sent.field("msgId").split(',').count();
        (sent.field("queueOffset").parse().unwrap(), ids)
    }))
}

#[test]
fn large_batches_take_several_turns_and_have_consecutive_offsets() {
    let world = &mut harness();
    let [mut first, mut second, mut third] = producers(world);
    world.send_later(
        first.session,
        &[batch(4_000, ""), batch(2_000, "")].concat(),
    );
    world.turn();
    assert!((4..1_500).contains(&world.logged_records()));
    world.send_later(second.session, &[batch(3_000, ""), single()].concat());
    world.send_later(third.session, &single());
    world.run();
    assert_eq!(stored(&mut third, world), [(4_000, 1)]);
    let (first, second) = (stored(&mut first, world), stored(&mut second, world));
    assert_eq!((first[0], second[0]), ((0, 4_000), (4_001, 3_000)));
    let mut last = [first[1], second[1]];
    last.sort_unstable();
    assert_eq!((last[0].0, last[1].0), (7_001, 7_001 + last[0].1));
    assert_eq!(world.logged_records(), 3 + 9_002);
}

#[test]
fn the_properties_of_a_batch_are_copied_only_as_fast_as_the_log_takes_them() {
    let world = &mut harness();
    let [mut client] = producers(world);
    let charged =
        |world: &GatewayHarness| world.topology().memory().bytes_of(MemoryKind::Connections);
    let before = charged(world);
    world.stop_log();
    world.send(
        client.session,
        &batch(600, &format!("k\u{1}{}\u{2}", "v".repeat(30_000))),
    );
    let taken = world
        .connection_report(client.session)
        .unwrap()
        .counters
        .published;
    assert!((2..400).contains(&taken), "{taken}");
    assert!(charged(world) > before + 600 * 50);
    world.continue_log();
    world.run();
    assert_eq!(stored(&mut client, world), [(0, 600)]);
}

#[test]
fn a_closed_connection_frees_the_queue_of_its_batch() {
    let world = &mut harness();
    let [first, second, mut third] = producers(world);
    world.send_later(first.session, &batch(10_000, ""));
    world.turn();
    world.send_later(second.session, &single());
    world.send_later(third.session, &single());
    world.turn();
    assert!(world.is_read_paused(third.session));
    world.disconnect(first.session);
    world.disconnect(second.session);
    assert_eq!(stored(&mut third, world).len(), 1);
    assert!(!world.is_read_paused(third.session) && world.logged_records() < 10_000);
}

#[test]
fn batches_that_have_waited_for_their_topic_keep_their_order() {
    let world = &mut harness();
    let mut client = RocketmqTestClient::new(world);
    world.send(
        client.session,
        &[batch(2_000, ""), batch(2_000, ""), single()].concat(),
    );
    assert_eq!(
        stored(&mut client, world),
        [(0, 2_000), (2_000, 2_000), (4_000, 1)]
    );
}
