//! Converts `[[activemq.policies]]`, and fills in ActiveMQ's defaults.

use broker::topology::DispatchStart;
use config::activemq::{
    ActivemqConfig, DeadLetterConfig, DeadLetterKind, PolicyEntryConfig, RecoveryConfig,
};
use jms::policy::{
    DeadLetterPolicy, DeadLetterQueues, DestinationPolicies, DestinationPolicy, DispatchPolicy,
    OptionalAdvisories, PendingLimit, RecoveryPolicy, SlowAckPolicy,
};

pub(super) fn policies(config: &ActivemqConfig) -> DestinationPolicies {
    let mut policies = DestinationPolicies {
        offline_subscriber_ms: positive(Some(config.offline_durable_subscriber_timeout)),
        ..DestinationPolicies::default()
    };
    policies.others.space_timeout_ms = space_timeout_ms(&PolicyEntryConfig::default(), config);
    // Of several default entries the first one counts, as of equal patterns.
    let mut has_default = false;
    for entry in &config.policies {
        let policy = policy(entry, config);
        match (&entry.queue, &entry.topic) {
            (Some(queue), _) => policies.queues.push((queue.clone(), policy)),
            (None, Some(topic)) => policies.topics.push((topic.clone(), policy)),
            (None, None) if has_default => {}
            (None, None) => (policies.others, has_default) = (policy, true),
        }
    }
    policies
}

/// 0 switches a time or a limit off.
fn positive(number: Option<u64>) -> Option<u64> {
    number.filter(|number| *number > 0)
}

fn is_on(key: Option<bool>) -> bool {
    key == Some(true)
}

fn policy(entry: &PolicyEntryConfig, config: &ActivemqConfig) -> DestinationPolicy {
    let idle_ms = positive(entry.inactive_timeout_before_gc.or(Some(60_000)));
    let controls_flow = entry.producer_flow_control != Some(false);
    let shared_memory =
        positive(Some(config.memory_usage)).filter(|_| is_on(entry.vm_queue_cursor));
    let memory_limits = positive(entry.memory_limit)
        .into_iter()
        .chain(shared_memory);
    DestinationPolicy {
        is_prioritized: is_on(entry.prioritized_messages),
        is_exclusive: is_on(entry.all_consumers_exclusive_by_default),
        memory_bytes_max: memory_limits.min().filter(|_| controls_flow),
        counts_queued: is_on(entry.vm_queue_cursor),
        space_timeout_ms: space_timeout_ms(entry, config),
        idle_ms: idle_ms.filter(|_| is_on(entry.gc_inactive_destinations)),
        pending: match (
            entry.pending_message_limit,
            entry.pending_message_limit_percent,
        ) {
            (Some(count), _) => PendingLimit::Count(count),
            (None, Some(percent)) => PendingLimit::PercentOfPrefetch(percent),
            (None, None) => PendingLimit::Unlimited,
        },
        is_retroactive: is_on(entry.always_retroactive),
        recovery: entry.subscription_recovery.as_ref().and_then(recovery),
        dead_letters: entry
            .dead_letter
            .as_ref()
            .map(dead_letters)
            .unwrap_or_default(),
        advisories: OptionalAdvisories {
            no_consumer: is_on(entry.send_advisory_if_no_consumers),
            delivered: is_on(entry.advisory_for_delivery),
            dispatched: is_on(entry.advisory_for_dispatched),
            consumed: is_on(entry.advisory_for_consumed),
            discarded: is_on(entry.advisory_for_discarding_messages),
            slow_consumer: is_on(entry.advisory_for_slow_consumers),
            fast_producer: is_on(entry.advisory_for_fast_producers),
            full: is_on(entry.advisory_when_full),
            with_body: is_on(entry.include_body_for_advisory),
        },
        dispatch: DispatchPolicy {
            queue_prefetch: entry.queue_prefetch,
            browser_prefetch: entry.queue_browser_prefetch,
            topic_prefetch: entry.topic_prefetch,
            durable_prefetch: entry.durable_topic_prefetch,
            has_fixed_window: entry.use_prefetch_extension == Some(false),
            ignores_priority: entry.use_consumer_priority == Some(false),
            has_strict_order: is_on(entry.strict_order_dispatch),
            start: dispatch_start(entry),
            slow_ack: positive(entry.slow_ack_timeout).map(|timeout_ms| SlowAckPolicy {
                timeout_ms,
                closes_connection: is_on(entry.slow_ack_closes_connection),
            }),
        },
    }
}

