//! Says whether a server is healthy, and if not, what is wrong.
//!
//! The most harmful findings are the first, and among them failing bridges, then those with the most messages. At
//! most [`FINDINGS_MAX`] queues, exchanges, groups and bridges are named.

mod alarms;
mod bridges;
mod contents;
pub(crate) mod group_progress;
mod jobs;
pub(crate) mod limits;
mod logins;
mod name_servers;
pub(crate) mod panics;
mod paused;
pub(crate) mod pauses;
mod queues;
mod restores;
mod tables;
mod unread;
mod unroutable;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use api::answer::{
    BrokerListing, Diagnosis, DiagnosisStatus, DiskState, DiskStatus, Finding, FindingCode,
};
use broker::id::ConsumerGroupId;
use broker::topology::Topology;
use config::ImageData;
use engine::clock::{now_ms, since_1970};
use engine::megabytes;
use serde::{Deserialize, Serialize};
use server::mailbox::{ControlHandle, NodeRole};
use server::net::tls::ServerTls;

use super::{cluster, lists};
use crate::damage;
use crate::disk::{self, findings, owners};
use crate::error::ControlError;
use crate::memory;
use crate::queries;
use crate::rabbitmq::objects::milliseconds;
use crate::service::ControlState;

const FINDINGS_MAX: usize = 20;
/// Programs that renew certificates do it earlier.
const EXPIRY_WARNING: Duration = Duration::from_secs(14 * 86_400);

/// What a finding means for clients. The worst is the first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
enum Harm {
    /// No client, or no publisher, can work.
    ClientsBlocked,
    /// The hold of a restore, which explains other findings. Only a node's own findings have it.
    Held,
    /// The cluster has less to spare: the next failure may stop every client.
    ClusterDegraded,
    MessagesLost,
    /// Some clients get errors.
    ClientsRefused,
    /// Publishers are slowed, or will be blocked.
    PublishersAtRisk,
    MessagesWait,
    /// Nothing yet.
    Later,
}

#[derive(Serialize, Deserialize)]
struct RankedFinding {
    harm: Harm,
    row: Finding,
}

pub(super) fn diagnose(state: &ControlState) -> Result<Diagnosis, ControlError> {
    let handle = &state.handle;
    let of_lead = match state.leaders_findings() {
        Some(of_leader) => of_leader.unwrap_or_else(LeadFindings::missing),
        None => match of_lead(state) {
            Err(ControlError::Unavailable(_)) if handle.role() != NodeRole::Single => {
                LeadFindings::default()
            }
            other => other?,
        },
    };
    let mut found = of_lead.found;
    let topology = handle.topology_in_any_role()?;
    for finding in &mut found {
        contents::show_or_hide(handle, &topology, &mut finding.row);
    }
    let cluster = state.cluster_view()?;
    let last_alarms = alarms::last(state, cluster.as_ref())?;
    if let Some(status) = cluster {
        let ranked = |harm| move |row| RankedFinding { harm, row };
        found.extend(cluster::outage(&status, &handle.role()).map(ranked(Harm::ClientsBlocked)));
        let harm = match status.publishers_blocked || status.lacks_storing_majority() {
            true => Harm::ClientsBlocked,
            false => Harm::ClusterDegraded,
        };
        let warnings = cluster::warnings(&status, now_ms());
        found.extend(warnings.into_iter().map(ranked(harm)));
    }
    let damage = handle.ask_in_any_role(queries::damage_alarms)?.into_iter();
    found.extend(damage.map(|text| RankedFinding {
        harm: Harm::MessagesLost,
        row: Finding::new(FindingCode::LogDamaged, text),
    }));
    let reported = damage::findings(damage::report(handle)?, FINDINGS_MAX);
    found.extend(reported.into_iter().map(|row| RankedFinding {
        harm: Harm::MessagesLost,
        row,
    }));
    found.extend(panics::recent(handle)?);
    let held = crate::hold::finding(&topology);
    found.extend(held.map(|row| RankedFinding {
        harm: Harm::Held,
        row,
    }));
    found.extend(certificates(&state.tls));
    found.extend(state.image.iter().flat_map(volumes));
    found.extend(state.short_cookie.iter().map(|text| RankedFinding {
        harm: Harm::Later,
        row: Finding::new(FindingCode::ShortCookie, text.clone()),
    }));
    let stores = state.activemq_store.iter();
    let unused = stores.flat_map(|store| store.unused_data(&state.data_dir));
    found.extend(unused.map(|text| RankedFinding {
        harm: Harm::Later,
        row: Finding::new(FindingCode::DataUnused, text),
    }));
    found.extend((state.proxy_fault)().map(name_servers::no_broker));
    let disk = disk::measure(handle)?.unwrap_or_default();
    found.extend(disk_warnings(state, &disk)?);
    found.extend(blocked(handle, &state.data_dir, &disk)?);
    sort(&mut found);
    let status = match found.first().map(|worst| worst.harm) {
        Some(Harm::ClientsBlocked) => DiagnosisStatus::Critical,
        Some(_) => DiagnosisStatus::Warning,
        None => DiagnosisStatus::Ok,
    };
    let (limits_met, limits_unknown) = limits::of_all(state)?;
    Ok(Diagnosis {
        status,
        findings: found.into_iter().map(|finding| finding.row).collect(),
        more_findings: of_lead.others,
        default_passwords: of_lead.default_passwords,
        trust: state.remote_logins.trust().summary(),
        listing: of_lead.listing,
        last_alarms,
        limits_met,
        limits_unknown,
    })
}

