//! Counts how far floods are ahead of consumers that have no room.
//!
//! A consumer with a window gets one window for each round trip, however short the turns are. So while a
//! queue or partition has a backlog that consumers work on, its *lead* is the number of messages from
//! floods, less those that were delivered. The lead ends with the backlog. Whether the consumers are fast
//! enough to be waited for is not decided here.
//!
//! Caveats: streams have no lead. Of several readers of a partition, only the one that is furthest counts.

use crate::command_batch::Destination;
use crate::id::{AddressId, Millis, PartitionId, Position, QueueId};
use crate::map::IdMap;

/// Floods are ahead if the lead is above one of these.
const MESSAGES_MAX: u64 = 4096;
const BYTES_MAX: u64 = 16 << 20;
/// A lead ends if nothing was delivered between two checks.
const CHECK_MS: u64 = 500;

/// The partitions of an address share one lead: publishers use them in turn.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum LeadTarget {
    Queue(QueueId),
    Address(AddressId),
}

#[derive(Debug, Default)]
pub(crate) struct FloodLeads {
    leads: IdMap<LeadTarget, FloodLead>,
    next_check: Millis,
}

#[derive(Debug, Default)]
struct FloodLead {
    messages: u64,
    /// The size of the last message.
    size: u32,
    /// Something was delivered since the last check.
    is_served: bool,
    /// The partitions with a backlog, and how far each was read.
    read_to: IdMap<u32, Position>,
}

impl FloodLead {
    fn served(&mut self, messages: u64) {
        self.messages = self.messages.saturating_sub(messages);
        self.is_served = true;
    }

    fn is_ahead(&self) -> bool {
        // One large message is no lead.
        let bytes = self.messages.saturating_sub(1) * u64::from(self.size);
        self.messages > MESSAGES_MAX || bytes > BYTES_MAX
    }
}

impl FloodLeads {
    pub fn is_empty(&self) -> bool {
        self.leads.is_empty()
    }

    pub fn is_ahead(&self, target: LeadTarget) -> bool {
        self.leads.get(&target).is_some_and(FloodLead::is_ahead)
    }

    /// Counts a message of a flood. Returns its target if floods are ahead there.
    pub fn flooded(&mut self, destination: Destination, size: u32) -> Option<LeadTarget> {
        let (target, partition) = match destination {
            Destination::Queue(queue) => (LeadTarget::Queue(queue), None),
            Destination::Partition(id) => (LeadTarget::Address(id.address), Some(id.number)),
            Destination::Timer(_) => return None,
        };
        let lead = self.leads.get_mut(&target)?;
        if partition.is_none_or(|number| lead.read_to.contains_key(&number)) {
            lead.messages += 1;
            lead.size = size;
        }
        lead.is_ahead().then_some(target)
    }

    /// A step of a queue has delivered messages, and more are left for its consumers.
    pub(super) fn delivered(&mut self, queue: QueueId, messages: u64) {
        let lead = self.leads.entry(LeadTarget::Queue(queue)).or_default();
        lead.served(messages);
    }

    /// A queue has nothing left for its consumers.
    pub(super) fn drained(&mut self, queue: QueueId) {
        if !self.leads.is_empty() {
            self.leads.remove(&LeadTarget::Queue(queue));
        }
    }

    /// A partition that ends at `end` was read up to `next`.
    pub(super) fn read(&mut self, partition: PartitionId, next: Position, end: Position) {
        let target = LeadTarget::Address(partition.address);
        if next >= end && !self.leads.contains_key(&target) {
            return;
        }
        let lead = self.leads.entry(target).or_default();
        let read_to = lead.read_to.entry(partition.number).or_insert(next);
        if next >= *read_to {
            let messages = next.0 - std::mem::replace(read_to, next).0;
            lead.served(messages);
        }
        if next >= end {
            lead.read_to.remove(&partition.number);
            if lead.read_to.is_empty() {
                self.leads.remove(&target);
            }
        }
    }

    pub(super) fn advance(&mut self, now: Millis) {
        if now >= self.next_check {
            self.next_check = now.plus(CHECK_MS);
            self.leads
                .retain(|_, lead| std::mem::take(&mut lead.is_served));
        }
    }
}
