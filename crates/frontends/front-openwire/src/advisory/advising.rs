//! Sends advisories to the consumers that watch them.
//!
//! Java clients depend on advisories of temporary destinations: they do not send to a destination
//! that was not announced to them. These advisories are sent to all watchers before the creator
//! gets its response, and are replayed to new watchers. Neither the window nor noLocal suppresses
//! them.

use broker::id::SessionId;
use broker::limits_met::Limit;
use declarations::activemq::destination::DestinationName;
use gateway::frontend::CloseMode;
use gateway::guard::UNDECIDED;
use jms::{Advisory, ConsumerKey, HOUSEKEEPING_SESSION};
use openwire::{
    ConsumerInfo, Destination, DestinationInfo, MessageDispatch, OpenwireCommand, ProducerInfo,
};

use super::{OpenwireAdvisory, announced};
use crate::connection::connections::CoordinatorScope;
use crate::consume::consumer::OpenwireConsumer;
use crate::consume::consumers::OpenwireConsumers;
use crate::consume::dispatched::{Dispatched, DispatchedId};
use crate::consume::undecided::UndecidedNews;
use crate::limits::{ADVISORY_UNSENT_BYTES_MAX, UNSENT_BYTES_MAX};
use crate::network::MigrationNetwork;
use crate::wire::scope::OpenwireScope;

/// The recipients of an advisory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AdvisoryAudience {
    /// With the session that has caused it.
    AllWatchers(SessionId),
    /// Only a new watcher, which gets what existed before.
    NewWatcher,
}

impl OpenwireConsumers {
    /// Sends advisories to all watchers, also to those of this connection.
    pub fn advise(
        &mut self,
        advisories: impl IntoIterator<Item = OpenwireAdvisory>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let audience = AdvisoryAudience::AllWatchers(scope.session);
        for advisory in advisories {
            for (session, key) in scope.jms.watchers.of(advisory.topic()) {
                if session == scope.session {
                    self.send_advisory(key, &advisory, audience, scope);
                } else if scope.vhost.foreign_clients.has(session) {
                    scope
                        .shared
                        .advise_foreign(scope.vhost, (session, key), &advisory, scope.cx);
                } else {
                    scope.with_other(session, |other, scope| {
                        other
                            .consumers
                            .send_advisory(key, &advisory, audience, scope);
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
        if scope.client.rights().is_asked() && advisory.advisory.place().is_some() {
            let news = UndecidedNews::Advisory(advisory.clone(), audience);
            if let Err(failure) = self.decide_first(key, news, scope) {
                // A watcher that connects again is told what exists.
                self.undecided = None;
                (scope.cx).count_error(scope.session, failure.limit.as_deref());
                let reason = format!("{UNDECIDED}, and {}", failure.message);
                scope.explain_close(&reason);
                scope.end_connection(&reason, CloseMode::AfterFlush);
            }
        } else {
            self.send_decided_advisory(key, advisory, audience, scope);
        }
    }

    pub fn send_decided_advisory(
        &mut self,
        key: ConsumerKey,
        advisory: &OpenwireAdvisory,
        audience: AdvisoryAudience,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let (unsent, mut is_deferred) = (scope.cx.connections.unsent(scope.session), false);
        let mut is_overrun = unsent > UNSENT_BYTES_MAX;
        if let AdvisoryAudience::AllWatchers(origin) = audience
            && let Some(peer) = &mut scope.wire.network
            && let Some(replay) = &mut peer.replay
            && replay.defer(key, advisory, origin)
        {
            (is_deferred, is_overrun) = (true, replay.is_overrun());
        }
        if is_overrun {
            scope.cx.topology.limit_met(
                scope.session,
                Limit::fixed("unsent advisories of a connection"),
            );
            let reason = "it does not read its advisories";
            scope.cx.connections.set_end_reason(scope.session, reason);
            scope.cx.connections.close(scope.session, CloseMode::Now);
        }
        if is_deferred || is_overrun {
            return;
        }
        // A bridge must miss none.
        if unsent > ADVISORY_UNSENT_BYTES_MAX
            && !Advisory::is_temporaries_topic(advisory.topic())
            && scope.wire.network.is_none()
        {
            scope.cx.topology.limit_met(
                scope.session,
                Limit::fixed("unsent advisories of a connection"),
            );
            return;
        }
        let (rights, is_broker) = (scope.client.rights(), scope.wire.network.is_some());
        if !advisory.advisory.is_shown_to(rights, is_broker, scope.cx) {
            return;
        }
        let Some(consumer) = self.get_mut(key) else {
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
        let mut message = advisory.message(
            message_id,
            target,
            (scope.client.rights(), scope.client.peer(), is_broker),
            settings,
            scope.cx,
        );
        if (scope.wire.network.as_ref()).is_some_and(|it| it.is_migration_source())
            && !MigrationNetwork::adapt_advisory(&mut message, scope.cx)
        {
            return;
        }
        let name = message.message_id.as_ref().map(DispatchedId::from_wire);
        consumer.add_dispatched(Dispatched::settled(name.unwrap_or_default(), sequence));
        if scope.wire.stomp.is_some() {
            return consumer.send_to_stomp(&message, scope);
        }
        // On a duplex bridge, an advisory travels as a plain message.
        scope.send(
            &match scope.wire.network.as_ref().is_some_and(|it| it.is_duplex) {
                true => OpenwireCommand::Message(message),
                false => OpenwireCommand::MessageDispatch(MessageDispatch {
                    consumer_id: Some(id),
                    destination: Some(Destination::topic(advisory.topic())),
                    message: Some(message),
                    ..MessageDispatch::default()
                }),
            },
        );
    }

    /// A temporary destination was created or removed.
    pub fn advise_temporary(&mut self, info: &DestinationInfo, scope: &mut OpenwireScope<'_, '_>) {
        self.advise([OpenwireAdvisory::of_temporary(info)], scope);
    }

    /// Records the use of a topic and announces the first one.
    #[inline]
    pub fn register_topic(&mut self, place: &DestinationName, scope: &mut OpenwireScope<'_, '_>) {
        if let Some(user) = scope.client.user_id()
            && let Some(added) = scope.jms.use_topic(place, user)
        {
            self.advise_topic(added, scope);
        }
    }

    pub fn advise_topic(&mut self, advisory: Advisory, scope: &mut OpenwireScope<'_, '_>) {
        let id = scope.client.connection_id();
        self.advise([OpenwireAdvisory::caused_by(advisory, Some(id))], scope);
    }

    pub fn advise_consumer_opened(
        &mut self,
        info: &ConsumerInfo,
        places: impl IntoIterator<Item = DestinationName>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        if info.subscription_name.is_some() {
            self.advise(scope.vhost.networks.note_subscription(info), scope);
        }
        for place in places {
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

impl CoordinatorScope<'_, '_> {
    /// Sends advisories to all watchers, while no connection is the current one.
    pub fn advise_all(
        &mut self,
        advisories: impl IntoIterator<Item = impl Into<OpenwireAdvisory>>,
    ) {
        let audience = AdvisoryAudience::AllWatchers(HOUSEKEEPING_SESSION);
        for advisory in advisories.into_iter().map(Into::into) {
            for (session, key) in self.jms.watchers.of(advisory.topic()) {
                if self.vhost.foreign_clients.has(session) {
                    self.shared
                        .advise_foreign(self.vhost, (session, key), &advisory, self.cx);
                    continue;
                }
                self.with_other(session, |connection, scope| {
                    connection
                        .consumers
                        .send_advisory(key, &advisory, audience, scope);
                });
            }
        }
    }
}
