//! Who changed what, from the records of all nodes.
//!
//! Each node records the changes that it makes as the leader, so the record of one node has gaps. An administrator sees
//! all changes. Another user sees those in the virtual hosts that it may enter, by their ids: a new virtual host does
//! not inherit the changes of a deleted one with the same name.
//!
//! Caveat: a member that is removed or replaced takes its record with it.

use std::time::Duration;

use api::answer::{AuditGaps, AuditRow};
use api::cluster::{MemberSilence, SilentMember};
use api::json::to_json;
use api::question::{self, Question};
use broker::id::NamespaceId;
use broker::topology::Topology;
use server::mailbox::LoopEnded;

use crate::author::{AuthorRights, SearchRights};
use crate::page::EmitRow;
use crate::service::ControlState;

/// A member that does not answer in this time is named as silent.
const MEMBER_PATIENCE: Duration = Duration::from_secs(2);

/// Emits the changes that the author may see, the oldest first. It needs no leader.
pub(crate) fn list(state: &ControlState, emit: EmitRow<'_>) -> Result<AuditGaps, LoopEnded> {
    let topology = state.handle.topology_in_any_role()?;
    let vhost_ids = entered_vhosts(state, &topology);
    let mut rows = state.changes.rows_in(vhost_ids.as_deref());
    let mut gaps = AuditGaps::default();
    if let Some(cluster) = state.handle.cluster_status()? {
        let ask = |name: &str| of_member(state, name, vhost_ids.clone());
        for (name, answer) in ControlState::ask_others(&cluster, ask) {
            match answer {
                Ok(found) => rows.extend(found),
                Err(reason) => gaps.silent_nodes.push(SilentMember { name, reason }),
            }
        }
        rows.sort_by(|a, b| a.time.cmp(&b.time));
    }
    for mut row in rows {
        // A member keeps its record when it joins, but the ids in it are those of its former data.
        let named = row.vhost.as_ref().and_then(|name| topology.namespace(name));
        if row.vhost_id.take() == named.map(|it| it.id.0) || vhost_ids.is_none() {
            emit(to_json(&row));
        }
    }
    Ok(gaps)
}

/// `None` if the author sees all changes.
fn entered_vhosts(state: &ControlState, topology: &Topology) -> Option<Vec<u64>> {
    let enters = |id: &NamespaceId| AuthorRights::of(&state.handle, topology.scope(*id)).enters();
    let ids = topology.namespaces().map(|namespace| namespace.id);
    let is_restricted = SearchRights::of(&state.handle, topology).is_restricted;
    is_restricted.then(|| ids.filter(enters).map(|id| id.0).collect())
}

fn of_member(
    state: &ControlState,
    name: &str,
    vhost_ids: Option<Vec<u64>>,
) -> Result<Vec<AuditRow>, MemberSilence> {
    let ask = |question: Question<AuditRow, AuditGaps>| {
        let mut rows = Vec::new();
        let mut keep = |row| rows.extend(question.read_row(row));
        state.ask_member(name, &question, MEMBER_PATIENCE, &mut keep)?;
        Ok(rows)
    };
    let sees_all = vhost_ids.is_none();
    match ask(question::own_audit(vhost_ids)) {
        // 0.6.0 answers that question with its own record, which has no ids of virtual hosts.
        Err(MemberSilence::OlderRelease) if sees_all => ask(question::read_audit()),
        answer => answer,
    }
}
