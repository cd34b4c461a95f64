//! Golden scripts: verbs, a line of dashes, then the expected results.

use std::fmt::Write as _;
use std::fs;
use std::path::Path;

use broker::timeline::TimelineSettings;

use super::script_world::ScriptWorld;

#[test]
fn scripts() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/scripts");
    let mut paths: Vec<_> = fs::read_dir(&folder)
        .expect("scripts")
        .map(|entry| entry.expect("a file").path())
        .collect();
    paths.sort();
    assert!(paths.len() > 20, "scripts are missing");
    let mut differing = Vec::new();
    for path in paths {
        let text = fs::read_to_string(&path).expect("a script");
        let played = std::panic::catch_unwind(|| {
            let played = play(&text, ScriptWorld::new());
            if !text.contains("\ntimeline ") {
                assert_eq!(
                    play(&text, recording_all()),
                    played,
                    "timelines change nothing"
                );
            }
            played
        });
        let Ok(played) = played else {
            differing.push(format!("{} panics", path.display()));
            continue;
        };
        if played == text {
            continue;
        }
        if std::env::var_os("UPDATE_SCRIPTS").is_some() {
            fs::write(&path, played).expect("written");
        } else {
            differing.push(format!(
                "{}\n{}",
                path.display(),
                first_difference(&text, &played)
            ));
        }
    }
    assert!(differing.is_empty(), "{}", differing.join("\n"));
}

/// Its memory holds a few timelines, so that they are evicted at every stage.
fn recording_all() -> ScriptWorld {
    let mut script_world = ScriptWorld::new();
    script_world.world.records.samples_all = true;
    script_world.world.record(TimelineSettings {
        bytes_max: 6000,
        records_sampled: true,
    });
    script_world
}

fn first_difference(expected: &str, played: &str) -> String {
    let mut lines = expected
        .lines()
        .chain([""])
        .zip(played.lines().chain([""]))
        .enumerate();
    match lines.find(|(_, (a, b))| a != b) {
        Some((at, (a, b))) => format!("  line {}: expected `{a}`, got `{b}`", at + 1),
        None => "  one is longer".into(),
    }
}

/// Runs a script and returns it with the actual results.
fn play(text: &str, mut script_world: ScriptWorld) -> String {
    let mut out = String::new();
    for block in text.trim_end().split("\n\n") {
        let mut lines = String::new();
        let mut has_verbs = false;
        for line in block.lines().take_while(|line| *line != "---") {
            writeln!(out, "{line}").expect("a string");
            if !line.starts_with('#') && !line.is_empty() {
                has_verbs = true;
                script_world.perform(line);
                lines.push_str(&script_world.take_lines());
            }
        }
        if has_verbs {
            out.push_str("---\n");
            out.push_str(&lines);
        }
        out.push('\n');
    }
    script_world.world.compare_with_replay();
    out.truncate(out.trim_end().len());
    out.push('\n');
    out
}
