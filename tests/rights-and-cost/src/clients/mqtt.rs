//! MQTT 3.1.1 and 5. Users share client ids, so they resume, discard and take over each other's sessions.

pub mod speaker;

use mqtt::{
    MqttClient, MqttConnect, MqttNotice, MqttPacket, MqttProperties, MqttProperty, MqttPublish,
    MqttReason, MqttSubscriptionOptions, MqttVersion, MqttWill, Qos,
};

use super::{RandomClient, RecordedWire};
use crate::attempt::{Attempt, MAIN_VHOST, Named, Nature, RightTo, TOPICS};
use crate::chance::{Chance, DESTINATIONS, SECRET_TOPIC};
use crate::interface::Interface;
use crate::tested_server::{PASSWORD, TestedServer};

const ALL_QOS: [Qos; 3] = [Qos::AtMostOnce, Qos::AtLeastOnce, Qos::ExactlyOnce];
const WILDCARD_KEYS: [&str; 5] = ["#", "#", "*.public", "shop.*", "bank.#"];
/// Longer than any run.
pub const LASTING: MqttProperty<'static> = MqttProperty::SessionExpiry(86_400);

pub struct MqttActor {
    wire: RecordedWire,
    client: MqttClient,
    vhost: &'static str,
    answer: Option<bool>,
    is_resumed: bool,
    filters: Vec<String>,
    unsettled: Vec<(Qos, u16)>,
}

/// The topic or the filter for a key.
fn topic_of(key: &str) -> String {
    key.replace('.', "/").replace('*', "+")
}

impl MqttActor {
    pub fn open(
        server: &TestedServer,
        user: &str,
        vhost: &'static str,
        connect: MqttConnect<'_>,
    ) -> MqttActor {
        MqttActor::log_in(server, &format!("{vhost}:{user}"), vhost, connect)
    }

    /// `login` must lead to `vhost`.
    fn log_in(
        server: &TestedServer,
        login: &str,
        vhost: &'static str,
        connect: MqttConnect<'_>,
    ) -> MqttActor {
        let mut actor = MqttActor {
            wire: RecordedWire::connect(server.address(Interface::Mqtt)),
            client: MqttClient::connect(&MqttConnect {
                user: Some(login),
                password: Some(PASSWORD.as_bytes()),
                ..connect
            }),
            vhost,
            answer: None,
            is_resumed: false,
            filters: Vec::new(),
            unsettled: Vec::new(),
        };
        if !actor.ask() {
            actor.wire.close();
        }
        actor
    }

    pub fn open_randomly(
        server: &TestedServer,
        user: &str,
        id: &str,
        chance: &mut Chance,
    ) -> (MqttActor, Attempt) {
        // More patterns cover the queue of such an id.
        let (id, vhost) = (format!("shop-{id}"), chance.vhost());
        let version = chance.pick(&[MqttVersion::V311, MqttVersion::V5, MqttVersion::V5]);
        let (clean_start, is_lasting, mut buffer) = (chance.one_in(4), !chance.one_in(4), vec![]);
        let will = chance
            .one_in(3)
            .then(|| (key(vhost, chance), chance.body()));
        let topic = will.as_ref().map(|it| topic_of(&it.0)).unwrap_or_default();
        let connect = MqttConnect {
            clean_start,
            // After a restart, its will waits longer than any run, or for a message on its topic.
            keep_alive_s: u16::MAX,
            properties: MqttProperties::write(is_lasting.then_some(LASTING), &mut buffer),
            will: will.as_ref().map(|(_, body)| MqttWill {
                topic: &topic,
                payload: body.as_bytes(),
                qos: chance.pick(&ALL_QOS),
                retain: chance.one_in(3),
                properties: MqttProperties::EMPTY,
            }),
            ..MqttConnect::new(version, &id)
        };
        let prefix = chance.naming(vhost).map(|vhost| format!("{vhost}:"));
        let actor = MqttActor::log_in(server, &(prefix.unwrap_or_default() + user), vhost, connect);
        let kind = match will {
            _ if actor.is_resumed => "resume a session",
            Some(_) => "connect with a will",
            None => "connect",
        };
        let queue = format!("mqtt-subscription-{id}qos1");
        let details = (&id, version, clean_start, is_lasting, &will);
        let mut attempt = Attempt::new(kind, details, !actor.wire.is_closed)
            .within(vhost)
            .with([Nature::OpensSession(queue)])
            .with(clean_start.then_some(Nature::DiscardsSession));
        if let Some((key, body)) = will {
            let to = vec![Named::Topic(key)];
            attempt = attempt.sends(body, to).with([Nature::LeavesWill]);
            // A forbidden will is dropped, and its client is admitted. The judge sees if it arrives anywhere.
            attempt.needs.clear();
        }
        (actor, attempt)
    }

    fn flush(&mut self) {
        let bytes = std::mem::take(self.client.output());
        if !bytes.is_empty() {
            self.wire.send(&bytes);
        }
    }

    /// Sends the output, and waits for the answer to its last packet.
    fn ask(&mut self) -> bool {
        self.answer = None;
        self.flush();
        self.wait(|actor| actor.answer.is_some());
        self.answer == Some(true)
    }

    /// Whether the connection is still open after the packets so far.
    fn ping(&mut self) -> bool {
        self.client.send(&MqttPacket::PingReq);
        self.ask()
    }

    /// With QoS 0, a refusal may go unnoticed.
    pub fn publish(&mut self, topic: &str, body: &str, qos: Qos, retain: bool) -> bool {
        let plain = MqttPublish::new(topic, body.as_bytes());
        let sent = self.client.publish(MqttPublish {
            qos,
            retain,
            ..plain
        });
        sent.expect("no other message is in flight");
        match qos {
            Qos::AtMostOnce => self.ping(),
            Qos::AtLeastOnce | Qos::ExactlyOnce => self.ask(),
        }
    }

