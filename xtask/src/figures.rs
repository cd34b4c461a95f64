//! Generates the table of figures in both READMEs from the manual's measurements, and checks the figures in the
//! sentences below it. `TROIKA_RENEW=1 cargo test -p xtask figures` writes the table.

use std::fs;

use crate::root;

const READMES: [&str; 2] = ["README.md", "README.zh-CN.md"];
const SOURCES: [&str; 2] = [
    "docs/reference/benchmarks.md",
    "docs/decisions/measurements.md",
];

/// For each row of the table: the marker of its measurement, and the measured broker for each column.
const ROWS: [(&str, [Option<&str>; 3]); 5] = [
    ("amqp", [Some("RabbitMQ"), Some("Troika |"), PACKAGED]),
    ("openwire", [Some("ActiveMQ"), Some("Troika |"), PACKAGED]),
    ("rocketmq", [Some("RocketMQ"), Some("Troika |"), PACKAGED]),
    ("peer", [Some("the peer"), None, Some("Troika |")]),
    ("replication", [Some("NATS"), Some("Troika, 3 nodes"), None]),
];
const PACKAGED: Option<&str> = Some("Troika, packaged");

fn read(name: &str) -> String {
    fs::read_to_string(root().join(name)).expect(name)
}

/// The first number of each cell behind the first one that begins with `label`, after the text `place`.
fn measured(manual: &str, place: &str, label: &str) -> Vec<f64> {
    let rest = &manual[manual.find(place).expect(place)..];
    let row = &rest[rest.find(&format!("| {label}")).expect(label)..];
    let cells = row.lines().next().expect(label).split('|').skip(2);
    let words = cells.filter_map(|cell| cell.split_whitespace().next());
    let numbers = words.filter_map(|word| word.replace(',', "").parse().ok());
    numbers.collect()
}

fn cell(manual: &str, marker: &str, broker: &str) -> String {
    let row = measured(manual, &format!("<!-- {marker} -->"), broker);
    let (thousands, cpu, memory) = (row[0] / 1000.0, row[1], row[2]);
    let decimals = usize::from(thousands < 100.0);
    format!("{thousands:.decimals$} k msg/s, {cpu} µs, {memory:.0} MB")
}

/// The README with the manual's figures in its table. The first column stays.
fn renewed(readme: &str, manual: &str) -> String {
    let is_row = |line: &&str| line.starts_with('|') && line.contains(" msg/s");
    let old_rows = Vec::from_iter(readme.lines().filter(is_row));
    assert_eq!(old_rows.len(), ROWS.len(), "the rows of the table");
    let mut text = readme.to_owned();
    for (old, (marker, brokers)) in old_rows.into_iter().zip(ROWS) {
        let label = old.split('|').nth(1).expect(old);
        let cells = brokers.map(|it| it.map_or("–".into(), |it| cell(manual, marker, it)));
        text = text.replace(old, &format!("|{label}| {} |", cells.join(" | ")));
    }
    text
}

/// What the sentences about failover and memory must say, in their order.
fn headlines(manual: &str) -> [String; 8] {
    let (failover, memory) = ("| broker | end |", "<!-- memory -->");
    let one = "1 M waiting messages of 1 KB in one queue";
    let many = "1 M waiting messages of 1 KB over 1 k queues";
    let figures = [
        (failover, "Troika", 0),
        (failover, "RabbitMQ", 0),
        ("### A leader that hangs", "Troika", 2),
        (memory, "idle", 1),
        (memory, one, 0),
        (memory, many, 0),
        (one, "… from SIGKILL", 2),
        (many, "… from SIGKILL", 2),
    ];
    figures.map(|(place, label, decimals)| {
        let scale = 10f64.powi(decimals);
        ((measured(manual, place, label)[0] * scale).round() / scale).to_string()
    })
}

/// The numbers between the table and the next heading.
fn told(readme: &str) -> Vec<&str> {
    let (_, rest) = readme.rsplit_once(" msg/s").expect("the table");
    let lines = rest.lines().skip(1).take_while(|it| !it.starts_with('#'));
    let words = lines.flat_map(str::split_whitespace);
    words.filter(|word| word.parse::<f64>().is_ok()).collect()
}

#[test]
fn the_readmes_tell_what_was_measured() {
    let manual = SOURCES.map(read).concat();
    for name in READMES {
        let readme = renewed(&read(name), &manual);
        if std::env::var_os("TROIKA_RENEW").is_some() {
            fs::write(root().join(name), &readme).unwrap();
        }
        assert!(
            read(name) == readme,
            "{name} is outdated: TROIKA_RENEW=1 cargo test -p xtask figures"
        );
        assert_eq!(told(&readme), headlines(&manual), "{name}");
    }
}

#[test]
fn a_figure_of_another_cell_is_corrected() {
    let manual = SOURCES.map(read).concat();
    let readme = renewed(&read(READMES[0]), &manual);
    let [right, wrong] = ["amqp", "openwire"].map(|marker| cell(&manual, marker, "Troika |"));
    let stale = readme.replace(&right, &wrong);
    assert_ne!(stale, readme);
    assert_eq!(renewed(&stale, &manual), readme);
}
