//! Simulations of the server and fixtures of its data directory. They belong to `engine`, because
//! they check its state.

pub(super) mod branches;
mod fixture;
pub(super) mod released;
pub(super) mod simulation;
mod slow_reads;
mod start_memory;

use super::*;
