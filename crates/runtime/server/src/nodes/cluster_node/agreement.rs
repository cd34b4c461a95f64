//! What the status says about digests and machine versions.

use api::cluster::{ClusterStatus, DigestState, MemberRow};
use cluster::{DigestVerdict, MemberStatus, ReplicaStatus};

/// The rows of `status` are those of the replica's members.
pub(super) fn add(status: &mut ClusterStatus, replica: &ReplicaStatus) {
    status.machine_version = replica.machine_version;
    status.upgrade_waits_for = upgrade_obstacles(replica);
    status.counters.digests = replica.digests_compared;
    status.counters.digest_mismatches = replica.digest_mismatches;
    for (row, member) in status.members.iter_mut().zip(&replica.members) {
        row.version = member.report.as_ref().map(|it| it.version.clone());
        row.machine_version = member.machine_version;
        row.digest = match member.digest {
            DigestVerdict::Unknown => DigestState::Unknown,
            DigestVerdict::Equal => DigestState::Equal,
            DigestVerdict::Differs => DigestState::Differs,
            DigestVerdict::Disputed => DigestState::Disputed,
        };
    }
    status.alarms.extend(digest_alarms(&status.members));
    status.alarms.extend(late_hold(replica));
}

fn digest_alarms(members: &[MemberRow]) -> Vec<String> {
    let named = |state| {
        let rows = members.iter().filter(|row| row.digest == state);
        rows.map(|row| row.name.as_str()).collect::<Vec<_>>()
    };
    let differs = |name| format!("the state of {name} differs from the majority's; it joins anew");
    let mut alarms: Vec<_> = named(DigestState::Differs).iter().map(differs).collect();
    let disputed = named(DigestState::Disputed).join(" and ");
    if !disputed.is_empty() {
        alarms.push(format!(
            "the states of {disputed} differ, and no majority says which is right; start any stopped voter, or \
             choose one, make it the leader, and start the other with an empty data directory"
        ));
    }
    alarms
}

/// What keeps the cluster from the newest machine version of its members' programs.
fn upgrade_obstacles(replica: &ReplicaStatus) -> Vec<String> {
    let versions = replica.members.iter().filter_map(|it| it.machine_version);
    let Some(newest) = versions.max().filter(|it| *it > replica.machine_version) else {
        return Vec::new();
    };
    let obstacle = |status: &MemberStatus| {
        let name = &status.member.name;
        match (status.machine_version, status.accepted_machine_version) {
            _ if !status.is_connected => Some(format!("{name} is not connected")),
            (Some(own), _) if own < newest => Some(format!(
                "{name} runs a program without machine version {newest}"
            )),
            (_, Some(held)) if held < newest => {
                Some(format!("{name} has cluster.machine_version_max = {held}"))
            }
            _ => None,
        }
    };
    replica.members.iter().filter_map(obstacle).collect()
}

fn late_hold(replica: &ReplicaStatus) -> Option<String> {
    let mut members = replica.members.iter();
    let own = members.find(|status| status.member.number == replica.number)?;
    let (held, version) = (own.accepted_machine_version?, replica.machine_version);
    (held < version).then(|| {
        format!(
            "cluster.machine_version_max is {held}, but the cluster has machine version {version} and cannot go \
             back; remove the setting"
        )
    })
}
