//! Messages that are set aside while a login backend fails to decide their topics.
//!
//! MQTT orders messages only within a topic. So pings, acknowledgements and the messages of decided topics pass them,
//! and the client is not taken for dead. Answers keep the order of their packets. While the backend answers, nothing is
//! set aside.
//!
//! Caveats: the messages end with their connection. None of them is acknowledged by then, and the log counts them.

use std::collections::{BTreeMap, VecDeque};
use std::rc::Rc;

use broker::limits_met::Limit;
use broker::work::cost;
use gateway::client_memory::ENTRY_BYTES;
use gateway::clock::SteadyTime;
use mqtt::{MqttPacket, MqttProperties, MqttPublish, MqttReason, Qos};

use crate::connection::MqttConnection;
use crate::fault::MqttFault;
use crate::limits::DEFERRED_BYTES_MAX;
use crate::router::RoutingOutcome;
use crate::shared::MqttScope;

const DEFERRED: Limit = Limit::fixed("bytes of MQTT messages that wait for a login backend");

/// The messages of one connection, in the order of their arrival. There is at least one.
#[derive(Default)]
pub(crate) struct DeferredMessages {
    messages: VecDeque<DeferredMessage>,
    /// The number of messages of each topic.
    topics: BTreeMap<Rc<str>, usize>,
    pub bytes: usize,
    /// The connection is not read until all are published.
    pub holds_input: bool,
    /// When the publishing continues that the end of a turn has interrupted.
    pub due: Option<SteadyTime>,
}

struct DeferredMessage {
    topic: Rc<str>,
    payload: Box<[u8]>,
    properties: Box<[u8]>,
    qos: Qos,
    retain: bool,
    id: u16,
    /// The number of its answer.
    number: u64,
}

/// What becomes of a packet of a user whose rights are asked.
pub(crate) enum PacketVerdict {
    Take,
    /// It stays unread.
    Wait,
    Deferred,
}

impl DeferredMessage {
    fn publish(&self) -> MqttPublish<'_> {
        MqttPublish {
            qos: self.qos,
            retain: self.retain,
            id: self.id,
            properties: MqttProperties::trusted(&self.properties),
            ..MqttPublish::new(&self.topic, &self.payload)
        }
    }

    fn bytes(&self) -> usize {
        let content = self.topic.len() + self.payload.len() + self.properties.len();
        size_of::<DeferredMessage>() + 2 * ENTRY_BYTES + content
    }
}

impl DeferredMessages {
    fn push(&mut self, message: DeferredMessage) {
        self.bytes += message.bytes();
        *self.topics.entry(Rc::clone(&message.topic)).or_default() += 1;
        self.messages.push_back(message);
    }

    fn remove_first(&mut self) {
        let Some(message) = self.messages.pop_front() else {
            return;
        };
        self.bytes -= message.bytes();
        match self.topics.get_mut(&message.topic) {
            Some(count) if *count > 1 => *count -= 1,
            Some(_) | None => _ = self.topics.remove(&message.topic),
        }
    }

    /// Whether a packet would end the messages, or release one before it is stored.
    fn must_precede(&self, packet: &MqttPacket<'_>, scope: &MqttScope<'_, '_>) -> bool {
        if let MqttPacket::PubRel(ack) = packet {
            let steps = self.messages.len() as u64;
            scope.cx.topology.work().charge(steps);
            return self.messages.iter().any(|it| it.id == ack.id);
        }
        matches!(packet, MqttPacket::Disconnect(_))
    }
}

