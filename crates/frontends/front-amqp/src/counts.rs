//! What counts for a limit of the whole server. The instances of the front end on all threads share it.
//!
//! A count ends when its holder is dropped, so also with a worker that has panicked. No message takes the lock.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use broker::id::QueueId;
use gateway::limited_counts::LimitedCounts;
use gateway::report::ChurnCounters;

#[derive(Clone, Default)]
pub(crate) struct SharedCounts(Arc<Mutex<AmqpCounts>>);

#[derive(Default)]
struct AmqpCounts {
    /// Those of the first instance that have entered a virtual host. The core counts the exported ones.
    connections: usize,
    channels: usize,
    user_channels: LimitedCounts<Arc<str>>,
    shard_consumers: LimitedCounts<QueueId>,
    churn: ChurnCounters,
}

/// One connection, with its channels.
pub(crate) struct CountedConnection {
    counts: SharedCounts,
    user: Arc<str>,
    is_of_first: bool,
    channels: usize,
}

/// A consumer of a queue that belongs to a sharded exchange.
pub(crate) struct CountedShardConsumer {
    counts: SharedCounts,
    queue: QueueId,
}

/// Whose limit refuses a channel.
pub(crate) enum ChannelLimit {
    Server,
    User,
}

impl SharedCounts {
    fn lock(&self) -> MutexGuard<'_, AmqpCounts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn connections(&self) -> usize {
        self.lock().connections
    }

    pub fn add_connection(&self, user: &Arc<str>, is_of_first: bool) -> CountedConnection {
        self.lock().connections += usize::from(is_of_first);
        CountedConnection {
            counts: self.clone(),
            user: Arc::clone(user),
            is_of_first,
            channels: 0,
        }
    }

    pub fn shard_consumers(&self, queue: QueueId) -> u64 {
        self.lock().shard_consumers.count(&queue)
    }

    pub fn add_shard_consumer(&self, queue: QueueId) -> CountedShardConsumer {
        self.lock().shard_consumers.enter(&queue, u64::MAX);
        let counts = self.clone();
        CountedShardConsumer { counts, queue }
    }

    pub fn churn(&self) -> ChurnCounters {
        self.lock().churn
    }

    pub fn reset_churn(&self) {
        let mut counts = self.lock();
        counts.churn = ChurnCounters {
            channels_opened: counts.channels as u64,
            ..ChurnCounters::default()
        };
    }

    pub fn count_declared_queue(&self) {
        self.lock().churn.queues_declared += 1;
    }

    pub fn count_deleted_queue(&self) {
        self.lock().churn.queues_deleted += 1;
    }
}

impl CountedConnection {
    pub fn add_channel(&mut self, server_max: usize, user_max: u64) -> Result<(), ChannelLimit> {
        let mut counts = self.counts.lock();
        if counts.channels >= server_max {
            return Err(ChannelLimit::Server);
        }
        if !counts.user_channels.enter(&self.user, user_max) {
            return Err(ChannelLimit::User);
        }
        counts.channels += 1;
        counts.churn.channels_opened += 1;
        self.channels += 1;
        Ok(())
    }

    pub fn remove_channels(&mut self, count: usize) {
        let mut counts = self.counts.lock();
        (0..count).for_each(|_| counts.user_channels.leave(&self.user));
        counts.channels -= count;
        counts.churn.channels_closed += count as u64;
        self.channels -= count;
    }
}

impl Drop for CountedConnection {
    fn drop(&mut self) {
        self.remove_channels(self.channels);
        self.counts.lock().connections -= usize::from(self.is_of_first);
    }
}

impl Drop for CountedShardConsumer {
    fn drop(&mut self) {
        self.counts.lock().shard_consumers.leave(&self.queue);
    }
}
