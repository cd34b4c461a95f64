//! Work that is done one job at a time. Users take turns, so a user's backlog delays each job of
//! another user by at most one job.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::shared_table::TableUsage;
use broker::user_shares::UserShares;

/// The first job is in progress and stays the first. The jobs of one user keep their order.
#[derive(Debug)]
pub struct UserTurns<T> {
    /// Sorted by round. A user has at most one job in each round.
    jobs: VecDeque<(u64, Arc<str>, T)>,
    shares: UserShares,
}

impl<T> Default for UserTurns<T> {
    fn default() -> UserTurns<T> {
        UserTurns {
            jobs: VecDeque::new(),
            shares: UserShares::default(),
        }
    }
}

impl<T> UserTurns<T> {
    pub fn has_room(&self, user: &str, share_max: usize) -> bool {
        self.has_room_for(user, 1, share_max)
    }

    pub fn has_room_for(&self, user: &str, jobs: usize, share_max: usize) -> bool {
        self.shares.has_room(user, jobs, share_max)
    }

    pub fn usage(&self, share_max: usize) -> TableUsage {
        self.shares.usage(share_max)
    }

    pub fn count_of(&self, user: &str) -> usize {
        self.shares.held_by(user)
    }

    /// Returns whether the job is the first.
    pub fn push(&mut self, user: Arc<str>, job: T) -> bool {
        let previous = self.jobs.iter().rfind(|(_, owner, _)| *owner == user);
        let previous = previous.or(self.jobs.front());
        let round = previous.map_or(0, |(round, ..)| round + 1);
        let at = self.jobs.partition_point(|(other, ..)| *other <= round);
        self.shares.take(&user, 1);
        self.jobs.insert(at, (round, user, job));
        at == 0
    }

    pub fn front(&self) -> Option<&T> {
        self.jobs.front().map(|(.., job)| job)
    }

    pub fn iter(&self) -> impl Iterator<Item = &T> {
        self.jobs.iter().map(|(.., job)| job)
    }

    pub fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.jobs.iter_mut().map(|(.., job)| job)
    }

    pub fn pop_front(&mut self) -> Option<T> {
        let (_, user, job) = self.jobs.pop_front()?;
        self.shares.release(&user, 1);
        Some(job)
    }

    pub fn retain(&mut self, keep: impl Fn(&T) -> bool) {
        self.jobs.retain(|(_, user, job)| {
            let is_kept = keep(job);
            if !is_kept {
                self.shares.release(user, 1);
            }
            is_kept
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn users_take_turns() {
        let mut turns = UserTurns::default();
        for job in ["a1", "a2", "a3", "a4", "b1", "b2", "c1"] {
            assert_eq!(turns.push(job[..1].into(), job), job == "a1");
        }
        let order: Vec<_> = turns.iter().copied().collect();
        assert_eq!(order, ["a1", "a2", "b1", "c1", "a3", "b2", "a4"]);
        assert!(!turns.has_room("a", 5) && turns.has_room("c", 5));
        assert_eq!(turns.pop_front(), Some("a1"));
        turns.retain(|job| job.starts_with('b'));
        assert_eq!(["a", "c"].map(|user| turns.shares.held_by(user)), [0, 0]);
    }
}
