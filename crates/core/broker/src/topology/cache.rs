//! A cache of routes. Each cache belongs to one thread and one topology. The route of the last
//! message costs a comparison, every other cached route two lookups. The cache also counts the
//! messages per address, because every message of a producer is routed here.

use std::collections::HashMap;
use std::sync::Arc;

use super::{Address, Hold, Route, Topology};
use crate::counters::AddressCounters;
use crate::id::{AddressId, QueueId};
use crate::map::IdMap;
use crate::properties::{Properties, Released};

/// The destinations of a message, shared by all messages with the same route.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CachedRoute {
    /// Sorted, without duplicates.
    pub queues: Arc<[QueueId]>,
    pub partitioned: Arc<[AddressId]>,
    pub others: OtherTargets,
    /// Set only in the cache: the route does not apply to a message that is not due yet.
    has_quorum_queue: bool,
}

/// Targets that few messages have; a clone then costs nothing.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct OtherTargets {
    holds: Option<Arc<[Hold]>>,
    histories: Option<Arc<[QueueId]>>,
}

/// Routes by address and key, for one version of the topology. Cleared when the version changes and
/// when the cache is full. The maps are never iterated, so their order has no effect.
pub struct RouteCache {
    version: u64,
    routes: IdMap<AddressId, HashMap<Box<str>, CachedRoute>>,
    bytes: usize,
    last: LastRoute,
    scratch: Route,
    counters: IdMap<AddressId, AddressCounters>,
    /// The address of the last message, and its messages that are not in `counters` yet. Most
    /// messages have the same address as the one before.
    recent: (AddressId, AddressCounters),
}

/// The route of the last message. Most messages have the same address and key as the one before;
/// they are routed without hashing the key.
#[derive(Default)]
struct LastRoute {
    /// `None` if it is valid only for one message.
    address: Option<AddressId>,
    key: String,
    route: CachedRoute,
}

/// Faster than `==` for empty names, such as that of the default address. An empty string may point to no memory,
/// and then `memcmp` with AVX-512 needs hundreds of cycles.
#[inline]
pub fn is_same_name(cached: &str, name: &str) -> bool {
    cached.len() == name.len() && (name.is_empty() || cached == name)
}

impl LastRoute {
    fn is_of(&self, address: AddressId, key: &str) -> bool {
        self.address == Some(address) && is_same_name(&self.key, key)
    }

    fn set(&mut self, address: AddressId, key: &str, route: CachedRoute) {
        self.address = Some(address);
        self.key.clear();
        self.key.push_str(key);
        self.route = route;
    }

    fn set_once(&mut self, route: CachedRoute) {
        self.address = None;
        self.route = route;
    }
}

impl RouteCache {
    /// The maximum size of the keys and targets in one cache.
    pub const BYTES_MAX: usize = 8 << 20;
    /// A larger route is not cached.
    const ROUTE_BYTES_MAX: usize = Self::BYTES_MAX / 8;
    /// The approximate size of a cached route without its key and targets.
    const OVERHEAD_BYTES: usize = 128;
    /// Counters of deleted addresses are dropped when there are this many more than twice the
    /// addresses.
    const DELETED_MAX: usize = 64;

    pub fn new() -> RouteCache {
        RouteCache {
            version: 0,
            routes: IdMap::default(),
            bytes: 0,
            last: LastRoute::default(),
            scratch: Route::default(),
            counters: IdMap::default(),
            recent: (AddressId(0), AddressCounters::default()),
        }
    }

    /// The messages for an address that were routed here.
    pub fn counters(&self, address: AddressId) -> AddressCounters {
        let mut counters = self.counters.get(&address).copied().unwrap_or_default();
        if self.recent.0 == address {
            counters.add(&self.recent.1);
        }
        counters
    }

    /// Counts the message whose route is in `last`.
    #[inline]
    fn count(&mut self, topology: &Topology, address: AddressId) {
        if self.recent.0 != address {
            self.count_recent(topology);
            self.recent.0 = address;
        }
        self.recent.1.published += 1;
        self.recent.1.unroutable += u64::from(self.last.route.is_empty());
    }

    /// Moves the counters of the last address to the others.
    #[cold]
    fn count_recent(&mut self, topology: &Topology) {
        let (last, counters) = std::mem::take(&mut self.recent);
        self.counters.entry(last).or_default().add(&counters);
        if self.counters.len() > 2 * topology.address_count() + Self::DELETED_MAX {
            self.counters
                .retain(|id, _| topology.address_by_id(*id).is_some());
        }
    }

