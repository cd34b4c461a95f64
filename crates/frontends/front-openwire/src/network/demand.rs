//! Demand: the consumers that a bridge attaches here for those of its peer.
//!
//! Demand for a queue consumes from it, with a filter on the path of the messages. Demand for a topic consumes from
//! a subscription, whose binding has that filter.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use broker::command_batch::DeleteCondition;
use broker::counters::DeliveryCounters;
use broker::filter::Predicate;
use broker::id::{ConsumerId as Attached, Millis, QueueId};
use broker::limits_met::Limit;
use broker::user_shares::ShareClaim;
use declarations::activemq::destination::DestinationName;
use formats::selector;
use gateway::access::Action;
use jms::{UsageCounts, temporary_owner};
use openwire::{BrokerId, ConsumerId, ConsumerInfo, DestinationKind, JavaString};

use super::forwarding::Forwarder;
use super::quoted;
use super::topic_routes::RouteKey;
use crate::advisory::OpenwireAdvisory;
use crate::consume::consumers::OpenwireConsumers;
use crate::wire::scope::{OpenwireScope, deletion};
use crate::wire::token::OpenwireToken;

/// Consumers and subscriptions of one peer, and the consumers that its bridge attaches, each.
pub(super) const DEMAND_MAX: usize = 100_000;

/// Consumers with the same key share one demand.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DemandKey {
    /// The path is part of the key, so that the demands of a ring cannot keep each other alive.
    Conduit(DestinationName, Vec<BrokerId>),
    Single(DestinationName, ConsumerId),
    Durable(DestinationName),
    Static(DestinationName),
}

impl DemandKey {
    pub fn place(&self) -> &DestinationName {
        match self {
            DemandKey::Conduit(place, _)
            | DemandKey::Single(place, _)
            | DemandKey::Durable(place)
            | DemandKey::Static(place) => place,
        }
    }
}

#[derive(Clone, PartialEq, Eq, Hash)]
pub(super) enum DemandHolder {
    Consumer(ConsumerId),
    /// Client id and name.
    Subscription(JavaString, JavaString),
}

pub(super) struct Demand {
    pub key: DemandKey,
    holders: usize,
    /// How it is advised.
    pub info: ConsumerInfo,
    pub selector: Option<Predicate>,
    pub attachments: BTreeMap<QueueId, DemandAttachment>,
    /// Set if another bridge may lead to the same subscribers.
    pub route: Option<RouteKey>,
    pub counters: DeliveryCounters,
    pub unconfirmed: u32,
}

pub(super) struct DemandAttachment {
    pub consumer: Attached,
    pub replay: Option<Attached>,
    /// Since when the queue has had no local consumer.
    pub unused_since: Option<Millis>,
    pub _claim: ShareClaim,
}

#[derive(Default)]
pub(super) struct Demands {
    numbers: BTreeMap<DemandKey, u64>,
    pub all: BTreeMap<u64, Demand>,
    last: u64,
    held: HashMap<DemandHolder, BTreeSet<u64>>,
    /// The demand of each attached consumer, and the destination of its messages.
    pub sources: BTreeMap<Attached, (u64, DestinationName)>,
    /// The demands for queues, by name. Wildcards have the empty name.
    pub followers: BTreeSet<(Arc<str>, u64)>,
    /// The demands for topics.
    pub topics: UsageCounts,
}

impl Demands {
    pub fn of_consumer(&mut self, consumer: Attached) -> Option<&mut Demand> {
        self.all.get_mut(&self.sources.get(&consumer)?.0)
    }

    pub fn source(&self, consumer: Attached) -> Option<(&Demand, &DestinationName)> {
        let (number, place) = self.sources.get(&consumer)?;
        Some((self.all.get(number)?, place))
    }

    pub fn unheld_subscriptions(&self) -> Vec<DemandKey> {
        let unheld = self
            .all
            .values()
            .filter(|it| it.holders == 0 && matches!(it.key, DemandKey::Durable(_)));
        unheld.map(|it| it.key.clone()).collect()
    }

    /// For each attached consumer: its queue, and the number of brokers up to the peer's consumer.
    pub fn consumed_queues(&self) -> impl Iterator<Item = (QueueId, usize)> {
        self.all.values().flat_map(|demand| {
            demand.attachments.iter().flat_map(|(queue, it)| {
                let consumers = 1 + usize::from(it.replay.is_some());
                std::iter::repeat_n((*queue, demand.path().len()), consumers)
            })
        })
    }
}

fn follower(place: &DestinationName, number: u64) -> (Arc<str>, u64) {
    match place.is_wildcard() {
        true => (Arc::default(), number),
        false => (Arc::clone(&place.name), number),
    }
}

