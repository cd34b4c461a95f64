//! The only ways in which these tests wait and connect. A busy machine delays anything, so a test waits for a
//! state and never for a time.

use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::time::{Duration, Instant};
use std::{fs, io, thread};

/// Anything that takes longer has failed.
pub const DEADLINE: Duration = Duration::from_secs(120);
const PAUSE_MIN: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(250);

/// One wait for a state.
pub struct Polling(Instant);

impl Polling {
    pub fn start() -> Polling {
        Polling(Instant::now())
    }

    /// Sleeps before the next look, and returns whether the deadline is still ahead. The pauses grow, because
    /// most looks start a process.
    #[must_use]
    pub fn pause(&self) -> bool {
        thread::sleep((self.0.elapsed() / 2).clamp(PAUSE_MIN, PAUSE_MAX));
        self.0.elapsed() < DEADLINE
    }
}

#[track_caller]
pub fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let polling = Polling::start();
    while !holds() {
        assert!(polling.pause(), "never: {what}");
    }
}

/// Connects once. Reads and writes end at the deadline.
pub fn try_dial(address: impl Into<SocketAddr>) -> io::Result<TcpStream> {
    let socket = TcpStream::connect(address.into())?;
    socket.set_read_timeout(Some(DEADLINE))?;
    socket.set_write_timeout(Some(DEADLINE))?;
    Ok(socket)
}

/// Connects as soon as the port is open. A node of a cluster closes its ports while it has no leader.
#[track_caller]
pub fn dial(address: impl Into<SocketAddr>) -> TcpStream {
    let (address, polling) = (address.into(), Polling::start());
    loop {
        match try_dial(address) {
            Ok(socket) => return socket,
            Err(error) => assert!(polling.pause(), "{address}: {error}"),
        }
    }
}

pub fn accepts(address: impl Into<SocketAddr>) -> bool {
    try_dial(address).is_ok()
}

#[test]
fn other_files_wait_connect_and_signal_with_the_helpers() {
    // These sleep only while they record figures.
    let recorders = ["memory/mod.rs", "surface.rs"];
    let mut paths = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/operator")];
    while let Some(path) = paths.pop() {
        if let Ok(entries) = fs::read_dir(&path) {
            paths.extend(entries.map(|entry| entry.unwrap().path()));
        } else if !path.ends_with("waiting.rs") {
            let text = fs::read_to_string(&path).unwrap();
            let may_sleep = recorders.iter().any(|name| path.ends_with(name));
            for (call, helper, is_allowed) in [
                ("sleep(", "Polling", may_sleep),
                ("TcpStream::connect(", "dial", false),
                ("Command::new(\"kill\")", "OperatorProcess::signal", false),
            ] {
                let is_kept = is_allowed || !text.contains(call);
                assert!(is_kept, "{path:?} has {call}: use {helper}");
            }
        }
    }
}
