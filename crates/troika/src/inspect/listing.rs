//! Prints the contents of a data directory as tables.

use std::collections::BTreeMap;
use std::path::Path;

use engine::offline::{DataDirContents, OfflineDataDir, QueueContents, SegmentState};
use terminal::say::say;
use terminal::table::{row, table_below};

use super::verify::VerifyReport;

/// An unknown value.
const UNKNOWN: &str = "-";

pub fn head(dir: &Path, directory: &OfflineDataDir) {
    let survey = directory.survey();
    let node = match survey.node {
        Some(node) => format!("{:032x}", node.0),
        None => "unknown".into(),
    };
    say!("data directory {} of node {node}", dir.display());
    for note in &survey.notes {
        say!("at a start: {note}");
    }
}

pub fn files(directory: &OfflineDataDir, checked: &VerifyReport) {
    checkpoints(directory);
    segments(directory, checked);
    shards(directory);
    let survey = directory.survey();
    say!(
        "\nthe log is known to be synced up to position {}",
        survey.synced_to
    );
    say!(
        "index pages: {} in use, {} allocated; spare segments: {}",
        survey.pages.named,
        survey.pages.slots,
        survey.spares
    );
}

fn checkpoints(directory: &OfflineDataDir) {
    let mut rows = vec![row(&[
        "checkpoint",
        "bytes",
        "shard",
        "entries to",
        "segments",
        "pages",
    ])];
    for checkpoint in &directory.survey().checkpoints {
        let bytes = checkpoint.bytes.to_string();
        match &checkpoint.contents {
            Ok(found) => rows.extend(found.shards.iter().map(|(shard, applied, _)| {
                row(&[
                    &checkpoint.file,
                    &bytes,
                    &shard.number().to_string(),
                    &applied.number().to_string(),
                    &found.segments.to_string(),
                    &found.pages.to_string(),
                ])
            })),
            Err(_) => rows.push(row(&[
                &checkpoint.file,
                &bytes,
                "damaged",
                UNKNOWN,
                UNKNOWN,
                UNKNOWN,
            ])),
        }
    }
    table_below(&rows);
}

fn segments(directory: &OfflineDataDir, checked: &VerifyReport) {
    let mut rows = vec![row(&[
        "segment", "kind", "base", "bytes", "filled", "sealed", "entries", "messages", "from",
        "to", "shard", "indexes",
    ])];
    for segment in &directory.survey().segments {
        let kind = if segment.key.is_compacted() {
            "compacted"
        } else {
            "ordinary"
        };
        let (filled, sealed) = match segment.state {
            SegmentState::Unknown => (UNKNOWN.to_owned(), UNKNOWN),
            SegmentState::NotNeeded => ("not needed".to_owned(), UNKNOWN),
            SegmentState::Needed { end, sealed } => {
                (end.to_string(), if sealed { "yes" } else { "no" })
            }
        };
        let sum = checked.segments.get(&segment.file);
        let number = |number: Option<u64>| match number {
            Some(number) => number.to_string(),
            None => UNKNOWN.to_owned(),
        };
        let times = sum.and_then(|sum| sum.times);
        let time = |time| humantime::format_rfc3339_seconds(time).to_string();
        let (from, to) = match times {
            Some((from, to)) => (time(from), time(to)),
            None => (UNKNOWN.to_owned(), UNKNOWN.to_owned()),
        };
        let mut cells = vec![
            segment.file.clone(),
            kind.to_owned(),
            number(segment.base),
            segment.bytes.to_string(),
            filled,
            sealed.to_owned(),
            number(sum.map(|sum| sum.entries)),
            number(sum.map(|sum| sum.messages)),
            from,
            to,
        ];
        if segment.ranges.is_empty() {
            cells.extend([UNKNOWN.to_owned(), UNKNOWN.to_owned()]);
        }
        for (shard, first, last) in &segment.ranges {
            cells.push(shard.number().to_string());
            cells.push(format!("{}..{}", first.number(), last.number()));
        }
        rows.push(cells);
    }
    table_below(&rows);
}

/// Per shard: the first entry still needed, the last entry in the current checkpoint, and the last
/// entry written.
fn shards(directory: &OfflineDataDir) {
    let survey = directory.survey();
    let mut shards: BTreeMap<u8, [u64; 3]> = BTreeMap::new();
    let mut sound = survey.checkpoints.iter();
    if let Some(found) = sound.find_map(|row| row.contents.as_ref().ok()) {
        for (shard, applied, low_water) in &found.shards {
            let applied = applied.number();
            let marks = [low_water.number(), applied, applied];
            shards.insert(shard.number(), marks);
        }
    }
    for (shard, _, last) in survey.segments.iter().flat_map(|segment| &segment.ranges) {
        let marks = shards.entry(shard.number()).or_default();
        marks[2] = marks[2].max(last.number());
    }
    let mut rows = vec![row(&[
        "shard",
        "needed from",
        "checkpoint to",
        "last entry",
    ])];
    rows.extend(shards.iter().map(|(shard, marks)| {
        let numbers = marks.iter().map(u64::to_string);
        std::iter::once(shard.to_string()).chain(numbers).collect()
    }));
    table_below(&rows);
}

pub fn contents(contents: &DataDirContents) {
    for (what, held) in [
        ("queue", &contents.queues),
        ("partition", &contents.partitions),
    ] {
        let mut rows = vec![row(&[
            what, "messages", "first", "next", "bytes", "durable",
        ])];
        rows.extend(held.iter().map(cells));
        table_below(&rows);
    }
    say!("\ndelayed messages: {}", contents.delayed);
    let others = [
        ("retained messages", contents.retained),
        ("wills", contents.wills),
        ("bookmarks of queues", contents.bookmarks),
    ];
    for (name, count) in others.into_iter().filter(|(_, count)| *count > 0) {
        say!("{name}: {count}");
    }
    say!("log entries that a start replays: {}", contents.replayed);
}

fn cells(held: &QueueContents) -> Vec<String> {
    let holding = held.holding;
    let numbers = [
        holding.messages,
        holding.first.0,
        holding.next.0,
        holding.bytes,
    ];
    let mut cells = vec![held.name.clone()];
    cells.extend(numbers.map(|number| number.to_string()));
    cells.push(if held.durable { "yes" } else { "no" }.to_owned());
    cells
}

/// Damaged index pages, by queue or partition.
pub fn damaged_pages(contents: &DataDirContents) {
    if !contents.damaged.is_empty() {
        say!();
    }
    for (owner, pages) in &contents.damaged {
        match owner {
            Some(owner) => say!("damaged pages of the index: {pages} of {owner}"),
            None => say!("damaged pages of the index: {pages} that are no longer needed"),
        }
    }
}
