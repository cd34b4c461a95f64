//! Tests of the bound of all output, for the answers that carry messages.

use gateway::frontend::ProcessMemory;
use gateway::output_budget::STALL_MS;
use remoting::RequestCode as Code;
use remoting::message::OffsetMessageId;

use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{RocketmqTestClient, harness, pop_fields, pull_fields};

const MB: usize = 1 << 20;

/// The bound is 2 MB. Topic `T` has a message of 1 MB, whose offset is returned, and `S` a small one.
fn small_node() -> (GatewayHarness, String) {
    let mut world = harness();
    world.memory_measured(ProcessMemory {
        resident_bytes: 0,
        bytes_max: Some(8 * MB as u64),
    });
    let mut sender = RocketmqTestClient::new(&mut world);
    let sent = sender.send(&mut world, "T", 0, "KEYS\u{1}k\u{2}", &"x".repeat(MB));
    sender.send(&mut world, "S", 0, "", "small");
    let id: OffsetMessageId = sent.field("msgId").parse().unwrap();
    (world, id.physical_offset.to_string())
}

/// Each asks ten times for the large message, and does not read.
fn stalled_clients(world: &mut GatewayHarness, count: usize) -> Vec<RocketmqTestClient> {
    let fields = pull_fields("T", "0", "*", "4", "0");
    Vec::from_iter((0..count).map(|_| {
        let mut client = RocketmqTestClient::new(world);
        world.stop_receiving(client.session);
        client.send_requests(world, 10, Code::PullMessage, &fields);
        client
    }))
}

#[test]
fn large_pulls_wait_for_the_output_and_small_ones_pass_them() {
    let (mut world, _) = small_node();
    let mut stalled = stalled_clients(&mut world, 4);
    let unsent: usize = stalled.iter().map(|it| world.kept(it.session).1).sum();
    assert!((2 * MB..4 * MB).contains(&unsent), "{unsent}");
    let mut other = RocketmqTestClient::new(&mut world);
    assert_eq!(other.pull(&mut world, "S", 0, "*").bodies(), ["small"]);

    let mut answers = 0;
    for _ in 0..100 {
        for client in &mut stalled {
            let taken = client.take(&mut world);
            assert!(taken.iter().all(|it| it.body.len() > MB));
            answers += taken.len();
        }
        world.advance_time(300);
    }
    assert_eq!(answers, 40);
}

#[test]
fn a_pop_leases_nothing_while_it_waits_for_the_output() {
    let (mut world, _) = small_node();
    let stalled = stalled_clients(&mut world, 1);
    let mut reader = RocketmqTestClient::new(&mut world);
    let pop = pop_fields(&[("invisibleTime", "3600000")]);
    reader.send_request(&mut world, Code::PopMessage, &pop, &[]);
    reader.send_request(&mut world, Code::PeekMessage, &pop, &[]);
    assert_eq!(reader.take(&mut world), []);
    world.advance_time(1000);
    let codes = Vec::from_iter(reader.take(&mut world).iter().map(|it| it.code));
    assert_eq!(codes, [210, 2]);

    let pop = pop_fields(&[("pollTime", "100000")]);
    reader.send_request(&mut world, Code::PopMessage, &pop, &[]);
    (0..8).for_each(|_| world.advance_time(STALL_MS / 4));
    assert!(world.closing(stalled[0].session).is_some());
    let answers = reader.take(&mut world);
    let record = answers[0].records()[0];
    assert_eq!((record.body.len(), record.reconsume_times), (MB, 0));
}

#[test]
fn views_and_queries_are_refused_while_the_output_is_full() {
    let (mut world, offset) = small_node();
    let mut tool = RocketmqTestClient::new(&mut world);
    let fields = [
        ("topic", "T"),
        ("offset", &*offset),
        ("key", "k"),
        ("maxNum", "1"),
        ("beginTimestamp", "0"),
        ("endTimestamp", "9000000000000"),
    ];
    let mut codes = |world: &mut GatewayHarness| {
        world.advance_time(300);
        [Code::ViewMessageById, Code::QueryMessage]
            .map(|it| tool.request(world, it, &fields, &[]).code)
    };
    let stalled = stalled_clients(&mut world, 1);
    assert_eq!(codes(&mut world), [2, 2]);
    world.disconnect(stalled[0].session);
    assert_eq!(codes(&mut world), [0, 0]);
}
