//! Checks that `statements.txt` is complete, and that its tests exist.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

const TABLE: &str = include_str!("statements.txt");
/// The statements in appendix B of each specification.
const TOTALS: [(&str, usize); 2] = [("3.1.1", 141), ("5", 251)];
/// Where the tests are, below `crates`.
const PLACES: [&str; 5] = [
    "frontends/front-mqtt",
    "codecs/mqtt/tests",
    "frontends/formats/src/mqtt",
    "runtime/server/src/net/websocket",
    "troika/tests/operator/relay",
];

fn read_sources(path: &Path, sources: &mut String) {
    if path.is_dir() {
        for entry in fs::read_dir(path).unwrap() {
            read_sources(&entry.unwrap().path(), sources);
        }
    } else if path.extension().is_some_and(|it| it == "rs") {
        sources.extend(fs::read_to_string(path).unwrap().split_whitespace());
    }
}

fn faults(table: &str) -> Vec<String> {
    let (crates, mut sources) = (
        Path::new(env!("CARGO_MANIFEST_DIR")).join("../.."),
        String::new(),
    );
    for place in PLACES {
        read_sources(&crates.join(place), &mut sources);
    }
    let (mut faults, mut version) = (Vec::new(), "");
    let (mut sections, mut totals) = (BTreeMap::<_, Vec<usize>>::new(), BTreeMap::new());
    for line in table
        .lines()
        .filter(|it| !it.is_empty() && !it.starts_with('#'))
    {
        if let Some(name) = line.strip_prefix("MQTT ") {
            version = name;
            continue;
        }
        let (row, reason) = line.split_once(": ").unwrap_or((line, ""));
        let mut words = row.split_whitespace();
        let (section, numbers) = words.next().and_then(|it| it.split_once('-')).expect(line);
        let proofs = Vec::from_iter(words);
        for range in numbers.split(',') {
            let (first, last) = range.split_once("..").unwrap_or((range, range));
            let range = first.parse::<usize>().expect(line)..=last.parse().expect(line);
            if proofs != ["unused"] {
                *totals.entry(version).or_insert(0) += range.clone().count();
            }
            sections
                .entry((version, section))
                .or_default()
                .extend(range);
        }
        match proofs[..] {
            [] if reason.is_empty() => {
                faults.push(format!("{row} has neither a test nor a reason"))
            }
            ["clients" | "unused"] => {}
            _ => {
                let missing = proofs
                    .iter()
                    .filter(|it| !sources.contains(&format!("#[test]fn{it}(")));
                faults.extend(missing.map(|it| format!("there is no test {it}")));
            }
        }
    }
    for ((version, section), mut numbers) in sections {
        numbers.sort_unstable();
        if !numbers.iter().copied().eq(1..=numbers.len()) {
            faults.push(format!(
                "section {section} of {version} has the numbers {numbers:?}"
            ));
        }
    }
    if totals != BTreeMap::from(TOTALS) {
        faults.push(format!("the totals are {totals:?}"));
    }
    faults
}

#[test]
fn each_statement_has_a_test_or_a_reason() {
    assert_eq!(faults(TABLE), [""; 0]);
}

#[test]
fn a_faulty_table_is_noticed() {
    let table = "MQTT 5\n1-1,3 clients\n2-1..2: why\n2-2 read_sources\n3-1";
    let expected = [
        "there is no test read_sources",
        "3-1 has neither a test nor a reason",
        "section 1 of 5 has the numbers [1, 3]",
        "section 2 of 5 has the numbers [1, 2, 2]",
        "the totals are {\"5\": 6}",
    ];
    assert_eq!(faults(table), expected);
}
