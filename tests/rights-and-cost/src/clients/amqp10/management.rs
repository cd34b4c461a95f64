//! RabbitMQ's management over AMQP.

use amqp10::client::Amqp10Send;
use amqp10::{
    Attach, Map, Message, Properties, Role, SenderSettleMode, Source, Target, Value, descriptor,
    write_section,
};

use super::Amqp10Actor;
use super::addresses::escaped;
use crate::attempt::{Attempt, Named, Nature, RightTo};
use crate::chance::{Chance, DESTINATIONS, EXCHANGES};
use crate::clients::RandomClient;
use crate::tested_server::PASSWORD;

pub const ADDRESS: &str = "/management";

impl Amqp10Actor {
    /// Whether the status is a success. Each request has a pair of links.
    fn request(&mut self, method: &str, path: &str, body: Value<'_>) -> bool {
        let name = self.new_name();
        let [sender, receiver] = [Role::Sender, Role::Receiver].map(|role| {
            self.attach(&Attach {
                name: &name,
                role,
                snd_settle_mode: SenderSettleMode::Settled,
                source: Some(Source {
                    address: Some(ADDRESS),
                    ..Source::default()
                }),
                target: Some(
                    Target {
                        address: Some(ADDRESS),
                        ..Target::default()
                    }
                    .into(),
                ),
                properties: Map::of(&[(Value::Symbol("paired"), Value::Bool(true))]),
                ..Attach::default()
            })
        });
        let (Some(sender), Some(receiver)) = (sender, receiver) else {
            return false;
        };
        let mut payload = Vec::new();
        let properties = Properties {
            message_id: Value::Ulong(1),
            to: Some(path),
            subject: Some(method),
            reply_to: Some("$me"),
            ..Properties::default()
        };
        properties.encode(&mut payload);
        write_section(descriptor::AMQP_VALUE, body, &mut payload);
        self.write(|client, out| client.set_credit(receiver, 1, out));
        if self
            .transfer(
                sender,
                &payload,
                Amqp10Send {
                    settled: true,
                    txn_id: None,
                },
            )
            .is_some()
        {
            self.wait(|actor| actor.response.is_some() || !actor.links.contains(&receiver));
        }
        self.close_link(sender);
        self.close_link(receiver);
        self.response.take().is_some_and(|response| {
            let status = Message::scan(&response)
                .ok()
                .and_then(|it| it.properties.subject);
            status.is_some_and(|status| status.starts_with('2'))
        })
    }

    pub(super) fn request_with(
        &mut self,
        method: &str,
        path: &str,
        fields: &[(&str, Value<'_>)],
    ) -> bool {
        let entries = Vec::from_iter(
            fields
                .iter()
                .map(|(name, value)| (Value::String(name), *value)),
        );
        self.request(method, path, Value::Map(Map::of(&entries)))
    }

    pub(super) fn manage(&mut self, chance: &mut Chance) -> Attempt {
        match chance.below(13) {
            0..3 => self.declare_queue(chance),
            3..6 => self.use_queue(chance),
            6..8 => self.change_exchange(chance),
            8..12 => self.use_binding(chance),
            _ => {
                let is_accepted =
                    self.request("PUT", "/auth/tokens", Value::Binary(PASSWORD.as_bytes()));
                Attempt::new("renew the secret", (), is_accepted)
            }
        }
    }

    fn declare_queue(&mut self, chance: &mut Chance) -> Attempt {
        // Most names exist, with other options.
        let queue = match chance.one_in(2) {
            true => format!("shop.{}.public", chance.number()),
            false => chance.queue(self.vhost),
        };
        let target = chance.exchange();
        let dead_letters = [
            ("x-dead-letter-exchange", &*target),
            ("x-dead-letter-routing-key", chance.pick(&DESTINATIONS)),
        ];
        let dead_letters =
            dead_letters.map(|(name, value)| (Value::String(name), Value::String(value)));
        let (kind, field) = chance.pick(&[
            ("declare a queue", ("auto_delete", Value::Bool(false))),
            (
                "declare an exclusive queue",
                ("exclusive", Value::Bool(true)),
            ),
            (
                "declare a queue with dead letters",
                ("arguments", Value::Map(Map::of(&dead_letters))),
            ),
        ]);
        let path = format!("/queues/{}", escaped(&queue));
        let is_accepted = self.request_with("PUT", &path, &[("durable", Value::Bool(true)), field]);
        Attempt::new(kind, (&queue, &target), is_accepted)
            .needs(RightTo::Configure, [Named::Queue(queue)])
    }

    fn use_queue(&mut self, chance: &mut Chance) -> Attempt {
        let queue = chance.queue(self.vhost);
        let (kind, method, suffix, verb) = chance.pick(&[
            ("describe a queue", "GET", "", None),
            ("purge a queue", "DELETE", "/messages", Some(RightTo::Read)),
            ("delete a queue", "DELETE", "", Some(RightTo::Configure)),
        ]);
        let is_accepted = self.request(
            method,
            &format!("/queues/{}{suffix}", escaped(&queue)),
            Value::Null,
        );
        let attempt = Attempt::new(kind, &queue, is_accepted);
        match verb {
            Some(verb) => attempt.needs(verb, [Named::Queue(queue)]),
            None => attempt,
        }
    }

    fn change_exchange(&mut self, chance: &mut Chance) -> Attempt {
        let exchange = chance.exchange();
        let path = format!("/exchanges/{}", escaped(&exchange));
        let fields = [
            ("type", Value::String("fanout")),
            ("durable", Value::Bool(true)),
        ];
        let (kind, is_accepted) = match chance.one_in(2) {
            true => (
                "declare an exchange",
                self.request_with("PUT", &path, &fields),
            ),
            false => (
                "delete an exchange",
                self.request("DELETE", &path, Value::Null),
            ),
        };
        Attempt::new(kind, &exchange, is_accepted)
            .needs(RightTo::Configure, [Named::exchange(&exchange)])
    }

    fn use_binding(&mut self, chance: &mut Chance) -> Attempt {
        let (source, key) = (chance.exchange(), chance.binding_key());
        let (field, parameter, destination) = match chance.one_in(4) {
            true => (
                "destination_exchange",
                "dste",
                chance.pick(&EXCHANGES).to_owned(),
            ),
            false => ("destination_queue", "dstq", chance.known_queue()),
        };
        let parameters = [("src", &source), (parameter, &destination), ("key", &key)];
        let parameters = parameters.map(|(name, value)| format!("{name}={}", escaped(value)));
        let details = (&source, &destination, &key);
        let (kind, is_accepted) = match chance.below(4) {
            0 => {
                let is_accepted = self.request(
                    "GET",
                    &format!("/bindings?{}", parameters.join("&")),
                    Value::Null,
                );
                // It looks at all bindings of the exchange.
                return Attempt::new("list bindings", details, is_accepted).with([Nature::Surveys]);
            }
            1 => (
                "unbind",
                self.request(
                    "DELETE",
                    &format!("/bindings/{};args=", parameters.join(";")),
                    Value::Null,
                ),
            ),
            _ => {
                let fields = [
                    ("source", Value::String(&source)),
                    (field, Value::String(&destination)),
                    ("binding_key", Value::String(&key)),
                    ("arguments", Value::Map(Map::default())),
                ];
                ("bind", self.request_with("POST", "/bindings", &fields))
            }
        };
        Attempt::new(kind, details, is_accepted).needs(RightTo::Read, [Named::exchange(&source)])
    }
}