/// What only a node that leads can tell.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct LeadFindings {
    found: Vec<RankedFinding>,
    /// Queues and groups that are not named.
    others: usize,
    default_passwords: Vec<String>,
    #[serde(default)]
    listing: Option<BrokerListing>,
}

impl LeadFindings {
    /// The leader has not told them.
    fn missing(why: ControlError) -> LeadFindings {
        let text = format!("queues and groups are not checked: {}", why.into_text());
        let row = Finding::new(FindingCode::ClusterAtRisk, text);
        let harm = Harm::ClusterDegraded;
        LeadFindings {
            found: vec![RankedFinding { harm, row }],
            ..LeadFindings::default()
        }
    }
}

pub(crate) fn of_lead(state: &ControlState) -> Result<LeadFindings, ControlError> {
    let (handle, pauses, logins) = (&state.handle, &*state.pauses, &state.remote_logins);
    let topology = handle.topology()?;
    let all = queues::all(&topology);
    let (mut found, unnamed) = queues::find(handle, &topology, &all, pauses)?;
    found.extend(groups(state, &topology)?);
    found.extend(bridges::failing(handle, &topology)?);
    found.extend(unroutable::dropping(handle, &topology)?);
    sort(&mut found);
    let (paused, more_paused) = paused::find(handle, &topology)?;
    let others = found.len().saturating_sub(FINDINGS_MAX) + unnamed + more_paused;
    found.truncate(FINDINGS_MAX);
    found.extend(paused);
    let (listing, faults) = name_servers::faults(handle)?;
    found.extend(faults);
    found.extend(unread::removed(handle, &topology)?);
    found.extend(limits::full_vhosts(handle, &topology)?);
    found.extend(limits::blocking_backlogs(&topology));
    found.extend(restores::unfinished(&topology).take(FINDINGS_MAX));
    found.extend(jobs::paused(handle)?);
    found.extend(logins::failing(&state.logins));
    found.extend(
        crate::tables::reports(state)?
            .iter()
            .filter_map(tables::nearly_full),
    );
    found.extend(queues::dead_ends(&topology, &all));
    found.extend(queues::volatile_targets(&topology, &all));
    let users = logins.default_passwords(&topology).into_iter();
    Ok(LeadFindings {
        found,
        others,
        listing,
        default_passwords: users.map(String::from).collect(),
    })
}

fn sort(findings: &mut [RankedFinding]) {
    findings.sort_by_key(|RankedFinding { harm, row }| {
        // A bridge has no number of messages, and holds up all of them.
        let is_bridge = row.code == FindingCode::BridgeFails;
        (*harm, Reverse((is_bridge, row.messages)))
    });
}

/// What precedes the disk alarm.
fn disk_warnings(
    state: &ControlState,
    disk: &DiskStatus,
) -> Result<Vec<RankedFinding>, ControlError> {
    let mut found = Vec::new();
    if disk.state == DiskState::NearlyFull {
        let warning = findings::nearly_full(disk, &state.data_dir);
        found.push(findings::explained(warning, disk, &state.handle)?);
    }
    found.extend(disk.slows_publishers.then(|| findings::slowed(disk)));
    let harm = Harm::PublishersAtRisk;
    let ranked = |row| RankedFinding { harm, row };
    Ok(found.into_iter().map(ranked).collect())
}

/// What stops all publishers, or all new clients.
fn blocked(
    handle: &ControlHandle,
    data_dir: &Path,
    disk: &DiskStatus,
) -> Result<Vec<RankedFinding>, ControlError> {
    let overview = handle.ask_in_any_role(queries::overview)?;
    let (usage, limits) = (overview.usage, overview.limits);
    let since = |since: Option<Instant>| since.map(milliseconds);
    let size = |bytes: Option<u64>| bytes.map_or("an unknown size".to_owned(), megabytes);
    let mut found = Vec::new();
    let (effect, harm) = match handle.role().serves() {
        true => ("publishers are blocked by", Harm::ClientsBlocked),
        false => ("this node has", Harm::PublishersAtRisk),
    };
    // In a cluster, the alarms of other members block publishers, too. They have findings of their own.
    if overview.own_alarms().memory {
        found.extend(memory::alarm(handle, &owners::largest_in_memory(handle)?)?);
    }
    if overview.own_alarms().disk {
        let (free, limit) = (usage.disk_free_bytes(), limits.disk_free_bytes);
        let path = data_dir.to_string_lossy();
        let text = format!(
            "{effect} the disk alarm: {} are free in {path}, \
             limits.disk_free_bytes is {}",
            size(free),
            megabytes(limit)
        );
        let alarm = Finding {
            since_ms: Some(since(overview.alarms_since.disk)),
            path: Some(path.into_owned()),
            free_bytes: Some(free),
            limit_bytes: Some(Some(limit)),
            ..Finding::new(FindingCode::DiskAlarm, text)
        };
        found.push(findings::explained_alarm(alarm, disk, handle)?);
    }
    if let Some(stall) = queries::disk_stall(handle)? {
        let text = format!(
            "{effect} a disk that hangs: a write to {} has not ended for {} s",
            data_dir.display(),
            stall.as_secs()
        );
        found.push(Finding::new(FindingCode::DiskStalled, text));
    }
    if queries::is_waiting_for_space(handle)? {
        let text = format!(
            "{effect} a disk that refuses every write, also for consumers: free some space in the file system of {}",
            data_dir.display()
        );
        found.push(Finding::new(FindingCode::DiskStalled, text));
    }
    if overview.ports.is_suspended {
        let text = "the server accepts no connections: an operator has suspended its listeners";
        found.push(Finding::new(FindingCode::Suspended, text.to_owned()));
    }
    found.extend(overview.ports.failures.values().map(|failure| Finding {
        reason: Some(failure.clone()),
        ..Finding::new(
            FindingCode::PortTaken,
            format!("a port is closed: {failure}"),
        )
    }));
    let finding = |row| RankedFinding { harm, row };
    Ok(found.into_iter().map(finding).collect())
}

