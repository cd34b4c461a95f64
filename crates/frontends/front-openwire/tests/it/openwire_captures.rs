//! Replays the recorded traffic of an unmodified Java client with ActiveMQ. The answers must be the
//! same except for ids, times, numbers and the order of independent frames.

use std::collections::BTreeMap;

use broker::id::SessionId;
use gateway::frontend::Protocol;
use openwire::*;

use testbed::openwire_client::{harness, line};

const CAPTURES: [(&str, &str); 5] = [
    (
        "loose",
        include_str!("../../../../codecs/openwire/tests/vectors/cap_loose.txt"),
    ),
    (
        "tight",
        include_str!("../../../../codecs/openwire/tests/vectors/cap_tight.txt"),
    ),
    (
        "bodies",
        include_str!("../../../../codecs/openwire/tests/vectors/cap_bodies.txt"),
    ),
    (
        "bodies_gz",
        include_str!("../../../../codecs/openwire/tests/vectors/cap_bodies_gz.txt"),
    ),
    (
        "failover",
        include_str!("../../../../codecs/openwire/tests/vectors/cap_failover.txt"),
    ),
];

/// One captured connection, and its replay.
struct CaptureConnection {
    from_client: OpenwireDecoder,
    from_broker: OpenwireDecoder,
    to_us: OpenwireEncoder,
    from_us: OpenwireDecoder,
    theirs: Option<WireFormatOptions>,
    ours: Option<WireFormatOptions>,
    session: SessionId,
    unread: Vec<u8>,
    expected: Vec<String>,
    received: Vec<String>,
}

fn decoder() -> OpenwireDecoder {
    let mut decoder = OpenwireDecoder::new(OpenwireLimits::default());
    decoder.allow_frames_of(1 << 24);
    decoder
}

fn unhex(hex: &str) -> Vec<u8> {
    (0..hex.len() / 2)
        .map(|at| u8::from_str_radix(&hex[2 * at..2 * at + 2], 16).unwrap())
        .collect()
}

/// The fields of an answer that are compared.
fn essence(command: &OpenwireCommand<'_>) -> String {
    match command {
        // Texts contain the broker's address and differ.
        OpenwireCommand::ExceptionResponse(response) => {
            let exception = response.exception.as_ref().expect("set");
            let class = exception.class.as_ref().expect("set");
            format!("ExceptionResponse {} {class}", response.correlation_id)
        }
        OpenwireCommand::MessageDispatch(dispatch) => {
            let mut shown = line(command);
            if let Some(message) = &dispatch.message {
                let is_advisory = message.data_structure.is_some();
                let mut message = message.clone();
                message.broker_in_time = 0;
                message.broker_out_time = 0;
                message.data_structure = None;
                // This flag is not set yet.
                message.jms_x_group_first_for_consumer = false;
                // Without the broker's sequence number, and for advisories without ids.
                if let Some(id) = &mut message.message_id {
                    id.broker_sequence_id = 0;
                }
                if is_advisory {
                    message.message_id = None;
                    message.producer_id = None;
                    message.marshalled_properties = None;
                }
                shown.push_str(&format!(" {message:?}"));
            }
            shown
        }
        other => line(other),
    }
}

impl CaptureConnection {
    fn receive(&mut self, world: &mut testbed::harness::GatewayHarness) {
        self.unread.extend(world.take(self.session));
        let mut at = 0;
        while let Some(received) = self.from_us.feed(&self.unread[at..]).expect("well-formed") {
            at += received.consumed;
            if let Some(command) = received.command {
                self.received.push(essence(&command));
            }
        }
        self.unread.drain(..at);
    }

    fn switch(&mut self) {
        if let (Some(ours), Some(theirs)) = (&self.ours, &self.theirs) {
            let agreed = negotiate(ours, theirs);
            for decoder in [
                &mut self.from_client,
                &mut self.from_broker,
                &mut self.from_us,
            ] {
                decoder.switch(&agreed);
            }
            self.to_us.switch(&agreed);
        }
    }
}

