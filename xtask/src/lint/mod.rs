//! `cargo xtask lint`: the usual linter of each language besides Rust. [`documentation`] is for `check` and `--all`.
//!
//! The files in `xtask/lint/unchecked.txt` are older than these checks, and stay outside them. A
//! linter is installed only if there is a file for it. Its version and rules are in `xtask/lint`.

mod canaries;
mod files;
mod linters;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use conformance::toolchain::{captured, quiet};

use crate::root;

pub use canaries::check as canaries;

/// The versions and rules of the linters.
fn settings() -> PathBuf {
    root().join("xtask/lint")
}

pub fn run() -> Result<(), String> {
    let list = settings().join("unchecked.txt");
    let list = fs::read_to_string(&list).map_err(|error| format!("{}: {error}", list.display()))?;
    let findings = findings(&root(), &list)?;
    if findings.is_empty() {
        println!("lint: no findings");
        return Ok(());
    }
    Err(format!("lint:\n{}", findings.join("\n")))
}

/// What the linters say about the files below `root` that are not in the list.
fn findings(root: &Path, unchecked: &str) -> Result<Vec<String>, String> {
    let (sources, gone) = files::without(files::sources(root)?, unchecked);
    let gone = gone.iter();
    let mut findings: Vec<String> = gone
        .map(|path| format!("{path} does not exist: remove it from unchecked.txt"))
        .collect();
    for linter in &linters::ALL {
        let taken = sources.iter().filter(|file| (linter.takes)(file));
        let paths: Vec<&Path> = taken.map(|file| file.path.as_path()).collect();
        if !paths.is_empty() {
            let said = (linter.check)(root, &paths).err();
            findings.extend(said.map(|said| format!("{}: {said}", linter.name)));
        }
    }
    Ok(findings)
}

/// `cargo doc` needs the metadata of all crates. With the variables that `cargo clippy` sets, it takes
/// those that clippy has left.
pub fn documentation() -> Result<(), String> {
    let mut rustc = Command::new("rustc");
    let toolchain = captured(rustc.arg("--print=sysroot").current_dir(root()))?;
    let clippy = Path::new(toolchain.trim_end()).join("bin/clippy-driver");
    quiet(
        Command::new("cargo")
            .args(["doc", "--quiet", "--workspace", "--no-deps", "--keep-going"])
            // The readers are contributors, and the essay of a crate links to its private modules.
            .arg("--document-private-items")
            .env(
                "RUSTDOCFLAGS",
                "-D warnings -A rustdoc::private_intra_doc_links",
            )
            .env("RUSTC_WORKSPACE_WRAPPER", clippy)
            .env(
                "CLIPPY_ARGS",
                "-D__CLIPPY_HACKERY__warnings__CLIPPY_HACKERY__",
            )
            .current_dir(root()),
    )
}
