//! Chooses the partition of a message, and computes the tag hash that a partition's index stores.
//! All front ends use the same algorithm, so that messages with one ordering key always share a
//! partition.

use std::collections::HashMap;

use broker::command_batch::Destination;
use broker::id::{AddressId, BrokerGroup, PartitionId};
use broker::topology::{CachedRoute, PartitionsSpec, Topology};
use remoting::java::java_string_hash;

/// The tag hash in a partition's index, by which readers filter: RocketMQ's hash of the tag, 0 for
/// none.
pub fn tag_hash(key: &str) -> u32 {
    java_string_hash(key) as u32
}

/// The order that a sender requires.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Order<'a> {
    /// Messages with this key keep their order: they share a partition.
    Key(&'a str),
    /// Messages that come from the partition with this number, in another topic, keep their order.
    Partition(u32),
    /// No order: round robin over the write partitions.
    Free,
}

/// Chooses partitions. Each front end has its own; only the round-robin position differs.
#[derive(Debug, Default)]
pub struct PartitionChooser {
    next_partitions: HashMap<AddressId, u32>,
}

impl PartitionChooser {
    pub fn new() -> PartitionChooser {
        PartitionChooser::default()
    }

    /// One of the write partitions of a broker group; `None` if there are none.
    pub fn choose(
        &mut self,
        address: AddressId,
        (group, partitions): (BrokerGroup, &PartitionsSpec),
        order: Order<'_>,
    ) -> Option<PartitionId> {
        let write = partitions.write;
        if write == 0 {
            return None;
        }
        let number = match order {
            // Same as RocketMQ's SelectMessageQueueByHash.
            Order::Key(key) => java_string_hash(key).unsigned_abs() % write,
            Order::Partition(number) => number % write,
            Order::Free => {
                let next = self.next_partitions.entry(address).or_default();
                *next = next.wrapping_add(1);
                *next % write
            }
        };
        Some(PartitionId::new(address, group, number))
    }

    /// Appends every destination of a route and its histories, partitions first. `explicit` is the partition that the
    /// sender chose at the address it published to.
    pub fn add_destinations(
        &mut self,
        route: &CachedRoute,
        topology: &Topology,
        explicit: Option<PartitionId>,
        order: Order<'_>,
        out: &mut Vec<Destination>,
    ) {
        for id in route.partitioned.iter().copied() {
            if let Some(chosen) = explicit
                && chosen.address == id
            {
                out.push(Destination::Partition(chosen));
                continue;
            }
            let chosen = topology
                .address_by_id(id)
                .and_then(|address| address.spec.default_group())
                .and_then(|partitions| self.choose(id, partitions, order));
            out.extend(chosen.map(Destination::Partition));
        }
        for queues in [&*route.queues, route.others.histories()] {
            out.extend(queues.iter().copied().map(Destination::Queue));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partitions(write: u32) -> PartitionsSpec {
        PartitionsSpec {
            read: 8,
            write,
            permissions: 6,
            ordered: false,
            system: false,
            attributes: [].into(),
        }
    }

    #[test]
    fn a_key_keeps_its_partition_and_the_rest_take_turns() {
        let mut chooser = PartitionChooser::new();
        let mut number = |write, order| {
            chooser
                .choose(
                    AddressId(7),
                    (BrokerGroup::FIRST, &partitions(write)),
                    order,
                )
                .map(|chosen| chosen.number)
        };
        assert_eq!(number(0, Order::Free), None);
        let first = number(4, Order::Key("customer-1"));
        assert_eq!(first, number(4, Order::Key("customer-1")));
        // This text's hash is the smallest i32, which has no absolute value in i32.
        assert_eq!(number(4, Order::Key("polygenelubricants")), Some(0));
        assert_eq!(number(4, Order::Partition(6)), Some(2));
        let mut turns: Vec<_> = (0..4).map(|_| number(4, Order::Free)).collect();
        turns.sort_unstable();
        assert_eq!(turns, [Some(0), Some(1), Some(2), Some(3)]);
    }

    #[test]
    fn a_tag_is_hashed_as_in_java() {
        assert_eq!(tag_hash(""), 0);
        assert_eq!(tag_hash("TagA"), 2_598_919);
    }
}
