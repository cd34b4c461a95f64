//! The temporary destinations of all connections.
//!
//! They need no permission. So a user may have only as many as the server has room left for: the
//! limits of queues and addresses are those of all users.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::id::{Durability, SessionId};
use broker::shared_table::{HolderKind, TableHolder, TableUsage};
use broker::topology::{AddressSpec, QueueSpec, Router, Topology, TopologyChange};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use gateway::frontend::Context;
use gateway::limited_counts::LimitedCounts;
use openwire::DestinationKind;

use crate::limits::TEMPORARIES_MAX;

#[derive(Default)]
pub struct TemporaryDestinations {
    /// By the session that owns them.
    owned: BTreeMap<SessionId, OwnedTemporaries>,
    /// By user, and whether they are topics.
    counts: LimitedCounts<(Arc<str>, bool)>,
}

#[derive(Default)]
struct OwnedTemporaries {
    user: Arc<str>,
    places: BTreeSet<DestinationName>,
}

/// How many more destinations of this kind the server may have.
fn free_room(kind: DestinationKind, topology: &Topology) -> usize {
    let limits = topology.limits();
    match kind.is_topic() {
        true => limits.addresses.saturating_sub(topology.address_count()),
        false => limits.queues.saturating_sub(topology.queue_count()),
    }
}

impl TemporaryDestinations {
    pub fn usage(&self, kind: DestinationKind, topology: &Topology) -> TableUsage {
        let free = free_room(kind, topology);
        let counts = self.counts.iter();
        let counts = counts.filter(|((_, is_topic), _)| *is_topic == kind.is_topic());
        let holders = Vec::from_iter(counts.map(|((user, _), held)| TableHolder {
            name: Arc::clone(user),
            held: held as usize,
            room: free.saturating_sub(held as usize).div_ceil(2),
        }));
        let used = holders.iter().map(|holder| holder.held).sum();
        TableUsage {
            used,
            limit: used + free,
            kind: HolderKind::User,
            holders,
        }
    }

    /// The sessions of a user that have destinations of this kind.
    pub fn owners(&self, kind: DestinationKind, user: &str) -> Vec<SessionId> {
        let owners = self.owned.iter().filter(|(_, own)| {
            *own.user == *user && own.places.iter().any(|place| place.kind == kind)
        });
        owners.map(|(session, _)| *session).collect()
    }

    /// # Errors
    /// The user has as many of this kind as there is room left for.
    fn check_share(
        &self,
        user: &Arc<str>,
        place: &DestinationName,
        topology: &Topology,
    ) -> Result<(), OpenwireError> {
        let (is_topic, free) = (place.kind.is_topic(), free_room(place.kind, topology));
        let count = self.counts.count(&(Arc::clone(user), is_topic)) as usize;
        // Without any room, the broker names its limit.
        match free > 0 && count >= free {
            true => Err(OpenwireError::limit("openwire-temporaries-of-user", count)),
            false => Ok(()),
        }
    }

    /// Returns whether the destination is new.
    pub fn add(&mut self, session: SessionId, user: Arc<str>, place: DestinationName) -> bool {
        let counted = (Arc::clone(&user), place.kind.is_topic());
        let own = self.owned.entry(session).or_default();
        own.user = user;
        let is_new = own.places.insert(place);
        if is_new {
            self.counts.enter(&counted, u64::MAX);
        }
        is_new
    }

    /// Returns whether the destination was there.
    pub fn remove(&mut self, session: SessionId, place: &DestinationName) -> bool {
        let Some(own) = self.owned.get_mut(&session) else {
            return false;
        };
        let was_there = own.places.remove(place);
        if was_there {
            self.counts
                .leave(&(Arc::clone(&own.user), place.kind.is_topic()));
        }
        was_there
    }

    /// Removes all destinations of a closed connection.
    pub fn remove_all(&mut self, session: SessionId) -> BTreeSet<DestinationName> {
        let own = self.owned.remove(&session).unwrap_or_default();
        for place in &own.places {
            self.counts
                .leave(&(Arc::clone(&own.user), place.kind.is_topic()));
        }
        own.places
    }

    /// The change that creates a destination for a session; `None` if the session owns it already.
    ///
    /// # Errors
    /// The name is taken, or a limit is reached.
    pub fn prepare(
        &self,
        session: SessionId,
        user: &Arc<str>,
        place: &DestinationName,
        cx: &Context<'_>,
    ) -> Result<Option<TopologyChange>, OpenwireError> {
        let invalid =
            |why| OpenwireError::invalid_destination(format!("{} {why}", place.qualified()));
        // A temporary queue needs no right of its own, so it must not get the messages of a virtual topic.
        if place.kind == DestinationKind::TempQueue && cx.topology.subscribes_by_name(&place.name) {
            return Err(invalid("has the name of a queue of a virtual topic"));
        }
        let count = self.owned.get(&session).map_or(0, |own| own.places.len());
        OpenwireError::check_room("openwire-temporaries", count, TEMPORARIES_MAX)?;
        match temporary_owner(place, cx) {
            None => {
                self.check_share(user, place, cx.names.topology())?;
                Ok(Some(creation(place, session)))
            }
            Some(owner) if owner == Some(session) => Ok(None),
            Some(_) => Err(invalid("belongs to another connection")),
        }
    }
}

/// The owner of a temporary destination; `None` if it does not exist.
pub fn temporary_owner(place: &DestinationName, cx: &Context<'_>) -> Option<Option<SessionId>> {
    if place.kind == DestinationKind::TempTopic {
        cx.names
            .address(&place.name)
            .map(|address| address.spec.owner)
    } else {
        cx.names.queue(&place.name).map(|queue| queue.spec.owner)
    }
}

fn creation(place: &DestinationName, session: SessionId) -> TopologyChange {
    if place.kind == DestinationKind::TempTopic {
        return TopologyChange::DeclareAddress(AddressSpec {
            owner: Some(session),
            ..AddressSpec::new(&*place.name, Router::Fanout, Durability::Volatile)
        });
    }
    TopologyChange::DeclareQueue(QueueSpec {
        owner: Some(session),
        ..QueueSpec::new(&*place.name, Durability::Volatile)
    })
}

/// # Errors
/// The session cannot consume from this temporary destination, because it does not own it.
pub fn check_own_temporary(
    place: &DestinationName,
    session: SessionId,
    cx: &Context<'_>,
) -> Result<(), OpenwireError> {
    let kind = match place.kind.is_topic() {
        true => "topic",
        false => "queue",
    };
    Err(OpenwireError::invalid_destination(
        match temporary_owner(place, cx) {
            Some(owner) if owner == Some(session) => return Ok(()),
            Some(_) => format!(
                "Subscribing to a temporary {kind} created by another connection is not permitted"
            ),
            None => format!("The destination {} does not exist.", place.qualified()),
        },
    ))
}
