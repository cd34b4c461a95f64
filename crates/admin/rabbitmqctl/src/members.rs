//! The members of a cluster, under the names that RabbitMQ's tools use. A single node is its only member.

use std::thread::sleep;
use std::time::{Duration, Instant};

use api::answer::ServerStatus;
use api::cluster::{ClusterRole, ClusterStatus, MemberRow};
use api::node::rabbitmq_name;
use serde_json::Value;

use super::call::Call;
use super::diagnostics::passed;
use super::failure::{CtlError, ExitStatus};
use super::output::{Answer, Cell};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// The names of the members that `is_wanted` chooses.
pub(super) fn names(
    call: &Call,
    status: &ServerStatus,
    is_wanted: fn(&MemberRow) -> bool,
) -> Vec<String> {
    match &status.cluster {
        None => vec![call.node().to_owned()],
        Some(cluster) if !cluster.is_member() => vec![call.node().to_owned()],
        Some(cluster) => cluster.rabbitmq_names(is_wanted),
    }
}

/// Connected, and not stopped by `stop_app`.
pub(super) fn is_running(member: &MemberRow) -> bool {
    member.is_running()
}

/// The alarms of the other members: their names, and `memory` or `disk`.
pub(super) fn alarms_of_others(status: &ServerStatus) -> Vec<(String, &'static str)> {
    let alarms = status
        .cluster
        .iter()
        .flat_map(ClusterStatus::alarms_of_others);
    let named = alarms.map(|(member, resource)| (rabbitmq_name(&member.name), resource.name()));
    named.collect()
}

/// Whether the cluster has become as it is wanted within the time of `--timeout`. `None` on a single node.
pub(super) fn wait_until(
    call: &Call,
    default_s: i64,
    is_wanted: impl Fn(&ClusterStatus) -> bool,
) -> Result<Option<bool>, CtlError> {
    let seconds = call.options.number("timeout").unwrap_or(default_s);
    let (begun, limit) = (
        Instant::now(),
        Duration::from_secs(seconds.try_into().unwrap_or(0)),
    );
    loop {
        match call.status()?.cluster.as_ref().map(&is_wanted) {
            Some(false) if begun.elapsed() < limit => sleep(RETRY_INTERVAL),
            found => return Ok(found),
        }
    }
}

/// Whether this names the node that is asked, or another member of its cluster.
pub(super) fn is_member(call: &Call, node: &str) -> bool {
    let has_it = |status: ServerStatus| {
        names(call, &status, |_| true)
            .iter()
            .any(|name| name == node)
    };
    node == call.node() || call.status().is_ok_and(has_it)
}

/// `check_if_node_is_quorum_critical`
pub(super) fn quorum_critical(call: &Call) -> Result<Answer, CtlError> {
    match call.status()?.cluster {
        None => passed(
            call,
            "Node NODE seems to be the only one in a single node cluster, the check does not apply",
        ),
        Some(cluster) if cluster.is_critical() => {
            let text = format!(
                "Without node {}, the other voters are no majority",
                call.node()
            );
            Err(CtlError::plain(ExitStatus::Unavailable, text))
        }
        Some(_) => passed(call, "The cluster goes on without node NODE"),
    }
}

/// A row for each member. The first columns are its name, its state and its membership. The others have what is known.
pub(super) fn quorum_rows(cluster: &ClusterStatus, columns: Vec<&'static str>) -> Answer {
    let is_leaders_view = cluster.role == ClusterRole::Leader || cluster.members_seen_by.is_some();
    let row = |member: &MemberRow| {
        let name = rabbitmq_name(&member.name);
        let known = [
            &*name,
            member.rabbitmq_state(),
            member.rabbitmq_membership(),
        ]
        .map(Value::from);
        let is_own = member.name == cluster.name;
        let has_own_log = is_own && member.has_data();
        // A lag counts from the commit index, so a log may be longer.
        let lag = member
            .lag_entries
            .filter(|_| member.is_connected && is_leaders_view);
        let written = lag.map(|lag| cluster.commit_index.saturating_sub(lag));
        let follows = is_leaders_view && member.is_in_sync();
        let number = |column: &&str| match *column {
            "Last Log Index" if has_own_log => cluster.last_index.into(),
            "Last Log Index" | "Last Written" => Value::from(written),
            "Last Applied" if has_own_log => cluster.applied_index.into(),
            "Commit Index" if has_own_log => cluster.commit_index.into(),
            "Term" if is_own || member.is_leader || follows => cluster.term.into(),
            "Machine Version" => Value::from(member.machine_version),
            _ => Value::Null,
        };
        let numbers = columns.iter().skip(known.len()).map(number);
        known.into_iter().chain(numbers).map(Cell::Value).collect()
    };
    let rows = cluster.members.iter().map(row).collect();
    Answer::Rows { columns, rows }
}
