//! The locks of a group as [soft state](crate::soft_state).

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::id::BrokerGroup;
use gateway::clock::SteadyTime;

use super::{EXPIRY_MS, LockClient, QueueLocks, key};
use crate::soft_state::{SoftRecord, SoftTable, UnsavedNames};

/// Clients renew a lock every 20 s, and rely on it for 30 s. All renewals were before this lead.
const REMEMBERED_MS: u64 = 35_000;
/// A group with more locks is not remembered.
const RECORD_LOCKS_MAX: usize = 20_000;

/// Client id, user, topic, and the queues with their broker groups.
type StoredLocks = Vec<(String, String, String, Vec<(u16, i32)>)>;

impl SoftTable for QueueLocks {
    fn unsaved(&mut self) -> &mut UnsavedNames {
        &mut self.unsaved
    }

    fn record(&self, group: &str) -> Option<SoftRecord> {
        let later = (self.held).range(key(group, "", (BrokerGroup(0), i32::MIN))..);
        let locks = later.take_while(|(key, _)| *key.group == *group);
        let locks = Vec::from_iter(locks.take(RECORD_LOCKS_MAX + 1));
        let (_, first) = locks.first().filter(|_| locks.len() <= RECORD_LOCKS_MAX)?;
        let mut held: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (key, lock) in &locks {
            let queues = held.entry((&*lock.client, &*lock.user, &*key.topic));
            queues.or_default().push((key.queue.0.0, key.queue.1));
        }
        let rows = held.into_iter();
        let rows = rows.map(|((id, user, topic), queues)| (id, user, topic, queues));
        Some(SoftRecord {
            owner: Arc::clone(&first.user),
            text: serde_json::to_string(&Vec::from_iter(rows)).ok()?,
        })
    }

    fn remember(&mut self, group: &str, record: SoftRecord, now: SteadyTime) -> Option<()> {
        let renewed = SteadyTime(now.0.saturating_sub(EXPIRY_MS - REMEMBERED_MS));
        for (id, user, topic, queues) in serde_json::from_str::<StoredLocks>(&record.text).ok()? {
            let (id, user) = (id.as_str(), &Arc::from(user));
            for (broker, queue) in queues {
                let queue = (BrokerGroup(broker), queue);
                self.lock(group, &topic, queue, LockClient { id, user }, renewed);
            }
        }
        Some(())
    }
}
