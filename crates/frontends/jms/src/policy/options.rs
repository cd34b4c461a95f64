//! The options that destination policies give to the queues of JMS clients: those that were created by use, and
//! those of subscriptions. A queue that an AMQP client has declared keeps its own.
//!
//! Caveat: a subscription has one queue for all its topics. It takes the policy of the first one, and that of a
//! wildcard is looked up as if it was a name.

use std::sync::Arc;

use broker::id::Durability;
use broker::topology::{
    BindingTarget, DeadLetter, Pattern, Queue, QueueOptions, QueueSpec, RemovalOptions, Topology,
};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::names::{DEAD_LETTERS, SubscriptionQueue, dead_letter};
use openwire::DestinationKind;

use super::{
    DeadLetterPolicy, DeadLetterQueues, DestinationPolicies, DestinationPolicy, PendingLimit,
};

/// A longer name of a dead-letter queue is replaced by [`DEAD_LETTERS`].
const NAME_BYTES_MAX: usize = 255;

impl DestinationPolicies {
    /// The options of a queue that a JMS client creates by using it.
    fn queue_options(&self, name: &str) -> QueueOptions {
        let policy = self.named(DestinationKind::Queue, name);
        let target = match &policy.dead_letters.queues {
            DeadLetterQueues::Shared(queue) => Some(queue.clone()),
            DeadLetterQueues::Individual {
                of_queue: (prefix, suffix),
                ..
            } => Some(format!("{prefix}{name}{suffix}")),
            DeadLetterQueues::None => None,
        };
        let (dead_letter, mut removal) = policy.dead_letters.options(name, target);
        removal.is_idle_only_if_empty = policy.idle_ms.is_some();
        QueueOptions {
            dead_letter,
            idle_ms: policy.idle_ms,
            dispatch_start: policy.dispatch.start,
            removal: removal.unless_default(),
            ..policy.priorities()
        }
    }

    /// The options of a durable subscription's queue that is bound with these keys.
    pub fn durable_options<'k>(
        &self,
        queue: &str,
        keys: impl Iterator<Item = &'k str>,
    ) -> QueueOptions {
        let keys: Vec<&str> = keys.collect();
        let first = keys.iter().min().copied().unwrap_or_default();
        let policy = self.named(DestinationKind::Topic, &first.replace(Pattern::MANY, ">"));
        let mut key_affixes = None;
        let target = match &policy.dead_letters.queues {
            DeadLetterQueues::Shared(queue) => Some(queue.clone()),
            DeadLetterQueues::Individual {
                of_topic: (prefix, suffix),
                is_per_subscriber,
                ..
            } => {
                let suffix = match SubscriptionQueue::of(queue) {
                    Some(SubscriptionQueue::Durable { client, name }) if *is_per_subscriber => {
                        format!(".{client}:{name}{suffix}")
                    }
                    Some(_) | None => suffix.clone(),
                };
                if keys.len() == 1 && Pattern::new(first).is_exact() {
                    Some(format!("{prefix}{first}{suffix}"))
                } else {
                    key_affixes = Some((Arc::from(&**prefix), Arc::from(suffix)));
                    Some(DEAD_LETTERS.to_owned())
                }
            }
            DeadLetterQueues::None => None,
        };
        let (dead_letter, mut removal) = policy.dead_letters.options(queue, target);
        removal.key_affixes = key_affixes;
        QueueOptions {
            dead_letter,
            idle_ms: self.offline_subscriber_ms,
            removal: removal.unless_default(),
            ..policy.priorities()
        }
    }

    /// The options of a non-durable subscription. Its consumer may ask for a lower pending limit.
    pub fn listener_options(
        &self,
        topics: &[DestinationName],
        prefetch: u32,
        requested_limit: i32,
    ) -> QueueOptions {
        let policy = topics.first().map_or(&self.others, |topic| self.of(topic));

        let limit = match policy.pending {
            PendingLimit::Count(count) => Some(count),
            PendingLimit::PercentOfPrefetch(percent) => {
                Some(u64::from(prefetch).saturating_mul(percent) / 100)
            }
            PendingLimit::Unlimited => None,
        };
        let requested = u64::try_from(requested_limit).ok();
        let requested = requested.filter(|requested| *requested > 0);
        let removal = RemovalOptions {
            reports_overflow: policy.advisories.discarded,
            ..RemovalOptions::default()
        };
        QueueOptions {
            pending_max: limit.into_iter().chain(requested).min(),
            removal: removal.unless_default(),
            ..policy.priorities()
        }
    }

    /// The options that an existing queue should have; `None` if policies have no say in them.
    pub(crate) fn options_of(&self, queue: &Queue, topology: &Topology) -> Option<QueueOptions> {
        let name = &queue.spec.name;
        match SubscriptionQueue::of(name) {
            None => queue.spec.implicit.then(|| self.queue_options(name)),
            Some(SubscriptionQueue::Volatile) => None,
            Some(SubscriptionQueue::Durable { .. }) => {
                // Only the bindings of the subscriber have arguments.
                let bound = topology.bindings_to(BindingTarget::Queue(queue.id));
                let own = bound
                    .iter()
                    .filter(|binding| !binding.spec.arguments.is_empty());
                Some(self.durable_options(name, own.map(|binding| &*binding.spec.key)))
            }
        }
    }

    /// A queue that a JMS client creates by using it.
    pub fn implicit_queue(&self, name: &str) -> QueueSpec {
        QueueSpec {
            implicit: true,
            options: self.queue_options(name),
            ..QueueSpec::new(name, Durability::Durable)
        }
    }
}

