//! Installs, starts and stops the original brokers, for measurements and comparisons.

pub mod brokers;
pub mod cpu_share;
pub mod install;
pub mod paths;
pub mod rabbitmq_package;
pub mod usage;
