//! Translates the configuration for the engine.

use std::time::Duration;

use broker::memory::MEMORY_LIMIT_MIN;
use broker::node::Retention;
use broker::timeline::TimelineSettings;
use broker::topology::TopologyLimits;
use cluster::ReplicaSettings;
use config::{ClusterConfig, ConfiguredRole, RetentionConfig, ServerConfig};
use engine::EngineSettings;
use store::ScrubPace;

use crate::system::alarm::AlarmLimits;

const VOLATILE_BYTES: u64 = 32 << 20;

/// By default, volatile messages alone cannot raise the memory alarm, which would block the publishers of all users.
fn volatile_bytes(config: &ServerConfig) -> u64 {
    let limit = AlarmLimits::of(config).memory_bytes;
    match config.limits.volatile_bytes {
        Some(bytes) => bytes as u64,
        None if limit < MEMORY_LIMIT_MIN => VOLATILE_BYTES,
        None => VOLATILE_BYTES.min(limit / 8),
    }
}

pub fn engine_settings(config: &ServerConfig) -> EngineSettings {
    let cached = config.activemq.cached_bytes_max().unwrap_or(u64::MAX);
    EngineSettings {
        data_dir: config.data_dir.0.clone(),
        topology_limits: topology_limits(config),
        retention: retention(&config.retention),
        retention_file_bytes: config.limits.retention_file_bytes.unwrap_or(0),
        garbage_bytes_min: config.compaction.garbage_bytes_min,
        compaction_bytes_per_second: config.compaction.bytes_per_second,
        scrub: (config.scrub.bytes_per_second > 0).then(|| ScrubPace {
            bytes_per_second: config.scrub.bytes_per_second,
            pause: Duration::from_secs(config.scrub.pause_seconds.into()),
        }),
        sync_pause_max: Duration::from_micros(config.limits.sync_pause_us),
        volatile_bytes: cached.min(volatile_bytes(config)) as usize,
        timelines: TimelineSettings {
            bytes_max: config.timeline.bytes,
            records_sampled: config.timeline.sampled,
        },
        lite_topic_idle_ms_min: config.rocketmq.lite_topic_min_idle_ms,
        broker_name: config.broker.name.clone(),
        cluster_name: config.broker.cluster.clone(),
        cluster: config.cluster.as_ref().map(|cluster| ReplicaSettings {
            has_slaves: config.replication.role.is_some(),
            ..replica_settings(cluster)
        }),
        joins_as_witness: config
            .cluster
            .iter()
            .any(|it| it.role == ConfiguredRole::Witness),
    }
}

/// The engine draws the seed.
fn replica_settings(config: &ClusterConfig) -> ReplicaSettings {
    ReplicaSettings {
        machine_version_max: config.machine_version_max.unwrap_or(u32::MAX),
        ..ReplicaSettings::new(engine::SHARD, config.election_timeout(), 0)
    }
}

/// The limits for objects of all protocols.
fn topology_limits(config: &ServerConfig) -> TopologyLimits {
    let limits = TopologyLimits::default();
    let set = |limit: usize, default: usize| if limit == 0 { default } else { limit };
    TopologyLimits {
        namespaces: set(config.amqp.vhost_max, limits.namespaces),
        addresses: set(config.amqp.cluster_exchange_limit, limits.addresses),
        queues: set(config.amqp.cluster_queue_limit, limits.queues),
        policy_name_bytes: config.limits.policy_name_bytes,
        ..limits
    }
}

pub(crate) fn retention(config: &RetentionConfig) -> Retention {
    let limited = |limit: u64| (limit > 0).then_some(limit);
    Retention {
        age_ms: limited(config.hours).map(|hours| hours.saturating_mul(3_600_000)),
        bytes_max: limited(config.partition_bytes),
        keeps_unread: config.keeps_unread(),
    }
}

/// What RocketMQ's tools are told. `None`: no limit.
pub fn retention_hours(config: &RetentionConfig) -> Option<u64> {
    (config.hours > 0).then_some(config.hours)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn parse(text: &str) -> EngineSettings {
        engine_settings(&ServerConfig::parse(Path::new("troika.toml"), text, [], []).unwrap())
    }

    #[test]
    fn the_configuration_has_the_defaults_of_the_engine() {
        assert_eq!(parse(""), EngineSettings::default());
    }

    #[test]
    fn the_memory_of_activemq_only_lowers_the_budget_of_volatile_messages() {
        let budget = |bytes: u64| parse(&format!("activemq.memory_usage = {bytes}")).volatile_bytes;
        assert_eq!(budget(1_000_000), 700_000);
        assert_eq!(budget(1 << 30), parse("").volatile_bytes);
    }

    #[test]
    fn the_default_budget_of_volatile_messages_follows_a_small_memory_limit() {
        let budget = |mb: u64, more| {
            parse(&format!("limits.memory_bytes = {}\n{more}", mb << 20)).volatile_bytes >> 20
        };
        assert_eq!(
            [16, 64, 128, 1024].map(|mb| budget(mb, "")),
            [32, 8, 16, 32]
        );
        assert_eq!(budget(64, "limits.volatile_bytes = 41943040"), 40);
    }

    #[test]
    fn retention_without_a_number_is_without_a_limit() {
        assert_eq!(parse("").retention, Retention::default());
        let chosen = parse("[retention]\nhours = 0\npartition_bytes = 5\n").retention;
        assert_eq!((chosen.age_ms, chosen.bytes_max), (None, Some(5)));
    }

    #[test]
    fn limits_for_all_clients_are_those_of_the_topology() {
        let default = TopologyLimits::default();
        assert_eq!(parse("[amqp]\nvhost_max = 0").topology_limits, default);
        let chosen = "[amqp]\nvhost_max = 1\ncluster_exchange_limit = 2\ncluster_queue_limit = 3";
        let expected = TopologyLimits {
            namespaces: 1,
            addresses: 2,
            queues: 3,
            ..default
        };
        assert_eq!(parse(chosen).topology_limits, expected);
    }
}
