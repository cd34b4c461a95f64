//! Cleaning (306, 316, 329), resuming the checks of a transaction (323), and a group's subscription (345).

use broker::command_batch::Command;
use broker::event::CommandAnswer;
use broker::id::MessageRef;
use broker::refusal::Refusal;
use declarations::resource::Resource;
use declarations::rocketmq::error::RocketmqError;
use declarations::rocketmq::topic::{self, TopicLookup};
use gateway::access::Action;
use gateway::guard::Exception;
use remoting::ResponseCode;
use remoting::body::{QuerySubscriptionResponse, SubscriptionData};
use remoting::header::Header;
use remoting::header::client::GroupAndTopic;
use remoting::message::properties::{RemotingProperties, name};
use remoting::message::{OffsetMessageId, RemotingRecord};

use super::ToolRequest;
use crate::connection::{Request, Responder, RocketmqScope};
use crate::coordinator::creation::RequestError;
use crate::produce::RocketmqProducer;
use crate::produce::blocking::blocked_error;
use crate::produce::message::SystemProperties;
use crate::produce::storing::MessageDraft;

/// What a half message gets when it is stored, checked and given up.
const ADDED_PROPERTIES: [&str; 4] = [
    name::REAL_TOPIC,
    name::REAL_QUEUE_ID,
    name::TRANSACTION_CHECK_TIMES,
    name::TRANSACTION_ID,
];

fn not_given_up() -> RocketmqError {
    let remark = format!(
        "msgId must be the offset id of a message in {}",
        topic::CHECKED_OUT
    );
    RocketmqError::new(ResponseCode::SystemError, remark)
}

/// Requests 306, 316 and 329. Nothing waits for them: retention runs with the broker's commands, at most once a
/// second, and a queue loses its index with its messages or its topic.
pub fn clean(request: &Request<'_>, scope: &mut RocketmqScope<'_, '_>) -> Result<(), RequestError> {
    scope.require_team_administrator()?;
    let question = |token| Command::Barrier { token };
    let continuation = ToolRequest::Durable.into();
    Ok(scope.ask_broker(request.responder, continuation, question)?)
}

/// What the running members of a group have subscribed to.
pub fn subscription(
    group: &str,
    topic: &str,
    scope: &RocketmqScope<'_, '_>,
) -> Result<Option<SubscriptionData>, RocketmqError> {
    scope.authorize(Action::Read, Resource::Group(group))?;
    let online = scope.shared.clients.consumer_group(&scope.key(group));
    Ok(online
        .and_then(|it| it.subscriptions.get(topic))
        .map(|it| it.data.clone()))
}

/// Request 345.
pub fn subscription_of(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let header = GroupAndTopic::parse(&request.command.ext)?;
    let topic = header.topic.unwrap_or_default();
    let body = QuerySubscriptionResponse {
        subscription_data: subscription(&header.group, &topic, scope)?,
        group: header.group.into(),
        topic: topic.into(),
    };
    request.answer(&body, scope)
}

/// Request 323: makes a new half message of one that was checked too often.
pub fn resume_checks(
    request: &Request<'_>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    scope.require_team_administrator()?;
    let id = request
        .command
        .ext
        .get("msgId")
        .and_then(|text| text.parse::<OffsetMessageId>().ok());
    let message = id.and_then(|id| MessageRef::from_u64(id.physical_offset.try_into().ok()?));
    let message = message.ok_or_else(not_given_up)?;
    let question = |token| Command::Find { token, message };
    Ok(scope.search_log(
        Some(Exception::CheckedAnswer),
        request.responder,
        ToolRequest::Resume.into(),
        question,
    )?)
}

pub fn resume_found(
    producer: &mut RocketmqProducer,
    responder: Responder,
    result: Result<CommandAnswer, Refusal>,
    scope: &mut RocketmqScope<'_, '_>,
) -> Result<(), RequestError> {
    let Ok(CommandAnswer::Message(message)) = result else {
        return Err(not_given_up().into());
    };
    let names = scope.cx.names;
    let record = scope.cx.record(message).filter(|it| {
        it.envelope.address == topic::CHECKED_OUT && it.envelope.namespace == names.namespace()
    });
    let stored = record.and_then(|record| RemotingRecord::decode(record.native).ok());
    let (stored, _) = stored.ok_or_else(not_given_up)?;
    let [target, queue] = stored
        .properties()
        .values([name::REAL_TOPIC, name::REAL_QUEUE_ID]);
    let permit = scope.caller.rights().permit_topic_send(target, scope.cx)?;
    if let Some(refused) = blocked_error(scope) {
        return Err(refused.into());
    }
    let TopicLookup::Topic(address, _) = topic::find(names, target) else {
        return Err(RocketmqError::no_topic(target).into());
    };
    let queue = queue.parse().map_err(|_| not_given_up())?;
    let partition = topic::partition_in(names, target, scope.caller.broker_group, queue);
    let without = |text: String, key: &str| RemotingProperties::new(&text).without(key);
    let properties = ADDED_PROPERTIES
        .into_iter()
        .fold(stored.properties.to_owned(), without);
    let draft = MessageDraft {
        responder,
        permit,
        address,
        partition: partition.ok_or_else(|| RocketmqError::no_topic(target))?,
        topic: target,
        flag: stored.flag,
        sys_flag: stored.sys_flag,
        born_timestamp: stored.born_timestamp,
        reconsume_times: stored.reconsume_times,
        body: stored.body,
        properties: &properties,
        system_properties: SystemProperties::of(&properties),
    };
    producer.send_half(&draft, scope)
}
