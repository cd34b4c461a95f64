//! Applies the [`RedeliveryPlugin`] to rejected messages, and shows its delays to consumers.

use broker::command_batch::Positions;
use declarations::activemq::destination::DestinationName;
use jms::RedeliveryPlugin;
use openwire::primitive::{OpenwireValue, PrimitiveLimits, decode_map};
use openwire::{Message, MessageAck};

use crate::consume::ack_range::AckedMessages;
use crate::consume::consumer::OpenwireConsumer;
use crate::wire::codec::encoded_map;
use crate::wire::scope::OpenwireScope;

/// Java clients do not compare the counter of a message with their own limit if it has this property.
const DELAY_PROPERTY: &str = "redeliveryDelay";

/// Settles those of the rejected messages that the plugin redelivers or discards. The rest are dead letters.
pub(crate) fn redeliver(
    consumer: &mut OpenwireConsumer,
    rejected: &AckedMessages,
    ack: &MessageAck,
    scope: &mut OpenwireScope<'_, '_>,
) {
    let Some(plugin) = &scope.jms.settings.plugins.redelivery else {
        return;
    };
    let (session, cx) = (scope.session, &mut *scope.cx);
    let destination = ack.destination.as_ref();
    let destination = destination.or(consumer.info.destination.as_ref());
    let named = destination.map(|it| DestinationName::new(it.kind, &it.physical_name.to_str()));
    let topology = cx.topology;
    consumer.dispatched.settle_some(rejected, |message| {
        if let Some((id, position)) = message.to_settle()
            && let Some(queue) = topology.queue_by_id(id)
            && message.expires.is_none_or(|at| at > cx.now)
            && let Some(outcome) =
                plugin.outcome(&queue.spec, named.as_ref(), message.redeliveries, cx)
        {
            cx.settle(session, id, Positions::One(position), outcome);
            return true;
        }
        false
    });
}

/// Adds the delay to a message that is at its destination after `redeliveries`.
pub(crate) fn add_delay(plugin: &RedeliveryPlugin, message: &mut Message<'_>, redeliveries: u32) {
    let (Some(before), Some(place)) = (redeliveries.checked_sub(1), &message.destination) else {
        return;
    };
    let delay_ms = plugin.delay_ms(place.kind, &place.physical_name.to_str(), before);
    let bytes = message.marshalled_properties.as_deref();
    let decoded = bytes.map(|bytes| decode_map(bytes, PrimitiveLimits::default()));
    let Ok(mut properties) = decoded.unwrap_or(Ok(Vec::new())) else {
        return;
    };
    properties.retain(|(name, _)| *name != *DELAY_PROPERTY);
    let delay = OpenwireValue::Long(delay_ms.cast_signed());
    properties.push((DELAY_PROPERTY.into(), delay));
    message.marshalled_properties = encoded_map(&properties);
}
