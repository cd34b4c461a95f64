//! Sends messages to consumers. A message from OpenWire that is still in its original destination
//! takes a fast path without conversion.

use broker::command_batch::{AckMode, DeliveryOutcome, Positions};
use broker::event::Delivery;
use broker::id::{MessageRef as Name, Millis};
use broker::message_group::InMessageGroup;
use broker::record::Record;
use declarations::activemq::dead_letter::add_dead_letter_properties;
use declarations::activemq::names::dead_letter;
use formats::convert;
use formats::language::StoredLanguage;
use formats::openwire::part_label::{address_to_part, destination_of_part};
use gateway::frontend::Context;
use jms::ConsumerKey;
use openwire::{
    Destination, Message, MessageDispatch, MessageIdRef, OpenwireCommand, ProducerIdRef, Stamp,
    Unencodable, decode_canonical,
};

use super::attachments::AttachmentSource;
use super::dispatched::{Dispatched, DispatchedId};
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::destination::virtual_destinations::forwarding_topic;
use crate::plugins::redelivery::{add_delay, delayed_redeliveries, redelivery_counter};

impl OpenwireConnection {
    pub fn deliver(&mut self, delivery: &Delivery, scope: &mut OpenwireScope<'_, '_>) {
        if self.recovered(delivery, scope) {
            return;
        }
        if self.forwarder.is_some() && self.consumers.key_of(delivery.consumer).is_none() {
            return self.with_forwarder(scope, |it, conn, scope| it.deliver(delivery, conn, scope));
        }
        let key = self.consumers.key_of(delivery.consumer);
        let Some(key) = key.filter(|key| self.consumers.contains(*key)) else {
            // The consumer was closed while the message was in flight.
            refuse(self, delivery, DeliveryOutcome::ReleaseUntouched, scope.cx);
            return;
        };
        if self.client.rights().filters_topics(scope.cx) && self.withhold(key, delivery, scope) {
            return;
        }
        let sequence = scope.shared.sequence.next();
        match self.write(key, delivery, sequence, scope) {
            Ok((id, expires)) => {
                let Some(consumer) = self.consumers.get_mut(key) else {
                    return;
                };
                let lease = consumer
                    .attachments
                    .get_mut(delivery.consumer)
                    .is_some_and(|part| {
                        part.delivered();
                        part.ack_mode == AckMode::Manual
                    });
                consumer.counters.count(delivery);
                self.counters.deliveries.count(delivery);
                scope.shared.counters.deliveries.count(delivery);
                let mut dispatched = Dispatched::settled(id, sequence);
                dispatched.held = lease.then_some((delivery.queue, delivery.position));
                dispatched.in_group = delivery.in_message_group != InMessageGroup::No;
                dispatched.expires = expires;
                if scope.jms.settings.plugins.redelivery.is_some()
                    && let Some(record) = scope.cx.record(delivery.message)
                {
                    dispatched.redeliveries = redelivery_counter(delivery, &record.envelope);
                }
                consumer.add_dispatched(dispatched);
                // With a shared window, each queue delivers only what was fetched.
                if consumer.attachments.is_shared() {
                    self.consumers.touch(key);
                }
                if scope.jms.policy_steps.delivering {
                    scope.count_enqueue_time(delivery);
                    self.advise_dispatched(key, delivery, sequence, scope);
                }
            }
            Err(error) => {
                // No client can ever decode it, so retries are useless.
                let cause = Some(format!("java.io.IOException: {error}").into());
                let outcome = DeliveryOutcome::Reject {
                    fallback: Some(dead_letter()),
                    cause,
                };
                refuse(self, delivery, outcome, scope.cx);
                self.consumers.touch(key);
            }
        }
    }

