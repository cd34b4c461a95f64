//! A client's settings as a heartbeat, and the settings that it gets back.

use remoting::body::{
    ConsumeFromWhere, ConsumeType, ConsumerData, GroupRetryPolicyType, GrpcDescription,
    HeartbeatData, MessageModel, ProducerData, SubscriptionData, SubscriptionGroupConfig,
};
use remoting::java::{java_string_hash, subscribed_tags};

use super::names;
use super::receive::{BATCH_MAX, POLL_MS_MAX};
use crate::limits;
use crate::proto::{self, Duration, FilterExpression, RetryPolicy, Settings, Status};
use crate::proto::{client_type, code, filter_type};

/// The delays before the attempts of a group that has no policy, in seconds.
const RETRY_DELAYS: [i64; 18] = [
    1, 5, 10, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200,
];
const EXPRESSION_BYTES_MAX: usize = 64 << 10;
/// The limits of the front end: the groups of a connection, and the subscriptions of a group.
pub const TOPICS_MAX: usize = 2048;
const SUBSCRIPTIONS_BYTES_MAX: usize = 1 << 20;

pub fn producer_of(topic: &str) -> ProducerData {
    let group_name = topic.to_owned();
    ProducerData { group_name }
}

pub fn registration(
    client_id: &str,
    settings: &Settings,
    now_ms: i64,
) -> Result<HeartbeatData, Status> {
    let mut heartbeat = HeartbeatData {
        client_id: client_id.to_owned(),
        ..HeartbeatData::default()
    };
    match (
        settings.client_type.unwrap_or_default(),
        &settings.publishing,
        &settings.subscription,
    ) {
        (client_type::PRODUCER, Some(publishing), None) => {
            if publishing.topics.len() > TOPICS_MAX {
                let message = format!("a producer has at most {TOPICS_MAX} topics");
                return Err(Status::new(code::PAYLOAD_TOO_LARGE, message).at(limits::SETTINGS));
            }
            for topic in &publishing.topics {
                heartbeat
                    .producer_data_set
                    .push(producer_of(names::topic_named(&topic.name)?));
            }
        }
        (
            kind @ (client_type::PUSH_CONSUMER
            | client_type::SIMPLE_CONSUMER
            | client_type::LITE_PUSH_CONSUMER
            | client_type::LITE_SIMPLE_CONSUMER),
            None,
            Some(wanted),
        ) => {
            let (mut subscriptions, mut bytes) = (Vec::new(), 0);
            for entry in &wanted.subscriptions {
                let data = subscription(names::topic(&entry.topic)?, &entry.expression, now_ms)?;
                bytes += data.held_bytes();
                if bytes > SUBSCRIPTIONS_BYTES_MAX {
                    let message =
                        format!("the subscriptions exceed {SUBSCRIPTIONS_BYTES_MAX} bytes");
                    return Err(Status::new(code::PAYLOAD_TOO_LARGE, message).at(limits::SETTINGS));
                }
                subscriptions.push(data);
            }
            heartbeat.consumer_data_set.push(ConsumerData {
                consume_from_where: Some(ConsumeFromWhere::LastOffset),
                consume_type: Some(match kind {
                    client_type::SIMPLE_CONSUMER | client_type::LITE_SIMPLE_CONSUMER => {
                        ConsumeType::Actively
                    }
                    _ => ConsumeType::Passively,
                }),
                group_name: names::group(&wanted.group)?.to_owned(),
                message_model: Some(MessageModel::Clustering),
                subscription_data_set: subscriptions,
                unit_mode: false,
            });
        }
        (client_type::PULL_CONSUMER, ..) => {
            let message = "Troika has no pull consumers for gRPC";
            return Err(Status::new(code::NOT_IMPLEMENTED, message));
        }
        _ => {
            let message = "the settings are neither a producer's nor a consumer's";
            return Err(Status::new(code::UNRECOGNIZED_CLIENT_TYPE, message));
        }
    }
    Ok(heartbeat)
}

