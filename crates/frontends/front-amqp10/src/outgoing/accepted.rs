//! Joins the accepted deliveries of a batch to one command for each queue.

use broker::id::{Position, QueueId};

/// Space for the deliveries of one queue in a usual batch, so that their list rarely grows.
const POSITIONS_EXPECTED: usize = 64;
/// How many lists are searched for a queue. With more queues, one can get several commands.
const SEARCHED_MAX: usize = 16;

#[derive(Default)]
pub(crate) struct AcceptedDeliveries(Vec<(QueueId, Vec<Position>)>);

impl AcceptedDeliveries {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub fn add(&mut self, queue: QueueId, position: Position) {
        match self
            .0
            .iter_mut()
            .rev()
            .take(SEARCHED_MAX)
            .find(|(known, _)| *known == queue)
        {
            Some((_, positions)) => positions.push(position),
            None => {
                let mut positions = Vec::with_capacity(POSITIONS_EXPECTED);
                positions.push(position);
                self.0.push((queue, positions));
            }
        }
    }

    pub fn drain(&mut self) -> impl Iterator<Item = (QueueId, Vec<Position>)> {
        self.0.drain(..)
    }
}
