//! What all sessions of a connection share: who the client is, and the tables and sums of its links.

use std::sync::Arc;

use amqp10::MIN_MAX_FRAME_SIZE;
use broker::counters::ClientCounters;
use broker::id::{ConsumerId, NamespaceId, SessionId, Token};
use broker::map::IdMap;
use gateway::frontend::Peer;
use gateway::guard::Rights;
use gateway::shell::Liveness;

use crate::activemq::JmsClient;
use crate::answers::AwaitedAnswers;
use crate::error::Amqp10Error;
use crate::outgoing::accepted::AcceptedDeliveries;

pub(crate) struct Amqp10ClientState {
    pub session: SessionId,
    pub peer: Peer,
    pub rights: Rights,
    /// Those that AMQP 0-9-1 would give the user, if ActiveMQ's authorization restricts `rights`.
    pub amqp_rights: Option<Rights>,
    /// The default one before `open`.
    pub namespace: NamespaceId,
    /// Empty before `open`.
    pub vhost: Arc<str>,
    pub container_id: Box<str>,
    /// The largest frame that the client accepts.
    pub frame_bytes_max: u32,
    pub liveness: Liveness,
    pub answers: AwaitedAnswers,
    pub links: LinkDirectory,
    pub accepted: AcceptedDeliveries,
    /// The transfers since the start of the alarm, on links that get no more credit.
    pub bytes_during_alarm: usize,
    pub counters: ClientCounters,
    /// The received parts of all unfinished messages.
    pub unfinished_bytes: usize,
    /// The deliveries that wait for the windows of their sessions.
    pub backlog_bytes: usize,
    /// The rights of its consumers are checked again when the batch ends.
    pub needs_review: bool,
    /// How often they were checked again.
    pub reviews: u64,
    /// Set while a new token is checked: its request waits for this one.
    pub renewal: Option<Token>,
    pub jms: JmsClient,
    /// Closes the connection after the current frame or event.
    pub failure: Option<Amqp10Error>,
    /// The connection ends for a stop or a drain.
    pub is_dismissed: bool,
}

impl Amqp10ClientState {
    pub fn new(session: SessionId, peer: Peer, namespace: NamespaceId) -> Amqp10ClientState {
        Amqp10ClientState {
            session,
            peer,
            rights: Rights::none(session),
            amqp_rights: None,
            namespace,
            vhost: Arc::default(),
            container_id: Box::default(),
            frame_bytes_max: MIN_MAX_FRAME_SIZE,
            liveness: Liveness::default(),
            answers: AwaitedAnswers::default(),
            links: LinkDirectory::default(),
            accepted: AcceptedDeliveries::default(),
            bytes_during_alarm: 0,
            counters: ClientCounters::default(),
            unfinished_bytes: 0,
            backlog_bytes: 0,
            needs_review: false,
            reviews: 0,
            renewal: None,
            jms: JmsClient::new(),
            failure: None,
            is_dismissed: false,
        }
    }

    /// Empty before the login.
    pub fn user_name(&self) -> &str {
        self.rights.user().map_or("", |user| user.name())
    }

    /// The key of what the user owns; empty before the login.
    pub fn user_id(&self) -> Arc<str> {
        let id = self.rights.user().map(|user| user.id());
        id.cloned().unwrap_or_default()
    }

    /// The rights for a message to an exchange. ActiveMQ's authorization knows only the queues of the default one.
    pub fn rights_for_exchange(&self, name: &str) -> &Rights {
        let amqp_rights = self.amqp_rights.as_ref();
        amqp_rights
            .filter(|_| !name.is_empty())
            .unwrap_or(&self.rights)
    }

    /// Closes the connection. The first error counts.
    pub fn fail(&mut self, error: Amqp10Error) {
        self.failure.get_or_insert(error);
    }
}

/// Names a link of a connection in tokens, and has 31 bits. Unlike a handle, it is not used again at once.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) struct LinkNumber(pub u32);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct LinkPlace {
    pub channel: u16,
    pub handle: u32,
}

/// Finds the link that an event of the broker is for.
#[derive(Default)]
pub(crate) struct LinkDirectory {
    last_number: u32,
    by_number: IdMap<LinkNumber, LinkPlace>,
    pub by_consumer: IdMap<ConsumerId, LinkPlace>,
    /// Handles of links that the server has detached, and the client has not.
    pub half_detached: usize,
}

impl LinkDirectory {
    pub fn len(&self) -> usize {
        self.by_number.len()
    }

    pub fn insert(&mut self, place: LinkPlace) -> LinkNumber {
        loop {
            self.last_number = (self.last_number + 1) & (u32::MAX >> 1);
            let number = LinkNumber(self.last_number);
            if self.find(number).is_none() {
                self.by_number.insert(number, place);
                return number;
            }
        }
    }

    pub fn find(&self, number: LinkNumber) -> Option<LinkPlace> {
        self.by_number.get(&number).copied()
    }

    pub fn remove(&mut self, number: LinkNumber) {
        self.by_number.remove(&number);
    }
}
