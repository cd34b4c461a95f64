//! Queues and topics of a broker that speaks OpenWire. To that broker an end is an ordinary client.

mod connection;
pub(crate) mod mqtt_session;
mod source;
mod takeover;
mod target;

use openwire::Destination;

pub use source::OpenwireSource;
pub(crate) use takeover::SubscriptionTakeover;
pub use target::OpenwireTarget;

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum JmsDestination {
    Queue(String),
    Topic(String),
}

impl JmsDestination {
    fn to_wire(&self) -> Destination {
        match self {
            JmsDestination::Queue(name) => Destination::queue(name.as_str()),
            JmsDestination::Topic(name) => Destination::topic(name.as_str()),
        }
    }
}
