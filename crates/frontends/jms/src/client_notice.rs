//! What another front end tells the host of its clients, for the watchers of advisories and for bridges.

use std::sync::Arc;

use broker::id::SessionId;
use declarations::activemq::destination::DestinationName;
use openwire::{ConnectionInfo, ConsumerInfo, DestinationInfo};

use crate::advisory::Advisory;

/// The host takes all notices when it finishes a batch. A number is that of a consumer in its connection.
pub enum ClientNotice {
    /// With the user.
    Connected(SessionId, Arc<str>, Box<ConnectionInfo>),
    Subscribed(SessionId, u64, DestinationName, Box<ConsumerInfo>),
    Unsubscribed(SessionId, u64),
    /// A temporary destination was added or removed.
    Temporary(SessionId, DestinationName, Box<DestinationInfo>),
    /// Also ends its consumers.
    Disconnected(SessionId),
    Advised(Advisory),
}
