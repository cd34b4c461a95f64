//! What the audit log of a cluster's node adds: its name and term, and which changes may not be committed.

use std::collections::VecDeque;

use broker::id::Index;
use serde_json::{Value, json};

pub(super) struct AuditedMember {
    pub node: String,
    pub term: u64,
    pub leads: bool,
    /// Oldest first. There is at most one for each turn whose entries are not committed.
    uncommitted: VecDeque<DecidedChanges>,
    /// Since the last call of [`AuditedMember::progressed`].
    newest: Option<DecidedChanges>,
}

/// The lines about the changes of one turn.
struct DecidedChanges {
    first_time: String,
    count: u64,
    /// They are in the log up to here. `None` until the next turn: some changes are logged with the next batch.
    index: Option<Index>,
}

impl AuditedMember {
    pub fn new(node: String) -> AuditedMember {
        AuditedMember {
            node,
            term: 0,
            leads: false,
            uncommitted: VecDeque::new(),
            newest: None,
        }
    }

    /// A line with this time says that something was changed.
    pub fn decided(&mut self, time: &str) {
        let changes = self.newest.get_or_insert_with(|| DecidedChanges {
            first_time: time.to_owned(),
            count: 0,
            index: None,
        });
        changes.count += 1;
    }

    /// At the end of each turn of a lead.
    pub fn progressed(&mut self, written: Index, applied: Index) {
        if let Some(last) = self.uncommitted.back_mut() {
            last.index.get_or_insert(written);
        }
        self.uncommitted.extend(self.newest.take());
        let is_committed =
            |changes: &DecidedChanges| changes.index.is_some_and(|index| index <= applied);
        while self.uncommitted.front().is_some_and(is_committed) {
            self.uncommitted.pop_front();
        }
    }

    /// How many of the last changes may not be committed, and the time of the first.
    pub fn end_lead(&mut self) -> Value {
        self.leads = false;
        self.uncommitted.extend(self.newest.take());
        let uncommitted = std::mem::take(&mut self.uncommitted);
        let count: u64 = uncommitted.iter().map(|changes| changes.count).sum();
        match uncommitted.front() {
            Some(first) => json!({ "uncertain_changes": count, "since": first.first_time }),
            None => json!({ "uncertain_changes": 0 }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_end_of_a_lead_names_the_changes_that_were_not_applied() {
        let after = |applied: u64| {
            let mut member = AuditedMember::new("a".into());
            member.decided("first");
            member.progressed(Index(1), Index(0));
            member.decided("second");
            member.decided("third");
            member.progressed(Index(2), Index(0));
            member.progressed(Index(3), Index(applied));
            let told = member.end_lead();
            assert_eq!(member.end_lead(), json!({ "uncertain_changes": 0 }));
            told
        };
        assert_eq!(
            after(0),
            json!({ "uncertain_changes": 3, "since": "first" })
        );
        assert_eq!(
            after(2),
            json!({ "uncertain_changes": 2, "since": "second" })
        );
        assert_eq!(after(3), json!({ "uncertain_changes": 0 }));
    }
}
