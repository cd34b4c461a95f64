//! A message that is encoded for the log. It is routed and stored at once, or when its transaction is committed.

use std::ops::Range;
use std::sync::Arc;

use broker::command_batch::{ProducerSequence as Numbered, PublishCommand, RetainChange};
use broker::id::{Millis, Token};
use broker::message_group::MessageGroup;
use broker::record::Envelope;
use broker::topology::TopologyScope;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use formats::language::StoredLanguage;
use formats::openwire::view::OpenwireView;
use formats::partition::{self, Order};
use gateway::frontend::Context;
use gateway::guard::{PermittedExtras, SendPermit};
use jms::{RoutedJmsMessage, ScheduledJob};
use openwire::{DestinationKind, Message};

use super::record::PreparedRecord;
use crate::connection::client::OpenwireClientInfo;
use crate::consume::consumers::OpenwireConsumers;
use crate::transaction::transactions::OpenwireTransactions;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;

/// An encoded message.
pub(crate) struct PreparedMessage {
    pub destination: DestinationName,
    pub permit: SendPermit,
    /// The other parts of a [composite](super::composite), if they share the record.
    pub further_parts: Vec<(DestinationName, SendPermit)>,
    /// The encoded record.
    pub record: PreparedRecord,
    pub body: Range<usize>,
    pub persistent: bool,
    pub priority: u8,
    pub expires: Option<Millis>,
    /// The producer's name and the message number, if duplicates must be detected.
    pub producer: Option<(Arc<str>, u64)>,
    /// Messages of one group keep their order in a partitioned topic, and go to one consumer at a
    /// time in a queue.
    pub group: Option<Box<str>>,
    pub message_group: Option<MessageGroup>,
    pub retain: Option<RetainChange>,
    pub job: Option<Box<ScheduledJob>>,
}

impl PreparedMessage {
    pub fn destinations(&self) -> impl Iterator<Item = &DestinationName> {
        self.parts().map(|(place, _)| place)
    }

    pub fn parts(&self) -> impl Iterator<Item = (&DestinationName, SendPermit)> {
        let further = self.further_parts.iter();
        let further = further.map(|(place, permit)| (place, *permit));
        std::iter::once((&self.destination, self.permit)).chain(further)
    }

    /// A queue that must be created before the send.
    pub fn missing_queue(&self, names: TopologyScope<'_>) -> Option<Arc<str>> {
        self.destinations()
            .find_map(|place| place.missing_queue(names))
    }

