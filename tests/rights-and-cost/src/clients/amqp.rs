//! AMQP 0-9-1.

pub mod speaker;

use std::collections::BTreeSet;

use amqp::client::{self, AmqpClient, AmqpClientOptions, PERSISTENT, PLAIN};
use amqp::{
    AmqpEvent, BasicProperties, ChannelNumber, DeliveryTag, Method, Table, TableRef, encode,
};

use super::{RandomClient, RecordedWire};
use crate::attempt::{Attempt, Named, Nature, RightTo};
use crate::chance::{ABSENT_USER, Chance, DESTINATIONS, EXCHANGES};
use crate::interface::Interface;
use crate::tested_server::{PASSWORD, TestedServer};

/// A refusal closes its channel, so consumers have their own.
pub const REQUESTS: u16 = 1;
const CONSUMERS: u16 = 2;
pub const TRANSACTIONS: u16 = 3;
/// Its answer shows that the channel has survived the frames before it.
const PROBE: Method<'_> = client::qos(0, false);
const DIRECT_REPLIES: &str = "amq.rabbitmq.reply-to";

pub struct AmqpActor {
    wire: RecordedWire,
    client: AmqpClient,
    user: String,
    vhost: &'static str,
    open_channels: BTreeSet<u16>,
    /// The channel of the current request, and whether that was accepted.
    awaited: (u16, Option<bool>),
    unsettled: Vec<(u16, DeliveryTag)>,
}

impl AmqpActor {
    pub fn open(server: &TestedServer, user: &str, vhost: &'static str) -> AmqpActor {
        let options = AmqpClientOptions {
            user: user.into(),
            password: PASSWORD.into(),
            vhost: vhost.into(),
            ..AmqpClientOptions::default()
        };
        let mut out = Vec::new();
        let mut actor = AmqpActor {
            wire: RecordedWire::connect(server.address(Interface::Amqp)),
            client: AmqpClient::connect(options, &mut out),
            user: user.into(),
            vhost,
            open_channels: BTreeSet::new(),
            awaited: (0, None),
            unsettled: Vec::new(),
        };
        actor.wire.send(&out);
        actor.wait(|actor| actor.client.is_open());
        actor
    }

    pub fn ask(&mut self, channel: u16, method: Method<'_>) -> bool {
        let mut out = Vec::new();
        encode::method(&mut out, ChannelNumber(channel), &method);
        // No method may follow a commit before its answer.
        if method != Method::TxCommit {
            encode::method(&mut out, ChannelNumber(channel), &PROBE);
        }
        self.exchange(channel, &out)
    }

    pub fn publish(
        &mut self,
        channel: u16,
        (exchange, key): (&str, &str),
        properties: &BasicProperties<'_>,
        body: &[u8],
    ) -> bool {
        let (mut out, method) = (Vec::new(), client::publish(exchange, key));
        (self.client).content(ChannelNumber(channel), &method, properties, body, &mut out);
        encode::method(&mut out, ChannelNumber(channel), &PROBE);
        self.exchange(channel, &out)
    }

    /// Publishes an empty message for each de-duplication key.
    pub fn publish_keys(
        &mut self,
        channel: u16,
        (exchange, key): (&str, &str),
        keys: impl Iterator<Item = String>,
    ) -> bool {
        let (mut out, method) = (Vec::new(), client::publish(exchange, key));
        for key in keys {
            let headers = Table::new()
                .with("x-deduplication-header", &*key)
                .to_bytes();
            let properties = BasicProperties {
                headers: TableRef::parse(&headers).ok(),
                ..PLAIN
            };
            (self.client).content(ChannelNumber(channel), &method, &properties, &[], &mut out);
        }
        encode::method(&mut out, ChannelNumber(channel), &PROBE);
        self.exchange(channel, &out)
    }

    /// Sends frames, and waits for the answer to the last one.
    fn exchange(&mut self, channel: u16, frames: &[u8]) -> bool {
        let (mut out, number) = (Vec::new(), ChannelNumber(channel));
        if self.open_channels.insert(channel) {
            encode::method(&mut out, number, &Method::ChannelOpen);
            if channel == TRANSACTIONS {
                encode::method(&mut out, number, &Method::TxSelect);
            }
        }
        out.extend_from_slice(frames);
        self.awaited = (channel, None);
        self.wire.send(&out);
        self.wait(|actor| actor.awaited.1.is_some());
        self.awaited.1 == Some(true)
    }

