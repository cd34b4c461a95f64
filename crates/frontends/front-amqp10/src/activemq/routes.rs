//! Where a permitted message goes. It is routed and stored at once, or when its transaction is committed.

use broker::command_batch::{Destination, IfDeleted, MessageCopies};
use broker::id::Millis;
use broker::record::{CopyKeys, Envelope, Record};
use broker::topology::OtherTargets;
use declarations::activemq::destination::DestinationName;
use formats::amqp10::received::ReceivedAmqp10;
use formats::partition::Order;
use gateway::guard::SendPermit;
use jms::{ClientNotice, CompositeRoutes, RoutedPart, ScheduledJob, set_first_time};
use openwire::DestinationKind;

use crate::error::Amqp10Error;
use crate::incoming::publish::{RoutedTransfer, has_route};
use crate::incoming::{TransferReceipt, TransferVerdict};
use crate::scope::Amqp10Scope;

pub(super) struct JmsRoute {
    pub place: DestinationName,
    pub permit: SendPermit,
    pub job: Option<Box<ScheduledJob>>,
    /// The time to live counts from the send, also in a transaction.
    pub sent: Millis,
}

/// For a message in RabbitMQ's dialect.
pub(super) struct ExchangeRoute {
    pub exchange: Box<str>,
    pub key: Box<str>,
    pub permit: SendPermit,
}

impl ExchangeRoute {
    /// Nothing is stored if the exchange was deleted.
    pub fn publish(
        &self,
        message: &ReceivedAmqp10<'_>,
        receipt: TransferReceipt,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        if let Some(address) = scope.cx.names.address(&self.exchange) {
            let mut envelope = message.envelope(&self.exchange, &self.key, scope.cx.now);
            envelope.namespace = scope.client.namespace;
            RoutedTransfer::route(address, message, &envelope, self.permit, scope)?
                .store(receipt, scope);
        }
        Ok(())
    }
}

