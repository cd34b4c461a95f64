//! What a front end keeps to find the destinations of messages.

use broker::command_batch::Destination;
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
