//! The relay: a node that does not lead passes the bytes of its clients to the leader.
//!
//! ```text
//! client ⇄ reactor: accept, PROXY header, TLS handshake, offer      the node that was dialled
//!        ⇄ worker ⇄ trunk ⇄ reactor: an ordinary client             the leader
//! ```
//!
//! A [`header::RelayHeader`] tells the leader who a client is. The [workers](crate::net::workers) pass the bytes.

mod following;
pub mod header;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

pub use following::ClusterTimeouts;
pub(crate) use following::FollowedLead;
use header::ClientTls;

/// What the leader knows of a relayed client, beside its `Peer`.
pub struct RelayOrigin {
    /// The clones count its clients.
    pub member: Arc<RelayingMember>,
    pub tls: Option<ClientTls>,
    pub advertised: Option<gateway::frontend::AdvertisedAddress>,
}

/// The member that a client has dialled.
pub struct RelayingMember {
    pub number: u64,
    /// `host:port`.
    pub name: String,
}

/// Of the clients that this node relays.
#[derive(Default)]
pub(crate) struct RelayCounters {
    /// Those whose bytes it carries.
    connections: AtomicUsize,
    /// Those whose front end runs on its workers that reattach, also while it leads.
    served: AtomicUsize,
    descriptors: AtomicUsize,
    /// In both directions, before encryption.
    bytes: AtomicU64,
    /// What the trackers hold that count toward their common limit.
    pub tracked_bytes: AtomicUsize,
}

/// What one client adds to the counters, until it is dropped.
pub(crate) struct RelayAccount {
    counters: Arc<RelayCounters>,
    descriptors: usize,
    is_served: bool,
}

impl RelayCounters {
    pub fn connections(&self) -> usize {
        self.connections.load(Ordering::Relaxed)
    }

    pub fn served(&self) -> usize {
        self.served.load(Ordering::Relaxed)
    }

    pub fn count(&self, bytes: usize) {
        self.bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    pub fn descriptors(&self) -> usize {
        self.descriptors.load(Ordering::Relaxed)
    }

    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    pub fn add(self: &Arc<Self>, has_own_link: bool) -> RelayAccount {
        let descriptors = 1 + usize::from(has_own_link);
        self.connections.fetch_add(1, Ordering::Relaxed);
        self.descriptors.fetch_add(descriptors, Ordering::Relaxed);
        RelayAccount {
            counters: Arc::clone(self),
            descriptors,
            is_served: false,
        }
    }
}

impl RelayAccount {
    pub fn count(&self, bytes: usize) {
        self.counters.count(bytes);
    }

    pub fn into_served(mut self) -> RelayAccount {
        self.counters.served.fetch_add(1, Ordering::Relaxed);
        self.connections().fetch_sub(1, Ordering::Relaxed);
        self.is_served = true;
        self
    }

    fn connections(&self) -> &AtomicUsize {
        match self.is_served {
            true => &self.counters.served,
            false => &self.counters.connections,
        }
    }
}

impl Drop for RelayAccount {
    fn drop(&mut self) {
        self.connections().fetch_sub(1, Ordering::Relaxed);
        (self.counters.descriptors).fetch_sub(self.descriptors, Ordering::Relaxed);
    }
}
