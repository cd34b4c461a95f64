//! Tests of the front end, on the node of `testbed`. Most conversations are texts in `tests/transcripts`.

mod connector_options;
mod network_simulation;
mod openwire_ack_ranges;
mod openwire_captures;
mod openwire_cluster_clients;
mod openwire_consuming;
mod openwire_groups;
mod openwire_network_faults;
mod openwire_networks;
mod openwire_replay;
mod openwire_scheduler;
mod openwire_sessions;
mod openwire_topics;
mod openwire_xa;
mod openwire_xa_rights;
mod stomp_dialects;
mod stomp_limits;
mod transcripts;
