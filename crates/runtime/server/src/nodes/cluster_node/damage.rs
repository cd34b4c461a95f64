//! What the status says about damaged logs, and what to do about them.

use api::cluster::{ClusterStatus, DAMAGE_ALARM, DOUBT_ALARM};
use cluster::{MemberStatus, ReplicaStatus};

/// The rows of `status` are those of the replica's members.
pub(super) fn add(status: &mut ClusterStatus, replica: &ReplicaStatus) {
    status.counters.damage_reports = replica.damage_reports;
    for (row, member) in status.members.iter_mut().zip(&replica.members) {
        if member.is_damaged {
            row.alarms.push(DAMAGE_ALARM.into());
            status.alarms.push(damage_alarm(member, replica));
        }
        if member.is_in_doubt {
            row.alarms.push(DOUBT_ALARM.into());
            let alarm = doubt_alarm(member, replica);
            if replica.leader.is_none() && member.is_connected {
                status.awaits_newer_log = true;
                status.progress.get_or_insert(alarm.clone());
            }
            status.alarms.push(alarm);
        }
        if member.has_given_up_entries {
            status.alarms.push(format!(
                "the end of the log of {} was damaged, and no other member had it: confirmed messages may be lost. \
                 This alarm lasts until that node restarts",
                member.member.name
            ));
        }
    }
}

/// The command with which a member goes on without the others.
fn remedy(replica: &ReplicaStatus, survivor: &MemberStatus) -> &'static str {
    let voters = replica.members.iter().filter(|it| it.member.is_voter);
    let others = voters
        .clone()
        .filter(|it| it.member.number != survivor.member.number);
    match voters.count() <= 2 && others.count() > 0 && replica.voters_awaited == 0 {
        true => "`troika cluster take-over`",
        false => "`troika cluster force-recover`",
    }
}

fn damage_alarm(damaged: &MemberStatus, replica: &ReplicaStatus) -> String {
    let name = &damaged.member.name;
    let cause = match &replica.damage {
        Some(cause) if damaged.member.number == replica.number => format!(" ({cause})"),
        Some(_) | None => String::new(),
    };
    let members = replica.members.iter();
    let intact = Vec::from_iter(members.filter(|it| it.member.has_data() && !it.is_damaged));
    let outlook = match intact.first() {
        None => "the log of every member has damage, so it stays. It heals within two minutes after \
                 consumers have passed the damaged messages, for which all members must run"
            .to_owned(),
        Some(heir) if damaged.member.is_voter && !intact.iter().any(|it| it.member.is_voter) => {
            let (remedy, heir) = (remedy(replica, heir), &heir.member.name);
            format!(
                "no voter has an intact copy, so it stays. To go on with that of {heir}, let it catch up, stop all \
                 nodes, and run {remedy} there"
            )
        }
        Some(_) => "it replaces its data with a copy as soon as the cluster is whole. Start any stopped member, \
                    and check the disk"
            .to_owned(),
    };
    format!("the log of {name} is damaged{cause}; {outlook}")
}

fn doubt_alarm(doubtful: &MemberStatus, replica: &ReplicaStatus) -> String {
    let absent = replica.members.iter().filter(|it| !it.is_connected);
    let absent = Vec::from_iter(absent.map(|it| it.member.name.as_str())).join(" and ");
    let outlook = match (&replica.leader, absent.is_empty()) {
        (Some(_), _) => "it catches up, or replaces its data with a copy".to_owned(),
        (None, false) => format!(
            "it helps to elect no log that may lack them. Start {absent}. If that data is lost for good, {} goes on \
             without it",
            remedy(replica, doubtful)
        ),
        (None, true) => "only the latest log can be elected. If that is a learner's, or no leader follows, stop all \
                         nodes and run `troika cluster force-recover` where `--dry-run` shows the latest log"
            .to_owned(),
    };
    let name = &doubtful.member.name;
    format!(
        "the end of the log of {name} was damaged, and may have held confirmed messages; {outlook}"
    )
}
