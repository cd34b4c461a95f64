//! How long messages have waited until they were sent to a JMS or STOMP client. Only the statistics plugin needs it.

use std::collections::HashMap;

use broker::event::Delivery;
use broker::id::QueueId;
use gateway::frontend::Context;

#[derive(Default)]
pub(crate) struct EnqueueTimes {
    /// Including the queues that are deleted.
    pub total: WaitedTimes,
    queues: HashMap<QueueId, WaitedTimes>,
}

/// All are 0 without a message.
#[derive(Clone, Copy, Default)]
pub(crate) struct WaitedTimes {
    count: u64,
    sum_ms: u64,
    pub min_ms: u64,
    pub max_ms: u64,
}

impl WaitedTimes {
    pub fn mean_ms(self) -> f64 {
        self.sum_ms as f64 / self.count.max(1) as f64
    }

    fn add(&mut self, other: &WaitedTimes) {
        self.min_ms = match self.count {
            0 => other.min_ms,
            _ => self.min_ms.min(other.min_ms),
        };
        self.max_ms = self.max_ms.max(other.max_ms);
        self.sum_ms = self.sum_ms.saturating_add(other.sum_ms);
        self.count += other.count;
    }
}

impl EnqueueTimes {
    pub fn of(&self, queues: impl IntoIterator<Item = QueueId>) -> WaitedTimes {
        let mut sum = WaitedTimes::default();
        for times in queues.into_iter().filter_map(|id| self.queues.get(&id)) {
            sum.add(times);
        }
        sum
    }

    pub fn forget(&mut self, queue: QueueId) {
        self.queues.remove(&queue);
    }

    pub fn count(&mut self, delivery: &Delivery, cx: &Context<'_>) {
        if let Some(record) = cx.record(delivery.message) {
            self.add(delivery.queue, cx.now.since(record.envelope.received), cx);
        }
    }

    pub fn add(&mut self, queue: QueueId, ms: u64, cx: &Context<'_>) {
        if cx.topology.queue_by_id(queue).is_some() {
            let waited = WaitedTimes {
                count: 1,
                sum_ms: ms,
                min_ms: ms,
                max_ms: ms,
            };
            self.total.add(&waited);
            self.queues.entry(queue).or_default().add(&waited);
        }
    }
}
