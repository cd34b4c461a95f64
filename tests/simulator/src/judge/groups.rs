//! Checks atomic groups: either all messages of a group are added and removed, or none. A
//! transaction is a group. So is dead-lettering, which removes a message from one queue and adds it
//! to another.

use std::fmt::Debug;

use super::super::failure::{SimFailure, SimResult, ensure};
use super::HolderId;
use super::queues::{ExpectedState, QueueJudge};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AtomicGroupState {
    /// Not committed yet, so it can only be discarded.
    Open,
    /// The commit was sent.
    Requested,
    /// A client has seen the result, but a crash may still undo it.
    Seen,
    /// It is durable.
    Applied,
    Discarded,
}

#[derive(Clone, Debug)]
pub(crate) struct AtomicGroup<Q> {
    pub state: AtomicGroupState,
    pub adds: Vec<(Q, u64)>,
    pub removes: Vec<(Q, u64)>,
}

impl<Q> AtomicGroup<Q> {
    /// Whether it moves this message to another queue, like a dead letter.
    pub fn moves(&self, number: u64) -> bool {
        let has = |keys: &[(Q, u64)]| keys.iter().any(|(_, of)| *of == number);
        has(&self.adds) && has(&self.removes)
    }
}

impl<Q: Copy + Ord + Debug> QueueJudge<Q> {
    pub fn open_group(&mut self) -> usize {
        self.groups.push(AtomicGroup {
            state: AtomicGroupState::Open,
            adds: Vec::new(),
            removes: Vec::new(),
        });
        self.groups.len() - 1
    }

    /// The group adds this message, which was just sent.
    pub fn add_to_group(&mut self, group: usize, key: (Q, u64)) {
        self.copy(key).added_by = Some(group);
        self.groups[group].adds.push(key);
    }

    /// The commit was sent. The group removes these messages.
    pub fn request_group(&mut self, group: usize, takes: Vec<(Q, u64)>, holder: HolderId) {
        self.requested += 1;
        for key in &takes {
            self.settle_requested(*key, holder);
            self.copy(*key).removed_by = Some(group);
        }
        self.groups[group].removes = takes;
        self.groups[group].state = AtomicGroupState::Requested;
    }

    /// A message must move to the dead-letter queue, because a client has rejected it or because it
    /// has expired. `persistent`: it is durable there before it is delivered.
    pub fn request_dead_letter(
        &mut self,
        key: (Q, u64),
        dead_letters: Q,
        persistent: bool,
        holder: HolderId,
    ) {
        let group = self.open_group();
        let (sender, dead) = (self.sender(), (dead_letters, key.1));
        self.sent(dead, sender, persistent);
        self.add_to_group(group, dead);
        self.request_group(group, vec![key], holder);
    }

    /// Whether the judge can identify the message in the dead-letter queue.
    pub fn can_dead_letter(&self, key: (Q, u64), dead_letters: Q) -> bool {
        !self.copies[&key].is_sent_transient && !self.copies.contains_key(&(dead_letters, key.1))
    }

    /// Whether the group is a transaction whose commit may still be refused. A dead letter that its
    /// target refuses waits, and no consumer gets it again.
    pub(super) fn can_be_refused(&self, group: usize) -> bool {
        let group = &self.groups[group];
        let is_dead_letter = group.removes.iter().any(|(_, number)| group.moves(*number));
        group.state == AtomicGroupState::Requested && !is_dead_letter
    }

    /// The group is known to be applied durably.
    pub fn group_applied(&mut self, group: usize) -> SimResult {
        match self.groups[group].state {
            AtomicGroupState::Applied => return Ok(()),
            AtomicGroupState::Open | AtomicGroupState::Requested | AtomicGroupState::Seen => {}
            AtomicGroupState::Discarded => {
                let words = format!("it was undone and has happened: {:?}", self.groups[group]);
                return Err(SimFailure::Violation(words));
            }
        }
        self.answered += 1;
        self.groups[group].state = AtomicGroupState::Applied;
        for key in self.groups[group].adds.clone() {
            let copy = self.copy(key);
            copy.confirmed = true;
            copy.durable = true;
        }
        for key in self.groups[group].removes.clone() {
            self.copy(key).state = ExpectedState::Gone;
        }
        Ok(())
    }

    /// The group is known to be discarded durably.
    pub fn group_discarded(&mut self, group: usize) -> SimResult {
        match self.groups[group].state {
            AtomicGroupState::Discarded => return Ok(()),
            AtomicGroupState::Open | AtomicGroupState::Requested => {}
            AtomicGroupState::Seen | AtomicGroupState::Applied => {
                let words = format!("it has happened and was undone: {:?}", self.groups[group]);
                return Err(SimFailure::Violation(words));
            }
        }
        self.groups[group].state = AtomicGroupState::Discarded;
        for key in self.groups[group].adds.clone() {
            let copy = self.copy(key);
            let is_kept = copy.delivered || copy.confirmed && copy.durable;
            ensure(!is_kept, || {
                format!("{key:?} was there and its group was undone: {copy:?}")
            })?;
            copy.state = ExpectedState::Absent;
        }
        for key in self.groups[group].removes.clone() {
            let copy = self.copy(key);
            // A later group may remove it, because it has expired.
            if copy.removed_by != Some(group) {
                continue;
            }
            copy.removed_by = None;
            // Its queue may be gone.
            if copy.state != ExpectedState::Gone {
                copy.state = ExpectedState::Live;
            }
        }
        Ok(())
    }

    /// The broker has answered that the message has left its queue for the next one.
    pub fn moved(&mut self, key: (Q, u64)) -> SimResult {
        match self.copy(key).removed_by {
            Some(group) => self.group_seen(group, self.groups[group].adds[0]),
            None => Ok(()),
        }
    }

    /// A message that the group adds was delivered.
    pub(super) fn group_seen(&mut self, group: usize, key: (Q, u64)) -> SimResult {
        ensure(self.groups[group].state != AtomicGroupState::Open, || {
            format!(
                "{key:?} is there before it was decided: {:?}",
                self.groups[group]
            )
        })?;
        let is_persistent = self.copy(key).persistent;
        match self.groups[group].state {
            AtomicGroupState::Requested if !is_persistent => {}
            AtomicGroupState::Seen if !is_persistent => return Ok(()),
            AtomicGroupState::Open
            | AtomicGroupState::Requested
            | AtomicGroupState::Seen
            | AtomicGroupState::Applied
            | AtomicGroupState::Discarded => return self.group_applied(group),
        }
        self.groups[group].state = AtomicGroupState::Seen;
        for key in self.groups[group].adds.clone() {
            self.copy(key).confirmed = true;
        }
        for key in self.groups[group].removes.clone() {
            let copy = self.copy(key);
            if copy.state != ExpectedState::Gone {
                copy.state = ExpectedState::Settled;
            }
        }
        Ok(())
    }

    /// A crash may have undone the groups that are not known to be durable.
    pub(super) fn undo_groups(&mut self) {
        for group in 0..self.groups.len() {
            if self.groups[group].state != AtomicGroupState::Seen {
                continue;
            }
            self.groups[group].state = AtomicGroupState::Requested;
            let mut is_settled = false;
            for key in self.groups[group].adds.clone() {
                let copy = self.copy(key);
                is_settled |= copy.state != ExpectedState::Live;
                copy.confirmed = false;
                copy.delivered = false;
            }
            // Without a crash the removed messages would be gone, and so may be the added ones.
            for key in self.groups[group].removes.clone() {
                self.copy(key).confirmed &= !is_settled;
            }
        }
    }
}
