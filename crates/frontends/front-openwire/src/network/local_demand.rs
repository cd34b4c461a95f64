//! What bridges must know of this broker besides its JMS and STOMP consumers: the consumers of other protocols,
//! bindings to the topics' address, and the end of durable subscriptions. A sweep compares them with its last result.

use std::collections::{BTreeMap, BTreeSet};

use broker::id::{Millis, QueueId};
use broker::topology::{BindingTarget, Pattern};
use declarations::activemq::destination::{DestinationName, is_plain, pattern};
use declarations::activemq::names::{SubscriptionQueue, TOPICS, subscription_queue};
use declarations::predeclared::is_reserved_name;
use gateway::frontend::Context;
use jms::is_followed;
use openwire::{
    BrokerId, BrokerSubscriptionInfo, ConsumerId, ConsumerInfo, DestinationKind, OpenwireCommand,
};

use super::links::Networks;
use super::migration::is_fed_by_source;
use super::returning::BridgedQueue;
use crate::advisory::{OpenwireAdvisory, announced};
use crate::connection::connections::{CoordinatorScope, ServedConnection};
use crate::coordinator::DispatchSequence;
use crate::wire::scope::OpenwireScope;

/// The pause between two sweeps. It grows by a millisecond for every [`OBJECTS_PER_MS`] queues and consumers.
const SWEEP_MS: u64 = 250;
const OBJECTS_PER_MS: usize = 20;

/// The first version of OpenWire with a BrokerSubscriptionInfo.
const SUBSCRIPTIONS_VERSION: i32 = 12;

/// The topics of durable subscriptions, by client id and name.
type Subscriptions = BTreeMap<(String, String), BTreeSet<DestinationName>>;

#[derive(Default)]
pub(super) struct LocalDemand {
    pub next_sweep: Option<Millis>,
    /// The version of the topology that the next two describe.
    version: Option<u64>,
    subscriptions: Subscriptions,
    bound_topics: BTreeSet<DestinationName>,
    /// One advised consumer for each destination with demand of another protocol.
    pub advised: BTreeMap<DestinationName, ConsumerInfo>,
}

/// The narrowest JMS wildcard that matches everything that a binding key does.
fn topic_of(key: &str) -> DestinationName {
    let mut words = Vec::from_iter(key.split('.').take_while(|word| *word != Pattern::MANY));
    if words.len() < key.split('.').count() {
        words.push(">");
    }
    DestinationName::new(DestinationKind::Topic, &words.join("."))
}

/// The durable subscriptions, and the topics that other bindings name. Those of virtual topics are left out: their
/// queues have their own demand.
fn read_bindings(cx: &Context<'_>) -> (Subscriptions, BTreeSet<DestinationName>) {
    let (mut subscriptions, mut topics) = (Subscriptions::new(), BTreeSet::new());
    let address = cx.names.address(TOPICS).into_iter();
    for binding in address.flat_map(|it| cx.topology.bindings_from(it)) {
        let name = match binding.spec.target {
            BindingTarget::Queue(queue) => cx
                .topology
                .queue_by_id(queue)
                .map_or("", |it| &it.spec.name),
            BindingTarget::Address(_) => "",
        };
        let topic = topic_of(&binding.spec.key);
        match SubscriptionQueue::of(name) {
            Some(SubscriptionQueue::Durable { client, name }) => {
                subscriptions
                    .entry((client, name))
                    .or_default()
                    .insert(topic);
            }
            None if is_plain(&topic.name)
                && !topic.is_advisory()
                && !cx.topology.subscribes_by_name(name) =>
            {
                topics.insert(topic);
            }
            Some(SubscriptionQueue::Volatile) | None => {}
        }
    }
    (subscriptions, topics)
}

fn consumer_id(broker_id: &str, sequence: &mut DispatchSequence) -> ConsumerId {
    ConsumerId {
        connection_id: format!("{broker_id}:0").into(),
        session_id: 1,
        value: sequence.next(),
    }
}

