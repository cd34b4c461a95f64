//! Tells a new watcher what exists already.
//!
//! A bridge gets the consumers in slices, so that neither a turn nor its output grows with their number. The consumers
//! of one connection are listed at once, and then sent. Invariant: the peer gets each consumer once, and before its
//! removal.

use std::collections::{BTreeSet, VecDeque};

use broker::id::SessionId;
use broker::topology::{Pattern, TopologyScope};
use declarations::activemq::destination::{DestinationName, pattern};
use jms::{Advisory, ConsumerKey, HOUSEKEEPING_SESSION, JmsState};
use openwire::ConsumerInfo;

use super::advising::AdvisoryAudience;
use super::{OpenwireAdvisory, announced};
use crate::connection::client::OpenwireClientInfo;
use crate::connection::connections::ServedConnection;
use crate::consume::consumers::OpenwireConsumers;
use crate::limits::ADVISORY_UNSENT_BYTES_MAX;
use crate::network::Forwarder;
use crate::produce::sessions::OpenwireSessions;
use crate::vhost::OpenwireVhost;
use crate::wire::scope::OpenwireScope;

/// Advisories and connections in one slice.
const SLICE_MAX: usize = 1_024;
const PAUSE_MS: u64 = 2;
/// A bridge with more waiting advisories is closed.
const WAITING_MAX: usize = 250_000;

pub(crate) struct AdvisoryReplay {
    watcher: ConsumerKey,
    topics: Vec<Pattern>,
    /// The connections whose consumers are not listed yet. The housekeeping session has those of other protocols.
    unlisted: BTreeSet<SessionId>,
    waiting: VecDeque<OpenwireAdvisory>,
}

impl AdvisoryReplay {
    /// Returns whether a new advisory of the connection `origin` is left to the replay.
    pub fn defer(
        &mut self,
        watcher: ConsumerKey,
        advisory: &OpenwireAdvisory,
        origin: SessionId,
    ) -> bool {
        let is_deferred = self.watcher == watcher && advisory.advisory.is_about_consumers();
        let is_listed_later = advisory.is_about_new_consumer() && self.unlisted.contains(&origin);
        if is_deferred && !is_listed_later && !self.is_overrun() {
            self.waiting.push_back(advisory.clone());
        }
        is_deferred
    }

    /// Whether the bridge must be closed.
    pub fn is_overrun(&self) -> bool {
        self.waiting.len() > WAITING_MAX
    }
}

/// The advisories that announced these consumers, if the watcher `wants` their topics.
fn consumer_advisories<'a>(
    consumers: impl Iterator<Item = (DestinationName, &'a ConsumerInfo)>,
    wants: impl Fn(&str) -> bool,
    jms: &JmsState,
) -> Vec<OpenwireAdvisory> {
    let all = consumers.map(|(place, info)| (jms.advisory_of_consumer(&place), info));
    let wanted = all.filter(|(advisory, _)| wants(&advisory.topic));
    Vec::from_iter(wanted.map(|(advisory, info)| OpenwireAdvisory::of_consumer(advisory, info)))
}

/// The consumers of other front ends.
fn foreign_demand(vhost: &OpenwireVhost) -> impl Iterator<Item = (DestinationName, &ConsumerInfo)> {
    (vhost.networks.local_demand()).chain(vhost.foreign_clients.consumers())
}

/// The parts of a connection that a new watcher is told of.
pub(super) struct ListedConnection<'a> {
    client: &'a OpenwireClientInfo,
    is_dialled: bool,
    sessions: &'a OpenwireSessions,
    consumers: &'a OpenwireConsumers,
    forwarder: Option<&'a Forwarder>,
}

impl<'a> ListedConnection<'a> {
    pub fn of(served: &'a ServedConnection) -> ListedConnection<'a> {
        ListedConnection {
            client: &served.client,
            is_dialled: served.wire.is_dialled(),
            sessions: &served.connection.sessions,
            consumers: &served.connection.consumers,
            forwarder: served.connection.forwarder.as_deref(),
        }
    }
}

fn temporaries(vhost: &OpenwireVhost) -> Vec<OpenwireAdvisory> {
    let infos = vhost.temporary_infos.values();
    Vec::from_iter(infos.map(OpenwireAdvisory::of_temporary))
}

/// The advisories of all that exists. Some of them can have topics that the watcher does not want.
pub(super) fn existing<'a>(
    wants: impl Fn(&str) -> bool + Copy,
    connections: impl Iterator<Item = ListedConnection<'a>>,
    lists_consumers: bool,
    vhost: &OpenwireVhost,
    jms: &mut JmsState,
    names: TopologyScope<'_>,
) -> Vec<OpenwireAdvisory> {
    let mut all = temporaries(vhost);
    let destinations = jms.existing_destinations(wants, names);
    all.extend(destinations.into_iter().map(OpenwireAdvisory::from));
    for listed in connections {
        if listed.client.is_authenticated() && !listed.is_dialled {
            all.push(OpenwireAdvisory::of_connection(listed.client));
        }
        if lists_consumers {
            let demand = listed.consumers.with_demand(listed.forwarder);
            all.extend(consumer_advisories(demand, wants, jms));
        }
        for info in listed.sessions.producers().map(|producer| &producer.info) {
            let places = announced(info.destination.as_ref());
            let advisories = places.iter().map(|it| jms.advisory_of_producer(it));
            let wanted = advisories.filter(|it| wants(&it.topic));
            all.extend(wanted.map(|it| OpenwireAdvisory::of_producer(it, info)));
        }
    }
    all.extend(vhost.foreign_clients.connection_advisories());
    if lists_consumers {
        all.extend(consumer_advisories(foreign_demand(vhost), wants, jms));
    }
    all
}

