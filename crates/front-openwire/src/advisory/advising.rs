//! Sends advisories to the consumers that watch them.
//!
//! Java clients depend on advisories of temporary destinations: they do not send to a destination
//! that was not announced to them. These advisories are sent to all watchers before the creator
//! gets its response, and are replayed to new watchers. Neither the window nor noLocal suppresses
//! them.

use std::sync::Arc;

use broker::id::{QueueId, SessionId};
use broker::topology::Pattern;
use declarations::activemq::destination::{DestinationName, pattern};
use gateway::frontend::CloseMode;
use openwire::{ConsumerInfo, Destination, DestinationInfo, MessageDispatch, ProducerInfo};

use crate::advisory::{
    Advisory, CONNECTION, QUEUE, TEMP_QUEUE, TEMP_TOPIC, TOPIC, announced, consumer_topic,
    producer_topic,
};
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::consume::consumer::{ConsumerKey, OpenwireConsumer};
use crate::consume::dispatched::{Dispatched, DispatchedId};
use crate::coordinator::OpenwireCoordinator;
use crate::limits::{ADVISORY_UNSENT_BYTES_MAX, UNSENT_BYTES_MAX};
use crate::policy::housekeeping::HOUSEKEEPING_SESSION;

/// The recipients of an advisory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AdvisoryAudience {
    /// With the session that has caused it.
    AllWatchers(SessionId),
    /// Only a new watcher, which gets what existed before.
    NewWatcher,
}

impl OpenwireConnection {
    /// Replays the existing destinations, consumers and so on to a new watcher.
    pub fn watch(
        &mut self,
        key: ConsumerKey,
        topics: &[DestinationName],
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        for place in topics {
            scope.shared.watchers.add(&place.name, self.session, key);
        }
        let patterns: Vec<Pattern> = topics
            .iter()
            .map(|place| Pattern::new(pattern(&place.name)))
            .collect();
        let wants = |topic: &str| patterns.iter().any(|pattern| pattern.matches(topic));
        let temporaries = scope.shared.temporaries.iter().cloned();
        let mut replayed: Vec<Advisory> = temporaries.map(Advisory::of_temporary).collect();
        replayed.retain(|advisory| wants(advisory.topic()));
        let is_for_temporaries = topics
            .iter()
            .all(|place| *place.name == *TEMP_QUEUE || *place.name == *TEMP_TOPIC);
        let is_sliced = !is_for_temporaries && self.may_slice_replay();
        if !is_for_temporaries {
            if wants(TOPIC) {
                let topics = scope.shared.topics.all(scope.cx.names);
                let topics = topics.iter();
                replayed.extend(
                    topics.map(|name| Advisory::of_topic(name, DestinationInfo::ADD, None)),
                );
            }
            if wants(QUEUE) {
                let queues = scope.shared.watchers.queues(scope.cx.names);
                replayed.extend(queues.map(|name| Advisory::of_queue(name, DestinationInfo::ADD)));
            }
            for other in scope.others.iter().chain([&*self]) {
                other.replay_connection(&wants, &mut replayed);
                if !is_sliced {
                    other.replay_consumers(scope.shared, &wants, &mut replayed);
                }
                other.replay_producers(scope.shared, &wants, &mut replayed);
            }
            if !is_sliced {
                scope.replay_other_protocols(&wants, &mut replayed);
            }
        }
        for advisory in replayed {
            self.send_advisory(key, &advisory, AdvisoryAudience::NewWatcher, scope);
        }
        if is_sliced {
            self.begin_sliced_replay(key, patterns, scope);
        }
    }

    fn replay_connection(&self, wants: &dyn Fn(&str) -> bool, out: &mut Vec<Advisory>) {
        if wants(CONNECTION) && self.client.is_authenticated() && !self.is_dialled() {
            out.push(Advisory::of_connection(&self.client));
        }
    }

    /// The advisories that announced the consumers of this connection.
    pub fn replay_consumers(
        &self,
        shared: &OpenwireCoordinator,
        wants: &dyn Fn(&str) -> bool,
        out: &mut Vec<Advisory>,
    ) {
        let mut advise = |place: &DestinationName, info: &ConsumerInfo| {
            if wants(&consumer_topic(place)) {
                out.push(Advisory::of_consumer(
                    place,
                    info,
                    shared.consumers.of(place),
                ));
            }
        };
        let consumers = self.consumers.iter();
        for consumer in consumers.filter(|consumer| consumer.opening.is_none()) {
            for place in announced(consumer.info.destination.as_ref()) {
                advise(&place, &consumer.info);
            }
        }
        self.replay_demand(&mut advise);
    }

    fn replay_producers(
        &self,
        shared: &OpenwireCoordinator,
        wants: &dyn Fn(&str) -> bool,
        out: &mut Vec<Advisory>,
    ) {
        for producer in self.sessions.producers() {
            for place in announced(producer.info.destination.as_ref()) {
                if wants(&producer_topic(&place)) {
                    let count = shared.producers.of(&place);
                    out.push(Advisory::of_producer(&place, &producer.info, count));
                }
            }
        }
    }

    /// Sends an advisory to all watchers, also to those of this connection.
    pub fn publish_advisory(&mut self, advisory: &Advisory, scope: &mut OpenwireScope<'_, '_>) {
        let audience = AdvisoryAudience::AllWatchers(self.session);
        for (session, key) in scope.shared.watchers.of(advisory.topic()) {
            if session == self.session {
                self.send_advisory(key, advisory, audience, scope);
            } else {
                scope.with_other(session, |other, scope| {
                    other.send_advisory(key, advisory, audience, scope);
                });
            }
        }
    }

