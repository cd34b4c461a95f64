#![no_main]

// Its crate is the whole server, which would be built for every target. The writer is not fuzzed.
#[allow(dead_code, unused_imports)]
#[path = "../../crates/troika/src/backup_format/mod.rs"]
mod backup_format;
#[path = "../targets/backup_archive.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| target::run(data));
