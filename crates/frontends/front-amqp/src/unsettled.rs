//! Delivery tags and unsettled deliveries of a channel.

use std::collections::VecDeque;

use broker::id::{ConsumerId, Position, QueueId};

/// No message has this position, so settling it has no effect.
const TAKEN_BACK: Position = Position(u64::MAX);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct UnsettledDelivery {
    pub queue: QueueId,
    pub position: Position,
    /// `None` if basic.get fetched it.
    pub consumer: Option<ConsumerId>,
}

#[derive(Clone, Copy, Debug)]
struct UnsettledSlot {
    tag: u64,
    delivery: UnsettledDelivery,
    settled: bool,
}

/// A ring buffer sorted by tag. Settling in order pops the front. Settling out of order marks a
/// slot; marked slots are removed when they are the majority, so that one delivery that is never
/// settled does not retain all later slots.
#[derive(Debug, Default)]
pub(crate) struct UnsettledDeliveries {
    slots: VecDeque<UnsettledSlot>,
    settled: usize,
    last_tag: u64,
}

/// The tag was never assigned or is already settled.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct UnknownTag;

impl UnsettledDeliveries {
    /// Marked slots are not removed below this size.
    const SWEEP_MIN: usize = 64;

    pub fn len(&self) -> usize {
        self.slots.len() - self.settled
    }

    /// The number of deliveries to consumers, without those of basic.get.
    pub fn delivered(&self) -> u32 {
        let counts = |slot: &&UnsettledSlot| !slot.settled && slot.delivery.consumer.is_some();
        u32::try_from(self.slots.iter().filter(counts).count()).unwrap_or(u32::MAX)
    }

    /// The tag of a delivery that is settled when it is sent.
    pub fn next_tag(&mut self) -> u64 {
        self.last_tag += 1;
        self.last_tag
    }

    /// Adds a delivery and returns its tag.
    pub fn push(&mut self, held: UnsettledDelivery) -> u64 {
        let tag = self.next_tag();
        self.slots.push_back(UnsettledSlot {
            tag,
            delivery: held,
            settled: false,
        });
        tag
    }

    pub fn take(&mut self, tag: u64) -> Result<UnsettledDelivery, UnknownTag> {
        if let Some(first) = self.slots.front().copied()
            && first.tag == tag
        {
            self.slots.pop_front();
            self.trim();
            return Ok(first.delivery);
        }
        let at = self
            .slots
            .binary_search_by_key(&tag, |slot| slot.tag)
            .map_err(|_| UnknownTag)?;
        let slot = self
            .slots
            .get_mut(at)
            .filter(|slot| !slot.settled)
            .ok_or(UnknownTag)?;
        slot.settled = true;
        let held = slot.delivery;
        self.settled += 1;
        if self.slots.len() > Self::SWEEP_MIN && self.settled * 2 > self.slots.len() {
            self.slots.retain(|slot| !slot.settled);
            self.settled = 0;
        }
        Ok(held)
    }

    /// Takes all deliveries up to and including a tag, which must be unsettled.
    pub fn take_up_to(
        &mut self,
        tag: u64,
        mut taken: impl FnMut(u64, UnsettledDelivery),
    ) -> Result<(), UnknownTag> {
        let at = self
            .slots
            .binary_search_by_key(&tag, |slot| slot.tag)
            .map_err(|_| UnknownTag)?;
        if self.slots.get(at).is_none_or(|slot| slot.settled) {
            return Err(UnknownTag);
        }
        for slot in self.slots.drain(..=at) {
            if slot.settled {
                self.settled -= 1;
            } else {
                taken(slot.tag, slot.delivery);
            }
        }
        self.trim();
        Ok(())
    }

    pub fn take_all(&mut self, mut taken: impl FnMut(u64, UnsettledDelivery)) {
        self.settled = 0;
        self.slots
            .drain(..)
            .filter(|slot| !slot.settled)
            .for_each(|slot| taken(slot.tag, slot.delivery));
    }

    /// Takes some deliveries from the client, and returns their positions. The tags stay valid, without
    /// effect.
    pub fn take_back(&mut self, is_taken: impl Fn(&UnsettledDelivery) -> bool) -> Vec<Position> {
        let slots = self.slots.iter_mut().filter(|slot| !slot.settled);
        let held = slots
            .map(|slot| &mut slot.delivery)
            .filter(|delivery| delivery.position != TAKEN_BACK && is_taken(delivery));
        held.map(|delivery| std::mem::replace(&mut delivery.position, TAKEN_BACK))
            .collect()
    }

    /// Puts deliveries back that were taken, with their tags.
    pub fn restore(&mut self, taken: impl Iterator<Item = (u64, UnsettledDelivery)>) {
        self.slots.retain(|slot| !slot.settled);
        self.settled = 0;
        self.slots
            .extend(taken.map(|(tag, delivery)| UnsettledSlot {
                tag,
                delivery,
                settled: false,
            }));
        self.slots
            .make_contiguous()
            .sort_unstable_by_key(|slot| slot.tag);
    }

    /// Removes settled slots from the front.
    fn trim(&mut self) {
        while self.slots.front().is_some_and(|slot| slot.settled) {
            self.slots.pop_front();
            self.settled -= 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use broker::id::ShardId;

    use super::*;

    fn held(number: u64) -> UnsettledDelivery {
        let queue = QueueId::new(1, ShardId::LOG);
        UnsettledDelivery {
            queue,
            position: Position(number),
            consumer: None,
        }
    }

    /// Compares random settling with a map as the model.
    #[test]
    fn it_equals_a_map() {
        let mut deliveries = UnsettledDeliveries::default();
        let mut model = BTreeMap::new();
        let mut rng = support::Rng::new(7);
        let mut next = 1;
        for _ in 0..20_000 {
            let tag = rng.below(next);
            match rng.below(16) {
                0..8 => {
                    assert_eq!(deliveries.push(held(next)), next);
                    model.insert(next, held(next));
                    next += 1;
                    if rng.one_in(2) {
                        assert_eq!(deliveries.next_tag(), next);
                        next += 1;
                    }
                }
                8..15 => assert_eq!(deliveries.take(tag), model.remove(&tag).ok_or(UnknownTag)),
                _ => {
                    let mut taken = Vec::new();
                    let result = deliveries.take_up_to(tag, |tag, held| taken.push((tag, held)));
                    if model.contains_key(&tag) {
                        let rest = model.split_off(&(tag + 1));
                        let expected: Vec<_> =
                            std::mem::replace(&mut model, rest).into_iter().collect();
                        assert_eq!((result, &taken), (Ok(()), &expected));
                        if rng.one_in(2) {
                            deliveries.restore(taken.into_iter());
                            model.extend(expected);
                        }
                    } else {
                        assert_eq!(result, Err(UnknownTag));
                    }
                }
            }
            assert_eq!(deliveries.len(), model.len());
            assert!(
                deliveries.slots.len() <= (2 * model.len()).max(UnsettledDeliveries::SWEEP_MIN) + 1
            );
        }
        let mut all = Vec::new();
        deliveries.take_all(|tag, held| all.push((tag, held)));
        assert_eq!(all, model.into_iter().collect::<Vec<_>>());
    }
}
