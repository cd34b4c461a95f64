//! AMQP 1.0 in the conversations of [`crate::ways`]: as a JMS client with a client id, or as a client of RabbitMQ with
//! an exclusive queue.

use amqp10::client::Amqp10Send;
use amqp10::{DeliveryState, Outcome, Value};

use super::{Amqp10Actor, AttemptedSections, LinkAddress};
use crate::attempt::{MAIN_VHOST, Named};
use crate::clients::RandomClient;
use crate::tested_server::TestedServer;
use crate::ways::{Claim, Identity, Speaker};

pub fn open(server: &TestedServer, me: &Identity) -> Amqp10Actor {
    let capabilities: &[&str] = match me.claim {
        Claim::ClientId => &["sole-connection-for-container"],
        _ => &[],
    };
    Amqp10Actor::open_naming(
        server,
        me.user,
        (MAIN_VHOST, Some(MAIN_VHOST)),
        &me.name,
        capabilities,
    )
}

impl Speaker for Amqp10Actor {
    fn begin(&mut self, me: &Identity) -> bool {
        let mut address = LinkAddress::of(&[Named::Queue(me.name.clone())]);
        if me.claim == Claim::ExclusiveQueue {
            address.text = format!("/queues/{}", me.name);
            let (own, yes) = (format!("{}.own", address.text), Value::Bool(true));
            if !self.request_with("PUT", &own, &[("exclusive", yes)])
                || !self.request_with("PUT", &address.text, &[("durable", yes)])
            {
                return false;
            }
        }
        let Some(link) = self.attach_to(&address) else {
            return false;
        };
        self.kept_sender = Some((link, address.clone()));
        self.wait(|actor| actor.client.can_send(link)) && self.receive(&address)
    }

    fn post(&mut self, me: &Identity, body: &str) {
        let (link, _) = *self.kept_sender.as_ref().expect("it has begun");
        let message = AttemptedSections {
            body,
            ..AttemptedSections::default()
        };
        let how = Amqp10Send {
            settled: me.connections.is_multiple_of(2),
            txn_id: None,
        };
        let sent = self.write(|client, out| client.send(link, &[&message.encode()], how, out));
        sent.expect("a burst fits the link's credit");
    }

    fn deliveries(&self) -> usize {
        self.unsettled.len()
    }

    fn acknowledge(&mut self, _me: &Identity) {
        let accepted = DeliveryState::Outcome(Outcome::Accepted);
        for (link, id) in std::mem::take(&mut self.unsettled) {
            self.write(|client, out| client.settle(link.session, id, id, accepted, out));
        }
    }

    /// Ends the session, or only its links.
    fn end_channel(&mut self) {
        let session = self.session.expect("it has begun");
        if self.wire.sent.len().is_multiple_of(2) {
            self.write(|client, out| client.end(session, out));
            return;
        }
        for link in self.links.clone() {
            self.write(|client, out| client.close_link(link, out));
        }
    }

    fn has_ended_channel(&mut self) -> bool {
        self.wait(|actor| actor.links.is_empty())
    }

    fn take_leave(&mut self) {
        let mut out = Vec::new();
        self.client.close(&mut out);
        self.wire.send(&out);
    }
}