    #[inline]
    pub fn envelope<'a>(
        &self,
        (address, key): (&'a str, &'a str),
        cx: &Context<'_>,
    ) -> Envelope<'a> {
        Envelope {
            persistent: self.persistent,
            priority: Some(self.priority),
            expires: self.expires,
            namespace: cx.names.namespace(),
            message_group: self.message_group,
            body: self.body.start as u32..self.body.end as u32,
            ..Envelope::new(StoredLanguage::Openwire.id(), address, key, cx.now)
        }
    }

    /// Stores a message, or adds it to its transaction.
    pub fn store_or_enlist(
        self,
        message: &Message<'_>,
        transactions: &mut OpenwireTransactions,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        if let Some(id) = &message.transaction_id {
            transactions.enlist(id, [self], scope)?;
            scope.respond(message.base);
            return Ok(());
        }
        let token = scope.token_of_send(message.base);
        let key = (scope.wire.network.as_ref()).and_then(|peer| peer.key_to_log(message));
        if let (Some(token), Some(key)) = (token, key) {
            scope.cx.commands.begin(scope.session);
            if self.publish(None, consumers, scope) {
                scope.push(key);
            }
            scope.cx.commands.commit(scope.session, token);
        } else if !self.publish(token, consumers, scope) {
            scope.respond(message.base);
        }
        scope.shared.record_buffer = self.record.into_buffer();
        Ok(())
    }

    /// Routes a message and stores it; returns false if it has no route and is not retained.
    pub fn publish(
        &self,
        token: Option<Token>,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        scope.cx.count_publish(scope.session, 1, self.record.len());
        if !self.further_parts.is_empty() {
            return self.publish_composite(consumers, scope);
        }
        let place = &self.destination;
        let is_confirmed = OpenwireToken::is_confirm(token);
        self.count_sent(place, is_confirmed, scope);
        let object = place.object();
        let (address, key) = object.route();
        let Some(routed) = scope.cx.names.address(address) else {
            // A temporary topic was deleted before the commit.
            scope.count(|it| it.dropped += 1);
            return false;
        };
        if let Some(job) = &self.job {
            self.publish_job(job, (address, key), token, scope);
            if !is_confirmed {
                scope.cx.commands.omit_confirm();
            }
            return true;
        }
        let view = OpenwireView::new(self.record.for_routing());
        let (topology, routing) = (scope.cx.topology, &mut scope.shared.routing);
        let route = routing.cache.route(topology, routed, key, &view);
        routing.destinations.clear();
        let order = self.group.as_deref().map_or(Order::Free, Order::Key);
        (routing.chooser).add_destinations(route, topology, None, order, &mut routing.destinations);
        if place.kind == DestinationKind::Topic && scope.vhost.networks.migration.mode().is_some() {
            let is_inbound =
                (scope.wire.network.as_ref()).is_some_and(|it| it.is_migration_source());
            (scope.vhost.networks.migration).leave_to_source(
                &mut routing.destinations,
                is_inbound,
                scope.cx,
            );
        }
        let destinations = routing.destinations.len();
        let is_dropped = destinations == 0 && route.others.holds().is_empty();
        let extras = self.extras(scope.client, scope.cx);
        let envelope = self.envelope((address, key), scope.cx);
        let mut parts = Default::default();
        let native = self.record.parts(&mut parts, &mut scope.cx.commands);
        if is_dropped && extras.is_none() {
            (scope.cx.commands).note_unrouted(scope.session, &envelope, native);
            // A virtual queue drops what its filters exclude, and has the empty address.
            if !address.is_empty() {
                gateway::unroutable::note_dropped(scope.session, &envelope, scope.cx);
            }
            scope.count(|it| it.dropped += 1);
            self.apply_policy_to_sent(place, false, consumers, scope);
            return false;
        }
        let tag_hash = match route.partitioned.is_empty() {
            true => 0,
            false => partition::tag_hash(key),
        };
        let producer = self.producer.as_ref();
        let publish = PublishCommand {
            token,
            envelope: &envelope,
            destinations: &routing.destinations,
            tag_hash,
            producer: producer.map(|(name, sequence)| Numbered {
                name,
                sequence: *sequence,
            }),
            if_deleted: place.if_deleted(),
        };
        let (commands, session) = (&mut scope.cx.commands, scope.session);
        let holds = route.others.holds();
        match extras {
            None => commands.publish_and_hold(session, self.permit, publish, holds, native),
            Some(extras) => {
                commands.publish_with_extras(session, self.permit, publish, holds, extras, native)
            }
        }
        if !is_confirmed {
            commands.omit_confirm();
        }
        self.count_routed(place, destinations, scope);
        self.apply_policy_to_sent(place, destinations > 0, consumers, scope);
        true
    }

    /// A branch has none: its messages are retained when it is committed.
    #[inline]
    fn extras(&self, client: &OpenwireClientInfo, cx: &Context<'_>) -> Option<PermittedExtras> {
        let retain = self.retain.filter(|_| !cx.commands.is_preparing())?;
        Some(client.rights().permit_retain(retain))
    }

    /// Changes the retained message of the topic, without a delivery.
    fn retain_only(&self, scope: &mut OpenwireScope<'_, '_>) {
        let Some(extras) = self.extras(scope.client, scope.cx) else {
            return;
        };
        let object = self.destination.object();
        let publish = PublishCommand {
            token: None,
            envelope: &self.envelope(object.route(), scope.cx),
            destinations: &[],
            tag_hash: 0,
            producer: None,
            if_deleted: self.destination.if_deleted(),
        };
        let (commands, native) = (&mut scope.cx.commands, &[&*self.record]);
        commands.publish_with_extras(scope.session, self.permit, publish, &[], extras, native);
    }

    #[inline]
    pub fn count_sent(
        &self,
        place: &DestinationName,
        awaits_confirm: bool,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        scope.count(|it| it.publish(self.record.len()));
        let counters = &mut scope.totals().producers;
        counters.publish(self.body.len(), awaits_confirm);
        if place.kind == DestinationKind::Topic {
            scope.jms.topics.count_published(&place.name);
        }
    }

    /// The message was just routed from this destination.
    #[inline]
    pub fn apply_policy_to_sent(
        &self,
        place: &DestinationName,
        is_routed: bool,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        if !scope.jms.policy_steps.publishing || scope.cx.commands.is_preparing() {
            return;
        }
        let message = RoutedJmsMessage {
            place,
            record: &self.record,
            named: &self.destination,
            body_bytes: self.body.len(),
            persistent: self.persistent,
            expires: self.expires,
            sender: &scope.client.user(),
            is_routed,
        };
        let advisories = scope.jms.apply_sent_policy(&message, scope.cx.now);
        consumers.advise(advisories.into_iter().map(Into::into), scope);
    }

    /// A prepared message is committed: it has the effects outside its queues that others have at once.
    pub fn show_sent(&self, consumers: &mut OpenwireConsumers, scope: &mut OpenwireScope<'_, '_>) {
        self.retain_only(scope);
        let is_routed = !scope.shared.routing.destinations.is_empty();
        for place in self.destinations().filter(|_| self.job.is_none()) {
            self.apply_policy_to_sent(place, is_routed, consumers, scope);
        }
    }

    /// The message is stored for `place`, and has so many destinations in the broker.
    #[inline]
    pub fn count_routed(
        &self,
        place: &DestinationName,
        destinations: usize,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        scope.totals().producers.destinations += destinations as u64;
        (scope.jms.system_usage).count(place.kind, self.persistent, self.body.len());
    }
}
