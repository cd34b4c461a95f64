//! The client against a scripted peer, whose channel and handles differ from the client's.

use amqp10::client::Amqp10ClientError::{self, *};
use amqp10::client::*;
use amqp10::*;

const CHANNEL: u16 = 9;
const HANDLE: u32 = 5;
const SESSION: Amqp10SessionId = Amqp10SessionId(0);
const LINK: Amqp10LinkId = Amqp10LinkId {
    session: SESSION,
    handle: 0,
};

struct ScriptedAmqp10 {
    client: Amqp10Client,
    out: Vec<u8>,
}

impl ScriptedAmqp10 {
    fn login(mechanism: &str, code: SaslCode) -> Result<Self, Amqp10ClientError> {
        Self::login_with(Amqp10ClientOptions::default(), mechanism, code)
    }

    fn login_with(
        options: Amqp10ClientOptions,
        mechanism: &str,
        code: SaslCode,
    ) -> Result<Self, Amqp10ClientError> {
        let mut out = Vec::new();
        let options = Amqp10ClientOptions {
            message_bytes_max: 8,
            session_window: 4,
            idle_timeout_ms: 500,
            ..options
        };
        let mut it = Self {
            client: Amqp10Client::connect(options, &mut out),
            out,
        };
        let mut input = SASL_HEADER.to_vec();
        SaslBody::Mechanisms(SaslMechanisms {
            sasl_server_mechanisms: Symbols::of(&[mechanism]),
        })
        .write_frame(&mut input);
        SaslBody::Outcome(SaslOutcome {
            code,
            additional_data: None,
        })
        .write_frame(&mut input);
        input.extend(AMQP_HEADER);
        Open {
            max_frame_size: 512,
            idle_time_out: 900,
            ..Open::default()
        }
        .write_frame(0, &mut input);
        it.feed(&input)?;
        Ok(it)
    }

    /// The peer's window is two frames.
    fn attached(role: Role) -> Self {
        Self::attached_with(Amqp10ClientOptions::default(), role)
    }

    fn attached_with(options: Amqp10ClientOptions, role: Role) -> Self {
        let mut it = Self::login_with(options, "PLAIN", SaslCode::Ok).unwrap();
        it.client.begin(&mut it.out).unwrap();
        it.client
            .attach(
                SESSION,
                &Attach {
                    role,
                    ..Attach::default()
                },
                &mut it.out,
            )
            .unwrap();
        it.peer(Performative::Begin(Begin {
            remote_channel: Some(0),
            incoming_window: 2,
            ..Begin::default()
        }))
        .unwrap();
        let attach = Attach {
            handle: HANDLE,
            role: role.opposite(),
            source: Some(Source::default()),
            target: Some(Target::default().into()),
            initial_delivery_count: Some(u32::MAX),
            max_message_size: 2000,
            ..Attach::default()
        };
        it.peer(Performative::Attach(attach)).unwrap();
        it.out.clear();
        it
    }

    /// Byte by byte. Returns the events about messages and links.
    fn feed(&mut self, input: &[u8]) -> Result<Vec<String>, Amqp10ClientError> {
        let mut events = Vec::new();
        for byte in input.chunks(1) {
            self.client.receive(byte, &mut self.out, |_, event, _| {
                events.push(match event {
                    Amqp10ClientEvent::Delivery {
                        delivery_id,
                        payload,
                        ..
                    } => format!("{delivery_id} {}", payload.escape_ascii()),
                    Amqp10ClientEvent::Settled { delivery_id, .. } => {
                        format!("settled {delivery_id}")
                    }
                    Amqp10ClientEvent::Drained { .. } => "drained".into(),
                    Amqp10ClientEvent::Attached { .. } => "attached".into(),
                    Amqp10ClientEvent::Detached { .. } => "detached".into(),
                    _ => return Ok::<_, Amqp10ClientError>(()),
                });
                Ok(())
            })?;
        }
        Ok(events)
    }

    fn peer(&mut self, performative: Performative<'_>) -> Result<Vec<String>, Amqp10ClientError> {
        let mut input = Vec::new();
        performative.write_frame(CHANNEL, &mut input);
        self.feed(&input)
    }

