//! Decides whether and how a client gets a message of one of its queues.
//!
//! A delivery does not say which bindings have matched, so its key is matched against the filters of the session again.

use broker::command_batch::{DeliveryOutcome, Positions};
use broker::event::Delivery;
use declarations::mqtt_queues::begins_with_wildcard;
use formats::mqtt::delivery::{MqttDelivery, MqttDeliveryHead};
use formats::mqtt::topics;
use mqtt::{MqttSubscriptionOptions, Qos};

use crate::connection::MqttConnection;
use crate::declined::DeclinedMessage;
use crate::feeds::ShareTerms;
use crate::shared::{MqttOrder, MqttScope};
use crate::subscriptions::MqttSubscription;

/// The subscription that has asked for a copy of a retained message. It is stored with the copy.
pub(crate) struct RetainedLabel {
    qos: Qos,
    no_local: bool,
    begins_with_wildcard: bool,
    id: Option<u32>,
}

impl RetainedLabel {
    pub fn encode(subscription: &MqttSubscription) -> u64 {
        let MqttSubscriptionOptions { qos, no_local, .. } = subscription.stored.options;
        u64::from(qos.number())
            | u64::from(no_local) << 2
            | u64::from(begins_with_wildcard(&subscription.key)) << 3
            | u64::from(subscription.stored.id.unwrap_or(0)) << 4
    }

    fn decode(bits: u64) -> RetainedLabel {
        RetainedLabel {
            qos: Qos::of(bits as u8 & 3).unwrap_or_default(),
            no_local: bits & 4 != 0,
            begins_with_wildcard: bits & 8 != 0,
            id: u32::try_from(bits >> 4).ok().filter(|id| *id > 0),
        }
    }
}

/// What the subscriptions that match a message grant.
#[derive(Clone, Copy)]
struct DeliveryGrant {
    qos: Qos,
    retain: bool,
}

impl MqttConnection {
    #[inline]
    pub fn deliver(&mut self, delivery: &Delivery, scope: &mut MqttScope<'_, '_>) {
        let (queue, position) = (delivery.queue, delivery.position);
        self.has_work = true;
        let Some(feed) = self
            .feeds
            .of(queue)
            .filter(|it| it.consumer == delivery.consumer)
        else {
            let outcome = DeliveryOutcome::ReleaseUntouched;
            return scope
                .cx
                .settle(self.session, queue, Positions::One(position), outcome);
        };
        feed.use_credit();
        if feed.is_returning() || self.outgoing.is_backlog_full() {
            return feed.give_back(position);
        }
        let Some(record) = scope.cx.delivered(delivery) else {
            let (fallback, cause) = (None, Some("the message cannot be read".into()));
            let outcome = DeliveryOutcome::Reject { fallback, cause };
            return scope
                .cx
                .settle(self.session, queue, Positions::One(position), outcome);
        };
        let (mapping, conversion) = (scope.shared.mapping, scope.cx.conversion(delivery));
        let message = MqttDelivery::shared(&record, mapping, &scope.shared.exchange, conversion);
        let (key, label) = (record.envelope.key, record.envelope.copy_label);
        let is_own_queue = feed.share.is_none();
        let is_window_full =
            feed.is_unlimited() && self.outgoing.unacknowledged() >= usize::from(self.terms.window);

        let share = self.feeds.share(queue);
        if share.is_some_and(|it| !self.may_receive_shared(it, key, scope.cx)) {
            let key = key.into();
            let order = MqttOrder::Decline(DeclinedMessage {
                queue,
                position,
                key,
            });
            return scope.shared.orders.push_back((self.session, order));
        }

        let mut ids = std::mem::take(&mut scope.shared.subscription_ids);
        ids.clear();
        let grant = match share {
            Some(share) => grant_of_share(share, key, &message, &mut ids),
            None => self.grant(key, label, &message, &mut ids, scope),
        };
        let reserved = is_own_queue
            .then(|| self.outgoing.take_reserved(queue, position))
            .flatten();
        let mut head = MqttDeliveryHead {
            version: self.version(),
            qos: grant.map_or(Qos::AtMostOnce, |grant| grant.qos.min(message.qos)),
            retain: grant.is_some_and(|grant| grant.retain),
            dup: false,
            id: 0,
            subscription_ids: &ids,
            now: scope.cx.now,
        };
        // A delivery that has begun is completed, whatever the subscriptions are by now (MQTT-3.10.4-3).
        head.qos = reserved.map_or(head.qos, |reserved| reserved.qos);
        head.dup = reserved.is_some() || delivery.redelivered && head.qos == Qos::AtLeastOnce;
        let is_wanted =
            grant.is_some() || reserved.is_some() && self.may_receive_unmatched(key, scope);
        let fits = message.size(&head) <= self.terms.packet_bytes_max as usize;

        let feed = self.feeds.of(queue).expect("it was found");
        if !is_wanted || !fits {
            feed.accept(position);
            scope.shared.counters.excluded_deliveries += u64::from(!is_wanted);
            scope.shared.counters.oversized_deliveries += u64::from(is_wanted);
            if is_wanted {
                scope
                    .cx
                    .topology
                    .limit_met(self.session, crate::fault::CLIENT_PACKET_BYTES);
            }
            reserved
                .into_iter()
                .for_each(|it| self.outgoing.give_up(it, queue));
        } else if head.qos > Qos::AtMostOnce && is_window_full {
            feed.give_back(position);
        } else {
            if head.qos == Qos::AtMostOnce {
                feed.accept(position);
            }
            let settled = u64::from(head.qos == Qos::AtMostOnce);
            feed.counters.count(delivery);
            feed.counters.acknowledged += settled;
            for counters in [&mut scope.shared.traffic, &mut self.counters] {
                counters.deliveries.count(delivery);
                counters.deliveries.acknowledged += settled;
                counters.methods.settled += settled;
            }
            let terms = (head.qos, reserved.map(|reserved| reserved.id));
            let write =
                |id, out: &mut Vec<u8>| message.write_head(&MqttDeliveryHead { id, ..head }, out);
            self.send_publish(delivery, terms, (write, message.payload()), scope);
            if scope.shell.is_traced(scope.cx) {
                self.tracer(scope).delivery(delivery, &record);
            }
        }
        scope.shared.subscription_ids = ids;
    }

