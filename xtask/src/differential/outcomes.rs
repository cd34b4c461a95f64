//! Compares the steps of a program with an original broker and with Troika, and with the known differences.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;

use conformance::program::{ProgramEvent, ProgramLaunch};

/// An original broker, and the file that lists its known differences.
#[derive(Clone, Copy)]
pub struct ComparedOriginal {
    name: &'static str,
    differences: &'static str,
}

pub const ACTIVEMQ: ComparedOriginal = ComparedOriginal {
    name: "ActiveMQ",
    differences: "tests/conformance/activemq/differences.txt",
};

pub const ROCKETMQ: ComparedOriginal = ComparedOriginal {
    name: "RocketMQ",
    differences: "tests/conformance/rocketmq/differences.txt",
};

pub const RABBITMQ_AMQP10: ComparedOriginal = ComparedOriginal {
    name: "RabbitMQ",
    differences: "tests/conformance/amqp10/rabbitmq-differences.txt",
};

pub const ACTIVEMQ_AMQP10: ComparedOriginal = ComparedOriginal {
    name: "ActiveMQ",
    differences: "tests/conformance/amqp10/activemq-differences.txt",
};

pub const RABBITMQ_STREAM: ComparedOriginal = ComparedOriginal {
    name: "RabbitMQ",
    differences: "tests/conformance/stream/rabbitmq-differences.txt",
};

/// With their names for the argument `original`.
pub const MQTT_ORIGINALS: [(&str, ComparedOriginal); 3] = [
    (
        "mosquitto",
        ComparedOriginal {
            name: "Mosquitto",
            differences: "tests/conformance/mqtt/mosquitto-differences.txt",
        },
    ),
    (
        "rabbitmq",
        ComparedOriginal {
            name: "RabbitMQ",
            differences: "tests/conformance/mqtt/rabbitmq-differences.txt",
        },
    ),
    (
        "activemq",
        ComparedOriginal {
            name: "ActiveMQ",
            differences: "tests/conformance/mqtt/activemq-differences.txt",
        },
    ),
];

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
    /// With the original and with Troika.
    outcomes: [String; 2],
    page: String,
    /// The words with which the page describes it.
    quote: String,
}

pub struct StepTotals {
    original: ComparedOriginal,
    same: usize,
    known: usize,
    wrong: usize,
}

