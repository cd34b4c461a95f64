//! What the server writes for operators: its own log, and the audit log.

pub mod audit;
pub mod blocks;
pub(crate) mod client_log;
pub mod limits;
pub(crate) mod recent_lines;
pub(crate) mod report;
pub mod server_log;
pub mod throttle;
