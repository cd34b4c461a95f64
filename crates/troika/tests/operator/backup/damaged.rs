//! Backups of a server whose log has damage that costs nothing more.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::{flip, numbers, served, server_with, shell};
use crate::control::{done, fails, json, troika, warnings};
use crate::waiting::until;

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
fn a_settled_message_in_the_active_segment_fails_no_backup() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let _server = server_with(dir, 4710..=4711);
    assert_eq!(done(dir, "receive orders --count 1"), "4710\n");
    done(dir, "send queue://orders --body 4712");
    flip(&dir.join("data/log/0000000001.log"), b"4710");
    expect_backups(dir, "settled", &[4711, 4712]);
}

/// A backup meets damage that the server does not know, and no client does anything afterwards.
fn expect_one_failure(dir: &Path, cause: &str) {
    let refusal = fails(dir, "backup first", 1);
    for words in [cause, "repeat the backup", "with --salvage"] {
        assert!(refusal.contains(words), "{refusal}");
    }
    until("the server has contained the damage", || {
        troika(dir, "backup first").status.success()
    });
}

#[test]
fn a_missing_segment_fails_only_the_backup_that_finds_it() {
    for (segment, left) in [(1, 4711), (2, 4710)] {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        server_with(dir, 4710..=4710).process.end();
        let _server = server_with(dir, 4711..=4711);
        done(dir, "backup before");
        fs::remove_file(dir.join(format!("data/log/{segment:010}.log"))).unwrap();
        expect_one_failure(dir, "is missing");
        warnings(dir, "backup linked --since before");
        done(
            tempfile::tempdir_in(dir).unwrap().path(),
            "restore ../linked",
        );
        expect_backups(dir, "later", &[left]);
    }
}

#[test]
fn a_damaged_last_entry_fails_only_the_backup_that_finds_it() {
    for is_zeroed in [false, true] {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path();
        let _server = server_with(dir, 4710..=4711);
        let segment = dir.join("data/log/0000000001.log");
        if is_zeroed {
            let bytes = fs::read(&segment).unwrap();
            let body = bytes.windows(4).position(|it| it == b"4711").unwrap();
            let entry = bytes[..body].windows(4).rposition(|it| it == b"TrFm");
            let file = fs::File::options().write(true).open(segment).unwrap();
            file.write_all_at(&[0; 4096], entry.unwrap() as u64)
                .unwrap();
        } else {
            flip(&segment, b"4711");
        }
        expect_one_failure(dir, "is damaged at offset");
        expect_backups(dir, "later", &[4710]);
    }
}

#[test]
fn no_archive_has_a_damaged_checkpoint() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    server_with(dir, 4710..=4710).process.end();
    let _server = server_with(dir, 4711..=4711);
    shell(dir, "for file in data/checkpoint-*; do echo > $file; done");
    assert!(fails(dir, "backup -", 1).contains("repeat the backup"));
    until("a new checkpoint", || {
        troika(dir, "backup copy").status.success()
    });
}
