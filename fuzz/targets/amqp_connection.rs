//! Feeds a peer's octets to the connection machine, at once and in pieces: it must not panic, and
//! the events must not depend on the pieces.

use amqp::tune::TuneOffer;
use amqp::{AmqpEvent, AmqpLimits, AmqpMachine, AmqpStep, Content, FrameMax};

/// Largest accepted body; far above the size of an input.
const MESSAGE_OCTETS_MAX: u64 = 64 << 10;

pub fn run(data: &[u8]) {
    let Some(([plan, pieces], octets)) = data.split_first_chunk::<2>() else {
        return;
    };
    let whole = converse(*plan, octets, octets.len().max(1));
    let cut = converse(*plan, octets, octets.len() / 32 + usize::from(*pieces) + 1);
    assert_eq!(whole, cut, "what is read must not depend on how it was cut");
}

fn machine(plan: u8) -> AmqpMachine {
    let limits = AmqpLimits {
        message_size_max: MESSAGE_OCTETS_MAX >> (plan & 8),
        lookahead_max: if plan & 4 == 0 { 64 } else { 1 << 20 },
    };
    let mut machine = if plan & 1 == 0 {
        AmqpMachine::server(limits)
    } else {
        AmqpMachine::client(limits)
    };
    if plan & 2 != 0 {
        let offer = TuneOffer {
            channel_max: 2047,
            frame_max: FrameMax::DEFAULT,
            frame_max_floor: 4096,
            heartbeat_s: 60,
        };
        machine.tuned(
            &offer
                .settle(8, 4096, 0)
                .expect("what is offered may be chosen"),
        );
        machine.opened();
    }
    machine
}

/// The events as text.
fn converse(plan: u8, octets: &[u8], piece: usize) -> Vec<String> {
    let mut machine = machine(plan);
    let mut events = Vec::new();
    let mut unread = Vec::new();
    for piece in octets.chunks(piece) {
        unread.extend_from_slice(piece);
        loop {
            let consumed = match machine.step(&unread) {
                AmqpStep::Event { consumed, event } => {
                    look(&event);
                    events.push(words(&event));
                    consumed
                }
                AmqpStep::NeedMore { consumed, wanted } => {
                    assert!(
                        wanted > unread.len() - consumed,
                        "more is wanted than there is"
                    );
                    unread.drain(..consumed);
                    break;
                }
            };
            assert!(consumed <= unread.len());
            unread.drain(..consumed);
        }
    }
    events
}

/// An error quotes the part of a frame that has arrived, which depends on the pieces. So the text
/// has only channel and code. Content has a buffer only if it came in pieces.
fn words(event: &AmqpEvent<'_>) -> String {
    match event {
        AmqpEvent::Malformed(violation) => {
            format!("malformed {:?} {:?}", violation.channel, violation.code())
        }
        AmqpEvent::Content(content) => {
            let buffer = None;
            format!("{:?}", Content { buffer, ..*content })
        }
        event => format!("{event:?}"),
    }
}

/// Reads all data of an event.
fn look(event: &AmqpEvent<'_>) {
    if let AmqpEvent::Content(content) = event {
        let properties = content.properties.to_properties();
        if let Some(table) = properties.headers {
            let _ = table.to_table();
        }
    }
    if let AmqpEvent::Malformed(violation) = event {
        let mut out = Vec::new();
        amqp::encode::close_for(&mut out, violation);
    }
}
