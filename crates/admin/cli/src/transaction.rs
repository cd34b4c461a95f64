//! `troika transaction`: prepared XA transactions.

use api::request::ChangeRequest;
use clap::{Args, Subcommand};

use super::ServerOptions;
use super::list::{ListFilter, list_objects};
use crate::failure::CommandFailure;

/// List prepared XA transactions, or end one that its transaction manager has forgotten
#[derive(Subcommand)]
pub enum TransactionVerb {
    /// List prepared transactions, the oldest first
    List(ListFilter),
    /// Deliver the messages that it has sent, and remove those that it has acknowledged
    Commit(NamedTransaction),
    /// Discard the messages that it has sent, and return those that it has acknowledged
    Rollback(NamedTransaction),
}

#[derive(Args)]
pub struct NamedTransaction {
    /// As in the list
    xid: String,
}

pub fn change_transaction(
    verb: TransactionVerb,
    server: &ServerOptions,
) -> Result<(), CommandFailure> {
    match verb {
        TransactionVerb::List(filter) => list_objects("transactions", &filter, server),
        TransactionVerb::Commit(NamedTransaction { xid }) => {
            server.change(ChangeRequest::CommitTransaction { xid })
        }
        TransactionVerb::Rollback(NamedTransaction { xid }) => {
            server.change(ChangeRequest::RollBackTransaction { xid })
        }
    }
}
