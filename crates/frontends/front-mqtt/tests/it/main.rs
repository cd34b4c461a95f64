//! Conversations with the MQTT front end. `statements.txt` says which test proves which normative statement.

mod absent_sessions;
mod access;
mod bridges;
mod connecting;
mod costs;
mod exactly_once;
mod flow;
mod fuzz_corpus;
mod logins;
mod other_protocols;
mod publishing;
mod retained;
mod sessions;
mod shared;
mod statements;
mod statistics;
mod subscribing;
mod version_3;
mod wills;

use testbed::harness::GatewayHarness;

/// The ready and the unsettled messages of a client's session; `None` if it has no queue.
fn counts(node: &GatewayHarness, client_id: &str) -> Option<(u64, u64)> {
    let status = node.queue_status(&format!("mqtt-subscription-{client_id}qos1"))?;
    Some((status.ready, status.unsettled))
}

/// A crash and an election are the same for a front end: a new one gets the committed log.
fn restart(node: &mut GatewayHarness) {
    node.crash(testbed::mqtt_client::frontends());
}
