//! `troika cluster`: the verbs that ask a running node.

use std::time::Duration;

use api::affiliation::DroppedData;
use api::cluster::{ClusterCommand, ClusterRole, ClusterStatus, MemberRow, MemberRowKind};
use api::json::to_json;
use clap::Subcommand;
use config::NodeAddress;
use terminal::say::{complain, say};
use terminal::table::{row, table_below};

use super::ServerOptions;
use super::output::{WatchOption, print_json, shown_text};
use crate::failure::CommandFailure;

#[derive(Subcommand)]
pub enum ClusterVerb {
    /// Show the leader and the members
    Status {
        #[command(flatten)]
        watch: WatchOption,
    },
    /// Make this node a member of another node's cluster; a single node founds one
    ///
    /// The data of this node is replaced with a copy of the cluster's. Both nodes need the same secret, and their
    /// clients must connect again.
    Join {
        /// Any member: HOST or HOST:PORT
        host: String,
        /// Go on even if this node has messages; they are lost
        #[arg(long)]
        drop_messages: bool,
    },
    /// Remove a stopped member for good
    ///
    /// To return, its node must give up its data.
    Forget {
        /// The member's name, as in `troika cluster status`; the port 25672 can be left out
        name: String,
        /// Remove the member even if it is running; it then serves nobody
        #[arg(long)]
        force: bool,
    },
    /// Make another member the leader. Only clients of AMQP 0-9-1 and RocketMQ stay connected
    Lead {
        /// The member's name, as in `troika cluster status`; the port 25672 can be left out
        name: String,
    },
    /// Put the shared settings of the leader's configuration into effect; run it on the leader
    ApplyConfig,
}

const COLUMNS: [&str; 8] = [
    "member",
    "role",
    "connected",
    "lag",
    "clock",
    "version",
    "digest",
    "notes",
];

pub fn cluster(verb: ClusterVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    let command = match verb {
        ClusterVerb::Status { watch } => {
            return watch.run(|| {
                let status = server.ask_printing_result(&ClusterStatus::question())?;
                if !server.is_json() {
                    print_cluster(&status);
                }
                Ok(())
            });
        }
        ClusterVerb::Join {
            host,
            drop_messages,
        } => {
            let drops = match drop_messages {
                true => DroppedData::Messages,
                false => DroppedData::Definitions,
            };
            return crate::join::join(&host, drops, server);
        }
        ClusterVerb::Forget { name, force } => ClusterCommand::Forget {
            member: name,
            force,
        },
        ClusterVerb::Lead { name } => ClusterCommand::Lead { member: name },
        ClusterVerb::ApplyConfig => ClusterCommand::ApplyConfig,
    };
    let mut lead_change = Vec::new();
    if let ClusterCommand::Lead { member } = &command
        && let Ok(status) = server.ask(&ClusterStatus::question())
        && status.result.leader != member.parse().ok().map(|it: NodeAddress| it.to_string())
    {
        lead_change = status.result.outlook.lead_change;
    }
    server.ask(&command.clone().question())?;
    if server.is_json() {
        print_json(&to_json(&command));
    } else if let ClusterCommand::Forget { member, .. } = &command {
        say!(
            "removed {member} from the cluster; its node keeps its files, and can join again only without them"
        );
        // The change is made, even if the node cannot be asked again.
        let status = server.ask(&ClusterStatus::question()).map(|it| it.result);
        if let Some(status) = status
            .ok()
            .filter(|it| it.spare_voters() == Some(0) || it.pair.is_some())
        {
            let pair = status
                .pair
                .map_or("", |_| "the two that remain are a pair: ");
            crate::warn(&[format!("{pair}{}", status.next_failure)]);
        }
    } else if let ClusterCommand::Lead { member } = &command {
        say!("{member} leads the cluster");
        for effect in lead_change {
            say!("{}", effect.text());
        }
    } else if command == ClusterCommand::ApplyConfig {
        say!("the shared settings of this node's file are in effect");
    }
    Ok(())
}

/// What the node does, in one line.
pub(super) fn role_line(status: &ClusterStatus) -> String {
    let role = match (status.role, &status.leader) {
        (ClusterRole::Leader, _) => "leads its cluster".to_owned(),
        (ClusterRole::Follower | ClusterRole::Candidate, Some(leader)) => {
            format!("follows the leader {leader}")
        }
        (ClusterRole::Follower | ClusterRole::Candidate, None) => "knows no leader".to_owned(),
        (ClusterRole::Waiting, _) => "is no member of a cluster yet".to_owned(),
        (ClusterRole::Removed, _) => "was removed from its cluster".to_owned(),
    };
    let noun = if status.is_witness { "witness" } else { "node" };
    shown_text(&format!("{noun} {} {role}", status.name))
}

/// In a cluster, says that an answer covers one node. It writes to the standard error, because scripts read the answer.
pub(super) fn note_one_node(what: &str, server: &ServerOptions) {
    // The log must be readable even if the status is not.
    let status = server.ask(&api::question::status()).ok();
    if let Some(cluster) = status.and_then(|it| it.result.cluster) {
        let node = shown_text(&cluster.name);
        complain(format_args!(
            "note: this shows only the {what} of node {node}; each node of the cluster has its own"
        ));
    }
}

