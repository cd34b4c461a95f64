//! What JMS clients learn of the deliveries to this client: advisories, and the counts of statistics.

use std::collections::BTreeMap;

use broker::event::Delivery;
use broker::id::SessionId;
use broker::limits_met::Limit;
use declarations::activemq::destination::DestinationName;
use jms::{
    Advisory, CONSUMED_ADVISORY_BYTES_MAX, ClientNotice, ForeignDelivery, MessageEvent,
    destination_in,
};
use openwire::DestinationKind;

use super::StompAdapter;
use super::send::is_jms_topic;
use super::subscriptions::SettledScope;
use crate::connection::AmqpScope;

/// The MessageConsumed advisories of a subscription that wait for an ACK, by delivery tag.
#[derive(Default)]
pub(super) struct UnconsumedAdvisories {
    by_tag: BTreeMap<u64, Advisory>,
    pub bytes: usize,
}

impl UnconsumedAdvisories {
    /// A delivery of the subscription with this number was settled.
    #[cold]
    pub fn settle(
        &mut self,
        (session, number, tag): (SessionId, u64, u64),
        is_acknowledged: bool,
        scope: &AmqpScope<'_, '_>,
    ) {
        let (jms, advisory) = (&scope.shared.jms, self.by_tag.remove(&tag));
        self.bytes -= advisory.as_ref().map_or(0, Advisory::size);
        jms.notify(
            scope.cx.names,
            ClientNotice::Settled(session, number, is_acknowledged),
        );
        if let Some(advisory) = advisory.filter(|_| is_acknowledged) {
            jms.notify(scope.cx.names, ClientNotice::Advised(advisory));
        }
    }
}

impl StompAdapter {
    /// A message was sent to the subscription with this number.
    #[cold]
    pub(super) fn report_delivery(
        &mut self,
        delivery: &Delivery,
        (number, tag): (u64, u64),
        scope: &AmqpScope<'_, '_>,
    ) {
        let subscription = self.subscriptions.get_mut(number);
        let subscription = subscription.filter(|it| it.settled_scope != SettledScope::Nothing);
        let (Some(subscription), Some(record)) = (subscription, scope.cx.delivered(delivery))
        else {
            return;
        };
        let sent = &record.envelope;
        let place = if subscription.is_of_topic && is_jms_topic((sent.address, sent.key)) {
            Some(DestinationName::new(DestinationKind::Topic, sent.key))
        } else {
            destination_in(delivery.queue, delivery.message, scope.cx)
        };
        let Some(place) = place else { return };
        let jms = scope.shared.jms.state(scope.cx.names);
        let wanted = jms.settings.policies.of(&place).advisories;
        let stored = |event| jms.advisory_of_stored(event, &place, delivery.message, scope.cx);
        let dispatched = wanted
            .dispatched
            .then(|| stored(MessageEvent::Dispatched))
            .flatten();
        let mut consumed = wanted
            .consumed
            .then(|| stored(MessageEvent::Consumed))
            .flatten();
        drop(jms);
        let is_settled = subscription.settled_scope == SettledScope::Automatic;
        if let Some(advisory) = consumed.take_if(|_| !is_settled) {
            let waiting = &mut subscription.unconsumed;
            if waiting.bytes < CONSUMED_ADVISORY_BYTES_MAX {
                waiting.bytes += advisory.size();
                waiting.by_tag.insert(tag, advisory);
            } else {
                let limit = Limit::fixed("waiting MessageConsumed advisories of a consumer");
                scope.cx.topology.limit_met(delivery.session, limit);
            }
        }
        let dispatched =
            dispatched.map(|it| it.with_text("consumerId", self.jms.consumer_id(number)));
        for advisory in dispatched.into_iter().chain(consumed) {
            scope
                .shared
                .jms
                .notify(scope.cx.names, ClientNotice::Advised(advisory));
        }
        let counted = ForeignDelivery {
            queue: delivery.queue,
            waited_ms: scope.cx.now.since(sent.received),
            is_settled,
            watches_window: wanted.slow_consumer.then_some(place),
        };
        scope.shared.jms.notify(
            scope.cx.names,
            ClientNotice::Delivered(delivery.session, number, counted),
        );
    }
}
