//! Receivers, their outcomes, subscriptions and dynamic nodes.

use amqp10::client::Amqp10LinkId;
use amqp10::{
    Attach, DeliveryState, Described, Descriptor, ExpiryPolicy, List, Map, Modified, Outcome,
    Rejected, Role, SenderSettleMode, Source, Symbol, Symbols, Target, TerminusDurability,
    TransactionalState, Value, descriptor,
};

use super::{Amqp10Actor, LinkAddress};
use crate::attempt::{Attempt, MAIN_VHOST, Named, Nature, RightTo};
use crate::chance::{Chance, DESTINATIONS, SECRET_TOPIC, SUBSCRIPTION};

const CREDIT: u32 = 100;
/// The link of a shared subscription that needs no client id, as Qpid JMS names it.
const GLOBAL_SUBSCRIPTION: &str = "news|global";

fn receiver<'a>(name: &'a str, source: Option<Source<'a>>) -> Attach<'a> {
    Attach {
        name,
        role: Role::Receiver,
        snd_settle_mode: SenderSettleMode::Unsettled,
        source,
        target: Some(Target::default().into()),
        ..Attach::default()
    }
}

impl Amqp10Actor {
    pub fn receive(&mut self, from: &LinkAddress) -> bool {
        self.select(from, None)
    }

    pub fn select(&mut self, from: &LinkAddress, selector: Option<&str>) -> bool {
        let (code, selector) = (
            Descriptor::Code(descriptor::SELECTOR_FILTER),
            selector.map(Value::String),
        );
        let filter = selector.as_ref().map(|it| {
            (
                Value::Symbol("f"),
                Value::Described(Described::new(code, it)),
            )
        });
        let (name, source) = (
            self.new_name(),
            Source {
                address: Some(&from.text),
                filter: Map::of(filter.as_slice()),
                ..Source::default()
            },
        );
        self.attach_receiver(&receiver(&name, Some(source)))
            .is_some()
    }

    fn attach_receiver(&mut self, attach: &Attach<'_>) -> Option<Amqp10LinkId> {
        let link = self.attach(attach)?;
        self.receivers.push(link);
        self.write(|client, out| client.set_credit(link, CREDIT, out));
        Some(link)
    }

    pub(super) fn receive_randomly(&mut self, chance: &mut Chance) -> Attempt {
        let kinds = [
            "receive",
            "receive settled",
            "receive with a filter",
            "drain",
            "browse",
            "subscribe durably",
            "share a subscription",
            "ask for advisories",
        ];
        let (kind, mut name) = (kinds[chance.below(10).saturating_sub(2)], self.new_name());
        let from = match kind {
            "subscribe durably" | "share a subscription" => {
                let is_secret = chance.is_operator && self.vhost == MAIN_VHOST && chance.one_in(2);
                let topic = if is_secret {
                    SECRET_TOPIC
                } else {
                    chance.pick(&DESTINATIONS)
                };
                LinkAddress::of(&[Named::Topic(topic.into())])
            }
            "ask for advisories" => LinkAddress {
                objects: Vec::new(),
                ..LinkAddress::of(&[chance.advisory()])
            },
            _ if chance.one_in(2) => LinkAddress::of_activemq(RightTo::Read, self.vhost, chance),
            _ => LinkAddress::of_rabbitmq(RightTo::Read, self.vhost, chance),
        };
        let mut source = Source {
            address: Some(&from.text),
            capabilities: Symbols::of(from.capabilities),
            ..Source::default()
        };
        let (code, condition) = chance.pick(&[
            (
                descriptor::SELECTOR_FILTER,
                Value::String("missing IS NULL"),
            ),
            (descriptor::SQL_FILTER, Value::String("p.group_id IS NULL")),
            (
                descriptor::APPLICATION_PROPERTIES_FILTER,
                Value::Map(Map::of(&[(Value::String("a"), Value::Null)])),
            ),
            (descriptor::NO_LOCAL_FILTER, Value::List(List::of(&[]))),
        ]);
        let filter = [(
            Value::Symbol("f"),
            Value::Described(Described::new(Descriptor::Code(code), &condition)),
        )];
        let durable = Source {
            durable: TerminusDurability::UnsettledState,
            expiry_policy: ExpiryPolicy::Never,
            ..source
        };
        match kind {
            "receive with a filter" => source.filter = Map::of(&filter),
            "browse" => source.distribution_mode = Some(Symbol("copy")),
            "subscribe durably" => (name, source) = (SUBSCRIPTION.into(), durable),
            "share a subscription" => {
                let (shared, terminus) = chance.pick(&[
                    (GLOBAL_SUBSCRIPTION, durable),
                    ("news|global-volatile1", source),
                ]);
                name = shared.into();
                source = Source {
                    capabilities: Symbols::of(&["topic", "shared", "global"]),
                    ..terminus
                };
            }
            _ => {}
        }
        let mut attach = receiver(&name, Some(source));
        if kind == "receive settled" {
            attach.snd_settle_mode = SenderSettleMode::Settled;
        }
        let link = self.attach_receiver(&attach);
        if let Some(link) = link.filter(|_| kind == "drain") {
            self.write(|client, out| client.drain(link, CREDIT, out));
        }
        // A source on an exchange gets a queue that the server names.
        let has_own_queue = matches!(from.objects[..], [Named::Exchange(..)]);
        Attempt::new(kind, (&name, &from), link.is_some())
            .needs(RightTo::Read, from.objects.clone())
            .with([Nature::Subscribes])
            .with(has_own_queue.then_some(Nature::MakesTemporary))
            .with((kind == "ask for advisories").then_some(Nature::Surveys))
    }

