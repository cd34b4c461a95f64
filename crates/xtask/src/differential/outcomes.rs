//! Compares the steps of a program with ActiveMQ and with Troika, and with the list of known differences.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;

const DIFFERENCES: &str = "crates/conformance/activemq/differences.txt";

/// What one program has reported of one broker.
#[derive(Default)]
pub struct StepOutcomes {
    steps: BTreeMap<String, String>,
    /// The end of its output, if it has not passed.
    pub failure: Option<String>,
}

pub struct KnownDifference {
    program: String,
    step: String,
    /// With ActiveMQ and with Troika.
    outcomes: [String; 2],
    page: String,
    /// The words with which the page describes it.
    quote: String,
}

#[derive(Default)]
pub struct StepTotals {
    same: usize,
    known: usize,
    wrong: usize,
}

impl StepOutcomes {
    /// Takes `ok STEP` or `ok STEP => OUTCOME`.
    pub fn read(&mut self, line: &str) {
        if let Some(text) = line.strip_prefix("ok ") {
            let (step, outcome) = text.split_once(" => ").unwrap_or((text, "ok"));
            // A step may be repeated.
            *self.steps.entry(step.into()).or_default() += outcome;
        }
    }

    fn of(&self, step: &str) -> &str {
        self.steps.get(step).map_or("not reached", String::as_str)
    }
}

/// # Errors
/// The list is malformed, or the manual lacks one of its quotes.
pub fn known_differences() -> Result<Vec<KnownDifference>, String> {
    let read = |path: &str| {
        fs::read_to_string(crate::root().join(path)).map_err(|error| format!("{path}: {error}"))
    };
    let known = parse(&read(DIFFERENCES)?)?;
    for KnownDifference { page, quote, .. } in &known {
        let text = read(page)?.split_whitespace().collect::<Vec<_>>().join(" ");
        if !text.contains(quote) {
            return Err(format!("{DIFFERENCES}: {page} does not say \"{quote}\""));
        }
    }
    Ok(known)
}

fn parse(text: &str) -> Result<Vec<KnownDifference>, String> {
    let lines = text.lines().map(str::trim);
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let lines: Vec<_> = lines.map(|line| line.split_once(": ")).collect();
    let entry = |lines: &[Option<(&str, &str)>]| match *lines {
        [
            Some((program, step)),
            Some(("ActiveMQ", theirs)),
            Some(("Troika", ours)),
            Some((page, quote)),
        ] => Ok(KnownDifference {
            program: program.into(),
            step: step.into(),
            outcomes: [theirs.into(), ours.into()],
            page: page.into(),
            quote: quote.into(),
        }),
        _ => Err(format!("{DIFFERENCES}: malformed entry {lines:?}")),
    };
    lines.chunks(4).map(entry).collect()
}

impl StepTotals {
    /// Counts the steps of a program, and returns the lines to show.
    pub fn compare(
        &mut self,
        program: &str,
        theirs: &StepOutcomes,
        ours: &StepOutcomes,
        known: &[KnownDifference],
    ) -> String {
        let known: Vec<_> = known.iter().filter(|it| it.program == program).collect();
        let mut steps: BTreeSet<_> = theirs.steps.keys().chain(ours.steps.keys()).collect();
        steps.extend(known.iter().map(|it| &it.step));
        let mut shown = String::new();
        for step in steps {
            let found = [theirs.of(step), ours.of(step)];
            let listed = known.iter().find(|it| it.step == *step);
            let is_same = found[0] == found[1];
            let (count, verdict) = match listed {
                None if is_same => (&mut self.same, "same".into()),
                None => (&mut self.wrong, "DIFFERENT".into()),
                Some(_) if is_same => (&mut self.wrong, "LISTED, BUT THE SAME".into()),
                Some(it) if it.outcomes == found => (&mut self.known, format!("in {}", it.page)),
                Some(_) => (&mut self.wrong, "NOT AS LISTED".into()),
            };
            *count += 1;
            let _ = match found {
                ["ok", "ok"] => writeln!(shown, "  {verdict}: {program}: {step}"),
                [both, _] if is_same => writeln!(shown, "  {verdict}: {program}: {step} => {both}"),
                [theirs, ours] => writeln!(
                    shown,
                    "  {verdict}: {program}: {step}\n    ActiveMQ: {theirs}\n    Troika: {ours}"
                ),
            };
        }
        for (broker, outcomes) in [("ActiveMQ", theirs), ("Troika", ours)] {
            if let Some(failure) = &outcomes.failure {
                self.wrong += 1;
                let failure = failure.replace('\n', "\n    ");
                let _ = writeln!(shown, "  FAILED with {broker}: {program}\n    {failure}");
            }
        }
        shown
    }

    pub fn verdict(&self) -> Result<String, String> {
        let StepTotals { same, known, wrong } = self;
        let line = format!("{same} steps are the same, {known} differ as the manual says");
        match (same + known, wrong) {
            (0, 0) => Err("no program or file has such a name".into()),
            (_, 0) => Ok(line),
            _ => Err(format!(
                "{line}, {wrong} failed: see above, and {DIFFERENCES}"
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use conformance::scenarios::compared::GROUPS;

    use super::*;

    #[test]
    fn each_known_difference_has_a_program_and_stands_in_the_manual() {
        for known in known_differences().unwrap() {
            let mut programs = GROUPS.iter().flat_map(|group| group.programs);
            let is_run = programs.any(|(_, name, _)| *name == known.program);
            assert!(is_run, "{}", known.program);
        }
    }

    #[test]
    fn only_the_listed_differences_pass() {
        let known = parse("# c\np: b\n  ActiveMQ: 1\n  Troika: 2\n  page: words\n").unwrap();
        let outcomes = |text: &str| {
            let mut outcomes = StepOutcomes::default();
            text.split(',').for_each(|line| outcomes.read(line));
            outcomes.failure = text.contains("FAILED").then(String::new);
            outcomes
        };
        for (theirs, ours, passes) in [
            ("ok a,noise,ok b => 1", "ok a,ok b => 2", true),
            ("ok a => 1,ok b => 1", "ok a => 2,ok b => 2", false),
            ("ok a,ok b => 1", "ok b => 2", false),
            ("ok a,ok a,ok b => 1", "ok a,ok b => 2", false),
            ("ok a,ok b => 1", "ok a,ok b => 1", false),
            ("ok a,ok b => 1", "ok a,ok b => 3", false),
            ("ok a", "ok a", false),
            ("ok b => 1,FAILED", "ok b => 2,FAILED", false),
        ] {
            let mut totals = StepTotals::default();
            let shown = totals.compare("p", &outcomes(theirs), &outcomes(ours), &known);
            assert_eq!(totals.verdict().is_ok(), passes, "{shown}");
        }
        assert!(StepTotals::default().verdict().is_err());
        assert!(parse("p: b\n  Troika: 2\n").is_err());
    }
}
