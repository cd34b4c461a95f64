//! Handles sent messages (10, 310 and 320). Checks have the same order as in Apache; the response
//! is sent when the message is stored.

use std::fmt::Write;
use std::sync::Arc;

use broker::command_batch::{Destination, IfDeleted, PublishCommand};
use broker::id::{Index, MessageRef, Millis, PartitionId, Position};
use broker::limits_met::Limit;
use broker::record::Envelope;
use declarations::forbidden::Forbidden;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::group::TRANSACTION_GROUP;
use declarations::rocketmq::topic::{self, TopicLookup};
use formats::language::StoredLanguage;
use formats::partition::tag_hash;
use formats::rocketmq::body::body_range;
use gateway::guard::{Exception, SendPermit};
use remoting::header::send::{SendMessage, SendMessageResponse};
use remoting::message::properties::{RemotingProperties, name};
use remoting::message::{PROPERTIES_BYTES_MAX, sys_flag};
use remoting::{RequestCode, ResponseCode};

use super::blocking::{blocked_error, margin_error};
use super::held::WaitingSend;
use super::message::{DeliveryTime, SystemProperties, TIMER_PROPERTIES, with_property};
use super::placement;
use super::recall::RecallHandle;
use super::send_target::{SendTarget, is_batch};
use super::storing::{MessageDraft, REGION, broker_properties};
use super::unique::InlineKey;
use super::{RocketmqProducer, cancellation, storing};
use crate::connection::{Request, Responder, RocketmqScope, grpc};
use crate::coordinator::creation::{Prerequisite, RequestError};
use crate::coordinator::pending::RequestContinuation;
use crate::settings::RocketmqSettings;
use crate::transaction::half_messages::HalfMessage;

/// A sent message that is not stored yet.
#[derive(Debug)]
pub struct PendingSend {
    queue_id: i32,
    unique: InlineKey,
    skips_slave: bool,
    /// Set for a half message.
    half: Option<Box<HalfMessage>>,
    /// Set for a timed message.
    recall_handle: Option<Box<str>>,
    began: Millis,
}

impl PendingSend {
    /// For a message that is neither a half message nor a timed one.
    pub fn new(draft: &MessageDraft<'_>, unique: &str, now: Millis) -> PendingSend {
        PendingSend {
            queue_id: topic::queue_id(draft.partition.number),
            unique: InlineKey::new(unique),
            skips_slave: draft.system_properties.skips_slave,
            half: None,
            recall_handle: None,
            began: now,
        }
    }

    pub fn is_half(&self) -> bool {
        self.half.is_some()
    }

    pub fn take_half(&mut self) -> Option<Box<HalfMessage>> {
        self.half.take()
    }
}

