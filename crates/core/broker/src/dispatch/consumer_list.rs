//! The consumers of a queue, in the order in which they are served. A queue can have many
//! thousands, so a step visits only those that can receive a message now.

use std::cmp::Reverse;

use super::consumers::{Consumer, ConsumerTable};
use super::parked::{FEW_MAX, ParkedConsumers};
use crate::band::Frontier;
use crate::command_batch::Exclusivity;
use crate::compact_map::{CompactMap, CompactSet};
use crate::filter::ConsumerFilter;
use crate::id::ConsumerId;

/// Highest priority first; within a priority, the least recently served consumer first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct ConsumerRank {
    priority: Reverse<i32>,
    turn: u64,
}

impl ConsumerRank {
    pub const FIRST: ConsumerRank = ConsumerRank {
        priority: Reverse(i32::MAX),
        turn: 0,
    };

    /// The lowest rank after this one.
    pub fn after(self) -> ConsumerRank {
        ConsumerRank {
            turn: self.turn + 1,
            ..self
        }
    }
}

/// The lists that contain a consumer.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
pub(super) struct ListMembership {
    open: bool,
    polling: bool,
    watching: bool,
    parked: bool,
}

/// The filter and the scan of a consumer that left the `open` list.
#[derive(Debug)]
pub(super) struct ClosedScan {
    pub filter: ConsumerFilter,
    pub scan: Frontier,
    pub rewinds_seen: u64,
}

#[derive(Debug, Default)]
pub(super) struct ConsumerList {
    all: CompactSet<ConsumerId>,
    /// Can receive a message, as far as known.
    open: CompactMap<ConsumerRank, ConsumerId>,
    /// Can receive a message, but none matches their filter.
    pub parked: ParkedConsumers,
    /// Since the last call of `transfer_closed_scans`.
    pub closed: Vec<ClosedScan>,
    /// Created with the first consumer on one of them.
    rare: Option<Box<RareConsumerLists>>,
    /// The single active consumer that is served.
    active: Option<ConsumerId>,
    /// Replaces the active one when all deliveries are settled.
    successor: Option<ConsumerId>,
    browsers: usize,
    exclusive: u32,
    /// Those that have no conflict with an exclusive one.
    tolerant: u32,
    /// Browsers and consumers with a filter.
    filtered: usize,
    last_turn: u64,
}

#[derive(Debug, Default)]
struct RareConsumerLists {
    /// Open consumers that must be notified when no message is left, because they fetch or browse.
    polling: CompactMap<ConsumerRank, ConsumerId>,
    /// Want a notification when a fetch would return a message.
    watching: CompactMap<ConsumerRank, ConsumerId>,
    /// Consumers of which only one is served.
    single_active: CompactMap<ConsumerRank, ConsumerId>,
}

impl ConsumerList {
    fn rare(&mut self) -> &mut RareConsumerLists {
        self.rare.get_or_insert_default()
    }

    fn first_single_active(&self) -> Option<ConsumerId> {
        self.rare.as_ref()?.single_active.first().map(|(_, id)| id)
    }

    /// The number of consumers that are not browsers.
    pub fn receivers(&self) -> usize {
        self.all.len() - self.browsers
    }

    /// Whether the next message is the same for all consumers.
    pub fn all_take_all(&self) -> bool {
        self.filtered == 0
    }

    /// Whether so many consumers have a filter that they should not each read every message.
    pub fn has_many_filters(&self) -> bool {
        self.filtered > FEW_MAX
    }

