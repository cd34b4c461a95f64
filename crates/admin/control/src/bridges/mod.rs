//! Bridges for operators: shovels, upstreams and network connectors.
//!
//! - `check`: what a definition must be. `peers`: whom it may dial. `secrets`: its passwords.
//! - `change`: creates, deletes, pauses, restarts and skips. [`status`]: the rows, with their links.
//! - `migration`: what protects the shovels of a migration. [`watch`]: follows its source.
//! - `peer_tests`: logs in at the peers of a definition. `faults`: the codes of reasons.
//!
//! Invariant: a stored value leaves this module only through `secrets::masked` or [`shown_uris`], as the login at
//! the source of a migration, or [to the user](for_creator) who has given its passwords.

mod change;
mod check;
mod faults;
mod migration;
mod peer_tests;
mod peers;
mod secrets;
pub mod status;
pub mod watch;

pub(crate) use change::{change, permitted_definition, planned_definition};
pub(crate) use migration::{check_vhost_deletion, is_part as is_part_of_migration};
pub use peer_tests::test_peers;
pub use secrets::{for_creator, shown_uris};
pub(crate) use secrets::{lacking_password, masked, passwords};
