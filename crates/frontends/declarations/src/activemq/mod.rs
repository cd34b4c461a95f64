//! ActiveMQ's destinations and subscriptions, with their names and errors.

pub mod branch;
pub mod consumer_options;
pub mod dead_letter;
pub mod destination;
pub mod error;
pub mod exchange_name;
pub mod names;
pub mod object;
pub mod sharing;
pub mod takeover;
pub mod wildcard;
