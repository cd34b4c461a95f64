//! The least of each protocol to send one persistent message to the topic `large`, and to receive it from the queue
//! of that name. A received message stays unacknowledged.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};

use amqp::client::{AmqpClient, AmqpClientOptions, encoded};
use amqp::{AmqpEvent, ChannelNumber, FrameMax, Method, encode};
use openwire::client::OpenwireClient;
use openwire::{
    ConsumerInfo, Destination, Message, MessageId, MessageKind, OpenwireCommand, WireFormatOptions,
};

use crate::amqp10_clients::client::{BlockingAmqp10, password};
use crate::holding_consumer::consume;
use crate::waiting::dial;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BodyClient {
    Amqp,
    AmqpText,
    Amqp10,
    Mqtt,
    OpenwireTight,
    OpenwireLoose,
    Stomp,
    /// Sends no `content-length`.
    StompText,
}

impl BodyClient {
    pub fn listener(self) -> &'static str {
        match self {
            Self::Amqp | Self::AmqpText | Self::Amqp10 => "amqp",
            Self::Mqtt => "mqtt",
            Self::OpenwireTight | Self::OpenwireLoose => "openwire",
            Self::Stomp | Self::StompText => "stomp",
        }
    }

    /// Returns when the message is confirmed.
    pub fn send(self, at: SocketAddr, body: &[u8]) {
        match self {
            Self::Amqp | Self::AmqpText => {
                let properties: &[u8] = if self == Self::Amqp {
                    b"\x10\0\x02"
                } else {
                    b"\x90\0\x0atext/plain\x02"
                };
                let mut frames = encoded(&[Method::ConfirmSelect { nowait: true }]);
                append_publish(&mut frames, properties, body);
                ask_amqp(at, frames);
            }
            Self::Amqp10 => {
                let durable_data = b"\0\x53\x70\xc0\x02\x01\x41\0\x53\x75\xb0";
                let length = (body.len() as u32).to_be_bytes();
                amqp10(at).send("/exchanges/amq.topic/large", &[durable_data, &length, body]);
            }
            Self::Mqtt => {
                let mut stream = mqtt(at, b's');
                write_packet(&mut stream, 0x32, &[b"\0\x05large\0\x01", body].concat());
                read_packet(&mut stream, 4);
            }
            Self::OpenwireTight | Self::OpenwireLoose => drop(self.ask_openwire(at, Some(body))),
            Self::Stomp | Self::StompText => {
                let length =
                    (self == Self::Stomp).then(|| format!("content-length:{}\n", body.len()));
                let head = format!(
                    "SEND\ndestination:/topic/large\npersistent:true\nreceipt:r\n{}\n",
                    length.unwrap_or_default()
                );
                ask_stomp(at, &[head.as_bytes(), body, b"\0"].concat(), "RECEIPT");
            }
        }
    }

    /// Bytes that end with the body, which must be UTF-8 without a NUL.
    pub fn receive(self, at: SocketAddr) -> Vec<u8> {
        match self {
            Self::Amqp | Self::AmqpText => ask_amqp(at, encoded(&[consume("large")])),
            Self::Amqp10 => amqp10(at).receive("/queues/large").into(),
            Self::Mqtt => read_packet(&mut mqtt(at, b'r'), 3),
            Self::OpenwireTight | Self::OpenwireLoose => self.ask_openwire(at, None),
            Self::Stomp | Self::StompText => ask_stomp(
                at,
                b"SUBSCRIBE\nid:1\nack:client\ndestination:/queue/large\n\n\0",
                "MESSAGE",
            ),
        }
    }

    /// Sends a body, or else receives one.
    fn ask_openwire(self, at: SocketAddr, body: Option<&[u8]>) -> Vec<u8> {
        let is_tight = self == Self::OpenwireTight;
        let options = WireFormatOptions {
            tight_encoding_enabled: is_tight,
            cache_enabled: is_tight,
            ..WireFormatOptions::broker("5.18.3", "large", 104_857_600)
        };
        let (mut stream, mut out, mut asked, mut answer) = (dial(at), Vec::new(), None, None);
        let id = format!("ID:large-{}", stream.local_addr().unwrap().port());
        let mut client = OpenwireClient::connect(id.as_str(), options, &mut out);
        let producer_id = Some(client.sender.producer_id(1));
        let request = match body {
            Some(body) => OpenwireCommand::Message(Message {
                kind: MessageKind::Bytes,
                producer_id: producer_id.clone(),
                message_id: Some(MessageId {
                    producer_id,
                    ..MessageId::default()
                }),
                destination: Some(Destination::topic("large")),
                persistent: true,
                content: Some(body.into()),
                ..Message::default()
            }),
            None => OpenwireCommand::ConsumerInfo(ConsumerInfo {
                consumer_id: Some(client.sender.consumer_id(1)),
                destination: Some(Destination::queue("large")),
                prefetch_size: 1,
                ..ConsumerInfo::default()
            }),
        };
        while answer.is_none() {
            let input = exchange(&mut stream, &mut out);
            let read = client.receive(&input, &mut out, |command, sender, out| {
                match command {
                    OpenwireCommand::ExceptionResponse(_) => return Err(format!("{command:?}")),
                    OpenwireCommand::Response(it)
                        if body.is_some() && asked == Some(it.correlation_id) =>
                    {
                        answer = Some(Vec::new())
                    }
                    OpenwireCommand::MessageDispatch(dispatch) => {
                        let message = dispatch.message.unwrap();
                        let content = message.content.unwrap();
                        answer = Some(match message.kind {
                            MessageKind::Text => openwire::body::decode_text(&content)
                                .unwrap()
                                .as_bytes()
                                .to_vec(),
                            _ => content.into_owned(),
                        });
                    }
                    _ if asked.is_none() => {
                        sender.register("guest", "guest", out);
                        asked = Some(sender.request(request.clone(), out));
                    }
                    _ => {}
                }
                Ok(())
            });
            read.unwrap();
        }
        answer.unwrap()
    }
}

