//! The seeds that a randomized test runs. `TROIKA_SIMULATION=17..18` replaces the test's own range.
//!
//! A costly test runs only the first of its seeds, unless `TROIKA_ALL_SEEDS` is set, as by `cargo xtask test --all`.

use std::ops::Range;

const VARIABLE: &str = "TROIKA_SIMULATION";
const ALL_VARIABLE: &str = "TROIKA_ALL_SEEDS";

/// The seeds in `TROIKA_SIMULATION`, or `default` if it is not set.
pub fn seeds(default: Range<u64>) -> Range<u64> {
    chosen_seeds().unwrap_or(default)
}

pub(crate) fn wants_all_seeds() -> bool {
    std::env::var_os(ALL_VARIABLE).is_some()
}

/// How many of its `all` seeds a costly test must run: a quarter, unless a variable asks for more.
pub fn seed_count(all: usize) -> usize {
    let wants_all = wants_all_seeds() || chosen_seeds().is_some();
    if wants_all { all } else { all.div_ceil(4) }
}

/// The seeds of a costly test: those in `TROIKA_SIMULATION`, or the first [`seed_count`] of `all`.
pub fn tiered_seeds(all: Range<u64>) -> Range<u64> {
    seeds(all.start..all.start + seed_count(all.count()) as u64)
}

/// The seeds in `TROIKA_SIMULATION`. A malformed value panics, so that a typing error cannot pass as a test run.
pub fn chosen_seeds() -> Option<Range<u64>> {
    let text = std::env::var_os(VARIABLE)?;
    let seeds = text.to_str().and_then(parse);
    Some(seeds.unwrap_or_else(|| panic!("{VARIABLE} must look like 17..18, not {text:?}")))
}

/// The command that repeats a seed in the tests of `package` that match `filter`.
pub fn repeat_command(seed: u64, package: &str, filter: &str) -> String {
    let end = seed + 1;
    format!("{VARIABLE}={seed}..{end} cargo test -p {package} {filter}")
}

/// An empty range is valid: it leaves only a test's regression seeds.
fn parse(text: &str) -> Option<Range<u64>> {
    let (start, end) = text.split_once("..")?;
    let (start, end) = (start.parse().ok()?, end.parse().ok()?);
    (start <= end).then_some(start..end)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ascending_ranges_are_parsed() {
        assert_eq!(parse("17..18"), Some(17..18));
        assert!(parse("0..0").is_some_and(|seeds| seeds.is_empty()));
        for text in ["", "17", "17..", "..18", "17..=18", "18..17", "-1..2"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }
}
