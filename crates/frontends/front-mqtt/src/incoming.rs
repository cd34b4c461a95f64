//! The messages of a client, and their acknowledgements.
//!
//! A durable session stores the identifier of a message with QoS 2 as the bookmark `i<id>`, in the log entry of the
//! message. PUBREL removes it.

use std::collections::{BTreeSet, VecDeque};
use std::rc::Rc;
use std::sync::Arc;

use broker::command_batch::{Command, PublishExtras, RetainChange};
use broker::limits_met::Limit;
use broker::queue_bookmarks::{BookmarkReply, QueueBookmarkChange};
use broker::refusal::Refusal;
use gateway::client_memory::ENTRY_BYTES;
use mqtt::{
    MqttAck, MqttPacket, MqttProperties, MqttProperty, MqttPublish, MqttReason, MqttVersion, Qos,
    has_disallowed,
};

use crate::connection::MqttConnection;
use crate::fault::MqttFault;
use crate::forbidden_topics::check_not_reserved;
use crate::limits::{ANSWERS_MAX, KEPT_ITEMS_MAX, QOS_2_ANSWERS_MAX, TOPIC_BYTES_MAX};
use crate::outgoing::{MARKS_PER_COMMAND_MAX, bookmark_name, bookmarked_id};
use crate::router::{PermittedPublish, RoutingOutcome};
use crate::shared::MqttScope;
use crate::token::MqttToken;

const UNRELEASED: &str = "i";
/// An identifier in its set.
const IDENTIFIER_BYTES: usize = 8;

#[derive(Default)]
pub(crate) struct MqttIncoming {
    /// In the order of their packets.
    answers: VecDeque<MqttAnswer>,
    /// The number of the first of them.
    first: u64,
    /// Messages with QoS 2 that have no PUBREL yet.
    unreleased: BTreeSet<u16>,
    /// The PUBRELs of this batch whose bookmarks are not removed yet.
    released: Vec<u16>,
    /// The topic of each alias, from 1 on.
    aliases: Vec<Option<Rc<str>>>,
}

struct MqttAnswer {
    kind: MqttAnswerKind,
    id: u16,
    is_ready: bool,
    /// A full queue has refused the message. Others may have it.
    has_full_queue: bool,
    reason: MqttReason,
    refusal: Option<Box<MqttFault>>,
}

/// PUBACK, PUBREC or PUBCOMP.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MqttAnswerKind {
    Ack,
    Rec,
    Comp,
}

impl MqttAnswer {
    #[inline]
    fn follow(&mut self, outcome: &RoutingOutcome) {
        self.is_ready = !outcome.is_submitted;
        if !outcome.has_route {
            self.reason = MqttReason::NO_MATCHING_SUBSCRIBERS;
        }
    }
}

impl MqttIncoming {
    /// Whether the next packets must wait for answers of the broker.
    #[inline]
    pub fn is_full(&self) -> bool {
        self.answers.len() >= QOS_2_ANSWERS_MAX
            && (self.answers.len() >= ANSWERS_MAX || self.unreleased.len() > QOS_2_ANSWERS_MAX)
    }

    pub fn unreleased(&self) -> usize {
        self.unreleased.len()
    }

    /// Takes a bookmark of the session's queue.
    pub fn restore(&mut self, name: &str) {
        self.unreleased.extend(bookmarked_id(UNRELEASED, name));
    }

    fn next_number(&self) -> u64 {
        self.first + self.answers.len() as u64
    }

    fn answer(&mut self, number: u64) -> Option<&mut MqttAnswer> {
        let index = usize::try_from(number.checked_sub(self.first)?).ok()?;
        self.answers.get_mut(index)
    }

    fn push(&mut self, kind: MqttAnswerKind, id: u16, reason: MqttReason) -> &mut MqttAnswer {
        self.answers.push_back(MqttAnswer {
            kind,
            id,
            is_ready: true,
            has_full_queue: false,
            reason,
            refusal: None,
        });
        self.answers.back_mut().expect("it was added")
    }

