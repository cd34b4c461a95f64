//! The arguments of a test run, and what they choose.

use std::path::PathBuf;

use conformance::io_threads::IoThreads;
use conformance::resume::PassedTests;
use conformance::tier::Tier;

use super::parts::{self, TestPart};
use crate::{USAGE, root, target};

/// The command of a run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TestScope {
    /// Format, tidy, and the tests that need no server.
    Quick,
    Tests,
    /// The quick checks, and then tests and lints. Each test must run.
    Everything,
}

impl TestScope {
    pub fn of(command: &str) -> TestScope {
        match command {
            "quick" => TestScope::Quick,
            "ci" => TestScope::Everything,
            _ => TestScope::Tests,
        }
    }

    /// What fails a run that has these failed phases, and these tests that the machine cannot run.
    pub fn failures(
        self,
        mut phases: Vec<&'static str>,
        prevented: &[String],
    ) -> Vec<&'static str> {
        if self == TestScope::Everything && !prevented.is_empty() {
            phases.push("tests that have not run");
        }
        phases
    }
}

pub struct TestOptions<'a> {
    pub scope: TestScope,
    pub filter: Option<&'a str>,
    pub tier: Tier,
    pub passed: PassedTests,
    pub io_threads: IoThreads,
    /// The arguments with which the harness chooses the scenarios of the run.
    pub harness_words: Vec<&'a str>,
}

impl<'a> TestOptions<'a> {
    pub fn parse(words: &[&'a str], scope: TestScope) -> Result<TestOptions<'a>, String> {
        let (mut filter, mut tier, mut harness_words) = (None, None, Vec::new());
        let (mut passed, mut rest) = (PassedTests::default(), words.iter().copied());
        let mut io_threads = IoThreads::Auto;
        while let Some(word) = rest.next() {
            let mut value = || rest.next().ok_or(format!("{word} needs a value\n{USAGE}"));
            match (word, Tier::from_flag(word)) {
                (_, named @ Some(_)) => tier = tier.max(named),
                ("--filter", _) => filter = Some(value()?),
                ("--jobs", _) => harness_words.extend([word, value()?]),
                ("--io-threads", _) => {
                    io_threads = IoThreads::parse(value()?)?;
                    harness_words.extend([word, io_threads.word()]);
                }
                ("--failed", _) => {
                    return Err("--failed takes the other arguments from the last run".into());
                }
                ("--resume", _) => {
                    let file = value()?;
                    passed = PassedTests(Some(root().join(file)));
                    harness_words.extend([word, file]);
                }
                _ => return Err(format!("unknown argument \"{word}\"\n{USAGE}")),
            }
        }
        let tier = tier.unwrap_or(match (scope, filter) {
            (TestScope::Quick | TestScope::Tests, None) => Tier::Short,
            (TestScope::Everything, None) => Tier::Ci,
            (_, Some(_)) => Tier::All,
        });
        // The whole name of a part selects it in any tier, and it may need the server of its own tier.
        let named = parts::all().find(|part| Some(part.name) == filter);
        let tier = named.map_or(tier, |part| tier.max(part.tier));
        harness_words.push(tier.flag());
        harness_words.extend(filter.into_iter().flat_map(|text| ["--filter", text]));
        Ok(TestOptions {
            scope,
            filter,
            tier,
            passed,
            io_threads,
            harness_words,
        })
    }

    pub fn chooses(&self, part: &TestPart) -> bool {
        part.tier <= self.tier
            && !self.passed.names().contains(part.name)
            && self.filter.is_none_or(|text| part.name.contains(text))
    }

    /// The server of scenarios and packages.
    pub fn troika(&self) -> PathBuf {
        let profile = if self.tier == Tier::Long {
            "release"
        } else {
            "debug"
        };
        target().join(profile).join("troika")
    }
}

#[cfg(test)]
mod tests {
    use super::TestScope::{Everything, Tests};
    use super::*;

    #[test]
    fn arguments_choose_scenarios_and_parts() {
        for (scope, words, scenarios, parts) in [
            (Tests, "", "--short", 0),
            (Tests, "--jobs 3", "--jobs 3 --short", 0),
            (Tests, "--ci --io-threads on", "--io-threads 2 --ci", 2),
            (Tests, "--all", "--all", 8),
            (Everything, "", "--ci", 2),
            (Everything, "--all", "--all", 8),
            (Tests, "--filter console", "--all --filter console", 1),
            (Tests, "--long", "--long", parts::ALL.len()),
        ] {
            let words = Vec::from_iter(words.split_whitespace());
            let options = TestOptions::parse(&words, scope).unwrap();
            assert_eq!(options.harness_words.join(" "), scenarios, "{words:?}");
            let chosen = parts::ALL.iter().filter(|part| options.chooses(part));
            assert_eq!(chosen.count(), parts, "{words:?}");
        }
    }

    #[test]
    fn only_its_whole_name_selects_a_long_part() {
        let tier = |text| TestOptions::parse(&["--filter", text], Tests).unwrap().tier;
        assert_eq!(
            [tier("hot"), tier("hot functions")],
            [Tier::All, Tier::Long]
        );
    }

    #[test]
    fn a_test_that_cannot_run_fails_only_ci() {
        let prevented = ["packages: it needs root; sudo".to_owned()];
        assert!(Tests.failures(Vec::new(), &prevented).is_empty());
        assert_eq!(Everything.failures(Vec::new(), &prevented).len(), 1);
        assert!(Everything.failures(Vec::new(), &[]).is_empty());
    }
}
