//! Paths relative to the checkout.

use std::path::PathBuf;

/// The root of the checkout.
pub fn root() -> PathBuf {
    let crate_dir = PathBuf::from(env!("CARGO_MANIFEST_DIR"));
    crate_dir
        .parent()
        .and_then(|tests| tests.parent())
        .map_or(crate_dir.clone(), PathBuf::from)
}

/// The directory of this crate, with the client programs.
pub fn crate_dir() -> PathBuf {
    root().join("tests/conformance")
}

/// The directory for the compiled scenarios, and for the files of each run.
pub fn installed() -> PathBuf {
    root().join("target").join("conformance")
}

/// The directory that `TROIKA_TEST_CACHE` names, which outlives the checkout.
pub fn shared_cache() -> Option<PathBuf> {
    std::path::absolute(std::env::var_os("TROIKA_TEST_CACHE")?).ok()
}

/// The directory for downloads and foreign suites.
pub fn cache() -> PathBuf {
    shared_cache().unwrap_or_else(installed)
}
