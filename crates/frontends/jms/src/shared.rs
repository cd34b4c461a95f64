//! The handle by which the front ends of a lead share the [`JmsState`] of each virtual host.

use std::cell::{RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use broker::id::{NamespaceId, SessionId};
use broker::shared_table::{TableHolder, TableUsage};
use broker::topology::{Topology, TopologyScope};

use crate::client_notice::ClientNotice;
use crate::consumer_shares::ConsumerShares;
use crate::settings::ActivemqSettings;
use crate::state::JmsState;

/// Each method panics if a state is borrowed already.
#[derive(Clone)]
pub struct SharedJms {
    pub settings: Rc<ActivemqSettings>,
    pub consumer_shares: ConsumerShares,
    vhosts: Rc<RefCell<JmsVhosts>>,
}

#[derive(Default)]
struct JmsVhosts {
    states: BTreeMap<NamespaceId, Box<JmsState>>,
    used: Vec<NamespaceId>,
    woken: BTreeSet<SessionId>,
}

impl SharedJms {
    pub fn new(mut settings: ActivemqSettings) -> SharedJms {
        if let Some(plugin) = &settings.plugins.redelivery {
            plugin.keep_idle_queues(&mut settings.policies);
        }
        SharedJms {
            settings: Rc::new(settings),
            consumer_shares: ConsumerShares::default(),
            vhosts: Rc::default(),
        }
    }

    /// The state of a virtual host. It is created at the first use.
    #[inline]
    pub fn state(&self, names: TopologyScope<'_>) -> RefMut<'_, JmsState> {
        RefMut::map(self.vhosts.borrow_mut(), |vhosts| {
            let new = || JmsState::new(&self.settings, &self.consumer_shares, names.topology());
            let state = vhosts.states.entry(names.namespace()).or_insert_with(new);
            if !std::mem::replace(&mut state.is_used, true) {
                vhosts.used.push(names.namespace());
            }
            &mut **state
        })
    }

    /// The state of a virtual host that has one. This is no [use](SharedJms::used).
    #[inline]
    pub fn find(&self, namespace: NamespaceId) -> Option<RefMut<'_, JmsState>> {
        let found = RefMut::filter_map(self.vhosts.borrow_mut(), |vhosts| {
            vhosts.states.get_mut(&namespace).map(|state| &mut **state)
        });
        found.ok()
    }

    /// Visits all states. This is no [use](SharedJms::used).
    pub fn for_each(&self, mut visit: impl FnMut(NamespaceId, &mut JmsState)) {
        for (namespace, state) in &mut self.vhosts.borrow_mut().states {
            visit(*namespace, state);
        }
    }

    /// A table that each virtual host has, as one. Its room is that of the fullest.
    pub fn usage(&self, topology: &Topology, of: impl Fn(&JmsState) -> TableUsage) -> TableUsage {
        let mut sum = of(&JmsState::new(
            &self.settings,
            &self.consumer_shares,
            topology,
        ));
        let (mut free, mut holders) = (sum.limit, BTreeMap::new());
        self.for_each(|_, state| {
            let own = of(state);
            (sum.used, free) = (
                sum.used + own.used,
                free.min(own.limit.saturating_sub(own.used)),
            );
            for holder in own.holders {
                let new = TableHolder {
                    held: 0,
                    ..holder.clone()
                };
                let known = holders.entry(holder.name).or_insert(new);
                (known.held, known.room) = (known.held + holder.held, known.room.min(holder.room));
            }
        });
        (sum.limit, sum.holders) = (sum.used + free, holders.into_values().collect());
        sum
    }

    /// An entry in the list of the virtual hosts whose state was used since the host has last taken them. Only these
    /// can have notices, log lines or a new deadline.
    #[inline]
    pub fn used(&self, index: usize) -> Option<NamespaceId> {
        self.vhosts.borrow().used.get(index).copied()
    }

    /// Removes an entry from that list.
    #[inline]
    pub fn take_used(&self) -> Option<(NamespaceId, RefMut<'_, JmsState>)> {
        let namespace = self.vhosts.borrow_mut().used.pop()?;
        let mut state = self.find(namespace)?;
        state.is_used = false;
        Some((namespace, state))
    }

    /// Drops the state of a deleted virtual host, after [`SharedJms::take_used`] has returned it.
    pub fn remove(&self, namespace: NamespaceId) {
        self.vhosts.borrow_mut().states.remove(&namespace);
    }

    /// Leaves a notice for the host. Without another front end, nobody would take it.
    pub fn notify(&self, names: TopologyScope<'_>, notice: ClientNotice) {
        if Rc::strong_count(&self.vhosts) > 1 {
            self.state(names).notices.push(notice);
        }
    }

    /// The AMQP 1.0 connections whose sends have waited for a measurement that has ended. Their front end takes them.
    #[inline]
    pub fn woken(&self) -> RefMut<'_, BTreeSet<SessionId>> {
        RefMut::map(self.vhosts.borrow_mut(), |vhosts| &mut vhosts.woken)
    }
}

/// ActiveMQ's behaviour without a configuration.
impl Default for SharedJms {
    fn default() -> SharedJms {
        SharedJms::new(ActivemqSettings::default())
    }
}
