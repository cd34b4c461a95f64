//! The steps of a release, in their order.

use std::path::Path;

use super::{ReleaseOptions, file_of};
use crate::fuzz::FAILURES_ONLY;
use crate::package::{files, packaged_binary};
use crate::{bench, root};

/// Ends each scenario of random rounds. They run side by side, and the longest would take four hours.
const ROUNDS_TIME: &str = "TROIKA_CLUSTER_MINUTES=30";
const FUZZING_TIME: &str = "-max_total_time=120";

pub struct Step {
    pub name: String,
    /// Each with its arguments. The first that fails ends the step.
    pub commands: Vec<Vec<String>>,
    /// It needs only one core, so it runs beside its neighbours of that kind.
    pub needs_one_core: bool,
}

impl Step {
    pub fn new(name: impl Into<String>, commands: impl IntoIterator<Item = Vec<String>>) -> Step {
        Step {
            name: name.into(),
            commands: commands.into_iter().collect(),
            needs_one_core: false,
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
    let passed = file_of(dir, "test --long", "passed").display().to_string();
    let long = xtask(&[&["test", "--long", "--resume", &passed]]);
    let mut steps = vec![
        Step::new("licences", action(&["licences"])),
        Step::new("advisories", action(&advisories)),
        Step::new("test in a fresh clone", action(&["fresh-clone"])),
        Step::new(
            "test --long",
            [[command(&[&["env", ROUNDS_TIME]]), long].concat()],
        ),
        Step::new("soak", [xtask(&[&["soak", "--layout", "cluster"]])]),
    ];
    for file in files::names(&root().join("fuzz/fuzz_targets"))? {
        let name = file.trim_end_matches(".rs");
        let fuzz = xtask(&[&["fuzz", "run", name, FUZZING_TIME, FAILURES_ONLY]]);
        steps.push(Step {
            needs_one_core: true,
            ..Step::new(format!("fuzz {name}"), [fuzz])
        });
    }
    let profile = options.profile.map_or(vec![], |it| vec!["--profile", it]);
    steps.push(Step::new("packages", [xtask(&[&["dist"], &profile])]));
    let packaged = packaged_binary()?.display().to_string();
    for words in bench::published_commands(&packaged) {
        let bench = xtask(&[&["bench"], &words, &given]);
        steps.push(Step::new(format!("bench {}", words[0]), [bench]));
    }
    Ok(steps)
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
        assert!(!has("bench peer") && !has("bench space"));
        let logs = BTreeSet::from_iter(steps.iter().map(|it| file_of(dir, &it.name, "log")));
        assert_eq!(logs.len(), steps.len());
    }
}
