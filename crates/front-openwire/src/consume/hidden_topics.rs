//! Withholds the topics that a subscriber's wildcard matches, but its user may not read.

use broker::command_batch::{AckMode, DeliveryOutcome, Positions};
use broker::event::Delivery;
use declarations::activemq::destination::pattern;
use declarations::activemq::names::TOPICS;
use gateway::frontend::Context;
use jms::ConsumerKey;
use openwire::Destination;

use super::attachments::AttachmentSource;
use crate::advisory::announced;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::destination::virtual_destinations::forwarding_topic;

impl OpenwireConnection {
    /// Whether a subscriber of `subscribed` may get a message of `topic`.
    pub fn may_receive(&self, subscribed: &Destination, topic: &str, cx: &Context<'_>) -> bool {
        let rights = self.client.rights();
        !rights.filters_topics(cx) || {
            let keys = Vec::from_iter(
                announced(Some(subscribed))
                    .iter()
                    .map(|it| pattern(&it.name)),
            );
            rights.may_receive(&keys, topic, cx)
        }
    }

    /// Settles a delivery of a hidden topic, as if its binding had not matched. Returns whether it was one.
    #[cold]
    pub fn withhold(
        &mut self,
        key: ConsumerKey,
        delivery: &Delivery,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        if !self.is_hidden(key, delivery, scope.cx).unwrap_or(false) {
            return false;
        }
        let consumer = self.consumers.get_mut(key);
        if let Some(part) = consumer.and_then(|it| it.attachments.get_mut(delivery.consumer)) {
            part.delivered();
            if part.ack_mode == AckMode::Manual {
                let positions = Positions::One(delivery.position);
                scope.cx.settle(
                    self.session,
                    delivery.queue,
                    positions,
                    DeliveryOutcome::Accept,
                );
            }
        }
        self.consumers.touch(key);
        true
    }

    fn is_hidden(&self, key: ConsumerKey, delivery: &Delivery, cx: &Context<'_>) -> Option<bool> {
        let consumer = self.consumers.get(key)?;
        let mut parts = consumer.attachments.iter();
        let part = parts.find(|part| part.attached == delivery.consumer)?;
        if let AttachmentSource::Queue(_) = part.source {
            return None;
        }
        let (subscribed, record) = (
            consumer.info.destination.as_ref()?,
            cx.record_in(delivery.message, delivery.queue)?,
        );
        let forwarded = forwarding_topic(subscribed, &record, cx);
        let topic = match &forwarded {
            Some(topic) => topic.physical_name.to_str(),
            None if record.envelope.address == TOPICS => record.envelope.key.into(),
            None => return None,
        };
        Some(!self.may_receive(subscribed, &topic, cx))
    }
}