impl Demand {
    pub(super) fn path(&self) -> &[BrokerId] {
        self.info.broker_path.as_deref().unwrap_or_default()
    }

    pub(super) fn is_durable(&self) -> bool {
        matches!(self.key, DemandKey::Durable(_))
    }
}

impl Forwarder {
    /// The advised consumers of the bridge, by their destinations.
    pub fn demand(&self) -> impl Iterator<Item = (DestinationName, &ConsumerInfo)> {
        let all = self.demands.all.values();
        all.map(|it| (it.key.place().clone(), &it.info))
    }

    pub(super) fn subscription_name(&self, topic: &str) -> String {
        format!("NC-DS_{}_{topic}", self.own_name)
    }

    /// The demand that a durable subscription of this bridge stands for.
    pub(super) fn durable_key(&self, name: &str) -> Option<DemandKey> {
        let topic = name.strip_prefix(&self.subscription_name(""))?;
        let place = DestinationName::new(DestinationKind::Topic, topic);
        Some(DemandKey::Durable(place))
    }

    pub(super) fn wants_subscription(&self, client: &str, name: &str) -> bool {
        let key = self.durable_key(name).filter(|_| self.client_id == client);
        key.is_some_and(|key| self.demands.numbers.contains_key(&key))
    }

    /// A dialled peer may have what the lists permit, an accepted one also needs the rights of its user.
    fn may_forward(&self, place: &DestinationName, scope: &mut OpenwireScope<'_, '_>) -> bool {
        // The lists are applied again to each queue and topic of a wildcard.
        if !self.options.permits(place) {
            return false;
        }
        if place.kind.is_temporary() {
            return temporary_owner(place, scope.cx) == Some(Some(scope.session));
        }
        if scope.wire.is_dialled() {
            return true;
        }
        let permitted =
            scope
                .client
                .jms_rights()
                .authorize(Action::Read, place, "read from", scope.cx);
        let permitted = permitted.and_then(|()| match place.is_wildcard() {
            true => Ok(()),
            false => scope.authorize_first_use(place),
        });
        if let (Err(error), Some(link)) = (&permitted, scope.vhost.networks.link(scope.session)) {
            link.status.reason = Some(quoted(&error.message));
        }
        permitted.is_ok()
    }

