//! Refuses a request while the cluster may have a member that does not know it.

use broker::refusal::Refusal;
use server::mailbox::{ControlHandle, LoopQuery, LoopView};

use crate::error::ControlError;

/// Works in any role. The topology of a follower would not do, because it can claim a later version.
pub(crate) fn require_version(
    handle: &ControlHandle,
    version: u32,
    feature: &'static str,
) -> Result<(), ControlError> {
    match handle.ask(TakeMachineVersion)? {
        Some(own) if own < version => Err(Refusal::UpgradeNeeded { feature, version }.into()),
        Some(_) | None => Ok(()),
    }
}

/// `None` on a single node.
struct TakeMachineVersion;

impl LoopQuery for TakeMachineVersion {
    type Answer = Option<u32>;
    const NEEDS_LEAD: bool = false;

    fn answer(self, view: &mut LoopView<'_>) -> Option<u32> {
        let replica = view.event_loop.engine.replica();
        replica.map(|replica| replica.machine_version())
    }
}
