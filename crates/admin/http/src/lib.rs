//! RabbitMQ's management HTTP API, and the console.
//!
//! - [`service`]: accepts connections for both, finds the route of a request, and runs its operation.
//! - [`port_site`]: the prefix of a port's paths. [`disabled`]: what the configuration turns off.
//! - [`routes`]: the table of all routes, with who may use them. [`openapi`] describes it, with
//!   the types of each [`operation`].
//! - [`body`]: JSON in requests, within a limit of memory. [`memory`]: what bodies and answers cost their user.
//! - [`request`], [`reply`]: what operations get and return. [`login`], [`sessions`]: who asks.
//!   [`requested_change`]: what they were refused. [`warnings`]: what had no effect.
//! - [`admission`]: checks the user of a request. [`forwarding`]: passes a follower's requests to the leader.
//!   [`members`]: what the nodes of a cluster tell about themselves.
//! - [`console`]: the files of the console's page, which uses this API only. [`events`]: when it
//!   should ask again.
//! - [`guides`]: the documentation as web pages.
//! - [`conditions`]: versions of objects, and the changes that depend on them.
//! - [`list`], [`columns`]: sort, page and fields of lists.
//! - [`client_refusal`]: the errors of requests that declare, publish and get as a client of the user.
//! - [`activemq`]: ActiveMQ's HTTP API, at a port of its own.
//! - [`statistics`]: rates and history. [`metrics`]: for Prometheus.
//! - [`flow_graph`]: the ways of messages, for the console's topology.
//! - [`probes`]: `/health/live`, `/health/ready` and `/health/leader`.
//! - All others are the operations, by kind of object. Names and fields of objects come from
//!   [`rabbitmq`](control::rabbitmq), which `troika rabbitmqctl` uses, too.
//!
//! Invariants:
//! - The message path has no part in a request but small queries, which are limited per turn.
//! - Only this crate uses tokio, hyper and axum. Operations are plain functions on a small pool of
//!   threads.
//! - A body is read only for a user who may make the request, and few are read at the same time.
//!
//! Caveat: an answer is built in memory before it is sent. Only a long one that does not fit there is streamed.

// These macros panic if the stream is closed: see `terminal`.
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

mod activemq;
mod administration;
mod admission;
mod answer_writer;
mod bindings;
mod body;
mod bridges;
mod brokers;
mod client_refusal;
mod columns;
mod conditions;
mod connections;
mod console;
mod cors;
mod declaration;
mod definitions;
mod destinations;
mod disabled;
mod events;
mod exchanges;
mod features;
mod federation;
mod flow_graph;
mod forwarding;
mod guides;
mod health;
mod limits;
mod list;
mod login;
mod members;
mod memory;
mod messages;
mod metrics;
mod mqtt;
mod node;
mod open_connections;
mod openapi;
mod operation;
mod overview;
mod parameters;
mod pauses;
mod policies;
mod port_site;
mod probes;
mod queues;
mod quorum;
mod replays;
mod reply;
mod request;
mod requested_change;
mod rights;
mod routes;
pub mod service;
mod sessions;
mod shovels;
mod sign_on;
mod slots;
mod statistics;
mod streams;
mod switched_ports;
mod timelines;
mod topics;
mod troika;
mod users;
mod vhosts;
mod warnings;
