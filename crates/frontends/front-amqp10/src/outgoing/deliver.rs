//! Turns a delivery of the broker into a transfer.

use std::sync::Arc;

use amqp10::condition;
use broker::command_batch::{AckMode, DeliveryOutcome, Positions};
use broker::event::Delivery;
use broker::limits_met::Limit;
use broker::topology::QueueType;
use formats::amqp10::delivery::{self, Amqp10Delivery};
use jms::JmsRights;
use openwire::DestinationKind;

use super::OutgoingLink;
use super::backlog::OutgoingTransfer;
use super::unsettled::SentDelivery;
use crate::error::Amqp10Error;
use crate::scope::Amqp10Scope;
use crate::session::Amqp10Session;

/// A larger buffer for rewritten sections is not kept.
const HEAD_BYTES_KEPT: usize = 256 << 10;

impl Amqp10Session {
    /// The next delivery of this link has annotations from earlier outcomes.
    pub fn annotate_next(&mut self, handle: u32, annotations: Arc<[u8]>) {
        if let Some(link) = self.outgoing.get_mut(&handle) {
            link.next_annotations = Some(annotations);
        }
    }

    pub fn deliver(&mut self, handle: u32, delivery: &Delivery, scope: &mut Amqp10Scope<'_, '_>) {
        let link = self
            .outgoing
            .get_mut(&handle)
            .expect("a listed consumer has a link");
        let record = scope.cx.delivered(delivery);
        let record = record.expect("a delivered record can be read");
        let annotations = link
            .next_annotations
            .take()
            .or_else(|| record.envelope.annotations.map(Arc::from));
        if link.node.hides(delivery, &record, scope) {
            let rights = JmsRights(&scope.client.rights);
            if let Err(error) = rights.check_dropping(delivery.queue, scope.cx) {
                let position = Positions::One(delivery.position);
                scope.settle(delivery.queue, position, DeliveryOutcome::ReleaseUntouched);
                return self.fail_link(handle, &error.into(), scope);
            }
            self.stale_credit.push(handle);
            return scope.client.accepted.add(delivery.queue, delivery.position);
        }
        let (interceptors, earlier) = (
            &scope.shared.settings.interceptors,
            annotations.as_deref().unwrap_or_default(),
        );
        let stamped = (interceptors.has_any())
            .then(|| interceptors.amqp10_annotations(&record, earlier, scope.cx.system_now()));
        let mut described = Amqp10Delivery {
            annotations: stamped.as_deref().unwrap_or(earlier),
            ..link.node.describe(delivery, &record)
        };
        // The source of a link with several queues is a pattern or a list.
        if link.consumer.is_none()
            && let Some((DestinationKind::Queue, name)) = &mut described.jms_source
            && let Some(queue) = scope.cx.topology.queue_by_id(delivery.queue)
        {
            *name = &queue.spec.name;
        }
        let redeliveries = described.delivery_count;
        let mut head = std::mem::take(&mut scope.shared.head);
        let conversion = scope.cx.conversion(delivery);
        let rest = delivery::write_shared(&record, &described, conversion, &mut head);

        let bytes = (head.len() + rest.len()) as u64;
        if let Some(bytes_max) = link.message_size_max.filter(|max| bytes > *max) {
            scope.settle(
                delivery.queue,
                Positions::One(delivery.position),
                DeliveryOutcome::ReleaseUntouched,
            );
            let text =
                format!("message size ({bytes} bytes) > maximum message size ({bytes_max} bytes)");
            return self.fail_link(
                handle,
                &Amqp10Error::new(condition::MESSAGE_SIZE_EXCEEDED, text).at(Limit::set_by(
                    "bytes of a delivery to a link",
                    "the client's max-message-size",
                )),
                scope,
            );
        }
        if link.count_delivery(delivery, scope) {
            self.stale_credit.push(handle);
        }
        let sent = SentDelivery {
            handle,
            queue: delivery.queue,
            position: delivery.position,
            redeliveries,
            annotations,
        };
        let is_held = link
            .consumer
            .as_ref()
            .is_none_or(|it| it.ack_mode == AckMode::Manual);
        let mut transfer =
            OutgoingTransfer::new(handle, link.sends_settled, is_held.then_some(sent));
        let mut copied = &rest[..];
        if let Some(body) = scope.cx.records.large_body(delivery.message, copied) {
            transfer.set_large_body(body);
            copied = &[];
        }
        self.send_transfer(transfer, [&head, copied], scope);
        if scope.shell.is_traced(scope.cx) {
            scope.tracer(self.channel).delivery(delivery, &record);
        }

        if head.capacity() <= HEAD_BYTES_KEPT {
            head.clear();
            scope.shared.head = head;
        }
    }

    /// Sends a settled message of a node inside the connection. `false` if the link has ended or has no room for it.
    pub fn send_own_message(
        &mut self,
        handle: u32,
        payload: &[u8],
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> bool {
        let is_blocked = self.is_congested && !self.backlog.is_empty();
        let has_room = |link: &OutgoingLink| {
            link.credit.left() > 0
                && link
                    .message_size_max
                    .is_none_or(|max| payload.len() as u64 <= max)
        };
        let Some(link) = self
            .outgoing
            .get_mut(&handle)
            .filter(|link| !is_blocked && has_room(link))
        else {
            return false;
        };
        if link.credit.count_delivery(true) {
            self.stale_credit.push(handle);
        }
        self.send_transfer(
            OutgoingTransfer::new(handle, true, None),
            [payload, &[]],
            scope,
        );
        true
    }
}

impl OutgoingLink {
    /// Returns whether the credit has become stale.
    fn count_delivery(&mut self, delivery: &Delivery, scope: &mut Amqp10Scope<'_, '_>) -> bool {
        // A link with several queues counts as one of a classic queue.
        let consumer = self
            .consumer
            .as_ref()
            .map(|it| (it.ack_mode, it.queue_type));
        let (ack_mode, queue_type) = consumer.unwrap_or((AckMode::Manual, QueueType::Classic));
        let is_settled = self.sends_settled || ack_mode != AckMode::Manual;
        if !ack_mode.browses() {
            let of_type = scope.shared.traffic.delivered(queue_type);
            for counters in [of_type, &mut scope.client.counters] {
                counters.deliveries.count(delivery);
                counters.deliveries.acknowledged += u64::from(is_settled);
                counters.methods.settled += u64::from(is_settled);
            }
        }
        self.counters.count(delivery);
        self.counters.acknowledged += u64::from(is_settled);
        self.credit.count_delivery(is_settled)
    }
}
