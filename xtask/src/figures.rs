//! Generates the table of ratios in both READMEs from the manual's benchmarks.
//! `TROIKA_RENEW=1 cargo test -p xtask figures` writes the table.

use std::fs;

use crate::root;

const READMES: [&str; 2] = ["README.md", "README.zh-CN.md"];
const SOURCE: &str = "docs/reference/benchmarks.md";

/// How the titles of the manual's tables begin, in the order of the README's rows.
const TABLES: [&str; 3] = [
    "PerfTest, 1 producer",
    "JMS, with ActiveMQ's default settings",
    "Apache's Producer",
];

fn read(name: &str) -> String {
    fs::read_to_string(root().join(name)).expect(name)
}

fn cells(row: &str) -> Vec<&str> {
    row.split('|').skip(1).map(str::trim).collect()
}

/// The README's cells for one table: Troika's rate, CPU time and memory, divided by those of the other broker.
fn ratios(manual: &str, title: &str) -> String {
    let (_, rest) = manual.split_once(&format!("\n**{title}")).expect(title);
    let rows = rest.lines().skip_while(|line| !line.starts_with('|'));
    let rows = Vec::from_iter(rows.take(4).map(cells));
    let [head, _, other, troika] = &rows[..] else {
        panic!("the table \"{title}\" is too short");
    };
    assert_eq!(troika[0], "Troika", "{title}");
    let ratio = |column: &str| {
        let at = head.iter().position(|it| *it == column).expect(column);
        median(troika[at]) / median(other[at])
    };
    let rate = ratio("messages per second");
    let [cpu, memory] = ["CPU per message, µs", "peak memory, MB"].map(|it| fraction(ratio(it)));
    format!("{rate:.1} × | {cpu} | {memory}")
}

/// A range can follow it.
fn median(cell: &str) -> f64 {
    let figure = cell.split(' ').next().expect("a figure");
    figure.replace(',', "").parse().expect(cell)
}

fn fraction(ratio: f64) -> String {
    match 1.0 / ratio {
        divisor @ 9.95.. => format!("1/{divisor:.0}"),
        divisor @ 1.05.. => format!("1/{divisor:.1}"),
        _ => format!("{ratio:.1} ×"),
    }
}

/// The README with the manual's figures in its table. The first column stays.
fn renewed(readme: &str, manual: &str) -> String {
    let is_row = |line: &&str| line.starts_with('|') && line.contains(" × ");
    let old_rows = Vec::from_iter(readme.lines().filter(is_row));
    assert_eq!(old_rows.len(), TABLES.len(), "the rows of the table");
    let mut text = readme.to_owned();
    for (old, title) in old_rows.into_iter().zip(TABLES) {
        let new = format!("| {} | {} |", cells(old)[0], ratios(manual, title));
        text = text.replace(old, &new);
    }
    text
}

#[test]
fn the_readmes_tell_what_was_measured() {
    let manual = read(SOURCE);
    for name in READMES {
        let readme = renewed(&read(name), &manual);
        if std::env::var_os("TROIKA_RENEW").is_some() {
            fs::write(root().join(name), &readme).unwrap();
        }
        assert!(
            read(name) == readme,
            "{name} is outdated: TROIKA_RENEW=1 cargo test -p xtask figures"
        );
    }
}

#[test]
fn the_ratios_are_those_of_the_medians_without_the_packaged_build() {
    let manual = "
**A load**: words.

| broker | messages per second | CPU per message, µs | peak memory, MB |
|---|---:|---:|---:|
| Other 1.0 | 2,000 (1–9,000) | 300 (1–900) | 20 |
| Troika | 5,000 (2–8,000) | 12.5 (3–700) | 30 |
| Troika, packaged | 9,000 (3–9,500) | 10.0 (2–600) | 40 |
";
    assert_eq!(ratios(manual, "A load"), "2.5 × | 1/24 | 1.5 ×");
    assert_eq!([0.4, 1.0].map(fraction), ["1/2.5", "1.0 ×"]);
}

#[test]
fn a_figure_of_another_cell_is_corrected() {
    let manual = read(SOURCE);
    let readme = renewed(&read(READMES[0]), &manual);
    let [right, wrong] = [TABLES[1], TABLES[0]].map(|title| ratios(&manual, title));
    let stale = readme.replace(&right, &wrong);
    assert_ne!(stale, readme);
    assert_eq!(renewed(&stale, &manual), readme);
}
