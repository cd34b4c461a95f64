//! What operators ask a server, and what it answers: the interface between the server and its
//! command lines.
//!
//! - [`request`]: the requests at the control [`socket`], one line each. Their parts about objects
//!   are in [`object_request`], those about messages in [`message_request`].
//! - [`operation`]: where each request runs, and the object and the verb of each change.
//! - [`answer`]: their rows and results. [`missing`]: what a refused request has not found.
//! - [`question`]: ties each request to the types of its answer. [`json`]: any answer as JSON.
//! - [`client`]: sends them to a server on this machine.
//! - [`definitions`]: the answer to an import. [`report`]: the state of a server in one file.
//! - [`message_hash`]: compares messages with those of another broker. [`delayed_copy`]: takes its delayed ones.
//! - [`live`]: shows or consumes messages as they arrive.
//! - [`login_check`]: tries a login.
//! - [`ignored`]: names the unknown keys of a request or a file.
//! - [`rabbitmq`]: answers with RabbitMQ's fields. [`node`]: the name and the role of a server.
//! - [`cluster`]: the members of a cluster, as one node sees them. [`advice`]: what an operator can do next.
//! - [`mqtt`]: MQTT's sessions, subscriptions and retained messages.
//! - [`streams`]: the publishers, consumers and stored offsets of streams.
//! - [`bodies`]: of Troika's own HTTP requests. [`schema`]: describes bodies and answers.
//! - [`names`], [`features`]: what the server and the command lines both know of RabbitMQ.
//!
//! Invariant: nothing here knows the broker, so the command lines compile without it.

pub mod advice;
pub mod affiliation;
pub mod answer;
pub mod bodies;
pub mod bridge;
pub mod client;
pub mod cluster;
pub mod definitions;
pub mod definitions_plan;
pub mod delayed_copy;
pub mod drain;
pub mod features;
pub mod handover;
pub mod ignored;
pub mod json;
pub mod json_escapes;
pub mod live;
pub mod login_check;
pub mod mbeans;
pub mod message_hash;
pub mod message_request;
pub mod migration_watch;
pub mod missing;
pub mod mqtt;
pub mod mqtt_definitions;
pub mod names;
pub mod node;
pub mod object_request;
pub mod older_rabbitmq;
pub mod operation;
pub mod pair;
pub mod question;
pub mod rabbitmq;
mod repeated_key;
pub mod replay;
pub mod report;
pub mod request;
pub mod restore;
pub mod schema;
pub mod sites;
pub mod socket;
pub mod streams;
pub mod take_over;
pub mod timeline;
