//! `troika parameter`: values that hold for all virtual hosts, such as the name of the cluster.

use api::request::{ChangeRequest, ParameterValue};
use clap::Subcommand;
use serde_json::Value;

use super::ServerOptions;
use super::list::{ListFilter, list_objects};
use crate::failure::CommandFailure;

/// Set, delete or list RabbitMQ's global parameters, such as cluster_name
#[derive(Subcommand)]
pub enum ParameterVerb {
    /// Set a parameter
    Set {
        name: String,
        /// A JSON value; anything else is stored as a string
        value: String,
    },
    /// Delete a parameter
    Delete { name: String },
    /// List parameters
    List(ListFilter),
}

pub fn change_parameter(verb: ParameterVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        ParameterVerb::Set { name, value } => {
            let value = serde_json::from_str(&value).unwrap_or(Value::String(value));
            server.change(ChangeRequest::SetParameter {
                name,
                value: ParameterValue(value),
            })
        }
        ParameterVerb::Delete { name } => server.change(ChangeRequest::DeleteParameter { name }),
        ParameterVerb::List(filter) => list_objects("parameters", &filter, server),
    }
}
