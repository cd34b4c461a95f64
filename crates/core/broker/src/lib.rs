//! The broker core of Troika: it decides everything about messages, without I/O.
//!
//! It consists of three deterministic state machines. The [`topology`] knows all names: addresses,
//! queues, bindings, groups and users; front ends route messages on an immutable snapshot of it.
//! The [`shard_state`] holds the facts about the messages of a shard and changes only by applying
//! log entries in order. The [`dispatch`] holds what only the leader of a shard needs: consumers,
//! credit, deliveries in progress, waiting commands. A [`node`] combines the topology, one shard
//! with a log and one without.
//!
//! The path of a message: a front end routes it and adds it to a [`command_batch::CommandBatch`].
//! [`node::Node::handle`] decides and returns an [`event::ShardEntry`]. When that entry is durable,
//! [`node::Node::advance`] applies it and returns [`event::Event`]s: stored, deliver, done.
//!
//! # What it does not contain
//!
//! No I/O, no clock (time is an argument), no randomness, no threads, no protocol terms and no
//! message bodies. It keeps 16 bytes per message ([`index_entry::IndexEntry`]). When it needs a
//! record to deliver, filter or forward a message, or to compare its time, it requests it with
//! [`event::Load`].
//!
//! # Invariants
//!
//! * An id and a position are never reused.
//! * A replayed shard state equals the live one, byte by byte.
//! * A persistent message of a durable queue is durable before it is confirmed or delivered.
//! * A confirmed message is dropped only for one of the reasons in [`drops`], and is counted there.
//! * No step for one message takes time in proportion to the number of stored messages.
//! * Refusals are values of one closed enum; a panic in this crate is a bug.
//!
//! # Caveats
//!
//! A checkpoint has a record for every page and cursor. Removing a group scans every cursor.

pub mod band;
pub mod bookmark;
pub mod bytes;
pub mod checkpoint_bytes;
pub mod command_batch;
mod compact_map;
pub mod counters;
pub mod declaration_series;
pub mod deduplication_key;
pub mod dispatch;
pub mod drops;
pub mod event;
pub mod exhaustion;
pub mod filter;
pub mod hand_off;
pub mod hold;
pub mod id;
pub mod identity;
pub mod index_entry;
pub mod late_bodies;
pub mod limits_met;
pub mod map;
pub mod memory;
pub mod message_group;
pub mod node;
pub mod offsets;
pub mod padded_bytes;
pub mod partition_body;
pub mod per_shard;
pub mod position_set;
pub mod properties;
pub mod queue_bookmarks;
pub mod queue_history;
pub mod record;
pub mod record_parts;
pub mod refusal;
pub mod retained;
pub mod schedule;
pub mod shard_state;
pub mod shared_bytes;
pub mod shared_table;
mod state_slice;
pub mod streams;
pub mod timeline;
pub mod token_bucket;
pub mod topology;
pub mod unread_losses;
pub mod unroutable;
pub mod user_shares;
pub mod work;
pub mod workers;

pub use patterns::budget;