/// The frames of a mandatory message to the topic `large`.
pub fn append_publish(frames: &mut Vec<u8>, properties: &[u8], body: &[u8]) {
    let publish = Method::BasicPublish {
        exchange: "amq.topic",
        routing_key: "large",
        mandatory: true,
        immediate: false,
    };
    encode::content(
        frames,
        ChannelNumber(1),
        &publish,
        properties,
        body,
        FrameMax::DEFAULT,
    );
}

/// Writes all output, and reads once.
fn exchange(stream: &mut TcpStream, out: &mut Vec<u8>) -> Vec<u8> {
    stream.write_all(&std::mem::take(out)).unwrap();
    let mut input = vec![0; 100_000];
    let count = stream.read(&mut input).unwrap();
    assert!(count > 0, "the server has closed the connection");
    input.truncate(count);
    input
}

/// Sends frames on a new channel, and waits for a body, a confirm, a commit or a binding.
pub fn ask_amqp(at: SocketAddr, mut frames: Vec<u8>) -> Vec<u8> {
    let (mut stream, mut out, mut answer) = (dial(at), Vec::new(), None);
    let mut options = AmqpClientOptions::default();
    options.limits.message_size_max = 1 << 27;
    let mut client = AmqpClient::connect(options, &mut out);
    while answer.is_none() {
        if client.is_open() && !frames.is_empty() {
            out.extend(encoded(&[Method::ChannelOpen]));
            out.append(&mut frames);
        }
        let input = exchange(&mut stream, &mut out);
        let read = client.receive(&input, &mut out, |event, _| {
            match event {
                AmqpEvent::Content(content) => answer = Some(content.body.to_vec()),
                AmqpEvent::Method {
                    method: Method::BasicAck { .. } | Method::QueueBindOk | Method::TxCommitOk,
                    ..
                } => answer = Some(Vec::new()),
                _ => {}
            }
            Ok::<_, String>(())
        });
        read.unwrap();
    }
    answer.unwrap()
}

fn amqp10(at: SocketAddr) -> BlockingAmqp10<TcpStream> {
    BlockingAmqp10::log_in(dial(at), password("guest", "guest")).unwrap()
}

fn ask_stomp(at: SocketAddr, frame: &[u8], answer: &str) -> Vec<u8> {
    let mut stream = BufReader::new(dial(at));
    let mut ask = |frame: &[u8], answer: &str| {
        stream.get_mut().write_all(frame).unwrap();
        let mut read = Vec::new();
        stream.read_until(0, &mut read).unwrap();
        assert!(
            read.trim_ascii_start().starts_with(answer.as_bytes()),
            "{}",
            read.escape_ascii()
        );
        assert_eq!(read.pop(), Some(0));
        read
    };
    ask(
        b"CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\0",
        "CONNECTED",
    );
    ask(frame, answer)
}

/// The persistent session of a client whose id is one letter.
fn mqtt(at: SocketAddr, id: u8) -> TcpStream {
    let mut stream = dial(at);
    let connect: [&[u8]; 3] = [
        b"\0\x04MQTT\x04\xc0\0\0\0\x01",
        &[id],
        b"\0\x05guest\0\x05guest",
    ];
    write_packet(&mut stream, 0x10, &connect.concat());
    read_packet(&mut stream, 2);
    stream
}

/// An MQTT client receives from the queue of its session.
pub fn subscribe_mqtt(at: SocketAddr) {
    let mut stream = mqtt(at, b'r');
    write_packet(&mut stream, 0x82, b"\0\x01\0\x05large\x01");
    read_packet(&mut stream, 9);
}

fn write_packet(stream: &mut TcpStream, first: u8, rest: &[u8]) {
    let (mut head, mut length) = (vec![first], rest.len());
    while length > 127 {
        head.push(length as u8 | 128);
        length >>= 7;
    }
    head.push(length as u8);
    stream.write_all(&[&head, rest].concat()).unwrap();
}

fn read_packet(stream: &mut TcpStream, kind: u8) -> Vec<u8> {
    let (mut byte, mut length) = ([0], 0);
    stream.read_exact(&mut byte).unwrap();
    assert_eq!(byte[0] >> 4, kind);
    for shift in [0, 7, 14, 21] {
        stream.read_exact(&mut byte).unwrap();
        length |= usize::from(byte[0] & 127) << shift;
        if byte[0] < 128 {
            break;
        }
    }
    let mut rest = vec![0; length];
    stream.read_exact(&mut rest).unwrap();
    rest
}