    /// The topic of a packet, or of its alias.
    pub fn topic_of<'p>(&'p self, publish: &MqttPublish<'p>) -> Option<&'p str> {
        match publish.properties.topic_alias() {
            Some(alias) if publish.topic.is_empty() => {
                let index = usize::from(alias.checked_sub(1)?);
                self.aliases.get(index)?.as_deref()
            }
            Some(_) | None => Some(publish.topic),
        }
    }

    /// Sets or reads an alias. Returns its topic if the packet has none.
    fn resolve(
        &mut self,
        alias: u16,
        topic: &str,
        aliases_max: u16,
    ) -> Result<Option<Rc<str>>, MqttFault> {
        if !(1..=aliases_max).contains(&alias) {
            let text = format!("a topic alias must not be above {aliases_max}");
            return Err(MqttFault::new(MqttReason::TOPIC_ALIAS_INVALID, text));
        }
        let index = usize::from(alias - 1);
        if topic.is_empty() {
            let known = self.aliases.get(index).cloned().flatten();
            return known
                .map(Some)
                .ok_or(MqttFault::protocol("the topic alias has no topic"));
        }
        check_length(topic)?;
        self.aliases.resize(self.aliases.len().max(index + 1), None);
        if self.aliases[index].as_deref() != Some(topic) {
            self.aliases[index] = Some(topic.into());
        }
        Ok(None)
    }

    /// An estimate for the account of memory.
    pub fn state_bytes(&self) -> usize {
        let topics = self
            .aliases
            .iter()
            .flatten()
            .map(|it| it.len() + ENTRY_BYTES);
        size_of_val(&*self.aliases)
            + topics.sum::<usize>()
            + self.unreleased.len() * IDENTIFIER_BYTES
    }

    /// The memory of the answers that wait for the broker.
    pub fn answer_bytes(&self) -> usize {
        self.answers.capacity() * size_of::<MqttAnswer>()
    }
}

impl MqttConnection {
    /// `store` gets the message with its topic, and the number of its answer.
    #[inline]
    pub fn take_publish(
        &mut self,
        sent: &MqttPublish<'_>,
        store: impl FnOnce(
            &mut Self,
            &MqttPublish<'_>,
            u64,
            &mut MqttScope<'_, '_>,
        ) -> Result<RoutingOutcome, MqttFault>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let settings = &scope.shared.settings;
        if sent.retain && !settings.mqtt.retain_available && self.version() == MqttVersion::V5 {
            let text = "retained messages are turned off";
            return Err(MqttFault::new(MqttReason::RETAIN_NOT_SUPPORTED, text));
        }
        let aliased = match sent.properties.topic_alias() {
            Some(alias) => {
                self.incoming
                    .resolve(alias, sent.topic, settings.mqtt.topic_alias_maximum)?
            }
            None => None,
        };
        let publish = MqttPublish {
            topic: aliased.as_deref().unwrap_or(sent.topic),
            retain: sent.retain && settings.mqtt.retain_available,
            ..*sent
        };
        let number = self.incoming.next_number();
        let kind = match publish.qos {
            Qos::AtMostOnce => {
                let stored = store(self, &publish, number, scope);
                return stored
                    .or_else(|fault| self.excuse(publish.topic, fault, scope))
                    .map(drop)
                    .or_else(|fault| self.drop_publish(fault, scope));
            }
            Qos::AtLeastOnce => MqttAnswerKind::Ack,
            Qos::ExactlyOnce if self.incoming.unreleased.contains(&publish.id) => {
                // The answer to the first PUBLISH precedes this one, so the message is stored by then.
                self.incoming
                    .push(MqttAnswerKind::Rec, publish.id, MqttReason::SUCCESS);
                return self.send_answers(scope);
            }
            Qos::ExactlyOnce => {
                self.admit_identifier(publish.id, scope)?;
                MqttAnswerKind::Rec
            }
        };
        let stored = store(self, &publish, number, scope);
        let stored = stored.or_else(|fault| self.excuse(publish.topic, fault, scope));
        let answer = self.incoming.push(kind, publish.id, MqttReason::SUCCESS);
        match stored {
            Ok(outcome) => answer.follow(&outcome),
            Err(fault) => self.refuse_publish(number, fault, scope),
        }
        self.send_answers(scope)
    }