    /// `origin` is the peer's consumer, with the peer in its path.
    pub(super) fn add_demand(
        &mut self,
        key: DemandKey,
        holder: Option<DemandHolder>,
        origin: ConsumerInfo,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<(), String> {
        if self.demands.held.len().max(self.demands.all.len()) >= DEMAND_MAX {
            scope.cx.topology.limit_met(
                scope.session,
                Limit::fixed("consumers of a peer in a network"),
            );
            return Err(format!("the peer has more than {DEMAND_MAX} consumers"));
        }
        let number = match self.demands.numbers.get(&key) {
            Some(number) => *number,
            None if self.may_forward(key.place(), scope) => {
                self.create_demand(key, origin, consumers, scope)?
            }
            None => return Ok(()),
        };
        if let (Some(holder), Some(demand)) = (holder, self.demands.all.get_mut(&number)) {
            demand.holders +=
                usize::from(self.demands.held.entry(holder).or_default().insert(number));
        }
        Ok(())
    }

    fn create_demand(
        &mut self,
        key: DemandKey,
        origin: ConsumerInfo,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> Result<u64, String> {
        self.demands.last += 1;
        let (number, place) = (self.demands.last, key.place().clone());
        let is_durable = matches!(key, DemandKey::Durable(_));
        let path = origin.broker_path.unwrap_or_default();
        let text = origin.selector.filter(|_| {
            matches!(key, DemandKey::Single(..)) && !self.options.conduit_subscriptions
        });
        let selector = text
            .as_ref()
            .map(|text| selector::parse(&text.to_str(), scope.cx.topology.work()))
            .transpose();
        let selector = selector.map_err(|why| {
            scope.cx.count_error(scope.session, why.limit().as_ref());
            let place = quoted(&place.qualified());
            format!("a consumer of {place} has an invalid selector")
        })?;
        let priority = match (
            self.options.decrease_network_consumer_priority,
            path.len() as i32,
        ) {
            (false, _) => origin.priority.into(),
            (true, 1) => self.options.consumer_priority_base,
            (true, hops) => self.options.consumer_priority_base.saturating_sub(hops + 1),
        };
        let is_routed = place.kind == DestinationKind::Topic
            && self.options.suppress_duplicate_topic_subscriptions
            && !matches!(key, DemandKey::Static(_));
        let route = path
            .first()
            .filter(|_| is_routed)
            .map(|first| (first.clone(), place.clone(), is_durable));
        let origins = origin
            .network_consumer_path
            .into_iter()
            .flatten()
            .take(path.len())
            .chain(origin.consumer_id);
        let info = ConsumerInfo {
            // The advisory consumer has the number 1.
            consumer_id: Some(self.consumer_id(number.cast_signed() + 1)),
            destination: Some(place.destination()),
            prefetch_size: self.prefetch().cast_signed(),
            selector: text,
            client_id: Some(self.client_id.as_str().into()),
            subscription_name: is_durable.then(|| self.subscription_name(&place.name).into()),
            priority: priority.clamp(i8::MIN.into(), i8::MAX.into()) as i8,
            network_subscription: true,
            network_consumer_path: Some(origins.collect()),
            broker_path: Some(path),
            ..ConsumerInfo::default()
        };
        consumers.advise_consumer_opened(&info, [place.clone()], scope);
        if place.kind == DestinationKind::Queue {
            self.demands.followers.insert(follower(&place, number));
        } else if place.kind == DestinationKind::Topic {
            self.demands.topics.count(&place, 1);
        }
        self.lasting_topics += usize::from(is_durable && self.is_migration);
        self.demands.numbers.insert(key.clone(), number);
        let demand = Demand {
            key,
            holders: 0,
            info,
            selector: selector.flatten(),
            attachments: BTreeMap::new(),
            route,
            counters: DeliveryCounters::default(),
            unconfirmed: 0,
        };
        let changes = self.missing(number, &demand, scope);
        self.demands.all.insert(number, demand);
        if changes.is_empty() {
            self.attach_all(number, scope)?;
        }
        // The peer's next command waits: it may be a request whose reply needs this demand.
        let mut changes = changes.into_iter().peekable();
        while let Some(change) = changes.next() {
            let command = scope.cx.change(change);
            let asked = match changes.peek() {
                Some(_) => scope.ask(command(OpenwireToken::Nothing.token(0))),
                None => scope.ask_and_wait((OpenwireToken::Demand, number), command),
            };
            asked.map_err(|forbidden| quoted(&forbidden.to_string()))?;
        }
        Ok(number)
    }

    pub(super) fn remove_holder(
        &mut self,
        holder: &DemandHolder,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        for number in self.demands.held.remove(holder).unwrap_or_default() {
            let Some(demand) = self.demands.all.get_mut(&number) else {
                continue;
            };
            demand.holders -= 1;
            if demand.holders == 0 {
                let key = demand.key.clone();
                self.remove_demand(&key, consumers, scope);
            }
        }
    }

    /// Unconfirmed messages stay in the window. A durable subscription is deleted.
    pub(super) fn remove_demand(
        &mut self,
        key: &DemandKey,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let number = self.demands.numbers.remove(key);
        let Some((number, demand)) = number.and_then(|it| self.demands.all.remove_entry(&it))
        else {
            return;
        };
        self.withdraw(number, &demand, consumers, scope);
        if demand.is_durable() {
            let name = self.subscription(number, &demand, scope.session).into();
            let deletion = deletion(name, DeleteCondition::default(), scope.cx);
            if let Err(forbidden) = scope.ask_and_wait((OpenwireToken::Continue, 0), deletion)
                && let Some(link) = scope.vhost.networks.link(scope.session)
            {
                link.status.reason = Some(quoted(&forbidden.to_string()));
            }
        }
    }

    /// The bridge ends. Its durable subscriptions stay.
    pub fn withdraw_all(
        &mut self,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        for (number, demand) in std::mem::take(&mut self.demands.all) {
            self.withdraw(number, &demand, consumers, scope);
        }
    }

    fn withdraw(
        &mut self,
        number: u64,
        demand: &Demand,
        consumers: &mut OpenwireConsumers,
        scope: &mut OpenwireScope<'_, '_>,
    ) {
        let place = demand.key.place();
        self.demands.followers.remove(&follower(place, number));
        if place.kind == DestinationKind::Topic {
            self.demands.topics.count(place, -1);
        }
        let parts = demand.attachments.values();
        for consumer in parts.flat_map(|it| [it.consumer].into_iter().chain(it.replay)) {
            self.detach(consumer, scope);
        }
        let routes = &mut scope.vhost.networks.routes;
        routes.remove(demand, scope.session, number);
        let id = demand.info.consumer_id.clone().unwrap_or_default();
        let advisory = scope.jms.count_consumer(place, -1);
        consumers.advise(
            advisory.map(|it| OpenwireAdvisory::of_removal(it, id)),
            scope,
        );
    }
}
