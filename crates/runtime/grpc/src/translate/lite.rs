//! Consumers of lite topics: their subscriptions as request 200071, and the groups that they may use.

use remoting::ResponseCode;
use remoting::body::{
    LiteOffsetOption, LiteSubscription, LiteSubscriptions, SubscriptionGroupConfig,
    lite_topic_fault,
};

use super::names;
use crate::proto::lite_subscription_action as action;
use crate::proto::{self, Settings, Status, client_type, code};

/// The front end's refusals of a subscription.
pub const REFUSALS: &[(ResponseCode, i32)] = &[
    (
        ResponseCode::LiteSubscriptionQuotaExceeded,
        code::LITE_SUBSCRIPTION_QUOTA_EXCEEDED,
    ),
    (ResponseCode::InvalidParameter, code::ILLEGAL_TOPIC),
];

pub fn check_name(name: &str) -> Result<(), Status> {
    lite_topic_fault(name).map_or(Ok(()), |it| Err(Status::new(code::ILLEGAL_LITE_TOPIC, it)))
}

/// Only a group that is bound to a topic has consumers of lite topics, and it has no others.
pub fn check_group(settings: &Settings, group: &SubscriptionGroupConfig) -> Result<(), Status> {
    let Some(wanted) = &settings.subscription else {
        return Ok(());
    };
    let name = names::group(&wanted.group)?;
    let is_lite = matches!(
        settings.client_type,
        Some(client_type::LITE_PUSH_CONSUMER | client_type::LITE_SIMPLE_CONSUMER)
    );
    let fault = match group.lite_bind_topic() {
        None if is_lite => "regular group cannot use LITE mode",
        Some(_) if !is_lite => "lite group must use LITE mode",
        None => return Ok(()),
        Some(bound) => {
            let mut topics = wanted.subscriptions.iter().flat_map(|it| &it.topic);
            return topics.find(|it| it.name != bound).map_or(Ok(()), |topic| {
                let actual = topic.name.escape_debug();
                let message = format!(
                    "lite group {name} is expected to bind topic {bound}, but actual is {actual}"
                );
                Err(Status::new(code::ILLEGAL_TOPIC, message))
            });
        }
    };
    let message = format!("{fault}: {name}");
    Err(Status::new(code::ILLEGAL_CONSUMER_GROUP, message))
}

pub fn subscription(
    client_id: &str,
    request: proto::SyncLiteSubscriptionRequest,
) -> Result<LiteSubscriptions, Status> {
    let (topic, group) = (names::topic(&request.topic)?, names::group(&request.group)?);
    let action = match request.action {
        action::PARTIAL_ADD => "PARTIAL_ADD",
        action::PARTIAL_REMOVE => "PARTIAL_REMOVE",
        action::COMPLETE_ADD => "COMPLETE_ADD",
        action::COMPLETE_REMOVE => "COMPLETE_REMOVE",
        _ => return Err(Status::new(code::BAD_REQUEST, "the action is unknown")),
    };
    for name in &request.lite_topic_set {
        check_name(name)?;
    }
    let subscription = LiteSubscription {
        action: action.to_owned(),
        client_id: client_id.to_owned(),
        group: group.to_owned(),
        topic: topic.to_owned(),
        offset_option: request.offset_option.as_ref().and_then(offset_option),
        lite_topic_set: request.lite_topic_set,
    };
    let subscription_set = vec![subscription];
    Ok(LiteSubscriptions { subscription_set })
}

fn offset_option(option: &proto::OffsetOption) -> Option<LiteOffsetOption> {
    let choices = [
        ("POLICY", option.policy.map(i64::from)),
        ("OFFSET", option.offset),
        ("TAIL_N", option.tail_n),
        ("TIMESTAMP", option.timestamp),
    ];
    choices.into_iter().find_map(|(kind, value)| {
        let (kind, value) = (kind.to_owned(), value?);
        Some(LiteOffsetOption { kind, value })
    })
}
