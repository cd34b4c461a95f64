//! Queue locks: an orderly consumer consumes only queues that it has locked. The next lead
//! [remembers](remembered) them.

mod remembered;

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::id::BrokerGroup;
use broker::shared_table::TableUsage;
use broker::topology::Topology;
use broker::user_shares::UserShares;
use gateway::clock::SteadyTime;

use crate::soft_state::UnsavedNames;

/// A lock expires if it is not renewed for this time.
pub const EXPIRY_MS: u64 = 60_000;
/// The largest share of a user. A lock counts once more for each [`LOCK_BYTES`] of its names.
const LOCKS_MAX: usize = 200_000;
const LOCK_BYTES: usize = 256;
/// Group, topic and client id of a lock together.
const NAMES_BYTES_MAX: usize = 2048;

#[derive(Debug, Default)]
pub struct QueueLocks {
    /// A limit has refused a lock. The request takes this, and counts it.
    pub has_met_limit: bool,
    held: BTreeMap<LockKey, QueueLock>,
    shares: UserShares,
    /// By group.
    unsaved: UnsavedNames,
}

/// Who asks for a lock.
#[derive(Clone, Copy)]
pub struct LockClient<'a> {
    pub id: &'a str,
    pub user: &'a Arc<str>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct LockKey {
    group: Box<str>,
    topic: Box<str>,
    queue: (BrokerGroup, i32),
}

#[derive(Debug)]
struct QueueLock {
    client: Box<str>,
    user: Arc<str>,
    /// How much of the user's share it takes.
    weight: usize,
    renewed: SteadyTime,
}

impl QueueLock {
    fn is_free(&self, now: SteadyTime) -> bool {
        now.since(self.renewed) > EXPIRY_MS
    }
}

fn key(group: &str, topic: &str, queue: (BrokerGroup, i32)) -> LockKey {
    LockKey {
        group: group.into(),
        topic: topic.into(),
        queue,
    }
}

impl QueueLocks {
    /// Locks a queue or renews the lock; returns whether the client holds it.
    pub fn lock(
        &mut self,
        group: &str,
        topic: &str,
        queue: (BrokerGroup, i32),
        client: LockClient<'_>,
        now: SteadyTime,
    ) -> bool {
        let bytes = group.len() + topic.len() + client.id.len();
        if bytes > NAMES_BYTES_MAX {
            self.has_met_limit = true;
            return false;
        }
        let key = key(group, topic, queue);
        match self.held.get_mut(&key) {
            Some(lock) if *lock.client == *client.id => {
                lock.renewed = now;
                return true;
            }
            Some(lock) if !lock.is_free(now) => return false,
            Some(_) => self.remove(&key),
            None => {}
        }
        // Other expired locks are removed by the next sweep. Searching for them here would visit all
        // locks for each requested queue.
        let weight = 1 + bytes / LOCK_BYTES;
        let has_room = self.shares.has_room(client.user, weight, LOCKS_MAX);
        self.has_met_limit |= !has_room;
        if has_room {
            self.shares.take(client.user, weight);
            let lock = QueueLock {
                client: client.id.into(),
                user: Arc::clone(client.user),
                weight,
                renewed: now,
            };
            self.unsaved.add(group);
            self.held.insert(key, lock);
        }
        has_room
    }

    /// Releases the client's lock.
    pub fn unlock(&mut self, group: &str, topic: &str, queue: (BrokerGroup, i32), client: &str) {
        if group.len() + topic.len() > NAMES_BYTES_MAX {
            return;
        }
        let key = key(group, topic, queue);
        let lock = self.held.get(&key);
        if lock.is_some_and(|lock| *lock.client == *client) {
            self.remove(&key);
        }
    }

    fn remove(&mut self, key: &LockKey) {
        if let Some(lock) = self.held.remove(key) {
            self.unsaved.add(&key.group);
            self.shares.release(&lock.user, lock.weight);
        }
    }

    /// The nodes of a map are about half full.
    pub fn charge_to(&mut self, topology: &Topology) {
        let entry_bytes = 2 * size_of::<(LockKey, QueueLock)>();
        self.shares.charge_to(topology, entry_bytes + LOCK_BYTES);
    }

    pub fn usage(&self) -> TableUsage {
        self.shares.usage(LOCKS_MAX)
    }

    pub fn unlock_all(&mut self, user: &str) {
        if self.shares.held_by(user) == 0 {
            return;
        }
        self.held.retain(|key, lock| {
            let is_own = *lock.user == *user;
            if is_own {
                self.unsaved.add(&key.group);
            }
            !is_own
        });
        self.shares.release(user, self.shares.held_by(user));
    }

    pub fn expire(&mut self, now: SteadyTime) {
        self.held.retain(|key, lock| {
            let is_free = lock.is_free(now);
            if is_free {
                self.unsaved.add(&key.group);
                self.shares.release(&lock.user, lock.weight);
            }
            !is_free
        });
    }

    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: BrokerGroup = BrokerGroup::FIRST;

    fn of<'a>(user: &'a Arc<str>, id: &'a str) -> LockClient<'a> {
        LockClient { id, user }
    }

    #[test]
    fn a_lock_has_one_owner_until_released_or_expired() {
        let (mut locks, ann) = (QueueLocks::default(), Arc::from("ann"));
        assert!(locks.lock("g", "t", (A, 0), of(&ann, "one"), SteadyTime(0)));
        assert!(locks.lock("g", "t", (A, 0), of(&ann, "one"), SteadyTime(10)));
        assert!(!locks.lock("g", "t", (A, 0), of(&ann, "two"), SteadyTime(60_010)));
        assert!(locks.lock("h", "t", (A, 0), of(&ann, "two"), SteadyTime(20)));
        locks.unlock("g", "t", (A, 0), "two");
        assert!(!locks.lock("g", "t", (A, 0), of(&ann, "two"), SteadyTime(30)));
        locks.unlock("g", "t", (A, 0), "one");
        assert!(locks.lock("g", "t", (A, 0), of(&ann, "two"), SteadyTime(30)));
        assert!(locks.lock("g", "t", (A, 0), of(&ann, "one"), SteadyTime(60_031)));
        locks.expire(SteadyTime(200_000));
        assert!(locks.is_empty());
    }

    #[test]
    fn locks_have_an_end_and_room_comes_with_the_sweep() {
        let (mut locks, ann) = (QueueLocks::default(), Arc::from("ann"));
        let max = LOCKS_MAX as i32;
        assert!((0..max).all(|queue| locks.lock(
            "g",
            "t",
            (A, queue),
            of(&ann, "one"),
            SteadyTime(0)
        )));
        assert!(!locks.lock("g", "t", (A, max), of(&ann, "two"), SteadyTime(0)));
        assert!(
            locks.lock("g", "t", (A, 7), of(&ann, "one"), SteadyTime(0)),
            "it has it already"
        );
        let bob = Arc::from("bob");
        assert!(
            locks.lock("h", "t", (A, 0), of(&bob, "three"), SteadyTime(0)),
            "another user has a share"
        );
        let long = "x".repeat(NAMES_BYTES_MAX);
        assert!(!locks.lock("h", "t", (A, 1), of(&bob, &long), SteadyTime(0)));
        assert!(!locks.lock("g", "t", (A, max), of(&ann, "two"), SteadyTime(90_000)));
        locks.expire(SteadyTime(90_000));
        assert!(locks.lock("g", "t", (A, max), of(&ann, "two"), SteadyTime(90_000)));
    }
}