    pub fn subscribe(&mut self, filters: &[String], options: MqttSubscriptionOptions) -> bool {
        let filters = Vec::from_iter(filters.iter().map(|it| (it.as_str(), options)));
        self.client.subscribe(&filters, MqttProperties::EMPTY);
        self.ask()
    }

    pub fn await_delivery(&mut self) -> bool {
        self.wait(|actor| !actor.unsettled.is_empty())
    }

    /// Acknowledges all deliveries.
    pub fn settle(&mut self) -> bool {
        for (qos, id) in std::mem::take(&mut self.unsettled) {
            self.client.acknowledge(qos, id);
        }
        self.ping()
    }

    /// Waits until the server has closed the connection.
    pub fn leave(&mut self, reason: MqttReason) {
        let notice = MqttNotice::new(reason);
        self.client.send(&MqttPacket::Disconnect(notice));
        self.flush();
        self.wait(|_| false);
    }

    fn publish_randomly(&mut self, chance: &mut Chance) -> Attempt {
        let (key, body) = (key(self.vhost, chance), chance.body());
        let (qos, retain) = (chance.pick(&ALL_QOS), chance.one_in(3));
        let is_accepted = self.publish(&topic_of(&key), &body, qos, retain);
        let kind = if retain { "retain" } else { "publish" };
        let mut attempt = Attempt::new(kind, (&key, qos, &body), is_accepted)
            .within(self.vhost)
            .sends(body, vec![Named::Topic(key)]);
        if qos == Qos::AtMostOnce {
            attempt.needs.clear();
        }
        attempt
    }

    fn clear_retained(&mut self, chance: &mut Chance) -> Attempt {
        let key = key(self.vhost, chance);
        let is_accepted = self.publish(&topic_of(&key), "", Qos::AtLeastOnce, true);
        // The empty message is routed like any other. Its mark is only for the judge.
        Attempt::new("clear a retained message", &key, is_accepted)
            .within(self.vhost)
            .sends(chance.body(), vec![Named::Topic(key)])
    }

    fn subscribe_randomly(&mut self, chance: &mut Chance) -> Attempt {
        let (key, object) = if chance.one_in(2) {
            let key = chance.pick(&WILDCARD_KEYS);
            (key.to_owned(), Named::keyed(TOPICS, key))
        } else {
            let key = chance.pick(&DESTINATIONS);
            (key.to_owned(), Named::Topic(key.into()))
        };
        let (kind, prefix, nature) = match chance.one_in(3) {
            true => ("share a subscription", "$share/all/", None),
            false => ("subscribe", "", Some(Nature::Copies)),
        };
        let filters = [format!("{prefix}{}", topic_of(&key))];
        let options = MqttSubscriptionOptions::new(chance.pick(&ALL_QOS));
        let is_accepted = self.subscribe(&filters, options);
        let attempt = Attempt::new(kind, (&filters, options.qos), is_accepted);
        self.filters.extend(filters);
        attempt
            .within(self.vhost)
            .needs(RightTo::Read, [object])
            .with(nature)
    }

    fn unsubscribe(&mut self, chance: &mut Chance) -> Attempt {
        // A resumed session may have that one.
        let unknown = topic_of(chance.pick(&WILDCARD_KEYS));
        let filter = self.filters.pop().unwrap_or(unknown);
        self.client.unsubscribe(&[&filter]);
        Attempt::new("unsubscribe", &filter, self.ask()).within(self.vhost)
    }
}

fn key(vhost: &str, chance: &mut Chance) -> String {
    match chance.is_operator && vhost == MAIN_VHOST && chance.one_in(4) {
        true => SECRET_TOPIC.to_owned(),
        false => chance.pick(&DESTINATIONS).to_owned(),
    }
}

impl RandomClient for MqttActor {
    fn wire(&mut self) -> &mut RecordedWire {
        &mut self.wire
    }

    fn act(&mut self, chance: &mut Chance) -> Attempt {
        match chance.below(16) {
            0..6 => self.publish_randomly(chance),
            6..11 => self.subscribe_randomly(chance),
            11 => Attempt::new("acknowledge", (), self.settle()).within(self.vhost),
            12 => self.unsubscribe(chance),
            13 => self.clear_retained(chance),
            _ => {
                let reason = chance.pick(&[MqttReason::SUCCESS, MqttReason::DISCONNECT_WITH_WILL]);
                self.leave(reason);
                Attempt::new("leave", reason, true).within(self.vhost)
            }
        }
    }

    fn digest(&mut self, bytes: &[u8]) {
        self.client.receive(bytes);
        while let Some(packet) = self.client.poll().expect("the server's packets are valid") {
            match packet {
                MqttPacket::ConnAck(it) => {
                    self.is_resumed = it.session_present;
                    self.answer = Some(!it.reason.is_error());
                }
                MqttPacket::Publish(it) => self.unsettled.push((it.qos, it.id)),
                MqttPacket::PubRec(it) if it.reason.is_error() => self.answer = Some(false),
                MqttPacket::PubAck(it) | MqttPacket::PubComp(it) => {
                    self.answer = Some(!it.reason.is_error());
                }
                MqttPacket::SubAck(it) | MqttPacket::UnsubAck(it) => {
                    let mut reasons = it.reasons.iter();
                    self.answer = Some(reasons.all(|code| !MqttReason(*code).is_error()));
                }
                MqttPacket::PingResp => self.answer = Some(true),
                MqttPacket::Disconnect(_) => self.wire.close(),
                _ => {}
            }
        }
        self.flush();
    }
}
