//! Limits for unauthenticated peers: their memory, and the number of their connections.

use std::collections::HashSet;
use std::io::{Read, Write};
use std::sync::atomic::Ordering;

use broker::event::Event;
use broker::id::{Millis, SessionId};
use broker::topology::TopologyFact;
use gateway::clock::Clocks;
use gateway::frontend::{
    Context, Frontend, FrontendHooks, Peer, UNAUTHENTICATED_BYTES_MAX,
    UNAUTHENTICATED_UNSENT_BYTES_MAX,
};
use gateway::operated::OperatedFrontend;

use super::line_frontend::FrontendProbe;
use super::{TestServer, config, wait_until, write_until_blocked};
use gateway::guard::SessionCommand;

/// More than one read.
const LARGE_BYTES: usize = 16 << 20;

/// The answer to one command.
const ANSWER: &[u8] = &[b'a'; 100];

/// `LOGIN` authenticates a peer. So does a complete large frame, which is `LARGE` and padding up to
/// [`LARGE_BYTES`]. `ASK` gets a long answer. Everything else is an incomplete frame.
struct LoginFrontend {
    probe: FrontendProbe,
    authenticated: HashSet<SessionId>,
}

fn frontends(probe: &FrontendProbe) -> [Box<dyn Frontend>; 3] {
    [0; 3].map(|_| {
        let (probe, known) = (probe.clone(), HashSet::new());
        Box::new(LoginFrontend {
            probe,
            authenticated: known,
        }) as Box<dyn Frontend>
    })
}

impl OperatedFrontend for LoginFrontend {}

impl FrontendHooks for LoginFrontend {}

impl Frontend for LoginFrontend {
    fn opened(&mut self, _session: SessionId, _peer: Peer, _cx: &mut Context<'_>) {
        self.probe.opened.fetch_add(1, Ordering::SeqCst);
    }

    fn received(&mut self, session: SessionId, bytes: &[u8], cx: &mut Context<'_>) -> usize {
        let mut consumed = 0;
        loop {
            let rest = &bytes[consumed..];
            let is_unauthenticated = !self.authenticated.contains(&session);
            let unsent = cx.connections.unsent(session);
            if is_unauthenticated {
                let kept = rest.len() + unsent;
                self.probe.offered_max.fetch_max(kept, Ordering::Relaxed);
                self.probe.unsent_max.fetch_max(unsent, Ordering::Relaxed);
            }
            if is_unauthenticated && unsent > UNAUTHENTICATED_UNSENT_BYTES_MAX {
                return consumed;
            }
            if rest.starts_with(b"LOGIN\n") {
                self.authenticated.insert(session);
                cx.connections.core_mut().set_authenticated(session);
                cx.connections.out(session).extend_from_slice(b"OK\n");
                consumed += 6;
            } else if rest.starts_with(b"LARGE") {
                if rest.len() < LARGE_BYTES {
                    cx.connections.core_mut().expect_frame(session, LARGE_BYTES);
                    return consumed;
                }
                self.authenticated.insert(session);
                cx.connections.core_mut().set_authenticated(session);
                cx.connections.out(session).extend_from_slice(b"OK\n");
                consumed += LARGE_BYTES;
            } else if rest.starts_with(b"ASK\n") {
                cx.connections.out(session).extend_from_slice(ANSWER);
                consumed += 4;
            } else {
                return consumed;
            }
        }
    }

    fn event(&mut self, event: Event, _cx: &mut Context<'_>) {
        panic!("nothing was asked, and {event:?} came")
    }

