//! The limits that clients have met recently, and what blocks publishers without an alarm.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use api::answer::{DiskRemedy, Finding, FindingCode, MetLimitRow};
use broker::topology::{Topology, name_of_user};
use engine::clock::now_ms;
use engine::megabytes;
use server::logs::blocks::BlockingBacklog;
use server::logs::limits::key_of;
use server::mailbox::{ControlHandle, LoopEnded};

use super::{FINDINGS_MAX, Harm, RankedFinding};
use crate::disk::owners::MeasureDelayed;

const RECENT_MS: u64 = 3_600_000;
/// The delayed messages of a full virtual host are named if they take this part of its limit.
const DELAYED_DIVISOR: u64 = 4;

/// Those of this node, and `others` of the leader. Of two rows about one limit, the later one stays.
pub(super) fn recent(topology: &Topology, others: Vec<MetLimitRow>) -> Vec<MetLimitRow> {
    let now = now_ms();
    let own = topology.limits_met().report().into_iter();
    let own = own.map(|met| MetLimitRow {
        limit: met.limit.name.to_owned(),
        raised_by: key_of(met.limit).map(str::to_owned),
        times: met.times,
        last_ms: met.at.map_or(now, |at| at.0),
        user: met.party.user.map(|id| name_of_user(&id).to_owned()),
        vhost: (met.party.namespace).map(|id| topology.namespace_name(id).to_owned()),
        subject: met.party.subject,
    });
    let (mut rows, mut seen) = (Vec::from_iter(own.chain(others)), BTreeSet::new());
    rows.sort_by_key(|it| Reverse(it.last_ms));
    rows.retain(|it| now.saturating_sub(it.last_ms) < RECENT_MS && seen.insert(it.limit.clone()));
    rows.truncate(FINDINGS_MAX);
    rows
}

pub(super) fn full_vhosts(
    handle: &ControlHandle,
    topology: &Topology,
) -> Result<Vec<RankedFinding>, LoopEnded> {
    if topology.full_namespaces().is_empty() {
        return Ok(Vec::new());
    }
    let delayed = handle.ask(MeasureDelayed)?;
    let full = topology.full_namespaces().iter().take(FINDINGS_MAX);
    let found = full.filter_map(|id| {
        let spec = &topology.namespace_by_id(*id)?.spec;
        let (name, max) = (&spec.name, spec.stored_bytes_max?);
        let text = format!(
            "the publishers of virtual host {name} are blocked: \
             it has reached max-stored-bytes ({max})"
        );
        let mut row = Finding {
            vhost: Some(name.to_string()),
            limit_bytes: Some(Some(max)),
            ..Finding::new(FindingCode::VhostFull, text)
        };
        if let Some(bytes) = delayed
            .get(id)
            .filter(|bytes| **bytes >= max / DELAYED_DIVISOR)
        {
            row.text += &format!("; its delayed messages take {}", megabytes(*bytes));
            row.remedies = Some(vec![DiskRemedy::CancelScheduled]);
        }
        let harm = Harm::ClientsRefused;
        Some(RankedFinding { harm, row })
    });
    Ok(found.collect())
}

pub(super) fn blocking_backlogs(topology: &Topology) -> impl Iterator<Item = RankedFinding> {
    let causes = topology
        .blocked_publishers()
        .causes
        .iter()
        .take(FINDINGS_MAX);
    causes.filter_map(|cause| {
        let backlog = BlockingBacklog::of(*cause, topology)?;
        let row = Finding {
            vhost: (backlog.namespace).map(|id| topology.namespace_name(id).to_owned()),
            queue: backlog.queue.map(str::to_owned),
            ..Finding::new(FindingCode::BacklogBlocks, backlog.text())
        };
        let harm = Harm::ClientsRefused;
        Some(RankedFinding { harm, row })
    })
}
