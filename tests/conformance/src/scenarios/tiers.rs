//! Assigns the scenarios to the tiers below `--long`. A new scenario runs in CI, unless it repeats another one with a
//! further client version, or is listed as slow.

use super::SHORT_RUN;
use crate::case::Case;
use crate::tier::Tier;

/// The sets of jars that repeat the scenarios of a client's main version, each with its only scenario in CI.
const FURTHER_VERSIONS: [(&str, &str); 7] = [
    ("amqp-boot-3.5", "boot.Application"),
    ("openwire-5.7", "openwire.MessageTypes"),
    ("openwire-5.9", "openwire.Topics"),
    ("openwire-5.15", "openwire.Transactions"),
    ("openwire-6", "openwire.MessageTypes"),
    ("rocketmq-4.4", "rocketmq.Sending"),
    ("rocketmq-4.9", "rocketmq.PlainAcl"),
];

/// The scenarios that take about 10 s of processor time or more, and run from `--all` on. CI keeps such a scenario only
/// as the main one of a client or tool, of shovels, of the console, of the originals' logins, or of the promise to
/// lose nothing.
const SLOW: &[&str] = &[
    "amqp_blocked",
    "amqp_memory_share",
    "amqp_migration",
    "amqp_shovels",
    "ansible_collection",
    "cluster a cut-off node confirms nothing, ends its clients and closes its ports",
    "cluster a forgotten node stays out",
    "cluster a full follower serves a new client that declares a queue",
    "cluster a second site",
    "cluster A/B/C of ActiveMQ on shared storage",
    "cluster an old site stops when one node meets the successor",
    "cluster checks find the loss of a majority's data",
    "cluster cluster forms from rabbitmq.conf",
    "cluster cluster of DLedger's and a controller's files",
    "cluster confirms resume after a kill of the leader",
    "cluster console",
    "cluster console advises during failures",
    "cluster console explains alarms",
    "cluster disk space: a wiped member catches up under load without an alarm",
    "cluster disk space: each role's alarm ends when the messages are removed",
    "cluster elects under XA, jobs and STOMP",
    "cluster faults",
    "cluster for clients that reach only the proxy",
    "cluster force-recover",
    "cluster handover and orderly stop",
    "cluster hands a virtual host to another under load",
    "cluster is added behind a proxy, and another is drained",
    "cluster is added to a topic, and another is drained",
    "cluster keeps AMQP connections",
    "cluster keeps AMQP connections at a full disk",
    "cluster keeps AMQP connections when links die",
    "cluster keeps the leases of POP",
    "cluster keeps the sequences and offsets of streams",
    "cluster keeps the XA branches of Spring Boot",
    "cluster keeps three teams apart",
    "cluster kubernetes",
    "cluster lag has a reason and falls, and catching up does not stop traffic",
    "cluster membership changes are safe during faults",
    "cluster move and retry in the console across a failover",
    "cluster no node founds or serves alone, in any start order",
    "cluster no node gives other routes than the leader",
    "cluster of two, gRPC client for Node.js",
    "cluster of two, priorities and lite topics at mqproxy",
    "cluster of two, recipe of RocketMQ's masters",
    "cluster of two, Spring Cloud Alibaba's binder",
    "cluster of two, Spring Cloud Alibaba's binder at mqproxy",
    "cluster one full or dead follower blocks nobody",
    "cluster opens the ports of every node",
    "cluster pair recipe of RabbitMQ",
    "cluster prometheus",
    "cluster replays queues across an election",
    "cluster running consumers miss nothing after a restore",
    "cluster soak of one node",
    "cluster two machines and a witness",
    "cluster two machines with a learner",
    "cluster upgrade of a held machine version",
    "cluster with all disks full there is a leader, and consumers drain it",
    "follower: amqp_memory_share",
    "full disk",
    "guide docs/examples.md",
    "guide docs/start.md",
    "guide docs/switch/rabbitmq.md",
    "guide docs/switch/rocketmq.md",
    "guides",
    "hostile clients",
    "logins by backends",
    "logins_elections",
    "migration from ActiveMQ",
    "migration_watch",
    "networks.Networks openwire-5.18",
    "never_lose",
    "never_lose lying",
    "never_lose POP forgetful",
    "never_lose queue options",
    "never_lose standby",
    "otel_traces",
    "reset_console",
    "rocketmq.Migration rocketmq-5.3",
    "rocketmq_console",
    "token_provider",
];

fn is_slow(case: &Case) -> bool {
    SLOW.contains(&case.name.as_str())
}

