//! Helpers and tests for an engine without front ends. The tests with clients are in the crate `simulator`.

pub(super) mod branches;
pub(super) mod event_loop;
mod short_turns;
mod slow_disk;
mod slow_reads;
mod start_memory;
