//! Paths relative to the checkout.

use std::path::PathBuf;

/// The root of the checkout.
pub fn root() -> PathBuf {
    let crate_dir = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    crate_dir
        .parent()
        .and_then(|crates| crates.parent())
        .map_or(crate_dir.clone(), PathBuf::from)
}

/// The directory of this crate, with the client programs.
pub fn crate_dir() -> PathBuf {
    root().join("crates").join("conformance")
}

/// The directory for everything that is installed, and for the files of each run.
pub fn installed() -> PathBuf {
    root().join("target").join("conformance")
}

/// The compiled Java scenarios.
pub fn java_classes() -> PathBuf {
    installed().join("java").join("classes")
}

/// The jars of one set of client versions.
pub fn jars(set: &str) -> PathBuf {
    installed().join("lib").join(set)
}

/// The Python packages.
pub fn python_packages() -> PathBuf {
    installed().join("python")
}

/// The directory with the Node.js packages.
pub fn node() -> PathBuf {
    installed().join("node")
}

/// The compiled Go scenarios.
pub fn go_programs() -> PathBuf {
    installed().join("go")
}

/// The files of Debian's package `prometheus`.
pub fn prometheus() -> PathBuf {
    installed().join("prometheus")
}

/// The files of Debian's package `rabbitmq-server`, and of its Erlang.
pub fn rabbitmq() -> PathBuf {
    installed().join("rabbitmq")
}

/// The packages whose own tests are run.
pub fn suites() -> PathBuf {
    installed().join("suites")
}