    fn transfer(
        &mut self,
        transfer: Transfer<'_>,
        payload: &[u8],
    ) -> Result<Vec<String>, Amqp10ClientError> {
        let mut input = Vec::new();
        write_frame(FrameType::Amqp, CHANNEL, &mut input, |out| {
            Transfer {
                handle: HANDLE,
                ..transfer
            }
            .encode(out);
            out.extend(payload);
        });
        self.feed(&input)
    }

    fn flow(
        &mut self,
        incoming_window: u32,
        delivery_count: u32,
        credit: u32,
        drain: bool,
    ) -> Vec<String> {
        let flow = Flow {
            incoming_window,
            handle: Some(HANDLE),
            delivery_count: Some(delivery_count),
            link_credit: Some(credit),
            drain,
            ..Flow::default()
        };
        self.peer(Performative::Flow(flow)).unwrap()
    }

    fn send(&mut self, payload: &[u8]) -> Result<u32, Amqp10ClientError> {
        self.client
            .send(LINK, &[payload], Amqp10Send::default(), &mut self.out)
    }

    fn sent(&self) -> Vec<(Performative<'_>, &[u8])> {
        let (mut frames, mut rest) = (Vec::new(), &self.out[..]);
        while let Some(frame) = Frame::split(rest, 512).unwrap() {
            frames.push(Performative::decode(frame.body).unwrap());
            rest = &rest[frame.size..];
        }
        frames
    }
}

fn first(id: u32, more: bool) -> Transfer<'static> {
    Transfer {
        delivery_id: Some(id),
        more,
        ..Transfer::default()
    }
}

#[test]
fn a_failed_login_says_why() {
    assert_eq!(
        ScriptedAmqp10::login("EXTERNAL", SaslCode::Ok).err(),
        Some(NoMechanism("PLAIN"))
    );
    assert_eq!(
        ScriptedAmqp10::login("PLAIN", SaslCode::Auth).err(),
        Some(LoginRefused(SaslCode::Auth))
    );
}

#[test]
fn heartbeats_go_both_ways() {
    let mut it = ScriptedAmqp10::attached(Role::Sender);
    for now_ms in [0, 299, 300] {
        it.client.tick(now_ms, &mut it.out).unwrap();
    }
    assert_eq!(it.out, HEARTBEAT.repeat(2));
    assert_eq!(it.client.tick(1001, &mut it.out), Err(Silent));
}

#[test]
fn a_sender_respects_credit_window_and_sizes() {
    let mut it = ScriptedAmqp10::attached(Role::Sender);
    assert_eq!(it.send(b"a"), Err(Blocked));
    it.flow(2, 0, 2, false);
    assert_eq!(it.send(&[0; 2001]), Err(Limit("the size of a message")));
    let payload: Vec<_> = (0..2000).map(|at| at as u8).collect();
    assert_eq!(it.send(&payload), Ok(0));
    assert_eq!((it.sent().len(), it.client.can_send(LINK)), (2, false));
    it.flow(100, 0, 2, false);
    assert_eq!(
        it.sent()
            .iter()
            .flat_map(|frame| frame.1.to_vec())
            .collect::<Vec<_>>(),
        payload
    );
    assert_eq!((it.send(b"b"), it.send(b"c")), (Ok(1), Err(Blocked)));
    it.flow(100, 2, 5, true);
    assert!(matches!(
        it.sent().last(),
        Some((
            Performative::Flow(Flow {
                delivery_count: Some(7),
                link_credit: Some(0),
                ..
            }),
            _
        ))
    ));

    let disposition = |first, last| {
        Performative::Disposition(Disposition {
            role: Role::Receiver,
            first,
            last: Some(last),
            settled: true,
            ..Disposition::default()
        })
    };
    assert_eq!(
        it.peer(disposition(u32::MAX, 1 << 30)).unwrap(),
        ["settled 0", "settled 1"]
    );
    assert_eq!(it.peer(disposition(0, 1)).unwrap(), [""; 0]);
    assert_eq!(
        it.peer(disposition(1, 0)),
        Err(Unexpected("disposition with a reversed range"))
    );
}

