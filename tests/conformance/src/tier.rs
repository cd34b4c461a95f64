//! The tiers of tests.

/// How much a run tests. Each tier includes the tiers before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Tier {
    /// `cargo xtask test`: the Rust tests, and a few scenarios of each protocol.
    Short,
    /// `.ci/run`: every scenario with one client version, and every client version with one scenario.
    Ci,
    /// The other client versions, the foreign Rust suites, and more seeds and rounds.
    All,
    /// Hours of random faults against a release build.
    Long,
}

impl Tier {
    /// The flag that selects this tier, in the harness and in `cargo xtask test`.
    pub fn flag(self) -> &'static str {
        match self {
            Tier::Short => "--short",
            Tier::Ci => "--ci",
            Tier::All => "--all",
            Tier::Long => "--long",
        }
    }

    pub fn from_flag(flag: &str) -> Option<Tier> {
        let tiers = [Tier::Short, Tier::Ci, Tier::All, Tier::Long];
        tiers.into_iter().find(|tier| tier.flag() == flag)
    }
}
