//! Keeps the sessions of a [served](gateway::served) front end across the elections of a cluster.
//!
//! ```text
//! any node with data                                   the leader
//! front end ⇄ WorkerLink ── commands, its sessions ──▶ CoreTrunks ⇄ node
//!                        ◀─ events, notes of publishes ─
//! ```
//!
//! A [`WorkerLink`] derives a table of its sessions from commands and events alone, and keeps each command until the
//! cluster no longer needs it. It *reattaches* to a new lead: it sends that table, and then repeats those commands. The
//! front end notices only a pause. [`CoreTrunks`] lets the lead deliver once every [registered](broker::workers)
//! worker has reattached or is ended.
//!
//! Both ends are pure machines. Their owners carry the frames, in order, and say when a trunk is lost.
//!
//! Invariants:
//! - A session that goes on has missed nothing. One for which that is in doubt is closed.
//! - A publish is stored or [handed off](broker::hand_off) once, and the publishes of a worker keep their order.
//! - A worker handles an event only with a topology that has every change before it. The core executes a command only
//!   with a topology that has every change before that command.
//!
//! The trunk also carries what the two ends tell each other about the [connections](clients) of the sessions.
//!
//! Caveat: a trunk carries only the commands of AMQP 0-9-1.

pub mod clients;
mod core_trunks;
mod encoding;
pub mod frame;
mod hand_offs;
mod journal;
mod link;
mod sessions;
pub mod topology;
mod wire;

pub use core_trunks::{CoreTrunks, TrunkId};
pub use link::{LAGGING, LinkNotice, WorkerLink};
