//! Ends in this broker. They have no connection and no user: the creator's permissions are checked when a
//! bridge is defined.

mod migration;
mod session;
mod source;
mod target;

pub(crate) use migration::MigrationTarget;
pub use source::LocalSource;
pub use target::LocalTarget;
