//! Request-reply messaging (324 and 325). A reply is sent to the waiting producer by request 326,
//! and stored in the cluster's reply topic, as in Apache. The sender gets its response when both
//! are done. A team's virtual host has no such topic, so its replies are only delivered.

use std::fmt::Write;

use broker::id::{MessageRef, PartitionId, Position, SessionId, Token};
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic;
use gateway::frontend::Context;
use remoting::header::send::{PushReplyMessage, SendMessage, SendMessageResponse};
use remoting::message::properties::{RemotingProperties, name};
use remoting::message::sys_flag;
use remoting::{RequestCode, ResponseCode};

use super::message::{DeliveryTime, SystemProperties, with_property};
use super::send::check_size;
use super::storing::{MessageDraft, REGION, broker_properties};
use super::{RocketmqProducer, send, storing};
use crate::clients::calls::{CallOrigin, CallOutcome, CallPurpose};
use crate::connection::{Request, Responder, RocketmqScope};
use crate::coordinator::RocketmqCoordinator;
use crate::coordinator::creation::RequestError;
use crate::coordinator::pending::SharedContinuation;
use crate::registry::route::configured_topic;

/// A reply in progress.
#[derive(Debug)]
pub struct PendingReply {
    queue_id: i32,
    producer: Box<str>,
    skips_slave: bool,
    delivery: Option<ReplyDelivery>,
    storing: ReplyStorage,
}

/// The result at the producer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ReplyDelivery {
    Taken,
    Failed,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ReplyStorage {
    Waiting,
    Stored(MessageRef, Position),
    /// The reply could not be stored. Only the delivery to the producer matters then.
    Refused,
}

impl PendingReply {
    /// Records the producer's response; returns whether the reply is complete.
    pub fn is_complete_with_delivery(&mut self, outcome: CallOutcome<'_>) -> bool {
        let is_taken = match outcome {
            CallOutcome::Answered(answer) => answer.code == ResponseCode::Success.to_wire(),
            CallOutcome::TimedOut | CallOutcome::Disconnected => false,
        };
        let delivery = if is_taken {
            ReplyDelivery::Taken
        } else {
            ReplyDelivery::Failed
        };
        self.delivery = Some(delivery);
        self.storing != ReplyStorage::Waiting
    }

    /// Records the stored message; returns whether the reply is complete.
    pub fn is_complete_with_message(
        &mut self,
        message: MessageRef,
        at: Option<(PartitionId, Position)>,
    ) -> bool {
        let position = at.map(|(_, position)| position).unwrap_or_default();
        self.storing = ReplyStorage::Stored(message, position);
        self.delivery.is_some()
    }

    /// Records that the reply cannot be stored; returns whether the reply is complete.
    pub fn is_complete_unstored(&mut self) -> bool {
        self.refuse_storage();
        self.delivery.is_some()
    }

    /// Records that the reply cannot be stored.
    pub fn refuse_storage(&mut self) {
        self.storing = ReplyStorage::Refused;
    }
}

impl RocketmqProducer {
    pub fn send_reply(
        &mut self,
        request: &Request<'_>,
        scope: &mut RocketmqScope<'_, '_>,
    ) -> Result<(), RequestError> {
        let responder = request.responder;
        let header = SendMessage::parse_as(request.code, &request.command.ext)?;
        let permit = send::check_topic(request, &header.topic, scope)?;
        let mut place = None;
        if configured_topic(&header.topic, scope).is_none() {
            let target =
                scope
                    .shared
                    .target_of(request, &header, scope.caller.broker_group, scope.cx)?;
            let permit = send::permit_for(&target, permit, scope)?;
            place = Some((target.address, scope.shared.partition_of(&target)?, permit));
        }
        if self.slowed.delay(request, scope)? {
            return Ok(());
        }
        let properties = header.properties.as_deref().unwrap_or_default();
        let bytes = properties.len() + request.command.body.len();
        scope.count_publish(bytes);
        check_size(request.command.body, properties, &scope.shared.settings)?;
        let producer = RemotingProperties::new(properties).get(name::REPLY_TO_CLIENT);
        let producer = producer.ok_or_else(|| {
            let remark = "reply message properties[REPLY_TO_CLIENT] is null";
            RocketmqError::new(ResponseCode::SystemError, remark)
        })?;
        let session = scope
            .shared
            .clients
            .producer(&scope.key(producer))
            .ok_or_else(|| {
                let remark = format!("push reply message fail, channel of <{producer}> not found.");
                RocketmqError::new(ResponseCode::SystemError, remark)
            })?;
        let reply = PendingReply {
            queue_id: place
                .as_ref()
                .map_or(0, |(_, partition, _)| topic::queue_id(partition.number)),
            producer: producer.into(),
            skips_slave: SystemProperties::of(properties).skips_slave,
            delivery: None,
            storing: ReplyStorage::Waiting,
        };
        let what = SharedContinuation::Client(CallPurpose::Reply(Box::new(reply)));
        let token = scope.shared.pending.add(responder, what)?;
        if let Err(refused) = push_reply(request, &header, session, token, scope) {
            scope.shared.pending.take(token);
            return Err(refused.into());
        }
        let Some((address, partition, permit)) = place else {
            scope.shared.pending.reply_not_stored(token);
            return Ok(());
        };
        let system = SystemProperties::of(properties);
        let draft = MessageDraft {
            responder,
            permit,
            address,
            partition,
            topic: &address.spec.name,
            flag: header.flag,
            sys_flag: sys_flag::with_transaction(header.sys_flag, 0),
            born_timestamp: header.born_timestamp,
            reconsume_times: storing::reconsume_times(scope.caller, &header),
            body: request.command.body,
            properties,
            system_properties: system,
        };
        self.store_reply(&draft, token, scope);
        Ok(())
    }

