//! Routes the messages that the broker itself publishes, with all decided changes of the topology.

use super::Node;
use super::deduplication::MessageKeys;
use crate::command_batch::{Destination, MessageCopies};
use crate::event::Records;
use crate::id::{AddressId, Index, Millis, PartitionId, QueueId};
use crate::properties::Released;
use crate::record::{Envelope, Record};
use crate::topology::{Address, AddressVisit, Hold};

/// Where a message goes that the broker publishes.
pub(super) struct RepublishTargets {
    pub destinations: Vec<Destination>,
    /// The addresses that hold the message before they route it.
    pub holds: Vec<Hold>,
    pub found: MessageKeys,
}

impl RepublishTargets {
    pub(super) fn none() -> RepublishTargets {
        RepublishTargets {
            destinations: Vec::new(),
            holds: Vec::new(),
            found: MessageKeys::default(),
        }
    }

    /// Whether the copies of the record fit: there is one for each hold.
    fn copies_fit(&self, record: &Record<'_>) -> bool {
        let count = self.holds.len() - usize::from(self.destinations.is_empty());
        MessageCopies::of_message(count, &record.envelope, &[record.native])
            <= MessageCopies::BYTES_MAX
    }

    pub fn is_empty(&self) -> bool {
        self.destinations.is_empty() && self.holds.is_empty()
    }
}

impl From<Destination> for RepublishTargets {
    fn from(destination: Destination) -> RepublishTargets {
        RepublishTargets {
            destinations: vec![destination],
            ..RepublishTargets::none()
        }
    }
}

impl Node {
    /// The targets of a message according to the address and keys of its envelope. A message that
    /// was held once is not held again. One beyond the limit of [`MessageCopies`] has no targets.
    pub(super) fn route(
        &mut self,
        envelope: &Envelope<'_>,
        native: &[u8],
        records: &dyn Records,
    ) -> RepublishTargets {
        let names = self.planned.scope(envelope.namespace);
        match names.address(envelope.address).cloned() {
            Some(address) => self.route_from(&address, envelope, native, records),
            None => RepublishTargets::none(),
        }
    }

    /// The queue that a message returns to after an attempt. The rules of that queue have been applied to it.
    pub(super) fn queue_of_redelivery(&self, envelope: &Envelope<'_>) -> Option<QueueId> {
        if !envelope.address.is_empty() || envelope.attempts == 0 {
            return None;
        }
        let queue = self.planned.scope(envelope.namespace).queue(envelope.key);
        queue.map(|queue| queue.id)
    }

    /// Like [`Node::route`], but the message enters at another address.
    pub(super) fn route_from(
        &mut self,
        address: &Address,
        envelope: &Envelope<'_>,
        native: &[u8],
        records: &dyn Records,
    ) -> RepublishTargets {
        let record = Record {
            envelope: envelope.clone(),
            native,
        };
        let mut route = std::mem::take(&mut self.latest_route);
        let mut found = MessageKeys::default();
        let keys = envelope.keys();
        let times = (envelope.expires, envelope.received);
        records.with_properties(&record, &mut |properties| {
            let released = Released(properties);
            let properties = match envelope.delivery_time {
                None => properties,
                Some(_) => &released,
            };
            found = self.route_once(address, &keys, properties, times, &mut route);
            self.planned.hold_until_due(address, properties, &mut route);
        });
        self.count_duplicates(&found);
        let queues = route.queues.iter().chain(&route.histories);
        let queues = queues.copied().map(Destination::Queue);
        let mut targets = RepublishTargets {
            destinations: queues.collect(),
            holds: std::mem::take(&mut route.holds),
            found,
        };
        for id in std::mem::take(&mut route.partitioned) {
            let own = envelope.partition.filter(|_| id == address.id);
            let partition = self.partition_of(id, own);
            let destination = partition.map(Destination::Partition);
            targets.destinations.extend(destination);
        }
        self.latest_route = route;
        match targets.holds.is_empty() || targets.copies_fit(&record) {
            true => targets,
            false => RepublishTargets::none(),
        }
    }

