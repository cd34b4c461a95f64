//! What another front end tells the host of its clients, for the watchers of advisories and for bridges.

use std::sync::Arc;

use broker::id::{QueueId, SessionId};
use declarations::activemq::destination::DestinationName;
use gateway::frontend::Peer;
use gateway::guard::Rights;
use openwire::{ConnectionInfo, ConsumerInfo, DestinationInfo};
use stomp::{StompVersion, StompWriter};

use crate::advisory::Advisory;
use crate::map_forms::StompForm;
use crate::statistics::StatisticsRequest;

/// The host takes all notices when it finishes a batch. A number is that of a consumer in its connection.
pub enum ClientNotice {
    /// With the user.
    Connected(SessionId, Arc<str>, Box<ConnectionInfo>),
    Subscribed(SessionId, u64, DestinationName, Box<ConsumerInfo>),
    /// In place of `Subscribed`, for an advisory topic.
    Watching(SessionId, u64, Box<ForeignWatcher>),
    Unsubscribed(SessionId, u64),
    /// A temporary destination was added or removed.
    Temporary(SessionId, DestinationName, Box<DestinationInfo>),
    /// Also ends its consumers.
    Disconnected(SessionId),
    Advised(Advisory),
    /// Only if a plugin or a policy needs deliveries, like `Settled`.
    Delivered(SessionId, u64, ForeignDelivery),
    /// A delivery was settled; `true` if it was acknowledged.
    Settled(SessionId, u64, bool),
    Statistics(Box<StatisticsRequest>),
}

pub struct ForeignDelivery {
    pub queue: QueueId,
    /// The time since the broker has received the message.
    pub waited_ms: u64,
    /// It was acknowledged when it was sent.
    pub is_settled: bool,
    /// Its destination, if the policy there advises of slow consumers.
    pub watches_window: Option<DestinationName>,
}

/// A STOMP subscription to advisories. The host writes their frames to its connection.
pub struct ForeignWatcher {
    /// A binding key.
    pub key: Box<str>,
    /// No outside backend is asked about them.
    pub rights: Rights,
    pub peer: Peer,
    pub version: StompVersion,
    pub form: Option<StompForm>,
    pub write_names: AdvisoryNames,
}

/// Writes the headers that name an advisory and its subscription, for its topic and a number that is not used again.
type AdvisoryNames = Box<dyn Fn(&str, u64, &mut StompWriter<'_>)>;
