//! The sending side of a bridge: sends what its demand consumers get, and settles it on the peer's Response.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::command_batch::{Credit, DeliveryOutcome};
use broker::event::Delivery;
use broker::id::Millis;
use broker::record::Record;
use declarations::activemq::dead_letter::add_dead_letter_properties;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::names::{TOPICS, dead_letter};
use formats::convert::{self, to_openwire};
use formats::language::StoredLanguage;
use formats::openwire::part_label::address_to_part;
use gateway::bridges::{LinkState, LinkStatus};
use gateway::frontend::Context;
use gateway::guard::SessionCommand;
use jms::{forwarding_topic, redelivery_counter};
use openwire::{
    BaseCommand, BrokerId, ConnectionId, ConnectionInfo, ConsumerId, ConsumerInfo, Destination,
    DestinationKind, JavaString, Message, OpenwireCommand, ProducerId, ProducerInfo, SessionInfo,
    Throwable, decode_canonical,
};

use super::demand::Demands;
use super::handshake::describe;
use super::options::BridgeOptions;
use super::recent_keys::{RecentKeys, key_of};
use super::relayed_subscriptions::RelayedSubscriptions;
use super::{NetworkPeer, quoted};
use crate::consume::consumers::OpenwireConsumers;
use crate::consume::deliver::{address_converted, readdress, settle_delivery};
use crate::limits::PREFETCH_MAX;
use crate::settings::OpenwireSettings;
use crate::wire::scope::OpenwireScope;

/// Deliveries pause while the unconfirmed messages are larger.
const WINDOW_BYTES_MAX: usize = 16 << 20;

/// A bridge counts as blocked while a message is unconfirmed for longer.
const BLOCKED_MS: u64 = 5_000;

/// The session, the producer and the advisory consumer that a bridge opens at its peer have this number.
const OWN_NUMBER: i64 = 1;

pub(crate) struct Forwarder {
    pub(super) options: Arc<BridgeOptions>,
    pub(super) own: BrokerId,
    pub(super) own_name: String,
    pub(super) peer: BrokerId,
    pub(super) peer_name: String,
    /// The owner of its durable subscriptions.
    pub(super) client_id: String,
    pub(super) connection_id: JavaString,
    /// The peer is the source of a migration.
    pub(super) is_migration: bool,
    /// How many topics have demand that lasts until its cutover.
    pub(super) lasting_topics: usize,
    pub(super) demands: Demands,
    pub(super) relayed: RelayedSubscriptions,
    pub(super) unacknowledged_advisories: i32,
    /// The messages that wait for the demand consumers, as of the last sweep.
    pub(super) backlog: u64,
    pub(super) swept: Millis,
    last_command: i32,
    /// By command id.
    window: BTreeMap<i32, Unconfirmed>,
    window_bytes: usize,
    is_paused: bool,
    /// Subscriptions can overlap, but the peer must get a message once.
    topic_messages: RecentKeys,
    has_warned_of_virtual_topic: bool,
}

struct Unconfirmed {
    delivery: Delivery,
    /// Deliveries of the same message for other subscriptions.
    copies: Vec<Delivery>,
    is_temporary: bool,
    /// The size of the record.
    bytes: usize,
    body_bytes: usize,
    sent: Millis,
}

impl Forwarder {
    pub(super) fn new(
        peer: &NetworkPeer,
        ours: &OpenwireSettings,
        cx: &mut Context<'_>,
    ) -> Forwarder {
        Forwarder {
            options: Arc::clone(&peer.options),
            own: BrokerId {
                value: ours.broker_id.as_str().into(),
            },
            own_name: ours.broker_name.clone(),
            peer: peer.id.clone(),
            peer_name: peer.name.clone(),
            client_id: if peer.is_migration_source() {
                peer.options.name.clone()
            } else {
                let (bridge, peer) = (&peer.options.name, &peer.name);
                format!("{bridge}_{peer}_inbound_{}", ours.broker_name)
            },
            is_migration: peer.is_migration_source(),
            lasting_topics: 0,
            connection_id: format!("{}-{:x}:1", ours.broker_id, (cx.entropy)()).into(),
            demands: Demands::default(),
            relayed: RelayedSubscriptions::default(),
            unacknowledged_advisories: 0,
            backlog: 0,
            swept: cx.now,
            last_command: 0,
            window: BTreeMap::new(),
            window_bytes: 0,
            is_paused: false,
            topic_messages: RecentKeys::default(),
            has_warned_of_virtual_topic: false,
        }
    }

    pub(super) fn consumer_id(&self, value: i64) -> ConsumerId {
        ConsumerId {
            connection_id: self.connection_id.clone(),
            session_id: OWN_NUMBER,
            value,
        }
    }

