//! Finds the changes whose loss would give somebody access again. A single node that has lost one does not start.

use broker::event::{ReportedAction, ReportedChange};
use broker::topology::{Topology, TopologyChange};

/// `before` has none of the changes that are decided with this one.
pub(crate) fn may_narrow_access(report: &ReportedChange, before: &Topology) -> bool {
    let (ReportedAction::Change(change), Ok(())) = (&report.action, &report.result) else {
        return false;
    };
    match change {
        TopologyChange::SetUser(spec) => {
            (report.replaced_user.as_ref()).is_some_and(|replaced| **replaced != *spec)
        }
        // A user that needs permissions has none before its first one.
        TopologyChange::SetPermission(spec) => {
            let mut permissions = before.scope(report.namespace).permissions();
            before
                .user(&spec.user)
                .is_some_and(|user| !user.needs_permissions)
                || permissions.any(|it| it.spec.user == spec.user)
        }
        TopologyChange::DeleteUser { .. }
        | TopologyChange::DeletePermission { .. }
        | TopologyChange::SetTopicPermission(_)
        | TopologyChange::DeleteNamespace { .. } => true,
        _ => false,
    }
}