impl JmsRoute {
    /// A message without a subscriber is accepted.
    pub fn publish(
        &self,
        (message, payload): (&ReceivedAmqp10<'_>, &[u8]),
        receipt: TransferReceipt,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<TransferVerdict, Amqp10Error> {
        if !scope.client.jms.has_no_local || !self.place.kind.is_topic() {
            return self.store(message, receipt, scope);
        }
        let (connection, mut buffer) = (scope.connection_id(), Vec::new());
        let mut named = ReceivedAmqp10::parse(payload)?;
        named.name_sender(&connection, &mut buffer);
        self.store(&named, receipt, scope)
    }

    /// Sends a message to all parts of its destination, in the open transaction of the command batch. The parts
    /// share a record, unless each has a job. After an error, the transaction must be refused.
    pub fn publish_all(
        routes: &[JmsRoute],
        (message, payload): (&ReceivedAmqp10<'_>, &[u8]),
        receipt: TransferReceipt,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        if routes.len() == 1 || routes[0].job.is_some() {
            count_copies(MessageCopies::bytes(routes.len() - 1, payload.len()), scope)?;
            let publish = |it: &JmsRoute| it.publish((message, payload), receipt, scope).map(drop);
            return routes.iter().try_for_each(publish);
        }
        if !scope.client.jms.has_no_local || !routes.iter().any(|it| it.place.kind.is_topic()) {
            return JmsRoute::store_shared(routes, message, receipt, scope);
        }
        let (connection, mut buffer) = (scope.connection_id(), Vec::new());
        let mut named = ReceivedAmqp10::parse(payload)?;
        named.name_sender(&connection, &mut buffer);
        JmsRoute::store_shared(routes, &named, receipt, scope)
    }

    pub fn is_persistent(message: &ReceivedAmqp10<'_>, scope: &Amqp10Scope<'_, '_>) -> bool {
        let is_forced = scope.shared.jms.settings.plugins.forces_persistence;
        is_forced || message.envelope("", "", scope.cx.now).persistent
    }

    fn store(
        &self,
        message: &ReceivedAmqp10<'_>,
        receipt: TransferReceipt,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<TransferVerdict, Amqp10Error> {
        let object = self.place.object();
        let (address, key) = object.route();
        let Some(source) = scope.cx.names.address(address) else {
            // A temporary topic was deleted before the commit.
            return Ok(TransferVerdict::Accepted);
        };
        let mut envelope = self.envelope(message, (address, key), scope);
        envelope.schedule = self.job.as_ref().map(|job| &*job.schedule);
        let routed = match set_first_time(&mut envelope) {
            None => RoutedTransfer {
                if_deleted: self.place.if_deleted(),
                ..RoutedTransfer::route(source, message, &envelope, self.permit, scope)?
            },
            Some(due) => {
                scope.shared.routing.destinations.clear();
                scope
                    .shared
                    .routing
                    .destinations
                    .push(Destination::Timer(due));
                RoutedTransfer {
                    message,
                    envelope: &envelope,
                    permit: self.permit,
                    tag_hash: 0,
                    others: OtherTargets::default(),
                    has_route: true,
                    if_deleted: IfDeleted::Notify,
                }
            }
        };
        let verdict = routed.store(receipt, scope);
        self.count(&routed, scope);
        Ok(if routed.has_route {
            verdict
        } else {
            TransferVerdict::Accepted
        })
    }

    fn store_shared(
        routes: &[JmsRoute],
        message: &ReceivedAmqp10<'_>,
        receipt: TransferReceipt,
        scope: &mut Amqp10Scope<'_, '_>,
    ) -> Result<(), Amqp10Error> {
        let (native, sent) = (
            message.native(),
            routes[0].envelope(message, ("", ""), scope),
        );
        let envelope_to = |(address, key)| Envelope {
            address,
            key,
            ..sent.clone()
        };
        let objects = Vec::from_iter(routes.iter().map(|it| it.place.object()));
        let order = message.group_id().map_or(Order::Free, Order::Key);
        let routing = &mut scope.shared.routing;
        let parts = routes.iter().zip(&objects).map(|(route, object)| {
            let envelope = envelope_to(object.route());
            let (view, routing) = (
                message.view(&envelope),
                (&mut routing.cache, &mut routing.chooser),
            );
            RoutedPart::of(
                (&route.place, route.permit),
                (&view, order),
                routing,
                scope.cx,
            )
        });
        let composite = CompositeRoutes::of(parts, native[0].len() + native[1].len())
            .ok_or_else(Amqp10Error::too_many_copies)?;
        count_copies(composite.copied_bytes, scope)?;
        for record in composite.records() {
            let (address, key) = record.first.object.route();
            let envelope = Envelope {
                address,
                key,
                ..sent.clone()
            };
            record.publish((envelope, &native), None, scope.client.session, scope.cx);
        }
        for ((route, object), part) in routes.iter().zip(&objects).zip(&composite.parts) {
            let others = part.others.clone();
            let routed = RoutedTransfer {
                message,
                envelope: &envelope_to(object.route()),
                permit: part.permit,
                tag_hash: 0,
                has_route: has_route(&part.destinations, &others),
                others,
                if_deleted: IfDeleted::Notify,
            };
            scope
                .shared
                .routing
                .destinations
                .clone_from(&part.destinations);
            routed.observe(receipt, scope);
            if part.has_address {
                route.count(&routed, scope);
            }
        }
        Ok(())
    }

    fn envelope<'e>(
        &self,
        message: &ReceivedAmqp10<'e>,
        (address, key): (&'e str, &'e str),
        scope: &Amqp10Scope<'_, '_>,
    ) -> Envelope<'e> {
        let plugins = &scope.shared.jms.settings.plugins;
        let sent = message.envelope(address, key, self.sent);
        let mut expires = sent
            .expires
            .into_iter()
            .chain(message.absolute_expiry())
            .min();
        if let Some(plugin) = &plugins.time_stamping {
            let (now, at) = (
                self.sent.0.cast_signed(),
                expires.map_or(0, |at| at.0.cast_signed()),
            );
            let (_, stamped) = plugin.stamp((now, at), now);
            expires = (stamped > 0).then_some(Millis(stamped.cast_unsigned()));
        }
        Envelope {
            persistent: sent.persistent || plugins.forces_persistence,
            received: scope.cx.now,
            expires,
            namespace: scope.client.namespace,
            message_group: message.message_group(),
            // The permit is for this destination alone.
            copy_keys: CopyKeys::default(),
            ..sent
        }
    }

    /// Gives the message the effects that it has outside its queues.
    fn count(&self, routed: &RoutedTransfer<'_>, scope: &mut Amqp10Scope<'_, '_>) {
        let (place, envelope) = (&self.place, routed.envelope);
        let mut jms = scope.shared.jms.state(scope.cx.names);
        if place.kind == DestinationKind::Topic {
            jms.topics.count_published(&place.name);
        }
        if self.job.is_some() {
            return;
        }
        if routed.has_route {
            jms.system_usage
                .count(place.kind, envelope.persistent, envelope.body.len());
        }
        if jms.policy_steps.publishing {
            let record = Record {
                envelope: envelope.clone(),
                native: &routed.message.native().concat(),
            };
            let user = scope.client.user_id();
            let advisories = jms.apply_sent_policy_to_record(
                (place, &record),
                &user,
                routed.has_route,
                scope.cx,
            );
            drop(jms);
            advisories
                .into_iter()
                .for_each(|it| scope.notify_host(ClientNotice::Advised(it)));
        }
    }
}

fn count_copies(bytes: usize, scope: &mut Amqp10Scope<'_, '_>) -> Result<(), Amqp10Error> {
    match scope.cx.commands.count_copies(scope.client.session, bytes) {
        true => Ok(()),
        false => Err(Amqp10Error::too_many_copies()),
    }
}