    fn topology_changed(&mut self, _fact: &TopologyFact, _cx: &mut Context<'_>) {}

    fn closed(&mut self, session: SessionId, cx: &mut Context<'_>) {
        self.authenticated.remove(&session);
        cx.commands
            .push(session, SessionCommand::End { token: None });
        self.probe.closed.fetch_add(1, Ordering::SeqCst);
    }

    fn tick(&mut self, _cx: &mut Context<'_>) {}

    fn deadline(&self, _: Clocks) -> Option<Millis> {
        None
    }

    fn finish(&mut self, _cx: &mut Context<'_>) {}
}

#[test]
fn unauthenticated_input_stays_in_the_socket() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start_with(config(dir.path()), frontends);
    for address in server.addresses.clone() {
        let mut peer = super::LineClient::connect(address);
        let frame = vec![b'x'; 16 << 20];
        let taken = write_until_blocked(peer.lines.get_mut(), &frame);
        assert!(taken < frame.len(), "all of it was read");
        assert_eq!(server.connect().request("LOGIN"), "OK");
    }
    let kept_max = server.probe.offered_max.load(Ordering::Relaxed);
    assert!(
        kept_max == UNAUTHENTICATED_BYTES_MAX,
        "{kept_max} bytes were kept"
    );
    server.stop();
}

#[test]
fn an_unauthenticated_peer_that_does_not_read_is_paused() {
    const COMMANDS: usize = 200_000;
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start_with(config(dir.path()), frontends);
    let mut peer = server.connect();
    let commands = b"ASK\n".repeat(COMMANDS);
    let taken = write_until_blocked(peer.lines.get_mut(), &commands);
    assert_eq!(server.connect().request("LOGIN"), "OK");
    let writer = std::thread::spawn({
        let mut socket = peer.lines.get_ref().try_clone().unwrap();
        move || socket.write_all(&commands[taken..]).unwrap()
    });
    let mut answers = vec![0; COMMANDS * ANSWER.len()];
    peer.lines.read_exact(&mut answers).unwrap();
    writer.join().unwrap();
    let unsent_max = server.probe.unsent_max.load(Ordering::Relaxed);
    let most = UNAUTHENTICATED_UNSENT_BYTES_MAX + ANSWER.len();
    assert!(unsent_max <= most, "{unsent_max} bytes waited");
    let kept_max = server.probe.offered_max.load(Ordering::Relaxed);
    assert!(
        kept_max <= UNAUTHENTICATED_BYTES_MAX,
        "{kept_max} bytes were kept"
    );
    // After the login, the usual limits apply.
    assert_eq!(peer.request("LOGIN"), "OK");
    peer.send(&"ASK\n".repeat(10_000));
    peer.lines.read_exact(&mut answers[..1_000_000]).unwrap();
    server.stop();
}

#[test]
fn a_fleet_waits_behind_silent_peers_and_another_port_does_not() {
    const PLACES: usize = 4;
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.limits.unauthenticated_connections = PLACES;
    let server = TestServer::start_with(config, frontends);
    let silent = [0; PLACES].map(|_| server.connect());
    let mut fleet = [0; 100].map(|_| {
        let mut device = server.connect();
        device.send("LOGIN");
        device
    });
    let mut other = super::LineClient::connect(server.addresses[1]);
    assert_eq!(other.request("LOGIN"), "OK");
    let [opened, closed] = [&server.probe.opened, &server.probe.closed];
    // On a busy machine, the silent ones may be stalled by now.
    let has_waited = opened.load(Ordering::SeqCst) <= PLACES + 1;
    assert!(has_waited || closed.load(Ordering::SeqCst) > 0);
    drop(silent);
    for device in &mut fleet {
        assert_eq!(device.line(), "OK");
    }
    wait_until("only the silent ones have gone", || {
        closed.load(Ordering::SeqCst) == PLACES
    });
    server.stop();
}

/// The system would forget the clients of a full queue.
#[cfg(target_os = "linux")]
#[test]
fn a_fleet_does_not_wait_in_the_queue_of_the_system() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.limits.unauthenticated_connections = 1;
    let server = TestServer::start_with(config, frontends);
    let silent = [0; 100].map(|_| server.connect());
    let port = format!(":{:04X}", server.addresses[0].port());
    wait_until("the queue is empty", || {
        let sockets = std::fs::read_to_string("/proc/net/tcp").unwrap();
        let mut rows = sockets
            .lines()
            .map(|row| Vec::from_iter(row.split_whitespace()));
        // The state LISTEN, and the length of the queue.
        rows.any(|row| row[1].ends_with(&port) && row[3] == "0A" && row[4].ends_with(":00000000"))
    });
    assert!(server.probe.opened.load(Ordering::SeqCst) < silent.len() / 2);
    drop(silent);
    assert_eq!(server.connect().request("LOGIN"), "OK");
    server.stop();
}

#[test]
fn the_oldest_unauthenticated_connection_is_evicted() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.limits.unauthenticated_connections = 3;
    let server = TestServer::start_with(config, frontends);
    let mut known = server.connect();
    assert_eq!(known.request("LOGIN"), "OK");
    let mut peers: Vec<_> = (1..=5)
        .map(|count| {
            let client = server.connect();
            wait_until("it has come", || {
                server.probe.opened.load(Ordering::SeqCst) == count + 1
            });
            client
        })
        .collect();
    wait_until("two have gone", || {
        server.probe.closed.load(Ordering::SeqCst) == 2
    });
    for peer in &mut peers[..2] {
        assert_eq!(peer.line(), "", "it was closed");
    }
    for peer in &mut peers[2..] {
        assert_eq!(peer.request("LOGIN"), "OK");
    }
    // Authenticated connections do not count: three more may wait.
    let mut late: Vec<_> = (0..3).map(|_| server.connect()).collect();
    for client in late.iter_mut().chain([&mut known]) {
        client.send("ASK");
        client.lines.read_exact(&mut [0; 100]).unwrap();
    }
    assert_eq!(server.probe.closed.load(Ordering::SeqCst), 2);
    server.stop();
}

/// A large frame may contain the login. All unauthenticated peers share one limit for such frames.
#[test]
fn the_oldest_large_frame_is_evicted() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start_with(config(dir.path()), frontends);
    let mut frame = vec![b'x'; LARGE_BYTES];
    frame[..5].copy_from_slice(b"LARGE");
    let (end, most) = frame.split_last().unwrap();
    // Four incomplete frames fit. The fifth evicts the first.
    let mut peers: Vec<_> = (0..5)
        .map(|_| {
            let mut peer = server.connect();
            peer.lines.get_mut().write_all(most).unwrap();
            peer
        })
        .collect();
    wait_until("one has gone", || {
        server.probe.closed.load(Ordering::SeqCst) == 1
    });
    for peer in &mut peers[1..] {
        peer.lines.get_mut().write_all(&[*end]).unwrap();
        assert_eq!(peer.line(), "OK");
    }
    assert_eq!(server.probe.closed.load(Ordering::SeqCst), 1);
    server.stop();
}
