//! The corners that the simulation of a cluster meets seldom or never.

mod core_trunks;
mod frames;
#[path = "../../../../../fuzz/targets/reattach_frame.rs"]
mod fuzz_target;
mod link;
mod samples;
mod topology;