/// The lowest tier that runs `case`.
pub fn lowest(case: &Case) -> Tier {
    let is_repeat = |(set, kept): &(&str, &str)| {
        case.programs().iter().any(|program| program.set == *set)
            && case.name != format!("{kept} {set}")
    };
    if SHORT_RUN.contains(&case.name.as_str()) {
        Tier::Short
    } else if FURTHER_VERSIONS.iter().any(is_repeat) || is_slow(case) {
        case.tier.max(Tier::All)
    } else {
        case.tier
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::io_threads::IoThreads;
    use crate::options::ConformanceOptions;
    use crate::run;
    use crate::toolchain::ScenarioNeed::{HomeAssistant, NodeRed, RabbitmqPython};

    const DRAWN: [IoThreads; 3] = [IoThreads::Off, IoThreads::Two, IoThreads::Eight];

    fn is_slow_to_install(case: &Case) -> bool {
        [HomeAssistant, NodeRed, RabbitmqPython]
            .iter()
            .any(|need| case.needs.contains(need))
    }

    #[test]
    fn ci_installs_nothing_that_is_slow_to_install() {
        assert!(!chosen(&["--ci"]).iter().any(is_slow_to_install));
        assert_eq!(
            chosen(&["--all"])
                .into_iter()
                .filter(is_slow_to_install)
                .count(),
            3
        );
    }

    fn chosen(words: &[&str]) -> Vec<Case> {
        let options = ConformanceOptions::parse(words.iter().map(|word| word.to_string()));
        run::chosen(&options.unwrap()).into()
    }

    fn names(words: &[&str]) -> BTreeSet<String> {
        chosen(words).into_iter().map(|case| case.name).collect()
    }

    #[test]
    fn each_tier_extends_the_one_before() {
        let tiers = ["--short", "--ci", "--all", "--long"].map(|flag| names(&[flag]));
        assert_eq!(
            tiers[0],
            BTreeSet::from_iter(SHORT_RUN.iter().map(|name| name.to_string()))
        );
        for pair in tiers.windows(2) {
            assert!(pair[0].is_subset(&pair[1]) && pair[0] != pair[1]);
        }
        assert_eq!(tiers[3].len(), super::super::cases().len());
    }

    #[test]
    fn ci_has_every_scenario_with_some_client_version() {
        let without_versions = |case: &Case| {
            let programs =
                Vec::from_iter(case.programs().iter().map(|it| (it.program, &it.arguments)));
            let server = (
                case.setup,
                case.settings,
                case.environment,
                case.client_location,
            );
            if programs.is_empty() {
                case.name.clone()
            } else {
                format!("{programs:?} {server:?}")
            }
        };
        let in_ci = BTreeSet::from_iter(chosen(&["--ci"]).iter().map(without_versions));
        for case in chosen(&["--all"])
            .iter()
            .filter(|case| case.suite().is_none())
            .filter(|case| !is_slow_to_install(case) && !is_slow(case))
        {
            assert!(in_ci.contains(&without_versions(case)), "{}", case.name);
        }
    }

    #[test]
    fn ci_has_every_client_version_with_some_scenario() {
        let [in_ci, all] = ["--ci", "--long"].map(|flag| {
            let cases = chosen(&[flag]);
            BTreeSet::from_iter(
                cases
                    .iter()
                    .flat_map(Case::programs)
                    .map(|program| program.set),
            )
        });
        assert_eq!(in_ci, all);
        assert!(FURTHER_VERSIONS.iter().all(|(set, _)| all.contains(set)));
    }

    #[test]
    fn the_tiers_give_a_scenario_different_numbers_of_io_threads() {
        let (in_ci, all) = (chosen(&["--ci"]), chosen(&["--all"]));
        for case in &in_ci {
            let again = all.iter().find(|it| it.name == case.name).unwrap();
            assert_ne!(case.io_threads, again.io_threads, "{}", case.name);
        }
        for subject in ["", "amqp", "openwire", "rocketmq", "cluster "] {
            for mode in DRAWN {
                let cases = in_ci.iter().filter(|case| case.name.starts_with(subject));
                let with_mode = cases.clone().filter(|case| case.io_threads == mode);
                let percent = 100 * with_mode.count() / cases.count();
                assert!(percent >= 10, "{subject}, {mode:?}: {percent} %");
            }
        }
    }

    #[test]
    fn the_short_run_needs_only_the_tools_of_the_readme() {
        use crate::toolchain::system::{CURL, HOSTNAME, IP, JAVA, MAVEN, MOUNT, NSENTER, PYTHON};
        // The last three are part of every Debian.
        let present = [PYTHON, JAVA, MAVEN, IP, CURL, HOSTNAME, MOUNT, NSENTER];
        for case in chosen(&["--short"]) {
            for tool in case.prerequisites().iter().flat_map(|need| need.tools()) {
                assert!(present.contains(&tool), "{} needs {tool:?}", case.name);
            }
        }
    }

    #[test]
    fn each_slow_scenario_runs_with_all_and_not_in_ci() {
        let (in_ci, all) = (names(&["--ci"]), names(&["--all"]));
        for name in SLOW {
            assert!(all.contains(*name) && !in_ci.contains(*name), "{name}");
        }
    }

    #[test]
    fn ci_begins_with_the_short_run() {
        assert!(chosen(&["--ci"]).is_sorted_by_key(|case| case.tier));
    }

    #[test]
    fn an_option_overrides_the_draw() {
        for mode in DRAWN.into_iter().chain([IoThreads::Auto]) {
            let cases = chosen(&["--io-threads", mode.word()]);
            assert!(cases.iter().all(|case| case.io_threads == mode));
        }
    }

    #[test]
    fn a_filter_finds_a_long_scenario_only_by_its_whole_name() {
        assert!(names(&["--filter", "lapin"]).contains("suite lapin"));
        assert!(!names(&["--filter", "cluster"]).contains("cluster rounds"));
        assert!(names(&["--filter", "cluster rounds"]).contains("cluster rounds"));
    }
}
