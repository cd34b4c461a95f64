//! What a server does with other nodes: it joins them, and passes on clients, requests and its log.

pub mod affiliation;
pub(crate) mod client_addresses;
pub(crate) mod cluster_node;
pub mod forwarding;
pub mod relay;
pub(crate) mod replication;
pub mod shared_settings;
pub mod shared_store;