    pub(super) fn advisory_consumer(&self) -> ConsumerId {
        self.consumer_id(OWN_NUMBER)
    }

    fn producer_id(&self) -> ProducerId {
        ProducerId {
            connection_id: self.connection_id.clone(),
            session_id: OWN_NUMBER,
            value: OWN_NUMBER,
        }
    }

    pub(super) fn prefetch(&self) -> u32 {
        self.options
            .prefetch_size
            .max(1)
            .cast_unsigned()
            .min(PREFETCH_MAX)
    }

    pub(super) fn advisory_prefetch(&self) -> i32 {
        match self.options.advisory_prefetch_size {
            size @ 1.. => size.min(PREFETCH_MAX.cast_signed()),
            _ => self.prefetch().cast_signed(),
        }
    }

    fn next_command(&mut self) -> i32 {
        self.last_command = self.last_command.checked_add(1).unwrap_or(1);
        self.last_command
    }

    /// Sends a command without a Response. The duplex side of ActiveMQ answers only messages.
    pub(super) fn notify(
        &mut self,
        mut command: OpenwireCommand<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        command.set_base_command(BaseCommand::one_way(self.next_command()));
        scope.send(&command);
    }

    /// Registers at the peer, asks for its advisories, and begins to consume what needs no demand.
    pub(super) fn start(
        &mut self,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        let options = Arc::clone(&self.options);
        let (user, password) = match &options.remote_login {
            Some((user, password)) => (Some(user), password),
            None => (options.user_name.as_ref(), &options.password),
        };
        let connection = ConnectionInfo {
            connection_id: Some(ConnectionId {
                value: self.connection_id.clone(),
            }),
            client_id: Some(format!("{}_{}_outbound", options.name, self.own_name).into()),
            user_name: user.map(|name| name.as_str().into()),
            password: password.as_ref().map(|it| it.expose().into()),
            ..ConnectionInfo::default()
        };
        self.notify(OpenwireCommand::ConnectionInfo(connection), scope);
        let session = SessionInfo {
            session_id: Some(self.producer_id().session()),
            ..SessionInfo::default()
        };
        self.notify(OpenwireCommand::SessionInfo(session), scope);
        let producer = ProducerInfo {
            producer_id: Some(self.producer_id()),
            ..ProducerInfo::default()
        };
        self.notify(OpenwireCommand::ProducerInfo(producer), scope);
        if !options.static_bridge {
            let consumer = ConsumerInfo {
                consumer_id: Some(self.advisory_consumer()),
                destination: Some(Destination::topic(options.advisory_topics())),
                prefetch_size: self.advisory_prefetch(),
                dispatch_async: true,
                ..ConsumerInfo::default()
            };
            self.notify(OpenwireCommand::ConsumerInfo(consumer), scope);
        }
        self.add_standing_demand(consumers, scope)
    }

