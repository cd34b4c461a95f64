//! AMQP in transcripts: `a: 2 queue.declare q durable x-expires=1000` declares a queue on channel 2.
//!
//! Without a number, methods of `connection` use channel 0, others channel 1. A channel is opened at
//! its first use, and again after the server has closed it. Methods separated by `; ` are sent
//! together. After `a: connect raw`, the transcript contains the handshake and opens the channels.

use std::collections::BTreeMap;

use amqp::{
    AmqpValue, BasicProperties, ChannelNumber, DeliveryTag, FrameMax, Method, ShortString, Table,
    TableRef, encode,
};
use broker::id::SessionId;
use front_amqp::AmqpSettings;
use gateway::frontend::TlsIdentity;

use crate::amqp_client::{AmqpTestClient, PERSISTENT, PLAIN};
use crate::harness::GatewayHarness;
use crate::transcript::TranscriptClient;
use crate::transcript_words::{TranscriptLine, TranscriptWords};

pub struct AmqpTranscriptClient {
    client: AmqpTestClient,
    is_raw: bool,
    channels: BTreeMap<u16, ChannelState>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ChannelState {
    Open,
    /// The server has closed it and waits for close-ok.
    Refused,
}

impl AmqpTranscriptClient {
    /// `capabilities=name` announces a capability, `vhost=name` chooses a virtual host. With
    /// `certificate=user`, the client uses TLS; `certificate=` is none.
    pub fn connect(world: &mut GatewayHarness, words: &mut TranscriptWords<'_>) -> Self {
        let mut client = AmqpTestClient::connect(world);
        if let Some(name) = words.value("certificate") {
            let identity = match name {
                "" => TlsIdentity::Unknown,
                _ => TlsIdentity::User(name.into()),
            };
            world.set_tls_identity(client.session, identity);
        }
        let is_raw = words.has("raw");
        if !is_raw {
            let capability = words
                .value("capabilities")
                .map(|name| &*name.to_owned().leak());
            world.send(client.session, &amqp::ProtocolHeader::AMQP_0_9_1);
            let vhost = words.value("vhost").unwrap_or("/");
            client.open_vhost(world, vhost, capability.as_slice());
        }
        AmqpTranscriptClient {
            client,
            is_raw,
            channels: BTreeMap::new(),
        }
    }

    /// Opens a channel unless it is open.
    fn open(&mut self, world: &mut GatewayHarness, channel: u16) {
        if self.is_raw {
            return;
        }
        let methods: &[_] = match self.channels.insert(channel, ChannelState::Open) {
            Some(ChannelState::Open) => return,
            Some(ChannelState::Refused) => &[Method::ChannelCloseOk, Method::ChannelOpen],
            None => &[Method::ChannelOpen],
        };
        let received = self.client.call(world, channel, methods);
        assert_eq!(received, [format!("{channel} channel.open-ok")]);
    }
}

impl TranscriptClient for AmqpTranscriptClient {
    fn session(&self) -> SessionId {
        self.client.session
    }

    fn perform(&mut self, world: &mut GatewayHarness, command: &str) {
        let mut bytes = Vec::new();
        for command in command.split("; ") {
            let line = TranscriptLine::of(command);
            let mut words = line.words();
            let mut name = words.word();
            let number = name.parse().ok();
            if number.is_some() {
                name = words.word();
            }
            let is_connection = name.starts_with("connection.");
            let channel = number.unwrap_or(u16::from(!is_connection));
            match name {
                "send" => bytes.extend(words.word().chars().map(|octet| octet as u8)),
                "heartbeat" => encode::heartbeat(&mut bytes),
                "basic.publish" => {
                    self.open(world, channel);
                    publish(&mut bytes, ChannelNumber(channel), &mut words, line.body);
                }
                _ => {
                    if !is_connection && !name.starts_with("channel.") {
                        self.open(world, channel);
                    }
                    let method = method(name, &mut words);
                    match method {
                        Method::ChannelOpen => self.channels.insert(channel, ChannelState::Open),
                        Method::ChannelClose { .. } => self.channels.remove(&channel),
                        _ => None,
                    };
                    encode::method(&mut bytes, ChannelNumber(channel), &method);
                }
            }
            words.finish();
        }
        world.send(self.client.session, &bytes);
    }

