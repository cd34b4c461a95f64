//! The scenarios for a single server once more, through a follower of a cluster.

use std::collections::BTreeMap;

use crate::case::{Case, CaseKind, ServerSetup};
use crate::tier::Tier;

const PREFIX: &str = "follower: ";

/// These run without `--long`, too: both AMQPs, OpenWire, streams, memory, TLS, the command line and a foreign suite.
/// CI has those that test more than the scenario `cluster relays clients of all protocols` does.
pub const QUICK: &[(&str, Tier)] = &[
    ("amqp_basics", Tier::Short),
    ("amqp_blocked", Tier::Ci),
    ("amqp_memory_share", Tier::All),
    ("amqp_permissions", Tier::All),
    ("amqp10_go_amqp", Tier::All),
    ("amqp.Encrypted amqp-5", Tier::Ci),
    ("openwire.AckModes openwire-5.18", Tier::All),
    ("stream_go", Tier::All),
    ("timelines", Tier::Ci),
    ("token_clients", Tier::Ci),
    ("suite amqp", Tier::All),
];

/// The beginnings of the names of scenarios that assert what only a single server does, with the reason.
pub const SINGLE_ONLY: &[(&str, &str)] = &[
    ("amqp_shovel", OWN_SERVERS),
    ("amqp_federation", OWN_SERVERS),
    ("bridge_dialling", OWN_SERVERS),
    ("logins by backends", OWN_SERVERS),
    ("otel_traces", OWN_SERVERS),
    ("logins_", OWN_SERVERS),
    ("differential files", OWN_SERVERS),
    ("token_provider", OWN_SERVERS),
    ("networks.Networks", OWN_SERVERS),
    ("rocketmq.Migration", OWN_SERVERS),
    ("rocketmq.SeveralBrokers", OWN_SERVERS),
    ("migration from ActiveMQ", OWN_SERVERS),
    ("shovels with OpenWire", OWN_SERVERS),
    ("amqp_migration", OWN_SERVERS),
    ("migration_watch", OWN_SERVERS),
    (
        "rocketmq_leases",
        "send each request once, also after a kill",
    ),
    (
        "portable",
        "use the variant for macOS, which has no clusters",
    ),
    ("differential http objects", ONE_NODE),
    ("differential http access", ONE_NODE),
    ("differential http node", ONE_NODE),
    ("differential http streams", ONE_NODE),
    ("differential activemq jolokia", ONE_NODE),
    (
        "prometheus",
        "scrape metrics of queues, which only the leader has",
    ),
];
const OWN_SERVERS: &str = "start their own servers";
const ONE_NODE: &str = "compare nodes, roles or members of queues with those of a single broker";

/// Why a scenario cannot run through a follower.
fn obstacle(case: &Case) -> Option<&'static str> {
    match (&case.kind, case.setup) {
        (CaseKind::Guide(_) | CaseKind::Hostile, _) => Some(OWN_SERVERS),
        (CaseKind::NeverLose(_) | CaseKind::Full(_), _) => Some("crash or fill the only server"),
        (_, ServerSetup::Pair) => Some("need a standby"),
        (_, ServerSetup::Forgetful) => Some("need the test server, which cannot tell its role"),
        _ => {
            let mut listed = SINGLE_ONLY.iter();
            let found = listed.find(|(start, _)| case.name.starts_with(start));
            found.map(|(_, reason)| *reason)
        }
    }
}

fn for_single_server() -> impl Iterator<Item = Case> {
    let all = super::by_subject().into_iter();
    all.filter(|case| !matches!(case.kind, CaseKind::Cluster(_)))
}

fn tier(name: &str) -> Tier {
    let listed = QUICK.iter().find(|(quick, _)| *quick == name);
    listed.map_or(Tier::Long, |(_, tier)| *tier)
}

pub fn cases() -> impl Iterator<Item = Case> {
    let suitable = for_single_server().filter(|case| obstacle(case).is_none());
    suitable.map(|case| Case {
        name: format!("{PREFIX}{}", case.name),
        tier: tier(&case.name),
        is_through_follower: true,
        ..case
    })
}

/// How many scenarios do not run through a follower, for each reason.
pub fn left_out() -> String {
    let mut counts: BTreeMap<&str, u32> = BTreeMap::new();
    for reason in for_single_server().filter_map(|case| obstacle(&case)) {
        *counts.entry(reason).or_default() += 1;
    }
    let total: u32 = counts.values().sum();
    let lines = counts
        .iter()
        .map(|(reason, count)| format!("\n    {count} {reason}"));
    format!(
        "{total} scenarios do not run through a follower:{}",
        String::from_iter(lines)
    )
}
