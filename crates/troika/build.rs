//! Links the functions of a busy server next to each other, so that less of the program stays in memory.
//! Links a debug build at a fixed address, so that it starts faster.
//! Writes the text of `troika --version`.
//!
//! A busy server executes 1 MB of functions, and the kernel maps at least 64 KB around each.
//! `cargo xtask hot-functions` writes their list, and `cargo xtask test --long` fails when a fifth of it is outdated.

#[path = "src/checkout.rs"]
mod checkout;

use std::env;
use std::fs;
use std::path::{Path, PathBuf};

use checkout::Checkout;

const LIST: &str = "hot-functions.txt";
/// The linker visits all sections for each statement of its script. Within one, it ignores the order of the list.
const FUNCTIONS_PER_STATEMENT: usize = 16;
/// These linkers cannot add a script to their own layout.
const OTHER_LINKERS: [&str; 3] = ["mold", "gold", "wild"];

fn main() -> Result<(), String> {
    println!("cargo::rerun-if-changed={LIST}");
    write_output("version.txt", &version())?;
    let linker = variable("CARGO_ENCODED_RUSTFLAGS") + &variable("RUSTC_LINKER");
    // An unoptimized binary has 400,000 relocations, and the tests start it thousands of times.
    let is_static = variable("CARGO_CFG_TARGET_FEATURE").contains("crt-static");
    if variable("PROFILE") == "debug" && variable("TARGET").ends_with("linux-gnu") && !is_static {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
    // The static binary is linked by zig, which was not tried with a script.
    let is_wanted = variable("PROFILE") == "release" && variable("TARGET").ends_with("linux-gnu");
    if !is_wanted || OTHER_LINKERS.iter().any(|name| linker.contains(name)) {
        return Ok(());
    }
    let list = fs::read_to_string(LIST).map_err(|error| format!("{LIST}: {error}"))?;
    let mut script = String::from("SECTIONS { .text.hot : {\n");
    let prefixes = list.lines().filter(|line| !line.starts_with('#'));
    let patterns = Vec::from_iter(prefixes.map(|it| format!(".text.{it}* .text.unlikely.{it}*")));
    for statement in patterns.chunks(FUNCTIONS_PER_STATEMENT) {
        script += &format!("*({})\n", statement.join(" "));
    }
    script += "} } INSERT BEFORE .text;\n";
    let path = write_output("hot-functions.ld", &script)?;
    println!("cargo::rustc-link-arg-bins=-T{}", path.display());
    Ok(())
}

/// `cargo xtask dist` sets `TROIKA_VERSION`. A debug build names no commit, so that a commit does not rebuild it.
fn version() -> String {
    println!("cargo::rerun-if-env-changed=TROIKA_VERSION");
    let (given, number) = (variable("TROIKA_VERSION"), variable("CARGO_PKG_VERSION"));
    if !given.is_empty() {
        return given;
    }
    if variable("PROFILE") != "release" {
        return number;
    }
    let Some(checkout) = Checkout::at(Path::new("../..")) else {
        return number;
    };
    for path in &checkout.watched {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    format!("{number} ({}, built from source)", checkout.commit)
}

fn variable(name: &str) -> String {
    env::var(name).unwrap_or_default()
}

fn write_output(name: &str, text: &str) -> Result<PathBuf, String> {
    let path = PathBuf::from(variable("OUT_DIR")).join(name);
    fs::write(&path, text).map_err(|error| format!("{}: {error}", path.display()))?;
    Ok(path)
}