    /// Whether a message would reach a queue or partition if the hold ended now.
    pub(super) fn has_route_after(
        &self,
        hold: &Hold,
        envelope: &Envelope<'_>,
        native: &[u8],
        records: &dyn Records,
    ) -> bool {
        let record = Record {
            envelope: envelope.clone(),
            native,
        };
        self.would_visit(&hold.address, &record, records, |visit| {
            visit.queues().next().is_some() || visit.address.spec.partitions.is_some()
        })
    }

    /// Whether a message that entered at this address now would pass a wanted one.
    pub(super) fn would_visit(
        &self,
        address: &str,
        record: &Record<'_>,
        records: &dyn Records,
        is_wanted: impl Fn(&AddressVisit) -> bool,
    ) -> bool {
        let envelope = &record.envelope;
        let Some(address) = self.planned.scope(envelope.namespace).address(address) else {
            return false;
        };
        let mut visits = Vec::new();
        records.with_properties(record, &mut |properties| {
            visits = self.planned.explain(address, &envelope.keys(), properties);
        });
        visits.iter().any(is_wanted)
    }

    /// The queue as the target of a message, even if it has received the message before.
    pub(super) fn existing_queue(
        &self,
        queue: QueueId,
        envelope: &Envelope<'_>,
        native: &[u8],
        records: &dyn Records,
    ) -> RepublishTargets {
        if self.planned.queue_by_id(queue).is_none() {
            return RepublishTargets::none();
        }
        RepublishTargets {
            found: self.key_in(queue, envelope, native, records),
            ..RepublishTargets::from(Destination::Queue(queue))
        }
    }

    /// The queue as the target of a message, unless it has received the message before.
    pub(super) fn route_to(
        &mut self,
        queue: QueueId,
        envelope: &Envelope<'_>,
        native: &[u8],
        records: &dyn Records,
    ) -> RepublishTargets {
        let found = self.key_in(queue, envelope, native, records);
        self.count_duplicates(&found);
        let destination = (!found.is_duplicate()).then_some(Destination::Queue(queue));
        RepublishTargets {
            destinations: destination.into_iter().collect(),
            holds: Vec::new(),
            found,
        }
    }

    /// Those of its [queues](Node::due_queues) that have not received the message before.
    pub(super) fn route_to_due_queues(
        &mut self,
        (record, stored): (&Record<'_>, Index),
        now: Millis,
        records: &dyn Records,
    ) -> RepublishTargets {
        let envelope = &record.envelope;
        let mut targets = RepublishTargets::none();
        records.with_properties(record, &mut |properties| {
            for id in self.due_queues(envelope, stored) {
                if !self.find_key(id, properties, (envelope.expires, now), &mut targets.found) {
                    targets.destinations.push(Destination::Queue(id));
                }
            }
        });
        self.count_duplicates(&targets.found);
        targets
    }

    /// Looks the key of a message up in a queue.
    fn key_in(
        &self,
        queue: QueueId,
        envelope: &Envelope<'_>,
        native: &[u8],
        records: &dyn Records,
    ) -> MessageKeys {
        let record = Record {
            envelope: envelope.clone(),
            native,
        };
        let mut found = MessageKeys::default();
        let times = (envelope.expires, envelope.received);
        records.with_properties(&record, &mut |properties| {
            self.find_key(queue, properties, times, &mut found);
        });
        found
    }

    /// The partition that the sender chose or its replacement, else the next one.
    fn partition_of(&mut self, id: AddressId, chosen: Option<u32>) -> Option<PartitionId> {
        let address = self.planned.address_by_id(id)?;
        if let Some(number) = chosen {
            return Some(address.spec.remaining_partition(id, number));
        }
        let (group, partitions) = address.spec.default_group()?;
        self.next_partition += 1;
        let next = self.next_partition % u64::from(partitions.write.max(1));
        Some(PartitionId::new(id, group, next as u32))
    }
}
