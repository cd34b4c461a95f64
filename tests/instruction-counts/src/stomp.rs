//! STOMP 1.2 in either dialect: persistent sends with receipts, and one cumulative ACK for each batch.

use front_amqp::AmqpFrontend;
use gateway::frontend::{Protocol, StompDialect};
use stomp::{StompCommand, StompVersion, StompWriter};

use crate::world::ConversationWorld;
use crate::{BATCH, BODY};

const DESTINATION: (&str, &str) = ("destination", "/queue/q");

pub fn exchange_messages(dialect: StompDialect, count: u64) {
    let mut world = open_world(dialect);
    let sends = Vec::from_iter((0..BATCH).flat_map(|number| {
        let receipt = number.to_string();
        let headers = [DESTINATION, ("persistent", "true"), ("receipt", &receipt)];
        frame(StompCommand::Send, &headers, &[b'x'; BODY])
    }));
    let mut ack = Vec::new();
    for _ in 0..count / BATCH {
        world.forget();
        world.send_parts(&[&ack, &sends]);
        assert!(world.received().len() > BATCH as usize * BODY);
        ack = [b"ACK\nid:", last_ack_id(world.received()), b"\n\n\0"].concat();
    }
    world.assert_acknowledged(count);
}

/// A connection that has subscribed to [`DESTINATION`].
fn open_world(dialect: StompDialect) -> ConversationWorld {
    let (frontend, prefetch) = match dialect {
        StompDialect::Activemq => (crate::openwire::frontend(), "activemq.prefetchSize"),
        StompDialect::Rabbitmq => (
            AmqpFrontend::new(Default::default()).boxed(),
            "prefetch-count",
        ),
    };
    let session = Protocol::Stomp.session_in(dialect, 1);
    let mut world = ConversationWorld::with_session(session, frontend);
    let login = [
        ("accept-version", "1.2"),
        ("login", "guest"),
        ("passcode", "guest"),
    ];
    world.send(&frame(StompCommand::Connect, &login, &[]));
    let subscription = [
        DESTINATION,
        ("id", "1"),
        ("ack", "client"),
        (prefetch, "1000"),
    ];
    world.send(&frame(StompCommand::Subscribe, &subscription, &[]));
    world
}

fn frame(command: StompCommand, headers: &[(&str, &str)], body: &[u8]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut writer = StompWriter::new(command, StompVersion::V1_2, &mut bytes);
    for (name, value) in headers {
        writer.header(name, value);
    }
    writer.sized_body(body);
    bytes
}

/// The `ack` header of the last MESSAGE, still escaped. Decoding all frames would add much to the count.
fn last_ack_id(received: &[u8]) -> &[u8] {
    let mut lines = received[..received.len() - BODY].rsplit(|byte| *byte == b'\n');
    let id = lines.find_map(|line| line.strip_prefix(b"ack:"));
    id.expect("a MESSAGE")
}
