//! Chooses one of several ways to the same subscribers, so that a ring or a mesh delivers a message once.
//!
//! Caveat: two ways of more than one hop through different brokers are both used.

use std::collections::BTreeMap;

use broker::id::{Millis, SessionId};
use declarations::activemq::destination::DestinationName;
use openwire::{BrokerId, Message};

use super::demand::Demand;

/// The broker of the subscribers, their topic, and whether they are durable.
pub(super) type RouteKey = (BrokerId, DestinationName, bool);

/// The bridges that lead to the subscribers of a topic, by hops, session and demand.
#[derive(Default)]
pub(super) struct TopicRoutes(BTreeMap<RouteKey, BTreeMap<(usize, SessionId, u64), TopicRoute>>);

struct TopicRoute {
    since: Millis,
    /// The peer, if it has a bridge of its own to the subscribers' broker.
    neighbour: Option<BrokerId>,
}

impl TopicRoutes {
    pub fn add(&mut self, demand: &Demand, session: SessionId, number: u64, since: Millis) {
        if let Some(key) = &demand.route {
            let neighbour = match demand.path() {
                [_, peer] => Some(peer.clone()),
                _ => None,
            };
            let bridges = self.0.entry(key.clone()).or_default();
            let route = TopicRoute { since, neighbour };
            bridges.insert((demand.path().len(), session, number), route);
        }
    }

    pub fn remove(&mut self, demand: &Demand, session: SessionId, number: u64) {
        if let Some(key) = &demand.route
            && let Some(bridges) = self.0.get_mut(key)
        {
            bridges.remove(&(demand.path().len(), session, number));
            if bridges.is_empty() {
                self.0.remove(key);
            }
        }
    }

    /// Whether a message reaches the subscribers of a demand on another way: through a nearer bridge of this broker,
    /// or directly from a broker that it has passed. A way counts only for messages that are newer than it.
    pub fn has_other_way(
        &self,
        demand: &Demand,
        session: SessionId,
        message: &Message<'_>,
    ) -> bool {
        let Some(bridges) = demand.route.as_ref().and_then(|key| self.0.get(key)) else {
            return false;
        };
        let is_older = |route: &TopicRoute, time: i64| route.since.0.cast_signed() < time;
        let nearest = bridges.first_key_value();
        if nearest.is_some_and(|((_, other, _), route)| {
            *other != session && is_older(route, message.broker_in_time)
        }) {
            return true;
        }
        // The message may have waited at that broker, so the time of its producer counts.
        let sent = message.timestamp.min(message.broker_in_time);
        let path = message.broker_path.as_deref().unwrap_or_default();
        let mut older = bridges.values().filter(|route| is_older(route, sent));
        older.any(|route| route.neighbour.as_ref().is_some_and(|it| path.contains(it)))
    }
}
