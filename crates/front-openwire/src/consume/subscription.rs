//! Topic subscriptions: a queue bound to the topic address by patterns and a filter.
//!
//! A durable subscription has a queue named after client and subscription. The arguments of the
//! binding record the topic and selector; if they differ, the subscription is recreated. A
//! non-durable subscription has a queue that is deleted with its connection.

use std::sync::Arc;

use broker::command_batch::{AckMode, Command as Ask, DeleteCondition};
use broker::filter::Predicate;
use broker::id::{Durability, NamespaceId, QueueId, SessionId, Token};
use broker::topology::{BindingTarget, BindingTargetName, QueueOptions, QueueSpec, TopologyChange};
use declarations::activemq::destination::{DestinationName, pattern};
use declarations::activemq::error::{OpenwireError, RefusedOperation};
use declarations::activemq::names::{LISTENER, TOPICS, subscription_queue};
use declarations::activemq::takeover::binding_arguments;
use openwire::{ConsumerInfo, DestinationKind, ExceptionClass, RemoveSubscriptionInfo};

use super::consumer::ConsumerKey;
use super::selection::foreign;
use super::subscription_recovery::SubscriptionRecovery;
use super::window::PrefetchWindow;
use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::policy::DestinationPolicies;

/// The queue and bindings of a topic consumer.
pub(crate) struct TopicSubscription {
    queue: Arc<str>,
    durability: Durability,
    owner: Option<SessionId>,
    /// Source addresses and keys.
    bindings: Vec<(Arc<str>, Arc<str>)>,
    filter: Option<Arc<Predicate>>,
    /// Topic and selector as the subscriber wrote them.
    arguments: Arc<[u8]>,
    /// Whether a new subscription first gets messages that other durable subscriptions still hold.
    recovers: bool,
    options: QueueOptions,
}

impl TopicSubscription {
    pub fn of(
        conn: &OpenwireConnection,
        info: &ConsumerInfo,
        topics: &[DestinationName],
        filter: Option<Arc<Predicate>>,
        policies: &DestinationPolicies,
    ) -> Result<TopicSubscription, OpenwireError> {
        let edges: Vec<(Arc<str>, Arc<str>)> = topics
            .iter()
            .map(|place| match place.kind {
                DestinationKind::TempTopic => (Arc::from(&*place.name), Arc::from("")),
                _ => (Arc::from(TOPICS), Arc::from(pattern(&place.name))),
            })
            .collect();
        let Some(name) = &info.subscription_name else {
            let consumer = info.consumer_id.clone().unwrap_or_default();
            let (session, value) = (consumer.session_id, consumer.value);
            let queue = format!("{LISTENER}{:x}.{session}.{value}", conn.session.0);
            return Ok(TopicSubscription {
                queue: queue.into(),
                durability: Durability::Volatile,
                owner: Some(conn.session),
                bindings: edges,
                filter,
                arguments: [].into(),
                recovers: false,
                options: policies.listener_options(topics, info),
            });
        };
        let client = conn.client.client_id().ok_or_else(|| {
            OpenwireError::jms(
                "You cannot create a durable subscriber without specifying a unique clientID",
            )
        })?;
        if topics
            .iter()
            .any(|place| place.kind == DestinationKind::TempTopic)
        {
            return Err(OpenwireError::jms(
                "Cannot create a durable subscription for a temporary topic",
            ));
        }
        let queue = subscription_queue(&client.to_str(), &name.to_str());
        Ok(TopicSubscription {
            options: policies.durable_options(&queue, edges.iter().map(|(_, key)| &**key)),
            queue: queue.into(),
            durability: Durability::Durable,
            owner: None,
            bindings: edges,
            filter,
            arguments: binding_arguments(info, topics),
            recovers: info.retroactive,
        })
    }

    /// The consumer shares its window between topics and queues. The broker does not see this
    /// window, so it is added to the limit.
    pub fn shares_window(&mut self, window: &PrefetchWindow) {
        if let Some(pending_max) = &mut self.options.pending_max {
            *pending_max += u64::from(window.prefetch());
        }
    }

