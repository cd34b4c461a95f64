//! The positions of recorded messages. Settlements name only these.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use super::{PlaceStore, StepClient, StepPlace, TimelineId};
use crate::id::{Millis, Position, QueueId, SessionId};

pub(crate) type PlaceKey = (PlaceStore, Position);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PlaceState {
    Ready,
    /// It is held by its client, unless it is in a stream or a partition.
    Delivered,
    /// A step has told why it leaves.
    Leaving,
    DeadLetterWaits,
}

#[derive(Clone, Debug)]
pub(crate) struct TrackedPlace {
    pub timeline: TimelineId,
    pub name: Arc<str>,
    pub is_temporary: bool,
    pub state: PlaceState,
    /// When it got its state.
    pub since: Millis,
    /// Set while it is delivered.
    pub client: Option<Arc<StepClient>>,
}

impl TrackedPlace {
    pub fn named(&self, (store, position): PlaceKey) -> StepPlace {
        StepPlace {
            name: Arc::clone(&self.name),
            store,
            position: Some(position),
            is_temporary: self.is_temporary,
        }
    }
}

#[derive(Default)]
pub(crate) struct TrackedPlaces {
    places: BTreeMap<PlaceKey, TrackedPlace>,
    /// The places with a client.
    delivered: BTreeSet<(SessionId, PlaceKey)>,
}

impl TrackedPlaces {
    pub fn is_empty(&self) -> bool {
        self.places.is_empty()
    }

    pub fn find(&self, key: PlaceKey) -> Option<&TrackedPlace> {
        self.places.get(&key)
    }

    pub fn between(&self, keys: Range<PlaceKey>) -> impl Iterator<Item = PlaceKey> + '_ {
        let keys = keys.start..keys.end.max(keys.start);
        self.places.range(keys).map(|(key, _)| *key)
    }

    pub fn delivered_to(&self, session: SessionId) -> impl Iterator<Item = PlaceKey> + '_ {
        let first = (session, (PlaceStore::Queue(QueueId(0)), Position(0)));
        let following = self.delivered.range(first..);
        following.map_while(move |(holder, key)| (*holder == session).then_some(*key))
    }

    pub(super) fn insert(&mut self, key: PlaceKey, place: TrackedPlace) {
        self.places.insert(key, place);
    }

    pub(super) fn remove(&mut self, key: PlaceKey) -> Option<TrackedPlace> {
        let removed = self.places.remove(&key)?;
        if let Some(client) = &removed.client {
            self.delivered.remove(&(client.session, key));
        }
        Some(removed)
    }

    /// Returns the place as it was before.
    pub fn set_state(
        &mut self,
        key: PlaceKey,
        (state, now): (PlaceState, Millis),
        client: Option<Arc<StepClient>>,
    ) -> Option<TrackedPlace> {
        let place = self.places.get_mut(&key)?;
        let before = place.clone();
        if let Some(client) = &before.client {
            self.delivered.remove(&(client.session, key));
        }
        if let Some(client) = &client {
            self.delivered.insert((client.session, key));
        }
        (place.state, place.since, place.client) = (state, now, client);
        Some(before)
    }
}