impl CoordinatorScope<'_, '_> {
    /// Must be called with each tick.
    pub fn sweep_networks(&mut self) {
        let now = self.cx.now;
        while let Some((session, base)) = self.vhost.networks.migration.take_due_close(now) {
            self.with_other(session, |_, scope| scope.settle_then_respond(base));
        }
        let next_sweep = &mut self.vhost.networks.local.next_sweep;
        if next_sweep.take_if(|at| *at <= now).is_none() {
            return;
        }
        if !self.vhost.networks.has_bridges() {
            self.advise_demand(BTreeSet::new());
            self.vhost.networks.local = LocalDemand::default();
            return;
        }
        self.follow_bindings();
        let (mut bridged, mut served) = (BTreeMap::new(), BTreeMap::<QueueId, u32>::new());
        let mut objects = self.cx.names.queue_count();
        for ServedConnection { connection, .. } in self.vhost.connections(self.others) {
            objects += 1 + connection.consumers.len();
            let forwarder = connection.forwarder.iter();
            for (queue, hops) in forwarder.flat_map(|it| it.demands.consumed_queues()) {
                let all = bridged.entry(queue).or_insert(BridgedQueue {
                    consumers: 0,
                    hops_min: hops,
                });
                all.consumers += 1;
                all.hops_min = all.hops_min.min(hops);
                *served.entry(queue).or_default() += 1;
            }
            let consumers = connection.consumers.iter();
            for part in consumers.flat_map(|it| it.attachments.iter()) {
                *served.entry(part.queue).or_default() += 1;
            }
        }
        for (place, _) in self.vhost.foreign_clients.consumers() {
            objects += 1;
            if let Some(queue) = self.cx.names.queue(&place.name)
                && !place.kind.is_topic()
            {
                *served.entry(queue.id).or_default() += 1;
            }
        }
        let mut wanted = self.vhost.networks.local.bound_topics.clone();
        if self.vhost.networks.migration.mode().is_some() {
            self.vhost.networks.migration.settle(self.cx);
            // The source keeps no subscription for those that exist only here, so their demand must not pause.
            let all = self.vhost.networks.local.subscriptions.iter();
            let own = all.filter(|((client, name), _)| {
                !is_fed_by_source(&subscription_queue(client, name), self.cx)
            });
            wanted.extend(own.flat_map(|(_, topics)| topics.iter().cloned()));
        }
        for queue in self.cx.names.queues().filter(|it| is_followed(&it.spec)) {
            let consumers = (self.cx.queue_report)(queue.id).map_or(0, |it| it.status.consumers);
            let migration = &mut self.vhost.networks.migration;
            if consumers > 0
                && migration.mode().is_some()
                && self.cx.topology.subscribes_by_name(&queue.spec.name)
            {
                migration.consumed.insert(queue.id);
            }
            if consumers > served.get(&queue.id).copied().unwrap_or(0) {
                let place = DestinationName::new(DestinationKind::Queue, &queue.spec.name);
                if is_plain(&place.name) && !place.is_wildcard() && !is_reserved_name(&place.name) {
                    wanted.insert(place);
                }
            }
        }
        self.advise_demand(wanted);
        for session in self.vhost.networks.bridge_sessions() {
            self.with_other(session, |connection, scope| {
                if let Some(forwarder) = &mut connection.forwarder {
                    forwarder.sweep(&bridged, scope);
                }
            });
        }
        self.vhost.networks.local.next_sweep =
            Some(now.plus(SWEEP_MS + (objects / OBJECTS_PER_MS) as u64));
    }

    fn follow_bindings(&mut self) {
        let local = &mut self.vhost.networks.local;
        if local.version.replace(self.cx.topology.version()) == Some(self.cx.topology.version()) {
            return;
        }
        let subscriptions;
        (subscriptions, local.bound_topics) = read_bindings(self.cx);
        let mut ended = std::mem::replace(&mut local.subscriptions, subscriptions);
        ended.retain(|key, _| !local.subscriptions.contains_key(key));
        for ((client, name), topics) in ended {
            // A bridge advises its subscription before the binding is logged.
            let is_wanted = self
                .vhost
                .connections(self.others)
                .flat_map(|it| &it.connection.forwarder)
                .any(|it| it.wants_subscription(&client, &name));
            if is_wanted {
                let local = &mut self.vhost.networks.local;
                local.subscriptions.insert((client, name), topics);
                continue;
            }
            let removal = |topic| OpenwireAdvisory::of_removed_subscription(topic, &client, &name);
            self.advise_all(topics.iter().map(removal));
        }
    }

