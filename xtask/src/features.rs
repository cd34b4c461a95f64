//! Checks that a build of one crate gives third-party crates the features that they have in a build of the
//! workspace. Otherwise, `-p CRATE` compiles them and all their users again.
//!
//! Caveat: a crate that build scripts use, too, passes with the features of either use.

use std::collections::BTreeSet;
use std::process::Command;

use crate::root;

/// Lines like `smallvec v1.16.5 [const_generics]`.
fn tree(arguments: &[&str]) -> BTreeSet<String> {
    let mut cargo = Command::new("cargo");
    cargo.args(["tree", "--prefix=none", "--format={p} [{f}]"]);
    let output = cargo.args(arguments).current_dir(root()).output().unwrap();
    let complaint = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{complaint}");
    let text = String::from_utf8(output.stdout).unwrap();
    let lines = text.lines().filter(|line| !line.is_empty());
    lines.map(|line| line.replace(" (*)", "")).collect()
}

#[test]
fn each_crate_has_the_features_of_the_workspace() {
    // With dependencies of tests, which can only add features to those of a plain build.
    let workspace = tree(&["--workspace", "--edges=normal,build,dev"]);
    let members = tree(&["--workspace", "--depth=0"]);
    assert!(members.len() > 10 && members.is_subset(&workspace));
    let mut missing = String::new();
    for member in members.iter().filter_map(|line| line.split(' ').next()) {
        for edges in ["--edges=normal,build", "--edges=normal,build,dev"] {
            for line in tree(&["--package", member, edges]).difference(&workspace) {
                let (name, _) = line.split_once('[').unwrap();
                let whole = workspace.iter().filter(|line| line.starts_with(name));
                missing += &format!("{member} has {line}, not {:?}\n", Vec::from_iter(whole));
            }
        }
    }
    assert!(
        missing.is_empty(),
        "add pins, as the workspace's Cargo.toml explains:\n{missing}"
    );
}
