//! When the last backup was completed. The time is a reserved parameter of the topology, so it outlasts a restart, and
//! all members of a cluster have it.
//!
//! Caveat: a backup has the time of the one before it, and so has a server that is restored from it.

use api::answer::LastBackup;
use broker::id::{Millis, NamespaceId};
use broker::node::MACHINE_VERSION_SIXTH;
use broker::topology::{Topology, TopologyChange};
use server::mailbox::{ControlHandle, InAnyRole, LoopEnded, TakeTopology};
use server::setup::LAST_BACKUP;

use crate::changes::change_in;
use crate::error::ControlError;
use crate::machine_version::require_version;
use crate::queries::TakeTime;

/// Refuses while the cluster may have a member of an earlier release.
pub(crate) fn check_version(handle: &ControlHandle) -> Result<(), ControlError> {
    require_version(handle, MACHINE_VERSION_SIXTH, "the time of a backup")
}

/// Needs the lead.
pub(crate) fn record(handle: &ControlHandle) -> Result<(), ControlError> {
    let change = TopologyChange::SetParameter {
        name: LAST_BACKUP.into(),
        value: handle.ask(TakeTime)?.0.to_string().into(),
    };
    change_in(handle, NamespaceId::DEFAULT, change)?;
    tracing::info!("a backup is complete and verified");
    Ok(())
}

pub fn read(handle: &ControlHandle) -> Result<Option<LastBackup>, LoopEnded> {
    let completed = completed(&handle.ask(InAnyRole(TakeTopology))?);
    let now = handle.ask(InAnyRole(TakeTime))?;
    Ok(completed.map(|Millis(completed_ms)| LastBackup {
        completed_ms,
        age_seconds: now.0.saturating_sub(completed_ms) / 1000,
    }))
}

pub fn completed(topology: &Topology) -> Option<Millis> {
    topology.parameter(LAST_BACKUP)?.parse().ok().map(Millis)
}