#[test]
fn a_receiver_joins_frames_and_ends_a_drain() {
    let mut it = ScriptedAmqp10::attached(Role::Receiver);
    it.client.drain(LINK, 5, &mut it.out).unwrap();
    it.transfer(first(0, true), b"ab").unwrap();
    assert_eq!(it.transfer(Transfer::default(), b"cd").unwrap(), ["0 abcd"]);
    assert!(matches!(
        it.sent()[1].0,
        Performative::Flow(Flow {
            next_incoming_id: Some(2),
            incoming_window: 4,
            ..
        })
    ));
    it.transfer(first(1, true), b"ef").unwrap();
    assert_eq!(
        it.transfer(
            Transfer {
                aborted: true,
                ..Transfer::default()
            },
            b""
        )
        .unwrap(),
        [""; 0]
    );
    assert_eq!(it.transfer(first(2, false), b"g").unwrap(), ["2 g"]);
    assert_eq!(it.flow(2, 4, 0, true), ["drained"]);
    assert_eq!(
        it.transfer(first(3, false), b"h"),
        Err(Unexpected("transfer without credit"))
    );
}

#[test]
fn a_peer_cannot_grow_the_client() {
    let mut it = ScriptedAmqp10::attached(Role::Receiver);
    it.client.set_credit(LINK, 1, &mut it.out).unwrap();
    it.transfer(first(0, true), b"12345678").unwrap();
    assert_eq!(
        it.transfer(first(0, true), b"9"),
        Err(Limit("the size of a received message"))
    );
    for unasked in [
        Performative::Begin(Begin::default()),
        Performative::Attach(Attach::default()),
    ] {
        assert_eq!(
            ScriptedAmqp10::attached(Role::Receiver).peer(unasked),
            Err(Unexpected(unasked.name()))
        );
    }
}

#[test]
fn a_truncated_message_stays_above_the_limit_and_grows_no_further() {
    let options = Amqp10ClientOptions {
        truncates_messages: true,
        ..Amqp10ClientOptions::default()
    };
    let mut it = ScriptedAmqp10::attached_with(options, Role::Receiver);
    it.client.set_credit(LINK, 2, &mut it.out).unwrap();
    for part in [&b"12345678"[..], b"9", b"lost"] {
        it.transfer(first(0, true), part).unwrap();
    }
    assert_eq!(
        it.transfer(first(0, false), b"lost").unwrap(),
        ["0 123456789"]
    );
    assert_eq!(it.transfer(first(1, false), b"next").unwrap(), ["1 next"]);
}

#[test]
fn a_refused_link_is_only_detached_and_its_handle_is_used_again() {
    let mut it = ScriptedAmqp10::attached(Role::Sender);
    let link = it
        .client
        .attach_receiver(SESSION, "r", "q", &mut it.out)
        .unwrap();
    assert_eq!(
        it.peer(Performative::Attach(Attach {
            name: "r",
            ..Attach::default()
        }))
        .unwrap(),
        [""; 0]
    );
    let detach = Detach {
        handle: 0,
        closed: true,
        error: None,
    };
    assert_eq!(it.peer(Performative::Detach(detach)).unwrap(), ["detached"]);
    assert_eq!(
        it.sent()[1].0,
        Performative::Detach(Detach {
            handle: link.handle,
            ..detach
        })
    );
    assert_eq!(
        it.client.attach_receiver(SESSION, "r", "q", &mut it.out),
        Ok(link)
    );
}

#[test]
fn a_transaction_is_declared_used_and_discharged() {
    let mut it = ScriptedAmqp10::attached(Role::Sender);
    it.flow(9, 0, 9, false);
    it.client.declare(LINK, &mut it.out).unwrap();
    it.client
        .send(
            LINK,
            &[b"m"],
            Amqp10Send {
                settled: false,
                txn_id: Some(b"t"),
            },
            &mut it.out,
        )
        .unwrap();
    it.client.roll_back(LINK, b"t", &mut it.out).unwrap();
    let sent = it.sent();
    assert_eq!(sent[0].1, b"\x00\x53\x77\x00\x53\x31\x45");
    assert!(matches!(
        sent[1].0,
        Performative::Transfer(Transfer {
            state: Some(DeliveryState::Transactional(_)),
            ..
        })
    ));
    let discharge = Discharge {
        txn_id: b"t",
        fail: Some(true),
    };
    assert_eq!(
        CoordinatorRequest::decode(sent[2].1),
        Ok(CoordinatorRequest::Discharge(discharge))
    );
}
