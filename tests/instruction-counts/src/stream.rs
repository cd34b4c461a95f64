//! The stream protocol: one Publish for each batch, and a subscriber that returns credit and stores its offset.

use amqp10::{Value, descriptor, write_section};
use front_stream::StreamFrontend;
use gateway::frontend::Protocol;
use stream::{
    OffsetSpec, StreamClient, StreamFrame, StreamList, StreamLogin, StreamRequest, StreamResponse,
};

use crate::world::ConversationWorld;
use crate::{BATCH, BODY, patch, places};

/// Placeholder for the first publishing id in a template.
const MARKER: u64 = 0x7a7b_7c7d_7e7f_0102;
const STREAM: &str = "s";
/// The name under which the subscriber stores its offset.
const READER: &str = "reader";

pub fn exchange_messages(count: u64) {
    let (mut world, mut client) = open_world();
    let mut message = Vec::new();
    write_section(descriptor::DATA, Value::Binary(&[b'x'; BODY]), &mut message);
    client.publish(0, MARKER, [&message[..]; BATCH as usize]);
    let mut publish = std::mem::take(client.output());
    let ids = Vec::from_iter((0..BATCH).map(|number| places(&publish, MARKER + number)));
    for turn in 0..count / BATCH {
        for (id, places) in (turn * BATCH..).zip(&ids) {
            patch(&mut publish, places, id);
        }
        world.forget();
        world.send_parts(&[client.output(), &publish]);
        client.output().clear();
        acknowledge(world.received(), &mut client);
    }
    world.assert_delivered(count);
    assert_eq!(
        stored_offset(&mut world, &mut client) + 1,
        count / BATCH * BATCH
    );
}

/// A connection with a publisher and a subscription, which both have the id 0.
fn open_world() -> (ConversationWorld, StreamClient) {
    let frontend = StreamFrontend::new(Default::default());
    let mut world = ConversationWorld::new(Protocol::Stream, frontend.boxed());
    let mut client = StreamClient::connect(&StreamLogin::GUEST);
    client.request(StreamRequest::Create {
        stream: STREAM,
        arguments: StreamList::of(&[]),
    });
    client.request(StreamRequest::DeclarePublisher {
        publisher: 0,
        name: "",
        stream: STREAM,
    });
    client.request(StreamRequest::Subscribe {
        subscription: 0,
        stream: STREAM,
        start: OffsetSpec::First,
        credit: 10,
        properties: StreamList::of(&[]),
    });
    while !client.output().is_empty() {
        exchange(&mut world, &mut client);
        while let Some(frame) = client.poll().expect("a valid frame") {
            if let StreamFrame::Response(_, response) = frame {
                assert!(response.code().is_ok(), "{response:?}");
            }
        }
    }
    (world, client)
}

/// Sends the client's output, and gives it the answer.
fn exchange(world: &mut ConversationWorld, client: &mut StreamClient) {
    world.forget();
    world.send(&std::mem::take(client.output()));
    client.receive(world.received());
}

/// Returns a credit and stores the offset for each chunk in the answer to one batch.
fn acknowledge(mut received: &[u8], client: &mut StreamClient) {
    let (mut confirmed, mut delivered) = (0, 0);
    while let Some((frame, size)) = StreamFrame::decode(received, 0).expect("a valid frame") {
        match frame {
            StreamFrame::PublishConfirm { ids, .. } => confirmed += ids.len() as u64,
            StreamFrame::Deliver { chunk, .. } => {
                delivered += u64::from(chunk.records);
                client.send(&StreamFrame::Credit {
                    subscription: 0,
                    credit: 1,
                });
                client.send(&StreamFrame::StoreOffset {
                    name: READER,
                    stream: STREAM,
                    offset: chunk.first_offset + u64::from(chunk.records) - 1,
                });
            }
            other => panic!("the broker sends {other:?}"),
        }
        received = &received[size..];
    }
    assert_eq!((confirmed, delivered), (BATCH, BATCH));
}

fn stored_offset(world: &mut ConversationWorld, client: &mut StreamClient) -> u64 {
    client.request(StreamRequest::QueryOffset {
        name: READER,
        stream: STREAM,
    });
    exchange(world, client);
    match client.poll() {
        Ok(Some(StreamFrame::Response(_, StreamResponse::QueryOffset { offset, .. }))) => offset,
        other => panic!("the broker answers {other:?}"),
    }
}