/// As in ActiveMQ, a number of consumers without a time is awaited for one second.
fn dispatch_start(entry: &PolicyEntryConfig) -> Option<DispatchStart> {
    let consumers = entry.consumers_before_dispatch_starts.unwrap_or(0);
    let wait_ms = entry.time_before_dispatch_starts.filter(|ms| *ms > 0);
    let wait_ms = wait_ms.or((consumers > 0).then_some(1000))?;
    Some(DispatchStart { consumers, wait_ms })
}

fn space_timeout_ms(entry: &PolicyEntryConfig, config: &ActivemqConfig) -> Option<u64> {
    let timeout = entry.send_fail_if_no_space_after_timeout;
    match entry
        .send_fail_if_no_space
        .unwrap_or(config.send_fail_if_no_space)
    {
        true => Some(0),
        false => positive(timeout.or(Some(config.send_fail_if_no_space_after_timeout))),
    }
}

fn recovery(config: &RecoveryConfig) -> Option<RecoveryPolicy> {
    Some(match config {
        RecoveryConfig::FixedSize { maximum_size } => {
            RecoveryPolicy::Bytes(maximum_size.unwrap_or(64 << 10))
        }
        RecoveryConfig::FixedCount { maximum_size } => {
            RecoveryPolicy::Count(maximum_size.unwrap_or(100))
        }
        RecoveryConfig::Timed { recover_duration } => {
            RecoveryPolicy::AgeMs(recover_duration.unwrap_or(60_000))
        }
        RecoveryConfig::LastImage {} => RecoveryPolicy::Count(1),
        RecoveryConfig::None {} => return None,
    })
}

fn dead_letters(config: &DeadLetterConfig) -> DeadLetterPolicy {
    let or = |text: &Option<String>, default: &str| text.as_deref().unwrap_or(default).to_owned();
    DeadLetterPolicy {
        queues: match config.strategy {
            DeadLetterKind::Shared => {
                let named = config.dead_letter_queue.clone();
                named.map(DeadLetterQueues::Shared).unwrap_or_default()
            }
            DeadLetterKind::Individual => DeadLetterQueues::Individual {
                of_queue: (
                    or(&config.queue_prefix, "ActiveMQ.DLQ.Queue."),
                    or(&config.queue_suffix, ""),
                ),
                of_topic: (
                    or(&config.topic_prefix, "ActiveMQ.DLQ.Topic."),
                    or(&config.topic_suffix, ""),
                ),
                is_per_subscriber: is_on(config.destination_per_durable_subscriber),
            },
            DeadLetterKind::Discarding => DeadLetterQueues::None,
        },
        drops_expired: config.process_expired == Some(false),
        keeps_non_persistent: is_on(config.process_non_persistent),
        ttl_ms: positive(config.expiration),
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use config::ServerConfig;

    use super::*;

    fn parse(text: &str) -> DestinationPolicies {
        let config = ServerConfig::parse(Path::new("troika.toml"), text, [], []);
        policies(&config.unwrap().activemq)
    }

    #[test]
    fn no_setting_means_the_defaults_of_the_front_end() {
        assert_eq!(parse(""), DestinationPolicies::default());
    }

    #[test]
    fn a_queue_in_memory_has_at_most_the_memory_of_the_broker() {
        let policies = parse(
            "[activemq]\nmemory_usage = 5\npolicies = [{ queue = 'a', vm_queue_cursor = true }, { queue = 'b' },\
             { queue = 'c', vm_queue_cursor = true, memory_limit = 4 }]",
        );
        let limits = policies.queues.iter().map(|(_, it)| it.memory_bytes_max);
        assert_eq!(limits.collect::<Vec<_>>(), [Some(5), None, Some(4)]);
    }

    #[test]
    fn an_entry_overrides_how_long_sends_wait() {
        let policies = parse(
            "[activemq]\nsend_fail_if_no_space_after_timeout = 5\n\
             policies = [{ queue = 'a', send_fail_if_no_space = true }, { queue = 'b' },\
             { queue = 'c', send_fail_if_no_space_after_timeout = 0 }]",
        );
        let timeouts = policies.queues.iter().map(|(_, it)| it.space_timeout_ms);
        assert_eq!(timeouts.collect::<Vec<_>>(), [Some(0), Some(5), None]);
        assert_eq!(policies.others.space_timeout_ms, Some(5));
    }
}
