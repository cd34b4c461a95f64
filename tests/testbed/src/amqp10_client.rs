//! A node with the AMQP 1.0 front end, and a client that does nothing by itself.

use amqp10::{
    AMQP_HEADER, Attach, Begin, DeliveryState, Disposition, Error, Flow, Frame, FrameType, Header,
    Message, Open, Outcome, Performative, Role, SASL_HEADER, SaslBody, SaslInit, Source, Symbol,
    Target, Transfer, Value, descriptor, write_frame, write_section,
};
use broker::id::{Durability, SessionId};
use broker::topology::{QueueSpec, TopologyChange};
use front_amqp10::{Amqp10Frontend, Amqp10Settings};
use gateway::frontend::Protocol;
use jms::SharedJms;

use crate::amqp_client;
use crate::harness::GatewayHarness;

/// A node with the durable queue `q`. It also serves AMQP 0-9-1.
pub fn node() -> GatewayHarness {
    node_with(Amqp10Settings::default())
}

pub fn node_with(settings: Amqp10Settings) -> GatewayHarness {
    let mut frontends = amqp_client::frontends();
    frontends.push((
        Protocol::Amqp10,
        Box::new(Amqp10Frontend::new(settings, SharedJms::default())),
    ));
    let mut node = GatewayHarness::new(frontends);
    node.run();
    node.change(TopologyChange::DeclareQueue(QueueSpec::new(
        "q",
        Durability::Durable,
    )));
    node
}

/// The ready and the unsettled messages of a queue.
pub fn counts(node: &GatewayHarness, queue: &str) -> (u64, u64) {
    let status = node.queue_status(queue).expect("the queue exists");
    (status.ready, status.unsettled)
}

/// A durable message with one data section.
pub fn message(body: &str) -> Vec<u8> {
    message_with(&amqp10::Properties::default(), body)
}

pub fn message_with(properties: &amqp10::Properties<'_>, body: &str) -> Vec<u8> {
    let mut bytes = Vec::new();
    Header {
        durable: true,
        ..Header::default()
    }
    .encode(&mut bytes);
    properties.encode(&mut bytes);
    write_section(descriptor::DATA, Value::Binary(body.as_bytes()), &mut bytes);
    bytes
}

pub fn sender(handle: u32, address: &str) -> Attach<'_> {
    let address = Some(address).filter(|it| !it.is_empty());
    Attach {
        name: "sender",
        handle,
        role: Role::Sender,
        source: Some(Source::default()),
        target: Some(
            Target {
                address,
                ..Target::default()
            }
            .into(),
        ),
        initial_delivery_count: Some(0),
        ..Attach::default()
    }
}

pub fn receiver(handle: u32, address: &str) -> Attach<'_> {
    Attach {
        name: "receiver",
        handle,
        role: Role::Receiver,
        source: Some(Source {
            address: Some(address),
            ..Source::default()
        }),
        ..Attach::default()
    }
}

/// A flow with a wide session window, of a receiver that has seen `delivery_count` deliveries.
pub fn credit(handle: u32, delivery_count: u32, link_credit: u32) -> Flow<'static> {
    Flow {
        incoming_window: 1 << 20,
        handle: Some(handle),
        delivery_count: Some(delivery_count),
        link_credit: Some(link_credit),
        ..Flow::default()
    }
}

/// Each call returns the frames that have arrived since the last one, joined by `; `.
pub struct Amqp10Peer {
    pub session: SessionId,
    /// For the frames that it sends.
    pub channel: u16,
    /// The payloads of all complete deliveries.
    pub messages: Vec<Vec<u8>>,
    /// The bodies of the frames of the last call, for a closer look.
    pub frames: Vec<Vec<u8>>,
    unfinished: Vec<u8>,
    next_delivery_id: u32,
}

impl Amqp10Peer {
    pub fn connect(node: &mut GatewayHarness) -> Amqp10Peer {
        Amqp10Peer {
            session: node.connect(Protocol::Amqp10),
            channel: 0,
            messages: Vec::new(),
            frames: Vec::new(),
            unfinished: Vec::new(),
            next_delivery_id: 0,
        }
    }

