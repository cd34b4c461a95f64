//! The JSON schemas of what the HTTP API reads and answers.
//!
//! Each operation names the types of its body and its answer, which are [`Described`]. The OpenAPI
//! description refers to their [`SCHEMAS`], and the console has the same types in TypeScript.
//!
//! Both files are generated and committed, so that only the tests of this crate compile the generator.
//! A test fails if one is stale; `TROIKA_RENEW=1 cargo test -p api schema` writes them again.

#[cfg(test)]
mod generate;
#[cfg(test)]
mod typescript;

use std::marker::PhantomData;

use crate::rabbitmq::NoItems;
use crate::{
    answer, bodies, bridge, cluster, definitions, definitions_plan, live, message_request, mqtt,
    object_request, rabbitmq, replay, report, streams, take_over, timeline,
};

/// An object with the schema of each type, by name.
pub const SCHEMAS: &str = include_str!("schema/schemas.json");
/// With the name of a type, it refers to its schema.
pub const REFERENCE_PREFIX: &str = "#/components/schemas/";

/// The form of the body of a request or of an answer.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum BodyShape {
    Empty,
    /// JSON of one of the [`SCHEMAS`].
    Named(&'static str),
    List(&'static BodyShape),
    EmptyList,
    /// A list, or one page of it if the request asks for one.
    Rows(&'static BodyShape),
    /// This, or no body.
    Optional(&'static BodyShape),
    /// A string in JSON.
    Text,
    /// An object that no type describes.
    Object,
    /// No JSON, but this media type.
    Media(&'static str),
}

/// A type that the HTTP API reads or answers with.
pub trait Described {
    const SHAPE: BodyShape;
}

/// A list that clients can sort, page and reduce to some columns.
pub struct RowList<Row>(PhantomData<Row>);

pub struct PlainText;

/// Server-sent events.
pub struct EventStream;

/// An [`AnswerLine`](crate::request::AnswerLine) on each line.
pub struct AnswerLines;

impl<Row: Described> Described for RowList<Row> {
    const SHAPE: BodyShape = BodyShape::Rows(&Row::SHAPE);
}

impl<T: Described> Described for Vec<T> {
    const SHAPE: BodyShape = BodyShape::List(&T::SHAPE);
}

impl<T: Described> Described for Option<T> {
    const SHAPE: BodyShape = BodyShape::Optional(&T::SHAPE);
}

macro_rules! shapes {
    ($($described:ty => $shape:expr,)+) => {
        $(impl Described for $described {
            const SHAPE: BodyShape = $shape;
        })+
    };
}

shapes! {
    () => BodyShape::Empty,
    NoItems => BodyShape::EmptyList,
    String => BodyShape::Text,
    PlainText => BodyShape::Media("text/plain"),
    EventStream => BodyShape::Media("text/event-stream"),
    AnswerLines => BodyShape::Media("application/x-ndjson"),
}

/// Makes types [`Described`], and for the tests a function that adds them to a generator. So each
/// name in a shape has a schema.
macro_rules! named {
    ($add:ident: $($module:ident::{$($name:ident,)+})+) => {
        shapes! { $($($module::$name => BodyShape::Named(stringify!($name)),)+)+ }

        #[cfg(test)]
        fn $add(generator: &mut schemars::SchemaGenerator) {
            $($(generator.subschema_for::<$module::$name>();)+)+
        }
    };
}

named! {
    add_answers:
    answer::{
        AuditRow, CertificateRow, ChangeOutcome, DeadLetterRow, DestinationRow, Diagnosis, DiskReport,
        ConsumerRow, Explanation, FlowGraph, FoundMessages, GroupRow, LogExcerpt, MessageRow, PolicyPreview, RightsRow,
        DamageSummary, LastBackup, MemoryOfNodes, SettingRow, RatedGroup, RatedTopic, TopicRow, TransferOutcome,
        BrokerList, CountedMessages, SentMessage,
    }
    bridge::{
        BridgeRow, PeerTestRow,
    }
    cluster::{
        ClusterStatus,
    }
    definitions::{
        ApproximatedImport, ImportPreview,
    }
    definitions_plan::{
        DefinitionsPlan,
    }
    live::{
        TailedMessages,
    }
    mqtt::{
        MqttSessionRow, MqttSubscriptionRow, RetainedRow, ShownMqttSession,
    }
    streams::{
        RabbitStreamTracking, ShownStream, StreamConsumerRow, StreamPublisherRow,
    }
    rabbitmq::{
        ConsoleLogin, ConsoleLogout, ConsoleSignOnStart, ConsoleSignOns,
        HealthCheck, RabbitBinding, RabbitChannel, RabbitChannelDetails,
        RabbitClusterName, RabbitConnection, RabbitConsumer, RabbitDefinitions,
        RabbitDeprecatedFeature, RabbitError, RabbitExchange, RabbitExchangeDetails,
        RabbitFeatureFlag, RabbitFederationLink, RabbitIdentity, RabbitLogin, RabbitLoginAttempts, RabbitMemory,
        RabbitMember, RabbitMessage, RabbitOverview, RabbitPage, RabbitParameter,
        RabbitPasswordHash, RabbitPermission, RabbitPolicy, RabbitPublished, RabbitQueue,
        RabbitQueueDetails, RabbitReplica, RabbitSession, RabbitShovel, RabbitTopicPermission, RabbitUser,
        RabbitUserConnection, RabbitUserLimits, RabbitVhostLimits,
        RabbitVhostParameter, RabbitVhostTotals, SecretKeyState,
    }
    take_over::{
        TakeOverAnswer,
    }
    timeline::{
        FoundTimelines,
    }
    replay::{
        ReplayPreview, ReplayRow, ShownHistory,
    }
    report::{
        ServerReport,
    }
}

named! {
    add_bodies:
    bodies::{GroupFields, TopicFields, TransferFields,}
    message_request::{ExplainRequest, ScheduledSelection,}
    object_request::{GroupReset,}
    replay::{ReplayRequest,}
}
