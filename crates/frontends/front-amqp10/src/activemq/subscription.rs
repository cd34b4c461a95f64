//! The subscriptions of topics: which one a link names, and the changes that create it.
//!
//! The links of a shared subscription need different names, so a client adds `|` and a suffix to that of the
//! subscription. With the capability `global`, the subscription has no client id.

use std::sync::Arc;

use amqp10::{Attach, ExpiryPolicy, Source, Symbols, TerminusDurability, condition};
use broker::command_batch::DeleteCondition;
use broker::filter::Predicate;
use broker::id::{QueueId, Token};
use broker::refusal::Refusal;
use broker::topology::{BindingTarget, Pattern, TopologyChange};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::destination::split_composite;
use declarations::activemq::names::subscription_queue;
use gateway::guard::Rehearsal;
use gateway::refused_change::ChangeKind;
use jms::{SubscriptionStep, TopicSubscription};
use openwire::{ConsumerInfo, Destination, DestinationKind};

use super::destination::{destination_of, kind_of};
use super::source::attach_to_subscription;
use crate::error::Amqp10Error;
use crate::node::AttachStep;
use crate::scope::Amqp10Scope;

const SHARED: &str = "shared";
const GLOBAL: &str = "global";
/// Ends the name of a shared subscription that is not durable. JMS lets a durable one have the same name.
const VOLATILE: &str = "|volatile";
/// The window of a subscriber, for pending limits that depend on it. It is the default of Qpid JMS.
const PREFETCH: u32 = 1000;

const IF_UNUSED: DeleteCondition = DeleteCondition {
    if_unused: true,
    if_empty: false,
};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SubscriptionKind {
    /// It ends with its link.
    Own,
    Durable,
    Shared,
    SharedDurable,
}

impl SubscriptionKind {
    pub fn of(source: &Source<'_>) -> SubscriptionKind {
        let is_durable = source.durable != TerminusDurability::None;
        match (source.capabilities.contains(SHARED), is_durable) {
            _ if source.dynamic => SubscriptionKind::Own,
            (false, false) => SubscriptionKind::Own,
            (false, true) => SubscriptionKind::Durable,
            (true, false) => SubscriptionKind::Shared,
            (true, true) => SubscriptionKind::SharedDurable,
        }
    }

    pub fn is_durable(self) -> bool {
        matches!(
            self,
            SubscriptionKind::Durable | SubscriptionKind::SharedDurable
        )
    }
}

/// The client id and the name of a subscription.
fn name_of<'a>(link: &'a str, capabilities: Symbols<'_>, container: &'a str) -> (&'a str, &'a str) {
    if !capabilities.contains(SHARED) {
        return (container, link);
    }
    let name = link.split_once('|').map_or(link, |(name, _)| name);
    (
        if capabilities.contains(GLOBAL) {
            ""
        } else {
            container
        },
        name,
    )
}

/// For a link from a JMS destination, or from a subscription that only its name finds.
pub(crate) fn rehearse_source(
    attach: &Attach<'_>,
    scope: &Amqp10Scope<'_, '_>,
    rehearsal: &Rehearsal<'_, '_>,
) {
    let capabilities = attach
        .source
        .map_or(attach.desired_capabilities, |it| it.capabilities);
    let (client, name) = name_of(attach.name, capabilities, &scope.client.container_id);
    let name = match attach.source.as_ref().map(SubscriptionKind::of) {
        Some(SubscriptionKind::Own) => None,
        Some(SubscriptionKind::Shared) => Some([name, VOLATILE].concat()),
        Some(SubscriptionKind::Durable | SubscriptionKind::SharedDurable) | None => {
            Some(name.to_owned())
        }
    };
    if let Some(name) = name {
        let queue = subscription_queue(client, &name);
        jms::rehearse_subscription(&queue, rehearsal);
        if attach.source.is_none()
            && let Some(queue) = scope.cx.names.queue(&queue)
            && let Ok(places) = places_of(&topics_of(queue.id, scope))
        {
            jms::rehearse_consumer(&places, rehearsal);
        }
    }
    if let Some(address) = attach.source.and_then(|it| it.address)
        && let Ok((places, _)) = split_composite(&destination_of(address, kind_of(capabilities)))
    {
        jms::rehearse_consumer(&places, rehearsal);
    }
}

