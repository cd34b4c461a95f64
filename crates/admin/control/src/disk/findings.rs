//! What the diagnosis and the log say about a disk: what fills it, and what frees it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::path::Path;

use api::advice::NextStep;
use api::answer::{DiskOwner, DiskOwnerKind, DiskRemedy, DiskStatus, Finding, FindingCode};
use engine::megabytes;
use server::mailbox::{ControlHandle, LoopEnded, LoopView};

use super::owners;

/// The owners that a finding names.
pub(crate) const NAMED_MAX: usize = 3;

/// The remedy for topics depends on whether the server deletes their messages early.
fn topic_remedy(view: &mut LoopView<'_>) -> DiskRemedy {
    if view.config.limits.disk_cleaning_percent > 0 {
        DiskRemedy::AwaitForcedCleaning
    } else {
        DiskRemedy::LimitTopics
    }
}

pub(crate) fn nearly_full(disk: &DiskStatus, data_dir: &Path) -> Finding {
    let path = data_dir.to_string_lossy().into_owned();
    let text = format!(
        "the disk is nearly full: {} are free in {path}, and publishing stops below {}",
        megabytes(disk.free_bytes),
        megabytes(disk.alarm_free_bytes)
    );
    Finding {
        path: Some(path),
        free_bytes: Some(Some(disk.free_bytes)),
        limit_bytes: Some(Some(disk.alarm_free_bytes)),
        ..Finding::new(FindingCode::DiskNearlyFull, text)
    }
}

pub(crate) fn slowed(disk: &DiskStatus) -> Finding {
    let text = format!(
        "publishers are slowed to the speed of compaction: {} of garbage are due, and the limit is {}; \
         a faster disk helps, and for bursts a higher compaction.garbage_bytes_min",
        megabytes(disk.debt_bytes),
        megabytes(disk.debt_bytes_max)
    );
    Finding {
        used_bytes: Some(Some(disk.debt_bytes)),
        limit_bytes: Some(Some(disk.debt_bytes_max)),
        ..Finding::new(FindingCode::PublishersSlowed, text)
    }
}

/// Adds what ends the disk alarm. More space does not if an operator has raised it, or if it is about to end.
pub(crate) fn explained_alarm(
    mut alarm: Finding,
    disk: &DiskStatus,
    handle: &ControlHandle,
) -> Result<Finding, LoopEnded> {
    let step = handle.ask_in_any_role(|view| {
        let is_forced = view.monitor.forced_alarms().disk;
        let is_ending = view.monitor.is_disk_alarm_ending();
        (is_forced.then_some(NextStep::ClearAlarm)).or(is_ending.then_some(NextStep::AwaitAlarmEnd))
    })?;
    let Some(step) = step else {
        return explained(alarm, disk, handle);
    };
    alarm.next_steps.push(step);
    Ok(alarm)
}

/// Adds the largest owners and the remedies to a finding.
pub(crate) fn explained(
    mut finding: Finding,
    disk: &DiskStatus,
    handle: &ControlHandle,
) -> Result<Finding, LoopEnded> {
    let for_topics = handle.ask_in_any_role(topic_remedy)?;
    let (mut named, mut gains) = (Vec::new(), BTreeMap::new());
    for owner in owners::all(handle)? {
        *gains.entry(remedy(owner.kind, for_topics)).or_default() += owner.bytes;
        if named.len() < NAMED_MAX && is_notable(owner.bytes, disk) {
            named.push(owner);
        }
    }
    name_owners(&mut finding, named);
    finding.remedies = Some(remedies(gains, disk));
    Ok(finding)
}

pub(crate) fn name_owners(finding: &mut Finding, owners: Vec<DiskOwner>) {
    if !owners.is_empty() {
        let texts = Vec::from_iter(owners.iter().map(owner_text));
        finding.text += &format!("; largest owners: {}", texts.join(", "));
    }
    finding.owners = Some(owners);
}

/// Whether this is a thousandth of the space that the node can get.
fn is_notable(bytes: u64, disk: &DiskStatus) -> bool {
    bytes > disk.total_bytes.saturating_sub(disk.other_bytes) / 1000
}

fn owner_text(owner: &DiskOwner) -> String {
    let (kind, size) = (owner.kind.name(), megabytes(owner.bytes));
    match (&owner.name, owner.vhost.as_deref()) {
        (Some(name), Some("/") | None) => format!("{kind} {name} ({size})"),
        (Some(name), Some(vhost)) => format!("{kind} {name} in {vhost} ({size})"),
        (None, _) if owner.kind == DiskOwnerKind::Transactions => format!("{kind} ({size})"),
        (None, _) => format!("{kind} messages ({size})"),
    }
}

fn remedy(kind: DiskOwnerKind, for_topics: DiskRemedy) -> DiskRemedy {
    match kind {
        DiskOwnerKind::Queue | DiskOwnerKind::Subscription => DiskRemedy::Consume,
        DiskOwnerKind::Stream => DiskRemedy::LimitStreams,
        DiskOwnerKind::Topic => for_topics,
        DiskOwnerKind::History => DiskRemedy::LimitHistories,
        DiskOwnerKind::Scheduled => DiskRemedy::CancelScheduled,
        DiskOwnerKind::Retained => DiskRemedy::DeleteRetained,
        DiskOwnerKind::Transactions => DiskRemedy::EndTransactions,
        DiskOwnerKind::Other => DiskRemedy::AddSpace,
    }
}

/// The best remedy within the node, and those that gain a third as much. The last is more space, if other files take
/// a quarter of the disk or nothing else helps.
fn remedies(of_owners: BTreeMap<DiskRemedy, u64>, disk: &DiskStatus) -> Vec<DiskRemedy> {
    let mut gains = Vec::from_iter(of_owners);
    gains.push((DiskRemedy::AwaitMember, disk.kept_bytes));
    gains.push((DiskRemedy::AwaitCompaction, disk.debt_bytes));
    gains.sort_by_key(|(_, bytes)| Reverse(*bytes));
    let best = gains[0].1;
    gains.retain(|(_, bytes)| *bytes >= best / 3 && is_notable(*bytes, disk));
    let mut found = Vec::from_iter(gains.into_iter().map(|(remedy, _)| remedy));
    if found.is_empty() || disk.other_bytes >= disk.total_bytes / 4 {
        found.push(DiskRemedy::AddSpace);
    }
    found
}

#[cfg(test)]
mod tests {
    use DiskRemedy::{AddSpace, AwaitMember, Consume, LimitTopics};

    use super::*;

    #[test]
    fn the_remedies_are_those_that_free_much() {
        for (queues, topics, kept_bytes, other_bytes, expected) in [
            (8000, 1000, 0, 0, &[Consume][..]),
            (3000, 6000, 0, 0, &[LimitTopics, Consume]),
            (100, 0, 1000, 8000, &[AwaitMember, AddSpace]),
            (1, 0, 0, 100, &[AddSpace]),
        ] {
            let disk = DiskStatus {
                total_bytes: 10_000,
                kept_bytes,
                other_bytes,
                ..DiskStatus::default()
            };
            let gains = BTreeMap::from([(Consume, queues), (LimitTopics, topics)]);
            assert_eq!(remedies(gains, &disk), expected);
        }
    }
}
