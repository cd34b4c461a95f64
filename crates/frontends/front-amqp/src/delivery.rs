//! Sends deliveries to the client.

use amqp::{ChannelNumber, DeliveryTag, Method, encode};
use broker::bytes::Undecodable;
use broker::command_batch::{AckMode, DeliveryOutcome, Positions};
use broker::event::Delivery;
use broker::id::Millis;
use broker::record::Record;
use broker::shared_bytes::SharedBytes;
use formats::amqp::rendering::{self, AddedHeaders};

use crate::connection::{AmqpConnection, AmqpScope};
use crate::consumer::AmqpConsumer;
use crate::pending::{AmqpContinuation, PendingMethod};
use crate::unsettled::UnsettledDelivery;

const VALIDATED: &str = "a stored record was validated when it was published";

impl AmqpScope<'_, '_> {
    /// `None` unless an interceptor adds the time to deliveries.
    #[inline]
    pub fn sent_time(&self) -> Option<Millis> {
        (self.shared.settings.interceptors.sent_time).then(|| self.cx.system_now())
    }

    /// A delivery may reach a worker after its consumer has ended, so the broker must not settle it.
    pub fn mode_at_broker(&self, mode: AckMode) -> AckMode {
        match mode {
            AckMode::Auto if !self.shared.is_first => AckMode::OnSend,
            mode => mode,
        }
    }
}

impl AmqpConnection {
    pub fn deliver(&mut self, delivery: &Delivery, scope: &mut AmqpScope<'_, '_>) {
        let (frame_max, records) = (self.tuning.frame_max, scope.cx.records);
        let (mut large, sent) = (None, scope.sent_time());
        let conversion = scope.cx.conversion(delivery);
        if self.client.capabilities().stored_records {
            return self.deliver_to_peer(delivery, scope);
        }
        self.deliver_as(delivery, scope, |consumer, tag, record, out| {
            let added = AddedHeaders::of(delivery, consumer.queue_type).sent_at(sent);
            let channel = ChannelNumber(consumer.channel);
            rendering::with_shared(record, added, conversion, |properties, body| {
                encode::encode_deliver(
                    out,
                    channel,
                    consumer.tag.as_bytes(),
                    DeliveryTag(tag),
                    delivery.redelivered,
                    record.envelope.address.as_bytes(),
                    record.envelope.key.as_bytes(),
                    properties,
                    body.len(),
                );
                if body.len() >= SharedBytes::WORTHWHILE_BYTES
                    && let Some(body) = records.share(delivery.message, body)
                {
                    large = Some((channel, body));
                } else {
                    encode::body_frames(out, channel, body, frame_max);
                }
            });
        });
        if let Some((channel, body)) = large {
            self.send_shared(channel, &body, scope);
        }
    }

    /// Appends the frames of a body that stays in its record, or in its upload.
    pub fn send_shared(
        &self,
        channel: ChannelNumber,
        body: &SharedBytes,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let connections = &mut *scope.cx.connections;
        for piece in body.pieces(self.tuning.frame_max.payload_max() as usize) {
            encode::begin_body_frame(connections.out(self.session), channel, piece.len());
            connections.append_shared(self.session, piece);
            encode::end_body_frame(connections.out(self.session));
        }
    }

