//! Judges which messages a crash, an orderly stop or a change of the lead may lose, return or mark
//! as redelivered.

use std::collections::BTreeMap;
use std::fmt::Debug;

use super::super::failure::{SimFailure, SimResult, ensure};
use super::groups::AtomicGroupState;
use super::queues::{ExpectedCopy, ExpectedState, QueueJudge};

impl<Q: Copy + Ord + Debug> QueueJudge<Q> {
    /// All clients are disconnected, and their messages have returned to their positions.
    fn restarted(&mut self) {
        self.last.clear();
        self.leaving.clear();
        self.are_marks_doubtful = false;
        for copy in self.copies.values_mut() {
            copy.holder = None;
            copy.may_be_redelivered |= copy.delivered || copy.delivered_since_start;
            copy.may_be_reordered = false;
            copy.delivered_since_start = false;
        }
    }

    /// Only the positions of durable messages are never used again.
    fn forget_positions(&mut self) {
        let copies = &self.copies;
        for (queue, positions) in &mut self.positions {
            let is_kept = |copy: &ExpectedCopy| copy.confirmed && copy.durable;
            positions.retain(|number| copies.get(&(*queue, number)).is_some_and(is_kept));
        }
    }

    /// Messages may be marked as redelivered that were never delivered, if their queue had a consumer.
    fn doubt_redelivered(&mut self) {
        self.are_marks_doubtful = true;
        for ((queue, _), copy) in &mut self.copies {
            copy.may_be_redelivered |= self.consumed.contains(queue);
        }
    }

    /// The message had come to this queue before the last restart.
    pub fn came_before_restart(&mut self, key: (Q, u64)) {
        let is_doubtful = self.are_marks_doubtful && self.consumed.contains(&key.0);
        self.copy(key).may_be_redelivered |= is_doubtful;
    }

    /// The process has crashed.
    pub fn crashed(&mut self) {
        self.restarted();
        self.doubt_redelivered();
        for copy in self.copies.values_mut() {
            copy.confirmed &= copy.durable;
            match copy.state {
                ExpectedState::Settling(_) | ExpectedState::Settled => {
                    copy.state = ExpectedState::Unknown
                }
                ExpectedState::Live
                | ExpectedState::Unknown
                | ExpectedState::Gone
                | ExpectedState::Absent => {}
            }
        }
        self.undo_groups();
        self.forget_positions();
    }

    /// The process has stopped in order. Confirmed messages and received settlements are durable.
    pub fn stopped(&mut self) -> SimResult {
        self.restarted();
        for group in 0..self.groups.len() {
            if self.groups[group].state == AtomicGroupState::Seen {
                self.group_applied(group)?;
            }
        }
        let mut settled = Vec::new();
        for (key, copy) in &mut self.copies {
            copy.durable |= copy.confirmed;
            match copy.state {
                ExpectedState::Settling(_) => copy.state = ExpectedState::Unknown,
                // A dead letter may have to be read from disk first, and a stop does not wait for
                // that.
                ExpectedState::Settled if copy.removed_by.is_some() => {
                    copy.state = ExpectedState::Unknown
                }
                ExpectedState::Settled => settled.push(*key),
                ExpectedState::Live
                | ExpectedState::Unknown
                | ExpectedState::Gone
                | ExpectedState::Absent => {}
            }
        }
        self.forget_positions();
        self.settled_durably(&settled)
    }

    /// The node has ceased to lead, when it had handled everything that it had received. For the
    /// clients this is a crash that has lost nothing.
    pub fn lead_changed(&mut self) -> SimResult {
        self.stopped()?;
        self.doubt_redelivered();
        Ok(())
    }

    /// The broker has handled everything that was sent and not refused.
    pub fn all_stored(&mut self) {
        let groups = &self.groups;
        for ((_, number), copy) in &mut self.copies {
            // A dead letter may have to be read from disk first.
            let is_moved = (copy.added_by).is_some_and(|group| groups[group].moves(*number));
            if copy.state == ExpectedState::Live && !is_moved {
                copy.confirm();
            }
        }
    }

    /// The queue is deleted, or its messages have not survived the process.
    pub fn emptied(&mut self, queue: Q) {
        self.positions.remove(&queue);
        self.consumed.remove(&queue);
        self.last.retain(|(_, of, ..), _| *of != queue);
        for ((of, _), copy) in &mut self.copies {
            if *of == queue {
                copy.state = ExpectedState::Gone;
                copy.holder = None;
            }
        }
    }

    /// Any message of this queue may be lost, because its records were damaged.
    pub fn damaged(&mut self, queue: Q) {
        for (_, copy) in self.copies.iter_mut().filter(|((of, _), _)| *of == queue) {
            copy.confirmed = false;
        }
    }

    /// A crash may have undone how the message came to its queue, so it may come like a new one.
    pub fn may_come_anew(&mut self, key: (Q, u64)) {
        self.copy(key).delivered = false;
    }

    /// All queues were listed after a restart: `found` are the messages and their positions.
    /// Missing messages must never return, unless they are on their way to a queue.
    pub fn listed(
        &mut self,
        found: &BTreeMap<(Q, u64), u64>,
        is_on_its_way: impl Fn((Q, u64)) -> bool,
    ) -> SimResult {
        for (key, position) in found {
            self.check_position(*key, *position)?;
        }
        for group in 0..self.groups.len() {
            let decided = &self.groups[group];
            if decided.state != AtomicGroupState::Requested || decided.adds.is_empty() {
                continue;
            }
            if decided.adds.iter().any(|key| found.contains_key(key)) {
                self.group_applied(group)?;
                continue;
            }
            // A dead letter may still come. A transaction that is not there was lost.
            let may_come = |key: &(Q, u64)| is_on_its_way(*key) && decided.moves(key.1);
            if !decided.removes.iter().any(may_come) {
                self.group_discarded(group)?;
            }
        }
        let groups = &self.groups;
        let is_undecided = |group: Option<usize>| {
            group.is_some_and(|group| groups[group].state == AtomicGroupState::Requested)
        };
        for (key, copy) in &mut self.copies {
            let words = |what: &str, copy: &ExpectedCopy| format!("{key:?} {what}: {copy:?}");
            let state = match (copy.state, found.contains_key(key)) {
                (ExpectedState::Gone | ExpectedState::Absent, false) => continue,
                (ExpectedState::Gone | ExpectedState::Absent, true) => {
                    let words = words("was gone for good and is there", copy);
                    return Err(SimFailure::Violation(words));
                }
                (_, true) => {
                    copy.confirmed = true;
                    copy.durable = true;
                    ExpectedState::Live
                }
                (_, false) if is_undecided(copy.added_by) || is_undecided(copy.removed_by) => {
                    continue;
                }
                (ExpectedState::Live, false) if is_on_its_way(*key) => match copy.confirmed {
                    true => ExpectedState::Live,
                    false => ExpectedState::Unknown,
                },
                (_, false) if is_on_its_way(*key) => ExpectedState::Unknown,
                (ExpectedState::Live, false) => {
                    ensure(!copy.confirmed, || words("was confirmed and is lost", copy))?;
                    ExpectedState::Absent
                }
                (_, false) if copy.confirmed => ExpectedState::Gone,
                (_, false) => ExpectedState::Absent,
            };
            copy.state = state;
        }
        Ok(())
    }
}