    fn store_reply(
        &mut self,
        draft: &MessageDraft<'_>,
        token: Token,
        scope: &mut RocketmqScope<'_, '_>,
    ) {
        let unique = scope.shared.unique_of(&draft.system_properties, scope.cx);
        let settings = std::sync::Arc::clone(&scope.shared.settings);
        let added = broker_properties(&settings, &draft.system_properties, &unique);
        let mut native = std::mem::take(&mut scope.shared.buffers.record);
        let encoded = storing::encode(
            scope.caller,
            draft,
            added.as_slice(),
            scope.cx.now,
            &mut native,
        );
        let blocked = super::blocking::blocked_error(scope);
        if let Some(refused) = &blocked {
            let session = draft.responder.session;
            scope.cx.count_error(session, refused.limit.as_deref());
        }
        if encoded.is_ok() && blocked.is_none() {
            self.store(
                &draft.store_target(DeliveryTime::Now),
                Some(token),
                &native,
                scope,
            );
        } else {
            scope.shared.pending.reply_not_stored(token);
        }
        scope.shared.buffers.record = native;
    }
}

/// Sends request 326 to the producer.
fn push_reply(
    request: &Request<'_>,
    header: &SendMessage<'_>,
    session: SessionId,
    token: Token,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RocketmqError> {
    let given = header.properties.as_deref().unwrap_or_default();
    let properties = with_property(given, name::PUSH_REPLY_TIME, &scope.cx.now.0.to_string());
    let store_host = scope.shared.connections.host(session);
    let born_host = scope.caller.identity.peer().remote;
    let pushed = PushReplyMessage {
        producer_group: (&*header.producer_group).into(),
        topic: (&*header.topic).into(),
        default_topic: (&*header.default_topic).into(),
        default_topic_queue_nums: header.default_topic_queue_nums,
        queue_id: header.queue_id,
        sys_flag: header.sys_flag,
        born_timestamp: header.born_timestamp,
        flag: header.flag,
        properties: Some(properties.into()),
        reconsume_times: header
            .reconsume_times
            .map(|_| storing::reconsume_times(scope.caller, header)),
        unit_mode: header.unit_mode,
        born_host: born_host.to_string().into(),
        store_host: store_host.to_string().into(),
        store_timestamp: scope.cx.now.0 as i64,
    };
    let code = RequestCode::PushReplyMessageToClient;
    scope.shared.call_client(
        session,
        CallOrigin {
            token,
            user: scope.caller.identity.user_name(),
        },
        code,
        &pushed,
        request.command.body,
        scope.cx,
    )
}

impl RocketmqCoordinator {
    pub fn answer_reply(
        &mut self,
        responder: Responder,
        reply: &PendingReply,
        cx: &mut Context<'_>,
    ) {
        self.buffers.message_id.clear();
        let queue_offset = match reply.storing {
            ReplyStorage::Stored(message, position) => {
                // Writing to a string cannot fail.
                let _ = write!(
                    self.buffers.message_id,
                    "{}",
                    self.connections.offset_id(responder.session, message)
                );
                position.0 as i64
            }
            // As in Apache if replies are not stored.
            ReplyStorage::Waiting | ReplyStorage::Refused => {
                self.buffers.message_id.push('0');
                0
            }
        };
        let header = SendMessageResponse {
            msg_id: self.buffers.message_id.as_str().into(),
            queue_id: reply.queue_id,
            queue_offset,
            msg_region: Some(REGION.into()),
            trace_on: Some("true".into()),
            ..SendMessageResponse::default()
        };
        if reply.delivery == Some(ReplyDelivery::Taken) {
            let code = match reply.storing {
                ReplyStorage::Stored(message, _) => self.stored_code(message, !reply.skips_slave),
                ReplyStorage::Waiting | ReplyStorage::Refused => ResponseCode::Success,
            };
            responder.fields_under(code, None, &header, cx);
        } else {
            let remark = format!("push reply message to {} fail.", reply.producer);
            responder.fields_under(ResponseCode::SystemError, Some(&remark), &header, cx);
        }
    }
}
