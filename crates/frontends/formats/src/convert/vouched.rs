//! The fields that the broker vouches for: the sender's user and address, the number of deliveries, and the times of
//! arrival and delivery. `docs/concepts/between-protocols.md` has the table.
//!
//! A sender could claim one in two ways:
//! - In the field itself. A front end asks `gateway::sender` before it stores the message.
//! - In a property with the name under which the consumers of some protocol read the field. Conversions and filters
//!   ask `VouchedName::of`, and leave such a property out.
//!
//! Caveats: a property stays if its name means something only in another protocol than that of its consumer. Stored
//! messages of earlier releases have the user id that an OpenWire sender gave them.

use std::borrow::Cow;

use openwire::Message;
use openwire::primitive::{OpenwireValue, PrimitiveLimits, PrimitiveMap, decode_map, encode_map};

use crate::language::StoredLanguage;

const JMS_USER: &str = "JMSXUserID";
pub const ROCKETMQ_USER: &str = "TROIKA_USER";
/// A quorum queue counts in these AMQP headers.
pub(crate) const ACQUIRED_COUNT: &str = "x-acquired-count";
pub(crate) const DELIVERY_COUNT: &str = "x-delivery-count";

/// A name under which consumers read what the broker vouches for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct VouchedName {
    /// The protocol of those consumers. STOMP has the names of both OpenWire and AMQP.
    pub language: StoredLanguage,
    pub is_user: bool,
}

impl VouchedName {
    #[inline]
    pub fn of(name: &str) -> Option<VouchedName> {
        let (language, is_user) = match name {
            JMS_USER => (StoredLanguage::Openwire, true),
            "JMSXDeliveryCount"
            | "JMSRedelivered"
            | "JMSXRcvTimestamp"
            | "JMSActiveMQBrokerInTime"
            | "JMSActiveMQBrokerOutTime" => (StoredLanguage::Openwire, false),
            // This header replaces a user id that is too long for its field.
            "x-user-id"
            | ACQUIRED_COUNT
            | DELIVERY_COUNT
            | "x-stream-offset"
            | "x-death"
            | "x-first-death-queue"
            | "x-first-death-reason"
            | "x-first-death-exchange"
            | "x-last-death-queue"
            | "x-last-death-reason"
            | "x-last-death-exchange" => (StoredLanguage::Amqp, false),
            ROCKETMQ_USER => (StoredLanguage::Rocketmq, true),
            "__BORNHOST" => (StoredLanguage::Rocketmq, false),
            _ => return None,
        };
        Some(VouchedName { language, is_user })
    }

    /// Whether a conversion to this protocol must leave out a property with this name.
    pub fn is_claim_in(language: StoredLanguage, name: &str) -> bool {
        VouchedName::of(name).is_some_and(|vouched| vouched.language == language)
    }

    /// `Some` if filters must not see the property with this name in a message of this protocol.
    #[inline]
    pub fn foreign_to(language: StoredLanguage, name: &str) -> Option<VouchedName> {
        VouchedName::of(name).filter(|vouched| vouched.language != language)
    }
}

/// Whether an OpenWire message has the property `JMSXUserID`, which clients read if the field is empty. Unreadable
/// properties may hide it.
#[inline]
pub fn has_user_property(message: &Message<'_>) -> bool {
    // Java also reads an X that is encoded in two or three bytes.
    let may_have = |bytes: &&[u8]| bytes.contains(&b'X') || !bytes.is_ascii();
    let bytes = message.marshalled_properties.as_deref().filter(may_have);
    bytes.is_some_and(
        |bytes| match PrimitiveMap::parse(bytes, PrimitiveLimits::default()) {
            Ok(mut entries) => {
                entries.any(|entry| entry.map_or(true, |(name, _)| name.to_str() == JMS_USER))
            }
            Err(_) => true,
        },
    )
}

/// Moves that property to the field, where conversions find it.
pub fn lift_user_property(message: &mut Message<'_>) {
    let bytes = message.marshalled_properties.as_deref().unwrap_or_default();
    let Ok(mut properties) = decode_map(bytes, PrimitiveLimits::default()) else {
        return;
    };
    for (_, value) in properties.extract_if(.., |(name, _)| name.to_str() == JMS_USER) {
        if let OpenwireValue::String(claimed) = value {
            message.user_id.get_or_insert(claimed);
        }
    }
    let mut bytes = Vec::new();
    encode_map(&properties, &mut bytes);
    message.marshalled_properties = Some(Cow::Owned(bytes));
}
