//! Asks for the space that a send or a commit needs. [`super::blocked_sends`] keeps those that wait.

use std::collections::BTreeSet;

use broker::message_group::MessageGroupKey;
use declarations::activemq::destination::split_composite;
use jms::{AdvisorySubject, SpaceRequest, SpaceVerdict};
use openwire::{Message, ProducerId, TransactionInfo};

use super::sessions::OpenwireSessions;
use crate::advisory::OpenwireAdvisory;
use crate::consume::consumers::OpenwireConsumers;
use crate::transaction::transactions::OpenwireTransactions;
use crate::wire::scope::OpenwireScope;

/// The space that a command needs, and who sends it.
#[derive(Default)]
pub(crate) struct SendSpace {
    pub request: SpaceRequest,
    /// The sends of one session of a client keep their order, as do those of a bridge to one destination. A commit has
    /// no lane: its session waits for it.
    pub lane: Option<i64>,
    producer: Option<ProducerId>,
}

impl SendSpace {
    pub fn of_message(
        message: &Message<'_>,
        sessions: &OpenwireSessions,
        scope: &OpenwireScope<'_, '_>,
    ) -> SendSpace {
        let destination = message.destination.as_ref();
        let Some(destination) = destination.filter(|_| scope.jms.has_limits()) else {
            return SendSpace::default();
        };
        let mut places = match sessions.recent.find(destination) {
            Some(place) => vec![place.clone()],
            None => split_composite(destination)
                .map(|(places, _)| places)
                .unwrap_or_default(),
        };
        // The send fails anyway.
        places.retain(|place| {
            scope
                .client
                .jms_rights()
                .check_send(place, scope.cx)
                .is_ok()
        });
        let places = places.into_iter().map(|place| (place, message.persistent));
        let producer = message.producer_id.as_ref();
        // Sessions that do not exist share a lane, which limits the number of lanes.
        let known = producer.filter(|id| sessions.producer(id).is_some());
        let lane = match scope.wire.network {
            // A bridge has one session for all destinations. A full one must not hold back the others.
            Some(_) => MessageGroupKey::of(destination.physical_name.as_bytes())
                .0
                .cast_signed(),
            None => known.map_or(i64::MIN, |id| id.session_id),
        };
        SendSpace {
            lane: Some(lane),
            producer: known.cloned(),
            request: scope.jms.request_space(places, scope.cx.now),
        }
    }

    pub fn of_commit(
        info: &TransactionInfo,
        transactions: &OpenwireTransactions,
        scope: &OpenwireScope<'_, '_>,
    ) -> SendSpace {
        let id = info.transaction_id.as_ref();
        let id = id.filter(|_| scope.jms.has_limits());
        let transaction = id.and_then(|id| transactions.get(id).ok());
        let sends = transaction.into_iter().flat_map(|it| it.sends());
        let places = BTreeSet::from_iter(
            sends.flat_map(|send| send.destinations().map(|place| (place, send.persistent))),
        );
        let places = places.into_iter().map(|(place, it)| (place.clone(), it));
        SendSpace {
            request: scope.jms.request_space(places, scope.cx.now),
            ..SendSpace::default()
        }
    }

    /// Judges a command by the alarms, or else by stores and destinations. After `Wait`, the connection is woken when
    /// the verdict may have changed.
    pub fn judge(
        &mut self,
        sessions: &OpenwireSessions,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> SpaceVerdict {
        let (request, alarms) = (&mut self.request, scope.alarms());
        let (verdict, advisories) = match alarms.any() {
            true => scope.jms.judge_alarm(request, alarms),
            false => scope.jms.judge_limits(request, scope.session, scope.cx),
        };
        for advisory in advisories {
            let advisory = match (&advisory.subject, &self.producer) {
                (AdvisorySubject::Client, Some(id)) => sessions.producer(id).map(|producer| {
                    OpenwireAdvisory::of_producer(
                        advisory.with_text("producerId", id),
                        &producer.info,
                    )
                }),
                (AdvisorySubject::Client, None) => None,
                _ => Some(advisory.into()),
            };
            consumers.advise(advisory, scope);
        }
        if let SpaceVerdict::Wait(Some(until)) = verdict {
            scope
                .wire
                .liveness
                .check_at(scope.cx.clocks.to_steady(until));
        }
        verdict
    }
}