impl RocketmqProducer {
    pub fn send(
        &mut self,
        request: &Request<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let responder = request.responder;
        let mut header = SendMessage::parse_as(request.code, &request.command.ext)?;
        let permit = check_topic(request, &header.topic, scope)?;
        if scope.caller.identity.is_grpc {
            header.queue_id = grpc::choose_queue(request, &header.topic, scope)?;
        }
        let refused = if header.topic.starts_with(topic::RETRY_PREFIX) {
            margin_error(scope)
        } else {
            blocked_error(scope)
        };
        if let Some(refused) = refused {
            return Err(refused.into());
        }
        let target =
            scope
                .shared
                .target_of(request, &header, scope.caller.broker_group, scope.cx)?;
        let permit = permit_for(&target, permit, scope)?;
        let partition = scope.shared.partition_of(&target)?;
        let is_batch = is_batch(request, &header);
        // All requests that have waited for a topic are executed in one call.
        if self.is_held() || is_batch && scope.cx.is_turn_over() && !self.slowed.is_resuming {
            let send = WaitingSend {
                responder,
                frame: request.frame.to_vec(),
            };
            self.hold_sends([send].into(), scope);
            return Ok(());
        }
        if self.slowed.delay(request, scope)? {
            return Ok(());
        }
        if is_batch {
            placement::check_batch(&target)?;
            return self.send_batch(request, &header, permit, partition, scope);
        }
        let given = header.properties.as_deref().unwrap_or_default();
        check_size(request.command.body, given, &scope.shared.settings)?;
        let mut system = SystemProperties::of(given);
        if system.is_inner_batch || header.sys_flag & sys_flag::INNER_BATCH != 0 {
            let remark = "the message is illegal: no topic stores whole batches";
            return Err(RocketmqError::new(ResponseCode::MessageIllegal, remark).into());
        }
        let cleaned = cleaned(given, &system, target.is_dead_letter);
        if let Some(text) = &cleaned {
            system = SystemProperties::of(text);
        }
        let draft = MessageDraft {
            responder,
            permit,
            address: target.address,
            partition: placement::partition_of(&system, &target, partition)?,
            topic: &target.address.spec.name,
            flag: header.flag,
            sys_flag: sys_flag::with_transaction(header.sys_flag, 0),
            born_timestamp: header.born_timestamp,
            reconsume_times: storing::reconsume_times(scope.caller, &header),
            body: request.command.body,
            properties: cleaned.as_deref().unwrap_or(given),
            system_properties: system,
        };
        // Consumers before 4.6.1 return a committed message that is still marked as a half message.
        let is_returned =
            target.is_dead_letter || draft.reconsume_times > 0 && system.delay_level() > 0;
        if let Some(key) = system.cancelled() {
            cancellation::cancel(&draft, key, scope)?;
        } else if system.is_half && !is_returned {
            // Its commit has no way to refuse the delay.
            system.due(&scope.shared.settings, scope.cx.now, scope.cx.ahead_ms)?;
            self.send_half(&draft, scope)?;
        } else {
            self.send_plain(&draft, scope)?;
        }
        Ok(())
    }

    fn send_plain(
        &mut self,
        draft: &MessageDraft<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let due =
            draft
                .system_properties
                .due(&scope.shared.settings, scope.cx.now, scope.cx.ahead_ms)?;
        let unique = scope.shared.unique_of(&draft.system_properties, scope.cx);
        let unique = draft.system_properties.unique.unwrap_or(&unique);
        let settings = Arc::clone(&scope.shared.settings);
        let mut added = broker_properties(&settings, &draft.system_properties, unique);
        let (number, timer_out);
        let mut recall_handle = None;
        match due {
            DeliveryTime::Now => {}
            DeliveryTime::Delayed(_, at) | DeliveryTime::Timed(at) => {
                if let DeliveryTime::Timed(_) = due {
                    let traffic = scope.shared.traffic.of_mut(scope.caller.broker_group);
                    traffic.timer_set(scope.cx.now);
                    timer_out = at.0.to_string();
                    added.push(name::TIMER_OUT_MS, &timer_out);
                    let handle = RecallHandle {
                        topic: draft.topic,
                        broker: settings.broker_name(scope.caller.broker_group),
                        time: at.plus(1),
                        unique,
                    };
                    let is_retry = draft.topic.starts_with(topic::RETRY_PREFIX);
                    recall_handle = (!is_retry).then(|| handle.encode());
                }
                number = draft.partition.within_group().to_string();
                added.push(name::REAL_TOPIC, draft.topic);
                added.push(name::REAL_QUEUE_ID, &number);
            }
        }
        let mut native = std::mem::take(&mut scope.shared.buffers.record);
        let encoded = storing::encode(
            scope.caller,
            draft,
            added.as_slice(),
            scope.cx.now,
            &mut native,
        );
        let result = encoded.and_then(|()| {
            let token = if draft.responder.oneway {
                None
            } else {
                let sent = PendingSend {
                    recall_handle,
                    ..PendingSend::new(draft, unique, scope.cx.now)
                };
                let continuation = RequestContinuation::Send(sent);
                Some(scope.shared.pending.add(draft.responder, continuation)?)
            };
            self.store(&draft.store_target(due), token, &native, scope);
            scope.count_publish(native.len());
            Ok(())
        });
        scope.shared.buffers.record = native;
        result.map_err(RequestError::from)
    }

