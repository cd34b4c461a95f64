//! Checks a definition with the code that runs it.

use std::collections::BTreeSet;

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

/// A remark for each key, and each option of a URI, that is taken without effect.
pub(super) fn without_effect(needs: &BridgeNeeds) -> BTreeSet<String> {
    let options = needs.remote.iter().flat_map(bridge::idle_options);
    let options =
        options.map(|name| format!("no effect of {name:?}: it tunes ActiveMQ's transport"));
    let keys = needs
        .idle_keys
        .iter()
        .map(|it| format!("no effect of {it}"));
    keys.chain(options).collect()
}
