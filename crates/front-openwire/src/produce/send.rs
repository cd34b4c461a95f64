//! Handles messages from producers: resolves their destinations and encodes them for the log.

use std::ops::Range;
use std::sync::Arc;

use broker::command_batch::{ProducerSequence as Numbered, PublishCommand};
use broker::id::{Millis, Token};
use broker::message_group::MessageGroup;
use broker::record::Envelope;
use broker::topology::{TopologyChange, TopologyScope};
use declarations::activemq::destination::{DestinationName, is_plain, split_composite};
use declarations::activemq::error::OpenwireError;
use declarations::activemq::exchange_name::no_exchange;
use declarations::forbidden::Forbidden;
use formats::language::StoredLanguage;
use formats::openwire::message_group::message_group;
use formats::openwire::view::OpenwireView;
use formats::partition::{self, Order};
use gateway::frontend::Context;
use gateway::guard::SendPermit;
use jms::SentMessage;
use openwire::{
    DestinationKind, ExceptionClass, Message, OpenwireCommand, ProducerAck, encode_canonical,
};

use crate::connection::input::CommandProgress;
use crate::connection::{OpenwireConnection, OpenwireScope};
use crate::destination::retained_messages::RetainAction;
use crate::destination::virtual_destinations::missing_target;
use crate::scheduler::{ScheduledJob, is_management};
use crate::wire::token::OpenwireToken;

/// An encoded message.
pub(crate) struct PreparedMessage {
    pub destination: DestinationName,
    pub permit: SendPermit,
    /// The other parts of a [composite](super::composite), if they share the record.
    pub further_parts: Vec<(DestinationName, SendPermit)>,
    /// The encoded record.
    pub record: Vec<u8>,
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
    pub retain: RetainAction,
    pub job: Option<Box<ScheduledJob>>,
}

impl PreparedMessage {
    pub fn destinations(&self) -> impl Iterator<Item = &DestinationName> {
        self.parts().map(|(place, _)| place)
    }

    pub fn parts(&self) -> impl Iterator<Item = (&DestinationName, SendPermit)> {
        let further = self
            .further_parts
            .iter()
            .map(|(place, permit)| (place, *permit));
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
}

impl OpenwireConnection {
    /// Creates a queue on first use. The current command is retried when it exists.
    pub fn create_queue(
        &mut self,
        name: &str,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), Forbidden> {
        let spec = scope.jms.settings.policies.implicit_queue(name);
        self.change_topology(TopologyChange::DeclareQueue(spec), scope)
    }

    /// Requests a topology change; the current command is retried when it is applied.
    pub fn change_topology(
        &mut self,
        mut change: TopologyChange,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), Forbidden> {
        if let TopologyChange::DeclareQueue(spec) = &mut change {
            spec.declared_by = self.client.user_name().cloned();
        }
        let command = scope.cx.change(change);
        self.ask_and_wait((OpenwireToken::Retry, 0), command, scope)
    }

    pub fn send_message(
        &mut self,
        message: &mut Message<'_>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        if self.network.is_some() && self.drop_repeat(message, scope) {
            return Ok(CommandProgress::Done);
        }
        self.correct_claims(message, scope.cx);
        let plugins = &scope.jms.settings.plugins;
        if (plugins.statistics || plugins.time_stamping.is_some())
            && let Some(progress) = self.apply_plugins(message, scope)?
        {
            return Ok(progress);
        }
        let Some(destination) = message.destination.clone() else {
            return Err(OpenwireError::new(
                ExceptionClass::InvalidDestination,
                "No destination specified.",
            ));
        };
        let known = self.recent.find(&destination).cloned();
        let is_known = known.is_some();
        let plain = known.or_else(|| {
            let name = destination.physical_name.as_str();
            let name = name.filter(|name| is_plain(name))?;
            Some(DestinationName::new(destination.kind, name))
        });
        match plain {
            Some(place) if is_management(&place) && scope.jms.settings.scheduler.is_on => {
                return self.manage_jobs(message, scope);
            }
            Some(place) => {
                let permit = self.check_send(&place, scope.cx)?;
                if self.prepare(std::slice::from_ref(&place), scope)? == CommandProgress::Retry {
                    return Ok(CommandProgress::Retry);
                }
                if !is_known {
                    self.recent.replace(destination, place.clone());
                }
                let outgoing = self.prepare_message(message, (place, permit), 0, scope)?;
                self.store_or_enlist(message, outgoing, scope)?;
            }
            None => {
                let (targets, _) = split_composite(&destination)?;
                let permits = targets.iter().map(|place| self.check_send(place, scope.cx));
                let permits = permits.collect::<Result<Vec<_>, _>>()?;
                if self.prepare(&targets, scope)? == CommandProgress::Retry {
                    return Ok(CommandProgress::Retry);
                }
                self.send_composite(message, targets.into_iter().zip(permits).collect(), scope)?;
            }
        }
        self.acknowledge_window(message, scope);
        if self.network.is_some() {
            self.count_unconfirmed(message, scope);
        }
        Ok(CommandProgress::Done)
    }