    pub fn ids(&self) -> impl Iterator<Item = ConsumerId> + '_ {
        self.all.iter().copied()
    }

    pub fn active(&self) -> Option<ConsumerId> {
        self.active
    }

    pub fn has_successor(&self) -> bool {
        self.successor.is_some()
    }

    /// The first waiting consumer, if it replaces the active one when all deliveries are settled.
    fn find_successor(&self, others: &ConsumerTable) -> Option<ConsumerId> {
        let active = &others[&self.active?];
        let first = self.first_single_active()?;
        others[&first].succeeds(active).then_some(first)
    }

    /// Activates the successor if no delivery is left. The replaced consumer waits behind the others
    /// of its priority.
    pub fn hand_over(&mut self, leased: u64, consumers: &mut ConsumerTable) {
        if leased > 0 {
            return;
        }
        let (Some(successor), Some(active)) = (self.successor.take(), self.active) else {
            return;
        };
        let replaced = consumers.get_mut(&active).expect("attached to this queue");
        self.set_listed(active, replaced, ListMembership::default());
        self.rare().single_active.remove(&replaced.rank);
        replaced.rank = self.next_rank(replaced);
        self.rare().single_active.insert(replaced.rank, active);
        self.active = Some(successor);
        for id in [active, successor] {
            let consumer = consumers.get_mut(&id).expect("attached to this queue");
            self.list(id, consumer);
        }
    }

    /// Whether the new consumer must be refused because of the attached ones. Browsers never
    /// conflict.
    pub fn conflicts_with(&self, newcomer: &Consumer) -> bool {
        match newcomer.options.exclusivity {
            _ if newcomer.browses() || newcomer.tolerates_exclusive => false,
            Exclusivity::Exclusive => self.receivers() > self.tolerant as usize,
            Exclusivity::Shared | Exclusivity::Independent | Exclusivity::SingleActive(_) => {
                self.exclusive > 0
            }
        }
    }

    /// Adds a consumer behind all others of its priority.
    pub fn add(&mut self, id: ConsumerId, consumer: &mut Consumer, others: &ConsumerTable) {
        consumer.rank = self.next_rank(consumer);
        self.all.insert(id);
        self.browsers += usize::from(consumer.browses());
        self.exclusive += u32::from(consumer.is_exclusive());
        self.tolerant += u32::from(consumer.tolerates_exclusive);
        self.filtered += usize::from(!consumer.takes_all());
        if consumer.is_single_active() {
            self.rare().single_active.insert(consumer.rank, id);
            let active = self.active.map(|active| &others[&active]);
            if active.is_none_or(|active| consumer.replaces_active(active)) {
                self.active = Some(id);
            } else if active.is_some_and(|active| consumer.succeeds(active))
                && self.first_single_active() == Some(id)
            {
                self.successor = Some(id);
            }
        }
        self.list(id, consumer);
    }

    /// Removes a consumer. Returns whether it was the last one that is not a browser.
    pub fn remove(
        &mut self,
        id: ConsumerId,
        gone: &mut Consumer,
        others: &mut ConsumerTable,
    ) -> bool {
        self.all.remove(&id);
        self.close(id, gone);
        if let Some(filter) = &gone.filter {
            self.parked.release(filter);
        }
        self.browsers -= usize::from(gone.browses());
        self.exclusive -= u32::from(gone.is_exclusive());
        self.tolerant -= u32::from(gone.tolerates_exclusive);
        self.filtered -= usize::from(!gone.takes_all());
        if let Some(rare) = &mut self.rare {
            rare.single_active.remove(&gone.rank);
        }
        if self.active == Some(id) {
            self.active = self.first_single_active();
            // Consumers that were not served before.
            let candidates = match self.active {
                Some(next) => vec![next],
                None => self.ids().collect(),
            };
            for candidate in candidates {
                self.list(
                    candidate,
                    others.get_mut(&candidate).expect("attached to this queue"),
                );
            }
        }
        let had_successor = self.successor.is_some();
        self.successor = self.find_successor(others);
        if had_successor
            && self.successor.is_none()
            && let Some(active) = self.active
        {
            let consumer = others.get_mut(&active).expect("attached to this queue");
            self.list(active, consumer);
        }
        self.receivers() == 0 && !gone.browses()
    }

    /// Puts a consumer on the lists that match its state. A parked consumer stays parked if it can.
    pub fn list(&mut self, id: ConsumerId, consumer: &mut Consumer) {
        if !(consumer.lists.parked && consumer.can_park()) {
            self.relist(id, consumer);
        }
    }

    /// Puts a consumer on the lists that match its state, even if it was parked.
    pub fn relist(&mut self, id: ConsumerId, consumer: &mut Consumer) {
        let open = consumer.can_take();
        let listed = ListMembership {
            open,
            polling: open && (consumer.browses() || consumer.fetching > 0),
            watching: consumer.watches(),
            parked: false,
        };
        self.set_listed(id, consumer, listed);
    }

    /// Parks a consumer until a message arrives that matches its filter.
    pub fn park(&mut self, id: ConsumerId, consumer: &mut Consumer) {
        if self.has_many_filters()
            && consumer.can_park()
            && let Some(filter) = &consumer.filter
            && self.parked.admit(filter, consumer.keys.as_deref())
        {
            let listed = ListMembership {
                parked: true,
                ..ListMembership::default()
            };
            self.set_listed(id, consumer, listed);
        }
    }

    /// Takes a consumer off all lists, so that it receives nothing until it is listed again.
    pub fn close(&mut self, id: ConsumerId, consumer: &mut Consumer) {
        if consumer.lists.open
            && let Some(filter) = &consumer.filter
        {
            self.closed.push(ClosedScan {
                filter: filter.clone(),
                scan: consumer.scan.clone(),
                rewinds_seen: consumer.rewinds_seen,
            });
        }
        self.set_listed(id, consumer, ListMembership::default());
    }

    fn set_listed(&mut self, id: ConsumerId, consumer: &mut Consumer, listed: ListMembership) {
        let was = std::mem::replace(&mut consumer.lists, listed);
        if was == listed {
            return;
        }
        let rank = consumer.rank;
        let set = |list: &mut CompactMap<_, _>, is_member| match is_member {
            true => list.insert(rank, id),
            false => list.remove(&rank),
        };
        if was.open != listed.open {
            set(&mut self.open, listed.open);
        }
        if was.polling != listed.polling {
            set(&mut self.rare().polling, listed.polling);
        }
        if was.watching != listed.watching {
            set(&mut self.rare().watching, listed.watching);
        }
        match (was.parked, listed.parked, &consumer.filter) {
            (false, true, Some(filter)) => self.parked.insert(filter, consumer.rank, id),
            (true, false, Some(filter)) => self.parked.remove(filter, consumer.rank),
            (_, _, _) => {}
        }
    }

    /// Moves a consumer behind the others of its priority after it was served. Does nothing for the
    /// active or only consumer.
    pub fn move_to_back(&mut self, id: ConsumerId, consumer: &mut Consumer) {
        if self.all.len() > 1 && self.active != Some(id) {
            self.set_listed(id, consumer, ListMembership::default());
            consumer.rank = self.next_rank(consumer);
        }
        self.list(id, consumer);
    }

    fn next_rank(&mut self, consumer: &Consumer) -> ConsumerRank {
        self.last_turn += 1;
        ConsumerRank {
            priority: Reverse(consumer.options.priority),
            turn: self.last_turn,
        }
    }

    /// The first consumer at or after this rank that can receive a message.
    pub fn open_from(&self, at: ConsumerRank) -> Option<ConsumerId> {
        self.open.value_from(at)
    }

    /// Whether a consumer that is not a browser can receive a message.
    pub fn has_waiting_receivers(&self) -> bool {
        self.receivers() > 0 && !(self.open.is_empty() && self.parked.is_empty())
    }

    /// Whether a consumer of priority 0 or more can receive a message. A parked one counts as such.
    pub fn has_demand(&self, consumers: &ConsumerTable) -> bool {
        let mut preferred = self
            .open
            .iter()
            .take_while(|(rank, _)| rank.priority.0 >= 0);
        !self.parked.is_empty() || preferred.any(|(_, id)| !consumers[id].browses())
    }

    /// The first consumer at or after this rank that must be notified when no message is left.
    pub fn polling_from(&self, at: ConsumerRank) -> Option<ConsumerId> {
        self.rare.as_ref()?.polling.value_from(at)
    }

    /// The first consumer at or after this rank that waits for a message to fetch.
    pub fn watching_from(&self, at: ConsumerRank) -> Option<ConsumerId> {
        self.rare.as_ref()?.watching.value_from(at)
    }
}