    fn advise_demand(&mut self, wanted: BTreeSet<DestinationName>) {
        let mut gone = std::mem::take(&mut self.vhost.networks.local.advised);
        for place in wanted {
            let info = gone.remove(&place).unwrap_or_else(|| {
                let info = ConsumerInfo {
                    consumer_id: Some(consumer_id(
                        &self.shared.settings.broker_id,
                        &mut self.shared.sequence,
                    )),
                    destination: Some(place.destination()),
                    ..ConsumerInfo::default()
                };
                let advisory = self.jms.count_consumer(&place, 1);
                self.advise_all(advisory.map(|it| OpenwireAdvisory::of_consumer(it, &info)));
                info
            });
            self.vhost.networks.local.advised.insert(place, info);
        }
        for (place, info) in gone {
            let id = info.consumer_id.unwrap_or_default();
            let advisory = self.jms.count_consumer(&place, -1);
            self.advise_all(advisory.map(|it| OpenwireAdvisory::of_removal(it, id)));
        }
    }

    /// A queue that wildcards match was created.
    pub fn bridges_follow(&mut self, queue: QueueId, name: &std::sync::Arc<str>) {
        for session in self.vhost.networks.bridge_sessions() {
            self.with_other(session, |connection, scope| {
                connection.with_forwarder(scope, |it, _, scope| it.follow(queue, name, scope));
            });
        }
    }
}

/// Lists the durable subscriptions for `syncDurableSubs`. Those that collect for the peer itself are left out.
pub(super) fn send_subscriptions(scope: &mut OpenwireScope<'_, '_>) {
    let (Some(peer), SUBSCRIPTIONS_VERSION..) = (&scope.wire.network, scope.wire.codec.version)
    else {
        return;
    };
    let own = format!(
        "_{}_inbound_{}",
        peer.name, scope.shared.settings.broker_name
    );
    let (broker_id, mut infos) = (&scope.shared.settings.broker_id, Vec::new());
    let (mut subscriptions, _) = read_bindings(scope.cx);
    subscriptions.retain(|(client, _), _| !client.ends_with(&own));
    for ((client, name), topics) in subscriptions {
        // The subscription of another bridge is one hop away. Only that broker's name is known.
        let path = name.starts_with("NC-DS_").then(|| {
            vec![BrokerId {
                value: client.as_str().into(),
            }]
        });
        let rights = scope.client.rights();
        let is_shown = |it: &&DestinationName| {
            peer.options.permits(it) && rights.may_learn_demand(&it.object(), scope.cx)
        };
        for topic in Vec::from_iter(topics.iter().filter(is_shown)) {
            infos.push(ConsumerInfo {
                consumer_id: Some(consumer_id(broker_id, &mut scope.shared.sequence)),
                destination: Some(topic.destination()),
                client_id: Some(client.as_str().into()),
                subscription_name: Some(name.as_str().into()),
                broker_path: path.clone(),
                ..ConsumerInfo::default()
            });
        }
    }
    let ours = &scope.shared.settings;
    let list = BrokerSubscriptionInfo {
        broker_id: Some(BrokerId {
            value: ours.broker_id.as_str().into(),
        }),
        broker_name: Some(ours.broker_name.as_str().into()),
        subscription_infos: Some(infos),
        ..BrokerSubscriptionInfo::default()
    };
    scope.send(&OpenwireCommand::BrokerSubscriptionInfo(list));
}

impl Networks {
    /// A durable subscriber is about to be advised. If it has changed its topic, the old subscription has ended.
    /// Returns the advisories for that.
    pub fn note_subscription(&mut self, info: &ConsumerInfo) -> Vec<OpenwireAdvisory> {
        let (Some(client), Some(name), true) =
            (&info.client_id, &info.subscription_name, self.has_bridges())
        else {
            return Vec::new();
        };
        let key = (client.to_string(), name.to_string());
        let topics = announced(info.destination.as_ref()).into_iter();
        let topics = BTreeSet::from_iter(topics.map(|it| topic_of(&pattern(&it.name))));
        let before = self.local.subscriptions.insert(key.clone(), topics.clone());
        let ended = before.iter().filter(|it| **it != topics).flatten();
        Vec::from_iter(
            ended.map(|it| OpenwireAdvisory::of_removed_subscription(it, &key.0, &key.1)),
        )
    }
}