    pub fn deliver(
        &mut self,
        delivery: &Delivery,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        let source = self.demands.source(delivery.consumer);
        let source = source.filter(|_| !scope.wire.lifecycle.is_closing());
        let record = scope.cx.delivered(delivery);
        let (Some((demand, place)), Some(record)) = (source, record) else {
            settle_delivery(delivery, DeliveryOutcome::ReleaseUntouched, scope);
            return Ok(());
        };
        if let Some(link) = scope.vhost.networks.link(scope.session)
            && link.skips_refused
            && link.refused == Some(delivery.message)
        {
            (link.refused, link.skips_refused) = (None, false);
            link.status.refused_message = None;
            let cause =
                "java.lang.Throwable: An operator has skipped the message at a network bridge";
            let (fallback, cause) = (Some(dead_letter()), Some(cause.into()));
            self.settle(delivery, DeliveryOutcome::Reject { fallback, cause }, scope);
            return Ok(());
        }
        let is_topic = place.kind.is_topic();
        let destination = match place.kind {
            DestinationKind::Topic => {
                let named = forwarding_topic(&place.destination(), &record, scope.cx);
                named.unwrap_or_else(|| Destination::topic(record.envelope.key))
            }
            _ => place.destination(),
        };
        // A wildcard can match excluded topics.
        let is_excluded = place.is_wildcard() && {
            let name = destination.physical_name.to_str();
            !self
                .options
                .permits(&DestinationName::new(destination.kind, &name))
                || !scope
                    .client
                    .jms_rights()
                    .may_receive(&place.destination(), &name, scope.cx)
        };
        let is_temporary = destination.kind.is_temporary();
        let mut message = self.message(delivery, &record, destination, scope.cx.now)?;
        if let Some(departure) = self.departure(demand, scope) {
            departure.mark(&mut message);
        }
        let routes = &scope.vhost.networks.routes;
        if is_topic && (is_excluded || routes.has_other_way(demand, scope.session, &message)) {
            self.settle(delivery, DeliveryOutcome::Accept, scope);
            return Ok(());
        }
        if !is_topic && !self.is_migration && record.envelope.address == TOPICS {
            let queue = Arc::clone(&place.name);
            self.check_virtual_topic(&queue, record.envelope.key, scope);
        }
        let key = is_topic.then(|| key_of(&message)).flatten();
        if let Some(command) = key.and_then(|key| self.topic_messages.command(key)) {
            match self.window.get_mut(&command) {
                Some(first) => first.copies.push(*delivery),
                None => self.settle(delivery, DeliveryOutcome::Accept, scope),
            }
            return Ok(());
        }
        let (command, body_bytes) = (self.next_command(), super::body_bytes(&message));
        message.base = BaseCommand::request(command);
        scope.wire.liveness.count_output(scope.cx);
        let out = scope.cx.connections.out(scope.session);
        if let Err(error) = scope.wire.codec.encoder.encode_message(message, out) {
            note_refused(delivery, scope);
            self.settle(delivery, DeliveryOutcome::ReleaseUntouched, scope);
            return Err(format!("a message cannot be sent: {error}"));
        }
        key.into_iter()
            .for_each(|key| self.topic_messages.insert(key, command));
        let (bytes, sent) = (record.native.len(), scope.cx.now);
        let unconfirmed = Unconfirmed {
            delivery: *delivery,
            copies: Vec::new(),
            is_temporary,
            bytes,
            body_bytes,
            sent,
        };
        self.window.insert(command, unconfirmed);
        self.window_bytes += bytes;
        if let Some(demand) = self.demands.of_consumer(delivery.consumer) {
            demand.counters.count(delivery);
            demand.unconfirmed += 1;
        }
        scope.count(|it| it.deliveries.count(delivery));
        // Repeated, because the server resumes a session whose output it has sent.
        if self.window_bytes > WINDOW_BYTES_MAX {
            self.is_paused = true;
            scope.push(SessionCommand::Pause);
        }
        Ok(())
    }

    /// The peer routes a message of a virtual topic to its own queues, too.
    fn check_virtual_topic(&mut self, queue: &str, topic: &str, scope: &mut OpenwireScope<'_, '_>) {
        if !self.has_warned_of_virtual_topic
            && scope.cx.topology.subscribes_by_name(queue)
            && let place = DestinationName::new(DestinationKind::Topic, topic)
            && self.demands.topics.covers(&place)
            && self.options.permits(&place)
        {
            self.has_warned_of_virtual_topic = true;
            let (peer, topic, queue) = (&self.peer_name, quoted(topic), quoted(queue));
            scope.jms.log(format!(
                "broker {peer} gets both the virtual topic {topic} and its queue {queue}, so their \
                 consumers can get a message twice: exclude one of them in the network connector"
            ));
        }
    }

