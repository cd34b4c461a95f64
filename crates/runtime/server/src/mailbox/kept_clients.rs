//! The [local clients](super::local_client) that wait for the next request of their HTTP connection, which then needs
//! no new socket and no login.
//!
//! Invariants:
//! - A client serves one HTTP connection, one stored user and one virtual host. Any change of users or permissions ends
//!   it. The HTTP APIs still check the password of each request.
//! - No client is kept if it could take the place of another: if its user or its virtual host has a limit of
//!   connections or channels, or if half of the node's connections are in use. The event loop checks that after each
//!   turn.
//! - A kept client has no consumer and no unsettled message. Its owner ensures that.
//!
//! Caveat: the login of an outside backend holds for one request, so its clients are never kept.

use std::any::Any;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use broker::id::NamespaceId;
use broker::topology::Topology;
use config::ServerConfig;
use gateway::access::User;
use gateway::frontend::Peer;
use rustix::io::Errno;
use rustix::net::{RecvFlags, recv};

use crate::net::connection_table::ConnectionTable;

/// A further client replaces the one that is idle longest.
const KEPT_MAX: usize = 32;

/// The state of the topology in which a user's client may be kept.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct KeepingTerms {
    namespace: NamespaceId,
    access_version: u64,
}

/// The requests that a client may serve.
#[derive(PartialEq, Debug)]
pub struct ClientKey {
    pub peer: Peer,
    pub user: User,
    pub terms: KeepingTerms,
    /// An alarm blocks a connection that has published. It must not block the request that empties a queue.
    pub publishes: bool,
}

type IdleClient = (ClientKey, Box<dyn Any + Send>);

/// Shared by the event loop and the threads of the HTTP APIs.
#[derive(Default)]
pub struct KeptClients {
    /// The longest idle first.
    idle: Mutex<Vec<IdleClient>>,
    /// Whether `idle` may have a client. It spares the event loop the lock.
    is_used: AtomicBool,
    has_room: AtomicBool,
}

impl KeepingTerms {
    /// `None` if no client of this user may be kept in this namespace.
    pub fn of(topology: &Topology, user: &User, namespace: NamespaceId) -> Option<KeepingTerms> {
        let (stored, vhost) = (
            topology.user(user.id())?,
            topology.namespace_by_id(namespace)?,
        );
        let limits = [
            stored.connections_max,
            stored.channels_max,
            vhost.spec.connections_max,
        ];
        let may_keep = user.backend().is_none() && vhost.is_open() && limits == [None; 3];
        may_keep.then(|| KeepingTerms {
            namespace,
            access_version: topology.access_version(),
        })
    }
}

impl KeptClients {
    /// Returns no client to which the server has sent something meanwhile, such as the end of its connection.
    pub fn take<T: AsFd + 'static>(&self, key: &ClientKey) -> Option<T> {
        let mut idle = self.idle();
        let at = idle.iter().position(|(known, _)| known == key)?;
        let client = idle.remove(at).1.downcast::<T>().ok()?;
        drop(idle);
        let unread = recv(&*client, &mut [0_u8], RecvFlags::PEEK | RecvFlags::DONTWAIT).err();
        (unread == Some(Errno::AGAIN)).then_some(*client)
    }

    /// The client must close its connection without waiting when it is dropped.
    pub fn keep(&self, key: ClientKey, client: impl Any + Send) {
        if self.has_room.load(Ordering::Relaxed) {
            let mut idle = self.idle();
            if idle.len() == KEPT_MAX {
                idle.remove(0);
            }
            idle.push((key, Box::new(client)));
            self.is_used.store(true, Ordering::Relaxed);
        }
    }

    /// The HTTP connection from this address has ended.
    pub fn close_of(&self, remote: SocketAddr) {
        self.retain(|key| key.peer.remote != remote);
    }

    pub fn close_all(&self) {
        self.retain(|_| false);
    }

    /// Closes the clients that may no longer be kept.
    pub(crate) fn review(&self, topology: &Topology, has_room: bool) {
        self.has_room.store(has_room, Ordering::Relaxed);
        if self.is_used.load(Ordering::Relaxed) {
            let terms =
                |key: &ClientKey| KeepingTerms::of(topology, &key.user, key.terms.namespace);
            self.retain(|key| has_room && terms(key) == Some(key.terms));
        }
    }

    fn retain(&self, stays: impl Fn(&ClientKey) -> bool) {
        let mut idle = self.idle();
        idle.retain(|(key, _)| stays(key));
        self.is_used.store(!idle.is_empty(), Ordering::Relaxed);
    }

    fn idle(&self) -> MutexGuard<'_, Vec<IdleClient>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Whether the node is far from its limits of connections and channels.
pub(crate) fn has_room(connections: &ConnectionTable, config: &ServerConfig) -> bool {
    let used = connections.count().max(connections.descriptors());
    let max = connections.connections_max(&config.limits);
    let max = max.min(connections.descriptors_max());
    2 * (used + KEPT_MAX) <= max.min(config.amqp.connection_limit())
        && config.amqp.channel_limit() == usize::MAX
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::os::unix::net::UnixStream;

    use broker::topology::{TopologyFact, UserSpec};
    use gateway::frontend::Protocol;

    use super::*;

    fn with_ann(connections_max: Option<u64>) -> Topology {
        let mut topology = Topology::new(&[], |_| None, Default::default());
        let mut ann = UserSpec::configured("ann", "");
        ann.connections_max = connections_max;
        topology.apply(&TopologyFact::UserSet(ann));
        topology
    }

    fn key(topology: &Topology, port: u16) -> Option<ClientKey> {
        let (user, address) = (
            User::with_id("ann"),
            SocketAddr::from(([127, 0, 0, 1], port)),
        );
        Some(ClientKey {
            peer: Peer {
                protocol: Protocol::Amqp,
                remote: address,
                local: address,
            },
            terms: KeepingTerms::of(topology, &user, NamespaceId::DEFAULT)?,
            user,
            publishes: false,
        })
    }

    #[test]
    fn a_kept_client_serves_only_its_own_requests_while_nothing_changes() {
        let (kept, mut topology) = (KeptClients::default(), with_ann(None));
        assert_eq!(key(&with_ann(Some(9)), 1), None);
        let first = topology.clone();
        let keep = |port| {
            let (ours, servers) = UnixStream::pair().unwrap();
            kept.review(&first, true);
            kept.keep(key(&first, port).unwrap(), ours);
            servers
        };
        let take = |port| {
            kept.take::<UnixStream>(&key(&first, port).unwrap())
                .is_some()
        };
        let _open = Vec::from_iter((0..=KEPT_MAX as u16).map(keep));
        assert_eq!([0, 1, 1, 99].map(take), [false, true, false, false]);
        kept.close_of(SocketAddr::from(([127, 0, 0, 1], 2)));
        assert_eq!([2, 3].map(take), [false, true]);
        kept.review(&first, false);
        assert!(!take(4), "the node is nearly full");

        let mut told = keep(1);
        told.write_all(b"close").unwrap();
        drop(keep(2));
        assert_eq!([1, 2].map(take), [false, false]);

        let _open = keep(1);
        topology.apply(&TopologyFact::UserSet(UserSpec::configured("bob", "")));
        kept.review(&topology, true);
        assert!(!take(1), "the users have changed");
    }
}
