//! Data that comes straight from release 0.4.0 or earlier keeps the defaults that 0.5.0 has changed.
//!
//! Only a node that has had that data can [tell](engine::BrokerEngine::found_earlier_data), so its first lead logs a
//! mark. With the log, the mark reaches the other members and the backups.

use broker::topology::{Topology, TopologyChange};
use config::ServerConfig;

use crate::error::ServerError;
use crate::mailbox::ControlHandle;
use crate::setup::apply_changes::ApplyChanges;
use crate::setup::lead_setup::LeadChanges;
use crate::setup::node_config::in_default;

/// A reserved parameter.
pub(crate) const MARK: &str = "\0origin/0.4.0";
const KEYS: &str = "mqtt.merge_subscription_ids and mqtt.full_queue_refuses_all";

/// Fails only if the lead ends.
pub(crate) fn mark(handle: &ControlHandle) -> Result<(), ServerError> {
    let mut lead = LeadChanges(handle);
    if lead.take_topology()?.parameter(MARK).is_some() {
        return Ok(());
    }
    let (name, value) = (MARK.into(), "true".into());
    for outcome in lead.apply(in_default(vec![TopologyChange::SetParameter {
        name,
        value,
    }]))? {
        match outcome {
            Ok(()) => tracing::info!(
                "the data comes from release 0.4.0 or earlier, so {KEYS} default to true"
            ),
            Err(refusal) => {
                tracing::warn!("set {KEYS} to keep the behaviour of release 0.4.0: {refusal}")
            }
        }
    }
    Ok(())
}

/// The configuration with the defaults of 0.4.0, if the data has the mark.
pub fn with_defaults(config: &ServerConfig, topology: &Topology) -> Option<ServerConfig> {
    topology.parameter(MARK)?;
    let mut config = config.clone();
    config.mqtt.merge_subscription_ids.get_or_insert(true);
    config.mqtt.full_queue_refuses_all.get_or_insert(true);
    Some(config)
}
