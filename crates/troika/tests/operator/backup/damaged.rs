//! Backups of a server whose log has damage that costs nothing more.

use std::fs;
use std::path::Path;

use super::{flip, numbers, served, server_with, shell};
use crate::control::{done, fails, json, warnings};

const COPIED: &str = "the damage was copied";

/// Makes a directory, one that shares its files, and an archive. Each must restore these numbers.
fn expect_backups(dir: &Path, name: &str, expected: &[u64]) {
    for words in [name.to_owned(), format!("{name}-2 --since {name}")] {
        let said = warnings(dir, &format!("backup {words}"));
        assert!(said.contains(COPIED), "{said}");
    }
    shell(dir, &format!("$0 backup - --data-dir data > {name}.tar"));
    for source in [format!("{name}-2"), format!("{name}.tar")] {
        let other = tempfile::tempdir_in(dir).unwrap();
        done(other.path(), &format!("restore ../{source}"));
        assert_eq!(served(other.path()), expected, "{source}");
    }
}

#[test]
fn a_message_that_is_set_aside_fails_no_later_backup() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    server_with(dir, 4710..=4712).process.end();
    let _server = server_with(dir, 4713..=4713);
    flip(&dir.join("data/log/0000000001.log"), b"4711");
    let refusal = fails(dir, "backup early", 1);
    assert!(refusal.contains("not set aside yet: 1;"), "{refusal}");
    assert_eq!(numbers(dir), [4710, 4712, 4713]);
    assert_eq!(json(dir, "damage acknowledge")["messages"], 1);
    expect_backups(dir, "waiting", &[4710, 4712, 4713]);
    assert_eq!(done(dir, "receive orders --count 2"), "4710\n4712\n");
    done(dir, "send queue://orders --body 4714");
    expect_backups(dir, "dropped", &[4713, 4714]);
}

#[test]
fn a_settled_message_in_the_active_segment_fails_no_backup_but_a_damaged_end_does() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let _server = server_with(dir, 4710..=4711);
    assert_eq!(done(dir, "receive orders --count 1"), "4710\n");
    done(dir, "send queue://orders --body 4712");
    let segment = dir.join("data/log/0000000001.log");
    flip(&segment, b"4710");
    expect_backups(dir, "settled", &[4711, 4712]);
    flip(&segment, b"4712");
    assert!(fails(dir, "backup cut", 1).contains("with --salvage"));
    fs::remove_file(segment).unwrap();
    let refusal = fails(dir, "backup missing", 1);
    assert!(refusal.contains("is missing; with --salvage"), "{refusal}");
}