impl MqttConnection {
    #[inline(never)]
    pub fn decide_packet(
        &mut self,
        packet: &MqttPacket<'_>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<PacketVerdict, MqttFault> {
        if let Some(deferred) = &mut self.deferred
            && deferred.must_precede(packet, scope)
        {
            deferred.holds_input = true;
            // The client closes its socket now, which must not publish the will.
            if matches!(packet, MqttPacket::Disconnect(it) if it.reason == MqttReason::SUCCESS) {
                self.discard_will(scope);
            }
            return Ok(PacketVerdict::Wait);
        }
        let follows_deferred = matches!(packet, MqttPacket::Publish(it) if self.is_deferred(it));
        if !follows_deferred && !self.packet_must_wait(packet, scope) {
            return Ok(PacketVerdict::Take);
        }
        if let MqttPacket::Publish(publish) = packet
            && (follows_deferred || self.rights.stop_waiting_if_failing(scope.cx))
        {
            let is_first = self.deferred.is_none();
            self.take_publish(publish, MqttConnection::defer, scope)?;
            if is_first {
                self.publish_deferred(scope)?;
            }
            return Ok(PacketVerdict::Deferred);
        }
        self.awaits_rights = true;
        Ok(PacketVerdict::Wait)
    }

    /// Whether the topic of a message has deferred ones.
    fn is_deferred(&self, publish: &MqttPublish<'_>) -> bool {
        self.deferred.as_ref().is_some_and(|deferred| {
            let topic = self.incoming.topic_of(publish);
            topic.is_some_and(|topic| deferred.topics.contains_key(topic))
        })
    }

    /// Takes the place of storing. The answer to the message waits as if the broker had it.
    fn defer(
        &mut self,
        publish: &MqttPublish<'_>,
        number: u64,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<RoutingOutcome, MqttFault> {
        let message = DeferredMessage {
            topic: publish.topic.into(),
            payload: publish.payload.into(),
            properties: publish.properties.bytes().into(),
            qos: publish.qos,
            retain: publish.retain,
            id: publish.id,
            number,
        };
        let deferred = self.deferred.get_or_insert_default();
        deferred.holds_input |= (scope.cx.admit_memory(self.session, message.bytes())).is_err();
        deferred.push(message);
        if deferred.bytes >= DEFERRED_BYTES_MAX {
            deferred.holds_input = true;
            scope.cx.topology.limit_met(self.session, DEFERRED);
        }
        Ok(RoutingOutcome {
            has_route: true,
            is_submitted: true,
        })
    }

    /// Publishes or refuses the messages up to the first whose topic is still undecided.
    pub fn publish_deferred(&mut self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        let Some(mut deferred) = self.deferred.take() else {
            return Ok(());
        };
        let result = self.publish_decided(&mut deferred, scope);
        self.deferred = (!deferred.messages.is_empty()).then_some(deferred);
        self.set_timer(scope);
        result
    }

    fn publish_decided(
        &mut self,
        deferred: &mut DeferredMessages,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        deferred.due = None;
        while let Some(message) = deferred.messages.front() {
            if self.deferred_must_wait(&message.topic, scope) {
                return Ok(());
            }
            if scope.shell.alarms(scope.cx).any() {
                self.awaits_alarm = true;
                return Ok(());
            }
            let publish = message.publish();
            if !scope.shared.wills.may_precede() || self.publish_earlier_wills(&publish, scope) {
                let work = cost::COMMAND + cost::bytes(message.bytes());
                scope.cx.topology.work().charge(work);
                self.store_deferred(&publish, message.number, scope)?;
                deferred.remove_first();
            }
            if scope.cx.is_turn_over() {
                deferred.due = Some(scope.cx.steady_now().plus(1));
                return Ok(());
            }
        }
        Ok(())
    }

    /// The connection ends.
    pub fn drop_deferred(&mut self, scope: &mut MqttScope<'_, '_>) {
        let Some(deferred) = self.deferred.take() else {
            return;
        };
        let count = deferred.messages.len();
        scope.shared.counters.refused_publishes += count as u64;
        scope.shell.warn("undecided MQTT messages", scope.cx, || {
            let client_id = String::from_iter(self.client_id.chars().take(128));
            format!(
                "{count} unacknowledged messages of MQTT client {client_id:?} are dropped: its connection has ended \
                 while they waited for a login backend"
            )
        });
    }
}
