//! `troika vhost`: create, change and delete virtual hosts.

use api::request::{ChangeRequest, VhostChange};
use clap::{Args, Subcommand};

use super::ServerOptions;
use super::consent::ConsentOption;
use super::list::{ListFilter, list_objects};
use super::output::named;
use crate::failure::CommandFailure;

/// Create, change, delete or list the virtual hosts of a running server
#[derive(Subcommand)]
pub enum VhostVerb {
    /// Create a virtual host, or change the given fields of an existing one
    Add(VhostFields),
    /// Delete a virtual host with its queues and messages, and close its connections
    Delete {
        name: String,
        #[command(flatten)]
        consent: ConsentOption,
    },
    /// List virtual hosts
    List(ListFilter),
}

#[derive(Args)]
pub struct VhostFields {
    name: String,
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// Separated by commas
    #[arg(long, value_name = "TAGS", value_delimiter = ',')]
    tags: Option<Vec<String>>,
    /// Refuse to delete it; --protected=false permits it again
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    protected: Option<bool>,
    /// Refuse more connections; -1 removes the limit
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    #[arg(value_parser = clap::value_parser!(i64).range(-1..))]
    max_connections: Option<i64>,
    /// Refuse more queues; -1 removes the limit
    #[arg(long, value_name = "COUNT", allow_negative_numbers = true)]
    #[arg(value_parser = clap::value_parser!(i64).range(-1..))]
    max_queues: Option<i64>,
    /// Block its publishers at this size of messages; -1 removes the limit
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true)]
    #[arg(value_parser = clap::value_parser!(i64).range(-1..))]
    max_stored_bytes: Option<i64>,
    #[command(flatten)]
    rate: PublishRateOptions,
    /// The type of queues that are declared without one
    #[arg(long, value_name = "TYPE", value_parser = ["classic", "quorum", "stream"])]
    default_queue_type: Option<String>,
}

#[derive(Args)]
pub struct PublishRateOptions {
    /// Slow its publishers to this many messages per second; -1 removes the limit
    #[arg(long, value_name = "MESSAGES", allow_negative_numbers = true)]
    #[arg(value_parser = clap::value_parser!(i64).range(-1..))]
    pub max_publish_rate: Option<i64>,
    /// Slow its publishers to this many bytes per second; -1 removes the limit
    #[arg(long, value_name = "BYTES", allow_negative_numbers = true)]
    #[arg(value_parser = clap::value_parser!(i64).range(-1..))]
    pub max_publish_bytes_rate: Option<i64>,
}

/// Where the object is.
#[derive(Args)]
pub struct VhostOption {
    /// The virtual host of the object
    #[arg(long, value_name = "NAME", default_value = "/")]
    pub vhost: String,
}

pub fn change_vhost(verb: VhostVerb, server: &ServerOptions) -> Result<(), CommandFailure> {
    match verb {
        VhostVerb::Add(fields) => {
            server.change(ChangeRequest::SetVhost(VhostChange {
                name: fields.name,
                description: fields.description,
                tags: fields.tags,
                protected: fields.protected,
                max_connections: fields.max_connections,
                max_queues: fields.max_queues,
                max_stored_bytes: fields.max_stored_bytes,
                max_publish_rate: fields.rate.max_publish_rate,
                max_publish_bytes_rate: fields.rate.max_publish_bytes_rate,
                default_queue_type: fields.default_queue_type,
            }))?;
        }
        VhostVerb::Delete { name, consent } => {
            let vhost = named("virtual host", &name, "/");
            consent.require(server, || {
                Ok(format!("Delete {vhost} with all its queues and messages?"))
            })?;
            server.change(ChangeRequest::DeleteVhost { name })?;
        }
        VhostVerb::List(filter) => return list_objects("vhosts", &filter, server),
    }
    Ok(())
}
