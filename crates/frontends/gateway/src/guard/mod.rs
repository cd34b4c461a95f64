//! The guard: the only place that decides what a user may do, and the only way from a front end to the broker.
//!
//! ```text
//! Command ── Rights::permit ─────▶ PermittedCommand ──▶ GuardedCommands::push
//!         └─ Exception::permit ──▶
//! address, key ── Rights::permit_send ──▶ SendPermit ──▶ GuardedCommands::publish
//! ```
//!
//! [`GuardedCommands`] takes only proofs, and only this module can make one. [`Rights::permit`] reads the finished
//! command, so it checks the objects that remain after wildcards, composites and aliases are resolved. A front end
//! may ask earlier ([`Rights::check`]), to give its errors in the original's order, and must ask before it shows a
//! name or a message that no command has fetched.
//!
//! # Invariants
//!
//! - The matches on [`Command`](broker::command_batch::Command) and on
//!   [`TopologyChange`](broker::topology::TopologyChange) are complete: a new variant needs a rule.
//! - Whatever needs no right is a variant of [`SessionCommand`], [`Exception`] or [`Waiver`], with its reason.
//! - A right that an outside backend has not decided yet is refused. A request waits for it in a [`Rehearsal`].
//! - A consumer outlasts the loss of its right only until the next [`RightsReview`].
//! - A user without restrictions costs one comparison for each proof.
//!
//! # Caveats
//!
//! A proof is made when the client asks. As in the originals, a transaction is committed with the rights that its
//! sends had.

mod activemq;
mod branches;
mod changes;
mod commands;
mod decisions;
mod exception;
mod extras;
mod jms;
mod jobs;
mod known_decision;
mod links;
mod moved_login;
mod mqtt;
mod named_wildcard;
mod outside;
mod parts;
mod permit;
mod queues;
mod rehearsal;
mod review;
mod rights;
mod sends;
mod series;
mod stored;
mod streams;
mod visibility;
mod wanted_right;

pub use activemq::{AuthorizationEntry, AuthorizedPlaces};
pub use changes::ChangePermit;
pub use commands::{GuardedCommands, PermittedCommand, SessionCommand, StagedCommands};
pub(crate) use decisions::WaitEnd;
pub use decisions::{Decisions, LAPSED, UNDECIDED};
pub use exception::{Exception, PermitSource, Waiver};
pub use extras::PermittedExtras;
pub use jobs::job_guard;
pub use links::LinkRights;
pub use mqtt::{MqttIdentity, MqttSessionUse};
pub use queues::ConsumerPermit;
pub use rehearsal::{NEWS_BATCH, NEWS_MAX, Rehearsal};
pub use review::{RevokedBinding, RightsReview};
pub use rights::{ConnectorLists, Rights};
pub use sends::SendPermit;
pub use series::DeclarationSeries;
pub use stored::StoredRights;
pub use streams::StreamUse;
