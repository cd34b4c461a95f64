//! A turn takes only a share of a connection's requests, whatever they cause.

use amqp::client::{PERSISTENT, declare_with};
use amqp::{Table, TableRef};
use broker::id::SessionId;
use broker::work::cost;
use testbed::amqp_client::{self, AmqpTestClient};
use testbed::harness::GatewayHarness;
use testbed::stream_client::{self, StreamPeer};

/// The bytes that the first turn takes. The following ones must take the rest.
fn taken_in_a_turn(world: &mut GatewayHarness, session: SessionId, bytes: &[u8]) -> usize {
    world.send_later(session, bytes);
    world.turn();
    let left = world.kept(session).0;
    world.run();
    assert_eq!((world.kept(session).0, world.closing(session)), (0, None));
    bytes.len() - left
}

#[test]
fn frames_without_a_command_use_the_share() {
    let world = &mut stream_client::harness();
    let peer = StreamPeer::open(world);
    let heartbeat = b"\0\0\0\x04\0\x17\0\x01";
    let taken = taken_in_a_turn(world, peer.session, &heartbeat.repeat(20_000)) / heartbeat.len();
    assert!((1..=5_000).contains(&taken), "{taken}");
}

#[test]
fn a_turn_stores_few_offsets_of_a_stream() {
    let world = &mut stream_client::harness();
    let mut peer = StreamPeer::open(world);
    peer.say(world, "create s");
    let (mut bytes, count) = (Vec::new(), 2_000);
    for offset in 0..count {
        bytes.extend(format!("\0\0\0\x16\0\x0a\0\x01\0\x05n{offset:04}\0\x01s").bytes());
        bytes.extend(u64::to_be_bytes(offset));
    }
    let taken = taken_in_a_turn(world, peer.session, &bytes) / (bytes.len() / count as usize);
    assert!((1..=300).contains(&taken), "{taken}");
    assert_eq!(peer.say(world, "offset s n1999"), "query-offset ok 1999");
}

#[test]
fn a_message_pays_for_its_key() {
    let world = &mut amqp_client::harness();
    let mut client = AmqpTestClient::open(world);
    let [plain, keyed] = [("plain", false), ("keyed", true)].map(|(queue, has_keys)| {
        let arguments = Table::new()
            .with("x-message-deduplication", has_keys)
            .to_bytes();
        client.call(
            world,
            1,
            &[declare_with(queue, TableRef::parse(&arguments).unwrap())],
        );
        let before = world.topology().work().spent();
        for _ in 0..10 {
            client.publish(world, "", queue, &PERSISTENT, b"x");
        }
        world.topology().work().spent() - before
    });
    assert!(keyed > plain + 5 * cost::KEY, "{keyed} and {plain}");
}
