//! Runs scenarios with real, unmodified clients against the real `troika` process.
//!
//! It starts the server, runs a client program, kills and restarts the server when a scenario asks
//! for it, and reports whether the scenario passed. The scenarios are programs under `python/`,
//! `node/`, `go/`, `java/`, `ruby/` and `php/`, the tests inside published clients ([`suites`]), and
//! the commands in [`guides`]; [`scenarios`] lists them all. This crate has no client and no protocol code.
//!
//! Invariants:
//! - Every scenario has a new server with its own data directory and ports, so scenarios can run in
//!   parallel.
//! - Every wait is limited by its lack of progress ([`stall`]); a program that hangs is killed and
//!   counts as failed.
//! - Nothing is skipped silently. Root installs missing tools. A scenario for which the machine lacks a tool or a
//!   right prints the command that provides it, and counts neither as passed nor as failed.
//! - Only what the chosen scenarios need is installed: under `target/conformance`, or the code of
//!   others in the directory that `TROIKA_TEST_CACHE` names ([`cache`]).
//!
//! Protocol between harness and program: arguments are `key=value` words; the program prints `ok …`
//! after each step, and exits with 0 if it passed. When it prints `KILL ME`, the harness kills the server
//! with SIGKILL, starts it again, and answers with the line `RESTARTED`. After `OPERATE WORDS` it
//! runs `troika WORDS` for the server, and answers `DONE`. `EVERYWHERE WORDS` does so for each node.
//!
//! `troika-lossy-disk`, of crate `lossy-disk`, is the same server on a disk where a kill loses the same
//! data as a power failure.
//!
//! The scenarios of [`cluster`] have three servers on a network of their own. Those for a single server run
//! once more through a follower ([`scenarios::follower`]).
//!
//! The [`tier`] of a run selects its scenarios, their rounds, and the half of them that has [`io_threads`].
//!
//! With `--peer`, the same scenarios run against a running original broker, which shows that they
//! are correct. Caveat: the caller must provide the command that restarts a peer.

pub mod admission;
pub mod cache;
pub mod case;
pub mod cluster;
pub mod delivery_check;
pub mod full;
pub mod guides;
pub mod hostile;
pub mod io_threads;
pub mod jvm;
pub mod network;
pub mod never_lose;
pub mod options;
pub mod paths;
pub mod process;
pub mod program;
pub mod progress;
pub mod random;
pub mod releases;
pub mod resume;
pub mod run;
pub mod scenarios;
pub mod server;
pub mod stall;
pub mod suites;
pub mod tier;
pub mod toolchain;
