//! State that all AMQP connections of a node share. Names of exclusive queues and single active
//! consumers are shared through the broker.

use std::sync::Arc;

use broker::id::QueueId;
use broker::map::IdMap;
use broker::user_shares::ClaimedShares;
use gateway::limited_counts::LimitedCounts;
use gateway::report::{ChurnCounters, Traffic};
use gateway::routing::Routing;
use jms::SharedJms;
use settings::StompConfig;

use crate::events::KnownTopology;
use crate::settings::{AmqpSettings, USER_CONSUMERS_MAX};

pub(crate) struct AmqpCoordinator {
    pub settings: AmqpSettings,
    pub stomp: Arc<StompConfig>,
    /// STOMP clients are subject to ActiveMQ's authorization, and can use its scheduler.
    pub jms: SharedJms,
    /// The counters of the protocol whose connection is not being served: usually those of STOMP.
    pub other_traffic: Box<Traffic>,
    pub routing: Routing,
    /// Connections that have entered a virtual host.
    pub open_connections: usize,
    /// The sum over all connections.
    pub open_channels: usize,
    pub traffic: Traffic,
    /// Without closed channels: see [`AmqpCoordinator::churn`].
    pub opened: ChurnCounters,
    pub known: KnownTopology,
    /// The consumers of sharded exchanges in this batch, by queue.
    pub attaching: IdMap<QueueId, u32>,
    /// The open channels of each user.
    pub user_channels: LimitedCounts<Arc<str>>,
    pub consumers: ClaimedShares,
}

impl AmqpCoordinator {
    pub fn new(settings: AmqpSettings) -> AmqpCoordinator {
        AmqpCoordinator {
            settings,
            stomp: Arc::default(),
            jms: SharedJms::default(),
            other_traffic: Box::default(),
            routing: Routing::default(),
            open_connections: 0,
            open_channels: 0,
            traffic: Traffic::default(),
            opened: ChurnCounters::default(),
            known: KnownTopology::default(),
            attaching: IdMap::default(),
            user_channels: LimitedCounts::default(),
            consumers: ClaimedShares::new(USER_CONSUMERS_MAX),
        }
    }

    /// The virtual host of a STOMP client that names none.
    pub fn stomp_vhost(&self) -> &str {
        let chosen = self.stomp.default_vhost.as_deref();
        chosen.unwrap_or(&self.settings.jms_vhost)
    }

    /// Must be called before and after a STOMP connection is served, so that its messages count for STOMP.
    pub fn swap_counters(&mut self) {
        std::mem::swap(&mut self.traffic, &mut self.other_traffic);
    }

    pub fn churn(&self) -> ChurnCounters {
        ChurnCounters {
            channels_closed: self.opened.channels_opened - self.open_channels as u64,
            ..self.opened
        }
    }
}
