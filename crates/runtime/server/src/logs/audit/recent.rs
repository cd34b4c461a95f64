//! The last changes, in memory, for operators.
//!
//! In each virtual host, each author has room of their own for each kind of line. So neither a busy user nor a flood of
//! refusals displaces other lines. If many authors have filled theirs, the virtual host with the most lines loses one,
//! of its author with the most.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use api::answer::AuditRow;

use super::{parse, text};
use crate::system::fair_queue::FairQueue;

/// The lines of one author: about lasting objects, about temporary ones, and about refused changes.
const AUTHOR_BYTES_MAX: [usize; 3] = [256 << 10, 64 << 10, 64 << 10];
/// All authors together have as much room as this many.
const FULL_AUTHORS_MAX: usize = 8;

/// Lines with their numbers, the oldest first.
pub(super) type NumberedChanges = Vec<(u64, Arc<str>)>;

#[derive(Default)]
pub struct RecentChanges(Mutex<RememberedChanges>);

#[derive(Default)]
struct RememberedChanges {
    /// In the order of [`AUTHOR_BYTES_MAX`].
    kinds: [LinesByVhost; 3],
    /// The number of the next line.
    next: u64,
    /// Earlier lines have not changed since they were taken to be saved.
    first_unsaved: u64,
}

/// The id of a virtual host. `None` for the lines that only administrators see.
type VhostKey = Option<u64>;

#[derive(Default)]
struct LinesByVhost {
    lines: BTreeMap<VhostKey, FairQueue<LineAuthor, Arc<str>>>,
    /// One entry for each virtual host, with the bytes of its lines as the weight.
    sizes: FairQueue<VhostKey, VhostKey>,
}

impl LinesByVhost {
    fn change(
        &mut self,
        vhost: VhostKey,
        change: impl FnOnce(&mut FairQueue<LineAuthor, Arc<str>>),
    ) {
        let lines = self.lines.entry(vhost).or_default();
        change(lines);
        if lines.weight() > 0 {
            self.sizes.insert(&vhost, 0, lines.weight(), vhost);
        } else {
            self.sizes.remove(&vhost, 0);
            self.lines.remove(&vhost);
        }
    }
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum LineAuthor {
    User(Arc<str>),
    /// The operator or the broker.
    Way(Arc<str>),
}

impl RecentChanges {
    /// The oldest is the first.
    pub fn rows(&self) -> Vec<AuditRow> {
        self.rows_in(None)
    }

    /// The rows of the virtual hosts with these ids, or else all. The oldest is the first.
    pub fn rows_in(&self, vhost_ids: Option<&[u64]>) -> Vec<AuditRow> {
        let wanted = vhost_ids.map(|ids| BTreeSet::from_iter(ids.iter().copied().map(Some)));
        let lines = self.lines(0, |vhost| {
            wanted.as_ref().is_none_or(|it| it.contains(vhost))
        });
        lines.iter().filter_map(|(_, line)| parse(line)).collect()
    }

    /// Returns the number of the line. With the `number` of an earlier line of this author, replaces it.
    pub(super) fn add(&self, row: &AuditRow, number: Option<u64>) -> Option<u64> {
        let kind = match (row.temporary, &row.refused) {
            (Some(true), _) if row.messages.unwrap_or(0) == 0 => return None,
            (Some(true), _) => 1,
            (_, Some(_)) => 2,
            (_, None) => 0,
        };
        let author = match &row.user {
            Some(user) => LineAuthor::User(user.as_str().into()),
            None => LineAuthor::Way(row.way.as_str().into()),
        };
        let line = text(row);
        let recent = &mut *self.locked();
        let number = number.unwrap_or(recent.next);
        recent.next = recent.next.max(number.saturating_add(1));
        recent.first_unsaved = recent.first_unsaved.min(number);
        let (vhosts, bytes_max) = (&mut recent.kinds[kind], AUTHOR_BYTES_MAX[kind]);
        vhosts.change(row.vhost_id, |lines| {
            lines.insert(&author, number, line.len(), line.into());
            while lines.weight_of(&author) > bytes_max {
                lines.pop_of(&author);
            }
        });
        while vhosts.sizes.weight() > FULL_AUTHORS_MAX * bytes_max
            && let Some(&largest) = vhosts.sizes.peek()
        {
            vhosts.change(largest, |lines| drop(lines.pop()));
        }
        Some(number)
    }

    /// Returns the number from which lines are new or replaced since the last call.
    pub(super) fn take_first_unsaved(&self) -> u64 {
        let recent = &mut *self.locked();
        std::mem::replace(&mut recent.first_unsaved, recent.next)
    }

    pub(super) fn lines_from(&self, first: u64) -> NumberedChanges {
        self.lines(first, |_| true)
    }

    fn lines(&self, first: u64, is_wanted: impl Fn(&VhostKey) -> bool) -> NumberedChanges {
        let mut lines: NumberedChanges = {
            let recent = self.locked();
            let vhosts = recent.kinds.iter().flat_map(|kind| &kind.lines);
            let wanted = vhosts.filter(|(vhost, _)| is_wanted(vhost));
            let lines = wanted.flat_map(|(_, lines)| lines.entries_from(first));
            lines
                .map(|(number, line)| (number, Arc::clone(line)))
                .collect()
        };
        lines.sort_by_key(|(number, _)| *number);
        lines
    }

    fn locked(&self) -> MutexGuard<'_, RememberedChanges> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