    /// Counts a delivery and gives it a tag. `write` appends it to the output.
    #[inline(always)]
    pub fn deliver_as(
        &mut self,
        delivery: &Delivery,
        scope: &mut AmqpScope<'_, '_>,
        write: impl FnOnce(&AmqpConsumer, u64, &Record<'_>, &mut Vec<u8>),
    ) {
        let session = self.session;
        let Some((consumer, channel)) = self.channels.consumer_and_channel(delivery.consumer)
        else {
            // The channel was closed while the delivery was in flight.
            if let Some((consumer, tag)) = self.last_receiver(delivery) {
                let record = stored(delivery, scope).expect(VALIDATED);
                return write(consumer, tag, &record, scope.cx.connections.out(session));
            }
            return self.release_unseen(delivery, scope);
        };
        let is_held = consumer.count_delivery();
        let delivered = scope.shared.traffic.delivered(consumer.queue_type);
        for counters in [
            &mut consumer.counters,
            &mut channel.counters.deliveries,
            &mut delivered.deliveries,
        ] {
            match is_held {
                true => counters.count(delivery),
                false => counters.count_settled(delivery),
            }
        }
        if !is_held {
            channel.counters.methods.settled += 1;
            delivered.methods.settled += 1;
        }
        let tag = if is_held {
            if let Some(window) = &mut channel.window {
                window.count_delivery();
            }
            channel.unsettled.push(UnsettledDelivery {
                queue: delivery.queue,
                position: delivery.position,
                consumer: Some(delivery.consumer),
            })
        } else {
            channel.unsettled.next_tag()
        };
        let number = consumer.channel;
        self.liveness.count_output(scope.cx);
        // A record is large, so it stays in the result.
        let record = stored(delivery, scope);
        let record = record.as_ref().expect(VALIDATED);
        write(consumer, tag, record, scope.cx.connections.out(session));
        if !is_held && !scope.shared.is_first {
            self.collected.accept_sent(delivery);
        }
        if scope.shell.is_traced(scope.cx) {
            self.trace_delivery(number, delivery, record, scope);
        }
    }

    /// Answers basic.get.
    pub fn send_get_answer(
        &mut self,
        pending: &PendingMethod,
        delivery: &Delivery,
        ready: u64,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let number = pending.method.channel;
        let Some(channel) = self.channels.find(number) else {
            return self.release_unseen(delivery, scope);
        };
        let queue_type = scope.queue_type(delivery.queue);
        let delivered = scope.shared.traffic.delivered(queue_type);
        let counters = [&mut channel.counters, delivered];
        let tag = match pending.continuation {
            AmqpContinuation::Get {
                mode: AckMode::Auto | AckMode::Browse | AckMode::Inspect,
                ..
            } => {
                for counters in counters {
                    counters.deliveries.count_settled(delivery);
                    counters.methods.fetched_settled += 1;
                }
                if !scope.shared.is_first {
                    self.collected.accept_sent(delivery);
                }
                channel.unsettled.next_tag()
            }
            _ => {
                for counters in counters {
                    counters.deliveries.count(delivery);
                    counters.methods.fetched += 1;
                }
                channel.unsettled.push(UnsettledDelivery {
                    queue: delivery.queue,
                    position: delivery.position,
                    consumer: None,
                })
            }
        };
        let record = stored(delivery, scope).expect(VALIDATED);
        let get_ok = Method::BasicGetOk {
            delivery_tag: DeliveryTag(tag),
            redelivered: delivery.redelivered,
            exchange: record.envelope.address,
            routing_key: record.envelope.key,
            message_count: u32::try_from(ready).unwrap_or(u32::MAX),
        };
        let frame_max = self.tuning.frame_max;
        let added =
            AddedHeaders::of_returns(delivery, scope.cx.topology).sent_at(scope.sent_time());
        let channel = ChannelNumber(number);
        let conversion = scope.cx.conversion(delivery);
        rendering::with_shared(&record, added, conversion, |properties, body| {
            encode::content_head(self.out(scope), channel, &get_ok, properties, body.len());
            match scope.cx.records.large_body(delivery.message, body) {
                Some(body) => self.send_shared(channel, &body, scope),
                None => encode::body_frames(self.out(scope), channel, body, frame_max),
            }
        });
        if scope.shell.is_traced(scope.cx) {
            self.trace_delivery(number, delivery, &record, scope);
        }
    }

    /// Releases a message that was never sent to the client.
    pub fn release_unseen(&mut self, delivery: &Delivery, scope: &mut AmqpScope<'_, '_>) {
        if self.is_ended() || self.keep_unseen(delivery) {
            return;
        }
        let (queue, positions) = (delivery.queue, Positions::One(delivery.position));
        self.settle(queue, positions, DeliveryOutcome::ReleaseUntouched, scope);
    }
}

/// # Panics
/// If the record cannot be read. Records named by an event are readable while it is handled.
#[inline(always)]
fn stored<'c>(delivery: &Delivery, scope: &AmqpScope<'_, 'c>) -> Result<Record<'c>, Undecodable> {
    let records = scope.cx.records;
    let bytes = records
        .record(delivery.message)
        .expect("a delivered record can be read");
    Record::decode_at(bytes, (delivery.queue, delivery.packed_at), records)
}
