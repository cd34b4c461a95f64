//! Tests of message groups: one consumer at a time gets the messages of a group, in order.

use openwire::*;

use testbed::harness::GatewayHarness;
use testbed::openwire_client::{OpenwireTestClient, harness, queue, topic};

/// Sends texts like `a0`, whose first letter is the group; an optional sequence follows a colon.
fn send(world: &mut GatewayHarness, client: &mut OpenwireTestClient, texts: &[&str]) {
    for text in texts {
        let (text, sequence) = text.split_once(':').unwrap_or((text, "0"));
        let mut message = client.text(queue("q"), text);
        message.group_id = Some(text[..1].into());
        message.group_sequence = sequence.parse().expect("a number");
        let received = client.request(world, OpenwireCommand::Message(message));
        assert!(
            received.iter().any(|line| line.starts_with("Response ")),
            "{received:?}"
        );
    }
}

/// The received messages; a star marks the first message of a group for this consumer.
fn given(client: &mut OpenwireTestClient, world: &mut GatewayHarness) -> Vec<String> {
    client.receive(world);
    let lines = client.dispatched.drain(..).map(|given| {
        let again = match given.message.redelivery_counter {
            0 => "",
            _ => "!",
        };
        let first = if given.message.jms_x_group_first_for_consumer {
            "*"
        } else {
            ""
        };
        let content = given.message.plain_content(1 << 20).expect("inflates");
        let content = content.expect("a text");
        let text = body::decode_text(&content).expect("a text");
        format!("{text}{first}{again}")
    });
    lines.collect()
}

fn consumers(
    world: &mut GatewayHarness,
    prefetch: i32,
) -> (OpenwireTestClient, OpenwireTestClient, OpenwireTestClient) {
    let mut one = OpenwireTestClient::open(world, "ID:1");
    let mut two = OpenwireTestClient::open(world, "ID:2");
    for client in [&mut one, &mut two] {
        assert_eq!(
            client.consume(world, 1, queue("q"), prefetch),
            ["Response 3"]
        );
    }
    (one, two, OpenwireTestClient::open(world, "ID:3"))
}

#[test]
fn each_group_has_one_consumer_until_it_is_closed() {
    let mut world = harness();
    let (mut one, mut two, mut sender) = consumers(&mut world, 10);
    send(&mut world, &mut sender, &["a0", "b0", "a1", "b1", "a2"]);
    assert_eq!(given(&mut one, &mut world), ["a0*", "a1", "a2"]);
    assert_eq!(given(&mut two, &mut world), ["b0*", "b1"]);
    send(&mut world, &mut sender, &["b2:-1", "b3", "b4:1", "b5:2"]);
    let (one, two) = (given(&mut one, &mut world), given(&mut two, &mut world));
    assert_eq!([one, two].concat(), ["b3*", "b2", "b4*", "b5"]);
}

#[test]
fn a_full_consumer_blocks_only_its_own_group() {
    let mut world = harness();
    let (mut one, mut two, mut sender) = consumers(&mut world, 1);
    send(&mut world, &mut sender, &["a0", "a1", "a2", "b0"]);
    one.receive(&mut world);
    let ack = one.ack(AckType::Standard, 0, 0);
    assert_eq!(given(&mut one, &mut world), ["a0*"]);
    assert_eq!(given(&mut two, &mut world), ["b0*"]);
    one.send_commands(&mut world, [OpenwireCommand::MessageAck(ack)]);
    assert_eq!(given(&mut one, &mut world), ["a1"]);
    assert!(given(&mut two, &mut world).is_empty());
}

#[test]
fn a_reassigned_group_keeps_its_order() {
    for breaks in [false, true] {
        let mut world = harness();
        let (mut one, mut two, mut sender) = consumers(&mut world, 3);
        send(&mut world, &mut sender, &["a0", "a1", "a2", "a3", "a4"]);
        one.receive(&mut world);
        let last = one.dispatched[0].message.message_id.as_ref();
        let last = last.expect("always set").broker_sequence_id;
        assert_eq!(given(&mut one, &mut world), ["a0*", "a1", "a2"]);
        if breaks {
            world.disconnect(one.session);
            assert_eq!(given(&mut two, &mut world), ["a0*!", "a1!", "a2!"]);
        } else {
            // While the log is busy, the seen messages are not returned yet, and the others must
            // not overtake them.
            world.slow_log();
            let busy = one.text(queue("elsewhere"), "busy");
            let consumer = one.consumer_id(1);
            let remove = one.remove(consumer, last);
            one.send_frames(&mut world, &[OpenwireCommand::Message(busy), remove]);
            assert_eq!(given(&mut two, &mut world), ["a0*!", "a1", "a2"]);
        }
    }
}

/// Dead letters keep their group; topics have no groups.
#[test]
fn groups_are_of_queues() {
    let mut world = harness();
    let mut client = OpenwireTestClient::open(&mut world, "ID:1");
    for value in [1, 2] {
        client.consume(&mut world, value, topic("t"), 10);
    }
    let mut message = client.text(topic("t"), "all");
    message.group_id = Some("a".into());
    client.request(&mut world, OpenwireCommand::Message(message));
    assert_eq!(given(&mut client, &mut world), ["all", "all"]);

    for value in [3, 4] {
        client.consume(&mut world, value, queue("ActiveMQ.DLQ"), 10);
    }
    client.consume(&mut world, 5, queue("q"), 10);
    send(&mut world, &mut client, &["a0", "a1"]);
    let poison = client.ack(AckType::Poison, 0, 1);
    client.dispatched.clear();
    client.send_commands(&mut world, [OpenwireCommand::MessageAck(poison)]);
    client.receive(&mut world);
    let who: Vec<_> = client
        .dispatched
        .iter()
        .map(|one| one.consumer.value)
        .collect();
    assert_eq!(who, [3, 3]);
    assert_eq!(given(&mut client, &mut world), ["a0*", "a1"]);
}
