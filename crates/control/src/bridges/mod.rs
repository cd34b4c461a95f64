//! Bridges for operators: shovels, upstreams and network connectors.
//!
//! - `check`: what a definition must be. `peers`: whom it may dial. `secrets`: its passwords.
//! - `change`: creates, deletes, pauses, restarts and skips. [`status`]: the rows, with their links.
//! - `migration`: what protects the shovels of a migration.
//!
//! Invariant: a stored value leaves this module only through `secrets::masked`.

mod change;
mod check;
mod migration;
mod peers;
mod secrets;
pub mod status;

pub(crate) use change::{change, planned_definition};
pub(crate) use migration::check_vhost_deletion;
pub(crate) use secrets::masked;
