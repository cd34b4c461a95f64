//! Scenarios once more, against servers with I/O threads. By default, a machine with two cores has none.

use crate::case::{Case, CaseKind};

const PREFIX: &str = "I/O threads: ";

/// These run without `--long`, too: each protocol, TLS, and a relayed client of a cluster.
pub const QUICK: &[&str] = &[
    "stomp_go",
    "rocketmq_go",
    "amqp.Encrypted amqp-5",
    "openwire.AckModes openwire-5.18",
    "follower: amqp_basics",
];

pub fn cases() -> impl Iterator<Item = Case> {
    let relayed = super::follower::cases().filter(|case| !case.is_long);
    let all = super::by_subject().into_iter().chain(relayed);
    let suitable = all.filter(|case| match case.kind {
        CaseKind::Program(_) | CaseKind::Suite(_) | CaseKind::NeverLose(_) | CaseKind::Full(_) => {
            !super::follower::starts_own_servers(case)
        }
        CaseKind::Guide(_) | CaseKind::Hostile | CaseKind::Cluster(_) => false,
    });
    suitable.map(|case| Case {
        name: format!("{PREFIX}{}", case.name),
        is_long: !QUICK.contains(&case.name.as_str()),
        has_io_threads: true,
        ..case
    })
}
