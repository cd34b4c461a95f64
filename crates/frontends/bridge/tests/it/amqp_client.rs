//! The client's side of the handshake.

use std::sync::LazyLock;

use bridge::remote::{AmqpLogin, PeerClient, PeerEvent};
use gateway::bridges::BridgeUri;

static CONVERSATION: LazyLock<Vec<u8>> =
    LazyLock::new(|| support::corpus::input("amqp_outgoing", "conversation"));

/// The client, and its events until the first error, if the input arrives in pieces of this size.
fn read(options: &str, input: &[u8], piece: usize) -> (PeerClient, Vec<String>) {
    let uri = BridgeUri::parse(&format!("amqp://app:planted-secret@peer?{options}")).unwrap();
    let mut client = PeerClient::new(AmqpLogin::of(&uri, "/", "test").unwrap(), 100);
    let (mut events, mut unread) = (Vec::new(), Vec::new());
    for piece in input.chunks(piece) {
        unread.extend_from_slice(piece);
        loop {
            let (consumed, event) = match client.step(&unread, &mut Vec::new()) {
                Ok(step) => step,
                Err(fault) => return (client, [events, vec![fault.reason]].concat()),
            };
            let is_last = event.is_none();
            events.extend(event.and_then(|event| match event {
                PeerEvent::Handled => None,
                PeerEvent::Content(content) => Some(String::from_utf8_lossy(content.body).into()),
                PeerEvent::Closed(error) | PeerEvent::ChannelClosed(_, error) => Some(error.text),
                other => Some(format!("{other:?}")),
            }));
            unread.drain(..consumed);
            if is_last {
                break;
            }
        }
    }
    (client, events)
}

#[test]
fn a_conversation_is_read_in_pieces_of_any_size() {
    for piece in 1..=CONVERSATION.len() {
        let (client, events) = read("heartbeat=90&frame_max=8192", &CONVERSATION, piece);
        assert_eq!(events, ["Opened", "hi", "NOT_FOUND", "wrong: ****"]);
        assert_eq!(client.cluster_name(), Some("east"));
        assert_eq!(client.blockage(), Some("the peer blocks: low on disk"));
        assert_eq!(
            (client.heartbeat_ms(), client.frame_max().octets()),
            (90_000, 8192)
        );
    }
}

#[test]
fn another_protocol_is_not_quoted() {
    for greeting in [
        &b"HTTP/1.1 400 Bad Request\r\n\r\n"[..],
        b"SSH-2.0-OpenSSH_9.2\r\n",
        b"AMQP\x03\x01\x00\x00",
        b"\x08\0\0\0\0\0\0\xce",
    ] {
        assert_eq!(
            read("", greeting, 100).1,
            ["the peer does not speak AMQP 0-9-1"]
        );
    }
}

#[test]
fn no_other_mechanism_is_used_than_the_uri_names() {
    let (_, events) = read("auth_mechanism=external", &CONVERSATION, 100);
    assert_eq!(
        events,
        ["the peer offers no mechanism that the URI allows for a login"]
    );
}