/// What the start has found in the volumes of a container.
fn volumes(data: &ImageData) -> impl Iterator<Item = RankedFinding> {
    let finding = |code, text: &String| RankedFinding {
        harm: Harm::Later,
        row: Finding::new(code, text.clone()),
    };
    let loss = data.loss.iter();
    let loss = loss.map(move |text| finding(FindingCode::DataOnNoVolume, text));
    loss.chain(
        data.unused
            .iter()
            .map(move |text| finding(FindingCode::DataUnused, text)),
    )
}

/// Files with which the next start would fail, and certificates that clients soon refuse, or already
/// do.
fn certificates(tls: &ServerTls) -> Vec<RankedFinding> {
    let files = tls.check_files();
    let broken = files.error.as_ref().map(|error| RankedFinding {
        harm: Harm::Later,
        row: Finding {
            reason: Some(error.clone()),
            since_ms: Some(files.changed_ms),
            ..Finding::new(
                FindingCode::CertificateBroken,
                format!("the next start would fail: {error}"),
            )
        },
    });
    let now = since_1970();
    let expiring = files.certificates.iter().filter_map(|row| {
        let expiry = Duration::from_millis(row.expires_ms?);
        let (subject, file, time) = (row.subject.as_ref()?, &row.file, row.expires.as_ref()?);
        let text = format!("certificate {subject} in {file} is valid until {time}");
        let has_expired = expiry < now;
        (expiry < now + EXPIRY_WARNING).then(|| RankedFinding {
            harm: match has_expired {
                true => Harm::ClientsRefused,
                false => Harm::Later,
            },
            row: Finding {
                since_ms: Some(row.expires_ms.filter(|_| has_expired)),
                ..Finding::new(FindingCode::CertificateExpires, text)
            },
        })
    });
    broken.into_iter().chain(expiring).collect()
}

/// RocketMQ's groups that have a lag and no connected member, or whose members fall behind.
fn groups(state: &ControlState, topology: &Topology) -> Result<Vec<RankedFinding>, ControlError> {
    let (handle, mut lags) = (&state.handle, BTreeMap::<ConsumerGroupId, u64>::new());
    let cursors = lists::cursors(handle)?;
    for cursor in &cursors {
        *lags.entry(cursor.group).or_default() += cursor.lag;
    }
    let now = handle.ask(queries::now)?;
    let delays = state.group_progress.delays(&cursors, now);
    let connected = lists::connected_groups_in(handle, None)?;
    let groups = topology
        .namespaces()
        .flat_map(|it| topology.scope(it.id).groups());
    let found = groups.filter_map(|group| {
        let namespace = group.spec.namespace;
        let lag = *lags
            .get(&group.id)
            .filter(|lag| **lag > 0 && !group.spec.is_paused)?;
        let name = &*group.spec.name;
        let row = if connected
            .iter()
            .any(|one| one.namespace == namespace && *one.name == *name)
        {
            let delay = delays.get(&group.id)?;
            let messages = queues::counted(delay.messages, "message");
            let queues = queues::counted(delay.queues as u64, "queue");
            let text = format!("group {name} falls behind: it has {messages} to read in {queues}");
            Finding {
                messages: Some(delay.messages),
                since_ms: Some(Some(delay.since.0)),
                ..Finding::new(FindingCode::GroupFallsBehind, text)
            }
        } else {
            let text = format!("group {name} has {lag} messages to read and no connected member");
            Finding {
                messages: Some(lag),
                ..Finding::new(FindingCode::GroupWithoutMembers, text)
            }
        };
        Some(RankedFinding {
            harm: Harm::MessagesWait,
            row: Finding {
                vhost: Some(topology.namespace_name(namespace).to_owned()),
                group: Some(name.to_owned()),
                ..row
            },
        })
    });
    Ok(found.collect())
}
