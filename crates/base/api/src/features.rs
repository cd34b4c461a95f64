//! RabbitMQ's feature flags and deprecated features.
//!
//! Tools enable flags after an upgrade, and check them before they use a feature. Here all of them
//! are enabled: there is nothing to migrate.

pub struct FeatureFlag {
    pub name: &'static str,
    pub description: &'static str,
    /// Clusters without it cannot run RabbitMQ 4.3.
    pub is_required: bool,
}

const fn required(name: &'static str, description: &'static str) -> FeatureFlag {
    FeatureFlag {
        name,
        description,
        is_required: true,
    }
}

const fn stable(name: &'static str, description: &'static str) -> FeatureFlag {
    FeatureFlag {
        name,
        description,
        is_required: false,
    }
}

/// Those of RabbitMQ 4.3, sorted by name.
pub const FEATURE_FLAGS: [FeatureFlag; 30] = [
    required(
        "classic_mirrored_queue_version",
        "Versions of mirrored queues",
    ),
    required(
        "classic_queue_type_delivery_support",
        "Deliveries of classic queues between versions",
    ),
    required(
        "direct_exchange_routing_v2",
        "Routes of direct exchanges by index",
    ),
    required("feature_flags_v2", "Second version of feature flags"),
    required(
        "implicit_default_bindings",
        "Default bindings are not stored",
    ),
    required("khepri_db", "Replicated store for metadata"),
    required("listener_records_in_ets", "Listeners are kept in memory"),
    required("maintenance_mode_status", "Status of the maintenance mode"),
    required("message_containers", "Messages keep their original format"),
    required(
        "message_containers_deaths_v2",
        "Detection of dead-letter cycles",
    ),
    required("quorum_queue", "Quorum queues"),
    required(
        "quorum_queue_non_voters",
        "New members of quorum queues do not vote",
    ),
    required(
        "rabbit_exchange_type_local_random",
        "Exchanges of type x-local-random",
    ),
    required("rabbitmq_4.0.0", "Upgrades to 4.0"),
    required("rabbitmq_4.1.0", "Upgrades to 4.1"),
    required("rabbitmq_4.2.0", "Upgrades to 4.2"),
    stable("rabbitmq_4.3.0", "Upgrades to 4.3"),
    required("restart_streams", "Streams can be restarted"),
    required("stream_filtering", "Filters of streams"),
    required("stream_queue", "Streams"),
    required(
        "stream_sac_coordinator_unblock_group",
        "Blocked groups of stream consumers continue",
    ),
    required(
        "stream_single_active_consumer",
        "Single active consumers of streams",
    ),
    required("stream_update_config_command", "Policies change streams"),
    stable(
        "tie_binding_to_dest_with_keep_while_cond",
        "Bindings end with their destination",
    ),
    stable(
        "topic_binding_projection_v4",
        "Routes of topic exchanges by index",
    ),
    stable(
        "topic_binding_projection_v5",
        "Routes of topic exchanges by index",
    ),
    stable("track_qq_members_uids", "Members of quorum queues have ids"),
    required(
        "tracking_records_in_ets",
        "Connections are counted in memory",
    ),
    required("user_limits", "Limits of users"),
    required(
        "virtual_host_metadata",
        "Descriptions and tags of virtual hosts",
    ),
];

/// A feature that RabbitMQ removes step by step.
pub struct DeprecatedFeature {
    pub name: &'static str,
    /// Its state in RabbitMQ 4.3.
    pub phase: &'static str,
    /// Whether this server has it.
    pub is_permitted: bool,
}

/// Those of RabbitMQ 4.3, sorted by name.
pub const DEPRECATED_FEATURES: [DeprecatedFeature; 8] = [
    DeprecatedFeature {
        name: "amqp_address_v1",
        phase: "denied_by_default",
        is_permitted: false,
    },
    DeprecatedFeature {
        name: "amqp_filter_set_bug",
        phase: "denied_by_default",
        is_permitted: false,
    },
    DeprecatedFeature {
        name: "classic_queue_mirroring",
        phase: "removed",
        is_permitted: false,
    },
    DeprecatedFeature {
        name: "global_qos",
        phase: "denied_by_default",
        is_permitted: true,
    },
    DeprecatedFeature {
        name: "management_metrics_collection",
        phase: "permitted_by_default",
        is_permitted: true,
    },
    DeprecatedFeature {
        name: "queue_master_locator",
        phase: "denied_by_default",
        is_permitted: true,
    },
    DeprecatedFeature {
        name: "ram_node_type",
        phase: "removed",
        is_permitted: false,
    },
    DeprecatedFeature {
        name: TRANSIENT_QUEUES,
        phase: "permitted_by_default",
        is_permitted: true,
    },
];

/// Queues that are neither durable nor exclusive.
pub const TRANSIENT_QUEUES: &str = "transient_nonexcl_queues";
