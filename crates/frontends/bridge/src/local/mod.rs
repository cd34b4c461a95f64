//! Ends in this broker. They have no connection, and the rights of the user who has defined their link.

pub(crate) mod methods;
mod migration;
mod session;
mod source;
mod target;

pub(crate) use migration::MigrationTarget;
pub use source::LocalSource;
pub use target::LocalTarget;
