//! What all AMQP 1.0 connections of a node share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::id::{QueueId, SessionId};
use broker::user_shares::{ClaimedShares, UserShares};
use gateway::limited_counts::LimitedCounts;
use gateway::report::Traffic;
use gateway::routing::Routing;
use jms::SharedJms;

use crate::activemq::queue_set::QueueFollowers;
use crate::activemq::space::SpaceTimers;
use crate::client::LinkNumber;
use crate::settings::{Amqp10Settings, USER_LINKS_MAX};

pub(crate) struct Amqp10Shared {
    pub settings: Amqp10Settings,
    pub jms: SharedJms,
    pub routing: Routing,
    pub user_sessions: LimitedCounts<Arc<str>>,
    /// Connections that have entered a virtual host.
    pub open_connections: usize,
    pub links: ClaimedShares,
    /// The received parts of unfinished messages, in bytes.
    pub unfinished: UserShares,
    pub queue_senders: QueueSenders,
    pub queue_followers: QueueFollowers,
    pub space_timers: SpaceTimers,
    pub traffic: Traffic,
    /// The rewritten sections of the current delivery; kept to reuse its memory.
    pub head: Vec<u8>,
}

impl Amqp10Shared {
    pub fn new(settings: Amqp10Settings, jms: SharedJms) -> Amqp10Shared {
        Amqp10Shared {
            settings,
            jms,
            routing: Routing::default(),
            user_sessions: LimitedCounts::default(),
            open_connections: 0,
            links: ClaimedShares::new(USER_LINKS_MAX),
            unfinished: UserShares::default(),
            queue_senders: QueueSenders::default(),
            queue_followers: QueueFollowers::new(),
            space_timers: SpaceTimers::default(),
            traffic: Traffic::default(),
            head: Vec::new(),
        }
    }
}

/// The incoming links that end with a queue.
#[derive(Default)]
pub(crate) struct QueueSenders(BTreeMap<QueueId, BTreeSet<(SessionId, LinkNumber)>>);

impl QueueSenders {
    pub fn insert(&mut self, queue: QueueId, link: (SessionId, LinkNumber)) {
        self.0.entry(queue).or_default().insert(link);
    }

    pub fn remove(&mut self, queue: QueueId, link: (SessionId, LinkNumber)) {
        if let Some(links) = self.0.get_mut(&queue)
            && links.remove(&link)
            && links.is_empty()
        {
            self.0.remove(&queue);
        }
    }

    pub fn of(&self, queue: QueueId) -> BTreeSet<(SessionId, LinkNumber)> {
        self.0.get(&queue).cloned().unwrap_or_default()
    }
}