    fn message<'r>(
        &self,
        delivery: &Delivery,
        record: &Record<'r>,
        destination: Destination,
        now: Millis,
    ) -> Result<Message<'r>, String> {
        let mut message = if StoredLanguage::of(record) == StoredLanguage::Openwire {
            let mut message = decode_canonical(record.native)
                .map_err(|error| format!("a stored message cannot be read: {error}"))?;
            address_to_part(&mut message, &record.envelope);
            readdress(&mut message, &destination);
            message
        } else {
            let portable = convert::portable(record);
            let mut message = to_openwire::message(&portable, &record.envelope, delivery.name());
            // The numbers of records are unique only in one broker.
            let id = message.message_id.as_mut();
            if let Some(producer) = id.and_then(|id| id.producer_id.as_mut()) {
                producer.connection_id =
                    format!("{}-{}", to_openwire::FOREIGN_PRODUCER, self.own).into();
            }
            address_converted(&mut message, &record.envelope, &destination);
            message
        };
        add_dead_letter_properties(&mut message, &record.envelope);
        message.producer_id = Some(self.producer_id());
        // However often a message is replayed, its path names each broker once.
        let path = message.broker_path.get_or_insert_default();
        path.retain(|id| *id != self.own);
        path.push(self.own.clone());
        let transaction = message.transaction_id.take();
        message.original_transaction_id = message.original_transaction_id.take().or(transaction);
        message.redelivery_counter =
            i32::try_from(redelivery_counter(delivery, &record.envelope)).unwrap_or(i32::MAX);
        message.broker_in_time = record.envelope.received.0.cast_signed();
        message.broker_out_time = now.0.cast_signed();
        Ok(message)
    }

    fn settle(
        &self,
        delivery: &Delivery,
        outcome: DeliveryOutcome,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        settle_delivery(delivery, outcome, scope);
        let (consumer, credit) = (delivery.consumer, Credit::Add(1));
        if self.demands.source(consumer).is_some() {
            scope.push(SessionCommand::Credit { consumer, credit });
        }
    }

    fn finish(
        &mut self,
        sent: &Unconfirmed,
        outcome: &DeliveryOutcome,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        for delivery in [&sent.delivery].into_iter().chain(&sent.copies) {
            self.settle(delivery, outcome.clone(), scope);
        }
        if let Some(demand) = self.demands.of_consumer(sent.delivery.consumer) {
            demand.counters.acknowledged += 1;
            demand.unconfirmed = demand.unconfirmed.saturating_sub(1);
        }
        self.window_bytes -= sent.bytes;
        if self.window_bytes <= WINDOW_BYTES_MAX / 2 && std::mem::take(&mut self.is_paused) {
            scope.push(SessionCommand::Resume);
        }
    }

    pub(super) fn confirmed(&mut self, command: i32, scope: &mut OpenwireScope<'_, '_>) {
        let Some(sent) = self.window.remove(&command) else {
            return;
        };
        self.finish(&sent, &DeliveryOutcome::Accept, scope);
        scope.totals().clients.deliveries.acknowledged += 1;
        if scope.cx.topology.queue_by_id(sent.delivery.queue).is_some() {
            let forwarded = Arc::make_mut(&mut scope.vhost.networks.forwarded);
            *forwarded.entry(sent.delivery.queue).or_default() += 1;
        }
        let (networks, message) = (&mut scope.vhost.networks, sent.delivery.message);
        networks.count_forwarded(scope.session, sent.body_bytes);
        if let Some(link) = networks.link(scope.session)
            && link.refused.take_if(|it| *it == message).is_some()
        {
            link.status.refused_message = None;
        }
    }

    /// A message for a deleted temporary destination is discarded. Any other refusal ends the bridge.
    pub(super) fn refused(
        &mut self,
        command: i32,
        exception: Option<&Throwable>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        let why = describe(exception);
        let is_missing = why.contains("DestinationDoesNotExistException")
            || why.contains("InvalidDestinationException");
        match self.window.remove(&command) {
            Some(sent) if sent.is_temporary && is_missing => {
                self.finish(&sent, &DeliveryOutcome::Discard, scope);
                if let Some(link) = scope.vhost.networks.link(sent.delivery.session) {
                    link.status.counters.unroutable += 1;
                }
                return Ok(());
            }
            Some(sent) => {
                note_refused(&sent.delivery, scope);
                self.window.insert(command, sent);
            }
            None => {}
        }
        Err(format!("the peer refuses a message: {why}"))
    }

    /// The bridge ends. The peer may have its unconfirmed messages, so they are marked as redelivered, but only
    /// once: a failing bridge must not use up their delivery limit.
    pub fn release_window(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        for sent in std::mem::take(&mut self.window).into_values() {
            for delivery in [sent.delivery].into_iter().chain(sent.copies) {
                let outcome = match delivery.redelivered {
                    true => DeliveryOutcome::ReleaseUntouched,
                    false => DeliveryOutcome::Release,
                };
                self.settle(&delivery, outcome, scope);
            }
        }
    }

    pub(super) fn report(&self, status: &mut LinkStatus) {
        status.unconfirmed = self.window.len() as u64;
        status.oldest_unconfirmed = self.window.values().next().map(|it| it.sent);
        status.backlog = Some(self.backlog);
        if let Some(sent) = status
            .oldest_unconfirmed
            .filter(|at| self.swept.since(*at) > BLOCKED_MS)
        {
            (status.state, status.since) = (LinkState::Blocked, sent);
            status.reason = Some("the peer does not confirm messages".into());
        }
    }
}

/// The operator can skip this message.
fn note_refused(delivery: &Delivery, scope: &mut OpenwireScope<'_, '_>) {
    let message = delivery.message;
    let queue = scope.cx.topology.queue_by_id(delivery.queue);
    let queue = quoted(queue.map_or("", |queue| &queue.spec.name));
    if let Some(link) = scope.vhost.networks.link(delivery.session) {
        link.skips_refused &= link.refused.replace(message) == Some(message);
        link.status.refused_message =
            Some(format!("message {} of queue {queue}", message.as_u64()));
    }
}