    /// Stores a half message in an internal topic until it is decided. Its record already has the
    /// form for delivery.
    pub fn send_half(
        &mut self,
        draft: &MessageDraft<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let TopicLookup::Topic(half_topic, _) = topic::find(scope.cx.names, topic::HALF) else {
            return Err(RocketmqError::no_topic(topic::HALF).into());
        };
        let user = scope.caller.identity.user_name();
        if scope.is_of_team() && scope.cx.names.group(TRANSACTION_GROUP).is_none() {
            return Err(RequestError::Missing(Box::new(Prerequisite::group(
                TRANSACTION_GROUP,
            ))));
        }
        scope.shared.halves_in(scope.cx).check_room(&user)?;
        let unique = scope.shared.unique_of(&draft.system_properties, scope.cx);
        let unique = draft.system_properties.unique.unwrap_or(&unique);
        let settings = Arc::clone(&scope.shared.settings);
        let mut added = broker_properties(&settings, &draft.system_properties, unique);
        added.push(name::TRANSACTION_ID, unique);
        let mut native = std::mem::take(&mut scope.shared.buffers.record);
        let encoded = storing::encode(
            scope.caller,
            draft,
            added.as_slice(),
            scope.cx.now,
            &mut native,
        );
        let half = HalfMessage::new(
            draft.topic,
            &draft.system_properties,
            draft.born_timestamp,
            scope.cx.now,
        );
        let result = encoded.and_then(|()| {
            let sent = PendingSend {
                half: Some(Box::new(half.sent_by(user))),
                ..PendingSend::new(draft, unique, scope.cx.now)
            };
            // A one-way half message is tracked, too.
            let continuation = RequestContinuation::Send(sent);
            let token = scope.shared.pending.add(draft.responder, continuation)?;
            let partition = PartitionId {
                address: half_topic.id,
                number: 0,
            };
            let key = draft.system_properties.key();
            let envelope = Envelope {
                persistent: true,
                namespace: scope.cx.names.namespace(),
                partition: Some(0),
                body: body_range(&native),
                ..Envelope::new(
                    StoredLanguage::Rocketmq.id(),
                    topic::HALF,
                    key,
                    scope.cx.now,
                )
            };
            let publish = PublishCommand {
                token: Some(token),
                envelope: &envelope,
                destinations: &[Destination::Partition(partition)],
                tag_hash: tag_hash(key),
                producer: None,
                if_deleted: IfDeleted::Notify,
            };
            self.count_half_message(half_topic.id, &native, scope);
            let (commands, permit) = (
                &mut scope.cx.commands,
                Exception::HalfMessages.permit_send(),
            );
            commands.publish(draft.responder.session, permit, publish, &[&native]);
            Ok(())
        });
        scope.shared.buffers.record = native;
        result.map_err(RequestError::from)
    }
}

/// Checks the permission to send to a topic, and its name.
pub fn check_topic(
    request: &Request<'_>,
    name: &str,
    scope: &RocketmqScope<'_, '_>,
) -> Result<SendPermit, RocketmqError> {
    topic::check_name(name, request.responder.version)?;
    if topic::is_forbidden(name) {
        let remark = format!("Sending message to topic[{name}] is forbidden.");
        return Err(RocketmqError::new(ResponseCode::NoPermission, remark));
    }
    let rights = scope.caller.rights();
    Ok(match request.code {
        RequestCode::SendReplyMessage | RequestCode::SendReplyMessageV2 => {
            rights.permit_reply(name, &scope.shared.settings.cluster, scope.cx)?
        }
        _ => rights.permit_topic_send(name, scope.cx)?,
    })
}

