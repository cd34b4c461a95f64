//! The properties of MQTT 5 (section 2.2.2). They are checked once, and then kept as bytes.

use crate::MqttSender;
use crate::fields::{
    FIELD_BYTES_MAX, MqttReader, length_size, put_binary, put_length, put_short, put_text,
    text_size,
};
use crate::reason::{MqttMalformed, MqttReason, malformed, protocol_error, require};
use crate::topic::check_topic;

/// Valid encoded properties, without their length.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub struct MqttProperties<'a>(&'a [u8]);

/// What a list of properties belongs to.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum PropertyOwner {
    Connect,
    Will,
    ConnAck,
    Publish,
    /// The acknowledgements of PUBLISH, SUBSCRIBE and UNSUBSCRIBE.
    Ack,
    Subscribe,
    Unsubscribe,
    Disconnect,
    Auth,
}

const USER: u8 = 0x26;

macro_rules! put_value {
    (byte, $value:expr, $out:expr) => {
        $out.push($value)
    };
    (short, $value:expr, $out:expr) => {
        put_short($value, $out)
    };
    (long, $value:expr, $out:expr) => {
        $out.extend_from_slice(&$value.to_be_bytes())
    };
    (length, $value:expr, $out:expr) => {
        put_length($value as usize, $out)
    };
    (text, $value:expr, $out:expr) => {
        put_text($value, $out)
    };
    (binary, $value:expr, $out:expr) => {
        put_binary($value, $out)
    };
}

macro_rules! value_size {
    (length, $value:expr) => {
        length_size($value as usize)
    };
    (text, $value:expr) => {
        text_size($value)
    };
    (binary, $value:expr) => {
        2 + $value.len().min(FIELD_BYTES_MAX)
    };
    ($fixed:ident, $value:expr) => {
        size_of_val(&$value)
    };
}

macro_rules! properties {
    ($($id:literal $name:ident $getter:ident: $type:ty as $form:ident in $($owner:ident)|+,)*) => {
        /// Times are in seconds.
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum MqttProperty<'a> {
            $($name($type),)*
            /// A name and a value.
            User(&'a str, &'a str),
        }

        impl<'a> MqttProperty<'a> {
            fn read(reader: &mut MqttReader<'a>) -> Result<Self, MqttMalformed> {
                Ok(match reader.byte()? {
                    $($id => Self::$name(reader.$form()?),)*
                    USER => Self::User(reader.text()?, reader.text()?),
                    _ => return Err(malformed("a property has an unknown identifier")),
                })
            }

            fn id(&self) -> u8 {
                match self {
                    $(Self::$name(_) => $id,)*
                    Self::User(..) => USER,
                }
            }

            fn is_valid_in(&self, owner: PropertyOwner) -> bool {
                match self {
                    $(Self::$name(_) => matches!(owner, $(PropertyOwner::$owner)|+),)*
                    Self::User(..) => true,
                }
            }

            /// The number of bytes that [`Self::encode`] appends.
            pub fn size(self) -> usize {
                1 + match self {
                    $(Self::$name(value) => value_size!($form, value),)*
                    Self::User(name, value) => text_size(name) + text_size(value),
                }
            }

            pub fn encode(self, out: &mut Vec<u8>) {
                out.push(self.id());
                match self {
                    $(Self::$name(value) => put_value!($form, value, out),)*
                    Self::User(name, value) => {
                        put_text(name, out);
                        put_text(value, out);
                    }
                }
            }
        }

        impl<'a> MqttProperties<'a> {
            $(
                #[inline]
                pub fn $getter(self) -> Option<$type> {
                    self.iter().find_map(|property| match property {
                        MqttProperty::$name(value) => Some(value),
                        _ => None,
                    })
                }
            )*
        }
    };
}

properties! {
    0x01 PayloadFormat payload_format: u8 as byte in Publish | Will,
    0x02 MessageExpiry message_expiry: u32 as long in Publish | Will,
    0x03 ContentType content_type: &'a str as text in Publish | Will,
    0x08 ResponseTopic response_topic: &'a str as text in Publish | Will,
    0x09 CorrelationData correlation_data: &'a [u8] as binary in Publish | Will,
    0x0B SubscriptionId subscription_id: u32 as length in Publish | Subscribe,
    0x11 SessionExpiry session_expiry: u32 as long in Connect | ConnAck | Disconnect,
    0x12 AssignedClientId assigned_client_id: &'a str as text in ConnAck,
    0x13 ServerKeepAlive server_keep_alive: u16 as short in ConnAck,
    0x15 AuthenticationMethod authentication_method: &'a str as text in Connect | ConnAck | Auth,
    0x16 AuthenticationData authentication_data: &'a [u8] as binary in Connect | ConnAck | Auth,
    0x17 RequestProblemInformation request_problem_information: u8 as byte in Connect,
    0x18 WillDelay will_delay: u32 as long in Will,
    0x19 RequestResponseInformation request_response_information: u8 as byte in Connect,
    0x1A ResponseInformation response_information: &'a str as text in ConnAck,
    0x1C ServerReference server_reference: &'a str as text in ConnAck | Disconnect,
    0x1F ReasonString reason_string: &'a str as text in ConnAck | Ack | Disconnect | Auth,
    0x21 ReceiveMaximum receive_maximum: u16 as short in Connect | ConnAck,
    0x22 TopicAliasMaximum topic_alias_maximum: u16 as short in Connect | ConnAck,
    0x23 TopicAlias topic_alias: u16 as short in Publish,
    0x24 MaximumQos maximum_qos: u8 as byte in ConnAck,
    0x25 RetainAvailable retain_available: u8 as byte in ConnAck,
    0x27 MaximumPacketSize maximum_packet_size: u32 as long in Connect | ConnAck,
    0x28 WildcardsAvailable wildcards_available: u8 as byte in ConnAck,
    0x29 SubscriptionIdsAvailable subscription_ids_available: u8 as byte in ConnAck,
    0x2A SharedAvailable shared_available: u8 as byte in ConnAck,
}

