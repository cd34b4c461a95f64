//! Pauses and resumes queues and consumer groups. A user needs the permission to configure them.

use std::sync::Arc;

use api::missing::ObjectKind;
use broker::topology::{Action, ConsumerGroup, PauseTarget, Queue, Topology, TopologyChange};
use declarations::resource::Resource;
use server::mailbox::ControlHandle;

use crate::author::AuthorRights;
use crate::changes::change_in;
use crate::error::ControlError;
use crate::lists;

pub(super) fn set(
    handle: &ControlHandle,
    vhost: &str,
    target: PauseTarget,
    is_paused: bool,
) -> Result<(), ControlError> {
    let topology = handle.topology()?;
    let scope = lists::scope(&topology, vhost)?;
    let rights = AuthorRights::of(handle, scope);
    match &target {
        PauseTarget::Queue(name) => {
            let missing = || ControlError::missing(ObjectKind::Queue, "queue", name);
            rights.check_queue(Action::Configure, scope.queue(name).ok_or_else(missing)?)?;
        }
        PauseTarget::Group(name) => {
            rights.check(Action::Configure, Resource::Group(name))?;
            let missing = || ControlError::missing(ObjectKind::Group, "group", name);
            scope.group(name).ok_or_else(missing)?;
        }
    }
    let change = TopologyChange::SetPaused { target, is_paused };
    change_in(handle, scope.namespace(), change).map(drop)
}

/// The paused queues of all virtual hosts.
pub fn queues(topology: &Topology) -> impl Iterator<Item = &Arc<Queue>> {
    let mut paused = topology.paused_queues();
    paused.sort_by_key(|queue| {
        (
            topology.namespace_name(queue.spec.namespace),
            &queue.spec.name,
        )
    });
    paused.into_iter()
}

/// The paused groups of all virtual hosts.
pub fn groups(topology: &Topology) -> impl Iterator<Item = &Arc<ConsumerGroup>> {
    let all = topology
        .namespaces()
        .flat_map(|it| topology.scope(it.id).groups());
    all.filter(|group| group.spec.is_paused)
}
