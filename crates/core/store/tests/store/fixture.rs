//! Every later version must open this directory of format v1.
//! Both releases have written this format, so the directory is never written again.

use std::fs;
use std::path::PathBuf;

use store::{AppendDurability, CrashLoss, SimDisk};

use crate::workload::{AcknowledgedWork, TestStore, check, run_workload};

fn directory() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/v1")
}

/// Three checkpoints, sealed segments, pages, and a tail without a seal.
fn written() -> SimDisk {
    let disk = SimDisk::new();
    run_workload(&disk);
    let disk = disk.crash(CrashLoss::Nothing);
    let mut life = TestStore::begin(&disk).unwrap();
    for _ in 0..4 {
        life.append(AppendDurability::Awaited);
    }
    life.step();
    life.store.idle();
    disk
}

#[test]
fn the_fixture_of_v1_opens() {
    let root = directory();
    let disk = SimDisk::new();
    let mut count = 0;
    for dir in ["", "log"] {
        for entry in fs::read_dir(root.join(dir)).unwrap() {
            let entry = entry.unwrap();
            if entry.file_type().unwrap().is_file() {
                let file = entry.file_name().into_string().unwrap();
                // Committed with another ending, since ignore lists often contain `*.log`.
                let file = file.replace(".segment", ".log");
                let name = if dir.is_empty() {
                    file
                } else {
                    format!("{dir}/{file}")
                };
                disk.put(&name, &fs::read(entry.path()).unwrap());
                count += 1;
            }
        }
    }
    assert!(count >= 6, "{count} files");
    // This version still writes the same bytes.
    let again = written();
    for name in disk.names().iter().filter(|name| name.ends_with(".log")) {
        if let Some(bytes) = again.bytes(name) {
            let now = disk.bytes(name).unwrap();
            let common = bytes.len().min(now.len());
            assert_eq!(bytes[..common], now[..common], "{name}");
        }
    }
    for name in disk
        .names()
        .iter()
        .filter(|name| name.starts_with("checkpoint-"))
    {
        assert!(again.bytes(name) == disk.bytes(name), "{name}");
    }
    let acknowledged = AcknowledgedWork {
        appended: 64,
        synced: 64,
        ..AcknowledgedWork::default()
    };
    check(&disk, &acknowledged).unwrap();
}