    /// The user `guest`, with a session on channel 0.
    pub fn open(node: &mut GatewayHarness) -> Amqp10Peer {
        Amqp10Peer::open_with(node, Open::default(), 1 << 20)
    }

    pub fn open_with(
        node: &mut GatewayHarness,
        open: Open<'_>,
        incoming_window: u32,
    ) -> Amqp10Peer {
        let mut peer = Amqp10Peer::connect(node);
        assert_eq!(
            peer.log_in(node, "guest", "guest", open),
            "header 3; mechanisms; outcome Ok; header 0; open"
        );
        let begin = Begin {
            incoming_window,
            ..Begin::default()
        };
        assert_eq!(peer.send(node, Performative::Begin(begin)), "begin");
        peer
    }

    /// Sends everything up to `open` at once.
    pub fn log_in(
        &mut self,
        node: &mut GatewayHarness,
        user: &str,
        password: &str,
        open: Open<'_>,
    ) -> String {
        let (mut bytes, response) = (SASL_HEADER.to_vec(), format!("\0{user}\0{password}"));
        let init = SaslInit {
            mechanism: Symbol("PLAIN"),
            initial_response: Some(response.as_bytes()),
            hostname: None,
        };
        SaslBody::Init(init).write_frame(&mut bytes);
        bytes.extend(AMQP_HEADER);
        open.write_frame(0, &mut bytes);
        self.send_bytes(node, &bytes)
    }

    pub fn send_bytes(&mut self, node: &mut GatewayHarness, bytes: &[u8]) -> String {
        node.send(self.session, bytes);
        self.read(node)
    }

    pub fn send(&mut self, node: &mut GatewayHarness, performative: Performative<'_>) -> String {
        let mut bytes = Vec::new();
        performative.write_frame(self.channel, &mut bytes);
        self.send_bytes(node, &bytes)
    }

    pub fn attach(&mut self, node: &mut GatewayHarness, attach: Attach<'_>) -> String {
        self.send(node, Performative::Attach(attach))
    }

    pub fn flow(&mut self, node: &mut GatewayHarness, flow: Flow<'_>) -> String {
        self.send(node, Performative::Flow(flow))
    }

    pub fn transfer(
        &mut self,
        node: &mut GatewayHarness,
        transfer: Transfer<'_>,
        payload: &[u8],
    ) -> String {
        let mut bytes = Vec::new();
        self.write_transfer(transfer, payload, &mut bytes);
        self.send_bytes(node, &bytes)
    }