/// Replays the first connections of a capture. Returns the differences between expected and
/// received answers.
fn replay(name: &str, capture: &str) -> Vec<String> {
    let mut world = harness();
    let mut sides: BTreeMap<String, CaptureConnection> = BTreeMap::new();
    let mut differences = Vec::new();
    for text in capture.lines() {
        let Some((head, hex)) = text.split_once(' ') else {
            continue;
        };
        let number = head.trim_matches(['B', 'C', '<', '>']).to_owned();
        // The failover client reconnects after its first socket is closed.
        if name == "failover" && number == "2" && sides.len() == 1 {
            let session = sides["1"].session;
            sides.get_mut("1").expect("there").receive(&mut world);
            world.disconnect(session);
        }
        let side = sides.entry(number).or_insert_with(|| CaptureConnection {
            from_client: decoder(),
            from_broker: decoder(),
            to_us: OpenwireEncoder::new(),
            from_us: decoder(),
            theirs: None,
            ours: None,
            session: world.connect(Protocol::Openwire),
            unread: Vec::new(),
            expected: Vec::new(),
            received: Vec::new(),
        });
        let bytes = unhex(hex);
        let is_client = head.starts_with('C');
        let decoder = if is_client {
            &mut side.from_client
        } else {
            &mut side.from_broker
        };
        let received = decoder
            .feed(&bytes)
            .expect("well-formed")
            .expect("complete");
        let mut command = received.command.expect("no null frames");
        if let OpenwireCommand::WireFormatInfo(info) = &command {
            let options = WireFormatOptions::parse(info).expect("well-formed");
            if is_client {
                side.theirs = Some(options);
                let mut out = Vec::new();
                side.to_us.encode(&command, &mut out).expect("fits");
                world.send(side.session, &out);
                // Answers after the broker's WireFormatInfo use the negotiated options.
                side.unread.extend(world.take(side.session));
                let first = side
                    .from_us
                    .feed(&side.unread)
                    .expect("well-formed")
                    .expect("complete");
                let consumed = first.consumed;
                side.unread.drain(..consumed);
            } else {
                side.ours = Some(options);
            }
            side.switch();
            continue;
        }
        if is_client {
            if let OpenwireCommand::ConnectionInfo(info) = &mut command {
                info.user_name = None;
                info.password = None;
            }
            // Dispatch numbers differ from ActiveMQ's.
            if let OpenwireCommand::RemoveInfo(info) = &mut command {
                info.last_delivered_sequence_id = info.last_delivered_sequence_id.min(-1);
            }
            let mut out = Vec::new();
            side.to_us.encode(&command, &mut out).expect("fits");
            world.send(side.session, &out);
        } else {
            side.expected.push(essence(&command));
        }
        world.advance_time(1);
        for side in sides.values_mut() {
            side.receive(&mut world);
        }
        // An empty pull waits for its timeout; a keep-alive means that the peer was idle for a
        // while.
        match command {
            OpenwireCommand::MessagePull(_) => world.advance_time(400),
            OpenwireCommand::KeepAliveInfo(_) if is_client => world.advance_time(10_000),
            _ => {}
        }
    }
    for (number, side) in &mut sides {
        side.receive(&mut world);
        side.received.sort();
        side.expected.sort();
        let (mut actual, mut expected) = (side.received.clone(), side.expected.clone());
        expected.retain(|line| match actual.iter().position(|other| other == line) {
            Some(at) => {
                actual.remove(at);
                false
            }
            None => true,
        });
        differences.extend(
            expected
                .into_iter()
                .map(|line| format!("{number} missing: {line}")),
        );
        differences.extend(
            actual
                .into_iter()
                .map(|line| format!("{number} surplus: {line}")),
        );
    }
    differences
}

#[test]
fn captured_sessions_are_answered_alike() {
    for (name, capture) in CAPTURES {
        let differences = replay(name, capture);
        assert!(
            differences.is_empty(),
            "{name}:\n{}",
            differences.join("\n")
        );
    }
}
