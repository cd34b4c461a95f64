//! Reads everything and verifies every checksum, with a progress bar on a terminal.

use std::collections::HashMap;
use std::time::{Duration, SystemTime};

use engine::offline::OfflineDataDir;
use indicatif::{ProgressBar, ProgressStyle};
use terminal::say::say;

/// The results of a verification.
#[derive(Default)]
pub struct VerifyReport {
    pub damages: usize,
    /// By file name.
    pub segments: HashMap<String, VerifiedSegment>,
}

/// The valid entries of a segment.
#[derive(Clone, Copy)]
pub struct VerifiedSegment {
    pub entries: u64,
    pub messages: u64,
    /// The times of the oldest and the newest entry.
    pub times: Option<(SystemTime, SystemTime)>,
}

/// Prints all damage found.
pub fn verify(directory: &OfflineDataDir) -> VerifyReport {
    let bar = ProgressBar::new(0);
    let style = "{bar:40} {bytes}/{total_bytes} {bytes_per_sec} {msg}";
    bar.set_style(ProgressStyle::with_template(style).expect("a template of our own"));
    let mut checked = VerifyReport::default();
    checked.damages += cut_end(directory);
    let mut bytes = 0;
    for step in directory.survey().verify() {
        bytes = step.bytes_total;
        bar.set_length(step.bytes_total);
        bar.set_position(step.bytes_done);
        if let Some(damage) = step.damage {
            checked.damages += 1;
            bar.suspend(|| say!("damage: {}", words(directory, &damage)));
        }
        let at = |ms: u64| SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(ms));
        let sum = VerifiedSegment {
            entries: step.entries,
            messages: step.messages,
            times: step
                .times
                .and_then(|(from, to)| Some((at(from.0)?, at(to.0)?))),
        };
        bar.set_message(step.file.clone());
        checked.segments.insert(step.file, sum);
    }
    bar.finish_and_clear();
    say!("checked {bytes} bytes, damaged places: {}", checked.damages);
    checked
}

/// The damage that is known without reading everything.
pub fn known_damage(directory: &OfflineDataDir) -> VerifyReport {
    let checkpoints = directory.survey().checkpoints.iter();
    let mut damages = cut_end(directory);
    for damage in checkpoints.filter_map(|row| row.contents.as_ref().err()) {
        say!("damage: {}", words(directory, damage));
        damages += 1;
    }
    VerifyReport {
        damages,
        ..VerifyReport::default()
    }
}

/// Prints it, and returns 1, if the log has lost its end.
fn cut_end(directory: &OfflineDataDir) -> usize {
    let cut = directory.survey().cut_end.as_ref();
    cut.inspect(|cut| say!("damage: {cut}")).map_or(0, |_| 1)
}

/// For a single node, the last lines of the output have the remedy.
fn words(directory: &OfflineDataDir, damage: &store::StoreError) -> String {
    match directory.survey().member {
        Some(_) => damage.to_string(),
        None => damage.cause(),
    }
}
