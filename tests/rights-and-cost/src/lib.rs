//! Three properties of a whole server, over all its protocols and HTTP APIs. The crate has only tests.
//!
//! - `rights`: no user reads, writes, removes or learns what it may not.
//! - `cost`: the memory and the steps of a request are bounded by a constant times its input and output.
//! - `ways`: workers and followers change nothing that a client can see.
//!
//! All run the parts of `troika serve` in this process (`tested_server`), and talk to it over loopback (`clients`). A
//! seed decides all users, rights and requests (`chance`), and the threads and nodes (`shape`). Except in `ways`, one
//! request runs at a time, and the next one begins when the server has no work left. So a seed repeats its run:
//! `TROIKA_SIMULATION=17..18 cargo test -p rights-and-cost`.
//!
//! Caveats: the clock and the names that the server draws are real, so nothing here depends on expiry. Only `ways`
//! has races between requests. There are no crashes: `simulator` has those.

#![cfg(test)]

mod attempt;
mod chance;
mod clients;
mod cost;
mod interface;
mod rights;
mod shape;
mod tested_node;
mod tested_server;
mod threads;
mod ways;

/// The command that repeats a seed of the tests with this name.
fn repetition(seed: u64, tests: &str) -> String {
    support::repeat_command(seed, "rights-and-cost", tests)
}
