//! Withholds the topics that a subscriber's wildcard matches, but its user may not read.

use broker::command_batch::{AckMode, DeliveryOutcome};
use broker::event::Delivery;

use super::attachments::AttachmentSource;
use super::consumer::OpenwireConsumer;
use super::deliver::settle_delivery;
use crate::wire::scope::OpenwireScope;

impl OpenwireConsumer {
    /// Settles a delivery of a hidden topic, as if its binding had not matched. Returns whether it was one.
    #[cold]
    pub fn withhold(&mut self, delivery: &Delivery, scope: &mut OpenwireScope<'_, '_>) -> bool {
        let is_hidden = self.is_hidden(delivery, scope).unwrap_or(false);
        if is_hidden && let Some(part) = self.attachments.get_mut(delivery.consumer) {
            part.delivered();
            if part.ack_mode == AckMode::Manual {
                settle_delivery(delivery, DeliveryOutcome::Accept, scope);
            }
        }
        is_hidden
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
