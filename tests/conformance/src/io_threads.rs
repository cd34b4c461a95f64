//! Decides whether the servers of a scenario have I/O threads.
//!
//! By default, a server has them only on more than two cores, so one machine would test only one mode. Instead, a hash
//! of the name divides the scenarios into two halves. CI gives I/O threads to one half, and `--all` to the other.
//!
//! The mode is an environment variable, so it also reaches the servers that a guide or a client program starts.
//! Caveat: `troika cluster demo` hides such variables from its nodes.

use crate::tier::Tier;

const VARIABLE: &str = "TROIKA__IO_THREADS";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum IoThreads {
    /// The server decides by its number of cores.
    Auto,
    Off,
    On,
}

impl IoThreads {
    /// The mode of the scenario `name` in a run of `tier`.
    pub fn for_scenario(name: &str, tier: Tier) -> IoThreads {
        match (tier, is_in_first_half(name)) {
            (Tier::Short | Tier::Ci, true) | (Tier::All, false) => IoThreads::On,
            (Tier::Short | Tier::Ci, false) | (Tier::All, true) => IoThreads::Off,
            // This tier has repeats with I/O threads, and starts an old release that refuses the variable.
            (Tier::Long, _) => IoThreads::Auto,
        }
    }

    /// The value of `--io-threads` that selects this mode.
    pub fn word(self) -> &'static str {
        match self {
            IoThreads::Auto => "auto",
            IoThreads::Off => "off",
            IoThreads::On => "on",
        }
    }

    pub fn parse(word: &str) -> Result<IoThreads, String> {
        let modes = [IoThreads::Auto, IoThreads::Off, IoThreads::On];
        let mode = modes.into_iter().find(|mode| mode.word() == word);
        mode.ok_or(format!("--io-threads: \"{word}\" is not on, off or auto"))
    }

    /// The environment variable that puts a server into this mode.
    pub fn variable(self) -> Option<(&'static str, &'static str)> {
        match self {
            IoThreads::Auto => None,
            IoThreads::Off => Some((VARIABLE, "0")),
            IoThreads::On => Some((VARIABLE, "2")),
        }
    }
}

/// The parity of the name's FNV-1a hash. The standard library's hash may change with the version of Rust.
fn is_in_first_half(name: &str) -> bool {
    let mix = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    name.bytes()
        .fold(0x811c_9dc5, mix)
        .count_ones()
        .is_multiple_of(2)
}