impl StepOutcomes {
    /// Runs a program that asks nothing of the harness.
    pub fn of_program(launch: &ProgramLaunch) -> Result<StepOutcomes, String> {
        let mut running = launch.start()?;
        let mut outcomes = StepOutcomes::default();
        loop {
            match running.next_event() {
                ProgramEvent::Line(line) => outcomes.read(&line),
                ProgramEvent::Ended { passed } => {
                    outcomes.failure = (!passed).then(|| running.tail());
                    return Ok(outcomes);
                }
            }
        }
    }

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
pub fn known_differences(original: ComparedOriginal) -> Result<Vec<KnownDifference>, String> {
    let file = original.differences;
    let read = |path: &str| {
        fs::read_to_string(crate::root().join(path)).map_err(|error| format!("{path}: {error}"))
    };
    let known = parse(original, &read(file)?)?;
    for KnownDifference { page, quote, .. } in &known {
        let text = read(page)?.split_whitespace().collect::<Vec<_>>().join(" ");
        if !text.contains(quote) {
            return Err(format!("{file}: {page} does not say \"{quote}\""));
        }
    }
    Ok(known)
}

fn parse(original: ComparedOriginal, text: &str) -> Result<Vec<KnownDifference>, String> {
    let file = original.differences;
    let lines = text.lines().map(str::trim);
    let lines = lines.filter(|line| !line.is_empty() && !line.starts_with('#'));
    let lines: Vec<_> = lines.map(|line| line.split_once(": ")).collect();
    let entry = |lines: &[Option<(&str, &str)>]| match *lines {
        [
            Some((program, step)),
            Some((name, theirs)),
            Some(("Troika", ours)),
            Some((page, quote)),
        ] if name == original.name => Ok(KnownDifference {
            program: program.into(),
            step: step.into(),
            outcomes: [theirs.into(), ours.into()],
            page: page.into(),
            quote: quote.into(),
        }),
        _ => Err(format!("{file}: malformed entry {lines:?}")),
    };
    lines.chunks(4).map(entry).collect()
}

impl StepTotals {
    pub fn new(original: ComparedOriginal) -> StepTotals {
        StepTotals {
            original,
            same: 0,
            known: 0,
            wrong: 0,
        }
    }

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
        let (mut shown, original) = (String::new(), self.original.name);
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
                    "  {verdict}: {program}: {step}\n    {original}: {theirs}\n    Troika: {ours}"
                ),
            };
        }
        for (broker, outcomes) in [(original, theirs), ("Troika", ours)] {
            if let Some(failure) = &outcomes.failure {
                self.wrong += 1;
                let failure = failure.replace('\n', "\n    ");
                let _ = writeln!(shown, "  FAILED with {broker}: {program}\n    {failure}");
            }
        }
        shown
    }

    pub fn verdict(&self) -> Result<String, String> {
        let StepTotals {
            original,
            same,
            known,
            wrong,
        } = self;
        let line = format!("{same} steps are the same, {known} differ as the manual says");
        match (same + known, wrong) {
            (0, 0) => Err("no program or file has such a name".into()),
            (_, 0) => Ok(line),
            _ => Err(format!(
                "{line}, {wrong} failed: see above, and {}",
                original.differences
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use conformance::scenarios::compared::GROUPS;
    use conformance::scenarios::{amqp10, compared_rocketmq, mqtt, stream};

    use super::*;

    #[test]
    fn each_known_difference_has_a_program_and_stands_in_the_manual() {
        for known in known_differences(ACTIVEMQ).unwrap() {
            let mut programs = GROUPS.iter().flat_map(|group| group.programs);
            let is_run = programs.any(|(_, name, _)| *name == known.program);
            assert!(is_run, "{}", known.program);
        }
        for known in known_differences(ROCKETMQ).unwrap() {
            let groups = compared_rocketmq::GROUPS.iter();
            let mut programs = groups.flat_map(|group| group.programs);
            let is_run = programs.any(|it| compared_rocketmq::label(it) == known.program);
            assert!(is_run, "{}", known.program);
        }
        for original in [RABBITMQ_AMQP10, ACTIVEMQ_AMQP10] {
            for known in known_differences(original).unwrap() {
                let is_run = amqp10::PROGRAMS.iter().any(|it| it.name == known.program);
                assert!(is_run, "{}", known.program);
            }
        }
        for known in known_differences(RABBITMQ_STREAM).unwrap() {
            let is_run = stream::PROGRAMS.iter().any(|it| it.name == known.program);
            assert!(is_run, "{}", known.program);
        }
        for (_, original) in MQTT_ORIGINALS {
            for known in known_differences(original).unwrap() {
                let is_run = mqtt::PROGRAMS.iter().any(|it| it.name == known.program);
                assert!(is_run, "{}", known.program);
            }
        }
    }

    #[test]
    fn only_the_listed_differences_pass() {
        let known = parse(
            ACTIVEMQ,
            "# c\np: b\n  ActiveMQ: 1\n  Troika: 2\n  page: words\n",
        )
        .unwrap();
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
            let mut totals = StepTotals::new(ACTIVEMQ);
            let shown = totals.compare("p", &outcomes(theirs), &outcomes(ours), &known);
            assert_eq!(totals.verdict().is_ok(), passes, "{shown}");
        }
        assert!(StepTotals::new(ACTIVEMQ).verdict().is_err());
        assert!(parse(ACTIVEMQ, "p: b\n  Troika: 2\n").is_err());
    }
}
