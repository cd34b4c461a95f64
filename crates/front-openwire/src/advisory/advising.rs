//! Sends advisories to the consumers that watch them.
//!
//! Java clients depend on advisories of temporary destinations: they do not send to a destination
//! that was not announced to them. These advisories are sent to all watchers before the creator
//! gets its response, and are replayed to new watchers. Neither the window nor noLocal suppresses
//! them.

use broker::id::SessionId;
use broker::topology::Pattern;
use declarations::activemq::destination::{DestinationName, pattern};
use gateway::frontend::CloseMode;
use jms::{Advisory, ConsumerKey, HOUSEKEEPING_SESSION, JmsState};
use openwire::{ConsumerInfo, Destination, DestinationInfo, MessageDispatch, ProducerInfo};

use super::{OpenwireAdvisory, announced};
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::consume::consumer::OpenwireConsumer;
use crate::consume::dispatched::{Dispatched, DispatchedId};
use crate::limits::{ADVISORY_UNSENT_BYTES_MAX, UNSENT_BYTES_MAX};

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
            scope.jms.watchers.add(&place.name, self.session, key);
        }
        let patterns = Vec::from_iter(topics.iter().map(|it| Pattern::new(pattern(&it.name))));
        let wants = |topic: &str| patterns.iter().any(|pattern| pattern.matches(topic));
        let temporaries = scope.shared.temporary_infos.values();
        let mut replayed = Vec::from_iter(temporaries.map(OpenwireAdvisory::of_temporary));
        let is_for_temporaries = (topics.iter()).all(|it| Advisory::is_temporaries_topic(&it.name));
        let is_sliced = !is_for_temporaries && self.may_slice_replay();
        if !is_for_temporaries {
            let existing = scope.jms.existing_destinations(wants, scope.cx.names);
            replayed.extend(existing.into_iter().map(OpenwireAdvisory::from));
            for other in scope.others.iter().chain([&*self]) {
                if other.client.is_authenticated() && !other.is_dialled() {
                    replayed.push(OpenwireAdvisory::of_connection(&other.client));
                }
                if !is_sliced {
                    other.replay_consumers(scope.jms, &wants, &mut replayed);
                }
                other.replay_producers(scope.jms, &wants, &mut replayed);
            }
            if !is_sliced {
                scope.replay_other_protocols(&wants, &mut replayed);
            }
        }
        for advisory in replayed.iter().filter(|it| wants(it.topic())) {
            self.send_advisory(key, advisory, AdvisoryAudience::NewWatcher, scope);
        }
        if is_sliced {
            self.begin_sliced_replay(key, patterns, scope);
        }
    }

    /// The advisories that announced the consumers of this connection.
    pub fn replay_consumers(
        &self,
        jms: &JmsState,
        wants: &dyn Fn(&str) -> bool,
        out: &mut Vec<OpenwireAdvisory>,
    ) {
        let mut advise = |place: &DestinationName, info: &ConsumerInfo| {
            let advisory = jms.advisory_of_consumer(place);
            if wants(&advisory.topic) {
                out.push(OpenwireAdvisory::of_consumer(advisory, info));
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
        jms: &JmsState,
        wants: &dyn Fn(&str) -> bool,
        out: &mut Vec<OpenwireAdvisory>,
    ) {
        for producer in self.sessions.producers() {
            for place in announced(producer.info.destination.as_ref()) {
                let advisory = jms.advisory_of_producer(&place);
                if wants(&advisory.topic) {
                    out.push(OpenwireAdvisory::of_producer(advisory, &producer.info));
                }
            }
        }
    }

    /// Sends advisories to all watchers, also to those of this connection.
    pub fn advise(
        &mut self,
        advisories: impl IntoIterator<Item = OpenwireAdvisory>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let audience = AdvisoryAudience::AllWatchers(self.session);
        for advisory in advisories {
            for (session, key) in scope.jms.watchers.of(advisory.topic()) {
                if session == self.session {
                    self.send_advisory(key, &advisory, audience, scope);
                } else {
                    scope.with_other(session, |other, scope| {
                        other.send_advisory(key, &advisory, audience, scope);
                    });
                }
            }
        }
    }

    pub fn send_advisory(
        &mut self,
        key: ConsumerKey,
        advisory: &OpenwireAdvisory,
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
            && !Advisory::is_temporaries_topic(advisory.topic())
            && self.network.is_none()
        {
            return;
        }
        let (rights, is_broker) = (self.client.rights(), self.network.is_some());
        if !advisory.advisory.is_shown_to(rights, is_broker, scope.cx) {
            return;
        }
        let Some(consumer) = self.consumers.get_mut(key) else {
            return;
        };
        let sequence = scope.shared.sequence.next();
        let message_id = scope.shared.next_advisory_id(sequence);
        let id = consumer.id.clone();
        let target = match audience {
            AdvisoryAudience::NewWatcher => Some(id.clone()),
            AdvisoryAudience::AllWatchers(_) => None,
        };
        let settings = &scope.shared.settings;
        let message = advisory.message(
            message_id,
            target,
            (&self.client, is_broker),
            settings,
            scope.cx,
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
        self.advise([OpenwireAdvisory::of_temporary(info)], scope);
    }

    /// Records the use of a topic and announces the first one.
    #[inline]
    pub fn register_topic(&mut self, place: &DestinationName, scope: &mut OpenwireScope<'_, '_>) {
        if let Some(user) = self.client.user_name()
            && let Some(added) = scope.jms.use_topic(place, user)
        {
            self.advise_topic(added, scope);
        }
    }

    pub fn advise_topic(&mut self, advisory: Advisory, scope: &mut OpenwireScope<'_, '_>) {
        let id = self.client.connection_id();
        self.advise([OpenwireAdvisory::caused_by(advisory, Some(id))], scope);
    }

    pub fn advise_consumer_opened(
        &mut self,
        info: &ConsumerInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        if info.subscription_name.is_some() {
            self.note_subscription(info, scope);
        }
        for place in announced(info.destination.as_ref()) {
            let advisory = scope.jms.count_consumer(&place, 1);
            self.advise(
                advisory.map(|it| OpenwireAdvisory::of_consumer(it, info)),
                scope,
            );
        }
    }

    /// A consumer that never opened was not announced.
    pub fn advise_consumer_closed(
        &mut self,
        consumer: &OpenwireConsumer,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let destination = consumer.info.destination.as_ref();
        for place in announced(destination.filter(|_| consumer.opening.is_none())) {
            let advisory = scope.jms.count_consumer(&place, -1);
            let removal = |it| OpenwireAdvisory::of_removal(it, consumer.id.clone());
            self.advise(advisory.map(removal), scope);
        }
    }

    /// A producer was opened (1) or closed (-1).
    pub fn advise_producer(
        &mut self,
        info: &ProducerInfo,
        change: i32,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        for place in announced(info.destination.as_ref()) {
            let advisory = scope.jms.count_producer(&place, change);
            let advisory = advisory.map(|it| match &info.producer_id {
                Some(id) if change < 0 => OpenwireAdvisory::of_removal(it, id.clone()),
                Some(_) | None => OpenwireAdvisory::of_producer(it, info),
            });
            self.advise(advisory, scope);
        }
    }
}

impl OpenwireScope<'_, '_> {
    /// Sends advisories to all watchers, while no connection is the current one.
    pub fn advise_all(
        &mut self,
        advisories: impl IntoIterator<Item = impl Into<OpenwireAdvisory>>,
    ) {
        let audience = AdvisoryAudience::AllWatchers(HOUSEKEEPING_SESSION);
        for advisory in advisories.into_iter().map(Into::into) {
            for (session, key) in self.jms.watchers.of(advisory.topic()) {
                self.with_other(session, |connection, scope| {
                    connection.send_advisory(key, &advisory, audience, scope);
                });
            }
        }
    }

    /// The consumer is closed: it gets no more advisories or queues.
    pub fn forget_consumer(
        &mut self,
        session: SessionId,
        key: ConsumerKey,
        consumer: &OpenwireConsumer,
    ) {
        if consumer.receives_advisories {
            self.jms.watchers.remove(session, key);
        }
        self.shared.followers.remove(&(session, key));
    }
}
