//! The filters of a source (part 3, section 3.5.8), by their descriptors. Their keys are arbitrary.

use crate::{Amqp10Malformed, Descriptor, Map, Value, descriptor};

/// RabbitMQ's filters for streams have names only.
pub const STREAM_OFFSET_SPEC: &str = "rabbitmq:stream-offset-spec";
pub const STREAM_FILTER: &str = "rabbitmq:stream-filter";
pub const STREAM_MATCH_UNFILTERED: &str = "rabbitmq:stream-match-unfiltered";

#[derive(Clone, Copy, PartialEq, Debug)]
pub enum Filter<'a> {
    Selector(&'a str),
    NoLocal,
    Sql(&'a str),
    Properties(Map<'a>),
    ApplicationProperties(Map<'a>),
    DirectBinding(&'a str),
    TopicBinding(&'a str),
    HeadersBinding(Map<'a>),
    /// A text, an offset or a timestamp.
    StreamOffset(Value<'a>),
    /// A string, or a list of strings.
    StreamValues(Value<'a>),
    StreamMatchUnfiltered(bool),
    /// Null, not described, or with another descriptor. It must not be echoed.
    Unknown,
}

impl<'a> Filter<'a> {
    /// Reads a value of a source's filter set. It fails if a known filter has the wrong type.
    pub fn from_value(value: Value<'a>) -> Result<Self, Amqp10Malformed> {
        let Value::Described(described) = value else {
            return Ok(Self::Unknown);
        };
        let (name, value) = described.parts();
        let filter = match (name.code(), name) {
            (Some(descriptor::SELECTOR_FILTER), _) => value.as_str().map(Self::Selector),
            (Some(descriptor::NO_LOCAL_FILTER), _) => Some(Self::NoLocal),
            (Some(descriptor::SQL_FILTER), _) => value.as_str().map(Self::Sql),
            (Some(descriptor::PROPERTIES_FILTER), _) => value.as_map().map(Self::Properties),
            (Some(descriptor::APPLICATION_PROPERTIES_FILTER), _) => {
                value.as_map().map(Self::ApplicationProperties)
            }
            (Some(descriptor::DIRECT_BINDING_FILTER), _) => value.as_str().map(Self::DirectBinding),
            (Some(descriptor::TOPIC_BINDING_FILTER), _) => value.as_str().map(Self::TopicBinding),
            (Some(descriptor::HEADERS_BINDING_FILTER), _) => {
                value.as_map().map(Self::HeadersBinding)
            }
            (_, Descriptor::Name(STREAM_OFFSET_SPEC)) => Some(Self::StreamOffset(value)),
            (_, Descriptor::Name(STREAM_FILTER)) => Some(Self::StreamValues(value)),
            (_, Descriptor::Name(STREAM_MATCH_UNFILTERED)) => {
                value.as_bool().map(Self::StreamMatchUnfiltered)
            }
            _ => Some(Self::Unknown),
        };
        filter.ok_or(Amqp10Malformed::InvalidField("source", "filter"))
    }
}
