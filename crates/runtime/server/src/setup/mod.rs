//! What the configuration means for the engine and the topology.

pub mod apply_changes;
pub mod earlier_data;
pub mod engine_settings;
pub(crate) mod lead_setup;
pub(crate) mod node_config;
pub(crate) mod routing_rules;
pub mod stored_policy;
pub mod users;
pub mod vhosts;
