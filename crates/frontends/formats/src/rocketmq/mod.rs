//! Stored RocketMQ messages.

pub mod body;
pub mod view;
