#![no_main]

#[allow(dead_code)]
#[path = "../targets/frontends.rs"]
mod frontends;
#[path = "../targets/frontend_stream.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| target::run(data));