    fn receive(&mut self, world: &mut GatewayHarness) -> Vec<String> {
        let lines = self.client.receive(world);
        for line in &lines {
            if let Some((channel, _)) = line.split_once(" channel.close ") {
                let channel = channel.parse().expect("a channel number");
                self.channels.insert(channel, ChannelState::Refused);
            }
        }
        lines
    }
}

/// The settings of a server, as `name=value`.
pub fn settings(words: &mut TranscriptWords<'_>) -> AmqpSettings {
    let mut settings = AmqpSettings::default();
    if let Some(names) = words.value("mechanisms") {
        let mechanisms = names
            .split(',')
            .map(|name| name.parse().expect("a mechanism"));
        settings.amqp.auth_mechanisms = mechanisms.collect();
    }
    for (name, limit) in [
        ("connections", &mut settings.amqp.connection_max),
        ("channels", &mut settings.amqp.channel_max_per_node),
        (
            "channel-consumers",
            &mut settings.amqp.consumer_max_per_channel,
        ),
        (
            "transaction-messages",
            &mut settings.amqp.channel_tx_message_max,
        ),
    ] {
        *limit = words.numbered(name).unwrap_or(*limit);
    }
    settings.amqp.default_consumer_prefetch = words.numbered("prefetch").unwrap_or(0);
    settings
}

/// Known properties have their names; other pairs are headers.
fn publish(
    bytes: &mut Vec<u8>,
    channel: ChannelNumber,
    words: &mut TranscriptWords<'_>,
    body: &str,
) {
    let method = Method::BasicPublish {
        exchange: words.word(),
        routing_key: words.word(),
        mandatory: words.has("mandatory"),
        immediate: words.has("immediate"),
    };
    let kept = if words.has("persistent") {
        PERSISTENT
    } else {
        PLAIN
    };
    let properties = BasicProperties {
        expiration: words.value("expiration").map(str::as_bytes),
        user_id: words.value("user-id").map(str::as_bytes),
        reply_to: words.value("reply-to").map(str::as_bytes),
        message_id: words.value("message-id").map(str::as_bytes),
        priority: words.numbered("priority"),
        headers: Some(arguments(words)).filter(|headers| !headers.is_empty()),
        ..kept
    };
    let properties = properties.to_bytes().expect("short properties");
    let body = body.as_bytes();
    encode::content(
        bytes,
        channel,
        &method,
        &properties,
        body,
        FrameMax::DEFAULT,
    );
}

fn method<'a>(name: &str, words: &mut TranscriptWords<'a>) -> Method<'a> {
    match name {
        "connection.start-ok" => Method::ConnectionStartOk {
            mechanism: words.word(),
            response: words.word().as_bytes(),
            client_properties: capabilities(words),
            locale: "en_US",
        },
        "connection.secure-ok" => Method::ConnectionSecureOk {
            response: words.word().as_bytes(),
        },
        "connection.tune-ok" => Method::ConnectionTuneOk {
            channel_max: words.number(),
            frame_max: words.number(),
            heartbeat: words.number(),
        },
        "connection.open" => Method::ConnectionOpen {
            vhost: words.word(),
        },
        "connection.update-secret" => Method::ConnectionUpdateSecret {
            new_secret: words.word().as_bytes(),
            reason: "",
        },
        "connection.close" => Method::ConnectionClose {
            reply_code: 200,
            reply_text: "",
            class_id: 0,
            method_id: 0,
        },
        "connection.close-ok" => Method::ConnectionCloseOk,
        "channel.open" => Method::ChannelOpen,
        "channel.close" => Method::ChannelClose {
            reply_code: 200,
            reply_text: "",
            class_id: 0,
            method_id: 0,
        },
        "channel.close-ok" => Method::ChannelCloseOk,
        "exchange.declare" => Method::ExchangeDeclare {
            exchange: words.word(),
            kind: words.word(),
            passive: words.has("passive"),
            durable: words.has("durable"),
            auto_delete: words.has("auto-delete"),
            internal: words.has("internal"),
            nowait: words.has("nowait"),
            arguments: arguments(words),
        },
        "exchange.delete" => Method::ExchangeDelete {
            exchange: words.word(),
            if_unused: words.has("if-unused"),
            nowait: words.has("nowait"),
        },
        "exchange.bind" => Method::ExchangeBind {
            destination: words.word(),
            source: words.word(),
            routing_key: words.word(),
            nowait: words.has("nowait"),
            arguments: arguments(words),
        },
        "queue.declare" => Method::QueueDeclare {
            queue: words.word(),
            passive: words.has("passive"),
            durable: words.has("durable"),
            exclusive: words.has("exclusive"),
            auto_delete: words.has("auto-delete"),
            nowait: words.has("nowait"),
            arguments: arguments(words),
        },
        "queue.bind" => Method::QueueBind {
            queue: words.word(),
            exchange: words.word(),
            routing_key: words.word(),
            nowait: words.has("nowait"),
            arguments: arguments(words),
        },
        "queue.unbind" => Method::QueueUnbind {
            queue: words.word(),
            exchange: words.word(),
            routing_key: words.word(),
            arguments: arguments(words),
        },
        "queue.purge" => Method::QueuePurge {
            queue: words.word(),
            nowait: words.has("nowait"),
        },
        "queue.delete" => Method::QueueDelete {
            queue: words.word(),
            if_unused: words.has("if-unused"),
            if_empty: words.has("if-empty"),
            nowait: words.has("nowait"),
        },
        "basic.qos" => Method::BasicQos {
            prefetch_size: 0,
            prefetch_count: words.number(),
            global: words.has("global"),
        },
        "basic.consume" => Method::BasicConsume {
            queue: words.word(),
            consumer_tag: words.word(),
            no_local: words.has("no-local"),
            no_ack: words.has("no-ack"),
            exclusive: words.has("exclusive"),
            nowait: words.has("nowait"),
            arguments: arguments(words),
        },
        "basic.cancel" => Method::BasicCancel {
            consumer_tag: words.word(),
            nowait: words.has("nowait"),
        },
        "basic.get" => Method::BasicGet {
            queue: words.word(),
            no_ack: words.has("no-ack"),
        },
        "basic.ack" => Method::BasicAck {
            delivery_tag: DeliveryTag(words.number()),
            multiple: words.has("multiple"),
        },
        "basic.nack" => Method::BasicNack {
            delivery_tag: DeliveryTag(words.number()),
            multiple: words.has("multiple"),
            requeue: words.has("requeue"),
        },
        "basic.reject" => Method::BasicReject {
            delivery_tag: DeliveryTag(words.number()),
            requeue: words.has("requeue"),
        },
        "basic.recover" => Method::BasicRecover {
            requeue: words.has("requeue"),
        },
        "confirm.select" => Method::ConfirmSelect {
            nowait: words.has("nowait"),
        },
        "tx.select" => Method::TxSelect,
        "tx.commit" => Method::TxCommit,
        "tx.rollback" => Method::TxRollback,
        other => panic!("unknown word {other:?}"),
    }
}

