//! Ends the consumers whose destination the user may no longer read.
//!
//! A JMS consumer gets no further message, and is then closed like a [slow one](super::ack_watch): its client can still
//! say what the application has seen. A wildcard that stays permitted only leaves the queues that are not.

use broker::id::{ConsumerId as Attached, QueueId};
use declarations::activemq::destination::split_composite;
use declarations::activemq::error::OpenwireError;
use gateway::guard::RightsReview;
use jms::{ConsumerKey, JmsRights};
use openwire::BaseCommand;

use super::ack_watch::AckWatch;
use super::attachments::{AttachmentSource, QueueAttachments};
use super::consumer::OpenwireConsumer;
use super::requeue::LastDelivered;
use crate::connection::OpenwireConnection;
use crate::wire::scope::OpenwireScope;

/// What a review does to a consumer.
enum ConsumerChange {
    End(OpenwireError),
    Leave(Attached),
    /// Its wildcard has left this queue, which the user may read again.
    Return(QueueId),
}

impl OpenwireConsumer {
    fn review(&self, review: &RightsReview<'_, '_>) -> Result<Vec<ConsumerChange>, OpenwireError> {
        if let Some(destination) = &self.info.destination {
            let (places, _) = split_composite(destination)?;
            JmsRights(review.rights).authorize_reading(&places, review.cx)?;
        }
        let (attachments, mut changes) = (&self.attachments, Vec::new());
        for part in attachments.iter() {
            match (review.check_queue(part.queue), &part.source) {
                (Ok(()), _) => {}
                (Err(_), AttachmentSource::Queue(_)) if attachments.is_shared() => {
                    changes.push(ConsumerChange::Leave(part.attached));
                }
                (Err(forbidden), _) => return Err(forbidden.into()),
            }
        }
        let left = attachments.left.iter().copied();
        let permitted = left.filter(|queue| review.check_queue(*queue).is_ok());
        changes.extend(permitted.map(ConsumerChange::Return));
        Ok(changes)
    }
}

impl OpenwireConnection {
    pub fn review_rights(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if scope.wire.lifecycle.is_closing() {
            return;
        }
        let mut changes = Vec::new();
        let bridged = scope.client.rights().review(scope.cx, |review| {
            let is_ending =
                |it: &OpenwireConsumer| it.ack_watch.as_ref().is_some_and(|it| it.is_told());
            for consumer in self.consumers.iter().filter(|it| !is_ending(it)) {
                let key = (consumer.id.session_id, consumer.id.value);
                let own = consumer.review(review);
                let own = own.unwrap_or_else(|failure| vec![ConsumerChange::End(failure)]);
                changes.extend(own.into_iter().map(|change| (key, change)));
            }
            let forwarder = self.forwarder.as_ref();
            forwarder.map_or(Ok(()), |it| it.check_again(review))
        });
        if let Err(reason) = bridged {
            return scope.abort(&reason);
        }
        for (key, change) in changes {
            match change {
                ConsumerChange::End(failure) => self.revoke(key, failure, scope),
                ConsumerChange::Leave(attached) => {
                    scope.detach(attached);
                    if let Some(part) = self.consumers.detach(attached)
                        && let Some(consumer) = self.consumers.get_mut(key)
                    {
                        consumer.attachments.left.push(part.queue);
                        self.consumers.touch(key);
                    }
                }
                ConsumerChange::Return(id) => {
                    if let Some(consumer) = self.consumers.get_mut(key) {
                        consumer.attachments.left.retain(|queue| *queue != id);
                    }
                    if let Some(queue) = scope.cx.topology.queue_by_id(id) {
                        self.consumers.follow(key, id, &queue.spec.name, scope);
                    }
                }
            }
        }
    }

    fn revoke(
        &mut self,
        key: ConsumerKey,
        failure: OpenwireError,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let Some(consumer) = self.consumers.get_mut(key) else {
            return;
        };
        if let Some(opening) = &mut consumer.opening {
            return opening.refuse(failure);
        }
        if scope.wire.stomp.is_some() {
            let connections = &mut scope.cx.connections;
            connections.log_refusal(scope.session, format_args!("{}", failure.message));
            scope.cancel_subscription(key.1, &failure.message);
            return self.close_consumer(key, LastDelivered::Unknown, scope);
        }
        scope.fail(BaseCommand::default(), &failure);
        consumer.ack_watch = Some(Box::new(AckWatch::tell(&consumer.id, scope)));
        consumer.forget(key, scope);
        for attached in Vec::from_iter(consumer.attachments.iter().map(|it| it.attached)) {
            scope.detach(attached);
            self.consumers.detach(attached);
        }
        if let Some(consumer) = self.consumers.get_mut(key) {
            // It follows no further queue, also none that waits for a backend.
            consumer.attachments = QueueAttachments::new(Vec::new(), false);
        }
    }
}
