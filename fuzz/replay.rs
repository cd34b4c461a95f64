//! Runs a fuzz target on its corpus as a test, so that past findings are checked on every
//! toolchain.

use std::fs;
use std::path::Path;

/// Runs a target on its corpus. If it fails, the last line of the output names the input.
pub fn replay(target: &str, run: fn(&[u8])) {
    let corpus = Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .map(|dir| dir.join("fuzz/corpus"))
        .find(|dir| dir.exists())
        .expect("a checkout")
        .join(target);
    let listed =
        fs::read_dir(&corpus).unwrap_or_else(|error| panic!("{}: {error}", corpus.display()));
    let mut inputs: Vec<_> = listed
        .map(|entry| entry.expect("an entry").path())
        .collect();
    inputs.sort();
    assert!(!inputs.is_empty(), "{} is empty", corpus.display());
    for input in inputs {
        eprintln!("{}", input.display());
        run(&fs::read(&input).expect("an input can be read"));
    }
}
