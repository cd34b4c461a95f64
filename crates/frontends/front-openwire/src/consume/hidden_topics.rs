//! Withholds the topics that a subscriber's wildcard matches, but its user may not read.

use broker::command_batch::{AckMode, DeliveryOutcome};
use broker::event::Delivery;
use declarations::activemq::error::OpenwireError;
use openwire::BaseCommand;

use super::attachments::AttachmentSource;
use super::consumer::OpenwireConsumer;
use super::deliver::settle_delivery;
use super::requeue::LastDelivered;
use crate::connection::OpenwireConnection;
use crate::wire::scope::OpenwireScope;

impl OpenwireConnection {
    /// Returns whether the delivery had a hidden topic, and is settled.
    #[cold]
    pub fn withhold(&mut self, delivery: &Delivery, scope: &mut OpenwireScope<'_, '_>) -> bool {
        let found = self.consumers.key_of(delivery.consumer);
        let Some((key, consumer)) = found.and_then(|key| Some((key, self.consumers.get_mut(key)?)))
        else {
            return false;
        };
        match consumer.withhold(delivery, scope) {
            Ok(false) => return false,
            Ok(true) => self.consumers.touch(key),
            Err(failure) => {
                if let Some(stomp) = &mut scope.wire.stomp {
                    stomp.forget_subscription(key.1);
                }
                self.close_consumer(key, LastDelivered::Unknown, scope);
                scope.fail(BaseCommand::default(), &failure);
            }
        }
        true
    }
}

impl OpenwireConsumer {
    /// Settles a delivery of a hidden topic, as if its binding had not matched. Returns whether it was one.
    ///
    /// # Errors
    /// The subscription is another user's. The message is back in it, and the consumer must end.
    fn withhold(
        &mut self,
        delivery: &Delivery,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<bool, OpenwireError> {
        if !self.is_hidden(delivery, scope).unwrap_or(false) {
            return Ok(false);
        }
        let dropping = (scope.client.jms_rights()).check_dropping(delivery.queue, scope.cx);
        dropping
            .inspect_err(|_| settle_delivery(delivery, DeliveryOutcome::ReleaseUntouched, scope))?;
        if let Some(part) = self.attachments.get_mut(delivery.consumer) {
            part.delivered();
            if part.ack_mode == AckMode::Manual {
                settle_delivery(delivery, DeliveryOutcome::Accept, scope);
            }
        }
        Ok(true)
    }

    fn is_hidden(&self, delivery: &Delivery, scope: &OpenwireScope<'_, '_>) -> Option<bool> {
        let cx = &*scope.cx;
        let mut parts = self.attachments.iter();
        let part = parts.find(|part| part.attached == delivery.consumer)?;
        if let AttachmentSource::Queue(_) = part.source {
            return None;
        }
        let (subscribed, record) = (
            self.info.destination.as_ref()?,
            cx.record_in(delivery.message, delivery.queue)?,
        );
        Some(scope.client.jms_rights().is_hidden(subscribed, &record, cx))
    }
}