/// The memory that a registration takes.
pub fn held_bytes(registration: &HeartbeatData) -> usize {
    let topics = registration.producer_data_set.iter();
    let topics = topics.map(|it| size_of::<ProducerData>() + it.group_name.len());
    let consumers = registration.consumer_data_set.iter();
    let subscriptions = consumers.flat_map(|it| &it.subscription_data_set);
    topics
        .chain(subscriptions.map(SubscriptionData::held_bytes))
        .sum()
}

pub fn subscription(
    topic: &str,
    filter: &Option<FilterExpression>,
    version: i64,
) -> Result<SubscriptionData, Status> {
    let (kind, text) = filter.as_ref().map_or((filter_type::TAG, ""), |it| {
        (it.r#type, it.expression.as_str())
    });
    let mut data = SubscriptionData {
        topic: topic.to_owned(),
        sub_string: text.to_owned(),
        sub_version: version,
        ..SubscriptionData::default()
    };
    let is_valid = if kind == filter_type::SQL {
        data.expression_type = Some("SQL92".to_owned());
        !text.trim().is_empty()
    } else if matches!(text.trim(), "" | "*") {
        data.sub_string = "*".to_owned();
        true
    } else {
        data.tags_set = subscribed_tags(text).map(str::to_owned).collect();
        data.code_set = data
            .tags_set
            .iter()
            .map(|tag| java_string_hash(tag))
            .collect();
        !data.tags_set.is_empty()
    };
    if !is_valid || text.len() > EXPRESSION_BYTES_MAX {
        let message = format!(
            "expression format is not correct: the filter is empty, or exceeds {EXPRESSION_BYTES_MAX} bytes"
        );
        let refusal = Status::new(code::ILLEGAL_FILTER_EXPRESSION, message);
        return Err(refusal.at_if(text.len() > EXPRESSION_BYTES_MAX, "size of a selector"));
    }
    Ok(data)
}

pub fn attempts_max(group: &SubscriptionGroupConfig) -> i32 {
    group.retry_max_times.max(0).saturating_add(1)
}

/// The client's settings, with what the broker decides.
pub fn granted(mut settings: Settings, description: &GrpcDescription) -> Settings {
    if let Some(publishing) = &mut settings.publishing {
        publishing.max_body_size = description.body_bytes_max;
        publishing.validate_message_type = true;
        settings.backoff_policy = Some(RetryPolicy {
            max_attempts: 3,
            exponential_backoff: Some(exponential(10, 1000, 2)),
            customized_backoff: None,
        });
    }
    if let Some(subscription) = &mut settings.subscription {
        subscription.fifo = Some(description.group.consume_message_orderly);
        subscription.lite_subscription_quota = Some(description.group.lite_quota());
        subscription.max_lite_topic_size = Some(remoting::body::LITE_TOPIC_BYTES_MAX as i32);
        subscription.receive_batch_size = Some(BATCH_MAX);
        subscription.long_polling_timeout = Some(Duration::of_millis(POLL_MS_MAX));
        settings.backoff_policy = Some(retry_policy(&description.group));
    }
    settings.metric = Some(proto::Metric { on: false });
    settings
}

fn retry_policy(group: &SubscriptionGroupConfig) -> RetryPolicy {
    let policy = &group.group_retry_policy;
    let mut granted = RetryPolicy {
        max_attempts: attempts_max(group),
        ..RetryPolicy::default()
    };
    if policy.kind == Some(GroupRetryPolicyType::Exponential) {
        let given = policy.exponential_retry_policy.clone().unwrap_or_default();
        granted.exponential_backoff = Some(exponential(given.initial, given.max, given.multiplier));
    } else {
        let given = policy
            .customized_retry_policy
            .as_ref()
            .map(|it| it.next.clone());
        let delays = given.filter(|delays| !delays.is_empty());
        let delays = delays.unwrap_or_else(|| RETRY_DELAYS.map(|seconds| seconds * 1000).into());
        let next = delays.into_iter().map(Duration::of_millis).collect();
        granted.customized_backoff = Some(proto::CustomizedBackoff { next });
    }
    granted
}

fn exponential(initial_ms: i64, max_ms: i64, multiplier: i64) -> proto::ExponentialBackoff {
    proto::ExponentialBackoff {
        initial: Some(Duration::of_millis(initial_ms)),
        max: Some(Duration::of_millis(max_ms)),
        multiplier: multiplier as f32,
    }
}