/// The remaining pairs: `name=text`, `name=1` (32 bits), `name=1L` (64 bits), `name=true` or
/// `name=[text]`.
fn arguments(words: &mut TranscriptWords<'_>) -> TableRef<'static> {
    let value = |text: &str| match text {
        "true" => AmqpValue::from(true),
        "false" => AmqpValue::from(false),
        _ => {
            let long = text.strip_suffix('L').and_then(|text| text.parse().ok());
            let array = text
                .strip_prefix('[')
                .and_then(|text| text.strip_suffix(']'));
            match (text.parse::<i32>(), long, array) {
                (Ok(number), ..) => AmqpValue::I32(number),
                (_, Some(number), _) => AmqpValue::I64(number),
                (_, _, Some(text)) => AmqpValue::Array(vec![AmqpValue::from(text)]),
                _ => AmqpValue::from(text),
            }
        }
    };
    let mut table = Table::new();
    for (name, text) in words.pairs() {
        table.push(ShortString::new(name).expect("short"), value(text));
    }
    leaked(&table)
}

/// The client properties with `capabilities=name`.
fn capabilities(words: &mut TranscriptWords<'_>) -> TableRef<'static> {
    let mut capabilities = Table::new();
    if let Some(name) = words.value("capabilities") {
        capabilities.push(ShortString::new(name).expect("short"), true.into());
    }
    leaked(&Table::new().with("capabilities", capabilities))
}

/// Methods borrow their tables. The few bytes of a test are not freed.
fn leaked(table: &Table) -> TableRef<'static> {
    TableRef::parse(table.to_bytes().leak()).expect("just encoded")
}
