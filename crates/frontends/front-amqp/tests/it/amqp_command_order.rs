//! Tests of what may pass an unanswered command. The log is stopped, so that a durable declaration
//! stays unanswered until the test continues the log.

use amqp::Method;
use gateway::frontend::CloseMode;

use crate::amqp_channels::{Frames, open_channels};
use testbed::amqp_client::{AmqpTestClient, consume, declare, harness, passive};
use testbed::harness::GatewayHarness;

const QOS: Method<'static> = Method::BasicQos {
    prefetch_size: 0,
    prefetch_count: 10,
    global: false,
};

/// Opens a connection whose channel 1 waits for the declaration of `q`.
fn open_waiting(world: &mut GatewayHarness) -> AmqpTestClient {
    let mut client = open_channels(world);
    client.call(world, 1, &[consume("fast", "c")]);
    world.stop_log();
    assert!(client.call(world, 1, &[declare("q")]).is_empty());
    client
}

/// Publishes to the waiting channel until the server stops reading. Returns how many messages.
fn fill(client: &mut AmqpTestClient, world: &mut GatewayHarness) -> usize {
    let body = "m".repeat(10_000);
    let mut count = 0;
    while !world.is_read_paused(client.session) {
        let lines = Frames::default().publish(1, "q", &body).send(client, world);
        assert!(lines.is_empty());
        count += 1;
    }
    count
}

#[test]
fn a_client_that_sends_much_behind_a_command_is_not_read() {
    let mut world = harness();
    let mut client = open_waiting(&mut world);
    let count = fill(&mut client, &mut world);
    assert_eq!(count, 27);
    assert!(world.kept(client.session).0 <= 11_000);
    let frames = Frames::default().publish(1, "q", "last").method(2, &QOS);
    assert!(frames.send(&mut client, &mut world).is_empty());
    // Heartbeats of the client are not read either, so they are not missed.
    world.advance_time(600_000);
    assert_eq!(world.closing(client.session), None);
    assert!(client.receive(&mut world).contains(&"heartbeat".into()));
    world.continue_log();
    assert!(!world.is_read_paused(client.session));
    let mut lines = client.receive(&mut world);
    lines.retain(|line| !line.contains("basic.ack"));
    assert_eq!(lines, ["1 queue.declare-ok q 0 0", "2 basic.qos-ok"]);
    let lines = client.call(&mut world, 1, &[passive("q")]);
    assert_eq!(lines, [format!("1 queue.declare-ok q {} 0", count + 1)]);
}

#[test]
fn a_stopping_server_reads_the_answer_of_a_client_that_it_did_not_read() {
    let mut world = harness();
    let mut client = open_waiting(&mut world);
    fill(&mut client, &mut world);
    world.stop();
    let lines = client.receive(&mut world);
    assert!(lines[0].starts_with("0 connection.close 320"), "{lines:?}");
    assert_eq!(world.kept(client.session).0, 0);
    client.call(&mut world, 0, &[Method::ConnectionCloseOk]);
    assert_eq!(world.closing(client.session), Some(CloseMode::AfterFlush));
}
