//! Sends messages to consumers. A message from OpenWire that is still in its original destination
//! takes a fast path without conversion.

use broker::command_batch::{AckMode, DeliveryOutcome, Positions};
use broker::event::Delivery;
use broker::id::{MessageRef as Name, Millis};
use broker::message_group::InMessageGroup;
use broker::record::{Envelope, Record};
use broker::shared_bytes::SharedBytes;
use declarations::activemq::dead_letter::add_dead_letter_properties;
use declarations::activemq::names::{TOPICS, dead_letter};
use formats::convert;
use formats::language::StoredLanguage;
use formats::openwire::part_label::{address_to_part, destination_of_part};
use jms::{ConsumerKey, delayed_redeliveries, forwarding_topic, redelivery_counter};
use openwire::{
    CanonicalMessageRef, Destination, DestinationKind, Message, MessageDispatch, MessageIdRef,
    OpenwireCommand, ProducerIdRef, Stamp, TIGHT_STRING_BYTES_MAX, Unencodable, decode_canonical,
};
use stomp::StompWriter;

use super::attachments::AttachmentSource;
use super::consumer::OpenwireConsumer;
use super::consumers::OpenwireConsumers;
use super::dispatched::{Dispatched, DispatchedId};
use super::large_content::{converted_message, send_dispatch};
use crate::plugins::redelivery::add_delay;
use crate::stomp::StompBody;
use crate::wire::scope::OpenwireScope;

impl OpenwireConsumers {
    pub fn deliver(&mut self, delivery: &Delivery, scope: &mut OpenwireScope<'_, '_>) {
        if let Some(recovering) = &mut self.recovering
            && recovering.browses(delivery.consumer)
        {
            return recovering.record(delivery, scope.cx);
        }
        let found = self.key_of(delivery.consumer);
        let Some((key, consumer)) = found.and_then(|key| Some((key, self.get_mut(key)?))) else {
            // The consumer was closed while the message was in flight.
            return settle_delivery(delivery, DeliveryOutcome::ReleaseUntouched, scope);
        };
        let sequence = scope.shared.sequence.next();
        let (id, expires) = match consumer.write(delivery, sequence, scope) {
            Ok(written) => written,
            Err(error) => {
                // No client can ever decode it, so retries are useless.
                let cause = Some(format!("java.io.IOException: {error}").into());
                let fallback = Some(dead_letter());
                settle_delivery(delivery, DeliveryOutcome::Reject { fallback, cause }, scope);
                return self.touch(key);
            }
        };
        let part = consumer.attachments.get_mut(delivery.consumer);
        let is_held = part.is_some_and(|part| {
            part.delivered();
            part.ack_mode == AckMode::Manual
        });
        consumer.counters.count(delivery);
        scope.count(|it| it.deliveries.count(delivery));
        let mut dispatched = Dispatched::settled(id, sequence);
        dispatched.held = is_held.then_some((delivery.queue, delivery.position));
        dispatched.in_group = delivery.in_message_group != InMessageGroup::No;
        dispatched.expires = expires;
        if scope.jms.settings.plugins.redelivery.is_some()
            && let Some(record) = scope.cx.record(delivery.message)
        {
            dispatched.redeliveries = redelivery_counter(delivery, &record.envelope);
        }
        consumer.add_dispatched(dispatched);
        // With a shared window, each queue delivers only what was fetched.
        if consumer.attachments.is_shared()
            || (scope.wire.stomp.as_ref()).is_some_and(|it| it.settles_itself(key.1))
        {
            self.touch(key);
        }
        if scope.jms.policy_steps.delivering {
            if scope.jms.settings.plugins.statistics {
                scope.vhost.enqueue_times.count(delivery, scope.cx);
            }
            self.advise_dispatched(key, delivery, sequence, scope);
        }
    }

    /// Ends a browse, or answers a pull without a message.
    pub fn dispatch_nothing(&mut self, key: ConsumerKey, scope: &mut OpenwireScope<'_, '_>) {
        if let Some(consumer) = self.get(key) {
            let nothing = MessageDispatch::empty(consumer.id.clone());
            scope.send(&OpenwireCommand::MessageDispatch(nothing));
        }
    }
}

