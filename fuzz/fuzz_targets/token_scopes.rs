#![no_main]

#[path = "../targets/token_scopes.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| target::run(data));