    /// Creates missing queues. Returns `Retry` if the message must wait.
    fn prepare(
        &mut self,
        targets: &[DestinationName],
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<CommandProgress, OpenwireError> {
        for place in targets {
            self.authorize_first_use(place, scope)?;
            self.register_topic(place, scope);
        }
        for place in targets {
            let missing = place.missing_queue(scope.cx.names);
            if let Some(name) = missing.or_else(|| missing_target(place, scope.cx)) {
                self.create_queue(&name, scope)?;
                return Ok(CommandProgress::Retry);
            }
        }
        Ok(CommandProgress::Done)
    }

    /// Encodes a message for one destination. Copy 0 is the message itself.
    pub fn prepare_message(
        &self,
        message: &mut Message<'_>,
        (place, permit): (DestinationName, SendPermit),
        copy: usize,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<PreparedMessage, OpenwireError> {
        let mut record = std::mem::take(&mut scope.shared.record_buffer);
        record.clear();
        // Selectors may refer to this field.
        message.broker_in_time = scope.cx.now.0.cast_signed();
        let sender = self.client.user_name();
        let job = ScheduledJob::of(message, &place, copy, self.client.rights(), scope)?;
        let retained = &scope.shared.retained;
        let retain = match job {
            Some(_) => RetainAction::Nothing,
            None => retained.retain_action(message, &place, sender)?,
        };
        let body = encode_canonical(message, &mut record).map_err(|error| {
            OpenwireError::jms(format!("The message cannot be stored: {error}"))
        })?;
        let resendable = message.persistent && self.client.info().fault_tolerant;
        let producer = resendable.then(|| numbered(self, message, copy)).flatten();
        Ok(PreparedMessage {
            destination: place,
            permit,
            further_parts: Vec::new(),
            record,
            body,
            persistent: message.persistent,
            priority: message.priority.clamp(0, 9) as u8,
            expires: u64::try_from(message.expiration)
                .ok()
                .filter(|at| *at > 0)
                .map(|at| Millis(at).plus(scope.cx.ahead_ms)),
            producer,
            group: message.group_id.as_ref().map(|group| group.to_str().into()),
            message_group: message_group(message),
            retain,
            job,
        })
    }

    /// Stores a message, or adds it to its transaction.
    fn store_or_enlist(
        &mut self,
        message: &Message<'_>,
        outgoing: PreparedMessage,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), OpenwireError> {
        if let Some(id) = &message.transaction_id {
            self.enlist(id, [outgoing], scope)?;
            self.respond(message.base, scope);
            return Ok(());
        }
        let token = message
            .base
            .response_required
            .then(|| OpenwireToken::response(message.base));
        if let (Some(token), Some(key)) = (token, self.key_to_log(message)) {
            scope.cx.commands.begin(self.session);
            if self.publish(&outgoing, None, scope) {
                scope.cx.commands.push(self.session, key);
            }
            scope.cx.commands.commit(self.session, token);
        } else if !self.publish(&outgoing, token, scope) {
            self.respond(message.base, scope);
        }
        scope.shared.record_buffer = outgoing.record;
        Ok(())
    }

    /// Routes a message and stores it; returns false if it has no route.
    pub fn publish(
        &mut self,
        outgoing: &PreparedMessage,
        token: Option<Token>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        if !outgoing.further_parts.is_empty() {
            return self.publish_composite(outgoing, scope);
        }
        let place = &outgoing.destination;
        self.count_sent(outgoing, place, token.is_some(), scope);
        if !scope.cx.commands.is_preparing() {
            scope.shared.retained.apply(&place.name, &outgoing.retain);
        }
        let object = place.object();
        let (address, key) = object.route();
        let Some(routed) = scope.cx.names.address(address) else {
            // A temporary topic was deleted before the commit.
            self.count_dropped(scope);
            return false;
        };
        if let Some(job) = &outgoing.job {
            self.publish_job((outgoing, job), (address, key), token, scope);
            return true;
        }
        let view = OpenwireView::new(&outgoing.record);
        let route = scope
            .shared
            .routing
            .cache
            .route(scope.cx.topology, routed, key, &view);
        scope.shared.routing.destinations.clear();
        let order = outgoing.group.as_deref().map_or(Order::Free, Order::Key);
        scope.shared.routing.chooser.add_destinations(
            route,
            scope.cx.topology,
            None,
            order,
            &mut scope.shared.routing.destinations,
        );
        let destinations = scope.shared.routing.destinations.len();
        if destinations == 0 && route.others.holds().is_empty() {
            self.count_dropped(scope);
            self.apply_policy_to_sent(outgoing, place, false, scope);
            return false;
        }
        let envelope = outgoing.envelope((address, key), scope.cx);
        let tag_hash = match route.partitioned.is_empty() {
            true => 0,
            false => partition::tag_hash(key),
        };
        let producer = outgoing.producer.as_ref();
        let publish = PublishCommand {
            token,
            envelope: &envelope,
            destinations: &scope.shared.routing.destinations,
            tag_hash,
            producer: producer.map(|(name, sequence)| Numbered {
                name,
                sequence: *sequence,
            }),
            if_deleted: place.if_deleted(),
        };
        scope.cx.commands.publish_and_hold(
            self.session,
            outgoing.permit,
            publish,
            route.others.holds(),
            &[&outgoing.record],
        );
        scope.count_routed(outgoing, place, destinations);
        self.apply_policy_to_sent(outgoing, place, destinations > 0, scope);
        true
    }

    #[inline]
    pub fn count_sent(
        &mut self,
        sent: &PreparedMessage,
        place: &DestinationName,
        awaits_confirm: bool,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        self.counters.publish(sent.record.len());
        scope.shared.counters.publish(sent.record.len());
        let counters = &mut scope.shared.producer_counters;
        counters.publish(sent.body.len(), awaits_confirm);
        if place.kind == DestinationKind::Topic {
            scope.jms.topics.count_published(&place.name);
        }
    }

    pub fn count_dropped(&mut self, scope: &mut OpenwireScope<'_, '_>) {
        self.counters.dropped += 1;
        scope.shared.counters.dropped += 1;
    }

    /// The message was just routed from this destination.
    #[inline]
    pub fn apply_policy_to_sent(
        &mut self,
        sent: &PreparedMessage,
        place: &DestinationName,
        is_routed: bool,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        if !scope.jms.policy_steps.publishing || scope.cx.commands.is_preparing() {
            return;
        }
        let sent = SentMessage {
            place,
            record: &sent.record,
            named: &sent.destination,
            body_bytes: sent.body.len(),
            persistent: sent.persistent,
            expires: sent.expires,
            sender: &self.client.user(),
            is_routed,
        };
        let advisories = scope.jms.apply_sent_policy(&sent, scope.cx.now);
        self.advise(advisories.into_iter().map(Into::into), scope);
    }

    /// A prepared message is committed: it has the effects outside its queues that others have at once.
    pub fn show_sent(&mut self, sent: &PreparedMessage, scope: &mut OpenwireScope<'_, '_>) {
        let retained = &mut scope.shared.retained;
        retained.apply(&sent.destination.name, &sent.retain);
        let is_routed = !scope.shared.routing.destinations.is_empty();
        for place in sent.destinations().filter(|_| sent.job.is_none()) {
            self.apply_policy_to_sent(sent, place, is_routed, scope);
        }
    }

    /// # Errors
    /// The client has no write permission, or the temporary destination no longer exists.
    pub fn check_send(
        &self,
        place: &DestinationName,
        cx: &Context<'_>,
    ) -> Result<SendPermit, OpenwireError> {
        let permit = self.client.permit_send(place, cx)?;
        let exists = match place.kind {
            DestinationKind::Queue | DestinationKind::Topic => true,
            DestinationKind::TempQueue => cx.names.queue(&place.name).is_some(),
            DestinationKind::TempTopic => match place.exchange() {
                Some((exchange, _)) => return check_exchange(&exchange, cx).map(|()| permit),
                None => cx.names.address(&place.name).is_some(),
            },
        };
        if exists {
            return Ok(permit);
        }
        let class = ExceptionClass::DestinationDoesNotExist;
        Err(OpenwireError::new(class, place.qualified()))
    }

    /// Sends a ProducerAck, which restores the producer's window. The window counts only messages
    /// without a response.
    pub fn acknowledge_window(&mut self, message: &Message<'_>, scope: &mut OpenwireScope<'_, '_>) {
        if message.base.response_required {
            return;
        }
        let Some(id) = &message.producer_id else {
            return;
        };
        let windowed = self
            .sessions
            .producer(id)
            .is_some_and(|producer| producer.info.window_size > 0);
        if windowed {
            let size = i32::try_from(message.window_bytes()).unwrap_or(i32::MAX);
            let ack = ProducerAck {
                producer_id: Some(id.clone()),
                size,
                ..ProducerAck::default()
            };
            self.send(&OpenwireCommand::ProducerAck(ack), scope);
        }
    }
}

impl OpenwireScope<'_, '_> {
    /// A message for `place` is stored, and has so many destinations in the broker.
    #[inline]
    pub fn count_routed(
        &mut self,
        sent: &PreparedMessage,
        place: &DestinationName,
        destinations: usize,
    ) {
        self.shared.producer_counters.destinations += destinations as u64;
        (self.jms.system_usage).count(place.kind, sent.persistent, sent.body.len());
    }
}

/// The producer name and number by which a resent message is detected. Copies have the same number,
/// but their own producer name.
fn numbered(
    conn: &OpenwireConnection,
    message: &Message<'_>,
    copy: usize,
) -> Option<(Arc<str>, u64)> {
    let id = message.message_id.as_ref()?;
    let producer = id.producer_id.as_ref()?;
    let sequence = u64::try_from(id.producer_sequence_id).ok()?;
    let known = conn.sessions.producer(producer);
    let unknown = || Numbered::name_of(conn.client.user_name().map_or("", |user| user), producer);
    let name = known.map_or_else(|| unknown().into(), |known| known.name.clone());
    Some((producer_of_part(name, copy), sequence))
}

/// The name is stored in the log, so its form must not change.
pub(crate) fn producer_of_part(name: Arc<str>, part: usize) -> Arc<str> {
    match part {
        0 => name,
        part => format!("{name}#{part}").into(),
    }
}

/// # Errors
/// Clients cannot send to this exchange.
pub(crate) fn check_exchange(name: &str, cx: &Context<'_>) -> Result<(), OpenwireError> {
    let spec = &cx
        .names
        .address(name)
        .ok_or_else(|| no_exchange(name))?
        .spec;
    let is_system = spec
        .partitions
        .as_ref()
        .is_some_and(|partitions| partitions.system);
    match spec.internal || is_system {
        true => Err(OpenwireError::jms(format!(
            "The exchange '{name}' is internal"
        ))),
        false => Ok(()),
    }
}
