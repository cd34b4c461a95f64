//! State that all AMQP connections of a node share. Names of exclusive queues and single active
//! consumers are shared through the broker.

use std::sync::Arc;

use broker::command_batch::Destination;
use broker::counters::{ClientCounters, ProducerCounters};
use broker::id::QueueId;
use broker::map::IdMap;
use broker::record::Envelope;
use broker::topology::{Address, QueueType, RouteCache, Topology};
use broker::user_shares::ClaimedShares;
use formats::amqp::view::AmqpView;
use formats::partition::PartitionChooser;
use gateway::limited_counts::LimitedCounts;
use gateway::report::ChurnCounters;
use jms::SharedJms;

use crate::events::KnownTopology;
use crate::settings::{AmqpSettings, USER_CONSUMERS_MAX};
use crate::stomp::RabbitmqStompSettings;

pub(crate) struct AmqpCoordinator {
    pub settings: AmqpSettings,
    pub stomp: Arc<RabbitmqStompSettings>,
    /// STOMP clients are subject to ActiveMQ's authorization, and can use its scheduler.
    pub jms: SharedJms,
    /// The counters of the protocol whose connection is not being served: usually those of STOMP.
    other_counters: Box<ParkedCounters>,
    pub routing: Routing,
    /// Connections that have entered a virtual host.
    pub open_connections: usize,
    /// The sum over all connections.
    pub open_channels: usize,
    /// Messages from clients of all connections, including closed ones.
    pub counters: ClientCounters,
    /// Messages to them, by type of the queue.
    delivered: [ClientCounters; QueueType::ALL.len()],
    pub producer_counters: ProducerCounters,
    /// Without closed channels: see [`AmqpCoordinator::churn`].
    pub opened: ChurnCounters,
    pub known: KnownTopology,
    /// The consumers of sharded exchanges in this batch, by queue.
    pub attaching: IdMap<QueueId, u32>,
    /// The open channels of each user.
    pub user_channels: LimitedCounts<Arc<str>>,
    pub consumers: ClaimedShares,
}

#[derive(Default)]
struct ParkedCounters {
    clients: ClientCounters,
    delivered: [ClientCounters; QueueType::ALL.len()],
    producers: ProducerCounters,
}

/// Routing state. Caches are keyed by the topology version, so nothing must be invalidated.
#[derive(Default)]
pub(crate) struct Routing {
    pub cache: RouteCache,
    pub chooser: PartitionChooser,
    /// The destinations of the current message; kept to reuse its memory.
    pub destinations: Vec<Destination>,
}

impl Routing {
    /// Whether earlier settlements decide if the current message is a duplicate.
    pub fn depends_on_settlements(&self, topology: &Topology) -> bool {
        self.destinations.iter().any(|to| match to {
            Destination::Queue(id) => topology
                .queue_by_id(*id)
                .is_some_and(|queue| queue.forgets_settled()),
            Destination::Partition(_) | Destination::Timer(_) => false,
        })
    }

    /// Whether a message that addresses hold would have a destination now.
    pub fn has_destination(
        &mut self,
        topology: &Topology,
        address: &Address,
        envelope: &Envelope<'_>,
        view: &AmqpView<'_>,
    ) -> bool {
        let keys = envelope.keys();
        self.cache.has_destination(topology, address, &keys, view)
    }
}

impl AmqpCoordinator {
    pub fn new(settings: AmqpSettings) -> AmqpCoordinator {
        AmqpCoordinator {
            settings,
            stomp: Arc::default(),
            jms: SharedJms::default(),
            other_counters: Box::default(),
            routing: Routing::default(),
            open_connections: 0,
            open_channels: 0,
            counters: ClientCounters::default(),
            delivered: Default::default(),
            producer_counters: ProducerCounters::default(),
            opened: ChurnCounters::default(),
            known: KnownTopology::default(),
            attaching: IdMap::default(),
            user_channels: LimitedCounts::default(),
            consumers: ClaimedShares::new(USER_CONSUMERS_MAX),
        }
    }

    /// Must be called before and after a STOMP connection is served, so that its messages count for STOMP.
    pub fn swap_counters(&mut self) {
        let other = &mut *self.other_counters;
        std::mem::swap(&mut self.counters, &mut other.clients);
        std::mem::swap(&mut self.delivered, &mut other.delivered);
        std::mem::swap(&mut self.producer_counters, &mut other.producers);
    }

    /// The messages of all STOMP connections, in both directions, and their producers.
    pub fn stomp_counters(&self) -> (ClientCounters, ProducerCounters) {
        let other = &self.other_counters;
        let mut total = other.clients;
        other.delivered.iter().for_each(|more| total.add(more));
        (total, other.producers)
    }

    /// The counters of messages from queues of this type.
    pub fn delivered(&mut self, queue_type: QueueType) -> &mut ClientCounters {
        &mut self.delivered[queue_type as usize]
    }

    pub fn deliveries(&self) -> impl Iterator<Item = (QueueType, ClientCounters)> {
        let types = QueueType::ALL.into_iter();
        types.map(|queue_type| (queue_type, self.delivered[queue_type as usize]))
    }

    /// The messages of all connections, in both directions.
    pub fn total(&self) -> ClientCounters {
        let mut total = self.counters;
        self.delivered
            .iter()
            .for_each(|counters| total.add(counters));
        total
    }

    pub fn churn(&self) -> ChurnCounters {
        ChurnCounters {
            channels_closed: self.opened.channels_opened - self.open_channels as u64,
            ..self.opened
        }
    }
}
