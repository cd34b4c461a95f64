//! The topology of an event loop that waits for input. It cannot change meanwhile, so a thread that borrows it gets
//! what a query would answer, and wakes no thread.
//!
//! Caveat: only a single node lends it. A member of a cluster could lose its lease while it waits.

use std::sync::atomic::{AtomicU8, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use broker::topology::Topology;

/// After a thread has asked, the event loop lends its topology in this many waits. Other waits cost no copy.
const WAITS_MAX: u8 = 8;

#[derive(Default)]
pub(super) struct LentTopology {
    waits_left: AtomicU8,
    topology: Mutex<Option<Topology>>,
}

impl LentTopology {
    /// `None` while the event loop works, and for the first request after a pause.
    pub fn copy(&self) -> Option<Topology> {
        self.waits_left.store(WAITS_MAX, Ordering::Relaxed);
        self.locked().clone()
    }

    /// Returns whether it is lent. Then [`LentTopology::take_back`] must precede the next change of the topology.
    pub fn lend(&self, topology: &Topology) -> bool {
        let is_wanted = self.waits_left.load(Ordering::Relaxed) > 0;
        if is_wanted {
            self.waits_left.fetch_sub(1, Ordering::Relaxed);
            *self.locked() = Some(topology.clone());
        }
        is_wanted
    }

    pub fn take_back(&self) {
        *self.locked() = None;
    }

    fn locked(&self) -> MutexGuard<'_, Option<Topology>> {
        self.topology.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_topology_is_lent_for_a_few_waits_after_a_request() {
        let topology = Topology::new(&[], |_| None, Default::default());
        let lent = LentTopology::default();
        assert!(!lent.lend(&topology) && lent.copy().is_none());
        assert!(lent.lend(&topology) && lent.copy().is_some());
        lent.take_back();
        assert!(lent.copy().is_none());
        let waits = (0..100).filter(|_| lent.lend(&topology));
        assert_eq!(waits.count(), usize::from(WAITS_MAX));
    }
}
