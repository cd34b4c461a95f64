//! The last changes, in memory, for operators.
//!
//! Each author has room of their own for each kind of line, so neither a busy user nor a flood of
//! refusals displaces other lines. If many authors have filled theirs, the one with the most loses a
//! line.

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
    kinds: [FairQueue<LineAuthor, Arc<str>>; 3],
    /// The number of the next line.
    next: u64,
    /// Earlier lines have not changed since they were taken to be saved.
    first_unsaved: u64,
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
        let lines = self.lines_from(0);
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
        let (lines, bytes_max) = (&mut recent.kinds[kind], AUTHOR_BYTES_MAX[kind]);
        lines.insert(&author, number, line.len(), line.into());
        while lines.weight_of(&author) > bytes_max {
            lines.pop_of(&author);
        }
        while lines.weight() > FULL_AUTHORS_MAX * bytes_max {
            lines.pop();
        }
        Some(number)
    }

    /// Returns the number from which lines are new or replaced since the last call.
    pub(super) fn take_first_unsaved(&self) -> u64 {
        let recent = &mut *self.locked();
        std::mem::replace(&mut recent.first_unsaved, recent.next)
    }

    pub(super) fn lines_from(&self, first: u64) -> NumberedChanges {
        let mut lines: NumberedChanges = {
            let recent = self.locked();
            let lines = recent
                .kinds
                .iter()
                .flat_map(|kind| kind.entries_from(first));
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
