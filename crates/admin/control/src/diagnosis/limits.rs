//! The limits that clients have met recently, and the virtual hosts that are full.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use api::answer::{Finding, FindingCode, MetLimitRow};
use broker::topology::{Topology, name_of_user};
use engine::clock::now_ms;
use server::logs::limits::key_of;

use super::{FINDINGS_MAX, Harm, RankedFinding};

const RECENT_MS: u64 = 3_600_000;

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

pub(super) fn full_vhosts(topology: &Topology) -> impl Iterator<Item = RankedFinding> {
    let full = topology.full_namespaces().iter().take(FINDINGS_MAX);
    full.filter_map(|id| {
        let spec = &topology.namespace_by_id(*id)?.spec;
        let (name, max) = (&spec.name, spec.stored_bytes_max?);
        let text = format!(
            "the publishers of virtual host {name} are blocked: \
             it has reached max-stored-bytes ({max})"
        );
        let row = Finding {
            vhost: Some(name.to_string()),
            limit_bytes: Some(Some(max)),
            ..Finding::new(FindingCode::VhostFull, text)
        };
        let harm = Harm::ClientsRefused;
        Some(RankedFinding { harm, row })
    })
}
