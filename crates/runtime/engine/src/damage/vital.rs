//! Finds the changes whose loss would give somebody access again. A single node that has lost one does not start.

use broker::event::{ReportedAction, ReportedChange};
use broker::topology::{NamespaceAccess, Topology, TopologyChange};

/// `before` has none of the changes that are decided with this one.
pub(crate) fn may_narrow_access(report: &ReportedChange, before: &Topology) -> bool {
    let (ReportedAction::Change(change), Ok(())) = (&report.action, &report.result) else {
        return false;
    };
    match change {
        TopologyChange::SetUser(spec) => {
            (report.replaced_user.as_ref()).is_some_and(|replaced| **replaced != *spec)
        }
        TopologyChange::SetPermission(spec) => {
            let access = before.scope(report.namespace).access(&spec.user);
            !matches!(access, NamespaceAccess::Refused)
        }
        TopologyChange::DeleteUser { .. }
        | TopologyChange::DeletePermission { .. }
        | TopologyChange::SetTopicPermission(_)
        | TopologyChange::DeleteNamespace { .. } => true,
        _ => false,
    }
}
