//! `troika binding`: create, delete and list bindings.

use api::object_request::BindingChange;
use api::request::ChangeRequest;
use clap::{Args, Subcommand};
use serde_json::Value;

use super::ServerOptions;
use super::explain::header;
use super::list::{ListFilter, list_objects};
use super::vhost::VhostOption;
use crate::failure::CommandFailure;

/// Create, delete or list the bindings of exchanges of a running server
#[derive(Subcommand)]
pub enum BindingVerb {
    /// Bind a queue or another exchange to an exchange
    Add(BindingFields),
    /// Delete a binding; key and arguments must be those with which it was created
    Delete(BindingFields),
    /// List bindings
    List(ListFilter),
}

#[derive(Args)]
pub struct BindingFields {
    /// The exchange to route from
    source: String,
    /// The queue to route to
    target: String,
    /// A routing key; a pattern such as order.* for a topic exchange
    #[arg(long, default_value = "")]
    key: String,
    /// The target is an exchange
    #[arg(long)]
    to_exchange: bool,
    /// An argument, such as x-match=any or a header for a headers exchange
    #[arg(long = "argument", value_name = "NAME=VALUE", value_parser = header)]
    arguments: Vec<(String, Value)>,
    #[command(flatten)]
    place: VhostOption,
}

pub fn change_binding(verb: BindingVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    let (fields, change): (_, fn(BindingChange) -> ChangeRequest) = match verb {
        BindingVerb::Add(fields) => (fields, ChangeRequest::Bind),
        BindingVerb::Delete(fields) => (fields, ChangeRequest::Unbind),
        BindingVerb::List(filter) => return list_objects("bindings", &filter, server),
    };
    let binding = BindingChange {
        vhost: fields.place.vhost,
        source: fields.source,
        target: fields.target,
        to_exchange: fields.to_exchange,
        key: fields.key,
        arguments: fields.arguments.into_iter().collect(),
    };
    server.change(change(binding))
}