    /// Stores a message that was [set aside](crate::deferred), and whose answer has waited since.
    pub fn store_deferred(
        &mut self,
        publish: &MqttPublish<'_>,
        number: u64,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let stored = self.store(publish, number, scope);
        let stored = stored.or_else(|fault| self.excuse(publish.topic, fault, scope));
        if publish.qos == Qos::AtMostOnce {
            return (stored.map(drop)).or_else(|fault| self.drop_publish(fault, scope));
        }
        match stored {
            Ok(outcome) => {
                if let Some(answer) = self.incoming.answer(number) {
                    answer.follow(&outcome);
                }
            }
            Err(fault) => self.refuse_publish(number, fault, scope),
        }
        self.send_answers(scope)
    }

    fn admit_identifier(
        &mut self,
        id: u16,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let max = scope.shared.settings.mqtt.receive_maximum;
        // A client of 3.x cannot know the limit. It would repeat messages whose identifiers only this connection has.
        if self.incoming.unreleased.len() >= usize::from(max)
            && (self.version() == MqttVersion::V5 || self.durable_queue().is_some())
        {
            let text = format!("more than {max} messages with QoS 2 are unfinished");
            return Err(
                MqttFault::new(MqttReason::RECEIVE_MAXIMUM_EXCEEDED, text).at(Limit::set_by(
                    "unfinished MQTT messages with QoS 2",
                    "mqtt.receive_maximum",
                )),
            );
        }
        // The client has not waited for PUBCOMP. The removal must not follow the new bookmark.
        if self.incoming.released.contains(&id) {
            self.store_releases(scope)?;
        }
        self.incoming.unreleased.insert(id);
        Ok(())
    }

