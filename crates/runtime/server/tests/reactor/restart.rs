//! Restarts after a kill: with many queues, with a torn write at the end of the log, and with
//! damaged durable data, which must prevent the start.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use server::{Server, ServerError};
use store::StoreError;

use crate::{LineClient, ServerProcess, TestServer, config, line_parts};

const QUEUES: usize = 1000;
const MESSAGES_PER_QUEUE: usize = 100;
/// Each publishes to its share of the queues, so that they share syncs.
const PUBLISHERS: usize = 20;

fn stored(client: &mut LineClient, count: usize) {
    for _ in 0..count {
        assert_eq!(client.line(), "STORED");
    }
}

#[test]
fn many_queues_are_whole_after_a_kill() {
    let dir = tempfile::tempdir().unwrap();
    let process = ServerProcess::start(dir.path());
    let mut clients: Vec<_> = (0..PUBLISHERS)
        .map(|_| LineClient::connect(process.address))
        .collect();
    for first in (0..QUEUES).step_by(PUBLISHERS) {
        for (queue, client) in (first..).zip(&mut clients) {
            let lines: String = (0..MESSAGES_PER_QUEUE)
                .map(|number| format!("PUB q{queue} {number}\n"))
                .collect();
            client.lines.get_mut().write_all(lines.as_bytes()).unwrap();
        }
        for client in &mut clients {
            stored(client, MESSAGES_PER_QUEUE);
        }
    }
    process.kill();

    let process = ServerProcess::start(dir.path());
    let mut client = LineClient::connect(process.address);
    for queue in 0..QUEUES {
        client.send(&format!("COUNT q{queue}"));
    }
    for queue in 0..QUEUES {
        let count = client.line();
        assert_eq!(count, format!("COUNT {MESSAGES_PER_QUEUE}"), "q{queue}");
    }
    for queue in [0, QUEUES / 2, QUEUES - 1] {
        assert_eq!(client.request(&format!("HOLD q{queue}")), "OK");
        for number in 0..MESSAGES_PER_QUEUE {
            assert_eq!(client.line(), format!("MSG {number}"), "q{queue}");
        }
    }
    process.kill();
}

/// The directory of a killed process with the messages `needle-0` to `needle-29`. Each was
/// confirmed before the next was sent, so all but the last are known to be synced.
fn killed_data_dir(dir: &Path) -> PathBuf {
    let process = ServerProcess::start(dir);
    let mut client = LineClient::connect(process.address);
    for number in 0..30 {
        assert_eq!(
            client.request(&format!("PUB jobs needle-{number}.")),
            "STORED"
        );
    }
    process.kill();
    dir.join("log/0000000001.log")
}

fn read_back(data_dir: &Path) -> Vec<String> {
    let server = TestServer::start(config(data_dir));
    let mut client = server.connect();
    let count = client.request("COUNT jobs");
    let count: usize = count.strip_prefix("COUNT ").unwrap().parse().unwrap();
    assert_eq!(client.request("HOLD jobs"), "OK");
    let lines = (0..count).map(|_| client.line()).collect();
    drop(client);
    server.stop();
    lines
}

#[test]
fn a_torn_tail_is_cut_off() {
    let dir = tempfile::tempdir().unwrap();
    let segment = killed_data_dir(dir.path());
    let mut bytes = fs::read(&segment).unwrap();
    // A torn write: only the beginning of a log entry is there.
    let last_page = bytes.chunks(4096).rposition(|page| page != [0; 4096]);
    let written = &bytes[..(last_page.unwrap() + 1) * 4096];
    let end = written.iter().rposition(|byte| *byte != 0).unwrap() + 1;
    let end = end.next_multiple_of(8);
    bytes.copy_within(4096..4096 + 40, end);
    fs::write(&segment, bytes).unwrap();
    for _ in 0..2 {
        let lines = read_back(dir.path());
        assert_eq!(lines.len(), 30);
        for (number, line) in lines.iter().enumerate() {
            assert!(line.starts_with(&format!("MSG needle-{number}.")), "{line}");
        }
    }
}

#[test]
fn a_flipped_byte_of_what_was_durable_refuses_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let segment = killed_data_dir(dir.path());
    let mut bytes = fs::read(&segment).unwrap();
    let needle = b"needle-10.";
    let at = bytes
        .windows(needle.len())
        .position(|found| found == needle);
    let at = at.expect("it was stored");
    // In the header of its entry: a damaged record does not stop a start.
    let at = bytes[..at]
        .windows(4)
        .rposition(|it| it == b"TrFm")
        .unwrap();
    bytes[at + 3] ^= 0x10;
    fs::write(&segment, &bytes).unwrap();

    let refused = Server::open(&config(dir.path()), line_parts());
    let Some(ServerError::Engine(engine::EngineError::Store(StoreError::Corrupt {
        file,
        offset,
        remedy,
        ..
    }))) = refused.as_ref().err()
    else {
        panic!("the start is not refused: {:?}", refused.err());
    };
    assert_eq!(file, "log/0000000001.log");
    assert_eq!(*offset, at as u64);
    let text = format!("{segment:?} is damaged at offset {offset}: ");
    let remedy = (*remedy).to_owned();
    assert!(remedy.contains("`troika inspect DIR --repair`"));

    let output = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "serve_in_a_process_of_its_own", "--nocapture"])
        .env("TROIKA_TEST_DATA_DIR", dir.path())
        .output()
        .unwrap();
    assert!(!output.status.success());
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains(&text) && said.contains(&remedy), "{said}");
    // The attempts have changed nothing: with the original byte the server starts.
    bytes[at + 3] ^= 0x10;
    fs::write(&segment, &bytes).unwrap();
    assert_eq!(read_back(dir.path()).len(), 30);
}