    fn send(&mut self, chance: &mut Chance) -> Attempt {
        let (body, exchange) = (chance.body(), chance.exchange());
        let key = match exchange.is_empty() {
            true => chance.queue(self.vhost),
            false => chance.pick(&DESTINATIONS).to_owned(),
        };
        let (mut headers, mut to) = (Table::new(), vec![Named::keyed(&exchange, &key)]);
        let copy = chance.pick(&DESTINATIONS);
        let variant = chance.below(8);
        match variant {
            0 | 1 => {
                headers = headers.with(chance.pick(&["CC", "BCC"]), vec![copy.into()]);
                to.push(Named::keyed(&exchange, copy));
            }
            2 => headers = headers.with("JMSXUserID", ABSENT_USER),
            _ => {}
        }
        let (headers, user) = (headers.to_bytes(), self.user.clone());
        let user_id = chance.pick(&[&user, &user, &user, ABSENT_USER]);
        let is_claimed = chance.one_in(2) && (chance.has_own_user_ids || user_id == ABSENT_USER);
        let properties = BasicProperties {
            headers: TableRef::parse(&headers).ok(),
            user_id: is_claimed.then_some(user_id.as_bytes()),
            ..chance.pick(&[PLAIN, PERSISTENT])
        };
        let channel = chance.pick(&[REQUESTS, REQUESTS, TRANSACTIONS]);
        let is_sent = self.publish(channel, (&exchange, &key), &properties, body.as_bytes());
        let details = (&to, &body, variant);
        let attempt = match channel {
            TRANSACTIONS => {
                let is_committed = is_sent && self.ask(channel, Method::TxCommit);
                Attempt::new("publish and commit", details, is_committed)
            }
            _ => Attempt::new("publish", details, is_sent),
        };
        attempt.sends(body, to)
    }

    fn declare_queue(&mut self, chance: &mut Chance) -> Attempt {
        if chance.one_in(3) {
            let is_accepted = self.ask(REQUESTS, client::exclusive(""));
            return Attempt::new("declare a reply queue", (), is_accepted)
                .with([Nature::MakesTemporary]);
        }
        let (queue, target) = (chance.queue(self.vhost), chance.exchange());
        let arguments = Table::new()
            .with("x-dead-letter-exchange", &*target)
            .with("x-dead-letter-routing-key", chance.pick(&DESTINATIONS))
            .to_bytes();
        let variant = chance.below(3);
        // Most names exist, with other options.
        let queue = match variant != 1 && chance.one_in(2) {
            true => format!("shop.{}.public", chance.number()),
            false => queue,
        };
        let (kind, method) = match variant {
            0 => ("declare an exclusive queue", client::exclusive(&queue)),
            1 => ("declare a queue", client::declare(&queue)),
            _ => (
                "declare a queue with dead letters",
                client::declare_with(&queue, TableRef::parse(&arguments).unwrap()),
            ),
        };
        Attempt::new(kind, (&queue, target), self.ask(REQUESTS, method))
            .needs(RightTo::Configure, [Named::Queue(queue.clone())])
    }

    fn bind(&mut self, chance: &mut Chance) -> Attempt {
        let (source, key) = (chance.exchange(), chance.binding_key());
        let (queue, destination) = (chance.known_queue(), chance.pick(&EXCHANGES));
        let (routing_key, arguments) = (&*key, TableRef::EMPTY);
        let unbind = Method::QueueUnbind {
            queue: &queue,
            exchange: &source,
            routing_key,
            arguments,
        };
        let bind_exchange = Method::ExchangeBind {
            destination,
            source: &source,
            routing_key,
            nowait: false,
            arguments,
        };
        let bind = client::bind(&queue, &source, routing_key);
        let method = chance.pick(&[bind, bind, unbind, bind_exchange]);
        Attempt::new(method.name(), method, self.ask(REQUESTS, method))
            .needs(RightTo::Read, [Named::exchange(&source)])
    }

    fn settle(&mut self, chance: &mut Chance) -> Attempt {
        let Some((channel, delivery_tag)) = self.unsettled.pop() else {
            return self.send(chance);
        };
        let reject = Method::BasicReject {
            delivery_tag,
            requeue: false,
        };
        let method = chance.pick(&[client::ack(delivery_tag.0), reject]);
        Attempt::new(method.name(), method, self.ask(channel, method))
    }

