//! Files with bodies, hashes or passwords are for their owner only.

use std::fs;
use std::os::unix::fs::MetadataExt;

use crate::backup::shell;
use crate::control::done;
use crate::http;

#[test]
fn only_the_owner_reads_what_a_command_has_exported() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = http::start(dir);
    done(dir, "queue declare orders");
    done(dir, "send queue://orders --body private");
    fs::write(dir.join("rabbitmq.conf"), "heartbeat = 5").unwrap();
    let mode_after = |line: &str| {
        shell(dir, &format!("umask 022; rm -f out; {line}"));
        let found = dir.join("out").metadata().unwrap();
        assert!(found.len() > 0, "{line}");
        found.mode() & 0o777
    };
    for line in [
        "$0 backup - --data-dir data > out",
        "$0 definitions export --data-dir data > out",
        "$0 report --data-dir data > out",
        "$0 user generate ann --data-dir data > out",
        "$0 queue peek orders --data-dir data > out",
        "$0 receive orders --data-dir data > out",
        "$0 import rabbitmq.conf > out",
        "$0 rabbitmqctl export_definitions - --data-dir data > out",
        "$0 rabbitmqctl export_definitions out --data-dir data",
        "echo old > out; $0 rabbitmqctl export_definitions out --data-dir data",
        &format!(
            "$0 rabbitmqadmin -H {} -P {} export out",
            api.ip(),
            api.port()
        ),
    ] {
        assert_eq!(mode_after(line), 0o600, "{line}");
    }
    for line in [
        "$0 list queues --data-dir data > out",
        "echo log > out; $0 report --data-dir data >> out",
    ] {
        assert_eq!(mode_after(line), 0o644, "{line}");
    }
}