    /// The first frame of a new delivery.
    pub fn new_transfer(&mut self, handle: u32) -> Transfer<'static> {
        self.next_delivery_id += 1;
        Transfer {
            handle,
            delivery_id: Some(self.next_delivery_id - 1),
            delivery_tag: Some(b"t"),
            ..Transfer::default()
        }
    }

    /// Sends unsettled messages with these bodies at once.
    pub fn publish(&mut self, node: &mut GatewayHarness, handle: u32, bodies: &[&str]) -> String {
        let mut bytes = Vec::new();
        for body in bodies {
            let transfer = self.new_transfer(handle);
            self.write_transfer(transfer, &message(body), &mut bytes);
        }
        self.send_bytes(node, &bytes)
    }

    pub fn settle(
        &mut self,
        node: &mut GatewayHarness,
        (first, last): (u32, u32),
        outcome: Outcome<'_>,
    ) -> String {
        let (role, last, state) = (Role::Receiver, Some(last), Some(outcome.into()));
        self.send(
            node,
            Performative::Disposition(Disposition {
                role,
                first,
                last,
                settled: true,
                state,
                batchable: false,
            }),
        )
    }

    fn write_transfer(&self, transfer: Transfer<'_>, payload: &[u8], out: &mut Vec<u8>) {
        write_frame(FrameType::Amqp, self.channel, out, |out| {
            transfer.encode(out);
            out.extend(payload);
        });
    }

    pub fn read(&mut self, node: &mut GatewayHarness) -> String {
        let bytes = node.take(self.session);
        let (mut rest, mut lines) = (&bytes[..], Vec::new());
        self.frames.clear();
        while !rest.is_empty() {
            if let [b'A', b'M', b'Q', b'P', id, 1, 0, 0, after @ ..] = rest {
                lines.push(format!("header {id}"));
                rest = after;
                continue;
            }
            let frame = Frame::split(rest, u32::MAX)
                .unwrap()
                .expect("a whole frame");
            rest = &rest[frame.size..];
            self.frames.push(frame.body.to_vec());
            lines.push(match frame.frame_type {
                FrameType::Amqp if frame.body.is_empty() => "heartbeat".to_owned(),
                FrameType::Amqp => self.show(frame.body),
                FrameType::Sasl => match SaslBody::decode(frame.body).unwrap() {
                    SaslBody::Mechanisms(_) => "mechanisms".to_owned(),
                    SaslBody::Outcome(outcome) => format!("outcome {:?}", outcome.code),
                    other => format!("{other:?}"),
                },
            });
        }
        lines.join("; ")
    }

    fn show(&mut self, body: &[u8]) -> String {
        let (performative, payload) = Performative::decode(body).unwrap();
        let details = match performative {
            Performative::Open(_) | Performative::Begin(_) => String::new(),
            Performative::Attach(it) if it.source.is_none() && it.target.is_none() => {
                format!(" {} null", it.handle)
            }
            Performative::Attach(it) => format!(" {}", it.handle),
            Performative::Flow(Flow { handle: None, .. }) => String::new(),
            Performative::Flow(it) => {
                let [handle, count, credit] =
                    [it.handle, it.delivery_count, it.link_credit].map(Option::unwrap);
                format!(
                    " {handle} count={count} credit={credit}{}",
                    if it.drain { " drain" } else { "" }
                )
            }
            Performative::Transfer(it) => self.show_transfer(&it, payload),
            Performative::Disposition(it) => {
                format!(
                    " {}..{} {}{}",
                    it.first,
                    it.last.unwrap_or(it.first),
                    show_state(it.state.unwrap()),
                    if it.settled || it.role == Role::Sender {
                        ""
                    } else {
                        " unsettled"
                    }
                )
            }
            Performative::Detach(it) => format!(" {}{}", it.handle, show_error(it.error)),
            Performative::End(it) => show_error(it.error),
            Performative::Close(it) => show_error(it.error),
        };
        format!("{}{details}", performative.name())
    }

    fn show_transfer(&mut self, transfer: &Transfer<'_>, payload: &[u8]) -> String {
        self.unfinished.extend(payload);
        if transfer.more {
            return format!(" {} more", transfer.handle);
        }
        let whole = std::mem::take(&mut self.unfinished);
        let body = Message::scan(&whole)
            .unwrap()
            .body
            .single_data()
            .unwrap_or_default();
        let settled = if transfer.settled == Some(true) {
            " settled"
        } else {
            ""
        };
        let line = format!(
            " {} {:.20}{settled}",
            transfer.handle,
            String::from_utf8_lossy(body)
        );
        self.messages.push(whole);
        line
    }
}

fn show_error(error: Option<Error<'_>>) -> String {
    error.map_or_else(String::new, |error| format!(" {}", error.condition))
}

fn show_state(state: DeliveryState<'_>) -> String {
    let name = match state.outcome() {
        None => "received".to_owned(),
        Some(Outcome::Accepted) => "accepted".to_owned(),
        Some(Outcome::Released) => "released".to_owned(),
        Some(Outcome::Modified(_)) => "modified".to_owned(),
        Some(Outcome::Declared(_)) => "declared".to_owned(),
        Some(Outcome::Rejected(rejected)) => format!("rejected{}", show_error(rejected.error)),
    };
    match state {
        DeliveryState::Transactional(_) => format!("{name} in transaction"),
        DeliveryState::Received(_) | DeliveryState::Outcome(_) => name,
    }
}
