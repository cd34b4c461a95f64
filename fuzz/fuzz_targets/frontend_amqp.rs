#![no_main]

#[allow(dead_code)]
#[path = "../../crates/gateway/tests/it/amqp_client.rs"]
mod amqp_client;
#[allow(dead_code)]
#[path = "../targets/frontends.rs"]
mod frontends;
#[allow(dead_code)]
#[path = "../../crates/gateway/tests/it/harness.rs"]
mod harness;
#[allow(dead_code)]
#[path = "../../crates/gateway/tests/it/harness_access.rs"]
mod harness_access;
#[allow(dead_code)]
#[path = "../../crates/gateway/tests/it/harness_connections.rs"]
mod harness_connections;
#[allow(dead_code)]
#[path = "../../crates/gateway/tests/it/lookup.rs"]
mod lookup;
#[path = "../targets/frontend_amqp.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| target::run(data));
