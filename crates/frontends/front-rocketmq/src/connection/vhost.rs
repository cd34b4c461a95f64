//! The virtual host of each request. It is that of the user who has signed it, so one connection can work in several.
//!
//! Invariant: `cx.names` has the listener's virtual host until a request is authenticated or continued, and again when
//! the connection returns.
//!
//! Caveat: a connection counts for the limits and lists of its first virtual host only.

use broker::id::NamespaceId;
use broker::topology::Topology;
use gateway::access::User;

#[derive(Default)]
pub struct ConnectionVhosts {
    /// The last choice, with the signer and the version of the topology for which it holds.
    chosen: Option<((u16, u64), Option<NamespaceId>)>,
    /// Those in which a request was admitted.
    used: Vec<NamespaceId>,
}

impl ConnectionVhosts {
    /// `None` if the user's home does not exist.
    #[inline]
    pub fn choose(
        &mut self,
        (signer, user): (u16, Option<&User>),
        usual: NamespaceId,
        topology: &Topology,
    ) -> Option<NamespaceId> {
        let basis = (signer, topology.version());
        match self.chosen {
            Some((known, chosen)) if known == basis => chosen,
            Some(_) | None => {
                self.chosen
                    .insert((basis, of_user(user, usual, topology)))
                    .1
            }
        }
    }

    #[inline]
    pub fn note_use(&mut self, namespace: NamespaceId, topology: &Topology) {
        if !self.has_used(namespace) {
            self.used
                .retain(|id| topology.namespace_by_id(*id).is_some());
            self.used.push(namespace);
        }
    }

    #[inline]
    pub fn has_used(&self, namespace: NamespaceId) -> bool {
        self.used.contains(&namespace)
    }
}

#[cold]
fn of_user(user: Option<&User>, usual: NamespaceId, topology: &Topology) -> Option<NamespaceId> {
    let default = topology.namespace_name(usual);
    match user.map(|user| user.choose_vhost(topology, default)) {
        Some(name) if name != default => topology.namespace(name).map(|it| it.id),
        Some(_) | None => Some(usual),
    }
}
