//! The steps of a release, in their order.

use std::path::Path;
use std::time::Duration;

use super::{ReleaseOptions, file_of};
use crate::fuzz::FAILURES_ONLY;
use crate::package::{files, packaged_binary};
use crate::test::harness;
use crate::{bench, root, target};

/// The tests that open the data of each release.
const DATA_TESTS: [&str; 3] = ["fixture::releases", "released_members", "data_of_"];
const UPGRADED_RELEASES: [&str; 2] = ["e13c1b2e", "b3e03e10"];
const SOAK_TIME: Duration = Duration::from_secs(3600);
const FUZZING_TIME: &str = "-max_total_time=120";

pub struct Step {
    pub name: String,
    /// Each with its arguments. The first that fails ends the step.
    pub commands: Vec<Vec<String>>,
    /// The commands are repeated until this time has passed.
    pub duration_min: Duration,
}

impl Step {
    pub fn new(name: impl Into<String>, commands: impl IntoIterator<Item = Vec<String>>) -> Step {
        Step {
            name: name.into(),
            commands: commands.into_iter().collect(),
            duration_min: Duration::ZERO,
        }
    }
}

fn command(parts: &[&[&str]]) -> Vec<String> {
    parts.concat().into_iter().map(String::from).collect()
}

fn xtask(parts: &[&[&str]]) -> Vec<String> {
    [command(&[&["cargo", "xtask"]]), command(parts)].concat()
}

/// `dir` gets the files of the runs of tests that can be resumed.
pub fn all(options: &ReleaseOptions<'_>, dir: &Path) -> Result<Vec<Step>, String> {
    let given = options.troika.map_or(vec![], |file| vec!["--troika", file]);
    let action = |words: &[&str]| [xtask(&[&["release-action"], words])];
    let advisories = [&["advisories"], options.advisories.as_slice()].concat();
    let data = DATA_TESTS.map(|it| xtask(&[&["test", "--filter", it]]));
    let mut steps = vec![
        Step::new("licences", action(&["licences"])),
        Step::new("advisories", action(&advisories)),
        Step::new("data of all releases", data),
    ];
    steps.extend(UPGRADED_RELEASES.map(|release| upgrade(release, options.troika)));
    steps.push(Step::new("test in a fresh clone", action(&["fresh-clone"])));
    for tier in ["--all", "--long"] {
        let name = format!("test {tier}");
        let passed = file_of(dir, &name, "passed").display().to_string();
        let test = xtask(&[&["test", tier, "--resume", &passed]]);
        steps.push(Step::new(name, [test]));
    }
    let soak = ["soak", "--layout", "cluster", "--io-threads", "on"];
    steps.push(Step {
        duration_min: SOAK_TIME,
        ..Step::new("soak", [xtask(&[&soak, &given])])
    });
    for file in files::names(&root().join("fuzz/fuzz_targets"))? {
        let name = file.trim_end_matches(".rs");
        let fuzz = xtask(&[&["fuzz", "run", name, FUZZING_TIME, FAILURES_ONLY]]);
        steps.push(Step::new(format!("fuzz {name}"), [fuzz]));
    }
    let profile = options.profile.map_or(vec![], |it| vec!["--profile", it]);
    steps.push(Step::new("packages", [xtask(&[&["dist"], &profile])]));
    let install = xtask(&[&["test", "--filter", "cargo install"]]);
    steps.push(Step::new("cargo install", [install]));
    let packaged = packaged_binary()?.display().to_string();
    for words in bench::published_commands(&packaged) {
        let bench = xtask(&[&["bench"], &words, &given]);
        steps.push(Step::new(format!("bench {}", words[0]), [bench]));
    }
    Ok(steps)
}

fn upgrade(release: &str, given: Option<&str>) -> Step {
    let build = |words: &[&str]| command(&[&["cargo", "build", "--quiet"], words]);
    let mut commands = vec![build(&["--package=conformance", "--package=lossy-disk"])];
    commands.extend(
        given
            .is_none()
            .then(|| build(&["--release", "--package=troika"])),
    );
    let (harness, built) = (harness(), target().join("release").join("troika"));
    let (harness, built) = (harness.to_string_lossy(), built.to_string_lossy());
    let (troika, filter) = (given.unwrap_or(&built), format!("of {release}"));
    commands.push(command(&[&[
        &harness, "--long", "--troika", troika, "--filter", &filter,
    ]]));
    Step::new(format!("upgrade from {release}"), commands)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_fuzz_target_and_each_published_benchmark_is_a_step_with_a_log_of_its_own() {
        let dir = Path::new("logs");
        let steps = all(&ReleaseOptions::default(), dir).unwrap();
        let has = |name: &str| steps.iter().any(|it| it.name == name);
        assert!(has("fuzz frontend_amqp") && has("bench rocketmq") && has("bench latency"));
        assert!(!has("bench backlog") && !has("bench routing"));
        let logs = BTreeSet::from_iter(steps.iter().map(|it| file_of(dir, &it.name, "log")));
        assert_eq!(logs.len(), steps.len());
    }
}
