//! Attaches the consumers of a demand to its queues.

use std::sync::Arc;

use broker::command_batch::{AckMode, ConsumerOptions, Credit, Exclusivity, StreamStart};
use broker::filter::Predicate;
use broker::id::{ConsumerId as Attached, QueueId};
use broker::limits_met::Limit;
use broker::refusal::Refusal;
use declarations::activemq::destination::DestinationName;
use declarations::activemq::wildcard;
use gateway::guard::{ConsumerPermit, RightsReview};
use jms::queues_matching;
use openwire::DestinationKind;

use super::demand::{DEMAND_MAX, Demand, DemandAttachment};
use super::forwarding::Forwarder;
use super::quoted;
use crate::wire::scope::OpenwireScope;
use crate::wire::token::OpenwireToken;

impl Forwarder {
    /// The changes for a demand are answered.
    pub fn provided(
        &mut self,
        number: u64,
        result: Result<(), Refusal>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        match (result, self.demands.all.get(&number)) {
            (Ok(()), _) => self.attach_all(number, scope),
            (Err(refusal), Some(demand)) if !demand.key.place().kind.is_temporary() => {
                Err(cannot_consume(demand.key.place(), &refusal.to_string()))
            }
            (Err(_), _) => Ok(()),
        }
    }

    pub(super) fn attach_all(
        &mut self,
        number: u64,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        let Some(demand) = self.demands.all.get(&number) else {
            return Ok(());
        };
        let (place, session) = (demand.key.place(), scope.session);
        let routes = &mut scope.vhost.networks.routes;
        routes.add(demand, session, number, scope.cx.now);
        let queues = match place.kind.is_topic() {
            true => {
                let name = self.subscription(number, demand, session);
                Vec::from_iter(scope.cx.names.queue(&name).map(|it| (it.id, place.clone())))
            }
            false => queues_matching(place, scope.client.rights(), scope.cx).collect(),
        };
        queues
            .into_iter()
            .try_for_each(|(queue, place)| self.attach(number, queue, place, scope))
    }

    fn attach(
        &mut self,
        number: u64,
        queue: QueueId,
        place: DestinationName,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        let demand = self.demands.all.get(&number);
        let Some(demand) = demand.filter(|it| !it.attachments.contains_key(&queue)) else {
            return Ok(());
        };
        let known = scope.cx.topology.queue_by_id(queue);
        let owner = known.and_then(|it| it.spec.owner);
        if !self.options.permits(&place) || owner.is_some_and(|owner| owner != scope.session) {
            return Ok(());
        }
        let permit = match scope.client.rights().permit_consumer(queue, scope.cx) {
            Ok(permit) => permit,
            // A wildcard stands for the queues that the peer may read.
            Err(_) if demand.key.place().is_wildcard() && !place.kind.is_topic() => return Ok(()),
            Err(forbidden) => return Err(quoted(&forbidden.to_string())),
        };
        if self.demands.sources.len() >= DEMAND_MAX {
            scope.cx.topology.limit_met(
                scope.session,
                Limit::fixed("consumers of a peer in a network"),
            );
            return Err(format!("the peer asks for more than {DEMAND_MAX} queues"));
        }
        let (shares, user) = (&scope.jms.consumer_shares, scope.client.user());
        // A demand has no window to share, so it may have any number of queues.
        let claim = match demand.key.place().is_wildcard() && !place.kind.is_topic() {
            true => shares.claim_wildcard_queue(&user, 0),
            false => shares.claim_consumer(&user),
        };
        let claim = claim.map_err(|failure| failure.message)?;
        let filter = (!place.kind.is_topic()).then(|| self.filter(demand));
        let consumer = self.push_attach(demand, (permit, filter), scope);
        self.demands.sources.insert(consumer, (number, place));
        if let Some(demand) = self.demands.all.get_mut(&number) {
            let attachment = DemandAttachment {
                consumer,
                replay: None,
                unused_since: None,
                _claim: claim,
            };
            demand.attachments.insert(queue, attachment);
        }
        Ok(())
    }

    pub(super) fn push_attach(
        &self,
        demand: &Demand,
        (permit, filter): (ConsumerPermit, Option<Arc<Predicate>>),

        scope: &mut OpenwireScope<'_, '_>,
    ) -> Attached {
        let consumer = scope.cx.new_consumer();
        let options = ConsumerOptions {
            ack_mode: AckMode::Manual,
            exclusivity: if demand.is_durable() {
                Exclusivity::Exclusive
            } else {
                Exclusivity::Shared
            },
            priority: demand.info.priority.into(),
            filter,
            credit: Credit::Set(self.prefetch()),
            start: StreamStart::Next,
            ack_timeout_ms: None,
        };
        let token = OpenwireToken::DemandAttached.token(consumer.0);
        let attach = permit.attach(token, consumer, options);
        scope.push(attach);
        consumer
    }

    /// Fails if the peer's user may no longer read all that is forwarded to it.
    pub fn check_again(&self, review: &RightsReview<'_, '_>) -> Result<(), String> {
        let mut queues = self
            .demands
            .all
            .values()
            .flat_map(|it| it.attachments.keys());
        let refusal = queues.find_map(|queue| review.check_queue(*queue).err());
        let refusal = refusal.or_else(|| review.revoked_bindings().pop().map(|it| it.reason));
        refusal.map_or(Ok(()), |forbidden| Err(quoted(&forbidden.to_string())))
    }

    /// A queue was created.
    pub fn follow(
        &mut self,
        queue: QueueId,
        name: &Arc<str>,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        let named = |name: Arc<str>| {
            self.demands
                .followers
                .range((Arc::clone(&name), 0)..=(name, u64::MAX))
        };
        let numbers = named(Arc::default())
            .chain(named(Arc::clone(name)))
            .map(|(_, number)| *number);
        let covers = |number: &u64| {
            let demand = self.demands.all.get(number);
            demand.is_some_and(|it| wildcard::matches(&it.key.place().name, name))
        };
        let place = DestinationName::new(DestinationKind::Queue, name);
        Vec::from_iter(numbers.filter(covers))
            .into_iter()
            .try_for_each(|number| self.attach(number, queue, place.clone(), scope))
    }

    /// A consumer was refused, or its queue was deleted. A queue is attached again when it is created; a
    /// subscription when the bridge starts again.
    pub fn lost(
        &mut self,
        consumer: Attached,
        refusal: Option<&Refusal>,

        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        let Some((number, place)) = self.demands.sources.remove(&consumer) else {
            return Ok(());
        };
        if let Some(demand) = self.demands.all.get_mut(&number) {
            demand.attachments.retain(|_, it| it.consumer != consumer);
        }
        let why = refusal.map_or("its subscription was deleted".into(), ToString::to_string);
        let reason = cannot_consume(&place, &why);
        if place.kind == DestinationKind::Topic {
            return Err(reason);
        }
        if let (Some(_), Some(link)) = (refusal, scope.vhost.networks.link(scope.session)) {
            link.status.reason = Some(reason);
        }
        Ok(())
    }

    pub(super) fn detach(&mut self, consumer: Attached, scope: &mut OpenwireScope<'_, '_>) {
        self.demands.sources.remove(&consumer);
        scope.detach(consumer);
    }
}

fn cannot_consume(place: &DestinationName, why: &str) -> String {
    let place = place.qualified();
    quoted(&format!("cannot consume {place} for the peer: {why}"))
}
