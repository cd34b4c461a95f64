//! What the tests of all crates share: random numbers, the choice of seeds and threads, and committed inputs.
//!
//! Invariant: this crate has no dependencies. Any crate can use it in tests without building more.

pub mod corpus;
pub mod data_directories;
pub mod io_threads;
mod rng;
mod seeds;

use std::path::Path;

pub use rng::Rng;
pub use seeds::{chosen_seeds, repeat_command, seed_count, seeds, tiered_seeds};

/// The top directory of the repository.
fn root() -> &'static Path {
    let mut directories = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    directories.nth(2).expect("this crate is tests/support")
}