pub fn print_cluster(status: &ClusterStatus) {
    say!("{}", role_line(status));
    if let Some(progress) = &status.progress {
        say!("{}", shown_text(progress));
    }
    if status.is_witness {
        say!(
            "term {}, last witnessed entry {}",
            status.term,
            status.last_index
        );
    } else if status.is_member() {
        say!(
            "term {}, last entry {}, committed {}, applied {}",
            status.term,
            status.last_index,
            status.commit_index,
            status.applied_index
        );
    }
    if status.is_member() {
        let mut rows = vec![row(&COLUMNS)];
        rows.extend(status.members.iter().map(cells));
        rows[1..].sort();
        table_below(&rows);
        for name in &status.not_joined {
            say!(
                "not joined: {} is in cluster.nodes, but is no member; start it, or remove it from the list",
                shown_text(name)
            );
        }
        if status.leader.is_some()
            && status.role != ClusterRole::Leader
            && status.members_seen_by.is_none()
        {
            say!("the leader has not answered; this is what this node knows");
        }
        if let Some(pair) = &status.pair {
            let contact = pair.contact_ended_seconds_ago.map(|seconds| {
                let ago = humantime::format_duration(Duration::from_secs(seconds));
                format!(", last heard {ago} ago")
            });
            say!(
                "pair: {}{}",
                shown_text(&pair.summary()),
                contact.unwrap_or_default()
            );
        }
        print_second_site(status);
        say!("next failure: {}", shown_text(&status.next_failure));
        for step in &status.outlook.next_steps {
            say!("advice: {}", step.text());
        }
        print_machine_version(status);
    }
    for alarm in status
        .alarms
        .iter()
        .filter(|alarm| status.progress.as_ref() != Some(alarm))
    {
        say!("alarm: {}", shown_text(alarm));
    }
    for alarm in &status.leaders_alarms {
        say!("alarm on the leader: {}", shown_text(alarm));
    }
    for change in &status.leader_changes {
        say!(
            "{} ago, term {}: {} became the leader; {}",
            humantime::format_duration(Duration::from_secs(change.seconds_ago)),
            change.term,
            shown_text(change.leader.as_deref().unwrap_or("no node")),
            shown_text(&change.reason)
        );
    }
}

fn print_second_site(status: &ClusterStatus) {
    let Some((best, lag)) = status.best_learner().and_then(|it| Some((it, behind(it)?))) else {
        return;
    };
    let learners = status.members.iter().filter(|it| it.is_at_other_site);
    let connected = learners.clone().filter(|it| it.is_connected).count();
    say!(
        "learners: {connected} of {} connected; the best, {}, is {lag}",
        learners.count(),
        shown_text(&best.name)
    );
}

/// A member's lag in time and bytes.
fn behind(member: &MemberRow) -> Option<String> {
    let (seconds, bytes) = (member.lag_ms? as f64 / 1000.0, member.lag_bytes?);
    Some(format!(
        "{seconds:.1} s and {} behind",
        crate::disk::size(bytes)
    ))
}

fn print_machine_version(status: &ClusterStatus) {
    say!("machine version: {}", status.machine_version);
    for obstacle in &status.upgrade_waits_for {
        say!("the upgrade waits: {}", shown_text(obstacle));
    }
}

/// Those of the [`COLUMNS`].
fn cells(member: &MemberRow) -> Vec<String> {
    let role = match (member.kind, member.is_voter) {
        _ if member.is_leader => "leader",
        (MemberRowKind::Data, true) => "follower",
        (MemberRowKind::Data, false) => "no vote yet",
        (MemberRowKind::Learner, false) => "learner",
        (MemberRowKind::Learner, true) => "learner, still votes",
        (MemberRowKind::Witness, true) => "witness",
        (MemberRowKind::Witness, false) => "witness, no vote yet",
    };
    let alarms = member.alarms.iter().map(|alarm| match alarm.as_str() {
        "memory" | "disk" => format!("{alarm} alarm"),
        _ => alarm.clone(),
    });
    let differs = (member.file_differs == Some(true))
        .then(|| "its shared settings are not in effect".to_owned());
    let ends = (member.amqp_settings_differ).then(|| {
        "its [amqp] or [interceptors] differ, so an election closes its clients".to_owned()
    });
    let silence = member.silent_ms.map(|ms| {
        let ago = humantime::format_duration(Duration::from_secs(ms / 1000));
        format!("last heard {ago} ago")
    });
    let notes: Vec<_> = member
        .lag_reason
        .iter()
        .cloned()
        .chain(silence)
        .chain(behind(member).filter(|_| member.is_learner() && member.lag_reason.is_some()))
        .chain(alarms)
        .chain(differs)
        .chain(ends)
        .collect();
    let version = member.version.as_ref().zip(member.machine_version);
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".to_owned());
    vec![
        shown_text(&member.name),
        role.to_owned(),
        if member.is_connected { "yes" } else { "no" }.to_owned(),
        or_dash(member.lag_entries.map(|entries| entries.to_string())),
        or_dash(member.clock_offset_ms.map(|ms| format!("{ms:+} ms"))),
        or_dash(version.map(|(program, machine)| format!("{} ({machine})", shown_text(program)))),
        member.digest.name().to_owned(),
        shown_text(&notes.join("; ")),
    ]
}
