//! `--salvage`, and `troika inspect --repair` after a kill.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

use super::{flip, numbers, served, server_with, shell};
use crate::control::{done, fails, json, warnings};
use crate::released_members::rows;
use crate::server::OperatorServer;

const SEGMENT: &str = "log/0000000001.log";
const ONE_LOST: &str = "messages of \"orders\" in virtual host \"/\": 1\n";

fn report(dir: &Path) -> String {
    fs::read_to_string(dir.join("data/damaged/report.json")).unwrap()
}

fn repair(dir: &Path, flags: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command
        .current_dir(dir)
        .args(["inspect", "data", "--repair"]);
    command.args(flags).stdin(Stdio::null()).output().unwrap()
}

#[test]
fn a_damaged_server_and_a_damaged_backup_are_salvaged() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = server_with(dir, 4710..=4712);
    done(dir, "backup copy");
    shell(dir, "$0 backup - --data-dir data > a.tar");
    for file in [
        &format!("data/{SEGMENT}"),
        &format!("copy/{SEGMENT}"),
        "a.tar",
    ] {
        flip(&dir.join(file), b"4711");
    }
    assert!(fails(dir, "backup rescued", 1).contains("with --salvage"));
    assert!(fails(dir, "backup - --salvage", 2).contains("needs a directory"));
    let said = warnings(dir, "backup rescued --salvage");
    assert!(said.contains(ONE_LOST), "{said}");
    server.process.kill();
    for source in ["rescued", "copy --salvage", "a.tar --salvage"] {
        let other = tempfile::tempdir_in(dir).unwrap();
        let other = other.path();
        if let Some(damaged) = source.strip_suffix(" --salvage") {
            assert!(fails(other, &format!("restore ../{damaged}"), 1).contains("with --salvage"));
        }
        done(other, &format!("restore ../{source}"));
        assert!(report(other).contains("\"orders\""), "{source}");
        assert_eq!(served(other), [4710, 4712], "{source}");
    }
}

#[test]
fn a_salvaged_archive_that_was_cut_warns_of_its_lost_end() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let _server = server_with(dir, 4710..=4712);
    let archive = super::streams::archive(dir);
    let last = archive.windows(4).position(|it| it == b"4712").unwrap();
    fs::write(dir.join("a.tar"), &archive[..last]).unwrap();
    let other = dir.join("other");
    fs::create_dir(&other).unwrap();
    done(&other, "restore ../a.tar --salvage");
    assert!(report(&other).contains("may lack the newest messages and changes"));
    assert_eq!(served(&other), [4710, 4711]);
}

#[test]
fn a_repair_names_the_user_whose_deletion_is_lost_before_it_asks() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = server_with(dir, 1..=2);
    done(dir, "user add former --no-password");
    done(dir, "user delete former");
    done(dir, "send queue://orders --body 3");
    server.process.kill();
    let segment = dir.join("data").join(SEGMENT);
    let mut bytes = fs::read(&segment).unwrap();
    // The rest of the file is preallocated.
    let used = &bytes[..1 << 16];
    let name = used.windows(6).rposition(|it| it == b"former").unwrap();
    bytes[name..name + 6].fill(0);
    fs::write(&segment, &bytes).unwrap();

    let asked = repair(dir, &[]);
    let said = String::from_utf8_lossy(&asked.stdout);
    assert!(said.contains("the server would refuse to start"), "{said}");
    let warning = said.lines().find(|it| it.contains("ACCESS MAY BE BACK"));
    assert!(
        warning.is_some_and(|it| it.contains("\"former\"")),
        "{said}"
    );
    assert_eq!(asked.status.code(), Some(1));
    assert!(fs::read(&segment).unwrap() == bytes && !dir.join("data/damaged").exists());

    let repaired = repair(dir, &["--yes"]);
    assert!(repaired.status.success(), "{repaired:?}");
    let kept = dir.join("data/damaged/0000000001.log.damaged");
    assert!(fs::read(kept).unwrap() == bytes);
    assert!(report(dir).contains("ACCESS MAY BE BACK"));
    let again = repair(dir, &[]).stdout;
    assert!(String::from_utf8_lossy(&again).contains("nothing needs to be repaired"));
    assert_eq!(served(dir), [1, 2, 3]);
}

/// Makes the backups `copy` and `a.tar`, in which only the checkpoint knows that `admin` is deleted.
fn back_up_without_admin(dir: &Path) -> OperatorServer {
    server_with(dir, 4710..=4710).process.end();
    let mut server = server_with(dir, 4711..=4711);
    done(dir, "user add billing --no-password");
    done(dir, "user delete admin");
    done(dir, "queue purge orders --text 4711");
    server.process.end();
    let server = server_with(dir, 4712..=4712);
    done(dir, "backup copy");
    shell(dir, "$0 backup - --data-dir data > a.tar");
    server
}

/// The users and the numbers of a server in `dir`.
fn users_and_numbers(dir: &Path) -> (Vec<String>, Vec<u64>) {
    super::without_scrub(dir);
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    let users = json(dir, "list users");
    let names = rows(&users).map(|user| user["name"].as_str().unwrap().to_owned());
    (names.collect(), numbers(dir))
}

fn checkpoint_of(backup: &Path) -> PathBuf {
    let mut files = fs::read_dir(backup).unwrap().map(|it| it.unwrap().path());
    let found = files.find(|it| it.to_string_lossy().contains("/checkpoint-"));
    found.unwrap()
}

#[test]
fn one_wrong_bit_in_the_checkpoint_of_a_backup_costs_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let _server = back_up_without_admin(dir);
    flip(&checkpoint_of(&dir.join("copy")), b"billing");
    flip(&dir.join("a.tar"), b"TroikaCp");
    for source in ["copy", "a.tar"] {
        let other = tempfile::tempdir_in(dir).unwrap();
        let said = warnings(other.path(), &format!("restore ../{source} --salvage"));
        assert!(said.contains("Nothing is lost"), "{said}");
        let (users, numbers) = users_and_numbers(other.path());
        assert_eq!(users, ["billing", "guest"]);
        assert_eq!(numbers, [4710, 4712]);
    }
}

#[test]
fn a_lost_checkpoint_brings_back_no_default_user() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let _server = back_up_without_admin(dir);
    // The first segment has the creation of `admin`, and the second one its deletion.
    fs::write(checkpoint_of(&dir.join("copy")), "").unwrap();
    shell(
        dir,
        "cp -r copy middle && rm -f middle/log/*2.log && cp -r middle start && rm start/log/*1.log",
    );
    let archive = fs::read(dir.join("a.tar")).unwrap();
    let first = archive.windows(4).position(|it| it == b"4710").unwrap();
    fs::write(dir.join("cut.tar"), &archive[..first]).unwrap();
    for source in ["middle", "start", "cut.tar"] {
        let other = tempfile::tempdir_in(dir).unwrap();
        let other = other.path();
        let said = warnings(other, &format!("restore ../{source} --salvage"));
        assert!(said.contains("\"admin\" are deleted"), "{source}: {said}");
        super::without_scrub(other);
        for _ in 0..2 {
            let mut server = OperatorServer::start(other, "log", &[]);
            server.ready();
            assert_eq!(rows(&json(other, "list users")).count(), 0, "{source}");
            done(other, "queue declare new");
            done(other, "send queue://new --body 1");
        }
    }
}
