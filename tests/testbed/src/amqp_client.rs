//! An AMQP client for transcripts: it sends methods and formats what it receives as lines.

use amqp::client::{AmqpClient, AmqpClientOptions};
use amqp::tune::Tuning;
use amqp::{
    AmqpEvent, AmqpValueRef, BasicProperties, ChannelNumber, Content, DeliveryTag, Method,
    ProtocolHeader, Table, TableRef, encode,
};
use broker::id::SessionId;
use front_amqp::{AmqpFrontend, AmqpSettings};
use gateway::frontend::{Frontend, Protocol};

use crate::harness::GatewayHarness;

pub use amqp::client::{
    PERSISTENT, PLAIN, bind, consume, declare, exchange, exclusive, get, passive,
};

/// A client on a connection of the harness.
pub struct AmqpTestClient {
    pub session: SessionId,
    client: AmqpClient,
}

/// A harness with the AMQP front end only.
pub fn harness() -> GatewayHarness {
    GatewayHarness::new(frontends())
}

pub fn frontends() -> Vec<(Protocol, Box<dyn Frontend>)> {
    frontends_with(AmqpSettings::default())
}

pub fn frontends_with(settings: AmqpSettings) -> Vec<(Protocol, Box<dyn Frontend>)> {
    vec![(Protocol::Amqp, Box::new(AmqpFrontend::new(settings)))]
}

impl AmqpTestClient {
    /// A connection that has sent nothing yet. The test does the handshake.
    pub fn connect(world: &mut GatewayHarness) -> AmqpTestClient {
        AmqpTestClient {
            session: world.connect(Protocol::Amqp),
            client: AmqpClient::connect(AmqpClientOptions::default(), &mut Vec::new()),
        }
    }

    /// A connection after the handshake, with channel 1 open.
    pub fn open(world: &mut GatewayHarness) -> AmqpTestClient {
        let mut client = AmqpTestClient::connect(world);
        world.send(client.session, &ProtocolHeader::AMQP_0_9_1);
        client.handshake(world, &[]);
        let received = client.call(world, 1, &[Method::ChannelOpen]);
        assert_eq!(received, ["1 channel.open-ok"]);
        client
    }

