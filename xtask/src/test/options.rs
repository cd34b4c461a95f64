//! The arguments of a test run, and what they choose.

use std::path::PathBuf;

use super::parts::TestPart;
use crate::{USAGE, target};

/// The command of a run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TestScope {
    Tests,
    /// All tests, format and lints. Each test must run.
    Everything,
}

impl TestScope {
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
    pub is_long: bool,
    /// No argument asks for more than the short run.
    is_short: bool,
    /// The arguments that the harness knows, too.
    shared_words: Vec<&'a str>,
}

impl<'a> TestOptions<'a> {
    pub fn parse(words: &[&'a str], scope: TestScope) -> Result<TestOptions<'a>, String> {
        let (mut filter, mut is_long, mut is_all) = (None, false, scope == TestScope::Everything);
        let mut shared_words = Vec::new();
        let mut rest = words.iter().copied();
        while let Some(word) = rest.next() {
            let mut value = || rest.next().ok_or(format!("{word} needs a value\n{USAGE}"));
            match word {
                "--all" => is_all = true,
                "--long" => is_long = true,
                "--filter" => filter = Some(value()?),
                "--jobs" => shared_words.extend([word, value()?]),
                other => return Err(format!("unknown argument \"{other}\"\n{USAGE}")),
            }
        }
        shared_words.extend(is_long.then_some("--long"));
        shared_words.extend(filter.into_iter().flat_map(|text| ["--filter", text]));
        Ok(TestOptions {
            scope,
            filter,
            is_long,
            is_short: !is_all && !is_long && filter.is_none(),
            shared_words,
        })
    }

    pub fn chooses(&self, part: &TestPart) -> bool {
        let is_named = self.filter.is_none_or(|text| part.name.contains(text));
        is_named && !self.is_short && (self.is_long || !part.is_long)
    }

    /// The arguments with which the harness chooses all scenarios of the run.
    pub fn harness_words(&self) -> Vec<&'a str> {
        let extent = self.is_short.then_some("--short");
        self.shared_words.iter().copied().chain(extent).collect()
    }

    /// The name and the arguments of each run of the harness.
    pub fn scenario_phases(&self) -> Vec<(&'static str, Vec<&'a str>)> {
        // The rounds of `--long` take hours, and must not wait for those of the short run.
        if self.is_short || self.is_long || self.filter.is_some() {
            return vec![("scenarios", self.harness_words())];
        }
        let with = |extent| [&self.shared_words[..], &[extent]].concat();
        vec![
            ("scenarios of the short run", with("--short")),
            ("other scenarios", with("--rest")),
        ]
    }

    /// The server of scenarios and packages.
    pub fn troika(&self) -> PathBuf {
        let profile = if self.is_long { "release" } else { "debug" };
        target().join(profile).join("troika")
    }
}

#[cfg(test)]
mod tests {
    use super::TestScope::{Everything, Tests};
    use super::*;
    use crate::test::parts;

    #[test]
    fn arguments_choose_scenarios_and_parts() {
        for (scope, words, scenarios, parts) in [
            (Tests, "", "--short", 0),
            (Tests, "--jobs 3", "--jobs 3 --short", 0),
            (Tests, "--all", "--short; --rest", 2),
            (Everything, "", "--short; --rest", 2),
            (Tests, "--filter console", "--filter console", 1),
            (Tests, "--long", "--long", parts::ALL.len()),
        ] {
            let words = Vec::from_iter(words.split_whitespace());
            let options = TestOptions::parse(&words, scope).unwrap();
            let runs = options.scenario_phases().into_iter();
            let runs = Vec::from_iter(runs.map(|(_, words)| words.join(" ")));
            assert_eq!(runs.join("; "), scenarios, "{words:?}");
            let chosen = parts::ALL.iter().filter(|part| options.chooses(part));
            assert_eq!(chosen.count(), parts, "{words:?}");
        }
    }

    #[test]
    fn a_test_that_cannot_run_fails_only_ci() {
        let prevented = ["packages: it needs root; sudo".to_owned()];
        assert!(Tests.failures(Vec::new(), &prevented).is_empty());
        assert_eq!(Everything.failures(Vec::new(), &prevented).len(), 1);
        assert!(Everything.failures(Vec::new(), &[]).is_empty());
    }
}
