//! Queries of admin tools that only running consumers can answer: 307 and 309 are forwarded to one
//! client, 223 to all members of a group.

use std::collections::BTreeMap;

use broker::event::CommandAnswer;
use broker::id::{MessageRef, SessionId};
use broker::record::Record;
use broker::refusal::Refusal;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup};
use formats::convert::to_rocketmq::RocketmqLocation;
use gateway::access::Action;
use gateway::frontend::Context;
use remoting::body::{ConsumerStatusBody, MessageQueue, from_slice, to_vec};
use remoting::header::Header;
use remoting::header::client::{ConsumeMessageDirectly, ConsumerRunningInfo};
use remoting::header::offset::{ConsumerStatus, ConsumerStatusFromClient};
use remoting::message::OffsetMessageId;
use remoting::{RequestCode, ResponseCode, Version};

use super::calls::{CallOrigin, CallOutcome, CallPurpose};
use super::once_each;
use crate::connection::{Request, Responder, RocketmqScope};
use crate::consume::delivery;
use crate::coordinator::creation::RequestError;
use crate::coordinator::pending::{RequestContinuation, SharedContinuation};

/// A request forwarded to one client.
#[derive(Debug)]
pub struct ForwardedCall {
    group: Box<str>,
    client_id: Box<str>,
}

impl ForwardedCall {
    pub fn answer(&self, responder: Responder, outcome: CallOutcome<'_>, cx: &mut Context<'_>) {
        let (group, client) = (&self.group, &self.client_id);
        let refused = match outcome {
            CallOutcome::Answered(answer) => {
                responder.relay(answer, cx);
                return;
            }
            CallOutcome::TimedOut => {
                let remark = format!("consumer <{group}> <{client}> Timeout");
                RocketmqError::new(ResponseCode::ConsumeMsgTimeout, remark)
            }
            CallOutcome::Disconnected => not_online(group, client),
        };
        responder.refuse(&refused, cx);
    }
}

/// Maximum size of all members' responses together, so that the answer fits a frame.
const STATUS_BYTES_MAX: usize = 16 << 20;

/// The offsets that members have reported so far.
#[derive(Debug)]
pub struct MemberOffsets {
    /// The remaining size for further responses.
    room_bytes: usize,
    /// Members whose response is awaited.
    unanswered: BTreeMap<SessionId, String>,
    table: BTreeMap<String, BTreeMap<MessageQueue, i64>>,
}

impl MemberOffsets {
    /// Records a member's response, if there is one; returns whether it was the last.
    pub fn is_complete_with(&mut self, session: SessionId, outcome: CallOutcome<'_>) -> bool {
        if let Some(client) = self.unanswered.remove(&session)
            && let CallOutcome::Answered(answer) = outcome
            && let Some(room_bytes) = self.room_bytes.checked_sub(answer.body.len())
            && let Ok(ConsumerStatusBody {
                message_queue_table: Some(table),
                ..
            }) = from_slice(answer.body)
        {
            self.room_bytes = room_bytes;
            self.table.insert(client, table);
        }
        self.unanswered.is_empty()
    }

    pub fn answer(self, responder: Responder, cx: &mut Context<'_>) {
        let body = ConsumerStatusBody {
            consumer_table: Some(self.table),
            message_queue_table: None,
        };
        responder.body(&to_vec(&body), cx);
    }
}

/// Request 309 while its message is fetched.
#[derive(Debug)]
pub struct DirectConsume {
    message: MessageRef,
    /// The message is in a topic that the user may read.
    is_readable: bool,
    session: SessionId,
    group: Box<str>,
    client_id: Box<str>,
    topic_sys_flag: i32,
    group_sys_flag: i32,
}

/// Request 307: the running state of a consumer.
pub fn running_info(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = ConsumerRunningInfo::parse(&request.command.ext)?;
    let responder = request.responder;
    let group: &str = &header.consumer_group;
    scope.authorize(Action::Read, Resource::Group(group))?;
    let session = member(group, &header.client_id, scope)?;
    let forward = ForwardedCall {
        group: group.into(),
        client_id: header.client_id.as_ref().into(),
    };
    let call = (request.code, &header, &[][..]);
    forward_call(responder, (session, forward), call, scope)?;
    Ok(())
}

