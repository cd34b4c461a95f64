//! Restores that are killed, fail, or lack space. `cargo xtask test --filter backups` kills one at each system call.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;

use super::streams::{archive, piped};
use super::{served, server_with};
use crate::control::{bench, done, fails, warnings};
use crate::machine::{may_mount, shell_with_own_mounts};
use crate::server::{OperatorServer, command, refusal};
use crate::waiting::until;

/// Writes the archive `a.tar` with the number 1. The data directory also gets the number 2.
fn prepare(dir: &Path) -> Vec<u8> {
    let mut server = server_with(dir, 1..=1);
    let bytes = archive(dir);
    fs::write(dir.join("a.tar"), &bytes).unwrap();
    done(dir, "send queue://orders --body 2");
    server.process.end();
    bytes
}

fn assert_start_is_refused(dir: &Path) {
    let refusal = refusal(command(dir));
    assert!(refusal.contains("repeat `troika restore`"), "{refusal}");
}

#[test]
fn a_restore_shows_its_progress_and_no_server_starts_after_it_was_killed() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, empty) = (dir.path(), &dir.path().join("empty"));
    let bytes = prepare(dir);
    fs::create_dir(empty).unwrap();
    let stalled = [dir, empty].map(|dir| {
        let mut restore = piped(dir, "restore - --replace").spawn().unwrap();
        let stdin = restore.stdin.as_mut().unwrap();
        // The record of the settings comes first, and takes two blocks.
        stdin.write_all(&bytes[..4096 + 1024]).unwrap();
        let segment = dir.join("data/restore.tmp/log/0000000001.log");
        until("the copy begins", || segment.exists());
        restore
    });
    let record = fs::metadata(dir.join("data").join(config::used_settings::FILE));
    let copied = indicatif::DecimalBytes(2560 + record.unwrap().len());
    let progress = format!("troika: copying: {copied} of ");
    for mut restore in stalled {
        let mut lines = BufReader::new(restore.stderr.as_mut().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().starts_with(&progress)));
        restore.kill().unwrap();
        restore.wait().unwrap();
    }
    assert_start_is_refused(empty);
    done(empty, "restore ../a.tar");
    assert_eq!(served(empty), [1]);

    assert_start_is_refused(dir);
    fs::remove_dir_all(dir.join("data/restore.tmp")).unwrap();
    assert_eq!(served(dir), [1, 2]);
}

#[test]
fn a_failed_restore_keeps_the_present_data_and_lets_no_server_start_empty() {
    let dir = tempfile::tempdir().unwrap();
    let (dir, empty) = (dir.path(), &dir.path().join("empty"));
    let bytes = prepare(dir);
    fs::write(dir.join("cut.tar"), &bytes[..bytes.len() - 1]).unwrap();
    assert!(fails(dir, "restore cut.tar --replace", 1).contains("cut short"));
    assert!(!dir.join("data/restore.tmp").exists());
    assert_eq!(served(dir), [1, 2]);

    fs::create_dir(empty).unwrap();
    assert!(fails(empty, "restore ../typo", 1).contains("would have no data"));
    assert!(fails(empty, "restore ../cut.tar", 1).contains("cut short"));
    assert!(!empty.join("data/restore.tmp/log").exists());
    assert_start_is_refused(empty);
}

#[test]
fn a_restore_that_has_stopped_while_it_moved_files_is_completed() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    prepare(dir);
    // Some of the old files have moved.
    let data = dir.join("data");
    fs::write(data.join("restore.replacing"), "replaced").unwrap();
    fs::create_dir(data.join("replaced")).unwrap();
    fs::rename(data.join("node"), data.join("replaced/node")).unwrap();
    assert_start_is_refused(dir);
    done(dir, "restore a.tar --replace");
    assert_eq!(served(dir), [1]);

    // A folder is in the way of a new file.
    fs::remove_file(data.join("pages")).unwrap();
    fs::create_dir(data.join("pages")).unwrap();
    fails(dir, "restore a.tar --replace", 1);
    assert!(data.join("log/0000000001.log").exists() && !data.join("node").exists());
    assert_start_is_refused(dir);
    done(dir, "restore data/replaced");
    assert_eq!(served(dir), [1, 2]);
    assert!(data.join("replaced-2/node").exists() && !data.join("replaced-3").exists());
}

#[test]
fn a_copy_that_does_not_fit_is_refused_and_leaves_the_space_free() {
    let name = "backup::interrupted::a_copy_that_does_not_fit_is_refused_and_leaves_the_space_free";
    if !may_mount(name) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut small = server_with(&dir.join("small"), 1..=1);
    done(&dir.join("small"), "backup ../little");
    small.process.kill();
    let mut server = OperatorServer::start(dir, "log", &[]);
    let words = "--fill 100 --size 100000 --queue large --keep";
    let mut fill = bench(server.ready().port(), words);
    assert!(fill.status().unwrap().success());
    fs::write(dir.join("a.tar"), archive(dir)).unwrap();
    let script = r#"set -ex; mkdir disk; mount -t tmpfs -o size=8m disk disk
        refused() { "$0" "$@" 2>&1 | grep 'of free space, and has'; test "$(du -sk disk | cut -f1)" -lt 200; }
        refused backup disk/copy --data-dir data
        # The first two blocks say that it will not fit.
        head -c 1024 a.tar | refused restore - --data-dir disk/data
        mkdir top; tar -xf a.tar -C top; tar -cf - -C top log node pages | refused restore - --data-dir disk/data
        "$0" restore little --data-dir disk/data 2>&1 | grep 'to take new messages'
        refused restore a.tar --replace --data-dir disk/data
        "$0" restore a.tar --replace --no-space-check --data-dir disk/data 2>&1 | grep 'No space left'
        test ! -e disk/data/restore.tmp; test -e disk/data/node
        # It fits, but the server cannot work beside the old data.
        "$0" restore little --replace --data-dir disk/data 2> said; grep 'delete the old data in' said"#;
    let mut shell = shell_with_own_mounts();
    shell.args([script, env!("CARGO_BIN_EXE_troika")]);
    let output = shell.current_dir(dir).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

#[test]
fn a_backup_that_fits_on_the_servers_disk_warns_of_the_alarm() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let _server = server_with(dir, 1..=1);
    let limit = format!("limits.disk_free_bytes = {}", 1u64 << 60);
    fs::write(dir.join("troika.toml"), limit).unwrap();
    assert!(warnings(dir, "backup copy").contains("publishers are blocked"));
}
