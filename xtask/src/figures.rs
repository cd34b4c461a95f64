//! Checks that the numbers in the README match those in `docs/reference/benchmarks.md`, or those of LavinMQ, memory and
//! clusters in `docs/decisions/measurements.md`, rounded.
//!
//! Caveat: a number passes if any number in the document rounds to it.

use std::fs;
use std::path::Path;

/// A printed number, and the value of its last digit.
#[derive(Clone, Copy, Debug, PartialEq)]
struct PrintedFigure {
    value: f64,
    unit: f64,
}

fn read(name: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent();
    fs::read_to_string(root.expect("xtask").join(name)).unwrap()
}

/// The numbers in a text; one before ` k` is in thousands.
fn figures(text: &str) -> Vec<PrintedFigure> {
    let mut found = Vec::new();
    let mut rest = text;
    while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
        rest = &rest[start..];
        let end = rest.find(|c: char| !c.is_ascii_digit() && c != '.');
        let (digits, after) = rest.split_at(end.unwrap_or(rest.len()));
        let digits = digits.trim_end_matches('.');
        let decimals = digits.split_once('.').map_or(0, |(_, behind)| behind.len());
        let scale = if after.starts_with(" k ") {
            1000.0
        } else {
            1.0
        };
        if let Ok(value) = digits.parse::<f64>() {
            found.push(PrintedFigure {
                value: value * scale,
                unit: scale / 10f64.powi(decimals as i32),
            });
        }
        rest = after;
    }
    found
}

/// The numbers in the README that the document does not have.
fn mismatches(readme: &str, document: &str) -> Vec<PrintedFigure> {
    // The tables separate thousands: 161,360.
    let cells = document.lines().flat_map(|line| line.split('|').skip(2));
    let measured: Vec<PrintedFigure> = cells
        .flat_map(|cell| figures(&cell.replace([' ', ','], "")))
        .collect();
    let rows = readme.lines().filter(|line| line.contains(" msg/s"));
    let cells = rows.flat_map(|row| row.split('|').skip(2));
    let memory = readme
        .lines()
        .skip_while(|line| !line.starts_with("Memory, "));
    let memory = memory.take_while(|line| !line.is_empty());
    let told = cells.chain(memory).flat_map(figures);
    let is_wrong = |told: &PrintedFigure| {
        let half = told.unit / 2.0 * 1.001;
        !measured
            .iter()
            .any(|d| (d.value - told.value).abs() <= half)
    };
    told.filter(is_wrong).collect()
}

#[test]
fn the_readme_tells_what_was_measured() {
    let (readme, further) = (read("README.md"), read("docs/decisions/measurements.md"));
    let (_, cited) = further.split_once("## LavinMQ").unwrap();
    let document = read("docs/reference/benchmarks.md") + cited;
    assert_eq!(mismatches(&readme, &document), []);
    // A wrong number must be detected.
    let stale = readme.replacen(" k msg/s", "777 k msg/s", 1);
    assert_eq!(mismatches(&stale, &document).len(), 1);
}
