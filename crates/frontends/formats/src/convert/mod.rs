//! Converts messages between protocols. One module per direction reads a [`PortableMessage`] from a
//! stored record or writes one for delivery. `docs/protocols/` has the tables for users.
//! Conversion never fails. `vouched` keeps senders from forging the fields that the broker vouches for.
//!
//! Each `from_<protocol>` module offers `pub fn portable<'a>(record: &Record<'a>) ->
//! PortableMessage<'a>`; each `to_<protocol>` module writes one for delivery. The two versions of AMQP have more in
//! common than that form holds, so they also convert directly.

mod amqp10_extras;
pub(crate) mod amqp10_to_amqp;
pub(crate) mod amqp_to_amqp10;
pub mod from_amqp;
pub mod from_amqp10;
pub mod from_mqtt;
pub mod from_openwire;
pub mod from_rocketmq;
pub mod json;
mod owned;
pub mod to_amqp;
pub(crate) mod to_amqp10;
pub(crate) mod to_mqtt;
pub mod to_openwire;
pub mod to_rocketmq;
pub mod vouched;

use std::borrow::Cow;

use broker::id::Millis;
use broker::record::Record;

use crate::language::StoredLanguage;
use crate::trace_context::carrying;

/// A protocol-independent message. Writers drop what their protocol cannot represent, in a fixed
/// order, and add a marker.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct PortableMessage<'a> {
    pub body: PortableBody<'a>,
    pub persistent: bool,
    /// Only JMS clients see it.
    pub mqtt_qos: Option<u8>,
    /// The fields of an AMQP 1.0 message that only JMS clients see, under ActiveMQ's names.
    pub amqp10_fields: Vec<(Cow<'a, str>, PortableValue<'a>)>,
    pub priority: Option<u8>,
    pub message_id: Option<Cow<'a, str>>,
    pub correlation_id: Option<Cow<'a, str>>,
    pub reply_to: Option<ReplyDestination<'a>>,
    /// The application's message type, such as JMSType.
    pub kind: Option<Cow<'a, str>>,
    pub timestamp: Option<Millis>,
    pub expires: Option<Millis>,
    pub user: Option<Cow<'a, str>>,
    /// Ordering key: a JMS group or a RocketMQ sharding key.
    pub group: Option<Cow<'a, str>>,
    pub group_sequence: Option<i32>,
    /// RocketMQ's search keys, separated by spaces.
    pub keys: Option<Cow<'a, str>>,
    pub content_type: Option<Cow<'a, str>>,
    pub content_encoding: Option<Cow<'a, str>>,
    /// In the order of the original, but a trace context comes first.
    pub properties: Vec<(Cow<'a, str>, PortableValue<'a>)>,
}

#[derive(Clone, PartialEq, Debug, Default)]
pub enum PortableBody<'a> {
    #[default]
    None,
    Text(Cow<'a, str>),
    Bytes(Cow<'a, [u8]>),
    Map(Vec<(Cow<'a, str>, PortableValue<'a>)>),
    List(Vec<PortableValue<'a>>),
    /// A serialized object of some runtime, such as Java; passed on as bytes.
    Object(Cow<'a, [u8]>),
}

#[derive(Clone, PartialEq, Debug)]
pub enum PortableValue<'a> {
    Null,
    Bool(bool),
    Byte(i8),
    Short(i16),
    Int(i32),
    Long(i64),
    Float(f32),
    Double(f64),
    Char(u16),
    Text(Cow<'a, str>),
    Bytes(Cow<'a, [u8]>),
    Map(Vec<(Cow<'a, str>, PortableValue<'a>)>),
    List(Vec<PortableValue<'a>>),
    Timestamp(Millis),
}

/// The address for replies.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ReplyDestination<'a> {
    Queue(Cow<'a, str>),
    /// A key on the topic address.
    Topic(Cow<'a, str>),
    /// An address and a key.
    Address {
        address: Cow<'a, str>,
        key: Cow<'a, str>,
    },
}

/// The priority of a message for JMS clients if its sender gave none. AMQP clients see none.
pub const JMS_PRIORITY_DEFAULT: u8 = 4;

/// Converts a record of any protocol.
pub fn portable<'a>(record: &Record<'a>) -> PortableMessage<'a> {
    let mut portable = match StoredLanguage::of(record) {
        StoredLanguage::Amqp => from_amqp::portable(record),
        StoredLanguage::Openwire => from_openwire::portable(record),
        StoredLanguage::Rocketmq => from_rocketmq::portable(record),
        StoredLanguage::Amqp10 => from_amqp10::portable(record),
        StoredLanguage::Mqtt => from_mqtt::portable(record),
        StoredLanguage::Note => bare_bytes(record),
    };
    carrying::put_first(&mut portable.properties);
    portable
}

/// Whether the body of a record is compressed, so that its common form can be far larger.
pub fn may_inflate(record: &Record<'_>) -> bool {
    match StoredLanguage::of(record) {
        StoredLanguage::Openwire => from_openwire::may_inflate(record),
        StoredLanguage::Rocketmq => from_rocketmq::may_inflate(record),
        StoredLanguage::Amqp
        | StoredLanguage::Amqp10
        | StoredLanguage::Mqtt
        | StoredLanguage::Note => false,
    }
}

/// A record whose format is unknown or unreadable.
fn bare_bytes<'a>(record: &Record<'a>) -> PortableMessage<'a> {
    PortableMessage {
        body: PortableBody::Bytes(Cow::Borrowed(record.body())),
        persistent: record.envelope.persistent,
        timestamp: Some(record.envelope.received),
        ..PortableMessage::default()
    }
}

/// A UTF-16 unit as text; half of a surrogate pair becomes the replacement character.
pub fn character(unit: u16) -> String {
    char::from_u32(unit.into())
        .unwrap_or(char::REPLACEMENT_CHARACTER)
        .to_string()
}
