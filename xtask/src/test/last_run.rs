//! The record from which `--failed` repeats a run: its arguments, and the names of the tests that have passed.
//!
//! So `--failed` also runs the tests that a failed build or an interruption has prevented. A run that passes removes
//! its record. Runs with a filter have a record of their own, so that trying one test does not forget the others.

use std::fs;
use std::path::{Path, PathBuf};

pub struct LastRun(PathBuf);

#[derive(Clone, Copy, Debug)]
pub enum RunExtent {
    /// With a filter, or the quick checks.
    Narrow,
    Whole,
}

impl LastRun {
    fn at(target: &Path, extent: RunExtent) -> LastRun {
        LastRun(
            target
                .join("last-run")
                .join(format!("{extent:?}").to_lowercase()),
        )
    }

    /// Replaces the record of this extent. `words` begin with the command.
    pub fn begin(target: &Path, extent: RunExtent, words: &[&str]) -> Result<LastRun, String> {
        let run = LastRun::at(target, extent);
        LastRun::at(target, RunExtent::Narrow).remove();
        run.remove();
        fs::create_dir_all(&run.0)
            .and_then(|()| fs::write(run.0.join("arguments"), words.join("\n")))
            .map_err(|error| format!("{}: {error}", run.0.display()))?;
        Ok(run)
    }

    /// The runs that have not passed, with their words. The later one is first.
    pub fn unfinished(target: &Path) -> Vec<(LastRun, Vec<String>)> {
        let read = |extent| {
            let run = LastRun::at(target, extent);
            let text = fs::read_to_string(run.0.join("arguments")).ok()?;
            Some((run, text.split('\n').map(str::to_owned).collect()))
        };
        [RunExtent::Narrow, RunExtent::Whole]
            .into_iter()
            .filter_map(read)
            .collect()
    }

    /// The file for `--resume`.
    pub fn passed(&self) -> PathBuf {
        self.0.join("passed")
    }

    pub fn remove(&self) {
        // There may be none.
        let _ = fs::remove_dir_all(&self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::RunExtent::{Narrow, Whole};
    use super::*;

    #[test]
    fn a_narrow_run_keeps_the_record_of_a_whole_one() {
        let dir = std::env::temp_dir().join(format!("troika-last-run-{}", std::process::id()));
        let open = || Vec::from_iter(LastRun::unfinished(&dir).iter().map(|it| it.1.join("|")));
        let whole = LastRun::begin(&dir, Whole, &["ci"]).unwrap();
        fs::write(whole.passed(), "format\n").unwrap();
        LastRun::begin(&dir, Narrow, &["test", "--filter", "a b"]).unwrap();
        assert_eq!(open(), ["test|--filter|a b", "ci"]);
        assert!(whole.passed().exists());
        let next = LastRun::begin(&dir, Whole, &["test"]).unwrap();
        assert_eq!(open(), ["test"]);
        assert!(!next.passed().exists());
        next.remove();
        assert!(open().is_empty());
        fs::remove_dir_all(dir).unwrap();
    }
}