    /// The route of a message with one key. It is cached unless it differs per message.
    pub fn route(
        &mut self,
        topology: &Topology,
        address: &Address,
        key: &str,
        properties: &dyn Properties,
    ) -> &CachedRoute {
        if self.version != topology.version() {
            self.clear();
            self.version = topology.version();
        }
        if !self.last.is_of(address.id, key) {
            self.find(topology, address, key, properties);
        }
        if self.last.route.has_quorum_queue && properties.due_in_ms().is_some() {
            self.route_anew(topology, address, &[key], properties);
        }
        self.count(topology, address.id);
        &self.last.route
    }

    /// Looks a route up and makes it the last one.
    fn find(
        &mut self,
        topology: &Topology,
        address: &Address,
        key: &str,
        properties: &dyn Properties,
    ) {
        if let Some(found) = self.routes.get(&address.id).and_then(|keys| keys.get(key)) {
            return self.last.set(address.id, key, found.clone());
        }
        topology.route(address, &[key], properties, &mut self.scratch);
        let mut found = self.shared();
        if self.scratch.differs_per_message {
            return self.last.set_once(found);
        }
        found.has_quorum_queue = found.queues.iter().any(|id| topology.is_quorum_queue(*id));
        self.keep(address.id, key, &found);
        self.last.set(address.id, key, found);
    }

    /// The route of a message with several keys; it is not cached.
    pub fn route_keys(
        &mut self,
        topology: &Topology,
        address: &Address,
        keys: &[&str],
        properties: &dyn Properties,
    ) -> &CachedRoute {
        if let [key] = keys {
            return self.route(topology, address, key, properties);
        }
        self.route_anew(topology, address, keys, properties);
        self.count(topology, address.id);
        &self.last.route
    }

    #[inline(never)]
    fn route_anew(
        &mut self,
        topology: &Topology,
        address: &Address,
        keys: &[&str],
        properties: &dyn Properties,
    ) {
        topology.route(address, keys, properties, &mut self.scratch);
        self.last.set_once(self.shared());
    }

    /// Whether a message would have a destination now if no address held it.
    pub fn has_destination(
        &mut self,
        topology: &Topology,
        address: &Address,
        keys: &[&str],
        properties: &dyn Properties,
    ) -> bool {
        topology.route(address, keys, &Released(properties), &mut self.scratch);
        !self.scratch.is_empty()
    }

    /// The current size, limited by [`RouteCache::BYTES_MAX`].
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn clear(&mut self) {
        self.routes.clear();
        self.bytes = 0;
        self.last = LastRoute::default();
    }

    fn shared(&self) -> CachedRoute {
        let (holds, histories) = (&self.scratch.holds, &self.scratch.histories);
        // The default needs no allocation.
        CachedRoute {
            queues: match self.scratch.queues.as_slice() {
                [] => Arc::default(),
                some => some.into(),
            },
            partitioned: match self.scratch.partitioned.as_slice() {
                [] => Arc::default(),
                some => some.into(),
            },
            others: OtherTargets {
                holds: (!holds.is_empty()).then(|| holds.as_slice().into()),
                histories: (!histories.is_empty()).then(|| histories.as_slice().into()),
            },
            has_quorum_queue: false,
        }
    }

    fn keep(&mut self, address: AddressId, key: &str, found: &CachedRoute) {
        let targets = size_of_val(&*found.queues) + size_of_val(&*found.partitioned);
        let bytes = Self::OVERHEAD_BYTES + key.len() + targets;
        if bytes > Self::ROUTE_BYTES_MAX {
            return;
        }
        if self.bytes + bytes > Self::BYTES_MAX {
            self.clear();
        }
        self.bytes += bytes;
        self.routes
            .entry(address)
            .or_default()
            .insert(key.into(), found.clone());
    }
}

impl CachedRoute {
    /// Whether the message has no destination.
    pub fn is_empty(&self) -> bool {
        self.queues.is_empty() && self.partitioned.is_empty() && self.others.holds.is_none()
    }
}

impl OtherTargets {
    /// The addresses that hold the message before they route it.
    pub fn holds(&self) -> &[Hold] {
        self.holds.as_deref().unwrap_or_default()
    }

    /// The queues that keep the message for later bindings.
    pub fn histories(&self) -> &[QueueId] {
        self.histories.as_deref().unwrap_or_default()
    }
}

impl Default for RouteCache {
    fn default() -> RouteCache {
        RouteCache::new()
    }
}
