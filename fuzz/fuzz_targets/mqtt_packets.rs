#![no_main]

#[path = "../targets/mqtt_packets.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| target::run(data));
