#![no_main]

#[path = "../targets/rabbitmq_conf.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| target::run(data));
