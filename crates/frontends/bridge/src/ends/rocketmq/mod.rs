//! Topics of RocketMQ. An end asks a name server for the masters that have its topic, and connects to each.
//!
//! Caveats: the loss of one master restarts the whole end, which then continues with those that the name server
//! lists. Slaves are not read. Static topics, and topics that store whole batches, are not supported.

mod brokers;
mod expired;
mod message;
mod mirror;
mod source;
mod target;

pub(crate) use message::with_topic;
pub use mirror::MirrorSource;
pub use source::RocketmqSource;
pub use target::RocketmqTarget;
