//! AMQP 1.0 in RabbitMQ's dialect: unsettled transfers, and a disposition and new credit for each batch.

use amqp10::client::{Amqp10Client, Amqp10ClientOptions, Amqp10LinkId};
use amqp10::{
    Attach, DeliveryState, Flow, Header, Role, SenderSettleMode, Source, Target,
    TerminusDurability, Transfer, Value, descriptor, write_disposition, write_section,
    write_transfer,
};
use front_amqp10::{Amqp10Frontend, Amqp10Settings};
use gateway::frontend::Protocol;

use crate::world::ConversationWorld;
use crate::{BATCH, BODY};

/// Placeholder for the delivery id and the tag in a template.
const MARKER: u32 = 0x7a7b_7c7d;
/// Credit of the receiver, and the session's windows.
const WINDOW: u32 = 1000;

pub fn exchange_messages(count: u64) {
    let (mut world, sender, receiver) = open_world();
    let channel = sender.session.0;
    let template = transfer(sender);
    let places = Vec::from_iter(
        (0..template.len()).filter(|at| template[*at..].starts_with(&MARKER.to_be_bytes())),
    );
    assert_eq!(places.len(), 2);
    let mut transfers = template.repeat(BATCH as usize);
    let (mut batch, mut received_bytes) = (Vec::new(), 0);
    let (size, batches) = (BATCH as u32, (count / BATCH) as u32);
    for sent in (0..batches).map(|number| number * size) {
        batch.clear();
        if sent > 0 {
            let (first, accepted) = (sent - size, DeliveryState::ACCEPTED);
            write_disposition(
                channel,
                Role::Receiver,
                first,
                sent - 1,
                accepted,
                &mut batch,
            );
        }
        let credit = Flow {
            next_incoming_id: Some(sent),
            incoming_window: WINDOW,
            next_outgoing_id: sent,
            outgoing_window: WINDOW,
            handle: Some(receiver.handle),
            delivery_count: Some(sent),
            link_credit: Some(WINDOW),
            ..Flow::default()
        };
        credit.write_frame(channel, &mut batch);
        for (id, frame) in (sent..).zip(transfers.chunks_mut(template.len())) {
            for at in &places {
                frame[*at..at + 4].copy_from_slice(&id.to_be_bytes());
            }
        }
        world.forget();
        world.send_parts(&[&batch, &transfers]);
        received_bytes += world.received().len();
    }
    let least = (batches * size) as usize * BODY;
    assert!(
        received_bytes > least,
        "{received_bytes} bytes came of {least}"
    );
    world.assert_acknowledged(count);
}

/// A connection with a link to a durable queue, and one from it.
fn open_world() -> (ConversationWorld, Amqp10LinkId, Amqp10LinkId) {
    let frontend = Amqp10Frontend::new(Amqp10Settings::default(), Default::default());
    let mut world = ConversationWorld::new(Protocol::Amqp10, frontend.boxed());
    let mut out = Vec::new();
    let mut client = Amqp10Client::connect(Amqp10ClientOptions::default(), &mut out);
    while !client.is_open() {
        exchange(&mut world, &mut client, &mut out);
    }
    let session = client.begin(&mut out).expect("an open connection");
    let (address, durable) = (Some("/queue/q"), TerminusDurability::UnsettledState);
    let target = Target {
        address,
        durable,
        ..Target::default()
    };
    let source = Source {
        address,
        durable,
        ..Source::default()
    };
    let links = [
        ("in", Role::Sender, Source::default(), target),
        ("out", Role::Receiver, source, Target::default()),
    ];
    let [sender, receiver] = links.map(|(name, role, source, target)| {
        let attach = Attach {
            name,
            role,
            snd_settle_mode: SenderSettleMode::Unsettled,
            source: Some(source),
            target: Some(target.into()),
            ..Attach::default()
        };
        client
            .attach(session, &attach, &mut out)
            .expect("a session")
    });
    exchange(&mut world, &mut client, &mut out);
    assert!(client.can_send(sender), "the sender has no credit");
    (world, sender, receiver)
}

/// Sends the client's output, and gives it the answer.
fn exchange(world: &mut ConversationWorld, client: &mut Amqp10Client, out: &mut Vec<u8>) {
    world.forget();
    world.send(&std::mem::take(out));
    assert!(!world.received().is_empty(), "no answer");
    let read = client.receive(world.received(), out, |_, _, _| Ok::<_, String>(()));
    read.expect("the answers of the broker");
}

fn transfer(sender: Amqp10LinkId) -> Vec<u8> {
    let mut message = Vec::new();
    let header = Header {
        durable: true,
        ..Header::default()
    };
    header.encode(&mut message);
    write_section(descriptor::DATA, Value::Binary(&[b'x'; BODY]), &mut message);
    let tag = MARKER.to_be_bytes();
    let transfer = Transfer {
        handle: sender.handle,
        delivery_id: Some(MARKER),
        delivery_tag: Some(&tag),
        message_format: Some(0),
        ..Transfer::default()
    };
    let mut frame = Vec::new();
    write_transfer(
        sender.session.0,
        &transfer,
        &[&message],
        0,
        u32::MAX,
        &mut frame,
    );
    frame
}
