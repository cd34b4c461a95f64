//! Front ends: translate between the client protocols and the broker's commands and events.
//!
//! One [`frontend::Frontend`] per protocol owns the state of all its connections. It takes bytes
//! from connections and events from the broker, and produces bytes for connections and commands for
//! the broker. A front end routes on an immutable snapshot of the topology, encodes messages as the
//! log stores them, and maps each outcome, refusals included, to its protocol's codes and texts.
//!
//! # What it is not
//!
//! No socket, clock, thread or storage: the server or a test drives the [`event_loop`]. `broker`
//! decides what happens to messages in queues and partitions. A front end keeps only protocol
//! state: delivery tags, ack ranges, group members.
//!
//! # Invariants
//!
//! * A client of the sender's protocol receives the message unchanged, except for the broker-owned
//!   fields listed in `docs/interop.md`. For other protocols the message is converted by one table
//!   per direction in [`convert`]; conversion never fails.
//! * Nothing is accepted and silently dropped: an unsupported request is refused with the
//!   protocol's own error and listed in `docs/protocols/`.
//! * Broker refusals are mapped without a catch-all arm, so that a new refusal needs a text for
//!   every protocol.
//! * Everything a peer can grow has a named limit, checked before memory is allocated.

pub mod access;
pub mod amqp;
pub mod bridges;
pub mod convert;
pub mod dial;
pub mod event_loop;
mod flood_allowance;
pub mod frontend;
pub mod frontend_call;
pub mod frontends;
pub mod guard;
pub mod implicit_binding;
mod input_shares;
pub mod internal_event;
pub mod keys;
pub mod language;
pub mod limited_counts;
pub mod openwire;
pub mod operated;
pub mod partition;
pub mod predeclared;
mod property_index;
pub mod refused_change;
pub mod report;
pub mod rocketmq;
pub mod selector;
pub mod serving;
pub mod view;