impl DestinationPolicy {
    fn priorities(&self) -> QueueOptions {
        match self.is_prioritized {
            // JMS has ten priorities, and 4 is its default.
            true => QueueOptions {
                priority_max: Some(9),
                priority_default: 4,
                ..QueueOptions::default()
            },
            false => QueueOptions::default(),
        }
    }
}

impl DeadLetterPolicy {
    /// A queue that is its own target passes its poison messages to the [last resort](DeadLetter::LAST_RESORT_QUEUE).
    fn options(&self, queue: &str, target: Option<String>) -> (Option<DeadLetter>, RemovalOptions) {
        let target = target
            .as_deref()
            .map(|name| match name.len() > NAME_BYTES_MAX {
                true => DEAD_LETTERS,
                false => name,
            });
        // The fallback of consumers already names the default queue.
        let Some(target) = target.filter(|target| [*target, queue] != [DEAD_LETTERS; 2]) else {
            let removal = RemovalOptions {
                ignores_fallback: queue != DEAD_LETTERS,
                ..RemovalOptions::default()
            };
            return (None, removal);
        };
        let dead_letter = DeadLetter {
            key: Some(target.into()),
            persistent_only: !self.keeps_non_persistent,
            ..dead_letter()
        };
        let removal = RemovalOptions {
            drops_expired: self.drops_expired,
            makes_persistent: self.keeps_non_persistent,
            dead_letter_ttl_ms: self.ttl_ms,
            ..RemovalOptions::default()
        };
        (Some(dead_letter), removal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use declarations::activemq::names::queue_options;

    /// Else a start would log changes of all queues.
    #[test]
    fn without_policies_queues_have_the_options_that_the_broker_gives_them() {
        let policies = DestinationPolicies::default();
        for name in ["orders", DEAD_LETTERS] {
            assert_eq!(policies.queue_options(name), queue_options(name));
        }
        let options = policies.durable_options("amq.sub.a.b", ["x.#", "y"].into_iter());
        assert_eq!(options, queue_options("amq.sub.a.b"));
    }

    #[test]
    fn only_a_discarding_policy_leaves_a_queue_without_a_target() {
        let mut policies = DestinationPolicies::default();
        policies.others.dead_letters.queues = DeadLetterQueues::None;
        let options = policies.queue_options("orders");
        assert!(options.dead_letter.is_none() && options.has_removal(|it| it.ignores_fallback));
    }

    #[test]
    fn a_name_that_is_too_long_loses_no_dead_letter() {
        let mut policies = DestinationPolicies::default();
        policies.others.dead_letters.queues = DeadLetterQueues::Individual {
            of_queue: ("DLQ.".into(), String::new()),
            of_topic: Default::default(),
            is_per_subscriber: false,
        };
        let options = policies.queue_options(&"q".repeat(NAME_BYTES_MAX));
        assert_eq!(options.dead_letter, Some(dead_letter()));
    }
}
