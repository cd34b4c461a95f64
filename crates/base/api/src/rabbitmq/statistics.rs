//! Counters and their rates. The rate of a counter `x` is in `x_details`.

use serde::{Deserialize, Serialize};

/// How a counter changes. The samples and their averages are there if the request asks for them.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RateDetails {
    /// Per second, with one decimal place.
    pub rate: f64,
    /// Newest first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub samples: Option<Vec<RateSample>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub avg: Option<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub avg_rate: Option<f64>,
}

impl RateDetails {
    pub fn of(rate: f64) -> RateDetails {
        RateDetails {
            rate,
            ..RateDetails::default()
        }
    }
}

#[derive(Clone, Debug, Copy, PartialEq, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RateSample {
    pub sample: u64,
    /// Milliseconds since 1970.
    pub timestamp: u64,
}

/// Messages since the start of the server. Queues have no counters of confirmed and unroutable ones.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct MessageStats {
    pub publish: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub publish_details: Option<RateDetails>,
    pub deliver: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub deliver_details: Option<RateDetails>,
    pub deliver_no_ack: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub deliver_no_ack_details: Option<RateDetails>,
    pub get: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub get_details: Option<RateDetails>,
    pub get_no_ack: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub get_no_ack_details: Option<RateDetails>,
    pub get_empty: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub get_empty_details: Option<RateDetails>,
    pub deliver_get: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub deliver_get_details: Option<RateDetails>,
    pub redeliver: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub redeliver_details: Option<RateDetails>,
    pub ack: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub ack_details: Option<RateDetails>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub confirm: Option<u64>,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub confirm_details: Option<RateDetails>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub return_unroutable: Option<u64>,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub return_unroutable_details: Option<RateDetails>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drop_unroutable: Option<u64>,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub drop_unroutable_details: Option<RateDetails>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ExchangeStats {
    pub publish_in: u64,
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    pub publish_in_details: Option<RateDetails>,
}

/// The messages in several queues.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueTotals {
    pub messages: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_details: Option<RateDetails>,
    pub messages_ready: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_ready_details: Option<RateDetails>,
    pub messages_unacknowledged: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages_unacknowledged_details: Option<RateDetails>,
}

/// How often clients have opened, closed, declared and deleted objects.
#[derive(Clone, Debug, Default, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChurnRates {
    pub connection_created: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_created_details: Option<RateDetails>,
    pub connection_closed: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_closed_details: Option<RateDetails>,
    pub channel_created: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channel_created_details: Option<RateDetails>,
    pub channel_closed: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub channel_closed_details: Option<RateDetails>,
    pub queue_declared: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_declared_details: Option<RateDetails>,
    pub queue_created: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_created_details: Option<RateDetails>,
    pub queue_deleted: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue_deleted_details: Option<RateDetails>,
}