    /// The handshake from start-ok to open-ok, with these client capabilities.
    pub fn handshake(&mut self, world: &mut GatewayHarness, capabilities: &[&'static str]) {
        self.open_vhost(world, "/", capabilities);
    }

    /// The same for another virtual host.
    pub fn open_vhost(
        &mut self,
        world: &mut GatewayHarness,
        vhost: &str,
        capabilities: &[&'static str],
    ) {
        let capabilities = capabilities
            .iter()
            .fold(Table::new(), |table, name| table.with(name, true));
        let defaults = AmqpClientOptions::default();
        let options = AmqpClientOptions {
            vhost: vhost.into(),
            properties: Table::new().with("capabilities", capabilities),
            tuning: Tuning {
                heartbeat_s: 60,
                ..defaults.tuning
            },
            ..defaults
        };
        self.client = AmqpClient::connect(options, &mut Vec::new());
        let mut received = Vec::new();
        while !self.client.is_open() {
            let (lines, answers) = self.read(world);
            assert!(!lines.is_empty(), "no answer after {received:?}");
            received.extend(lines);
            world.send(self.session, &answers);
        }
        let expected = [
            "0 connection.start",
            "0 connection.tune 2047 131072 60",
            "0 connection.open-ok",
        ];
        assert_eq!(received, expected);
    }

    /// Sends methods on a channel, all at once, and returns what the client receives.
    pub fn call(
        &mut self,
        world: &mut GatewayHarness,
        channel: u16,
        methods: &[Method<'_>],
    ) -> Vec<String> {
        let mut bytes = Vec::new();
        for method in methods {
            encode::method(&mut bytes, ChannelNumber(channel), method);
        }
        world.send(self.session, &bytes);
        self.receive(world)
    }

    /// Publishes on channel 1, with `mandatory`.
    pub fn publish(
        &mut self,
        world: &mut GatewayHarness,
        exchange: &str,
        routing_key: &str,
        properties: &BasicProperties<'_>,
        body: &[u8],
    ) -> Vec<String> {
        let method = Method::BasicPublish {
            exchange,
            routing_key,
            mandatory: true,
            immediate: false,
        };
        let mut bytes = Vec::new();
        self.client
            .content(ChannelNumber(1), &method, properties, body, &mut bytes);
        world.send(self.session, &bytes);
        self.receive(world)
    }

    /// Everything received since the last call.
    pub fn receive(&mut self, world: &mut GatewayHarness) -> Vec<String> {
        self.read(world).0
    }

    /// Everything received since the last call, and the client's answers to the handshake.
    fn read(&mut self, world: &mut GatewayHarness) -> (Vec<String>, Vec<u8>) {
        let (mut lines, mut answers) = (Vec::new(), Vec::new());
        let bytes = world.take(self.session);
        let read = self.client.receive(&bytes, &mut answers, |event, _| {
            lines.push(line(event));
            Ok::<_, String>(())
        });
        read.unwrap();
        (lines, answers)
    }
}

/// Formats an event: channel, name, and the fields that tests check.
fn line(event: &AmqpEvent<'_>) -> String {
    match event {
        AmqpEvent::ProtocolHeader(header) => format!("{header:?}"),
        AmqpEvent::Heartbeat => "heartbeat".into(),
        AmqpEvent::Method { channel, method } => {
            format!("{} {}{}", channel.0, method.name(), fields(method))
        }
        AmqpEvent::Content(Content {
            channel,
            method,
            properties,
            body,
            ..
        }) => {
            let shown = properties.to_properties();
            let mut extra = String::new();
            if let Some(queue) = shown.reply_to {
                extra = format!(" reply-to={}", String::from_utf8_lossy(queue));
            }
            if let Some(headers) = shown.headers {
                extra.push_str(&format!(" {}", table(headers)));
            }
            format!(
                "{} {}{}{extra}: {}",
                channel.0,
                method.name(),
                fields(method),
                String::from_utf8_lossy(body)
            )
        }
        AmqpEvent::MessageTooLarge(refused) => refused.explanation(),
        AmqpEvent::Suspended(frame) => format!("{frame:?}"),
        AmqpEvent::Malformed(violation) => violation.text(),
    }
}

/// Formats a table as `{name=value, …}`.
fn table(table: TableRef<'_>) -> String {
    let entry =
        |(name, found): (&[u8], _)| format!("{}={}", String::from_utf8_lossy(name), value(found));
    let entries: Vec<_> = table.entries().map(entry).collect();
    format!("{{{}}}", entries.join(", "))
}

fn value(found: AmqpValueRef<'_>) -> String {
    match found {
        AmqpValueRef::LongString(text) => String::from_utf8_lossy(text).into_owned(),
        AmqpValueRef::Table(entries) => table(entries),
        AmqpValueRef::Array(values) => {
            let values: Vec<_> = values.values().map(value).collect();
            format!("[{}]", values.join(", "))
        }
        AmqpValueRef::Bool(set) => set.to_string(),
        AmqpValueRef::Timestamp(seconds) => format!("{seconds}s"),
        other => other
            .as_int()
            .map_or_else(|| format!("{other:?}"), |number| number.to_string()),
    }
}

fn fields(method: &Method<'_>) -> String {
    let tag = |tag: &DeliveryTag| tag.0;
    let again = |redelivered: &bool| if *redelivered { "again" } else { "new" };
    match method {
        Method::ConnectionTune {
            channel_max,
            frame_max,
            heartbeat,
        } => {
            format!(" {channel_max} {frame_max} {heartbeat}")
        }
        Method::ConnectionClose {
            reply_code,
            reply_text,
            class_id,
            method_id,
        }
        | Method::ChannelClose {
            reply_code,
            reply_text,
            class_id,
            method_id,
        } => {
            format!(" {reply_code} {reply_text} ({class_id}/{method_id})")
        }
        Method::ConnectionBlocked { reason } => format!(" {reason}"),
        Method::ConnectionSecure { challenge } => {
            format!(" {}", String::from_utf8_lossy(challenge))
        }
        Method::QueueDeclareOk {
            queue,
            message_count,
            consumer_count,
        } => {
            format!(" {queue} {message_count} {consumer_count}")
        }
        Method::QueueDeleteOk { message_count } | Method::QueuePurgeOk { message_count } => {
            format!(" {message_count}")
        }
        Method::BasicConsumeOk { consumer_tag }
        | Method::BasicCancelOk { consumer_tag }
        | Method::BasicCancel { consumer_tag, .. } => format!(" {consumer_tag}"),
        Method::BasicDeliver {
            consumer_tag,
            delivery_tag,
            redelivered,
            exchange,
            routing_key,
        } => {
            let (number, state) = (tag(delivery_tag), again(redelivered));
            format!(" {consumer_tag} {number} {state} {exchange:?} {routing_key}")
        }
        Method::BasicGetOk {
            delivery_tag,
            redelivered,
            exchange,
            routing_key,
            message_count,
        } => {
            let (number, state) = (tag(delivery_tag), again(redelivered));
            format!(" {number} {state} {exchange:?} {routing_key} left={message_count}")
        }
        Method::BasicReturn {
            reply_code,
            reply_text,
            exchange,
            routing_key,
        } => {
            format!(" {reply_code} {reply_text} {exchange:?} {routing_key}")
        }
        Method::BasicAck {
            delivery_tag,
            multiple: false,
        } => format!(" {}", tag(delivery_tag)),
        Method::BasicAck {
            delivery_tag,
            multiple: true,
        } => format!(" <={}", tag(delivery_tag)),
        Method::BasicNack { delivery_tag, .. } => format!(" {}", tag(delivery_tag)),
        _ => String::new(),
    }
}
