//! The file of `--resume`, which lets a run go on after an interruption or a failure. It has the name of a test that
//! has passed on each line.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::Write;
use std::path::PathBuf;

/// Without a file, no test has passed before.
#[derive(Clone, Default, Debug)]
pub struct PassedTests(pub Option<PathBuf>);

impl PassedTests {
    pub fn names(&self) -> BTreeSet<String> {
        let text = self
            .0
            .as_ref()
            .and_then(|path| fs::read_to_string(path).ok());
        text.unwrap_or_default()
            .lines()
            .map(str::to_owned)
            .collect()
    }

    /// Several processes may add to one file. After an error, the test only runs again.
    pub fn add(&self, name: &str) {
        let Some(path) = &self.0 else { return };
        let file = File::options().create(true).append(true).open(path);
        if let Err(error) = file.and_then(|mut it| it.write_all(format!("{name}\n").as_bytes())) {
            eprintln!("{}: {error}", path.display());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_names_in_the_file_have_passed() {
        let path = std::env::temp_dir().join(format!("troika-passed-{}", std::process::id()));
        let [kept, forgetful] = [Some(path.clone()), None].map(PassedTests);
        assert!(!kept.names().contains("soak"));
        for passed in [&kept, &forgetful] {
            passed.add("soak of one node");
            passed.add("guides");
        }
        let found = ["soak", "soak of one node", "guides"].map(|name| kept.names().contains(name));
        fs::remove_file(path).unwrap();
        assert_eq!(found, [false, true, true]);
        assert!(!forgetful.names().contains("guides"));
    }
}