fn forward_call<'h>(
    responder: Responder,
    (session, forward): (SessionId, ForwardedCall),
    (code, header, body): (RequestCode, &impl Header<'h>, &[u8]),
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RocketmqError> {
    let what = SharedContinuation::Client(CallPurpose::Forward(Box::new(forward)));
    let token = scope.shared.pending.add(responder, what)?;
    let shared = &mut scope.shared;
    let origin = CallOrigin {
        token,
        user: scope.caller.identity.user_name(),
    };
    let called = shared.call_client(session, origin, code, header, body, scope.cx);
    if called.is_err() {
        shared.pending.take(token);
    }
    called
}

/// Request 309: let a client consume one message. The message is fetched first.
pub fn consume_directly(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = ConsumeMessageDirectly::parse(&request.command.ext)?;
    let responder = request.responder;
    let group: &str = &header.consumer_group;
    scope.authorize(Action::Read, Resource::Group(group))?;
    let client_id = header.client_id.as_deref().unwrap_or_default();
    let session = member(group, client_id, scope)?;
    let id = header.msg_id.as_deref().unwrap_or_default();
    let message = (id.parse::<OffsetMessageId>().ok())
        .and_then(|id| MessageRef::from_u64(u64::try_from(id.physical_offset).ok()?))
        .ok_or_else(|| no_message(id))?;
    let topic = header.topic.as_deref().unwrap_or_default();
    let known = scope.cx.names.group(group);
    let config = known.map(|group| scope.shared.configs.of(group));
    let direct = DirectConsume {
        message,
        is_readable: false,
        session,
        group: group.into(),
        client_id: client_id.into(),
        topic_sys_flag: match topic::find(scope.cx.names, topic) {
            TopicLookup::Topic(_, partitions) => topic::TopicExtras::of(partitions).sys_flag,
            TopicLookup::Taken | TopicLookup::Absent => 0,
        },
        group_sys_flag: config.map_or(0, |config| config.group_sys_flag),
    };
    let continuation = RequestContinuation::Direct(Box::new(direct));
    scope.fetch(message, responder, continuation)?;
    Ok(())
}

/// The message was fetched: send it to the client. Or its positions were looked up, because of a
/// missing permission on the exchange to which it was sent.
pub fn consume_found(
    responder: Responder,
    mut direct: DirectConsume,
    result: Result<CommandAnswer, Refusal>,
    scope: &mut RocketmqScope<'_, '_>,
) {
    let message = direct.message;
    let connections = &scope.shared.connections;
    let id = connections
        .offset_id(direct.session, direct.message)
        .to_string();
    let called = match result {
        Ok(CommandAnswer::Message(_))
            if !direct.is_readable
                && scope
                    .caller
                    .rights()
                    .check_message(message, &[], scope.cx)
                    .is_err() =>
        {
            let continuation = RequestContinuation::Direct(Box::new(direct));
            scope.locate(message, responder, continuation)
        }
        Ok(CommandAnswer::Found(places)) => {
            let authorized = scope
                .caller
                .rights()
                .check_message(message, &places, scope.cx);
            direct.is_readable = authorized.is_ok();
            let continuation = RequestContinuation::Direct(Box::new(direct));
            authorized
                .map_err(RocketmqError::from)
                .and_then(|()| scope.fetch(message, responder, continuation))
        }
        Ok(CommandAnswer::Message(message)) => send_direct(responder, direct, message, &id, scope),
        Ok(_) | Err(_) => Err(no_message(&id)),
    };
    responder.refuse_if_failed(called, scope.cx);
}

fn send_direct(
    responder: Responder,
    direct: DirectConsume,
    message: MessageRef,
    id: &str,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RocketmqError> {
    let records = scope.cx.records;
    let bytes = records.record(message).ok_or_else(|| no_message(id))?;
    let record = Record::decode(bytes).map_err(|_| no_message(id))?;
    let place = RocketmqLocation {
        topic: record.envelope.address,
        queue_id: record.envelope.partition.unwrap_or(0) as i32,
        queue_offset: 0,
        message,
        host: scope.shared.connections.host(direct.session),
        own_host: scope.shared.settings.own_host(),
    };
    let mut body = Vec::with_capacity(bytes.len());
    delivery::append(bytes, &place, &mut body);
    let broker = scope.shared.settings.broker.to_string();
    let header = ConsumeMessageDirectly {
        consumer_group: direct.group.to_string().into(),
        client_id: Some(direct.client_id.to_string().into()),
        msg_id: Some(id.into()),
        topic: Some(place.topic.into()),
        broker_name: Some(broker.into()),
        topic_sys_flag: Some(direct.topic_sys_flag),
        group_sys_flag: Some(direct.group_sys_flag),
    };
    let forward = ForwardedCall {
        group: direct.group,
        client_id: direct.client_id,
    };
    let call = (RequestCode::ConsumeMessageDirectly, &header, &body[..]);
    forward_call(responder, (direct.session, forward), call, scope)
}

/// Request 223: the offsets of one client, or of all members of the group.
pub fn consumer_status(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = ConsumerStatus::parse(&request.command.ext)?;
    let responder = request.responder;
    let group: &str = &header.group;
    scope.authorize(Action::Read, Resource::Group(group))?;
    let named = header.client_addr.as_deref().unwrap_or_default();
    let members = scope
        .shared
        .clients
        .consumer_group(&scope.key(group))
        .ok_or_else(|| {
            let remark = format!("No Any Consumer online in the consumer group: [{group}]");
            RocketmqError::new(ResponseCode::SystemError, remark)
        })?;
    let mut left = BTreeMap::new();
    for (session, client) in once_each(&members.members) {
        check_release(&client.id, client.version)?;
        if named.is_empty() || *client.id == *named {
            left.insert(*session, client.id.to_string());
        }
    }
    let sessions: Vec<SessionId> = left.keys().copied().collect();
    let status = MemberOffsets {
        room_bytes: STATUS_BYTES_MAX,
        unanswered: left,
        table: BTreeMap::new(),
    };
    if sessions.is_empty() {
        status.answer(responder, scope.cx);
        return Ok(());
    }
    let what = SharedContinuation::Client(CallPurpose::Status(Box::new(status)));
    let token = scope.shared.pending.add(responder, what)?;
    let question = ConsumerStatusFromClient {
        topic: header.topic,
        group: header.group,
    };
    let code = RequestCode::GetConsumerStatusFromClient;
    for session in sessions {
        let shared = &mut scope.shared;
        let origin = CallOrigin {
            token,
            user: scope.caller.identity.user_name(),
        };
        let called = shared.call_client(session, origin, code, &question, &[], scope.cx);
        // Members that cannot be asked are left out, like those that do not respond.
        if called.is_err() {
            shared.call_finished(session, token, CallOutcome::Disconnected, scope.cx);
        }
    }
    Ok(())
}

/// The connection of a group member whose release supports these requests.
fn member(
    group: &str,
    client_id: &str,
    scope: &RocketmqScope<'_, '_>,
) -> Result<SessionId, RocketmqError> {
    let members = scope.shared.clients.consumer_group(&scope.key(group));
    let (session, client) = members
        .and_then(|members| members.member(client_id))
        .ok_or_else(|| not_online(group, client_id))?;
    check_release(client_id, client.version)?;
    Ok(session)
}

fn not_online(group: &str, client_id: &str) -> RocketmqError {
    let remark = format!("The Consumer <{group}> <{client_id}> not online");
    RocketmqError::new(ResponseCode::SystemError, remark)
}

fn no_message(id: &str) -> RocketmqError {
    let remark = format!("can not find message by the id, {id}");
    RocketmqError::new(ResponseCode::SystemError, remark)
}

fn check_release(client_id: &str, version: Version) -> Result<(), RocketmqError> {
    if version >= Version::V3_1_8_SNAPSHOT {
        return Ok(());
    }
    let remark = format!(
        "The Consumer <{client_id}> is too low to finish, please upgrade it to V3_1_8_SNAPSHOT"
    );
    Err(RocketmqError::new(ResponseCode::SystemError, remark))
}
