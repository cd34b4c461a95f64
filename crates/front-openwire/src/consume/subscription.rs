//! Creates and removes the [`TopicSubscription`]s of consumers.

use std::sync::Arc;

use broker::command_batch::AckMode;
use broker::filter::Predicate;
use broker::id::QueueId;
use declarations::activemq::error::OpenwireError;
use declarations::activemq::names::subscription_queue;
use jms::{ConsumerKey, SubscriptionStep, TopicSubscription};
use openwire::{ConsumerInfo, ExceptionClass, RemoveSubscriptionInfo};

use super::selection::ConsumerSources;
use super::subscription_recovery::SubscriptionRecovery;
use super::window::PrefetchWindow;
use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};

impl OpenwireConnection {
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
                TopicSubscription::non_durable(self.session, key, topics, filter, options)
            }
        };
        let changes = match subscription.next_step(self.session, scope.cx)? {
            SubscriptionStep::Ready(queue) => {
                self.client.rights().permit_consumer(queue, scope.cx)?;
                let is_done = self.recover_durable(key, &subscription, queue, scope)?;
                return Ok(is_done.then_some((queue, subscription.mode())));
            }
            SubscriptionStep::Delete => {
                self.delete_queue(subscription.queue(), scope)?;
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
            self.change_topology(change, scope)?;
        }
        Ok(None)
    }

    pub fn remove_subscription(
        &mut self,
        info: &RemoveSubscriptionInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        let name = info
            .subscription_name
            .as_ref()
            .map(|name| name.to_str())
            .unwrap_or_default();
        let client = self.client.client_id().cloned().unwrap_or_default();
        let client = client.to_str();
        let queue = subscription_queue(&client, &name);
        if scope.cx.names.queue(&queue).is_none() {
            // The queue never existed, or the deletion that this command requested is done.
            if self.waiting.has_removed(&queue) {
                self.respond(info.base, scope);
                return Ok(CommandProgress::Done);
            }
            let message = format!(
                "No durable subscription exists for clientID: {client} and subscriptionName: {name}"
            );
            return Err(OpenwireError::new(
                ExceptionClass::InvalidDestination,
                message,
            ));
        }
        self.delete_queue(queue.as_str().into(), scope)?;
        self.waiting.remove_queue(&queue);
        Ok(CommandProgress::Retry)
    }
}
