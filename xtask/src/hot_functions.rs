//! `cargo xtask hot-functions` lists the functions that a server executes under load, for the linker.
//!
//! A line of the list is a symbol without its hash, so it stands for all instances of a generic
//! function. Lines of functions that no longer exist have no effect. `cargo xtask test --long` fails if they
//! are many.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::bench::{ProfiledLoad, USUAL_LOADS, run_load};
use crate::package::files::written;
use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};
use crate::peers::install::{self, quiet};
use crate::peers::paths;
use crate::root;

const HEADER: &str =
    "# Written by `cargo xtask hot-functions`; `build.rs` passes it to the linker.\n";
/// All functions of the standard library that are not generic: they have newer symbols.
const STANDARD_LIBRARY: &str = "_R";
const OUTDATED_PERCENT_MAX: usize = 20;

/// Longer than the interval of the statistics.
const LOAD_SECONDS: &str = "12";

fn list_path() -> PathBuf {
    root().join("crates/troika/hot-functions.txt")
}

pub fn update() -> Result<(), String> {
    install::valgrind()?;
    let troika = troika_binary(None)?;
    let mut users: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (number, load) in USUAL_LOADS.into_iter().enumerate() {
        println!("troika bench {}", load.0);
        for prefix in profile(&troika, load)? {
            users.entry(prefix).or_default().push(number);
        }
    }
    // Functions of the same loads are next to each other.
    let sorted: BTreeSet<_> = users
        .iter()
        .map(|(prefix, loads)| (loads, prefix))
        .collect();
    let lines: String = sorted
        .iter()
        .map(|(_, prefix)| format!("{prefix}\n"))
        .collect();
    written(
        &list_path(),
        &format!("{HEADER}{STANDARD_LIBRARY}\n{lines}"),
        0o644,
    )
}

/// The functions that a server executes after its start.
fn profile(troika: &Path, load: ProfiledLoad) -> Result<BTreeSet<String>, String> {
    let (wrapper, out) = (
        paths::runs().join("profiled"),
        paths::runs().join("profile"),
    );
    let script = format!(
        "#!/bin/sh\nexec valgrind --tool=callgrind --demangle=no --compress-strings=no \
         --callgrind-out-file='{}' '{}' \"$@\"\n",
        out.display(),
        troika.display()
    );
    written(&wrapper, &script, 0o755)?;
    let running = RunningBroker::with_streams(ComparedBroker::Troika, &wrapper)?;
    let process = running
        .tree
        .processes()
        .first()
        .ok_or("no server")?
        .to_string();
    let load = |seconds| run_load(&running, load, seconds, troika);
    // The start has ended after it.
    load("1")?;
    quiet("callgrind_control", &["--zero", &process])?;
    load(LOAD_SECONDS)?;
    quiet("callgrind_control", &["--dump", &process])?;
    let dump = out.with_extension("1");
    let text = fs::read_to_string(&dump).map_err(|error| format!("{}: {error}", dump.display()))?;
    let symbols = text.lines().filter_map(|line| line.strip_prefix("fn="));
    Ok(symbols.filter_map(prefix).map(str::to_owned).collect())
}

/// A symbol of Rust up to its hash, which is `17h` and 16 digits.
fn prefix(symbol: &str) -> Option<&str> {
    let is_hash = |at: &usize| {
        let digits = symbol
            .get(at + 3..at + 20)
            .and_then(|rest| rest.strip_suffix('E'));
        digits.is_some_and(|digits| digits.bytes().all(|digit| digit.is_ascii_hexdigit()))
    };
    let at = symbol
        .rmatch_indices("17h")
        .map(|(at, _)| at)
        .find(is_hash)?;
    symbol.starts_with("_ZN").then(|| &symbol[..at + 3])
}

/// Fails if the release build lacks many functions of the list.
pub fn check(binary: &Path) -> Result<(), String> {
    let output = Command::new("nm").arg(binary).output();
    let output = output.map_err(|error| format!("nm: {error}"))?;
    let symbols = String::from_utf8_lossy(&output.stdout);
    let present: BTreeSet<&str> = symbols.split_whitespace().filter_map(prefix).collect();
    let list = fs::read_to_string(list_path()).map_err(|error| format!("the list: {error}"))?;
    let listed: Vec<&str> = list
        .lines()
        .filter(|line| line.starts_with("_ZN"))
        .collect();
    let outdated = listed
        .iter()
        .filter(|line| !present.contains(*line))
        .count();
    let result = format!("{outdated} of {} no longer exist", listed.len());
    if outdated * 100 >= listed.len() * OUTDATED_PERCENT_MAX {
        return Err(format!(
            "{result}; `cargo xtask hot-functions` updates the list"
        ));
    }
    println!("hot functions: {result}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::prefix;

    #[test]
    fn a_symbol_loses_its_hash() {
        for (symbol, expected) in [
            (
                "_ZN1a17handle_everything17h0123456789abcdefE",
                Some("_ZN1a17handle_everything17h"),
            ),
            ("_ZN1a1b17h0123456789abcdefE.llvm.42'2", Some("_ZN1a1b17h")),
            ("_RNvCs1_3std4main", None),
            ("memcpy", None),
        ] {
            assert_eq!(prefix(symbol), expected);
        }
    }
}