    /// Messages of non-durable subscriptions are settled when they are delivered.
    pub fn mode(&self) -> AckMode {
        match self.durability {
            Durability::Durable => AckMode::Manual,
            Durability::Volatile => AckMode::Auto,
        }
    }

    /// The routing keys of its topics.
    pub fn keys(&self) -> impl Iterator<Item = &str> {
        self.bindings.iter().map(|(_, key)| &**key)
    }

    pub fn filter(&self) -> Option<Arc<Predicate>> {
        self.filter.clone()
    }

    pub fn deletion(&self, token: Token, namespace: NamespaceId) -> Ask {
        let condition = DeleteCondition {
            if_unused: true,
            if_empty: false,
        };
        Ask::DeleteQueue {
            token,
            namespace,
            name: Arc::clone(&self.queue),
            condition,
        }
    }

    fn spec(&self) -> QueueSpec {
        QueueSpec {
            auto_delete: self.durability == Durability::Volatile,
            owner: self.owner,
            options: self.options.clone(),
            ..QueueSpec::new(Arc::clone(&self.queue), self.durability)
        }
    }
}

impl OpenwireConnection {
    /// Returns the queue of a subscription once it is bound as requested; until then the command
    /// waits.
    pub fn prepare_subscription(
        &mut self,
        key: ConsumerKey,
        subscription: &TopicSubscription,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<Option<QueueId>, OpenwireError> {
        for (source, _) in &subscription.bindings {
            match scope.cx.names.address(source) {
                Some(address)
                    if &**source == TOPICS || address.spec.owner == Some(self.session) => {}
                Some(_) => return Err(foreign("topic")),
                None => {
                    let message = format!("The destination temp-topic://{source} does not exist.");
                    return Err(OpenwireError::new(
                        ExceptionClass::InvalidDestination,
                        message,
                    ));
                }
            }
        }
        let mut missing = subscription.bindings.clone();
        let mut fresh = true;
        if let Some(queue) = scope.cx.names.queue(&subscription.queue) {
            let bound = scope
                .cx
                .topology
                .bindings_to(BindingTarget::Queue(queue.id));
            let mut other = false;
            for binding in &bound {
                let source = scope.cx.topology.address_by_id(binding.spec.source);
                let source = source.map_or("", |address| &address.spec.name);
                let at = missing.iter().position(|(name, key)| {
                    **name == *source
                        && *key == binding.spec.key
                        && binding.spec.arguments == subscription.arguments
                });
                match at {
                    Some(at) if binding.spec.filter == subscription.filter => {
                        missing.remove(at);
                    }
                    Some(_) => {}
                    // Other arguments: the subscription had another topic or selector.
                    None => other |= !binding.spec.arguments.is_empty(),
                }
            }
            if other {
                // A subscription with another selector or topic replaces the old one; waiting
                // messages are lost.
                self.delete_queue(Arc::clone(&subscription.queue), scope)?;
                return Ok(None);
            }
            fresh = false;
            if missing.is_empty() {
                return Ok(Some(queue.id));
            }
        }
        if fresh {
            self.recovering = subscription.recovers.then(|| SubscriptionRecovery::of(key));
            self.change_topology(TopologyChange::DeclareQueue(subscription.spec()), scope)?;
        }
        for (source, key) in missing {
            let bind = TopologyChange::Bind {
                source,
                target: BindingTargetName::Queue(Arc::clone(&subscription.queue)),
                key,
                filter: subscription.filter.clone(),
                arguments: Arc::clone(&subscription.arguments),
            };
            self.change_topology(bind, scope)?;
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

/// The error if a subscription cannot be removed.
pub(crate) fn unsubscribing(refusal: &broker::refusal::Refusal) -> OpenwireError {
    OpenwireError::of(refusal, RefusedOperation::Unsubscribing)
}
