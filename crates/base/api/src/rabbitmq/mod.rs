//! Answers with the field names of RabbitMQ: for its management API and for `rabbitmqctl`.
//!
//! - `destinations`: queues, exchanges and bindings. `clients`: connections, channels and consumers.
//! - `sessions`: those of AMQP 1.0, with their links.
//! - `access`: virtual hosts, users, permissions and logins. `parameters`: policies, parameters and limits.
//! - `statistics`: counters and their rates. `overview`: the node and its totals.
//! - `checks`: health checks, features and errors. `messages`: published and fetched messages.
//! - `definitions`: the export of everything that is declared. `bridges`: shovels and federation links.
//!
//! A plain `Option` is `null` if it is `None`; a field with `skip_serializing_if` is absent. Clients
//! tell the two apart. The rows of lists serve both readers: only the HTTP API has rates, and only
//! `rabbitmqctl` has process ids and typed arguments.
//!
//! Caveat: fields for which the broker has no value are missing, such as the number of messages of a
//! queue that are in memory. `explained_http.txt` lists them.

mod access;
mod bridges;
mod checks;
mod clients;
mod definitions;
mod destinations;
mod messages;
mod overview;
mod parameters;
mod sessions;
mod statistics;

use serde::Serialize;
use serde_json::{Map, Value};

use crate::answer::present;
use crate::question::ListedRow;
use crate::request::{FieldNames, ListedObjects};
pub use access::*;
pub use bridges::*;
pub use checks::*;
pub use clients::*;
pub use definitions::*;
pub use destinations::*;
pub use messages::*;
pub use overview::*;
pub use parameters::*;
pub use sessions::*;
pub use statistics::*;

/// Names and values that a client or an operator chooses: arguments, headers, the keys of a policy.
pub type FreeFields = Map<String, Value>;

/// The name, the AMQP type and the value of each field of a table.
pub type TypedFields = Vec<Value>;

/// A list that clients require, and that is always empty.
pub type NoItems = [(); 0];

/// An object that clients require, and that is always empty.
#[derive(Clone, Copy, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NoFields {}

/// A page of a list, without its rows. They are in the field `items`.
#[derive(Clone, Copy, Debug, Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RabbitPage {
    /// Objects on all pages, without the filter.
    pub total_count: usize,
    pub filtered_count: usize,
    /// On this page.
    pub item_count: usize,
    /// The first one is 1.
    pub page: usize,
    pub page_size: usize,
    pub page_count: usize,
}

macro_rules! listed_rows {
    ($($row:ty: $objects:ident),+ $(,)?) => {
        $(impl ListedRow for $row {
            const OBJECTS: ListedObjects = ListedObjects::$objects;
            const FIELDS: FieldNames = FieldNames::Rabbitmq;
        })+
    };
}

listed_rows! {
    RabbitQueue: Queues,
    RabbitExchange: Exchanges,
    RabbitBinding: Bindings,
    RabbitConnection: Connections,
    RabbitChannel: Channels,
    RabbitConsumer: Consumers,
    RabbitVhost: Vhosts,
    RabbitPolicy: Policies,
    RabbitPermission: Permissions,
    RabbitTopicPermission: TopicPermissions,
    RabbitParameter: Parameters,
}
