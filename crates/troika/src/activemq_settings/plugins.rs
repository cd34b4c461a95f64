//! Converts the settings of ActiveMQ's plugins.

use config::activemq::{ActivemqConfig, RedeliveryConfig, RedeliveryPolicyConfig};
use jms::{ActivemqPlugins, RedeliveryPlugin, RedeliveryPolicy, TimeStampingPlugin};

pub(super) fn plugins(config: &ActivemqConfig) -> ActivemqPlugins {
    let time_stamping = config.time_stamping_plugin.as_ref();
    ActivemqPlugins {
        statistics: config.statistics_plugin,
        forces_persistence: config.force_persistent,
        time_stamping: time_stamping.map(|config| TimeStampingPlugin {
            default_ttl_ms: config.zero_expiration_override,
            ttl_ms_max: config.ttl_ceiling,
            future_only: config.future_only,
        }),
        redelivery: config.redelivery_plugin.as_ref().map(redelivery),
    }
}

fn redelivery(config: &RedeliveryConfig) -> RedeliveryPlugin {
    let mut plugin = RedeliveryPlugin {
        queues: Vec::new(),
        topics: Vec::new(),
        default: None,
        dead_letters_unmatched: config.fallback_to_dead_letter,
        dead_letters_exhausted: config.send_to_dlq_if_max_retries_exceeded,
    };
    for entry in &config.policies {
        match (&entry.queue, &entry.topic) {
            (Some(pattern), _) => plugin.queues.push((pattern.clone(), policy(entry))),
            (None, Some(pattern)) => plugin.topics.push((pattern.clone(), policy(entry))),
            (None, None) => _ = plugin.default.get_or_insert(policy(entry)),
        }
    }
    plugin
}

fn policy(config: &RedeliveryPolicyConfig) -> RedeliveryPolicy {
    let multiplier = config.back_off_multiplier.as_f64();
    let multiplier = multiplier.filter(|_| config.use_exponential_back_off);
    RedeliveryPolicy {
        redeliveries_max: config.maximum_redeliveries.try_into().ok(),
        first_delay_ms: config.initial_redelivery_delay,
        delay_ms: config.redelivery_delay,
        growth_permille: multiplier.map_or(0, |it| (it * 1000.0).round() as u64),
        delay_ms_max: config.maximum_redelivery_delay.try_into().ok(),
        spread_percent: match config.use_collision_avoidance {
            true => config.collision_avoidance_percent,
            false => 0,
        },
    }
}
