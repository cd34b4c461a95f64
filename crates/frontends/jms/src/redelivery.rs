//! ActiveMQ's redelivery plugin: a message that a consumer gives up returns to its queue after a delay.
//!
//! One log entry settles the message and stores it as a delayed one, with the number of its redeliveries in the
//! envelope.

use std::sync::Arc;

use broker::command_batch::{DeliveryOutcome, ForwardOptions};
use broker::event::Delivery;
use broker::record::Envelope;
use broker::topology::{QueueSpec, QueueType};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::names::SubscriptionQueue;
use declarations::activemq::wildcard;
use gateway::frontend::Context;
use openwire::DestinationKind;

use crate::policy::DestinationPolicies;

/// A year.
const DELAY_MS_MAX: f64 = 365.0 * 24.0 * 3600.0 * 1000.0;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RedeliveryPlugin {
    /// By patterns.
    pub queues: Vec<(String, RedeliveryPolicy)>,
    pub topics: Vec<(String, RedeliveryPolicy)>,
    pub default: Option<RedeliveryPolicy>,
    /// Whether a message without a policy is dead-lettered. Otherwise it is discarded.
    pub dead_letters_unmatched: bool,
    /// The same for a message after its last redelivery.
    pub dead_letters_exhausted: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct RedeliveryPolicy {
    pub redeliveries_max: Option<u32>,
    pub first_delay_ms: u64,
    /// The later delays, unless they grow.
    pub delay_ms: u64,
    /// Above 1000, each delay is this many thousandths of the one before.
    pub growth_permille: u64,
    pub delay_ms_max: Option<u64>,
    /// Each later delay is up to this much shorter or longer, at random.
    pub spread_percent: u8,
}

impl RedeliveryPolicy {
    /// The delay of a message that was redelivered so often before, without the spread.
    fn delay_ms(&self, redeliveries: u32) -> u64 {
        let ms = match redeliveries {
            0 => self.first_delay_ms as f64,
            _ if self.growth_permille <= 1000 => self.delay_ms as f64,
            _ => {
                let factor = (self.growth_permille as f64 / 1000.0).powf(redeliveries.into());
                let max = self.delay_ms_max.unwrap_or(u64::MAX);
                match self.first_delay_ms as f64 * factor {
                    grown if grown > max as f64 => max.max(self.delay_ms) as f64,
                    grown => grown,
                }
            }
        };
        ms.min(DELAY_MS_MAX).round() as u64
    }

    fn spread_delay_ms(&self, redeliveries: u32, random: u64) -> u64 {
        let ms = self.delay_ms(redeliveries);
        let spread = match redeliveries {
            0 => 0,
            _ => ms * u64::from(self.spread_percent.min(100)) / 100,
        };
        ms - spread + random % (2 * spread + 1)
    }
}

impl RedeliveryPlugin {
    fn policy(&self, kind: DestinationKind, name: &str) -> Option<&RedeliveryPolicy> {
        let entries = match kind {
            DestinationKind::Queue => &self.queues[..],
            DestinationKind::Topic => &self.topics[..],
            DestinationKind::TempQueue | DestinationKind::TempTopic => &[],
        };
        let entries = entries.iter().map(|(pattern, policy)| (&**pattern, policy));
        wildcard::closest(entries, name).or(self.default.as_ref())
    }

    /// `topic` is that of the messages, if the queue belongs to a subscription.
    fn policy_of(
        &self,
        queue: &QueueSpec,
        topic: Option<&DestinationName>,
    ) -> Option<&RedeliveryPolicy> {
        match (SubscriptionQueue::of(&queue.name), topic, queue.owner) {
            (Some(_), Some(topic), _) => self.policy(topic.kind, &topic.name),
            (Some(_), None, _) | (None, _, Some(_)) => self.default.as_ref(),
            (None, _, None) => self.policy(DestinationKind::Queue, &queue.name),
        }
    }

    /// What becomes of a rejected message that was redelivered `count` times. `None`: it is a dead letter.
    pub fn outcome(
        &self,
        queue: &QueueSpec,
        destination: Option<&DestinationName>,
        count: u32,
        cx: &mut Context<'_>,
    ) -> Option<DeliveryOutcome> {
        // A stream has kept the message, and a queue that knows duplicates would drop it.
        let can_return = queue.queue_type != QueueType::Stream
            && queue.effective_options().deduplication.is_none();
        if !can_return {
            return None;
        }
        let discard_unless = |is_kept: bool| (!is_kept).then_some(DeliveryOutcome::Discard);
        let Some(policy) = self.policy_of(queue, destination) else {
            return discard_unless(self.dead_letters_unmatched);
        };

        if policy.redeliveries_max.is_some_and(|max| count >= max) {
            return discard_unless(self.dead_letters_exhausted);
        }
        let delay_ms = policy.spread_delay_ms(count, (cx.entropy)());
        Some(DeliveryOutcome::Forward(ForwardOptions {
            address: "".into(),
            key: Arc::clone(&queue.name),
            partition: None,
            queue: None,
            due: Some(cx.now.plus(delay_ms)),
            token: None,
            attempts: count.saturating_add(1),
        }))
    }

    /// A queue looks idle while its messages wait for their redelivery. So it stays for the longest delay, too.
    pub(crate) fn keep_idle_queues(&self, destinations: &mut DestinationPolicies) {
        let policies = self.queues.iter().map(|(_, policy)| policy);
        let longest = policies.chain(&self.default).map(|policy| {
            let last = policy.redeliveries_max.unwrap_or(u32::MAX);
            let delays = [0, 1, last.saturating_sub(1)].map(|count| policy.delay_ms(count));
            let ms = delays.into_iter().max().unwrap_or(0);
            ms.saturating_mul(100 + u64::from(policy.spread_percent)) / 100
        });
        let longest = longest.max().unwrap_or(0);
        let entries = destinations.queues.iter_mut().map(|(_, policy)| policy);
        for policy in entries.chain([&mut destinations.others]) {
            policy.idle_ms = policy.idle_ms.map(|ms| ms.saturating_add(longest));
        }
    }

    /// The delay of a message that was redelivered so often before, without the spread; 0 without a policy.
    pub fn delay_ms(&self, kind: DestinationKind, name: &str, redeliveries: u32) -> u64 {
        let policy = self.policy(kind, name);
        policy.map_or(0, |policy| policy.delay_ms(redeliveries))
    }
}

/// The redeliveries of a message up to its last delay. RocketMQ's retries count in the same field, but go to topics.
pub fn delayed_redeliveries(envelope: &Envelope<'_>) -> u32 {
    match envelope.address.is_empty() {
        true => envelope.attempts,
        false => 0,
    }
}

/// The counter that the consumer sees. JMS does not distinguish redelivery from attempts: a redelivered message has a
/// counter of at least 1.
pub fn redelivery_counter(delivery: &Delivery, envelope: &Envelope<'_>) -> u32 {
    let in_queue = delivery.counts.attempts.max(delivery.redelivered.into());
    in_queue.saturating_add(delayed_redeliveries(envelope))
}

#[cfg(test)]
mod tests {
    use super::*;

    const FIXED: RedeliveryPolicy = RedeliveryPolicy {
        redeliveries_max: None,
        first_delay_ms: 100,
        delay_ms: 300,
        growth_permille: 0,
        delay_ms_max: None,
        spread_percent: 0,
    };

    #[test]
    fn delays_grow_up_to_their_limit() {
        let growing = |growth_permille, delay_ms_max| RedeliveryPolicy {
            growth_permille,
            delay_ms_max,
            ..FIXED
        };
        for (policy, expected) in [
            (FIXED, [100, 300, 300, 300]),
            (growing(1500, None), [100, 150, 225, DELAY_MS_MAX as u64]),
            (growing(5000, Some(2000)), [100, 500, 2000, 2000]),
            (growing(5000, Some(200)), [100, 300, 300, 300]),
        ] {
            let delays = [0, 1, 2, u32::MAX].map(|count| policy.delay_ms(count));
            assert_eq!(delays, expected, "{policy:?}");
        }
    }

    #[test]
    fn only_later_delays_are_spread() {
        let policy = RedeliveryPolicy {
            spread_percent: 10,
            ..FIXED
        };
        let delays = |count| (0..200).map(move |random| policy.spread_delay_ms(count, random));
        assert!(delays(0).all(|ms| ms == 100));
        assert_eq!((delays(1).min(), delays(1).max()), (Some(270), Some(330)));
    }
}
