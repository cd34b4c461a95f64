//! The deliveries of a session that the client has not settled.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;

use broker::id::{Position, QueueId};

pub(crate) struct SentDelivery {
    pub handle: u32,
    pub queue: QueueId,
    pub position: Position,
    /// The count in its header.
    pub redeliveries: u32,
    /// What earlier `modified` outcomes have added: an encoded map.
    pub annotations: Option<Arc<[u8]>>,
}

/// A tree, so that the work for a disposition grows with the deliveries that it settles, and not with its range.
/// It allocates once for about six deliveries.
#[derive(Default)]
pub(crate) struct SentDeliveries {
    /// How many ids were used. The next one is its lower half.
    ids_used: u64,
    by_id: BTreeMap<u32, SentDelivery>,
    by_link: LinkDeliveryIds,
}

/// The ids of each link. Only the end of a link updates it, so that a delivery pays nothing for it.
#[derive(Default)]
struct LinkDeliveryIds {
    /// By handle. Some of these deliveries have been settled since.
    ids: BTreeMap<u32, Vec<u32>>,
    /// The ids that were added since it was empty.
    added: usize,
    /// [`SentDeliveries::ids_used`] at the last update.
    ids_used: u64,
}

impl SentDeliveries {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn new_id(&mut self) -> u32 {
        self.ids_used += 1;
        (self.ids_used - 1) as u32
    }

    pub fn insert(&mut self, id: u32, delivery: SentDelivery) {
        self.by_id.insert(id, delivery);
    }

    pub fn take(&mut self, id: u32) -> Option<SentDelivery> {
        self.by_id.remove(&id)
    }

    /// The deliveries from `first` to `last`, in serial arithmetic. A range that runs backwards is empty.
    pub fn take_range(&mut self, first: u32, last: u32, mut taken: impl FnMut(SentDelivery)) {
        let mut take = |range| {
            self.by_id
                .extract_if(range, |_, _| true)
                .for_each(|(_, it)| taken(it))
        };
        if first <= last {
            take(first..=last);
        } else if last.wrapping_sub(first) < 1 << 31 {
            take(first..=u32::MAX);
            take(0..=last);
        }
    }

    /// Whether [`SentDeliveries::take_range`] would take one.
    pub fn has_any(&self, first: u32, last: u32) -> bool {
        let mut from_first = self.by_id.range(first..).chain(&self.by_id);
        from_first
            .next()
            .is_some_and(|(id, _)| id.wrapping_sub(first) <= last.wrapping_sub(first))
    }

    /// Returns the ids of the moved deliveries.
    pub fn move_where(
        &mut self,
        to: &mut SentDeliveries,
        is_moved: impl Fn(&SentDelivery) -> bool,
    ) -> Vec<u32> {
        let mut ids = Vec::new();
        for (id, delivery) in self.by_id.extract_if(.., |_, it| is_moved(it)) {
            to.insert(id, delivery);
            ids.push(id);
        }
        ids
    }

    /// The deliveries of one link, which got their ids here. Those of other links are visited once, not for each call.
    pub fn take_of_link(&mut self, handle: u32) -> Vec<SentDelivery> {
        self.update_links();
        let mut ids = self.by_link.ids.remove(&handle).unwrap_or_default();
        ids.sort_unstable_by_key(|id| id.wrapping_sub(self.ids_used as u32));
        let take = |id| match self.by_id.entry(id) {
            Entry::Occupied(it) if it.get().handle == handle => Some(it.remove()),
            Entry::Occupied(_) | Entry::Vacant(_) => None,
        };
        Vec::from_iter(ids.into_iter().filter_map(take))
    }

    fn update_links(&mut self) {
        let links = &mut self.by_link;
        let mut new_ids = self.ids_used - links.ids_used;
        if links.added > 2 * self.by_id.len() || new_ids > u32::MAX.into() {
            (*links, new_ids) = (LinkDeliveryIds::default(), u64::MAX);
        }
        links.ids_used = self.ids_used;
        let next = self.ids_used as u32;
        let (recent, wrapped) = (self.by_id.range(..next), self.by_id.range(next..));
        for (id, delivery) in recent.rev().chain(wrapped.rev()) {
            if u64::from(next.wrapping_sub(*id)) > new_ids {
                break;
            }
            links.ids.entry(delivery.handle).or_default().push(*id);
            links.added += 1;
        }
    }

    pub fn take_where(&mut self, is_taken: impl Fn(&SentDelivery) -> bool) -> Vec<SentDelivery> {
        Vec::from_iter(
            self.by_id
                .extract_if(.., |_, it| is_taken(it))
                .map(|(_, it)| it),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn send(deliveries: &mut SentDeliveries, handle: u32) {
        let position = Position(deliveries.ids_used);
        let (id, queue) = (deliveries.new_id(), QueueId(1));
        deliveries.insert(
            id,
            SentDelivery {
                handle,
                queue,
                position,
                redeliveries: 0,
                annotations: None,
            },
        );
    }

    fn before_the_wrap(ids_left: u64) -> SentDeliveries {
        SentDeliveries {
            ids_used: (1 << 32) - ids_left,
            ..SentDeliveries::default()
        }
    }

    #[test]
    fn a_range_of_ids_can_wrap_but_not_run_backwards() {
        let mut deliveries = before_the_wrap(2);
        (0..4).for_each(|handle| send(&mut deliveries, handle));
        let mut taken = Vec::new();
        deliveries.take_range(1, 0, |it| taken.push(it.handle));
        deliveries.take_range(u32::MAX, 0, |it| taken.push(it.handle));
        assert_eq!(taken, [1, 2]);
    }

    #[test]
    fn a_link_takes_all_its_deliveries_in_order_and_no_others() {
        let (mut deliveries, mut rng) = (before_the_wrap(1000), support::Rng::new(49));
        for _ in 0..5000 {
            let (handle, next) = (rng.below(8) as u32, deliveries.ids_used as u32);
            match rng.below(16) {
                0 => {
                    let own = deliveries.by_id.values().filter(|it| it.handle == handle);
                    let mut own = Vec::from_iter(own.map(|it| it.position));
                    own.sort_unstable();
                    let taken = deliveries.take_of_link(handle);
                    assert_eq!(Vec::from_iter(taken.iter().map(|it| it.position)), own);
                }
                1 => deliveries.take_range(next.wrapping_sub(20), next.wrapping_sub(handle), drop),
                _ => send(&mut deliveries, handle),
            }
        }
    }

    #[test]
    fn links_that_end_visit_the_deliveries_of_another_once() {
        let mut deliveries = SentDeliveries::default();
        (0..1000).for_each(|_| send(&mut deliveries, 0));
        for _ in 0..100 {
            send(&mut deliveries, 1);
            assert_eq!(deliveries.take_of_link(1).len(), 1);
        }
        assert_eq!(deliveries.by_link.added, 1100);
    }
}
