//! Consumers: their queues, windows, deliveries and acknowledgements.

mod abandoned;
pub(crate) mod ack_range;
mod ack_watch;
mod acknowledge;
pub(crate) mod attachments;
pub(crate) mod consumer;
pub(crate) mod consumers;
mod consuming;
pub(crate) mod deliver;
pub(crate) mod dispatched;
mod earlier_copies;
mod hidden_topics;
mod large_content;
pub(crate) mod open;
pub(crate) mod policy_prefetch;
mod pull;
pub(crate) mod requeue;
mod revocation;
pub(crate) mod subscription;
pub(crate) mod subscription_recovery;
pub(crate) mod undecided;
pub(crate) mod window;
