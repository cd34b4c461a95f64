//! The server: the sockets, threads and signals around the engine.
//!
//! It starts all parts ([`Server::open`]), runs the message path on one thread (`reactor`),
//! authenticates clients ([`auth::access`]), blocks publishers when memory or disk space is short
//! ([`system::alarm`]), records who changes what ([`logs::audit`]), and shuts down in order. Other threads ask the
//! event loop through the [`mailbox`]. The services for operators are in the crates `control` and
//! `http`; the server gets them as [`parts`].
//!
//! Invariants:
//! - Only the reactor's thread uses the node and the store's owner side. The store's threads only wake it.
//! - One thread has the socket of a connection, and one its front end: the reactor or a worker. `net::served` draws
//!   these three ways. Only the reactor checks logins, counts connections and pauses deliveries.
//! - The broker has one clock, which never goes back. Its value is constant within a turn.
//! - A disk error ends the process with an error that says what failed. Data that was not synced is
//!   never confirmed.
//! - A panic in a front end ends the lead ([`reactor::frontend_panics`]). Any other panic of the reactor ends the
//!   process.
//! - A blocked or closed standard output or log never stops the server.
//! - A default password never works from another machine unless the configuration names its user.
//!
//! Caveats: one reactor, so all decisions share one core (the log and the sockets can use others); the default
//! users `guest` and `admin` exist, for this machine only, until a user is configured.

// These macros panic if the stream is closed, which must not stop the server: see `terminal`.
#![cfg_attr(not(test), deny(clippy::print_stdout, clippy::print_stderr))]

pub mod auth;
pub mod error;
mod lifecycle;
pub mod logs;
pub mod mailbox;
pub mod net;
pub mod nodes;
pub mod parts;
pub mod reactor;
pub mod setup;
pub mod system;
pub mod testing;

pub use error::ServerError;
pub use lifecycle::serve::{AnnounceReady, serve, serve_and_announce};
pub use lifecycle::start::{Server, ServerHandle};
pub use lifecycle::startup_lock::STANDBY_LINE;
pub use logs::server_log::ServerLog;
pub use net::tls::issue::{Authority, IssueError, NewCertificates, find_authority};
pub use nodes::affiliation::{cluster_secret, short_cookie_warning};
pub use nodes::client_addresses::source_towards;
pub use nodes::cluster_node::join_settings;
pub use parts::ServerParts;
pub use setup::engine_settings::engine_settings;