    /// Returns the message's id and expiration.
    fn write(
        &mut self,
        key: ConsumerKey,
        delivery: &Delivery,
        sequence: i64,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(DispatchedId, Option<Millis>), Unencodable> {
        let missing = || Unencodable::Record(openwire::OpenwireMalformed::Truncated);
        let record = scope.cx.record_in(delivery.message, delivery.queue);
        let record = record.ok_or_else(missing)?;
        let Some(consumer) = self.consumers.get_mut(key) else {
            return Err(missing());
        };
        // Acknowledgements refer to ids. Subscriptions that only count need none.
        let keeps_list = consumer.dispatched.is_tracked();
        let like = consumer.dispatched.last_id().cloned();
        let id = consumer.id.clone();
        let Some(part) = consumer.attachments.get_mut(delivery.consumer) else {
            return Err(missing());
        };
        // Topics have no message groups.
        let is_queue = matches!(part.source, AttachmentSource::Queue(_));
        self.keep_alive.count_output(scope.cx.now);
        let delayed = delayed_redeliveries(&record.envelope);
        let forwarded = match &consumer.info.destination {
            Some(subscribed) if !is_queue && (delayed > 0 || scope.cx.topology.has_rules()) => {
                forwarding_topic(subscribed, &record, scope.cx)
            }
            Some(_) | None => None,
        };
        let redelivery = scope.jms.settings.plugins.redelivery.as_ref();
        let stamp = Stamp {
            redelivery_counter: i32::try_from(redelivery_counter(delivery, &record.envelope))
                .unwrap_or(i32::MAX),
            broker_sequence_id: Some(sequence),
            arrival: None,
            broker_in_time: Some(record.envelope.received.0.cast_signed()),
            broker_out_time: Some(scope.cx.now.0.cast_signed()),
            group_first_for_consumer: (delivery.in_message_group == InMessageGroup::First
                && is_queue)
                .then_some(true),
        };
        if self.stomp.is_some() {
            let queue = forwarded.or_else(|| part.source.destination(None));
            return self.write_stomp(key, (&record, delivery.message), queue, &stamp, scope);
        }
        let out = scope.cx.connections.out(delivery.session);
        if StoredLanguage::of(&record) == StoredLanguage::Openwire {
            let opened = self.codec.encoder.open(record.native)?;
            let is_part = record.envelope.parts.is_some();
            let addressed = match is_part {
                true => destination_of_part(&record.envelope),
                false => opened.destination(),
            };
            let native_topic = addressed.filter(|to| to.kind.is_topic());
            let destination = forwarded
                .or_else(|| part.source.destination(native_topic))
                .unwrap_or_else(|| of_key(&record));
            let is_there = addressed.is_some_and(|to| is_same(&to, &destination));
            let name = match opened.message_id().filter(|_| keeps_list) {
                Some(id) => DispatchedId::of(id, like.as_ref()),
                None => DispatchedId::default(),
            };
            if is_there && !is_part && record.envelope.deaths.is_empty() && delayed == 0 {
                self.codec
                    .encoder
                    .encode_opened(&id, &destination, opened, &stamp, out)?;
                return Ok((name, record.envelope.expires));
            }
            let mut message = decode_canonical(record.native).map_err(Unencodable::Record)?;
            address_to_part(&mut message, &record.envelope);
            readdress(&mut message, &destination);
            add_dead_letter_properties(&mut message, &record.envelope);
            if let Some(plugin) = redelivery {
                add_delay(plugin, &mut message, delayed);
            }
            stamp.apply(&mut message);
            dispatch(self, id, destination, message, &stamp, out)?;
            return Ok((name, record.envelope.expires));
        }
        let portable = convert::portable(&record);
        let destination = match &part.source {
            AttachmentSource::Queue(destination) => destination.clone(),
            AttachmentSource::Topic { .. } => forwarded.unwrap_or_else(|| of_key(&record)),
        };
        let mut message =
            convert::to_openwire::message(&portable, &record.envelope, delivery.message);
        message.destination = Some(destination.clone());
        add_dead_letter_properties(&mut message, &record.envelope);
        if let Some(plugin) = redelivery {
            add_delay(plugin, &mut message, delayed);
        }
        stamp.apply(&mut message);
        let name = foreign_id(delivery.message, like.as_ref());
        dispatch(self, id, destination, message, &stamp, out)?;
        Ok((name, record.envelope.expires))
    }

    /// Ends a browse, or answers a pull without a message.
    pub fn dispatch_nothing(&mut self, key: ConsumerKey, scope: &mut OpenwireScope<'_, '_>) {
        if let Some(consumer) = self.consumers.get(key) {
            let nothing = MessageDispatch::empty(consumer.id.clone());
            self.send(&OpenwireCommand::MessageDispatch(nothing), scope);
        }
    }
}

const NO_ID: MessageIdRef<'static> = MessageIdRef {
    text_view: None,
    producer_id: None,
    producer_sequence_id: 0,
    broker_sequence_id: 0,
};

fn refuse(
    conn: &OpenwireConnection,
    delivery: &Delivery,
    outcome: DeliveryOutcome,
    cx: &mut Context<'_>,
) {
    let (queue, positions) = (delivery.queue, Positions::One(delivery.position));
    cx.settle(conn.session, queue, positions, outcome);
}

/// The topic of a message from another protocol.
fn of_key(record: &Record<'_>) -> Destination {
    Destination::topic(record.envelope.key)
}

fn is_same(named: &openwire::DestinationRef<'_>, known: &Destination) -> bool {
    named.kind == known.kind && named.physical_name.as_bytes() == known.physical_name.as_bytes()
}

fn foreign_id(name: Name, like: Option<&DispatchedId>) -> DispatchedId {
    let id = MessageIdRef {
        producer_id: Some(ProducerIdRef {
            connection_id: openwire::JavaStr::from_modified(
                convert::to_openwire::FOREIGN_PRODUCER.as_bytes(),
            )
            .unwrap_or_default(),
            value: 0,
            session_id: 0,
        }),
        producer_sequence_id: name.as_u64().cast_signed(),
        ..NO_ID
    };
    DispatchedId::of(id, like)
}

fn dispatch(
    conn: &mut OpenwireConnection,
    consumer_id: openwire::ConsumerId,
    destination: Destination,
    message: Message<'_>,
    stamp: &Stamp,
    out: &mut Vec<u8>,
) -> Result<(), Unencodable> {
    let dispatch = MessageDispatch {
        consumer_id: Some(consumer_id),
        destination: Some(destination),
        message: Some(message),
        redelivery_counter: stamp.redelivery_counter,
        ..MessageDispatch::default()
    };
    conn.codec.encoder.encode_dispatch(dispatch, out)
}

/// Sets the destination of a message that is not in its original one: a copy from a virtual topic,
/// a dead letter, or a message routed by a binding.
pub(crate) fn readdress(message: &mut Message<'_>, destination: &Destination) {
    if message.destination.as_ref() != Some(destination) {
        let before = message.destination.replace(destination.clone());
        message.original_destination = before;
    }
}
