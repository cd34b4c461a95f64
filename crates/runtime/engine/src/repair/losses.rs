//! Says what a repair costs, in the terms of the [`DamageReport`].

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use broker::id::Millis;
use broker::node::{LOST_AND_FOUND, Node, SalvageOutcome};
use broker::shard_state::{MessageHolder, RebuildReport};
use broker::topology::Topology;
use store::{CutEnd, Salvage};

use super::RepairReport;
use super::replay::ReplayLosses;
use crate::damage_report::DamageReport;

/// A note lists at most this many names.
const NAMES_MAX: usize = 20;
/// The first millisecond of the year 10,000, which has no RFC 3339 form.
const TIME_END_MS: u64 = 253_402_300_800_000;

pub(super) fn report(
    salvage: &Salvage,
    topology: &Topology,
    replayed: &ReplayLosses,
    pages: RebuildReport,
    dropped: &BTreeMap<MessageHolder, u64>,
) -> RepairReport {
    let mut losses = DamageReport::default();
    for (holder, messages) in dropped {
        count(&mut losses, topology, *holder, *messages);
    }
    note_replay(&mut losses, topology, replayed);
    note_pages(&mut losses, pages);
    let of_log = salvage
        .damage()
        .iter()
        .filter(|it| it.file.starts_with("log/"));
    RepairReport {
        damage: salvage.damage().to_vec(),
        losses,
        may_restore_access: replayed.lost_facts.is_some(),
        pages,
        skipped: of_log.map(|damaged| damaged.places).sum(),
        ..RepairReport::default()
    }
}

/// Adds a repair to the report that the directory has.
pub(super) fn add(stored: &mut DamageReport, repair: &RepairReport) {
    for queue in &repair.losses.queues {
        stored.count(&queue.vhost, &queue.name, queue.messages);
    }
    let causes = repair.damage.iter();
    let causes = causes.map(|damaged| format!("repaired: {}", damaged.cause));
    for note in repair.losses.notes.iter().cloned().chain(causes) {
        stored.note(note);
    }
    for file in &repair.kept {
        stored.name_file(file.clone());
    }
}

/// `node` has applied all entries that are left.
pub(super) fn note_cut_end(report: &mut DamageReport, cut: &CutEnd, node: &Node) {
    let lost = cut
        .last
        .map(|last| last.index.number().saturating_sub(node.applied().0));
    let entries = lost.map_or_else(|| "some".to_owned(), |entries| entries.to_string());
    let span = time_span(node.applied_time(), None);
    report.note(format!(
        "the log has lost {entries} entries at its end, {span}; their messages cannot be counted"
    ));
    report.note(access_note(node.topology(), &span));
}

/// The names are those that a running server uses.
fn count(losses: &mut DamageReport, topology: &Topology, holder: MessageHolder, messages: u64) {
    let vhost = |namespace| topology.namespace_name(namespace);
    let named = match holder {
        MessageHolder::Queue(id) => {
            let spec = topology.queue_by_id(id).map(|queue| &queue.spec);
            spec.map(|spec| (vhost(spec.namespace), &*spec.name))
        }
        MessageHolder::Partitions(id) => {
            let spec = topology.address_by_id(id).map(|address| &address.spec);
            spec.map(|spec| (vhost(spec.namespace), &*spec.name))
        }
        MessageHolder::Delayed => Some(("", "(delayed)")),
        MessageHolder::Retained | MessageHolder::Transaction => {
            Some(("", "(retained or uncommitted)"))
        }
        MessageHolder::History => {
            return losses.note(format!("lost settled messages of histories: {messages}"));
        }
    };
    let (vhost, name) = named.unwrap_or_default();
    losses.count(vhost, name, messages);
}

fn note_replay(losses: &mut DamageReport, topology: &Topology, replayed: &ReplayLosses) {
    let ReplayLosses {
        entries,
        messages,
        uncounted_max,
        ..
    } = *replayed;
    if entries == 0 {
        return;
    }
    losses.count("", "", messages);
    let uncounted = match uncounted_max {
        0 => String::new(),
        most => format!(", with up to {most} messages that cannot be counted"),
    };
    losses.note(format!("lost log entries: {entries}{uncounted}"));
    losses.note(
        "messages that were acknowledged in or after the lost entries may be delivered again, and the \
         offsets of topics and streams may have a gap"
            .into(),
    );
    if let Some((from, to)) = replayed.lost_facts {
        let span = time_span(from, to);
        losses.note(access_note(topology, &span));
        losses.note(format!(
            "queues, exchanges, bindings and policies are as if they had not been changed {span}"
        ));
    }
    note_outcome(losses, &replayed.outcome);
}

fn note_outcome(losses: &mut DamageReport, outcome: &SalvageOutcome) {
    if !outcome.found.is_empty() {
        let names = listed(outcome.found.iter().map(|name| &**name));
        losses.note(format!(
            "queues or topics have lost their names; the virtual host {LOST_AND_FOUND:?} has their messages: {names}"
        ));
    }
    if !outcome.renamed.is_empty() {
        let names = listed(outcome.renamed.iter().map(|name| &**name));
        losses.note(format!(
            "virtual hosts have lost their names, and are now called {names}"
        ));
    }
    if let changes @ 1.. = outcome.skipped_changes {
        losses.note(format!(
            "later changes that were dropped because their user or virtual host is lost: {changes}"
        ));
    }
    if let messages @ 1.. = outcome.committed {
        losses.note(format!(
            "messages that are delivered although the commit of their transaction was not found: {messages}"
        ));
    }
}

fn note_pages(losses: &mut DamageReport, pages: RebuildReport) {
    losses.count("", "", pages.lost);
    if let messages @ 1.. = pages.incomplete {
        losses.note(format!(
            "messages on rebuilt index pages that are delivered even if they were acknowledged: {messages}"
        ));
    }
    if let messages @ 1.. = pages.lost_history {
        losses.note(format!(
            "settled messages that were dropped from histories: {messages}"
        ));
    }
}

fn access_note(topology: &Topology, span: &str) -> String {
    let mut users: Vec<&str> = topology.users().map(|user| &*user.name).collect();
    users.sort_unstable();
    let check = match users.len() {
        0 => "No user is stored".to_owned(),
        _ => format!("Check these users: {}", listed(users.into_iter())),
    };
    format!(
        "ACCESS MAY BE BACK: if a user was deleted, a password changed or a permission narrowed {span}, \
         that is undone. {check}"
    )
}

/// `to` is `None` at the end of the log. `from` is 0 at its start.
fn time_span(from: Millis, to: Option<Millis>) -> String {
    let time = |ms: u64| {
        let since = Duration::from_millis(ms.min(TIME_END_MS - 1));
        humantime::format_rfc3339_millis(SystemTime::UNIX_EPOCH + since)
    };
    match (from.0, to) {
        (0, None) => "at any time".to_owned(),
        (0, Some(to)) => format!("before {}", time(to.0)),
        (from, None) => format!("after {}", time(from)),
        (from, Some(to)) => format!("between {} and {}", time(from), time(to.0)),
    }
}

fn listed<'a>(names: impl ExactSizeIterator<Item = &'a str>) -> String {
    let more = names.len().saturating_sub(NAMES_MAX);
    let mut parts: Vec<_> = names.take(NAMES_MAX).map(|it| format!("{it:?}")).collect();
    parts.extend((more > 0).then(|| format!("and {more} more")));
    parts.join(", ")
}
