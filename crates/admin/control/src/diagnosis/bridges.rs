//! The bridges that do not forward messages, although nobody has paused them.

use api::answer::{Finding, FindingCode};
use api::bridge::{BridgeKind, BridgeRow, BridgeState};
use broker::topology::Topology;
use server::mailbox::ControlHandle;

use super::{Harm, RankedFinding};
use crate::bridges::status;
use crate::error::ControlError;

pub(super) fn failing(
    handle: &ControlHandle,
    topology: &Topology,
) -> Result<Vec<RankedFinding>, ControlError> {
    let rows = status::all_rows(handle, topology)?;
    Ok(rows.into_iter().filter_map(finding).collect())
}

fn finding(bridge: BridgeRow) -> Option<RankedFinding> {
    // A connector to a broker and its standby always has one link that retries.
    let mut links = bridge.links.iter();
    let is_connected =
        bridge.kind == BridgeKind::Network && links.any(|link| link.state == BridgeState::Running);
    let is_failing = bridge.state > BridgeState::Running && !is_connected;
    // The first attempt has no reason.
    let reason = bridge.reason.filter(|_| is_failing)?;
    let (kind, name, state) = (bridge.kind.name(), bridge.name, bridge.state.name());
    let text = format!("{kind} \"{name}\" is {state}: {reason}");
    Some(RankedFinding {
        harm: Harm::MessagesWait,
        row: Finding {
            vhost: Some(bridge.vhost),
            target: Some(name),
            reason: Some(reason),
            bridge_kind: Some(bridge.kind),
            fault: bridge.fault,
            ..Finding::new(FindingCode::BridgeFails, text)
        },
    })
}
