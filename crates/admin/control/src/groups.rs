//! Creates and deletes RocketMQ's consumer groups for an operator.

use std::sync::Arc;

use api::missing::ObjectKind;
use broker::topology::TopologyChange;
use declarations::rocketmq::group::declare_group;
use server::mailbox::ControlHandle;

use super::changes::change_in;
use super::lists::{self, scope};
use crate::error::ControlError;

pub(super) fn declare(
    handle: &ControlHandle,
    vhost: &str,
    name: &str,
    retries_max: Option<u32>,
    is_ordered: Option<bool>,
) -> Result<(), ControlError> {
    let topology = handle.topology()?;
    let scope = scope(&topology, vhost)?;
    let declared = declare_group(scope, name, retries_max, is_ordered);
    let change = declared.map_err(ControlError::Refused)?;
    change_in(handle, scope.namespace(), change).map(drop)
}

/// Deletes a group with its offsets. Its dead letters stay.
pub(super) fn delete(
    handle: &ControlHandle,
    vhost: &str,
    name: &str,
    if_unused: bool,
) -> Result<(), ControlError> {
    let topology = handle.topology()?;
    let scope = scope(&topology, vhost)?;
    let mut stored = lists::stored_groups(scope);
    let group = stored.find(|group| *group.spec.name == *name);
    let group = group.ok_or_else(|| ControlError::missing(ObjectKind::Group, "group", name))?;
    if if_unused {
        let connected = lists::connected_groups(handle, scope.namespace())?;
        if connected.iter().any(|one| *one.name == *name) {
            let text = format!("group \"{name}\" has connected members");
            return Err(ControlError::Refused(text));
        }
    }
    let name = Arc::clone(&group.spec.name);
    let change = TopologyChange::DeleteGroup { name };
    change_in(handle, scope.namespace(), change).map(drop)
}
