//! State that all OpenWire connections of a node share. Names of queues and exclusive consumers are
//! shared through the broker.

use std::collections::BTreeSet;

use broker::command_batch::Destination;
use broker::counters::{ClientCounters, ProducerCounters};
use broker::id::{Millis, SessionId};
use broker::topology::RouteCache;
use formats::partition::PartitionChooser;
use gateway::frontend::{Alarms, DiskUsage, ProcessMemory};
use openwire::WireFormatOptions;

use crate::advisory::watchers::{UsageCounts, Watchers};
use crate::connection::cluster_clients::ClusterClients;
use crate::connection::registrations::OpenwireRegistrations;
use crate::consume::consumer::{ConsumerKey, OpenwireConsumer};
use crate::consume::consumer_shares::ConsumerShares;
use crate::destination::retained_messages::RetainedMessages;
use crate::destination::temporaries::TemporaryDestinations;
use crate::destination::topics::KnownTopics;
use crate::network::Networks;
use crate::plugins::enqueue_times::EnqueueTimes;
use crate::policy::PolicySteps;
use crate::policy::housekeeping::Housekeeping;
use crate::policy::memory_usage::MemoryUsage;
use crate::policy::recovery_buffers::RecoveryBuffers;
use crate::policy::system_usage::SystemUsage;
use crate::settings::OpenwireSettings;
use crate::transaction::xa_branches::ActiveBranches;

/// A quarter of what ActiveMQ offers: a client with transactions fills every slot with the id of a finished one.
const CACHE_SLOTS: i32 = 256;

pub(crate) struct OpenwireCoordinator {
    pub settings: OpenwireSettings,
    /// The server's side of the negotiation.
    pub options: WireFormatOptions,
    pub registrations: OpenwireRegistrations,
    pub cluster_clients: ClusterClients,
    pub branches: ActiveBranches,
    pub temporaries: TemporaryDestinations,
    pub topics: KnownTopics,
    pub retained: RetainedMessages,
    pub recovery_buffers: RecoveryBuffers,
    pub policy_steps: PolicySteps,
    pub memory_usage: MemoryUsage,
    pub system_usage: SystemUsage,
    pub housekeeping: Housekeeping,
    pub networks: Networks,
    pub watchers: Watchers,
    /// Consumers and producers per destination, for advisories.
    pub consumers: UsageCounts,
    pub producers: UsageCounts,
    /// Consumers that attach to matching queues created later.
    pub followers: BTreeSet<(SessionId, ConsumerKey)>,
    pub consumer_shares: ConsumerShares,
    pub sequence: DispatchSequence,
    pub routing: OpenwireRouting,
    /// The record of the current message; kept to reuse its memory.
    pub record_buffer: Vec<u8>,
    /// While an alarm is raised, sends wait.
    pub alarms: Alarms,
    pub disk: Option<DiskUsage>,
    pub memory: ProcessMemory,
    pub enqueue_times: EnqueueTimes,
    /// Messages of all connections, including closed ones.
    pub counters: ClientCounters,
    pub producer_counters: ProducerCounters,
}

/// Routing state. The cache is keyed by the topology version, so nothing must be invalidated.
#[derive(Default)]
pub(crate) struct OpenwireRouting {
    pub cache: RouteCache,
    pub chooser: PartitionChooser,
    /// The destinations of the current message; kept to reuse its memory.
    pub destinations: Vec<Destination>,
}

impl OpenwireCoordinator {
    pub fn new(mut settings: OpenwireSettings) -> OpenwireCoordinator {
        if let Some(plugin) = &settings.activemq.plugins.redelivery {
            plugin.keep_idle_queues(&mut settings.activemq.policies);
        }
        let frame_bytes_max = i64::try_from(settings.frame_bytes_max).unwrap_or(i64::MAX);
        let platform = format!("Troika {}", env!("CARGO_PKG_VERSION"));
        let options = WireFormatOptions {
            cache_size: CACHE_SLOTS,
            ..WireFormatOptions::broker(&settings.provider_version, &platform, frame_bytes_max)
        };
        OpenwireCoordinator {
            watchers: Watchers::new(&settings.broker_id),
            cluster_clients: ClusterClients::new(settings.cluster_clients),
            recovery_buffers: RecoveryBuffers::default(),
            policy_steps: PolicySteps::of(&settings.activemq),
            memory_usage: MemoryUsage::default(),
            system_usage: SystemUsage::new(settings.activemq.system_limits),
            housekeeping: Housekeeping::new(&settings.activemq.policies),
            networks: Networks::new(&settings.activemq.networks),
            settings,
            options,
            registrations: OpenwireRegistrations::default(),
            branches: ActiveBranches::default(),
            temporaries: TemporaryDestinations::default(),
            topics: KnownTopics::default(),
            retained: RetainedMessages::default(),
            consumers: UsageCounts::default(),
            producers: UsageCounts::default(),
            followers: BTreeSet::new(),
            consumer_shares: ConsumerShares::default(),
            sequence: DispatchSequence::default(),
            routing: OpenwireRouting::default(),
            record_buffer: Vec::new(),
            alarms: Alarms::NONE,
            disk: None,
            memory: ProcessMemory::default(),
            enqueue_times: EnqueueTimes::default(),
            counters: ClientCounters::default(),
            producer_counters: ProducerCounters::default(),
        }
    }

    /// The consumer is closed: it gets no more advisories or queues.
    pub fn forget_consumer(
        &mut self,
        session: SessionId,
        key: ConsumerKey,
        consumer: &OpenwireConsumer,
    ) {
        if consumer.receives_advisories {
            self.watchers.remove(session, key);
        }
        self.followers.remove(&(session, key));
    }
}

/// Numbers the messages that are dispatched to clients. The numbers always increase, also across
/// restarts, because they start from the current time.
#[derive(Default)]
pub(crate) struct DispatchSequence(i64);

impl DispatchSequence {
    /// Continues from the current time: milliseconds since 1970, with 20 bits for dispatches per
    /// millisecond.
    pub fn restart(&mut self, now: Millis) {
        self.0 = self.0.max((now.0 << 20).cast_signed());
    }

    pub fn last(&self) -> i64 {
        self.0
    }

    pub fn next(&mut self) -> i64 {
        self.0 += 1;
        self.0
    }
}