    /// For a message in the queue of the session. `None` if the client must not get it.
    #[inline]
    fn grant(
        &self,
        key: &str,
        label: Option<u64>,
        message: &MqttDelivery<'_>,
        ids: &mut Vec<u32>,
        scope: &MqttScope<'_, '_>,
    ) -> Option<DeliveryGrant> {
        let is_local = message.client_id == Some(&*self.client_id);
        let is_reserved = key.starts_with('$');
        // A sender of another protocol must not imitate the statistics.
        if is_reserved && topics::is_reserved(key, '.') {
            return None;
        }
        let checks_rights = self.rights.filters_deliveries(scope.cx);
        let (mut grant, mut is_matched) = (None::<DeliveryGrant>, false);
        self.filters.visit_matches(key, &mut |subscription| {
            let (options, own_key) = (
                subscription.stored.options,
                std::iter::once(&*subscription.key),
            );
            is_matched = true;
            let is_excluded = !subscription.is_permitted
                || is_local && options.no_local
                || is_reserved
                    && (begins_with_wildcard(&subscription.key) || subscription.is_shared())
                || checks_rights && !self.rights.may_receive_mqtt(own_key, key, scope.cx);
            if !is_excluded {
                let retain = message.retain && options.retain_as_published;
                grant = Some(DeliveryGrant {
                    qos: grant.map_or(options.qos, |it| it.qos.max(options.qos)),
                    retain: retain || grant.is_some_and(|it| it.retain),
                });
                ids.extend(subscription.stored.id);
            }
        });
        if let Some(label) = label.map(RetainedLabel::decode) {
            ids.clear();
            ids.extend(label.id);
            let is_excluded =
                is_local && label.no_local || is_reserved && label.begins_with_wildcard;
            let (qos, retain) = (label.qos, true);
            return grant
                .filter(|_| !is_excluded)
                .map(|_| DeliveryGrant { qos, retain });
        }
        // It was queued before an UNSUBSCRIBE, or has come by a virtual destination or an operator's binding.
        if !is_matched && !is_reserved && self.may_receive_unmatched(key, scope) {
            let (qos, retain) = (self.filters.highest_qos().min(Qos::AtLeastOnce), false);
            return Some(DeliveryGrant { qos, retain });
        }
        grant
    }

    fn may_receive_unmatched(&self, key: &str, scope: &MqttScope<'_, '_>) -> bool {
        match self.rights.is_asked() {
            // A delivery cannot wait for the backend, which has permitted to read the queue.
            true => self
                .rights
                .may_receive_mqtt(std::iter::empty(), key, scope.cx),
            false => self.rights.check_filter(key, scope.cx).is_ok(),
        }
    }
}

fn grant_of_share(
    share: &ShareTerms,
    key: &str,
    message: &MqttDelivery<'_>,
    ids: &mut Vec<u32>,
) -> Option<DeliveryGrant> {
    ids.extend(share.id);
    let is_excluded = key.starts_with('$') && begins_with_wildcard(&share.key);
    (!is_excluded).then_some(DeliveryGrant {
        qos: share.options.qos.min(Qos::AtLeastOnce),
        retain: message.retain && share.options.retain_as_published,
    })
}
