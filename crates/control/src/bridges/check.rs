//! Checks a definition with the code that runs it.

use api::bridge::BridgeKind;
use gateway::bridges::BridgeNeeds;
use serde_json::Value;

/// `vhost` has the definition.
pub(super) fn check(kind: BridgeKind, vhost: &str, value: &Value) -> Result<BridgeNeeds, String> {
    match kind {
        BridgeKind::Shovel => bridge::shovel::check(value),
        BridgeKind::FederationUpstream => bridge::federation::check_upstream(vhost, value),
        BridgeKind::FederationUpstreamSet => bridge::federation::check_upstream_set(value),
        BridgeKind::Network => Err("network connectors are defined in the settings".to_owned()),
    }
}
