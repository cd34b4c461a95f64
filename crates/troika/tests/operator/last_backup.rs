//! The age of the last backup, on a single node. `member_backup` has that of a cluster.

use std::fs;
use std::time::SystemTime;

use serde_json::Value;

use crate::backup::without_scrub;
use crate::control::{done, fails, json};
use crate::holding_consumer::listener;
use crate::http::{GUEST, call, send, start};

#[test]
fn only_a_complete_backup_counts_and_a_restart_keeps_its_time() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let last = || json(dir, "status")["last_backup"].clone();
    let metric = || {
        let request = b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n";
        let page = send(listener(dir, "metrics"), request).body;
        let mut lines = page.lines();
        let value = lines.find_map(|it| it.strip_prefix("troika_last_backup_timestamp_seconds "));
        value.unwrap().parse::<u64>().unwrap()
    };
    without_scrub(dir);
    let (mut server, api) = start(dir);
    done(dir, "queue declare orders");
    done(dir, "send queue://orders --body needle");
    assert_eq!((last(), metric()), (Value::Null, 0));
    assert_eq!(call(api, GUEST, "GET", "/troika/backup", "").status, 204);
    assert!(done(dir, "status").contains("\nlast backup: none\n"));

    done(dir, "backup copy");
    let completed_ms = last()["completed_ms"].as_u64().unwrap();
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap();
    assert!(now.as_secs().abs_diff(completed_ms / 1000) < 600);
    assert!(!done(dir, "changes").contains("backups/"));

    server.process.kill();
    let (_server, api) = start(dir);
    let segment = dir.join("data/log/0000000001.log");
    let mut bytes = fs::read(&segment).unwrap();
    let place = bytes.windows(6).position(|it| it == b"needle").unwrap();
    bytes[place] ^= 1;
    fs::write(segment, bytes).unwrap();
    assert!(fails(dir, "backup damaged", 1).contains("damaged"));

    assert_eq!(last()["completed_ms"], completed_ms);
    assert_eq!(metric(), completed_ms / 1000);
    let answer = call(api, GUEST, "GET", "/troika/backup", "").json();
    assert_eq!(answer["completed_ms"], completed_ms);
    assert!(answer["age_seconds"].as_u64().unwrap() < 600);
    assert_eq!(call(api, "", "GET", "/troika/backup", "").status, 401);
    let status = done(dir, "status");
    let line = status.lines().find(|it| it.starts_with("last backup: "));
    assert!(line.unwrap().ends_with("s ago"), "{status}");
}