    pub fn send_advisory(
        &mut self,
        key: ConsumerKey,
        advisory: &Advisory,
        audience: AdvisoryAudience,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        if let AdvisoryAudience::AllWatchers(origin) = audience
            && self.leaves_to_replay(key, advisory, origin, scope)
        {
            return;
        }
        let unsent = scope.cx.connections.unsent(self.session);
        if unsent > UNSENT_BYTES_MAX {
            let reason = "it does not read its advisories";
            scope.cx.connections.set_end_reason(self.session, reason);
            scope.cx.connections.close(self.session, CloseMode::Now);
            return;
        }
        // A bridge must miss none.
        if unsent > ADVISORY_UNSENT_BYTES_MAX
            && !advisory.is_about_temporary()
            && self.network.is_none()
        {
            return;
        }
        let (rights, is_broker) = (self.client.rights(), self.network.is_some());
        let Some(advisory) = advisory.shown_to(rights, is_broker, scope.cx) else {
            return;
        };
        let Some(consumer) = self.consumers.get_mut(key) else {
            return;
        };
        let sequence = scope.shared.sequence.next();
        let message_id = scope.shared.watchers.next_message_id(sequence);
        let id = consumer.id.clone();
        let target = match audience {
            AdvisoryAudience::NewWatcher => Some(id.clone()),
            AdvisoryAudience::AllWatchers(_) => None,
        };
        let settings = &scope.shared.settings;
        let message = advisory.message(
            message_id,
            target,
            self.client.peer(),
            settings,
            scope.cx.now,
        );
        let name = message.message_id.as_ref().map(DispatchedId::from_wire);
        consumer.add_dispatched(Dispatched::settled(name.unwrap_or_default(), sequence));
        let dispatch = MessageDispatch {
            consumer_id: Some(id),
            destination: Some(Destination::topic(advisory.topic())),
            message: Some(message),
            ..MessageDispatch::default()
        };
        self.send(&self.advisory_command(dispatch), scope);
    }

    /// A temporary destination was created or removed.
    pub fn advise_temporary(&mut self, info: &DestinationInfo, scope: &mut OpenwireScope<'_, '_>) {
        self.publish_advisory(&Advisory::of_temporary(info.clone()), scope);
    }

    /// A topic was used for the first time or removed.
    pub fn advise_topic(&mut self, name: &str, operation: i8, scope: &mut OpenwireScope<'_, '_>) {
        if scope.shared.watchers.watch_others() {
            let advisory = Advisory::of_topic(name, operation, Some(self.client.connection_id()));
            self.publish_advisory(&advisory, scope);
        }
    }

    pub fn advise_connection(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if scope.shared.watchers.watch_others() {
            self.publish_advisory(&Advisory::of_connection(&self.client), scope);
        }
    }

    pub fn advise_connection_removed(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        if scope.shared.watchers.watch_others() {
            self.publish_advisory(&Advisory::of_removed_connection(&self.client), scope);
        }
    }

    pub fn advise_consumer_opened(&mut self, key: ConsumerKey, scope: &mut OpenwireScope<'_, '_>) {
        let Some(consumer) = self.consumers.get(key) else {
            return;
        };
        let mut advisories = Vec::new();
        let durable = consumer.is_durable().then(|| consumer.info.clone());
        for place in announced(consumer.info.destination.as_ref()) {
            let count = scope.shared.consumers.count(&place, 1);
            if scope.shared.watchers.watch_others() {
                advisories.push(Advisory::of_consumer(&place, &consumer.info, count));
            }
        }
        if let Some(info) = durable {
            self.note_subscription(&info, scope);
        }
        for advisory in advisories {
            self.publish_advisory(&advisory, scope);
        }
    }

    pub fn advise_consumer_closed(
        &mut self,
        consumer: &OpenwireConsumer,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        for place in announced(consumer.info.destination.as_ref()) {
            let count = scope.shared.consumers.count(&place, -1);
            if scope.shared.watchers.watch_others() {
                let id = consumer.id.clone();
                self.publish_advisory(&Advisory::of_removed_consumer(&place, id, count), scope);
            }
        }
    }

    pub fn advise_producer_opened(
        &mut self,
        info: &ProducerInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        for place in announced(info.destination.as_ref()) {
            let count = scope.shared.producers.count(&place, 1);
            if scope.shared.watchers.watch_others() {
                self.publish_advisory(&Advisory::of_producer(&place, info, count), scope);
            }
        }
    }

    pub fn advise_producer_closed(
        &mut self,
        info: &ProducerInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        for place in announced(info.destination.as_ref()) {
            let count = scope.shared.producers.count(&place, -1);
            if scope.shared.watchers.watch_others() {
                self.publish_advisory(&Advisory::of_removed_producer(&place, info, count), scope);
            }
        }
    }
}

impl OpenwireScope<'_, '_> {
    /// A non-exclusive queue exists. It may replace an earlier one of the same name.
    pub fn advise_queue_set(&mut self, id: QueueId, name: &Arc<str>) {
        if self.shared.watchers.add_queue(id, name) {
            self.advise_queue(name, DestinationInfo::ADD);
        }
    }

    pub fn advise_queue_removed(&mut self, id: QueueId) {
        if let Some(name) = self.shared.watchers.remove_queue(id) {
            self.advise_queue(&name, DestinationInfo::REMOVE);
        }
    }

    fn advise_queue(&mut self, name: &str, operation: i8) {
        self.advise(&Advisory::of_queue(name, operation));
    }

    /// Sends an advisory to all watchers, while no connection is the current one.
    pub fn advise(&mut self, advisory: &Advisory) {
        for (session, key) in self.shared.watchers.of(advisory.topic()) {
            self.with_other(session, |connection, scope| {
                let audience = AdvisoryAudience::AllWatchers(HOUSEKEEPING_SESSION);
                connection.send_advisory(key, advisory, audience, scope);
            });
        }
    }
}
