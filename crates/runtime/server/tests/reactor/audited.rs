//! The audit log.

use serde_json::{Value, json};

use super::{TestServer, config, wait_until};

#[test]
fn changes_are_recorded_with_their_author() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("audit.log");
    let mut config = config(dir.path());
    config.log.audit_file = Some(file.clone());
    let server = TestServer::start(config);
    let mut client = server.connect();
    assert_eq!(client.request("PUB jobs x"), "STORED");
    // Another file is started when the first one was moved away.
    let read = |path: &std::path::Path| std::fs::read_to_string(path).unwrap_or_default();
    wait_until("a line is written", || read(&file).contains("jobs"));
    let moved = dir.path().join("audit.log.1");
    std::fs::rename(&file, &moved).unwrap();
    assert_eq!(client.request("PUB vjobs x"), "STORED");
    wait_until("a new file is written", || read(&file).contains("vjobs"));
    let lines = read(&moved);
    let own = lines.lines().find(|line| line.contains("jobs")).unwrap();
    let mut own: Value = serde_json::from_str(own).unwrap();
    assert!(own["time"].take().as_str().unwrap().ends_with('Z'));
    let address = client.lines.get_ref().local_addr().unwrap();
    assert_eq!(
        own,
        json!({
            "time": null,
            "way": "AMQP",
            "address": address,
            "vhost": "/",
            "action": "declare queue",
            "name": "jobs",
        })
    );
    // Users of the configuration were set at start.
    assert!(
        lines.contains("\"set user\"") && lines.contains("\"operator\""),
        "{lines}"
    );
    server.stop();
}