impl OpenwireConsumer {
    /// Returns the message's id and expiration.
    fn write(
        &mut self,

        delivery: &Delivery,
        sequence: i64,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(DispatchedId, Option<Millis>), Unencodable> {
        let missing = || Unencodable::Record(openwire::OpenwireMalformed::Truncated);
        let record = scope.cx.delivered(delivery);
        let record = record.ok_or_else(missing)?;
        let conversion = scope.cx.conversion(delivery);

        // Acknowledgements refer to ids. Subscriptions that only count need none.
        let keeps_list = self.dispatched.is_tracked();
        let like = self.dispatched.last_id().cloned();

        let Some(part) = self.attachments.get_mut(delivery.consumer) else {
            return Err(missing());
        };
        // Topics have no message groups.
        let is_queue = matches!(part.source, AttachmentSource::Queue(_));
        scope.wire.liveness.count_output(scope.cx);
        let delayed = delayed_redeliveries(&record.envelope);
        let forwarded = match &self.info.destination {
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
        let out = scope.cx.connections.out(delivery.session);
        if let Some(stomp) = &mut scope.wire.stomp {
            let queue = forwarded.or_else(|| part.source.destination(None));
            let (records, mut large) = (scope.cx.records, None);
            let write_body = |frame: StompWriter<'_>, body: StompBody<'_>| match records
                .large_body(delivery.message, body.bytes)
            {
                Some(shared) => large = Some((shared, body.write_around(frame))),
                None => body.write(frame),
            };
            let written = stomp.write_stored(
                self.id.value,
                (&record, delivery.name(), conversion),
                queue,
                &stamp,
                out,
                write_body,
            );
            if let Some((body, behind)) = large {
                scope
                    .cx
                    .connections
                    .insert_shared(delivery.session, body, behind);
            }
            return written;
        }
        // The client would discard a message that only the hold has kept from expiring.
        let is_overdue = record.envelope.expires.is_some_and(|at| at <= scope.cx.now)
            && scope.cx.topology.hold().is_on();
        let encoder = &mut scope.wire.codec.encoder;
        let is_native = StoredLanguage::of(&record) == StoredLanguage::Openwire;
        let is_small = record.native.len() < SharedBytes::LARGE_BYTES;
        let mut large_text = None;
        let (mut message, destination, name) = if is_native {
            let opened = encoder.open(record.native)?;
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
            if is_small
                && is_there
                && !is_part
                && record.envelope.deaths.is_empty()
                && delayed == 0
                && !is_overdue
            {
                encoder.encode_opened(&self.id, &destination, opened, &stamp, out)?;
                return Ok((name, record.envelope.expires));
            }
            let mut message = decode_canonical(record.native).map_err(Unencodable::Record)?;
            address_to_part(&mut message, &record.envelope);
            readdress(&mut message, &destination);
            (message, destination, name)
        } else {
            let destination = match &part.source {
                AttachmentSource::Queue(destination) => destination.clone(),
                AttachmentSource::Topic { .. } => forwarded.unwrap_or_else(|| of_key(&record)),
            };
            let mut message = match conversion.large(&record).filter(|it| it.is_flat()) {
                None => convert::to_openwire::shared(&record, delivery.name(), conversion),
                Some(large) => {
                    let (message, text) = converted_message(large, &record, delivery, scope.cx);
                    large_text = text;
                    message
                }
            };
            address_converted(&mut message, &record.envelope, &destination);
            (
                message,
                destination,
                foreign_id(delivery.name(), like.as_ref()),
            )
        };
        add_dead_letter_properties(&mut message, &record.envelope);
        if let Some(plugin) = redelivery {
            add_delay(plugin, &mut message, delayed);
        }
        stamp.apply(&mut message);
        if is_overdue {
            message.expiration = 0;
        }
        let dispatch = MessageDispatch {
            consumer_id: Some(self.id.clone()),
            destination: Some(destination),
            message: Some(message),
            redelivery_counter: stamp.redelivery_counter,
            ..MessageDispatch::default()
        };
        send_dispatch(dispatch, large_text, delivery, encoder, scope.cx)?;
        Ok((name, record.envelope.expires.filter(|_| !is_overdue)))
    }

    /// Sends a message that this process keeps outside the queues.
    pub fn send_record(
        &mut self,
        destination: &Destination,
        record: &[u8],
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let sequence = scope.shared.sequence.next();
        let stamp = Stamp {
            redelivery_counter: 0,
            broker_sequence_id: Some(sequence),
            arrival: None,
            broker_in_time: None,
            broker_out_time: Some(scope.cx.now.0.cast_signed()),
            group_first_for_consumer: None,
        };
        let name = CanonicalMessageRef::parse(record).ok();
        let id = name.and_then(|it| Some(DispatchedId::of(it.message_id?, None)));
        let dispatched = Dispatched::settled(id.unwrap_or_default(), sequence);
        if let Some(stomp) = &mut scope.wire.stomp {
            self.add_dispatched(dispatched);
            // Cannot fail: the record was encoded by this process.
            if let Ok(mut message) = stomp.records.decode(record) {
                stamp.apply(&mut message);
                self.send_to_stomp(&message, scope);
            }
            return;
        }
        let (out, encoder) = (
            scope.cx.connections.out(scope.session),
            &mut scope.wire.codec.encoder,
        );
        if (encoder.encode_record(&self.id, destination, record, &stamp, out)).is_ok() {
            self.add_dispatched(dispatched);
            scope.wire.liveness.count_output(scope.cx);
        }
    }

    /// Writes a message that comes from no queue, and was just added to the dispatched ones.
    pub fn send_to_stomp(&mut self, message: &Message<'_>, scope: &mut OpenwireScope<'_, '_>) {
        scope.wire.liveness.count_output(scope.cx);
        let (out, stomp) = (scope.cx.connections.out(scope.session), scope.wire.stomp());
        let id = message.message_id.as_ref();
        let sequence = id.map_or(0, |id| id.broker_sequence_id);
        stomp.write_message(
            self.id.value,
            sequence,
            message,
            None,
            out,
            |frame, body| body.write(frame),
        );
        // Another connection may be the current one, so nothing can be left to the end of the batch.
        if stomp.settles_itself(self.id.value) {
            self.dispatched.remove_settled(sequence);
        }
    }
}

pub(crate) fn settle_delivery(
    delivery: &Delivery,
    outcome: DeliveryOutcome,
    scope: &mut OpenwireScope<'_, '_>,
) {
    let (queue, positions) = (delivery.queue, Positions::One(delivery.position));
    scope.cx.settle(scope.session, queue, positions, outcome);
}

/// The topic of a message from another protocol.
fn of_key(record: &Record<'_>) -> Destination {
    Destination::topic(record.envelope.key)
}

fn is_same(named: &openwire::DestinationRef<'_>, known: &Destination) -> bool {
    named.kind == known.kind && named.physical_name.as_bytes() == known.physical_name.as_bytes()
}

fn foreign_id(name: Name, like: Option<&DispatchedId>) -> DispatchedId {
    let connection = convert::to_openwire::FOREIGN_PRODUCER.as_bytes();
    let id = MessageIdRef {
        text_view: None,
        producer_id: Some(ProducerIdRef {
            connection_id: openwire::JavaStr::from_modified(connection).unwrap_or_default(),
            value: 0,
            session_id: 0,
        }),
        producer_sequence_id: name.as_u64().cast_signed(),
        broker_sequence_id: 0,
    };
    DispatchedId::of(id, like)
}

/// Sets the destination of a message that is not in its original one: a copy from a virtual topic,
/// a dead letter, or a message routed by a binding.
pub(crate) fn readdress(message: &mut Message<'_>, destination: &Destination) {
    if message.destination.as_ref() != Some(destination) {
        let before = message.destination.replace(destination.clone());
        message.original_destination = before;
    }
}

/// Like [`readdress`], for a message of another protocol. Its envelope says where it was sent.
pub(crate) fn address_converted(
    message: &mut Message<'_>,
    envelope: &Envelope<'_>,
    destination: &Destination,
) {
    message.destination = Some(destination.clone());
    let kind = match envelope.address {
        TOPICS => DestinationKind::Topic,
        "" if destination.kind == DestinationKind::Queue => DestinationKind::Queue,
        _ => return,
    };
    let is_there =
        kind == destination.kind && destination.physical_name.as_bytes() == envelope.key.as_bytes();
    // A client fails at an empty name, and reads options and lists in others. A dead letter has a new key.
    if !is_there
        && envelope.deaths.is_empty()
        && !envelope.key.trim().is_empty()
        && !envelope.key.contains([',', '?'])
    {
        let original = Destination::new(kind, envelope.key);
        let fits = original.physical_name.as_bytes().len() <= TIGHT_STRING_BYTES_MAX;
        message.original_destination = fits.then_some(original);
    }
}
