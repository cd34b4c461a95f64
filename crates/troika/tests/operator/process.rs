//! Tests the memory of an idle server process, a pause of it, and its error messages if it cannot start.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use crate::{ports, waiting};

/// The limit for the private memory of an idle server, with any build. The program itself is left out,
/// also its relocated constants and its first stack, because unoptimized code makes them several times larger.
#[cfg(target_os = "linux")]
const PRIVATE_BYTES_MAX: u64 = 1_700_000;
/// A segment of the server's fixture that is replayed, and a byte of the first entry after the checkpoint.
const SEGMENT: &str = "log/0000000003.log";
const FIRST_ENTRY: usize = 4632;
const DAMAGED_BYTE: usize = FIRST_ENTRY + 70;

fn troika(data_dir: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command.current_dir(data_dir.parent().expect("a directory of the test"));
    command.args(["serve", "--data-dir"]).arg(data_dir);
    // The fixture has configured users.
    command.arg("--forget-settings");
    ports::choose(&mut command, 0);
    command
}

/// Killed at the end of the test.
struct IdleTestServer(Child);

impl IdleTestServer {
    /// Starts a server and waits until it is ready.
    fn start(data_dir: &Path) -> IdleTestServer {
        let child = troika(data_dir)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut running = IdleTestServer(child);
        let stdout = running.0.stdout.as_mut().expect("piped");
        let mut line = String::new();
        BufReader::new(stdout).read_line(&mut line).unwrap();
        assert!(line.starts_with("troika ready amqp=127.0.0.1:"), "{line:?}");
        running
    }

    #[cfg(target_os = "linux")]
    fn private_bytes(&self) -> u64 {
        let maps = fs::read_to_string(format!("/proc/{}/smaps", self.0.id())).unwrap();
        let (mut is_counted, mut kilobytes) = (false, 0);
        for line in maps.lines() {
            match line.split_whitespace().collect::<Vec<_>>()[..] {
                ["Anonymous:", size, _] if is_counted => kilobytes += size.parse::<u64>().unwrap(),
                [range, rights, ..] if !range.ends_with(':') => {
                    is_counted = rights.contains('w') && !line.ends_with("[stack]");
                }
                _ => {}
            }
        }
        assert!(kilobytes > 0, "{maps}");
        kilobytes * 1024
    }
}

impl Drop for IdleTestServer {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[cfg(target_os = "linux")]
#[test]
fn an_idle_server_is_small() {
    let dir = tempfile::tempdir().unwrap();
    let running = IdleTestServer::start(&dir.path().join("data"));
    let private = running.private_bytes();
    assert!(private <= PRIVATE_BYTES_MAX, "{private} bytes");
}

/// Copies the data directory that another build has written for the server's own test.
fn copy_fixture(data_dir: &Path) {
    let fixture =
        PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../runtime/engine/tests/fixtures/v1/data");
    for part in ["", "log"] {
        fs::create_dir_all(data_dir.join(part)).unwrap();
        for entry in fs::read_dir(fixture.join(part)).unwrap() {
            let entry = entry.unwrap();
            if entry.file_type().unwrap().is_file() {
                let name = entry.file_name().into_string().unwrap();
                let name = name.replace(".segment", ".log");
                fs::copy(entry.path(), data_dir.join(part).join(name)).unwrap();
            }
        }
    }
}

#[test]
fn a_damaged_log_is_refused_with_file_offset_and_remedy() {
    let dir = tempfile::tempdir().unwrap();
    let data_dir = dir.path().join("data");
    copy_fixture(&data_dir);
    let segment = data_dir.join(SEGMENT);
    let sound = fs::read(&segment).unwrap();
    let mut bytes = sound.clone();
    bytes[DAMAGED_BYTE] ^= 1;
    fs::write(&segment, bytes).unwrap();
    let output = troika(&data_dir).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(output.stdout.is_empty(), "it never says that it is ready");
    let said = String::from_utf8_lossy(&output.stderr);
    for part in [
        format!("troika: {segment:?} is damaged at offset {FIRST_ENTRY}: "),
        "`troika inspect DIR --repair`".to_owned(),
    ] {
        assert!(said.contains(&part), "{said}");
    }
    // The failed start has changed nothing: without the damage, the server starts.
    fs::write(&segment, sound).unwrap();
    IdleTestServer::start(&data_dir);
}

#[test]
fn a_pause_of_the_server_is_no_silence_of_its_clients() {
    const CONNECT_WITH_KEEP_ALIVE_4: &[u8] = b"\x10\x0d\0\x04MQTT\x04\x02\0\x04\0\x01a";
    let dir = tempfile::tempdir().unwrap();
    let mut command = troika(&dir.path().join("data"));
    command.args(["--mqtt-port", "0"]).stderr(Stdio::null());
    let mut running = IdleTestServer(command.stdout(Stdio::piped()).spawn().unwrap());
    let mut line = String::new();
    let stdout = running.0.stdout.as_mut().unwrap();
    BufReader::new(stdout).read_line(&mut line).unwrap();
    let mut words = line.split_whitespace();
    let address = words.find_map(|it| it.strip_prefix("mqtt=")).expect(&line);
    let mut client = waiting::dial(address.parse::<SocketAddr>().unwrap());
    let (mut connack, mut pong) = ([0; 4], [0; 2]);
    client.write_all(CONNECT_WITH_KEEP_ALIVE_4).unwrap();
    client.read_exact(&mut connack).unwrap();
    assert_eq!(connack, [0x20, 2, 0, 0]);

    let process = Pid::from_child(&running.0);
    kill_process(process, Signal::STOP).unwrap();
    let end = Instant::now() + Duration::from_secs(10);
    waiting::until("the end of the pause", || Instant::now() >= end);
    client.write_all(&[0xc0, 0]).unwrap();
    kill_process(process, Signal::CONT).unwrap();
    client.read_exact(&mut pong).unwrap();
    assert_eq!(pong, [0xd0, 0]);
}
