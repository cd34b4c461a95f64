//! `troika backup --since`.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::{flip, served, server_with, shell};
use crate::control::{done, warnings};
use crate::server::{command, refusal};

const FIRST: &str = "log/0000000001.log";

fn shares_first_segment(dir: &Path, one: &str, other: &str) -> bool {
    let inode = |backup: &str| dir.join(backup).join(FIRST).metadata().unwrap().ino();
    inode(one) == inode(other)
}

fn restored(dir: &Path, backup: &str) -> Vec<u64> {
    let other = tempfile::tempdir_in(dir).unwrap();
    done(other.path(), &format!("restore ../{backup}"));
    served(other.path())
}

#[test]
fn a_second_backup_links_the_sealed_segments_and_is_complete() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    // A restart seals a segment.
    server_with(dir, 1..=2).process.end();
    let _server = server_with(dir, 3..=3);
    done(dir, "backup monday");
    done(dir, "send queue://orders --body 4");
    let sealed_bytes = dir.join("monday").join(FIRST).metadata().unwrap().len();
    let answer = done(dir, "backup tuesday --since monday");
    let linked = format!("linked {sealed_bytes} more");
    assert!(answer.contains(&linked), "{answer}");
    assert!(shares_first_segment(dir, "monday", "tuesday"));
    // Nothing may write to a shared segment.
    let mut serve = command(dir);
    serve.args(["--data-dir", "tuesday"]);
    assert!(refusal(serve).contains("shares files with others"));
    assert_eq!(restored(dir, "monday"), [1, 2, 3]);
    fs::remove_dir_all(dir.join("monday")).unwrap();
    assert_eq!(restored(dir, "tuesday"), [1, 2, 3, 4]);
}

#[test]
fn an_earlier_backup_that_is_damaged_foreign_or_missing_is_not_used() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = server_with(dir, 1..=1);
    done(dir, "backup origin");
    done(dir, "send queue://orders --body 4711");
    server.process.end();
    let _server = server_with(dir, 2..=2);
    done(dir, "backup damaged");
    flip(&dir.join("damaged").join(FIRST), b"4711");
    // The same node id, with another history.
    shell(dir, "$0 restore origin --data-dir twin/data");
    let _twin = server_with(&dir.join("twin"), 9..=9);
    done(&dir.join("twin"), "backup ../foreign");
    let size = dir.join("damaged").join(FIRST).metadata().unwrap().len();
    let foreign = fs::File::options()
        .write(true)
        .open(dir.join("foreign").join(FIRST));
    foreign.unwrap().set_len(size).unwrap();

    for (old, cause) in [
        ("damaged", "is damaged there, or belongs to other data"),
        ("foreign", "is damaged there, or belongs to other data"),
        ("data", "all files were copied"),
        ("missing", "all files were copied"),
    ] {
        let new = format!("after-{old}");
        let warning = warnings(dir, &format!("backup {new} --since {old}"));
        assert!(warning.contains(cause), "{old}: {warning}");
        assert!(old == "missing" || !shares_first_segment(dir, old, &new));
        assert_eq!(restored(dir, &new), [1, 4711, 2], "{old}");
    }
}
