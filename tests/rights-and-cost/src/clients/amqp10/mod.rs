//! AMQP 1.0. One connection uses both dialects, and management.

mod addresses;
mod management;
mod receiving;
mod sending;
pub mod speaker;

use std::collections::{BTreeMap, BTreeSet};

use amqp10::client::{
    Amqp10Client, Amqp10ClientError, Amqp10ClientEvent, Amqp10ClientOptions, Amqp10Credentials,
    Amqp10LinkId, Amqp10Send, Amqp10SessionId,
};
use amqp10::{Attach, Message, Outcome, Role, TargetOrCoordinator};

use super::{RandomClient, RecordedWire};
use crate::attempt::Attempt;
use crate::chance::Chance;
use crate::interface::Interface;
use crate::tested_server::{PASSWORD, TestedServer};
pub use addresses::LinkAddress;
pub use sending::AttemptedSections;

pub struct Amqp10Actor {
    wire: RecordedWire,
    client: Amqp10Client,
    user: String,
    vhost: &'static str,
    /// An error ends it.
    session: Option<Amqp10SessionId>,
    last_number: u32,
    /// The links that the server has answered, with the address of its terminus.
    attached: BTreeMap<Amqp10LinkId, String>,
    /// The links whose end the server has not sent.
    links: BTreeSet<Amqp10LinkId>,
    /// The outcome of the last message: `Some` with the id of a declared transaction, or `None` if it is rejected.
    outcome: Option<Option<Vec<u8>>>,
    /// The session whose end is awaited.
    probe: Option<Amqp10SessionId>,
    /// The last answer of management.
    response: Option<Vec<u8>>,
    /// A sender that was attached with earlier rights.
    kept_sender: Option<(Amqp10LinkId, LinkAddress)>,
    receivers: Vec<Amqp10LinkId>,
    unsettled: Vec<(Amqp10LinkId, u32)>,
}

impl Amqp10Actor {
    pub fn open(server: &TestedServer, user: &str, vhost: &'static str, id: &str) -> Amqp10Actor {
        Amqp10Actor::open_naming(server, user, (vhost, Some(vhost)), id, &[])
    }