/// `named` is the permit for the topic that the request names. A retry may go to the dead letters instead.
#[inline]
pub fn permit_for(
    target: &SendTarget<'_>,
    named: SendPermit,
    scope: &RocketmqScope<'_, '_>,
) -> Result<SendPermit, Forbidden> {
    match target.is_dead_letter {
        true => scope
            .caller
            .rights()
            .permit_return(&target.address.spec.name, scope.cx),
        false => Ok(named),
    }
}

/// The message is stored: send its id and offset.
pub fn sent(
    responder: Responder,
    sent: PendingSend,
    message: MessageRef,
    at: Option<(PartitionId, Position)>,
    scope: &mut RocketmqScope<'_, '_>,
) {
    let position = at.map(|(_, position)| position).unwrap_or_default();
    confirm(responder, sent, (message, position), message.index(), scope);
}

/// `entry` is the log entry that a slave must have.
#[inline]
pub(super) fn confirm(
    responder: Responder,
    sent: PendingSend,
    (message, position): (MessageRef, Position),
    entry: Index,
    scope: &mut RocketmqScope<'_, '_>,
) {
    let traffic = scope.shared.traffic.of_mut(scope.caller.broker_group);
    traffic.put_times.count(sent.began, scope.cx.now);
    scope.shared.buffers.message_id.clear();
    // Writing to a string cannot fail.
    let _ = write!(
        scope.shared.buffers.message_id,
        "{}",
        scope.caller.offset_id(message)
    );
    let header = SendMessageResponse {
        msg_id: scope.shared.buffers.message_id.as_str().into(),
        queue_id: sent.queue_id,
        queue_offset: position.0 as i64,
        transaction_id: Some(sent.unique.as_str().into()),
        recall_handle: sent.recall_handle.as_deref().map(Into::into),
        msg_region: Some(REGION.into()),
        trace_on: Some("true".into()),
        ..SendMessageResponse::default()
    };
    let code = scope.shared.code_of_entry(entry, !sent.skips_slave);
    responder.fields_under(code, None, &header, scope.cx);
}

/// Removes properties that a sender must not set; `None` if there are none.
fn cleaned(
    properties: &str,
    system: &SystemProperties<'_>,
    is_dead_letter: bool,
) -> Option<String> {
    let mut cleaned = None;
    // Only the broker creates receipts.
    if system.has_receipt {
        cleaned = Some(RemotingProperties::new(properties).without(name::POP_CK));
    }
    // The delay was meant for the next retry.
    if is_dead_letter && system.delay_level() > 0 {
        let text = cleaned.as_deref().unwrap_or(properties);
        cleaned = Some(with_property(text, name::DELAY, "0"));
    } else if system.delay_level() > 0 && system.has_timer() {
        for key in TIMER_PROPERTIES {
            let text = cleaned.as_deref().unwrap_or(properties);
            cleaned = Some(RemotingProperties::new(text).without(key));
        }
    }
    cleaned
}

pub fn check_size(
    body: &[u8],
    properties: &str,
    settings: &RocketmqSettings,
) -> Result<(), RocketmqError> {
    let bytes_max = settings.rocketmq.max_message_size;
    if body.is_empty() || body.len() > bytes_max || properties.len() > PROPERTIES_BYTES_MAX {
        let remark = format!(
            "the message is illegal, maybe msg body or properties length not matched. msg body \
             length limit {bytes_max}B, msg properties length limit 32KB."
        );
        let error = RocketmqError::new(ResponseCode::MessageIllegal, remark);
        return Err(if body.is_empty() {
            error
        } else if body.len() > bytes_max {
            error.at(Limit::set_by(
                "bytes of a RocketMQ message",
                "rocketmq.max_message_size",
            ))
        } else {
            error.at(Limit::fixed(
                "bytes of the properties of a RocketMQ message",
            ))
        });
    }
    Ok(())
}
