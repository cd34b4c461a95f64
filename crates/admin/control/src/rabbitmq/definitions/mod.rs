//! Definitions: all users, virtual hosts and declared objects in one JSON document, as RabbitMQ has
//! it.
//!
//! - [`export`]: what this server contains.
//! - [`import`]: creates what a document contains. Existing queues, exchanges and bindings stay as
//!   they are; users, virtual hosts and policies are changed.
//! - [`plan`]: the change for each object of a document; [`declared`] has those for exchanges, queues
//!   and bindings. [`ignored`]: the keys that they do not use.
//! - [`kept_arguments`]: what a queue of an older RabbitMQ needs to behave as it did.
//! - [`rocketmq`]: RocketMQ's topics and groups, also from Apache's files. [`rocketmq_entries`]: its other objects.
//! - [`authorization`]: the settings that narrow the users of a document.
//! - [`preview`]: what an import would change.
//! - [`apply`]: makes the server match a document. [`key`]: what tells objects apart, for both.
//! - [`load`]: imports the file of the configuration when the server starts.

pub(crate) mod apply;
pub mod authorization;
mod declared;
pub mod export;
mod ignored;
pub mod import;
mod kept_arguments;
mod key;
pub mod load;
mod plan;
pub(crate) mod preview;
pub mod rocketmq;
mod rocketmq_entries;

#[cfg(test)]
mod tests;
#[cfg(test)]
mod tests_of_rocketmq;
