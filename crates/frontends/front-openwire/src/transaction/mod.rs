//! Local and XA transactions.

mod committing;
pub(crate) mod transactions;
pub(crate) mod xa;
mod xa_acks;
pub(crate) mod xa_branches;
pub(crate) mod xa_replay;
mod xid;
