//! Shows and releases the [hold](broker::hold) of restored data.

use api::answer::{Finding, FindingCode, HoldStatus};
use broker::event::CommandAnswer;
use broker::hold::Hold;
use broker::id::NamespaceId;
use broker::topology::{Topology, TopologyAnswer};
use server::mailbox::ControlHandle;
use server::reactor::HELD;

use crate::changes::change_in;
use crate::error::ControlError;

pub(crate) fn status(topology: &Topology) -> Option<HoldStatus> {
    let since_ms = topology.held_since()?.0;
    Some(HoldStatus { since_ms })
}

pub(crate) fn finding(topology: &Topology) -> Option<Finding> {
    Some(Finding {
        since_ms: Some(Some(topology.held_since()?.0)),
        ..Finding::new(FindingCode::Held, HELD.to_owned())
    })
}

/// Returns a warning if there was no hold, so that a script can repeat the command.
pub(crate) fn release(handle: &ControlHandle) -> Result<Option<String>, ControlError> {
    let answer = change_in(handle, NamespaceId::DEFAULT, Hold::release())?;
    let was_off = matches!(
        answer,
        CommandAnswer::Topology(TopologyAnswer::Deleted { existed: false })
    );
    Ok(was_off.then(|| "this server was not held".to_owned()))
}