    #[inline]
    pub fn store(
        &mut self,
        publish: &MqttPublish<'_>,
        number: u64,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<RoutingOutcome, MqttFault> {
        check_message(publish)?;
        check_not_reserved(publish.topic)?;
        let (cx, shared) = (&mut *scope.cx, &mut *scope.shared);
        let key = shared.mapping.key(publish.topic, &mut shared.key);
        let permit = self.rights.permit_mqtt_publish(key, cx)?;
        let exchange = cx.names.address(&shared.exchange).ok_or_else(|| {
            let text = "the exchange of the topics is deleted";
            MqttFault::new(MqttReason::IMPLEMENTATION_SPECIFIC_ERROR, text)
        })?;
        let queue = self
            .durable_queue()
            .filter(|_| publish.qos == Qos::ExactlyOnce);
        let extras = (publish.retain || queue.is_some()).then(|| PublishExtras {
            retain: retain_change(publish),
            bookmarks: queue.map(|queue| QueueBookmarkChange {
                queue,
                values: vec![(bookmark_name(UNRELEASED, publish.id), Some(0))],
            }),
            ..PublishExtras::default()
        });
        let token = MqttToken::Publish(number);
        let message = PermittedPublish {
            publish,
            key,
            mapping: shared.mapping,
            client_id: &self.client_id,
            permit,
            extras: extras
                .map(|it| self.rights.permit_extras(it, cx))
                .transpose()?,
            token: (publish.qos > Qos::AtMostOnce).then(|| token.into()),
        };
        let outcome = shared.router.publish(self.session, exchange, message, cx);
        if publish.qos == Qos::AtMostOnce {
            shared.router.routing.check_body(publish.payload.len())?;
        }
        let bytes = publish.topic.len() + publish.properties.bytes().len() + publish.payload.len();
        cx.count_publish(self.session, 1, bytes);
        for counters in [&mut shared.traffic, &mut self.counters] {
            counters.publish(publish.topic.len() + publish.payload.len());
            counters.dropped += u64::from(!outcome.has_route && !publish.retain);
        }
        if scope.shell.is_traced(scope.cx) {
            self.trace_publish(publish, scope);
        }
        Ok(outcome)
    }

    /// Whether a refusal closes the connection. 3.x has no negative acknowledgement.
    fn closes_for(&self, fault: &MqttFault, scope: &MqttScope<'_, '_>) -> bool {
        self.version() < MqttVersion::V5
            || fault.reason == MqttReason::NOT_AUTHORIZED
                && scope.shared.settings.mqtt.disconnect_on_unauthorized
    }

    /// A message with QoS 0 has no answer that could carry its refusal.
    #[cold]
    fn drop_publish(
        &self,
        fault: MqttFault,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        scope.shared.counters.refused_publishes += 1;
        if fault.reason != MqttReason::NOT_AUTHORIZED || self.closes_for(&fault, scope) {
            return Err(fault);
        }
        scope.shell.warn("dropped MQTT messages", scope.cx, || {
            let text = String::from_iter(fault.text.chars().take(512));
            format!("an MQTT message with QoS 0 is dropped: {text:?}")
        });
        Ok(())
    }

    #[cold]
    fn refuse_publish(&mut self, number: u64, fault: MqttFault, scope: &mut MqttScope<'_, '_>) {
        scope.shared.counters.refused_publishes += 1;
        let incoming = &mut self.incoming;
        let Some(answer) = incoming.answer(number) else {
            return;
        };
        let (kind, id, has_full_queue) = (answer.kind, answer.id, answer.has_full_queue);
        answer.is_ready = true;
        answer.refusal = Some(Box::new(fault.clone()));
        if kind != MqttAnswerKind::Rec {
            return;
        }
        // Repetitions share the refusal, up to the PUBREL after which the identifier names another message.
        let later = incoming
            .answers
            .iter_mut()
            .skip((number - incoming.first) as usize + 1);
        for answer in later.filter(|answer| answer.id == id) {
            match answer.kind {
                MqttAnswerKind::Rec if answer.is_ready => {
                    answer.has_full_queue = has_full_queue;
                    answer.refusal = Some(Box::new(fault.clone()));
                }
                MqttAnswerKind::Rec | MqttAnswerKind::Comp => return,
                MqttAnswerKind::Ack => {}
            }
        }
        incoming.unreleased.remove(&id);
    }

    #[inline]
    pub fn publish_stored(
        &mut self,
        number: u64,
        refusal: Option<Refusal>,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        if let Some(refusal) = refusal {
            if let Some(answer) = self.incoming.answer(number) {
                answer.has_full_queue = matches!(refusal, Refusal::QueueFull { .. });
            }
            self.refuse_publish(number, refusal.into(), scope);
        } else if let Some(answer) = self.incoming.answer(number) {
            answer.is_ready = true;
        }
        self.send_answers(scope)
    }

    /// The queues of the message were deleted after it was routed.
    pub fn publish_unroutable(
        &mut self,
        number: u64,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        if let Some(answer) = self.incoming.answer(number) {
            answer.reason = MqttReason::NO_MATCHING_SUBSCRIBERS;
        }
        self.publish_stored(number, None, scope)
    }

    /// PUBREL.
    pub fn release(&mut self, id: u16, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        let is_known = self.incoming.unreleased.remove(&id);
        let is_stored = is_known && self.durable_queue().is_some();
        let reason = match is_known {
            true => MqttReason::SUCCESS,
            false => MqttReason::PACKET_IDENTIFIER_NOT_FOUND,
        };
        self.incoming
            .push(MqttAnswerKind::Comp, id, reason)
            .is_ready = !is_stored;
        if is_stored {
            self.incoming.released.push(id);
            self.has_work = true;
        }
        if self.incoming.released.len() >= MARKS_PER_COMMAND_MAX {
            self.store_releases(scope)?;
        }
        self.send_answers(scope)
    }

    pub fn store_releases(&mut self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        let Some(queue) = self.queue.filter(|_| !self.incoming.released.is_empty()) else {
            return Ok(());
        };
        let ids = std::mem::take(&mut self.incoming.released).into_iter();
        let values: Vec<(Arc<str>, _)> = ids
            .map(|id| (bookmark_name(UNRELEASED, id), None))
            .collect();
        let remove = Command::SetQueueBookmarks {
            token: MqttToken::Released(self.incoming.next_number()).into(),
            reply: BookmarkReply::WhenDurable,
            change: Box::new(QueueBookmarkChange { queue, values }),
            accepted: Vec::new(),
        };
        self.request(remove, scope)
    }

    /// The PUBRELs of the answers before `end` are durable.
    pub fn releases_stored(
        &mut self,
        end: u64,
        scope: &mut MqttScope<'_, '_>,
    ) -> Result<(), MqttFault> {
        let count = end.saturating_sub(self.incoming.first) as usize;
        for answer in self.incoming.answers.iter_mut().take(count) {
            answer.is_ready |= answer.kind == MqttAnswerKind::Comp;
        }
        self.send_answers(scope)
    }

    fn send_answers(&mut self, scope: &mut MqttScope<'_, '_>) -> Result<(), MqttFault> {
        while self.incoming.answers.front().is_some_and(|it| it.is_ready)
            && let Some(answer) = self.incoming.answers.pop_front()
        {
            self.incoming.first += 1;
            let (mut ack, mut buffer) =
                (MqttAck::with_reason(answer.id, answer.reason), Vec::new());
            if let Some(fault) = &answer.refusal {
                // As in RabbitMQ. A client that is disconnected would repeat the message at once, and for ever.
                if answer.has_full_queue && self.version() < MqttVersion::V5 {
                    scope.shell.warn("unanswered MQTT messages", scope.cx, || {
                        format!("an MQTT 3 message is not acknowledged: {:?}", fault.text)
                    });
                    continue;
                }
                if self.closes_for(fault, scope) {
                    return Err(MqttFault::clone(fault));
                }
                scope.cx.count_error(self.session, fault.limit.as_deref());
                let connections = &mut scope.cx.connections;
                connections.log_refusal(self.session, format_args!("PUBLISH: {}", fault.text));
                ack.reason = fault.reason;
                let text =
                    (self.terms.wants_problems).then_some(MqttProperty::ReasonString(&fault.text));
                ack.properties = MqttProperties::write(text, &mut buffer);
            } else if answer.kind != MqttAnswerKind::Comp {
                scope.shared.traffic.confirmed += 1;
                self.counters.confirmed += 1;
            }
            let packet = match answer.kind {
                MqttAnswerKind::Ack => MqttPacket::PubAck(ack),
                MqttAnswerKind::Rec => MqttPacket::PubRec(ack),
                MqttAnswerKind::Comp => MqttPacket::PubComp(ack),
            };
            self.send(&packet, scope);
        }
        if self.incoming.answers.is_empty() {
            self.incoming.answers.shrink_to(KEPT_ITEMS_MAX);
        }
        Ok(())
    }
}

/// An empty payload removes the retained message of its topic.
pub(crate) fn retain_change(publish: &MqttPublish<'_>) -> Option<RetainChange> {
    publish.retain.then_some(match publish.payload.is_empty() {
        true => RetainChange::Clear,
        false => RetainChange::Keep,
    })
}

/// For a message or a will.
#[inline]
pub(crate) fn check_message(publish: &MqttPublish<'_>) -> Result<(), MqttFault> {
    let topic = publish.topic;
    if has_disallowed(topic) {
        let text = "a topic must not contain control characters or non-characters";
        return Err(MqttFault::new(MqttReason::TOPIC_NAME_INVALID, text));
    }
    if publish.properties.iter().any(|property| match property {
        MqttProperty::ContentType(text) | MqttProperty::ResponseTopic(text) => has_disallowed(text),
        MqttProperty::User(name, value) => has_disallowed(name) || has_disallowed(value),
        _ => false,
    }) {
        let text = "a property must not contain control characters or non-characters";
        return Err(MqttFault::new(
            MqttReason::IMPLEMENTATION_SPECIFIC_ERROR,
            text,
        ));
    }
    check_length(topic)
}

#[inline]
fn check_length(topic: &str) -> Result<(), MqttFault> {
    match topic.len() <= TOPIC_BYTES_MAX {
        true => Ok(()),
        false => Err(MqttFault::new(
            MqttReason::TOPIC_NAME_INVALID,
            format!("a topic must not be longer than {TOPIC_BYTES_MAX} bytes"),
        )
        .at(Limit::NAME)),
    }
}
