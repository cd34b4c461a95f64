#![no_main]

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
#[allow(dead_code)]
#[path = "../../crates/gateway/tests/it/openwire_client.rs"]
mod openwire_client;
#[path = "../targets/frontend_network.rs"]
mod target;

libfuzzer_sys::fuzz_target!(|data: &[u8]| target::run(data));
