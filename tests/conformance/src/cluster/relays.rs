//! Real clients at nodes that do not lead.

use serde_json::Value;

use super::load::{ALL_CLIENTS, ClientWay};
use super::nodes::{TestCluster, expect, others};
use super::{ClusterCase, ClusterTrial, shown_times};

pub const SCENARIOS: &[ClusterCase] = &[ClusterCase {
    clients: ALL_CLIENTS,
    ways: &[ClientWay::Proxy],
    ..ClusterCase::new("relays clients of all protocols", all_protocols)
}];

/// HAProxy sends the connections of each protocol to all nodes in turn.
fn are_all_relayed(cluster: &TestCluster) -> Result<(), String> {
    let listed = cluster.at_leader(&["list", "connections", "--json"])?;
    let rows: Vec<Value> = serde_json::from_str(&listed).map_err(|error| error.to_string())?;
    let leader = cluster.nodes[cluster.leader()?].name.as_str();
    for protocol in ["AMQP", "AMQP 1.0", "MQTT", "OpenWire", "RocketMQ", "Stream"] {
        let is_relayed = |row: &Value| {
            row["protocol"] == protocol && row["node"].is_string() && row["node"] != leader
        };
        let missing = format!("no client of {protocol} is relayed: {listed}");
        expect(rows.iter().any(is_relayed), missing)?;
    }
    Ok(())
}

fn all_protocols(trial: &mut ClusterTrial) -> Result<String, String> {
    trial.found_with_load()?;
    trial.cluster.wait("followers relay", are_all_relayed)?;
    let mut times = Vec::new();
    let follower = others(trial.cluster.wait_for_leader()?)[0];
    trial.cluster.nodes[follower].stop()?;
    times.push(trial.wait_for_clients()?);
    trial.cluster.start(follower)?;
    trial.cluster.wait_until_whole()?;
    let leader = trial.cluster.wait_for_leader()?;
    trial.cluster.kill(leader);
    times.push(trial.wait_for_clients()?);
    Ok(format!(", clients went on after {}", shown_times(&times)))
}