    /// Without a name, the server must choose `vhost`.
    pub fn open_naming(
        server: &TestedServer,
        user: &str,
        (vhost, named): (&'static str, Option<&str>),
        id: &str,
        capabilities: &[&str],
    ) -> Amqp10Actor {
        let options = Amqp10ClientOptions {
            credentials: Amqp10Credentials::Plain {
                user: user.into(),
                password: PASSWORD.into(),
            },
            container_id: id.into(),
            desired_capabilities: capabilities.iter().copied().map(String::from).collect(),
            hostname: named.map(|vhost| format!("vhost:{vhost}")),
            ..Amqp10ClientOptions::default()
        };
        let mut out = Vec::new();
        let mut actor = Amqp10Actor {
            wire: RecordedWire::connect(server.address(Interface::Amqp10)),
            client: Amqp10Client::connect(options, &mut out),
            user: user.into(),
            vhost,
            session: None,
            last_number: 0,
            attached: BTreeMap::new(),
            links: BTreeSet::new(),
            outcome: None,
            probe: None,
            response: None,
            kept_sender: None,
            receivers: Vec::new(),
            unsettled: Vec::new(),
        };
        actor.wire.send(&out);
        // A refusal follows the server's open.
        if actor.wait(|actor| actor.client.is_open()) {
            actor.probe();
        }
        actor
    }

    /// Sends the frames of a call. `None` if the client refuses it, as it does when its link has ended.
    fn write<T>(
        &mut self,
        call: impl FnOnce(&mut Amqp10Client, &mut Vec<u8>) -> Result<T, Amqp10ClientError>,
    ) -> Option<T> {
        let mut out = Vec::new();
        let result = call(&mut self.client, &mut out);
        self.wire.send(&out);
        result.ok()
    }

    /// Waits until the server has handled all frames so far. `false`: the connection has ended.
    pub fn probe(&mut self) -> bool {
        self.probe = self.write(|client, out| {
            let session = client.begin(out)?;
            client.end(session, out).map(|()| session)
        });
        self.probe.is_some() && self.wait(|actor| actor.probe.is_none())
    }

    fn new_name(&mut self) -> String {
        self.last_number += 1;
        format!("link-{}", self.last_number)
    }

    /// `None` if the link is refused.
    fn attach(&mut self, attach: &Attach<'_>) -> Option<Amqp10LinkId> {
        self.session = self.session.or_else(|| self.write(Amqp10Client::begin));
        let session = self.session?;
        let link = self.write(|client, out| client.attach(session, attach, out))?;
        self.links.insert(link);
        self.wait(|actor| actor.attached.contains_key(&link) || !actor.links.contains(&link));
        self.attached.contains_key(&link).then_some(link)
    }

    /// With `closed`, which ends a durable subscription. `false` if the link had ended.
    fn close_link(&mut self, link: Amqp10LinkId) -> bool {
        self.write(|client, out| client.close_link(link, out))
            .is_some()
            && self.await_end(link)
    }

    fn await_end(&mut self, link: Amqp10LinkId) -> bool {
        self.wait(|actor| !actor.links.contains(&link))
    }

    /// Waits for credit, sends, and waits for the outcome.
    pub fn transfer(
        &mut self,
        link: Amqp10LinkId,
        payload: &[u8],
        how: Amqp10Send<'_>,
    ) -> Option<Vec<u8>> {
        self.wait(|actor| actor.client.can_send(link) || !actor.links.contains(&link));
        self.outcome = None;
        self.write(|client, out| client.send(link, &[payload], how, out))?;
        if how.settled {
            // A refusal ends the link.
            return (self.probe() && self.links.contains(&link)).then(Vec::new);
        }
        self.wait(|actor| actor.outcome.is_some() || !actor.links.contains(&link));
        self.outcome.take()?
    }

    fn forget_links(&mut self, has_ended: impl Fn(&Amqp10LinkId) -> bool) {
        self.links.retain(|link| !has_ended(link));
        self.attached.retain(|link, _| !has_ended(link));
        self.receivers.retain(|link| !has_ended(link));
        self.unsettled.retain(|(link, _)| !has_ended(link));
        self.kept_sender.take_if(|(link, _)| has_ended(link));
    }

    fn on_event(&mut self, event: Amqp10ClientEvent<'_>) {
        match event {
            Amqp10ClientEvent::Attached { link, attach } => {
                let address = match (attach.role, attach.target) {
                    (Role::Receiver, Some(TargetOrCoordinator::Target(target))) => target.address,
                    _ => attach.source.and_then(|source| source.address),
                };
                self.attached
                    .insert(link, address.unwrap_or_default().into());
            }
            Amqp10ClientEvent::Delivery {
                link,
                delivery_id,
                settled,
                payload,
                ..
            } => {
                let message =
                    Message::scan(payload).expect("the server's messages are well-formed");
                if let Some(user) = message.properties.user_id {
                    self.wire.vouch(message.body.encoded, user);
                }
                if self
                    .attached
                    .get(&link)
                    .is_some_and(|address| address == management::ADDRESS)
                {
                    self.response = Some(payload.to_vec());
                }
                self.unsettled
                    .extend((!settled).then_some((link, delivery_id)));
            }
            Amqp10ClientEvent::Settled { state, .. } => {
                self.outcome = Some(match state.and_then(|state| state.outcome()) {
                    Some(Outcome::Declared(declared)) => Some(declared.txn_id.to_vec()),
                    // A message without a route is released.
                    Some(Outcome::Accepted | Outcome::Released) => Some(Vec::new()),
                    Some(Outcome::Rejected(_) | Outcome::Modified(_)) | None => None,
                });
            }
            Amqp10ClientEvent::Detached { link, .. } => self.forget_links(|it| *it == link),
            Amqp10ClientEvent::Ended { session, .. } => {
                self.forget_links(|link| link.session == session);
                self.session.take_if(|it| *it == session);
                self.probe.take_if(|it| *it == session);
            }
            Amqp10ClientEvent::Closed { .. } => self.wire.close(),
            _ => {}
        }
    }
}

impl RandomClient for Amqp10Actor {
    fn wire(&mut self) -> &mut RecordedWire {
        &mut self.wire
    }

    fn act(&mut self, chance: &mut Chance) -> Attempt {
        let attempt = match chance.below(32) {
            0..10 => self.send_randomly(chance),
            10..17 => self.receive_randomly(chance),
            17..20 => self.settle(chance),
            20..22 => self.end_receiver(chance),
            22 => self.unsubscribe(chance),
            23..25 => self.make_dynamic_node(chance),
            _ => self.manage(chance),
        };
        attempt.within(self.vhost)
    }

    fn digest(&mut self, bytes: &[u8]) {
        let unused = Amqp10Client::connect(Amqp10ClientOptions::default(), &mut Vec::new());
        let (mut client, mut out) = (std::mem::replace(&mut self.client, unused), Vec::new());
        let read = client.receive(bytes, &mut out, |_, event, _| {
            self.on_event(event);
            Ok::<_, Amqp10ClientError>(())
        });
        self.client = client;
        read.expect("the server's frames are well-formed");
        self.wire.send(&out);
    }
}
