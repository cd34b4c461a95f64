//! A `troika` process and its resident memory.

use std::fs;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use super::MemoryScale;
use super::amqp_client::MemoryAmqpClient;
use crate::waiting::Polling;

/// Killed on drop; its data is deleted.
pub struct MemoryTestServer {
    child: Child,
    ports: Vec<(String, u16)>,
    dir: tempfile::TempDir,
}

impl MemoryTestServer {
    pub fn start() -> MemoryTestServer {
        MemoryTestServer::start_with("")
    }

    pub fn start_with(settings: &str) -> MemoryTestServer {
        // Not in /tmp, which may be in memory.
        let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
        fs::write(dir.path().join("troika.toml"), settings).unwrap();
        let (child, ports) = spawn(&dir);
        MemoryTestServer { child, ports, dir }
    }

    pub fn kill_and_start(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
        (self.child, self.ports) = spawn(&self.dir);
    }

    pub fn port(&self, name: &str) -> u16 {
        let found = self.ports.iter().find(|(known, _)| known == name);
        found
            .unwrap_or_else(|| panic!("no {name} in {:?}", self.ports))
            .1
    }

    pub fn amqp_port(&self) -> u16 {
        self.port("amqp")
    }

    pub fn openwire_port(&self) -> u16 {
        self.port("openwire")
    }

    pub fn remoting_port(&self) -> u16 {
        self.port("remoting")
    }

    /// Resident bytes: returns as soon as they are at most `wanted`, or at the deadline.
    pub fn resident(&self, wanted: u64) -> u64 {
        let wanted = wanted + MemoryScale::chosen().extra_bytes();
        let polling = Polling::start();
        // A round trip per check lets the server run its periodic work.
        let mut visitor = MemoryAmqpClient::open(self.amqp_port());
        loop {
            visitor.round_trip();
            let resident = self.resident_now();
            if resident <= wanted || !polling.pause() {
                return resident;
            }
        }
    }

    /// Without the pages of the program, which come and go, and say nothing about messages.
    pub fn resident_now(&self) -> u64 {
        self.bytes_of("RssAnon:")
    }

    pub fn whole_size(&self) -> u64 {
        self.bytes_of("VmRSS:")
    }

    fn bytes_of(&self, field: &str) -> u64 {
        let status = fs::read_to_string(format!("/proc/{}/status", self.child.id())).unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix(field));
        let kilobytes: u64 = line
            .and_then(|line| line.split_whitespace().next()?.parse().ok())
            .unwrap();
        kilobytes * 1024
    }
}

fn spawn(dir: &tempfile::TempDir) -> (Child, Vec<(String, u16)>) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command
        .current_dir(dir.path())
        .args(["serve", "--data-dir"])
        .arg(dir.path().join("data"));
    crate::ports::choose(&mut command, 0);
    let mut child = command
        .args(["--log-level", "error"])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut line = String::new();
    BufReader::new(child.stdout.as_mut().expect("piped"))
        .read_line(&mut line)
        .unwrap();
    // `troika ready amqp=127.0.0.1:5672 openwire=…`
    let port = |word: &str| -> Option<(String, u16)> {
        let (name, address) = word.split_once('=')?;
        Some((name.to_owned(), address.rsplit_once(':')?.1.parse().ok()?))
    };
    (child, line.split_whitespace().filter_map(port).collect())
}

impl Drop for MemoryTestServer {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
