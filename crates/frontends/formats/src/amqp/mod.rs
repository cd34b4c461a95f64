//! Stored AMQP 0-9-1 messages.

pub mod path;
pub mod rendering;
pub mod view;
