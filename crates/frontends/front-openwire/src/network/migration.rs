//! The bridge to the source of a migration, with which both brokers act as one.
//!
//! It is a duplex bridge that [a shovel](declarations::activemq::sharing) defines, and differs from a connector's:
//!
//! - A message leaves without a path, so the source can send it here again. The echo of a topic's message is dropped.
//! - Each consumer of a queue has its own demand, with its selector.
//! - Demand for a topic is durable, and lasts until the cutover. It leaves no subscription at the source.
//! - A topic's message that crosses is given to the queues of virtual topics only by the source, which cannot be kept
//!   from doing so. Their own demand brings it here.
//! - The durable subscriptions of the source are held here. The cutover releases them, and ends the demand for topics
//!   in the same log entry. So each message reaches a subscription either through the source or directly.
//!
//! Caveat: only a send of OpenWire or STOMP to one topic leaves the virtual queues out. Others can reach them twice.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use broker::command_batch::{Command, Destination as Routed};
use broker::id::{Millis, QueueId, SessionId, Token};
use broker::topology::{Queue, TopologyChange};
use declarations::activemq::destination::DestinationName;
use declarations::activemq::names::{SUBSCRIPTION, subscription_queue};
use declarations::activemq::sharing::{
    self, Departure, NETWORK, NetworkDefinition, NetworkMode, SHOVEL_CONNECTION,
};
use gateway::bridges::BridgeUri;
use gateway::dial::Endpoint;
use gateway::frontend::Context;
use gateway::guard::Exception;
use jms::HOUSEKEEPING_SESSION;
use openwire::{
    AnyStructure, BaseCommand, ConsumerInfo, Destination, DestinationKind, Message, OpenwireCommand,
};

use super::demand::{Demand, DemandKey};
use super::forwarding::Forwarder;
use super::options::{BridgeOptions, ConnectorPeers, NetworkConnector};
use super::quoted;
use crate::wire::scope::OpenwireScope;

/// Further topics get demand that ends with its subscribers, unless one of those is durable.
const LASTING_TOPICS_MAX: usize = 1_000;
/// The time that the relay has to give up a client id at the source, before its client learns that it is closed.
const CLOSE_MS: u64 = 200;
/// What one log entry takes. If a cutover needs more, a message that is published in between can come twice.
const CHANGES_MAX: usize = 4_096;
/// The housekeeping session logs a refusal of a command with this token.
const LOGGED: Token = Token(1);
/// The subscriptions of these names belong to a bridge or an MQTT session, and have no JMS subscriber.
const NOT_HELD: [&str; 5] = [
    "NC-DS_",
    "troika-",
    "AT_MOST_ONCE:",
    "AT_LEAST_ONCE:",
    "EXACTLY_ONCE:",
];

#[derive(Default)]
pub(crate) struct MigrationNetwork {
    definition: Option<NetworkDefinition>,
    /// The version of the topology whose subscriptions agree with the definition.
    settled: Option<u64>,
    /// The queues of virtual topics that have had a consumer in this lead.
    pub(super) consumed: BTreeSet<QueueId>,
    /// The removals of connections that are answered at these times.
    closing: VecDeque<(Millis, SessionId, BaseCommand)>,
}

impl MigrationNetwork {
    pub fn mode(&self) -> Option<NetworkMode> {
        self.definition.as_ref().map(|it| it.mode)
    }

    pub(super) fn is_paused(&self) -> bool {
        (self.definition.as_ref()).is_some_and(|it| it.is_paused || !it.is_permitted)
    }

    /// Reads the definition. Returns whether its bridge must end, because the source is gone or another one.
    pub(super) fn follow(&mut self, cx: &mut Context<'_>) -> bool {
        let before = std::mem::replace(&mut self.definition, NetworkDefinition::find(cx.names));
        if self.settled.is_none() || before.as_ref().map(|it| it.mode) != self.mode() {
            self.settled = None;
            self.settle(cx);
        }
        before.is_some_and(|old| {
            self.definition
                .as_ref()
                .is_none_or(|new| new.uri != old.uri)
        })
    }

    pub(super) fn connector(&self) -> Option<NetworkConnector> {
        let uri = BridgeUri::parse(&self.definition.as_ref()?.uri).ok()?;
        let options = BridgeOptions {
            name: NETWORK.into(),
            user_name: uri.user().map(str::to_owned),
            password: uri.password().cloned(),
            duplex: true,
            conduit_subscriptions: false,
            // ActiveMQ lists only the subscriptions of included topics.
            sync_durable_subs: true,
            dynamically_included: vec![Destination::queue(">"), Destination::topic(">")],
            suppress_duplicate_topic_subscriptions: false,
            // ActiveMQ's id changes with each start, so a limit would strand the messages of its last run.
            message_ttl: -1,
            consumer_ttl: -1,
            replay_when_no_consumers: Some(true),
            replay_delay_ms: 250,
            ..BridgeOptions::default()
        };
        Some(NetworkConnector {
            peers: ConnectorPeers::Listed(vec![vec![Endpoint::of_uri(&uri).ok()?]]),
            first_delay_ms: 100,
            delay_ms_max: 2_000,
            options: Arc::new(options),
        })
    }

