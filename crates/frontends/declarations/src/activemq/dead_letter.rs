//! What a JMS consumer sees of a dead letter.

use std::borrow::Cow;

use broker::record::{DeathReason, Envelope};
use openwire::primitive::{OpenwireValue, PrimitiveLimits, decode_map, encode_map};
use openwire::{Destination, JavaString, Message};

use super::names::{SubscriptionQueue, TOPICS};

/// ActiveMQ's text for an expired message; used if no client gave a cause.
const EXPIRED: &str = "java.lang.Throwable: Message Expired. Expiration:";

/// Adds the original destination and the cause of a dead letter, as ActiveMQ's dead-letter strategy
/// does.
pub fn add_dead_letter_properties(message: &mut Message<'_>, envelope: &Envelope<'_>) {
    let Some(death) = envelope.deaths.first() else {
        return;
    };
    message.original_destination = Some(match (death.address, death.keys.first()) {
        (TOPICS, Some(topic)) if SubscriptionQueue::of(death.queue).is_some() => {
            Destination::topic(&**topic)
        }
        // A redelivery goes to the queue of a subscription by its name.
        ("", _) if SubscriptionQueue::of(death.queue).is_some() => {
            let topic = message.original_destination.take();
            topic.unwrap_or_else(|| Destination::queue(death.queue))
        }
        _ => Destination::queue(death.queue),
    });
    if let Some(id) = message.transaction_id.take() {
        message.original_transaction_id = Some(id);
    }
    // A dead-letter strategy may give it a new time to live, and make it persistent.
    message.expiration = envelope.expires.map_or(0, |at| at.0.cast_signed());
    let was_transient = envelope.persistent && !message.persistent;
    message.persistent |= envelope.persistent;
    let limits = PrimitiveLimits::default();
    let mut properties = message
        .marshalled_properties
        .as_deref()
        .and_then(|bytes| decode_map(bytes, limits).ok())
        .unwrap_or_default();
    let mut set = |key: &str, value: OpenwireValue| {
        if !properties.iter().any(|(name, _)| *name == *key) {
            properties.push((JavaString::from(key), value));
        }
    };
    let expires = death.expires.map_or(0, |expires| expires.0.cast_signed());
    set("originalExpiration", OpenwireValue::Long(expires));
    if was_transient {
        set(
            "originalDeliveryMode",
            OpenwireValue::String("NON_PERSISTENT".into()),
        );
    }
    let cause = match (&death.cause, death.reason) {
        (Some(cause), _) => Some(cause.to_string()),
        (None, DeathReason::Expired) => death
            .expires
            .map(|expires| format!("{EXPIRED}{}", expires.0)),
        (None, DeathReason::Rejected) => None,
        (None, DeathReason::Overflow) => Some("java.lang.Throwable: Queue is full".to_owned()),
        (None, DeathReason::AttemptsExhausted) => {
            Some("java.lang.Throwable: Delivery attempts are exhausted".to_owned())
        }
    };
    if let Some(cause) = cause {
        set(
            "dlqDeliveryFailureCause",
            OpenwireValue::String(cause.into()),
        );
    }
    if !properties.is_empty() {
        let mut bytes = Vec::new();
        encode_map(&properties, &mut bytes);
        message.marshalled_properties = Some(Cow::Owned(bytes));
    }
}