    pub(super) fn settle(&mut self, chance: &mut Chance) -> Attempt {
        let Some((link, id)) = self.unsettled.pop() else {
            return self.receive_randomly(chance);
        };
        // They must not decide where a dead letter goes.
        let copies = [Value::String(chance.pick(&DESTINATIONS))];
        let annotations = [(Value::Symbol("x-cc"), Value::List(List::of(&copies)))];
        let modified = Modified {
            delivery_failed: chance.one_in(2),
            undeliverable_here: chance.one_in(2),
            message_annotations: Map::of(&annotations),
        };
        let (kind, outcome) = chance.pick(&[
            ("accept", Outcome::Accepted),
            ("accept and commit", Outcome::Accepted),
            ("release", Outcome::Released),
            ("reject", Outcome::Rejected(Rejected::default())),
            ("modify", Outcome::Modified(modified)),
        ]);
        let from = self.attached[&link].clone();
        let settle = |actor: &mut Amqp10Actor, state: DeliveryState<'_>| {
            actor.write(|client, out| client.settle(link.session, id, id, state, out));
            actor.probe() && actor.links.contains(&link)
        };
        let is_accepted = match kind {
            "accept and commit" => self.transact(|actor, txn_id| {
                settle(
                    actor,
                    DeliveryState::Transactional(TransactionalState {
                        txn_id,
                        outcome: Some(outcome),
                    }),
                )
            }),
            _ => settle(self, outcome.into()),
        };
        Attempt::new(kind, from, is_accepted)
    }

    pub(super) fn end_receiver(&mut self, chance: &mut Chance) -> Attempt {
        let Some(link) = self.receivers.pop() else {
            return self.receive_randomly(chance);
        };
        let from = self.attached[&link].clone();
        let kind = chance.pick(&[
            "close a link",
            "close a link",
            "detach a link",
            "detach a link",
            "end a session",
        ]);
        let written = self.write(|client, out| match kind {
            "close a link" => client.close_link(link, out),
            "detach a link" => client.detach(link, out),
            _ => client.end(link.session, out),
        });
        Attempt::new(kind, from, written.is_some() && self.await_end(link))
    }

    /// The server answers a link without a source with that of the subscription.
    pub(super) fn unsubscribe(&mut self, chance: &mut Chance) -> Attempt {
        let (name, capabilities): (_, &[_]) = match chance.one_in(2) {
            true => (SUBSCRIPTION, &[]),
            false => (GLOBAL_SUBSCRIPTION, &["shared", "global"]),
        };
        let attach = Attach {
            desired_capabilities: Symbols::of(capabilities),
            ..receiver(name, None)
        };
        let is_accepted = self
            .attach_receiver(&attach)
            .is_some_and(|link| self.close_link(link));
        Attempt::new("remove a subscription", name, is_accepted)
    }

    pub(super) fn make_dynamic_node(&mut self, chance: &mut Chance) -> Attempt {
        let (kind, capability) = chance.pick(&[
            ("receive from a dynamic node", "temporary-queue"),
            ("receive direct replies", "rabbitmq:volatile-queue"),
            ("make a temporary queue", "temporary-queue"),
            ("make a temporary topic", "temporary-topic"),
        ]);
        let (name, capability) = (self.new_name(), [capability]);
        let capabilities = Symbols::of(&capability);
        // The server chooses the name, whatever the client asks for.
        let address = chance.one_in(4).then(|| chance.pick(&DESTINATIONS));
        let is_source = kind.starts_with("receive");
        let link = if is_source {
            let expiry_policy = ExpiryPolicy::LinkDetach;
            let source = Source {
                address,
                dynamic: true,
                expiry_policy,
                capabilities,
                ..Source::default()
            };
            let snd_settle_mode = SenderSettleMode::Settled;
            self.attach_receiver(&Attach {
                snd_settle_mode,
                ..receiver(&name, Some(source))
            })
        } else {
            self.attach_sender(
                Target {
                    address,
                    dynamic: true,
                    capabilities,
                    ..Target::default()
                }
                .into(),
            )
        };
        let given = link
            .map(|link| self.attached[&link].clone())
            .unwrap_or_default();
        let made = match given.split_once("://") {
            Some(("temp-queue", name)) => Some(Named::TemporaryQueue(name.into())),
            Some(("temp-topic", name)) => Some(Named::TemporaryTopic(name.into())),
            _ => None,
        };
        chance.ids.temporaries.extend(made.clone());
        let is_accepted = link.is_some()
            && (is_source || made.is_some_and(|it| self.receive(&LinkAddress::of(&[it]))));
        Attempt::new(kind, given, is_accepted).with([Nature::MakesTemporary])
    }
}
