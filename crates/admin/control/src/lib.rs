//! What operators do with a running node: lists, details, diagnoses and changes.
//!
//! An operation runs on the thread that asks. It sends small queries and commands to the event loop
//! through the server's [`mailbox`](server::mailbox). Requests and answers are those of crate [`api`].
//!
//! - [`service`]: answers requests, at the local socket and for the HTTP API. [`error`]: refusals.
//! - `forwarding`: how a follower passes requests to the leader.
//! - [`queries`]: the queries. Each looks at a limited number of objects.
//! - [`lists`] and [`rows`]: lists with filter, sort and page, made of many small queries.
//! - `status`: for `troika status`. `details`: one object with its parts.
//! - [`messages`]: shows, finds, explains, moves and deletes messages. `diagnosis`: what is wrong.
//! - [`ages`]: how long the oldest message of a queue or group has waited.
//! - `change_request`: passes each change to its module.
//! - `changes`: changes of queues and connections. `addresses`, `bindings`, `policies`, `parameters`,
//!   `users`, `groups`, `group_offsets` and `definitions` have those of their objects, `runtime` those
//!   of alarms and limits. `operations` tells the audit log what else operators have done, and `audit` reads it.
//! - [`object_change`]: declares, deletes, binds and purges, for an operator or for a user.
//!   [`amqp_session`]: the connection of such a user.
//! - [`bridges`]: shovels, upstreams and network connectors, with their status.
//! - [`mqtt`]: sessions, subscriptions and retained messages.
//! - [`streams`]: their publishers, consumers, groups and stored offsets, and super streams.
//! - [`damage`]: what damage has cost this node.
//! - [`tables`]: the tables that all users share, and who fills them.
//! - `backups`: keeps the files of a backup while they are copied.
//! - `settings`: the configuration in use, and certificates. `rights`: what a user may do.
//! - [`rabbitmq`]: RabbitMQ's names, texts and JSON for the same objects.
//!
//! Invariants:
//! - The event loop answers at most a few queries per turn, each in a fraction of a millisecond.
//!   Filtering, sorting and encoding happen on the thread that asks.
//! - Only the user who runs the server can open the socket.
//!
//! Caveat: a long list is not a snapshot: its rows are read one slice after the other.

// These macros panic if the stream is closed: see `terminal`.
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub(crate) mod access_lists;
mod addresses;
mod affiliation;
pub mod ages;
pub mod amqp_session;
mod audit;
mod author;
pub(crate) mod backups;
mod bindings;
pub mod bridges;
mod change_request;
mod changes;
mod cluster;
pub mod damage;
pub(crate) mod definitions;
mod details;
mod diagnosis;
pub mod disk;
mod drain;
pub mod error;
mod execute;
pub mod flows;
mod forgetting;
mod forwarding;
mod frontends;
mod group_offsets;
mod groups;
mod handover;
mod hold;
pub mod kinds;
pub mod last_backup;
pub mod lists;
mod lockout;
mod login_check;
mod machine_version;
mod memory;
pub mod messages;
pub mod mqtt;
pub mod object_change;
pub mod operations;
pub mod page;
pub(crate) mod parameters;
pub mod pauses;
pub mod plugins;
mod policies;
mod policy_overlaps;
mod policy_preview;
mod policy_rights;
pub mod queries;
pub mod rabbitmq;
pub mod rates;
mod restore;
mod restricting_tags;
pub mod rights;
pub mod rocketmq;
pub mod rows;
mod runtime;
pub mod service;
pub mod sessions;
mod settings;
mod status;
pub mod streams;
mod subscribers;
pub mod tables;
pub mod transactions;
mod users;

pub use diagnosis::panics::{PanicReport, panic_report};
