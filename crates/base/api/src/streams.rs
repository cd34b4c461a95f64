//! The publishers, consumers, groups and stored offsets of streams: requests and answers. The rows of clients have the
//! fields of RabbitMQ's plugin, and a few more.

use std::collections::BTreeMap;

use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

use crate::question::Question;
use crate::rabbitmq::{ConsumedQueue, FreeFields};
use crate::request::{ControlRequest, default_vhost};

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum StreamQuery {
    Show {
        #[serde(default = "default_vhost")]
        vhost: String,
        name: String,
    },
    /// Returns all stored offsets and sequences, as rows.
    Tracking {
        #[serde(default = "default_vhost")]
        vhost: String,
        name: String,
    },
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StreamChange {
    #[serde(default = "default_vhost")]
    pub vhost: String,
    /// Of a stream or a super stream.
    pub name: String,
    pub action: StreamAction,
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum StreamAction {
    AddSuperStream {
        partitions: SuperStreamPartitions,
        /// Those of the stream protocol, such as `max-age`.
        #[serde(default)]
        arguments: BTreeMap<String, String>,
    },
    /// With its partitions and their messages.
    DeleteSuperStream,
    /// All or none, and at most 4,096.
    Track(Vec<TrackingChange>),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum SuperStreamPartitions {
    /// Their keys are the numbers from 0.
    Count(u64),
    /// Separated by commas.
    BindingKeys(String),
}

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TrackingChange {
    pub r#type: TrackingType,
    pub name: String,
    /// `None` deletes it.
    pub value: Option<u64>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum TrackingType {
    /// What a consumer has stored.
    Offset,
    /// The last publishing id of a publisher.
    Writer,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StreamTrackingRow {
    pub r#type: TrackingType,
    pub name: String,
    pub value: u64,
    /// The messages after a stored offset.
    pub lag: Option<u64>,
}

/// The same by name. The parameter `type` chooses one of the two.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitStreamTracking {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub offsets: Option<BTreeMap<String, u64>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writers: Option<BTreeMap<String, u64>>,
}

/// The stream and the connection of a publisher or consumer.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StreamClientFields {
    pub queue: ConsumedQueue,
    pub connection_details: StreamConnectionDetails,
    /// The name of `queue`.
    pub stream: String,
    /// The client's name for itself.
    pub client: String,
    /// Not in the HTTP API.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection_pid: Option<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StreamConnectionDetails {
    pub name: String,
    pub user: String,
    pub node: String,
    pub peer_host: String,
    pub peer_port: u16,
}

/// The numbers count messages.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StreamPublisherRow {
    #[serde(flatten)]
    pub place: StreamClientFields,
    pub publisher_id: u8,
    /// The name under which its messages are de-duplicated, or empty.
    pub reference: String,
    pub published: u64,
    pub confirmed: u64,
    pub errored: u64,
}

/// A subscription of the stream protocol.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct StreamConsumerRow {
    #[serde(flatten)]
    pub place: StreamClientFields,
    pub subscription_id: u8,
    /// In chunks.
    pub credits: u32,
    pub consumed: u64,
    /// Of the last message that it got; before the first, where it begins. 0 while it waits.
    pub offset: u64,
    /// The messages that it has yet to get.
    pub offset_lag: u64,
    pub active: bool,
    /// `up`, or in a group `single_active` or `waiting`.
    pub activity_status: String,
    /// Of a single active consumer.
    pub group: Option<String>,
    pub properties: FreeFields,
}

/// The single active consumers of a stream that have one name.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StreamGroupRow {
    pub stream: String,
    pub reference: String,
    /// -1 outside of a super stream.
    pub partition_index: i64,
    pub consumers: usize,
    /// The client of the active member; `null` during a handover.
    pub active: Option<String>,
    pub offset_lag: Option<u64>,
}

/// A stream with its clients of the stream protocol.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ShownStream {
    /// Equal to `next_offset` if the stream is empty.
    pub first_offset: u64,
    pub last_chunk_offset: u64,
    pub next_offset: u64,
    /// Consumers of all protocols.
    pub readers: u32,
    pub publishers: Vec<StreamPublisherRow>,
    /// The members of a group are together, in the order in which they joined.
    pub consumers: Vec<StreamConsumerRow>,
    /// The first 500 stored offsets and sequences, if the user may read the stream.
    pub tracking: Vec<StreamTrackingRow>,
    pub has_more_tracking: bool,
}

pub fn show_stream(vhost: String, name: String) -> Question<IgnoredAny, ShownStream> {
    Question::new(ControlRequest::Stream(StreamQuery::Show { vhost, name }))
}

pub fn tracking(vhost: String, name: String) -> Question<StreamTrackingRow, IgnoredAny> {
    Question::new(ControlRequest::Stream(StreamQuery::Tracking {
        vhost,
        name,
    }))
}
