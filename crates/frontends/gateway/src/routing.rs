//! What a front end keeps to find the destinations of messages.

use broker::command_batch::Destination;
use broker::partition_body;
use broker::refusal::Refusal;
use broker::topology::{RouteCache, Topology};
use formats::partition::PartitionChooser;

/// The cache is keyed by the topology version, so nothing must be invalidated.
#[derive(Default)]
pub struct Routing {
    pub cache: RouteCache,
    pub chooser: PartitionChooser,
    /// The destinations of the current message; kept to reuse its memory.
    pub destinations: Vec<Destination>,
}

impl Routing {
    /// For publishers that would not learn of the broker's refusal.
    ///
    /// # Errors
    /// The current message has a body of this size, and that is too large for a partition among its destinations.
    #[inline]
    pub fn check_body(&self, bytes: usize) -> Result<(), Refusal> {
        if bytes > partition_body::BYTES_MAX && partition_body::has_partition(&self.destinations) {
            return Err(partition_body::refusal());
        }
        Ok(())
    }

    /// Whether earlier settlements decide if the current message is a duplicate.
    #[inline]
    pub fn depends_on_settlements(&self, topology: &Topology) -> bool {
        self.destinations.iter().any(|to| match to {
            Destination::Queue(id) => topology
                .queue_by_id(*id)
                .is_some_and(|queue| queue.forgets_settled()),
            Destination::Partition(_) | Destination::Timer(_) => false,
        })
    }
}