impl MqttProperty<'_> {
    fn check_value(self) -> Result<(), MqttMalformed> {
        match self {
            Self::PayloadFormat(2..)
            | Self::RequestProblemInformation(2..)
            | Self::RequestResponseInformation(2..)
            | Self::MaximumQos(2..)
            | Self::RetainAvailable(2..)
            | Self::WildcardsAvailable(2..)
            | Self::SubscriptionIdsAvailable(2..)
            | Self::SharedAvailable(2..) => Err(protocol_error("a property is neither 0 nor 1")),
            Self::SubscriptionId(0) => Err(protocol_error("a subscription identifier is 0")),
            Self::ReceiveMaximum(0) => Err(protocol_error("the receive maximum is 0")),
            Self::MaximumPacketSize(0) => Err(protocol_error("the maximum packet size is 0")),
            Self::TopicAlias(0) => Err(MqttMalformed {
                reason: MqttReason::TOPIC_ALIAS_INVALID,
                what: "a topic alias is 0",
            }),
            Self::ResponseTopic(topic) => check_topic(topic)
                .map_err(|_| protocol_error("a response topic is empty or contains a wildcard")),
            _ => Ok(()),
        }
    }
}

impl<'a> MqttProperties<'a> {
    pub const EMPTY: MqttProperties<'static> = MqttProperties(&[]);

    /// Bytes that were checked before. Walking others ends at the first unreadable property.
    #[inline]
    pub const fn trusted(bytes: &'a [u8]) -> Self {
        MqttProperties(bytes)
    }

    /// Replaces the content of `buffer`.
    pub fn write<'p>(
        items: impl IntoIterator<Item = MqttProperty<'p>>,
        buffer: &'a mut Vec<u8>,
    ) -> Self {
        buffer.clear();
        items.into_iter().for_each(|item| item.encode(buffer));
        MqttProperties(buffer)
    }

    #[inline]
    pub const fn bytes(self) -> &'a [u8] {
        self.0
    }

    #[inline]
    pub const fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    #[inline]
    pub fn iter(self) -> impl Iterator<Item = MqttProperty<'a>> + Clone {
        let mut reader = MqttReader(self.0);
        std::iter::from_fn(move || match reader.0 {
            [] => None,
            _ => MqttProperty::read(&mut reader).ok(),
        })
    }

    /// The user properties in their order, with repeated names.
    pub fn users(self) -> impl Iterator<Item = (&'a str, &'a str)> + Clone {
        self.iter().filter_map(|property| match property {
            MqttProperty::User(name, value) => Some((name, value)),
            _ => None,
        })
    }

    /// Reads the length and checks the properties.
    #[inline]
    pub(crate) fn read(
        reader: &mut MqttReader<'a>,
        owner: PropertyOwner,
        sender: MqttSender,
    ) -> Result<Self, MqttMalformed> {
        let length = reader.length()?;
        let properties = MqttProperties(reader.take(length as usize)?);
        if !properties.is_empty() {
            properties.check(owner, sender)?;
        }
        Ok(properties)
    }

    fn check(self, owner: PropertyOwner, sender: MqttSender) -> Result<(), MqttMalformed> {
        let (mut reader, mut seen) = (MqttReader(self.0), 0_u64);
        while !reader.0.is_empty() {
            let property = MqttProperty::read(&mut reader)?;
            let misplaced = malformed("a packet has a property of another packet type");
            require(property.is_valid_in(owner), misplaced)?;
            property.check_value()?;
            let may_repeat = match (property, owner, sender) {
                // [MQTT-3.3.4-6]
                (MqttProperty::SubscriptionId(_), PropertyOwner::Publish, MqttSender::Client) => {
                    return Err(protocol_error(
                        "a client's PUBLISH has a subscription identifier",
                    ));
                }
                // [MQTT-3.14.2-2]
                (MqttProperty::SessionExpiry(_), PropertyOwner::Disconnect, MqttSender::Server) => {
                    return Err(protocol_error("a server's DISCONNECT has a session expiry"));
                }
                (MqttProperty::SubscriptionId(_), PropertyOwner::Publish, _)
                | (MqttProperty::User(..), ..) => true,
                _ => false,
            };
            let bit = 1 << property.id();
            require(
                may_repeat || seen & bit == 0,
                protocol_error("a property occurs twice"),
            )?;
            seen |= bit;
        }
        Ok(())
    }
}

impl std::fmt::Debug for MqttProperties<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
