//! Limits of a STOMP connection that are too large for a transcript.

use gateway::frontend::{Alarms, Protocol};

use testbed::openwire_client::harness;

#[test]
fn a_client_with_many_waiting_receipts_is_not_read() {
    let mut world = harness();
    let session = world.connect(Protocol::Stomp);
    world.send(session, b"CONNECT\n\n\0");
    world.alarm(Alarms {
        memory: true,
        disk: false,
    });
    let send = |bytes| {
        format!(
            "SEND\ndestination:/topic/t\nreceipt:{}\n\n\0",
            "r".repeat(bytes)
        )
    };
    world.send(session, send(1_025).as_bytes());
    let answers = String::from_utf8(world.take(session)).expect("text");
    assert!(
        answers.contains("The receipt has more than 1024 bytes"),
        "{answers}"
    );
    world.send(session, send(1_024).repeat(3_000).as_bytes());
    assert!(!world.is_read_paused(session));
    world.send(session, send(1_024).repeat(1_000).as_bytes());
    assert!(world.is_read_paused(session));
    world.alarm(Alarms::NONE);
    let answers = String::from_utf8(world.take(session)).expect("text");
    assert_eq!(answers.matches("RECEIPT\n").count(), 4_000);
    assert!(!world.is_read_paused(session));
}
