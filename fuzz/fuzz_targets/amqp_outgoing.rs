#![no_main]

#[path = "../targets/amqp_outgoing.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| target::run(data));