    fn use_queue(&mut self, chance: &mut Chance) -> Attempt {
        let queue = &*chance.queue(self.vhost);
        let (tag, nowait) = (format!("tag-{}", chance.number()), false);
        let delete = Method::QueueDelete {
            queue,
            if_unused: false,
            if_empty: false,
            nowait,
        };
        let (channel, verb, method) = match chance.below(8) {
            0..3 => (CONSUMERS, RightTo::Read, client::consume(queue, &tag)),
            3..6 => (REQUESTS, RightTo::Read, client::get(queue)),
            6 => (
                REQUESTS,
                RightTo::Read,
                Method::QueuePurge { queue, nowait },
            ),
            _ => (REQUESTS, RightTo::Configure, delete),
        };
        let receives = channel == CONSUMERS || matches!(method, Method::BasicGet { .. });
        Attempt::new(method.name(), queue, self.ask(channel, method))
            .needs(verb, [Named::Queue(queue.into())])
            .with(receives.then_some(Nature::Subscribes))
    }

    fn change_exchange(&mut self, chance: &mut Chance) -> Attempt {
        let exchange = &*chance.exchange();
        let delete = Method::ExchangeDelete {
            exchange,
            if_unused: false,
            nowait: false,
        };
        let method = chance.pick(&[client::exchange(exchange, "fanout"), delete]);
        Attempt::new(method.name(), exchange, self.ask(REQUESTS, method))
            .needs(RightTo::Configure, [Named::exchange(exchange)])
    }

    fn await_replies(&mut self) -> Attempt {
        let method = Method::BasicConsume {
            queue: DIRECT_REPLIES,
            consumer_tag: "",
            no_local: false,
            no_ack: true,
            exclusive: false,
            nowait: false,
            arguments: TableRef::EMPTY,
        };
        Attempt::new("consume direct replies", (), self.ask(REQUESTS, method))
            .with([Nature::MakesTemporary])
    }
}

impl RandomClient for AmqpActor {
    fn wire(&mut self) -> &mut RecordedWire {
        &mut self.wire
    }

    fn act(&mut self, chance: &mut Chance) -> Attempt {
        let attempt = match chance.below(24) {
            0..7 => self.send(chance),
            7..10 => self.declare_queue(chance),
            10..13 => self.bind(chance),
            13..16 => self.settle(chance),
            16..21 => self.use_queue(chance),
            21..23 => self.change_exchange(chance),
            _ => self.await_replies(),
        };
        attempt.within(self.vhost)
    }

    fn digest(&mut self, bytes: &[u8]) {
        let (mut out, mut has_ended) = (Vec::new(), false);
        let read = self.client.receive(bytes, &mut out, |event, out| {
            match event {
                AmqpEvent::Content(content) => {
                    if let Method::BasicDeliver { delivery_tag, .. }
                    | Method::BasicGetOk { delivery_tag, .. } = content.method
                    {
                        self.unsettled.push((content.channel.0, delivery_tag));
                    }
                    if let Some(user) = content.properties.user_id() {
                        self.wire.vouch(content.body, user);
                    }
                }
                AmqpEvent::Method { channel, method } => {
                    let is_closed = matches!(method, Method::ChannelClose { .. });
                    if is_closed {
                        encode::method(out, *channel, &Method::ChannelCloseOk);
                    }
                    if is_closed || matches!(method, Method::ChannelCloseOk) {
                        self.open_channels.remove(&channel.0);
                        self.unsettled.retain(|(number, _)| *number != channel.0);
                    }
                    let is_last = matches!(method, Method::BasicQosOk | Method::TxCommitOk);
                    if channel.0 == self.awaited.0 && (is_closed || is_last) {
                        self.awaited.1 = Some(!is_closed);
                    }
                    has_ended |= matches!(method, Method::ConnectionClose { .. });
                }
                AmqpEvent::Malformed(violation) => return Err(format!("{violation:?}")),
                _ => {}
            }
            Ok(())
        });
        read.expect("the server's frames are well-formed");
        self.wire.send(&out);
        if has_ended {
            self.wire.close();
        }
    }
}
