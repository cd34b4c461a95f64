//! `openwire.delete_queues_at_start` and `openwire.delete_jobs_at_start`: a single node starts as empty as an ActiveMQ
//! without a store.
//!
//! Invariant: only data that has had the setting at every start loses messages. Release 0.5.0 kept them with the same
//! `activemq.xml`. A first start with the setting logs a mark, and a start without it removes the mark for good. Only a
//! start that finds the mark deletes.
//!
//! Caveat: queues that were declared, such as those of AMQP 0-9-1, keep their messages. So do RocketMQ's topics.

use broker::command_batch::Command;
use broker::id::{NamespaceId, Token};
use broker::schedule::{DelayedAction, DelayedSelection};
use broker::topology::{QueueSpec, TopologyChange};
use config::ServerConfig;
use declarations::activemq::names::SUBSCRIPTION;
use declarations::mqtt_queues::MqttQueue;

use crate::error::ServerError;
use crate::mailbox::ControlHandle;
use crate::mailbox::session::ControlSession;
use crate::setup::apply_changes::ApplyChanges;
use crate::setup::earlier_data;
use crate::setup::lead_setup::LeadChanges;
use crate::setup::node_config::in_default;

/// Reserved parameters, whose value is the name of the virtual host.
pub(crate) const QUEUES_MARK: &str = "\0start/deletes-queues";
pub(crate) const JOBS_MARK: &str = "\0start/deletes-jobs";

type Deletion = fn(&ControlHandle, NamespaceId) -> Result<(), ServerError>;

/// Each setting with its value, its mark and what it does.
fn settings(config: &ServerConfig) -> [(&'static str, bool, &'static str, Deletion); 2] {
    let (queues, jobs) = (
        config.openwire.delete_queues_at_start,
        config.openwire.delete_jobs_at_start,
    );
    [
        (
            "openwire.delete_jobs_at_start",
            jobs,
            JOBS_MARK,
            delete_jobs,
        ),
        (
            "openwire.delete_queues_at_start",
            queues,
            QUEUES_MARK,
            delete_queues,
        ),
    ]
}

pub(crate) fn warn_in_cluster(config: &ServerConfig) {
    for (key, ..) in settings(config).into_iter().filter(|(_, is_on, ..)| *is_on) {
        tracing::warn!(
            "{key} has no effect in a cluster, whose messages outlast the start of a node"
        );
    }
}

/// For the first lead of a single node, before it applies the configuration.
pub(crate) fn run(
    handle: &ControlHandle,
    config: &ServerConfig,
    has_messages: bool,
) -> Result<(), ServerError> {
    let mut lead = LeadChanges(handle);
    let topology = lead.take_topology()?;
    if topology.hold().is_on() {
        return Ok(());
    }
    let vhost = &*config.listeners.openwire_vhost;
    // In the backup of a cluster, a mark is older than the messages.
    let is_own = topology.shared_settings().is_none();
    let is_new = !has_messages && earlier_data::is_new(&topology);
    let mut changes = Vec::new();
    for (key, is_on, name, delete) in settings(config) {
        let mark = topology.parameter(name);
        if is_on && is_own && mark.is_some_and(|it| **it == *vhost) {
            if let Some(namespace) = topology.namespace(vhost) {
                delete(handle, namespace.id)?;
            }
        } else if is_on && is_new {
            changes.push(TopologyChange::SetParameter {
                name: name.into(),
                value: vhost.into(),
            });
        } else {
            changes.extend(mark.map(|_| TopologyChange::DeleteParameter { name: name.into() }));
            if is_on {
                tracing::warn!(
                    "{key} deletes nothing, because this data directory has been used without that setting; it \
                     takes effect in a new one"
                );
            }
        }
    }
    for refusal in lead
        .apply(in_default(changes))?
        .into_iter()
        .filter_map(Result::err)
    {
        tracing::warn!("the next start deletes no messages: {refusal}");
    }
    Ok(())
}

fn delete_queues(handle: &ControlHandle, namespace: NamespaceId) -> Result<(), ServerError> {
    let mut lead = LeadChanges(handle);
    let topology = lead.take_topology()?;
    let is_created_by_use = |spec: &&QueueSpec| {
        spec.implicit || spec.name.starts_with(SUBSCRIPTION) || MqttQueue::of(&spec.name).is_some()
    };
    let queues = topology.scope(namespace).queues().map(|queue| &queue.spec);
    let names = queues
        .filter(is_created_by_use)
        .map(|spec| spec.name.clone());
    let changes = names.map(|name| (namespace, TopologyChange::DeleteQueue { name }));
    let results = lead.apply(changes.collect())?;
    let count = results.iter().flatten().count();
    tracing::info!(
        "openwire.delete_queues_at_start has deleted {count} of {} queues",
        results.len()
    );
    Ok(())
}

fn delete_jobs(handle: &ControlHandle, namespace: NamespaceId) -> Result<(), ServerError> {
    let selection = DelayedSelection {
        only_jobs: true,
        namespace: Some(namespace),
        ..DelayedSelection::default()
    };
    ControlSession::open(handle)?.run(vec![Command::ScanDelayed {
        token: Token(0),
        selection: Box::new(selection),
        action: Box::new(DelayedAction::Cancel),
    }])?;
    Ok(())
}
