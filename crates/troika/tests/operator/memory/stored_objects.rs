//! Queues get their whole share of a small limit of memory.

use serde_json::json;

use super::MB;
use crate::control;
use crate::http::{GUEST, call, start};
use crate::released_members::row;
use crate::reload::configure;

/// The pages of an unoptimized program alone take most of this limit.
#[test]
fn the_size_of_the_program_refuses_no_queue() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    configure(dir, "limits.memory_bytes = 67108864");
    let (_server, api) = start(dir);
    let queue = json!({"durable": true, "arguments": {"pad": "x".repeat(120_000)}}).to_string();
    let declare = |number| call(api, GUEST, "PUT", &format!("/queues/%2F/q{number}"), &queue);
    let refusal = (0..1000).map(declare).find(|reply| reply.status != 201);
    assert!(refusal.unwrap().body.contains("limits.memory_bytes"));
    let memory = control::json(dir, "memory");
    let stored = row(&memory["kinds"], "name", "stored")["bytes"].as_u64();
    assert!(stored > Some(40 * MB), "{memory}");
}
