//! Creates and removes the [`TopicSubscription`]s of consumers.

use std::sync::Arc;

use broker::command_batch::AckMode;
use broker::filter::Predicate;
use broker::id::QueueId;
use declarations::activemq::error::OpenwireError;
use declarations::activemq::names::subscription_queue;
use declarations::activemq::sharing::is_queue_held;
use jms::{ConsumerKey, ConsumerSources, SubscriptionStep, TopicSubscription};
use openwire::{ConsumerInfo, RemoveSubscriptionInfo};

use super::consumers::OpenwireConsumers;
use super::subscription_recovery::SubscriptionRecovery;
use super::window::PrefetchWindow;
use crate::wire::scope::OpenwireScope;
use crate::wire::waiting::{CommandProgress, CommandResult};

impl OpenwireConsumers {
    /// Returns the queue of a consumer's subscription once it is bound as requested, and has recovered its messages.
    /// Until then the command waits.
    pub fn prepare_subscription(
        &mut self,
        key: ConsumerKey,
        info: &ConsumerInfo,
        wanted: &ConsumerSources,
        filter: Option<Arc<Predicate>>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<(QueueId, AckMode)>, OpenwireError> {
        let (policies, topics) = (&scope.jms.settings.policies, &wanted.topics);
        let subscription = match (&info.subscription_name, &info.client_id) {
            (Some(name), Some(client)) => {
                let (client, name) = (client.to_str(), name.to_str());
                let selection = (
                    info.selector.as_ref().map(|it| it.as_bytes()),
                    info.no_local,
                );
                TopicSubscription::durable((&client, &name), topics, selection, filter, policies)?
            }
            (Some(_), None) => {
                return Err(OpenwireError::jms(
                    "You cannot create a durable subscriber without specifying a unique clientID",
                ));
            }
            (None, _) => {
                let prefetch = PrefetchWindow::new(info.prefetch_size).prefetch();
                let limit = info.maximum_pending_message_limit;
                let mut options = policies.listener_options(topics, prefetch, limit);
                // The broker does not see a window that topics share with queues, so it is added to the limit.
                if !wanted.queues.is_empty() {
                    options.pending_max = options.pending_max.map(|max| max + u64::from(prefetch));
                }
                TopicSubscription::non_durable(scope.session, key, topics, filter, options)
            }
        };
        let changes = match subscription.next_step(scope.session, scope.cx)? {
            SubscriptionStep::Ready(queue) => {
                scope.client.rights().permit_consumer(queue, scope.cx)?;
                scope.client.has_held_subscription |=
                    scope.vhost.networks.migration.mode().is_some()
                        && is_queue_held(&subscription.queue(), scope.cx.names) == Some(true);
                let is_done = self.recover_durable(key, &subscription, queue, scope)?;
                return Ok(is_done.then_some((queue, subscription.mode())));
            }
            SubscriptionStep::Delete => {
                scope.delete_queue(subscription.queue())?;
                return Ok(None);
            }
            SubscriptionStep::Create(changes) => {
                let recovers = info.retroactive && info.subscription_name.is_some();
                self.recovering = recovers.then(|| SubscriptionRecovery::of(key));
                changes
            }
            SubscriptionStep::Bind(changes) => changes,
        };
        for change in changes {
            scope.change_topology(change)?;
        }
        Ok(None)
    }
}

pub(crate) fn remove_subscription(
    info: &RemoveSubscriptionInfo,
    scope: &mut OpenwireScope<'_, '_>,
) -> CommandResult {
    let name = info.subscription_name.as_ref().map(|name| name.to_str());
    let (client, name) = (scope.client.client_id_text(), name.unwrap_or_default());
    let queue = subscription_queue(&client, &name);
    if scope.cx.names.queue(&queue).is_none() {
        // The queue never existed, or the deletion that this command requested is done.
        if scope.wire.waiting.has_removed(&queue) {
            return scope.complete(info.base);
        }
        let message = format!(
            "No durable subscription exists for clientID: {client} and subscriptionName: {name}"
        );
        return Err(OpenwireError::invalid_destination(message));
    }
    scope.delete_queue(queue.as_str().into())?;
    scope.wire.waiting.remove_queue(&queue);
    Ok(CommandProgress::Retry)
}