impl OpenwireConsumers {
    /// The open consumers, and those that the connection's bridge has for its peer, by their destinations.
    fn with_demand<'a>(
        &'a self,
        forwarder: Option<&'a Forwarder>,
    ) -> impl Iterator<Item = (DestinationName, &'a ConsumerInfo)> {
        let open = self.iter().filter(|consumer| consumer.opening.is_none());
        let own = open.flat_map(|it| {
            let places = announced(it.info.destination.as_ref()).into_iter();
            places.map(|place| (place, &*it.info))
        });
        own.chain(forwarder.into_iter().flat_map(Forwarder::demand))
    }

    /// Replays the existing destinations, consumers and so on to a new watcher.
    pub fn watch(
        &mut self,
        key: ConsumerKey,
        topics: &[DestinationName],
        sessions: &OpenwireSessions,
        forwarder: Option<&Forwarder>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        for place in topics {
            scope.jms.watchers.add(&place.name, scope.session, key);
        }
        let patterns = Vec::from_iter(topics.iter().map(|it| Pattern::new(pattern(&it.name))));
        let wants = |topic: &str| patterns.iter().any(|pattern| pattern.matches(topic));
        let is_for_temporaries = (topics.iter()).all(|it| Advisory::is_temporaries_topic(&it.name));
        let is_sliced = !is_for_temporaries
            && (scope.wire.network.as_ref()).is_some_and(|peer| peer.replay.is_none());
        let replayed = if is_for_temporaries {
            temporaries(scope.vhost)
        } else {
            let own = ListedConnection {
                client: &*scope.client,
                is_dialled: scope.wire.is_dialled(),
                sessions,
                consumers: &*self,
                forwarder,
            };
            let all = scope
                .vhost
                .connections(scope.others)
                .map(ListedConnection::of)
                .chain([own]);
            existing(
                wants,
                all,
                !is_sliced,
                scope.vhost,
                scope.jms,
                scope.cx.names,
            )
        };
        for advisory in replayed.iter().filter(|it| wants(it.topic())) {
            self.send_advisory(key, advisory, AdvisoryAudience::NewWatcher, scope);
        }
        if is_sliced && let Some(peer) = &mut scope.wire.network {
            let others = scope.vhost.sessions.iter().copied();
            peer.replay = Some(AdvisoryReplay {
                watcher: key,
                topics: patterns,
                unlisted: others
                    .chain([scope.session, HOUSEKEEPING_SESSION])
                    .collect(),
                waiting: VecDeque::new(),
            });
            self.continue_sliced_replay(forwarder, scope);
        }
    }

    /// Sends a slice, and sets the timer for the next one.
    pub fn continue_sliced_replay(
        &mut self,
        forwarder: Option<&Forwarder>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let peer = scope.wire.network.as_mut();
        let Some(mut replay) = peer.and_then(|peer| peer.replay.take()) else {
            return;
        };
        for _ in 0..SLICE_MAX {
            if scope.cx.connections.unsent(scope.session) > ADVISORY_UNSENT_BYTES_MAX {
                break;
            }
            if let Some(advisory) = replay.waiting.pop_front() {
                let audience = AdvisoryAudience::NewWatcher;
                self.send_advisory(replay.watcher, &advisory, audience, scope);
                continue;
            }
            let Some(session) = replay.unlisted.pop_first() else {
                return;
            };
            let wants = |topic: &str| replay.topics.iter().any(|it| it.matches(topic));
            let listed = if session == HOUSEKEEPING_SESSION {
                consumer_advisories(foreign_demand(scope.vhost), wants, scope.jms)
            } else if session == scope.session {
                consumer_advisories(self.with_demand(forwarder), wants, scope.jms)
            } else if let Some(ServedConnection { connection, .. }) = scope.others.get(session) {
                let consumers = connection
                    .consumers
                    .with_demand(connection.forwarder.as_deref());
                consumer_advisories(consumers, wants, scope.jms)
            } else {
                Vec::new()
            };
            replay.waiting = listed.into();
        }
        scope.wire.liveness.check_in(PAUSE_MS, scope.cx);
        if let Some(peer) = &mut scope.wire.network {
            peer.replay = Some(replay);
        }
    }
}
