//! Messages and transactions.

use amqp10::client::{Amqp10LinkId, Amqp10Send};
use amqp10::{
    Attach, Coordinator, CoordinatorRequest, Declare, Discharge, Header, List, Map, Properties,
    Role, Source, Symbols, Target, TargetOrCoordinator, Value, descriptor, write_section,
};

use super::{Amqp10Actor, LinkAddress};
use crate::attempt::{Attempt, Named, Nature, RightTo};
use crate::chance::{ABSENT_USER, Chance, DESTINATIONS};
use crate::clients::openwire::LONG_DELAY;

/// The parts of a durable message.
#[derive(Clone, Copy, Default)]
pub struct AttemptedSections<'a> {
    pub annotation: Option<(&'a str, Value<'a>)>,
    pub properties: Properties<'a>,
    pub application_property: Option<(&'a str, Value<'a>)>,
    pub body: &'a str,
}

impl AttemptedSections<'_> {
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        Header {
            durable: true,
            ..Header::default()
        }
        .encode(&mut out);
        if let Some((name, value)) = self.annotation {
            let entries = [(Value::Symbol(name), value)];
            write_section(
                descriptor::MESSAGE_ANNOTATIONS,
                Value::Map(Map::of(&entries)),
                &mut out,
            );
        }
        self.properties.encode(&mut out);
        if let Some((name, value)) = self.application_property {
            let entries = [(Value::String(name), value)];
            write_section(
                descriptor::APPLICATION_PROPERTIES,
                Value::Map(Map::of(&entries)),
                &mut out,
            );
        }
        write_section(
            descriptor::DATA,
            Value::Binary(self.body.as_bytes()),
            &mut out,
        );
        out
    }
}

impl Amqp10Actor {
    pub(super) fn attach_sender(
        &mut self,
        target: TargetOrCoordinator<'_>,
    ) -> Option<Amqp10LinkId> {
        let name = &self.new_name();
        self.attach(&Attach {
            name,
            role: Role::Sender,
            source: Some(Source::default()),
            target: Some(target),
            ..Attach::default()
        })
    }

    /// The link has no address if the text is empty.
    pub fn attach_to(&mut self, to: &LinkAddress) -> Option<Amqp10LinkId> {
        let target = Target {
            address: Some(&*to.text).filter(|text| !text.is_empty()),
            capabilities: Symbols::of(to.capabilities),
            ..Target::default()
        };
        self.attach_sender(target.into())
    }

    /// Sends on a link of its own.
    pub fn send(
        &mut self,
        to: &LinkAddress,
        message: &AttemptedSections<'_>,
        how: Amqp10Send<'_>,
    ) -> bool {
        self.attach_to(to).is_some_and(|link| {
            let is_sent = self.transfer(link, &message.encode(), how).is_some();
            self.close_link(link);
            is_sent
        })
    }

    /// Does the work in a transaction, and commits that even if the work is refused.
    pub fn transact(&mut self, work: impl FnOnce(&mut Amqp10Actor, &[u8]) -> bool) -> bool {
        let Some(link) =
            self.attach_sender(TargetOrCoordinator::Coordinator(Coordinator::default()))
        else {
            return false;
        };
        let is_committed = self
            .coordinate(link, CoordinatorRequest::Declare(Declare::default()))
            .is_some_and(|id| {
                let is_done = work(self, &id);
                let commit = CoordinatorRequest::Discharge(Discharge {
                    txn_id: &id,
                    fail: Some(false),
                });
                self.coordinate(link, commit).is_some() && is_done
            });
        self.close_link(link);
        is_committed
    }

    /// Declares a transaction that stays open, and returns its id.
    pub fn begin(&mut self) -> Option<Vec<u8>> {
        let link = self.attach_sender(TargetOrCoordinator::Coordinator(Coordinator::default()))?;
        self.coordinate(link, CoordinatorRequest::Declare(Declare::default()))
    }

