//! Checks a definition with the code that runs it.

use api::bridge::BridgeKind;
use gateway::bridges::BridgeNeeds;
use serde_json::Value;

/// `vhost` has the definition.
pub(super) fn check(kind: BridgeKind, _vhost: &str, value: &Value) -> Result<BridgeNeeds, String> {
    let not_found = || Err(format!("component {} not found", kind.name()));
    match kind {
        BridgeKind::Shovel => bridge::shovel::check(value),

        BridgeKind::FederationUpstream | BridgeKind::FederationUpstreamSet => not_found(),

        BridgeKind::Network => Err("network connectors are defined in the settings".to_owned()),
    }
}
