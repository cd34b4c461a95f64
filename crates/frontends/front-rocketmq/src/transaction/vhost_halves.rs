//! The [`HalfMessages`] of each virtual host. Each has its own two partitions, but all draw on one table of shares.
//!
//! Invariant: outside the listener's virtual host, [`TRANSACTION_GROUP`] is created before the first half message. So a
//! lead recovers only the virtual hosts that have this group, and any other is ready at once.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

use broker::id::{Millis, NamespaceId};
use broker::shared_table::TableUsage;
use broker::topology::{Topology, TopologyScope};
use broker::user_shares::UserShares;
use declarations::rocketmq::group::TRANSACTION_GROUP;

use super::half_messages::{HalfMessages, UNDECIDED_BYTES, UNDECIDED_MAX};

#[derive(Debug, Default)]
pub struct VhostHalves {
    by_vhost: BTreeMap<NamespaceId, HalfMessages>,
    shares: Rc<RefCell<UserShares>>,
    is_loaded: bool,
    /// The next round and the next deadline of all. `None` after a change.
    earliest: Cell<Option<[Option<Millis>; 2]>>,
}

impl VhostHalves {
    /// Must be called when the lead begins, with the names of the listener's virtual host.
    pub fn load(&mut self, usual: TopologyScope<'_>) {
        self.is_loaded = true;
        let topology = usual.topology();
        let others = topology.namespaces().map(|it| it.id);
        let others = others.filter(|id| topology.scope(*id).group(TRANSACTION_GROUP).is_some());
        for namespace in others.chain([usual.namespace()]) {
            self.of_mut(namespace).restart_at(Millis(0));
        }
    }

    pub fn of(&self, namespace: NamespaceId) -> Option<&HalfMessages> {
        self.by_vhost.get(&namespace)
    }

    pub fn of_mut(&mut self, namespace: NamespaceId) -> &mut HalfMessages {
        self.earliest.set(None);
        let halves = self.by_vhost.entry(namespace);
        halves.or_insert_with(|| HalfMessages::ready(Rc::clone(&self.shares)))
    }

    pub fn iter(&self) -> impl Iterator<Item = (NamespaceId, &HalfMessages)> {
        self.by_vhost.iter().map(|(id, halves)| (*id, halves))
    }

    pub fn namespaces(&self) -> Vec<NamespaceId> {
        self.by_vhost.keys().copied().collect()
    }

    /// For a virtual host that is deleted.
    pub fn remove(&mut self, namespace: NamespaceId) {
        self.of_mut(namespace).clear();
        self.by_vhost.remove(&namespace);
    }

    /// Whether a round or a recovery may be due in any virtual host.
    #[inline]
    pub fn is_due(&self, now: Millis) -> bool {
        self.earliest()[0].is_some_and(|round| round <= now)
    }

    #[inline]
    pub fn deadline(&self) -> Option<Millis> {
        if self.is_loaded {
            self.earliest()[1]
        } else {
            Some(Millis(0))
        }
    }

    #[inline]
    fn earliest(&self) -> [Option<Millis>; 2] {
        self.earliest.get().unwrap_or_else(|| {
            let all = || self.by_vhost.values();
            let earliest = [
                all().map(HalfMessages::next_round).min(),
                all().filter_map(HalfMessages::deadline).min(),
            ];
            self.earliest.set(Some(earliest));
            earliest
        })
    }

    pub fn charge_to(&mut self, topology: &Topology) {
        self.shares
            .borrow_mut()
            .charge_to(topology, UNDECIDED_BYTES);
    }

    pub fn usage(&self) -> TableUsage {
        self.shares.borrow().usage(UNDECIDED_MAX)
    }
}
