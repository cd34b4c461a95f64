//! How often the consumers of a queue can take another message: RabbitMQ's `consumer_capacity`.
//!
//! Each sample tells only whether one of them can at this moment, so the value is a moving average.

use broker::id::QueueId;
use broker::map::IdMap;

use super::rates::rounded;

/// The weight of the latest sample.
const LATEST: f32 = 0.25;

/// Queues without consumers have no value.
#[derive(Default)]
pub(super) struct ConsumerCapacities {
    /// From 0 to 1, and whether it was sampled in this interval.
    queues: IdMap<QueueId, (f32, bool)>,
}

impl ConsumerCapacities {
    pub fn record(&mut self, queue: QueueId, has_waiting_consumer: bool) {
        let latest = f32::from(u8::from(has_waiting_consumer));
        let (capacity, is_sampled) = self.queues.entry(queue).or_insert((latest, true));
        (*capacity, *is_sampled) = (*capacity + (latest - *capacity) * LATEST, true);
    }

    /// All queues were sampled.
    pub fn next_interval(&mut self) {
        (self.queues).retain(|_, (_, is_sampled)| std::mem::take(is_sampled));
    }

    /// With one decimal place.
    pub fn of(&self, queue: QueueId) -> Option<f64> {
        self.queues
            .get(&queue)
            .map(|(capacity, _)| rounded(*capacity))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_consumer_lowers_the_capacity() {
        let (mut capacities, queue) = (ConsumerCapacities::default(), QueueId(1));
        let mut shown = Vec::new();
        for is_waiting in [true, false, false, true] {
            capacities.record(queue, is_waiting);
            capacities.next_interval();
            shown.push(capacities.of(queue).unwrap());
        }
        assert_eq!(shown, [1.0, 0.8, 0.6, 0.7]);
        capacities.next_interval();
        assert_eq!(capacities.of(queue), None, "it has no consumers any more");
    }
}
