//! The requests to ActiveMQ's statistics plugin. The host answers them, also for the clients of other front ends.

use std::cell::Cell;
use std::rc::Rc;

use declarations::activemq::destination::DestinationName;
use declarations::activemq::error::OpenwireError;
use gateway::frontend::Peer;
use gateway::guard::Rights;
use openwire::Message;

pub const BROKER: &str = "ActiveMQ.Statistics.Broker";
pub const DESTINATION: &str = "ActiveMQ.Statistics.Destination";
const SUBSCRIPTION: &str = "ActiveMQ.Statistics.Subscription";

/// Whether a message to this name asks for statistics, if it has a reply destination.
#[inline]
pub fn is_subject(name: &str) -> bool {
    let subjects = [BROKER, DESTINATION, SUBSCRIPTION];
    subjects.iter().any(|subject| name.starts_with(subject))
}

/// The host leaves its replies here. The front end of the client sends them.
pub type StatisticsReplies = Rc<Cell<Option<Result<Vec<Message<'static>>, OpenwireError>>>>;

/// The request of a client that may write to `place`.
pub struct StatisticsRequest {
    pub place: DestinationName,
    /// With its properties, its correlation id and its reply destination.
    pub message: Message<'static>,
    pub rights: Rights,
    pub peer: Peer,
    pub replies: StatisticsReplies,
}
