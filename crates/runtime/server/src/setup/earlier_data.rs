//! Data that comes straight from release 0.4.0 or earlier keeps the defaults that 0.5.0 has changed.
//!
//! Only a node that has had that data can [tell](engine::BrokerEngine::found_earlier_data), so its first lead logs a
//! mark. With the log, the mark reaches the other members and the backups.
//!
//! The reverse holds for bare addresses of AMQP 1.0. All earlier data keeps ActiveMQ's dialect for them, so it is new
//! data that gets a mark, if its server is set up like RabbitMQ.

use broker::topology::{Topology, TopologyChange};
use config::ServerConfig;
use declarations::rabbitmq::parameter::FIRST_NODE;

use crate::error::ServerError;
use crate::mailbox::ControlHandle;
use crate::setup::apply_changes::ApplyChanges;
use crate::setup::lead_setup::LeadChanges;
use crate::setup::node_config::in_default;

/// A reserved parameter.
pub(crate) const MARK: &str = "\0origin/0.4.0";
/// Another reserved parameter.
pub(crate) const RABBITMQ_MARK: &str = "\0origin/like-rabbitmq";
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

/// Whether no lead has applied a configuration yet.
pub(crate) fn is_new(topology: &Topology) -> bool {
    topology.user_count() == 0
        && topology.queue_count() == 0
        && topology.shared_settings().is_none()
        && [FIRST_NODE, MARK, RABBITMQ_MARK]
            .iter()
            .all(|name| topology.parameter(name).is_none())
}

/// Must be called before a lead logs anything else. Fails only if the lead ends.
pub(crate) fn mark_if_new(handle: &ControlHandle) -> Result<(), ServerError> {
    let mut lead = LeadChanges(handle);
    let topology = lead.take_topology()?;
    if !is_new(&topology) {
        return Ok(());
    }
    let (name, value) = (RABBITMQ_MARK.into(), "true".into());
    let outcomes = lead.apply(in_default(vec![TopologyChange::SetParameter {
        name,
        value,
    }]))?;
    for refusal in outcomes.into_iter().filter_map(Result::err) {
        tracing::warn!("set amqp.bare_names_like_rabbitmq to get RabbitMQ's behaviour: {refusal}");
    }
    Ok(())
}

/// The configuration with the defaults of the data's mark, if it has one.
pub fn with_defaults(config: &ServerConfig, topology: &Topology) -> Option<ServerConfig> {
    if topology.parameter(RABBITMQ_MARK).is_some() {
        let mut config = config.clone();
        config.amqp.bare_names_like_rabbitmq.get_or_insert(true);
        return Some(config);
    }
    topology.parameter(MARK)?;
    let mut config = config.clone();
    config.mqtt.merge_subscription_ids.get_or_insert(true);
    config.mqtt.full_queue_refuses_all.get_or_insert(true);
    Some(config)
}
