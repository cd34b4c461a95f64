//! Runs the scenarios and guides of the last release, unchanged, against this checkout's server.
//!
//! A change can break a program and adapt that program's test in the same commit. The release's own harness, clients,
//! recorded answers and pages cannot be adapted. So each of their failures is a broken promise, unless [`CORRECTED`]
//! says why it must fail.
//!
//! Caveat: a scenario ends at its first failure, so the later steps of a listed one do not run.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;
use std::{env, fs};

use conformance::resume::PassedTests;
use conformance::{paths, process, releases};

use crate::{cargo, target};

/// The scenarios that must fail, each with the reason. The changelog has an upgrade step for each reason.
#[rustfmt::skip]
const CORRECTED: &[(&str, &str)] = &[
    ("amqp_migration", INCOMPLETE_CUTOVER),
    ("amqp_permissions", REVOKED_RIGHT),
    ("amqp_shovels", "it expects that a shovel's creator cannot read its password"),
    ("cluster A/B/C of ActiveMQ on shared storage", "it takes all digits of `activemq status` for the process id"),
    ("cluster hands a virtual host to another under load", "it expects the exit code 0 of an unverified cutover"),
    ("cluster has ActiveMQ's features from machine version 3", OLD_MACHINE_VERSION),
    ("cluster soak of one node", "it expects that the default retention removes unread messages"),
    ("cluster upgrade of a held machine version", OLD_MACHINE_VERSION),
    ("differential files rabbitmq-ports", "it expects that disabled plugins serve, and a login beside `use_http_auth`"),
    ("differential files rabbitmq-users", "it expects that a restart resets the users of unchanged definitions"),
    ("differential stomp endings", REVOKED_RIGHT),
    ("guide docs/reference/broker-conf.md", "it expects an import without the key that keeps Apache's retention"),
    ("guide docs/reference/rabbitmq-conf.md", "it expects an import without the key that keeps RabbitMQ's names"),
    ("guides", "it expects redirects from the manual's former addresses"),
    ("jms_console", "it expects a table without the age of the oldest message"),
    ("migration from ActiveMQ", INCOMPLETE_CUTOVER),
    ("mqtt_earlier_rules", "it sets the removed key `mqtt.full_queue_refuses_all`"),
    ("rocketmq.Migration rocketmq-5.3", INCOMPLETE_CUTOVER),
    ("token_provider", "its provider's discovery document has addresses with `http://`"),
];
const INCOMPLETE_CUTOVER: &str =
    "it expects the exit code 0 of a cutover that leaves something behind";
const OLD_MACHINE_VERSION: &str = "it sets `cluster.machine_version_max` below 6";
const REVOKED_RIGHT: &str = "it expects that a consumer outlasts its user's permission";

/// Only the scenarios with this text in their names run.
const FILTER_VARIABLE: &str = "TROIKA_RELEASE_FILTER";
const LOSSY_SERVER: &str = "troika-lossy-disk";

pub fn check(troika: &Path) -> Result<(), String> {
    let builds = target().join("last-release");
    let program = releases::build("conformance", &builds)?;
    // The harness looks for that server beside itself.
    cargo(&["build", "--quiet", "--release", "--package=lossy-disk"])?;
    fs::copy(
        target().join("release").join(LOSSY_SERVER),
        program.with_file_name(LOSSY_SERVER),
    )
    .map_err(|error| format!("{LOSSY_SERVER}: {error}"))?;
    let (sources, passed) = (releases::sources()?, builds.join("passed"));
    fs::write(&passed, "").map_err(|error| format!("{}: {error}", passed.display()))?;
    let filter = env::var(FILTER_VARIABLE).unwrap_or_default();
    let harness = || {
        let mut harness = Command::new(&program);
        harness
            .current_dir(&sources)
            .env("TROIKA_TEST_CACHE", paths::cache());
        harness
            .args(["--ci", "--filter", &filter, "--troika"])
            .arg(troika);
        harness
    };
    let listed = process::output(harness().arg("--list"))?;
    // Its last line has the totals.
    let chosen = BTreeSet::from_iter(listed.lines().rev().skip(1));
    let ended = harness().arg("--resume").arg(&passed).status();
    ended.map_err(|error| format!("{}: {error}", program.display()))?;
    match complaints(&chosen, &PassedTests(Some(passed)).names(), CORRECTED).as_slice() {
        [] => Ok(()),
        complaints => Err(format!(
            "of release {}; {FILTER_VARIABLE}=NAME chooses one scenario:\n{}",
            releases::LAST,
            complaints.join("\n")
        )),
    }
}

fn complaints(
    chosen: &BTreeSet<&str>,
    passed: &BTreeSet<String>,
    corrected: &[(&str, &str)],
) -> Vec<String> {
    let complaint = |name: &&str| {
        let is_listed = corrected.iter().any(|(listed, _)| listed == name);
        match (passed.contains(*name), is_listed) {
            (false, false) => Some(format!("\"{name}\" has not passed")),
            (true, true) => Some(format!("\"{name}\" passes, but is listed as corrected")),
            (true, false) | (false, true) => None,
        }
    };
    chosen.iter().filter_map(complaint).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exactly_the_listed_scenarios_must_fail() {
        let chosen = ["broken", "corrected", "kept", "stale"].into();
        let passed = ["kept", "stale"].map(String::from).into();
        assert_eq!(
            complaints(&chosen, &passed, &[("corrected", "why"), ("stale", "why")]),
            [
                "\"broken\" has not passed",
                "\"stale\" passes, but is listed as corrected"
            ]
        );
    }
}
