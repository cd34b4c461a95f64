//! Measures the memory for waiting messages, and fails if a size exceeds its limit. It runs the tests in
//! `crates/troika/tests/operator/memory` with a release build and full message counts; every `cargo test`
//! runs them with fewer.

use std::process::{Command, Stdio};

use super::load::median;
use super::{BenchAmount, BenchPlan, ReportTarget, report};

/// The start of a result line of the test: then what was measured, the value and its unit.
const MARK: &str = "memory | ";

#[derive(PartialEq, Debug)]
struct MemoryFigure {
    what: String,
    value: f64,
    unit: String,
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    let rounds = (0..plan.rounds).map(|_| round(plan));
    let rounds = rounds.collect::<Result<Vec<_>, _>>()?;
    let mut text = format!(
        "{}. A size is the resident memory of the whole process, 3 s after the load.\n\n\
         | situation | measured |\n|---|---:|\n",
        report::method(plan)
    );
    for (at, MemoryFigure { what, unit, .. }) in rounds[0].iter().enumerate() {
        let value = median(rounds.iter().map(|round| round[at].value).collect());
        text += &format!("| {what} | {} {unit} |\n", report::shown(value));
    }
    println!("{text}");
    match plan.target {
        ReportTarget::Documents => report::replace("memory", &text),
        ReportTarget::Printed => Ok(()),
    }
}

/// The figures of every round are in the same order.
fn round(plan: &BenchPlan) -> Result<Vec<MemoryFigure>, String> {
    let amount = match plan.amount {
        BenchAmount::Quick => "quick",
        BenchAmount::Million => "million",
        BenchAmount::Long => "long",
    };
    // The default limit of open files is too low for a thousand connections.
    let output = Command::new("sh")
        .args([
            "-c",
            "ulimit -n \"$(ulimit -Hn)\"; exec cargo \"$@\"",
            "cargo",
        ])
        .args([
            "test",
            "--quiet",
            "--release",
            "--package",
            "troika",
            "--test",
            "operator",
        ])
        .args(["--", "memory::", "--nocapture", "--test-threads=1"])
        .env("TROIKA_MEMORY", amount)
        .current_dir(crate::root())
        .stderr(Stdio::inherit())
        .output()
        .map_err(|error| format!("cargo: {error}"))?;
    let said = String::from_utf8_lossy(&output.stdout);
    let figures: Vec<MemoryFigure> = said.lines().filter_map(figure).collect();
    match output.status.success() && !figures.is_empty() {
        true => Ok(figures),
        false => Err(format!("the memory test failed:\n{said}")),
    }
}

fn figure(line: &str) -> Option<MemoryFigure> {
    // The test runner may write to the same line first.
    let (what, measured) = line.split_once(MARK)?.1.split_once(" | ")?;
    let (value, unit) = measured.split_once(' ')?;
    Some(MemoryFigure {
        what: what.into(),
        value: value.parse().ok()?,
        unit: unit.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::figure;

    #[test]
    fn figures_are_found_in_the_output_of_the_test() {
        let found = figure("test x ... memory | idle | 9.5 MB").unwrap();
        assert_eq!(
            (&*found.what, found.value, &*found.unit),
            ("idle", 9.5, "MB")
        );
        assert_eq!(figure("running 3 tests"), None);
    }
}
