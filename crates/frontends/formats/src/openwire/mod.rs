//! Stored OpenWire messages.

pub mod cron;
pub mod job_copies;
pub mod job_properties;
pub mod message_group;
pub mod part_label;
pub mod temporary;
pub mod view;