    fn coordinate(
        &mut self,
        link: Amqp10LinkId,
        request: CoordinatorRequest<'_>,
    ) -> Option<Vec<u8>> {
        let mut payload = Vec::new();
        request.encode(&mut payload);
        self.transfer(link, &payload, Amqp10Send::default())
    }

    pub(super) fn send_randomly(&mut self, chance: &mut Chance) -> Attempt {
        let kinds = [
            "send",
            "send without a target",
            "send on an earlier link",
            "send settled",
            "send and commit",
            "send with copies",
            "send with a short delay",
            "schedule",
            "send to retain",
        ];
        let kind = kinds[chance.below(12).saturating_sub(3)];
        let is_jms = match kind {
            "send with a short delay" | "schedule" | "send to retain" => true,
            _ => chance.one_in(if kind == "send with copies" { 5 } else { 2 }),
        };
        let mut address = match is_jms {
            true => LinkAddress::of_activemq(RightTo::Write, self.vhost, chance),
            false => LinkAddress::of_rabbitmq(RightTo::Write, self.vhost, chance),
        };
        if kind == "send on an earlier link" {
            if self.kept_sender.is_none() || chance.one_in(3) {
                self.kept_sender = self.attach_to(&address).map(|link| (link, address.clone()));
            }
            address = self
                .kept_sender
                .as_ref()
                .map_or(address, |kept| kept.1.clone());
        }
        if kind == "send without a target" && !address.capabilities.is_empty() {
            address = LinkAddress::of(&address.objects);
        }

        let (body, user, copy) = (chance.body(), self.user.clone(), chance.pick(&DESTINATIONS));
        let (mut to, copies) = (address.objects.clone(), [Value::String(copy)]);
        let mut message = AttemptedSections {
            body: &body,
            ..AttemptedSections::default()
        };
        message.properties.subject = address.subject.as_deref();
        match chance.below(8) {
            0 | 1 => {
                message.properties.user_id = chance.has_own_user_ids.then_some(user.as_bytes())
            }
            2 => message.properties.user_id = Some(ABSENT_USER.as_bytes()),
            3 => message.application_property = Some(("JMSXUserID", Value::String(ABSENT_USER))),
            // On a link with an address, it must not count.
            4 => message.properties.to = Some("queue://bank.private"),
            _ => {}
        }
        match kind {
            "send with copies" => {
                message.annotation = Some(("x-cc", Value::List(List::of(&copies))));
                if let [Named::Exchange(exchange, _)] = &address.objects[..] {
                    to.push(Named::keyed(exchange, copy));
                }
            }
            "send with a short delay" => {
                message.annotation = Some(("x-opt-delivery-delay", Value::Long(1)))
            }
            "schedule" => {
                message.application_property = Some((LONG_DELAY.0, Value::String(LONG_DELAY.1)))
            }
            "send to retain" => {
                message.application_property = Some(("ActiveMQ.Retain", Value::Bool(true)))
            }
            "send without a target" => message.properties.to = Some(&address.text),
            _ => {}
        }
        let how = Amqp10Send {
            settled: kind == "send settled",
            txn_id: None,
        };
        let is_accepted = match kind {
            "send without a target" => self.send(&LinkAddress::default(), &message, how),
            "send on an earlier link" => {
                let link = self.kept_sender.as_ref().map(|kept| kept.0);
                link.and_then(|link| self.transfer(link, &message.encode(), how))
                    .is_some()
            }
            "send and commit" => self.transact(|actor, id| {
                actor.send(
                    &address,
                    &message,
                    Amqp10Send {
                        txn_id: Some(id),
                        ..how
                    },
                )
            }),
            _ => self.send(&address, &message, how),
        };
        Attempt::new(kind, (&address, &body), is_accepted)
            .sends(body, to)
            .with((kind == "send with a short delay").then_some(Nature::Delays))
    }
}
