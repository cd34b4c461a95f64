//! The temporary destinations of all connections, as they were announced.
//!
//! They need no permission. So a user may have only as many as the server has room left for: the
//! limits of queues and addresses are those of all users.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::id::SessionId;
use broker::shared_table::{HolderKind, TableHolder, TableUsage};
use broker::topology::Topology;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use gateway::limited_counts::LimitedCounts;
use openwire::{DestinationInfo, DestinationKind};

use crate::limits::TEMPORARIES_MAX;

#[derive(Default)]
pub(crate) struct TemporaryDestinations {
    /// By the session that owns them.
    owned: BTreeMap<SessionId, OwnedTemporaries>,
    /// By user, and whether they are topics.
    counts: LimitedCounts<(Arc<str>, bool)>,
}

#[derive(Default)]
struct OwnedTemporaries {
    user: Arc<str>,
    places: BTreeMap<DestinationName, DestinationInfo>,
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
        let counts = self
            .counts
            .iter()
            .filter(|((_, is_topic), _)| *is_topic == kind.is_topic());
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
            *own.user == *user && own.places.keys().any(|place| place.kind == kind)
        });
        owners.map(|(session, _)| *session).collect()
    }

    /// # Errors
    /// The session has [`TEMPORARIES_MAX`] destinations.
    pub fn check_room(&self, session: SessionId) -> Result<(), OpenwireError> {
        let count = self.owned.get(&session).map_or(0, |own| own.places.len());
        if count >= TEMPORARIES_MAX {
            let what = "openwire-temporaries";
            return Err(OpenwireError::limit(what, TEMPORARIES_MAX));
        }
        Ok(())
    }

    /// # Errors
    /// The user has as many of this kind as there is room left for.
    pub fn check_share(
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
    pub fn add(
        &mut self,
        session: SessionId,
        user: Arc<str>,
        place: DestinationName,
        info: &DestinationInfo,
    ) -> bool {
        let counted = (Arc::clone(&user), place.kind.is_topic());
        let own = self.owned.entry(session).or_default();
        own.user = user;
        let is_new = own.places.insert(place, info.clone()).is_none();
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
        let was_there = own.places.remove(place).is_some();
        if was_there {
            self.counts
                .leave(&(Arc::clone(&own.user), place.kind.is_topic()));
        }
        was_there
    }

    /// Removes all destinations of a closed connection.
    pub fn remove_all(
        &mut self,
        session: SessionId,
    ) -> impl Iterator<Item = DestinationInfo> + use<> {
        let own = self.owned.remove(&session).unwrap_or_default();
        for place in own.places.keys() {
            self.counts
                .leave(&(Arc::clone(&own.user), place.kind.is_topic()));
        }
        own.places.into_values()
    }

    pub fn iter(&self) -> impl Iterator<Item = &DestinationInfo> {
        self.owned.values().flat_map(|own| own.places.values())
    }
}
