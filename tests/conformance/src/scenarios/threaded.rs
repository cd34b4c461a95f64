//! The repeats of `--long` with the third number of I/O threads: see [`crate::io_threads`].

use crate::case::{Case, CaseKind};
use crate::io_threads::IoThreads;
use crate::tier::Tier;

const PREFIX: &str = "I/O threads: ";

pub fn cases() -> impl Iterator<Item = Case> {
    let relayed = super::follower::cases().filter(|case| case.tier < Tier::Long);
    let all = super::by_subject().into_iter().chain(relayed);
    let suitable = all.filter(|case| match case.kind {
        CaseKind::Program(_) | CaseKind::Suite(_) | CaseKind::NeverLose(_) | CaseKind::Full(_) => {
            !super::follower::starts_own_servers(case)
        }
        CaseKind::Guide(_) | CaseKind::Hostile | CaseKind::Cluster(_) => false,
    });
    suitable.map(|case| Case {
        name: format!("{PREFIX}{}", case.name),
        tier: Tier::Long,
        io_threads: IoThreads::for_repeat(&case.name),
        ..case
    })
}
