//! Copies without a manifest, whose log has lost its end.

use std::fs::{self, File};

use super::{served, server_with, shell};
use crate::control::{done, fails, warnings};

const SEGMENT: &str = "log/0000000001.log";

#[test]
fn a_copy_without_a_manifest_is_restored_only_with_the_end_of_its_log() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = server_with(dir, 4710..=4712);
    done(dir, "backup whole");
    fs::remove_file(dir.join("whole/backup-manifest")).unwrap();
    let bytes = fs::read(dir.join("whole").join(SEGMENT)).unwrap();
    let body = bytes.windows(4).position(|it| it == b"4712").unwrap();
    let entry = bytes[..body]
        .windows(4)
        .rposition(|it| it == b"TrFm")
        .unwrap();
    // Between two entries, in a header, in a body, and in the seal.
    for length in [entry, entry + 40, body + 2, bytes.len() - 1] {
        shell(dir, "rm -rf cut; cp -R whole cut");
        let segment = File::options()
            .write(true)
            .open(dir.join("cut").join(SEGMENT));
        segment.unwrap().set_len(length as u64).unwrap();
        shell(dir, "tar -cf cut.tar cut");
        let other = tempfile::tempdir_in(dir).unwrap();
        for refusal in [
            fails(other.path(), "restore ../cut", 1),
            fails(other.path(), "restore ../cut.tar", 1),
            fails(dir, "restore cut --queue orders --as part", 1),
        ] {
            assert!(
                refusal.contains("cut short") && refusal.contains("--salvage"),
                "{length}: {refusal}"
            );
        }
        let said = warnings(other.path(), "restore ../cut --salvage");
        assert!(
            said.contains("may lack the newest messages"),
            "{length}: {said}"
        );
        assert!(served(other.path()).starts_with(&[4710, 4711]), "{length}");
    }
    server.process.kill();
    for intact in ["whole", "data"] {
        let other = tempfile::tempdir_in(dir).unwrap();
        done(other.path(), &format!("restore ../{intact}"));
        assert_eq!(served(other.path()), [4710, 4711, 4712], "{intact}");
    }
    fs::remove_file(dir.join("whole").join(SEGMENT)).unwrap();
    let refusal = fails(dir, "restore whole --replace", 1);
    assert!(refusal.contains("it has no log"), "{refusal}");
}
