//! Finds the programs of Rust tests that a filter can match, so that the others need not be built.
//!
//! Caveat: sources are searched as text. That chooses a program too often rather than too seldom.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::root;

/// A library, program or folder of tests, as cargo knows it.
pub struct CargoTarget {
    pub package: String,
    /// The arguments that choose it: `--lib`, `--bin=NAME` or `--test=NAME`.
    pub argument: String,
    /// Its root module.
    pub source: PathBuf,
    /// Has all its sources.
    folder: PathBuf,
}

impl CargoTarget {
    /// All targets of the workspace that are tested.
    pub fn all() -> Result<Vec<CargoTarget>, String> {
        let mut cargo = Command::new("cargo");
        cargo.args(["metadata", "--no-deps", "--format-version=1"]);
        let output = cargo.current_dir(root()).output();
        let output = output.map_err(|error| format!("cargo: {error}"))?;
        let complaint = |_| {
            format!(
                "cargo metadata: {}",
                String::from_utf8_lossy(&output.stderr)
            )
        };
        let workspace: Value = serde_json::from_slice(&output.stdout).map_err(complaint)?;
        let mut all = Vec::new();
        for package in workspace["packages"].as_array().into_iter().flatten() {
            let targets = package["targets"].as_array().into_iter().flatten();
            let tested = targets.filter(|target| target["test"] == true);
            all.extend(tested.filter_map(|target| CargoTarget::new(package, target)));
        }
        Ok(all)
    }

    fn new(package: &Value, target: &Value) -> Option<CargoTarget> {
        Some(CargoTarget {
            package: package["name"].as_str()?.into(),
            argument: match target["kind"][0].as_str()? {
                "lib" => "--lib".into(),
                kind => format!("--{kind}={}", target["name"].as_str()?),
            },
            source: target["src_path"].as_str()?.into(),
            folder: Path::new(target["src_path"].as_str()?).parent()?.into(),
        })
    }

    /// The arguments of `cargo test` that choose it.
    pub fn name(&self) -> String {
        format!("-p {} {}", self.package, self.argument)
    }

    /// Whether the name of one of its tests may contain `filter`.
    pub fn may_match(&self, filter: &str) -> bool {
        filter.is_empty()
            || self.has_source(&self.folder, &|path, text| may_match(path, text, filter))
    }

    /// Whether its documentation has code that `cargo test --doc` runs.
    pub fn has_examples(&self) -> bool {
        self.argument == "--lib" && self.has_source(&self.folder, &|_, text| has_example(text))
    }

    /// Also true if a file cannot be read: cargo reports that.
    fn has_source(&self, path: &Path, wanted: &dyn Fn(&str, &str) -> bool) -> bool {
        if let Ok(entries) = fs::read_dir(path) {
            let mut entries = entries.flatten();
            return entries.any(|entry| self.has_source(&entry.path(), wanted));
        }
        let inner = path.strip_prefix(&self.folder).unwrap_or(path);
        let is_wanted = |text: String| wanted(&inner.with_extension("").to_string_lossy(), &text);
        path.extension() == Some("rs".as_ref()) && fs::read_to_string(path).map_or(true, is_wanted)
    }
}

/// Whether this file gives a test's name the last part of `filter`, as a module or as the function.
fn may_match(path: &str, text: &str, filter: &str) -> bool {
    if !text.contains("#[test]") && !text.contains("#[path") {
        return false;
    }
    let part = filter.rsplit(':').find(|part| !part.is_empty());
    // A macro can make any name.
    let is_like = |name: &str| name.contains(part.unwrap_or_default()) || name.starts_with('$');
    let name_after = |keyword: &str, text: &'_ str| {
        let (_, rest) = text.split_once(keyword)?;
        rest.split(['(', ' ', ';']).next().map(str::to_owned)
    };
    let tests = text.split("#[test]").skip(1);
    let functions = tests.filter_map(|rest| name_after(" fn ", &rest.replace("\nfn", " fn")));
    let modules = text.lines().filter_map(|line| name_after("mod ", line));
    is_like(path) || functions.chain(modules).any(|name| is_like(&name))
}

/// Whether a doc comment opens a block of Rust.
fn has_example(text: &str) -> bool {
    let comments = text.lines().map(str::trim_start);
    let comments =
        comments.filter_map(|line| line.strip_prefix("///").or(line.strip_prefix("//!")));
    let fences = comments.filter_map(|line| line.trim().strip_prefix("```"));
    let mut openings = fences.step_by(2);
    openings.any(|language| !["text", "toml", "json", "sh"].contains(&language))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_filter_matches_modules_and_test_functions() {
        let text = "fn helper() {}\nmod inner {\n    #[test]\n    #[cfg(unix)]\n    fn it_works() {}\n}\n\
                    #[test]\nfn outside() {}\n";
        for (filter, expected) in [
            ("t_work", true),
            ("outside", true),
            ("queues::", true),
            ("other::inner", true),
            ("helper", false),
            ("amqp_basics", false),
        ] {
            assert_eq!(may_match("a/queues", text, filter), expected, "{filter}");
        }
        assert!(!may_match("queues", "fn queues() {}", "queues"));
        assert!(may_match("a", "#[test]\n fn $name() {}", "queues"));
    }

    #[test]
    fn only_blocks_of_rust_are_examples() {
        let drawing = "//! ```text\n//! a\n//! ```\n";
        assert!(!has_example(drawing));
        assert!(has_example(&format!("{drawing}    /// ```\n    /// ```\n")));
        assert!(has_example("/// ```no_run\n/// ```\n"));
    }

    #[test]
    fn this_test_is_found() {
        let mut targets = CargoTarget::all().unwrap();
        targets.retain(|target| target.may_match("selection::tests::this_test_is_f"));
        let found: Vec<&str> = targets.iter().map(|target| &*target.argument).collect();
        assert_eq!(found, ["--bin=xtask"]);
    }
}