    /// Unless the brokers share, ends all holds and the collecting of topics for the source.
    pub(super) fn settle(&mut self, cx: &mut Context<'_>) {
        let (mode, version) = (self.mode(), cx.topology.version());
        if self.settled.replace(version) == Some(version) || mode == Some(NetworkMode::Share) {
            return;
        }
        let held = sharing::held_queues(cx.names).into_iter();
        let held = held.filter_map(|it| cx.topology.queue_by_id(it));
        // In a cutover, the shovel of a subscription brings its backlog.
        let is_moved = |queue: &Queue| mode.is_some() && queue.spec.intake.is_some();
        let mut changes = Vec::from_iter(held.flat_map(|it| end_hold(it, is_moved(it), cx)));
        // The two changes of a released binding must not be divided between two commands.
        changes.sort_by_key(|it| matches!(it, TopologyChange::DeleteQueue { .. }));
        for queue in cx.names.queues().filter(|it| collects(it)) {
            match mode {
                Some(_) => changes.extend(sharing::unbind(queue, cx.names)),
                None => changes.push(deletion(queue)),
            }
        }
        change_all(changes, cx);
    }

    /// Returns whether the response to the removal of a connection is delayed. Its client may connect to the source
    /// next, which refuses a client id that the relay still has.
    pub fn delays_close(base: BaseCommand, scope: &mut OpenwireScope<'_, '_>) -> bool {
        let (it, session) = (&mut scope.vhost.networks.migration, scope.session);
        let is_delayed = scope.client.has_held_subscription && base.response_required;
        if is_delayed {
            let due = scope.cx.now.plus(CLOSE_MS);
            it.closing.push_back((due, session, base));
        }
        is_delayed
    }

    pub(super) fn deadline(&self) -> Option<Millis> {
        self.closing.front().map(|(due, ..)| *due)
    }

    pub(super) fn take_due_close(&mut self, now: Millis) -> Option<(SessionId, BaseCommand)> {
        self.deadline().filter(|due| *due <= now)?;
        let (_, session, base) = self.closing.pop_front()?;
        Some((session, base))
    }

    /// Removes the queues that get their copy of a topic's message from the source.
    pub fn leave_to_source(
        &self,
        destinations: &mut Vec<Routed>,
        is_inbound: bool,
        cx: &Context<'_>,
    ) {
        let queue_of = |it: &Routed| match it {
            Routed::Queue(queue) => cx.topology.queue_by_id(*queue),
            Routed::Partition(_) | Routed::Timer(_) => None,
        };
        let mut queues = destinations.iter().filter_map(queue_of);
        if !is_inbound && !queues.any(|it| collects(it)) {
            return;
        }
        // A queue exists at the source if it has a shovel, or has had a consumer on either side.
        let is_filled_there = |queue: &Arc<Queue>| {
            let has_shovel = queue.spec.intake.is_some();
            if cx.topology.subscribes_by_name(&queue.spec.name) {
                has_shovel || self.consumed.contains(&queue.id) || has_consumers(queue.id, cx)
            } else {
                has_shovel && is_inbound
            }
        };
        destinations.retain(|it| !queue_of(it).is_some_and(is_filled_there));
    }

    /// Edits the advisory of a consumer for the source. Returns whether the source needs it.
    pub fn adapt_advisory(advisory: &mut Message<'_>, cx: &Context<'_>) -> bool {
        let Some(AnyStructure::Command(OpenwireCommand::ConsumerInfo(info))) =
            advisory.data_structure.as_deref_mut()
        else {
            return true;
        };
        let is_relayed = queue_of(info).is_some_and(|it| is_fed_by_source(&it, cx));
        if (info.destination.as_ref()).is_some_and(|it| it.kind.is_topic()) {
            // The first copy of a message serves all subscribers. With selectors, a later one could overtake it.
            (info.subscription_name, info.selector, info.retroactive) = (None, None, false);
        }
        !is_relayed
    }
}

/// Whether the messages that are published at the source reach this subscription without the bridge.
pub(super) fn is_fed_by_source(queue: &str, cx: &Context<'_>) -> bool {
    let known = cx.names.queue(queue);
    known.is_some_and(|it| it.spec.intake.is_some() || collects(it))
        || sharing::is_queue_held(queue, cx.names) == Some(true)
}

fn queue_of(info: &ConsumerInfo) -> Option<String> {
    let (client, name) = (info.client_id.as_ref()?, info.subscription_name.as_ref()?);
    Some(subscription_queue(&client.to_str(), &name.to_str()))
}

