//! What the configuration means for the engine and the topology.

pub mod apply_changes;
pub mod default_logins;
pub(crate) mod deletion_at_start;
pub mod earlier_data;
pub mod engine_settings;
pub mod initial_users;
pub(crate) mod lead_setup;
pub(crate) mod node_config;
pub(crate) mod routing_rules;
pub mod stored_policy;
pub mod users;
pub mod vhosts;

/// The reserved parameters in which the server notes how it was set up. They are neither data nor a change to audit.
pub(crate) const NOTES: [&str; 7] = [
    deletion_at_start::JOBS_MARK,
    deletion_at_start::QUEUES_MARK,
    earlier_data::MARK,
    earlier_data::RABBITMQ_MARK,
    initial_users::RECORD,
    default_logins::MARK,
    vhosts::RECORD,
];