/// `number` is that of the consumer in its connection.
pub(super) fn subscription_of(
    attach: &Attach<'_>,
    (number, info): (u64, &ConsumerInfo),
    topics: &[DestinationName],
    filter: Option<Arc<Predicate>>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<TopicSubscription, Amqp10Error> {
    let source = attach.source.unwrap_or_default();
    let kind = SubscriptionKind::of(&source);
    if kind == SubscriptionKind::Durable {
        scope.claim_client_id()?;
    } else if kind != SubscriptionKind::Own && info.no_local {
        return Err(Amqp10Error::invalid_field(
            "a shared subscription cannot exclude local messages",
        ));
    }
    let policies = &scope.shared.jms.settings.policies;
    let (client, name) = name_of(attach.name, source.capabilities, &scope.client.container_id);
    let selection = (
        info.selector.as_ref().map(|it| it.as_bytes()),
        info.no_local,
    );
    Ok(match kind {
        SubscriptionKind::Own => {
            let options =
                policies.listener_options(topics, PREFETCH, info.maximum_pending_message_limit);
            TopicSubscription::non_durable(
                scope.client.session,
                (0, number.cast_signed()),
                topics,
                filter,
                options,
            )
        }
        SubscriptionKind::Durable | SubscriptionKind::SharedDurable => {
            TopicSubscription::durable((client, name), topics, selection, filter, policies)?
        }
        SubscriptionKind::Shared => {
            let name = [name, VOLATILE].concat();
            TopicSubscription::durable((client, &name), topics, selection, filter, policies)?
                .until_last_consumer()
        }
    })
}

/// The queue of the subscription if it is bound as requested, else the token of the next change.
pub(super) fn prepare(
    subscription: &TopicSubscription,
    refusal: Option<Refusal>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<Result<QueueId, Token>, Amqp10Error> {
    Ok(
        match subscription.next_step(scope.client.session, scope.cx)? {
            SubscriptionStep::Ready(queue) => Ok(queue),
            SubscriptionStep::Delete => {
                refusal.map_or(Ok(()), Err)?;
                Err(scope.delete_queue(subscription.queue(), IF_UNUSED)?)
            }
            SubscriptionStep::Create(mut changes) | SubscriptionStep::Bind(mut changes) => {
                let (change, queue) = (changes.swap_remove(0), subscription.queue());
                let kind = match change {
                    TopologyChange::DeclareQueue(_) => ChangeKind::DeclareQueue,
                    _ => ChangeKind::Bind,
                };
                Err(scope.change_topology(change, (kind, &queue), refusal)?)
            }
        },
    )
}

/// A link of a durable subscription was closed. The subscription stays while other links share it.
pub(super) fn unsubscribe(queue: QueueId, scope: &mut Amqp10Scope<'_, '_>) {
    if let Some(queue) = scope.cx.topology.queue_by_id(queue) {
        // It also stays if the user has lost its rights.
        let _ = scope.delete_queue(Arc::clone(&queue.spec.name), IF_UNUSED);
    }
}

/// The topics of a subscription, as a composite name. It is empty if the creation was interrupted.
fn topics_of(queue: QueueId, scope: &Amqp10Scope<'_, '_>) -> String {
    // Only the bindings of the subscriber have arguments.
    let bindings = scope.cx.topology.bindings_to(BindingTarget::Queue(queue));
    let own = bindings
        .iter()
        .filter(|binding| !binding.spec.arguments.is_empty());
    Vec::from_iter(own.map(|binding| binding.spec.key.replace(Pattern::MANY, ">"))).join(",")
}

fn places_of(topics: &str) -> Result<Vec<DestinationName>, Amqp10Error> {
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    Ok(split_composite(&Destination::topic(topics))?.0)
}

/// A client asks for a durable subscription by its name. Qpid JMS then closes the link, to unsubscribe.
pub(crate) fn attach_without_source(
    attach: &Attach<'_>,
    scope: &mut Amqp10Scope<'_, '_>,
) -> Result<AttachStep, Amqp10Error> {
    let (client, name) = name_of(
        attach.name,
        attach.desired_capabilities,
        &scope.client.container_id,
    );
    let Some(queue) = scope.cx.names.queue(&subscription_queue(client, name)) else {
        let text = format!("no durable subscription '{name}' exists for the client id '{client}'");
        return Err(Amqp10Error::new(condition::NOT_FOUND, text));
    };
    let topics = topics_of(queue.id, scope);
    let (places, rights) = (places_of(&topics)?, &scope.client.rights);
    let may_read = (scope.shared.jms.state(scope.cx.names))
        .authorize_consumer(&places, rights, scope.cx)
        .is_ok();
    if !may_read {
        // The usual refusal would tell the topics.
        let text = format!("not authorized to read the topics of the subscription '{name}'");
        return Err(Amqp10Error::new(condition::UNAUTHORIZED_ACCESS, text));
    }
    if !attach.desired_capabilities.contains(GLOBAL) {
        scope.claim_client_id()?;
    }
    let address = [DestinationKind::Topic.prefix(), &topics].concat();
    let source = Source {
        address: Some(&address),
        durable: TerminusDurability::UnsettledState,
        expiry_policy: ExpiryPolicy::Never,
        capabilities: Symbols::of(&["topic"]),
        ..Source::default()
    };
    attach_to_subscription(queue.id, Destination::topic(&*topics), &source, scope)
}