/// Whether a queue collects the messages of a topic for the source.
fn collects(queue: &Queue) -> bool {
    let client = queue.spec.name.strip_prefix(SUBSCRIPTION);
    let rest = client.and_then(|it| it.strip_prefix(NETWORK));
    rest.is_some_and(|it| it.starts_with('.'))
}

fn has_consumers(queue: QueueId, cx: &Context<'_>) -> bool {
    (cx.queue_report)(queue).is_some_and(|it| it.status.consumers > 0)
}

fn deletion(queue: &Queue) -> TopologyChange {
    let name = Arc::clone(&queue.spec.name);
    TopologyChange::DeleteQueue { name }
}

/// A held queue without a subscriber has no messages of its own, and is deleted unless it `is_moved`.
fn end_hold(queue: &Queue, is_moved: bool, cx: &Context<'_>) -> Vec<TopologyChange> {
    if is_moved || has_consumers(queue.id, cx) {
        sharing::release(queue, cx.names)
    } else {
        vec![deletion(queue)]
    }
}

fn change_all(changes: Vec<TopologyChange>, cx: &mut Context<'_>) {
    for part in changes.chunks(CHANGES_MAX) {
        let command = Command::change_all(LOGGED, cx.names.namespace(), part.to_vec());
        let command = Exception::MigratedSubscriptions.permit(command);
        cx.commands.push(HOUSEKEEPING_SESSION, command);
    }
}

impl Forwarder {
    /// The mode of the migration, if this is its bridge.
    pub(super) fn migration_mode(&self, scope: &OpenwireScope<'_, '_>) -> Option<NetworkMode> {
        (scope.vhost.networks.migration.mode()).filter(|_| self.is_migration)
    }

    /// Holds the subscription of a consumer at the source. Returns whether the consumer is demand.
    pub(super) fn source_consumer_added(
        &self,
        info: &ConsumerInfo,
        scope: &mut OpenwireScope<'_, '_>,
    ) -> bool {
        let name = info.subscription_name.as_ref().map(|it| it.to_str());
        let is_jms = name.is_some_and(|name| !NOT_HELD.iter().any(|it| name.starts_with(it)));
        let is_shared = self.migration_mode(scope) == Some(NetworkMode::Share);
        if let Some(queue) = queue_of(info).filter(|_| is_jms && is_shared) {
            match sharing::hold(&queue, info, scope.cx.names) {
                Ok(changes) => change_all(changes, scope.cx),
                Err(why) => (scope.jms).log(quoted(&format!("{queue} cannot be shared: {why}"))),
            }
        }
        let connection = info
            .consumer_id
            .as_ref()
            .map(|it| it.connection_id.as_bytes());
        let is_shovel = connection.is_some_and(|it| it.starts_with(SHOVEL_CONNECTION.as_bytes()));
        match info.subscription_name {
            Some(_) => is_shared,
            None => !is_shovel,
        }
    }

    /// The key of the demand for a topic, if that lasts until the cutover.
    pub(super) fn lasting_key(
        &self,
        place: &DestinationName,
        info: &ConsumerInfo,
        scope: &OpenwireScope<'_, '_>,
    ) -> Option<DemandKey> {
        let has_room = info.subscription_name.is_some() || self.lasting_topics < LASTING_TOPICS_MAX;
        let is_shared = self.migration_mode(scope) == Some(NetworkMode::Share);
        (place.kind == DestinationKind::Topic && is_shared && has_room)
            .then(|| DemandKey::Durable(place.clone()))
    }

    /// The source no longer has these subscriptions.
    pub(super) fn source_subscriptions_ended(
        queues: impl IntoIterator<Item = QueueId>,
        cx: &mut Context<'_>,
    ) {
        let ended = queues
            .into_iter()
            .filter_map(|it| cx.topology.queue_by_id(it));
        let ended =
            ended.filter(|it| sharing::is_queue_held(&it.spec.name, cx.names) == Some(true));
        change_all(ended.flat_map(|it| end_hold(it, false, cx)).collect(), cx);
    }

    /// The source has listed all its subscriptions.
    pub(super) fn source_subscriptions_listed<'a>(
        listed: impl Iterator<Item = &'a ConsumerInfo>,
        cx: &mut Context<'_>,
    ) {
        let mut ended = sharing::held_queues(cx.names);
        for queue in listed.filter_map(|it| cx.names.queue(&queue_of(it)?)) {
            ended.remove(&queue.id);
        }
        Forwarder::source_subscriptions_ended(ended, cx);
    }

    /// `None` unless this is the bridge of a migration.
    pub(super) fn departure(
        &self,
        demand: &Demand,
        scope: &OpenwireScope<'_, '_>,
    ) -> Option<Departure> {
        let is_gathering = self.migration_mode(scope) == Some(NetworkMode::Gather);
        self.is_migration
            .then(|| match demand.key.place().kind.is_topic() {
                false => Departure::Queue,
                true if is_gathering && !demand.is_durable() => Departure::RoutedTopic,
                true => Departure::Topic,
            })
    }
}
