//! ACK and NACK.
//!
//! With `ack:client` a frame covers the earlier messages of its subscription. In RabbitMQ it also covers those of the
//! connection's other subscriptions, which the client may not have processed.

use std::fmt;

use amqp::{DeliveryTag, Method};
use declarations::rabbitmq::error::AmqpError;
use stomp::{StompCommand, StompFrame, StompVersion};

use super::advisories::ADVISORY_TAGS;
use super::error::{AdapterError, AdapterResult};
use super::headers::flag;
use super::subscriptions::SettledScope;
use super::{StompAdapter, call};
use crate::connection::{AmqpConnection, AmqpScope};
use crate::settling::Settlement;

const SEPARATOR: &str = "@@";

/// The `message-id` of a delivery, in RabbitMQ's form.
pub(super) struct DeliveryName<'a> {
    pub consumer_tag: &'a str,
    pub session: &'a str,
    pub delivery_tag: u64,
}

/// An ACK or NACK that was checked.
#[derive(Clone, Copy)]
pub(super) struct NamedSettlement {
    pub subscription: u64,
    delivery_tag: u64,
    settlement: Settlement,
}

impl<'a> DeliveryName<'a> {
    pub fn parse(text: &'a str) -> Option<DeliveryName<'a>> {
        let (rest, number) = text.rsplit_once(SEPARATOR)?;
        let (consumer_tag, session) = rest.rsplit_once(SEPARATOR)?;
        Some(DeliveryName {
            consumer_tag,
            session,
            delivery_tag: number.trim().parse().ok()?,
        })
    }
}

impl fmt::Display for DeliveryName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (tag, session, number) = (self.consumer_tag, self.session, self.delivery_tag);
        write!(f, "{tag}{SEPARATOR}{session}{SEPARATOR}{number}")
    }
}

impl StompAdapter {
    pub(super) fn acknowledge(
        &mut self,
        frame: &StompFrame<'_>,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) -> AdapterResult<()> {
        let named = self.named_settlement(frame, scope)?;
        if self.enlist(frame, named)? {
            self.confirm_now(conn, scope);
        } else {
            self.settle(named, conn, scope);
            self.confirm_later(conn, scope);
        }
        Ok(())
    }

    fn named_settlement(
        &mut self,
        frame: &StompFrame<'_>,
        scope: &AmqpScope<'_, '_>,
    ) -> AdapterResult<NamedSettlement> {
        let header = match self.decoder.version {
            StompVersion::V1_2 => "id",
            StompVersion::V1_0 | StompVersion::V1_1 => "message-id",
        };
        let text = frame.header(header).ok_or_else(|| {
            let detail = format!("{} needs the header {header}", frame.command.name());
            AdapterError::frame("Missing header", detail)
        })?;
        // The tags of an earlier connection would name other messages.
        let name = DeliveryName::parse(text).filter(|name| name.session == self.session_name);
        let name = name.ok_or_else(|| AdapterError::header(header, text))?;
        let (number, subscription) =
            self.subscriptions
                .tagged(name.consumer_tag)
                .ok_or_else(|| {
                    let detail = format!("The message {text} has no subscription");
                    AdapterError::frame("Subscription not found", detail)
                })?;
        let is_advisory = subscription.is_watcher && name.delivery_tag >= ADVISORY_TAGS;
        // No delivery has the tag 0.
        let delivery_tag = if is_advisory { 0 } else { name.delivery_tag };
        if !is_advisory
            && subscription.settled_scope != SettledScope::Nothing
            && !subscription.unsettled.contains(&delivery_tag)
        {
            let text = format!("unknown delivery tag {delivery_tag}");
            return Err(AmqpError::precondition(text).into());
        }
        let settlement = match frame.command {
            StompCommand::Nack => Settlement::nack(
                flag(frame, "requeue")?.unwrap_or(scope.shared.stomp.default_nack_requeue),
            ),
            _ => Settlement::Acknowledge,
        };
        Ok(NamedSettlement {
            subscription: number,
            delivery_tag,
            settlement,
        })
    }

    /// Settles those of the covered messages that are still unsettled.
    pub(super) fn settle(
        &mut self,
        named: NamedSettlement,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        let Some(subscription) = self.subscriptions.get_mut(named.subscription) else {
            return;
        };
        let last = named.delivery_tag;
        let first = match subscription.settled_scope {
            SettledScope::Cumulative => 0,
            SettledScope::Individual | SettledScope::Automatic | SettledScope::Nothing => last,
        };
        while let Some(tag) = subscription.unsettled.range(first..=last).next().copied() {
            subscription.unsettled.remove(&tag);
            if self.jms.reports_deliveries {
                let is_acknowledged = named.settlement == Settlement::Acknowledge;
                (subscription.unconsumed).settle(
                    (conn.session, named.subscription, tag),
                    is_acknowledged,
                    scope,
                );
            }
            settle_one(tag, named.settlement, conn, scope);
        }
    }

    /// Returns the messages of a subscription that has ended, unless a transaction names it.
    pub(super) fn release_if_ended(
        &mut self,
        number: u64,
        conn: &mut AmqpConnection,
        scope: &mut AmqpScope<'_, '_>,
    ) {
        for tag in self.subscriptions.remove_if_unused(number) {
            settle_one(tag, Settlement::Requeue, conn, scope);
        }
    }
}

fn settle_one(
    tag: u64,
    settlement: Settlement,
    conn: &mut AmqpConnection,
    scope: &mut AmqpScope<'_, '_>,
) {
    let (delivery_tag, multiple) = (DeliveryTag(tag), false);
    let method = match settlement {
        Settlement::Acknowledge => Method::BasicAck {
            delivery_tag,
            multiple,
        },
        Settlement::Requeue | Settlement::RequeueFailed | Settlement::Reject => Method::BasicNack {
            delivery_tag,
            multiple,
            requeue: settlement != Settlement::Reject,
        },
    };
    call(method, conn, scope);
}
