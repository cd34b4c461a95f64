#![no_main]

#[path = "../targets/activemq_xml.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| target::run(data));
