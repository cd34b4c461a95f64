//! The reactor with I/O threads. The line front end logs a client in at once, so its socket is with a
//! thread from the first answer on.

use std::cell::Cell;
use std::io::{Read, Write};
use std::net::Shutdown;
use std::sync::atomic::Ordering;

use super::{TestServer, closing, config, encrypted, wait_until, write_until_blocked};

thread_local! {
    /// For the servers that the test on this thread configures.
    pub(super) static IO_THREADS: Cell<usize> = const { Cell::new(0) };
}

#[test]
fn messages_pass() {
    IO_THREADS.set(2);
    super::what_is_stored_is_delivered();
    super::a_command_split_over_many_reads_arrives_whole();
}

#[test]
fn a_client_that_does_not_read_is_paused() {
    IO_THREADS.set(2);
    super::deliveries_pause_while_a_consumer_does_not_read();
    super::unread_answers_pause_reading();
}

#[test]
fn closed_connections_free_their_messages_and_places() {
    IO_THREADS.set(2);
    super::unsettled_messages_of_a_closed_session_are_requeued();
    super::many_connections_and_one_too_many();
}

#[test]
fn a_stop_is_orderly() {
    IO_THREADS.set(2);
    super::an_orderly_stop_says_goodbye_and_keeps_everything();
    closing::a_stop_reaches_sending_clients();
}

#[test]
fn tls_continues_on_a_thread() {
    IO_THREADS.set(2);
    encrypted::large_transfers_arrive_whole();
    encrypted::a_proxy_header_precedes_the_handshake();
    encrypted::clients_are_known_by_their_certificates();
    encrypted::a_damaged_record_ends_the_connection();
}

#[test]
fn unsent_bytes_arrive_before_the_close() {
    IO_THREADS.set(2);
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    for how in ["sent", "peer", "grace"] {
        let mut client = server.connect();
        assert_eq!(client.request("PING"), "PONG");
        // More than the sockets hold, so some of it is still with the thread at the close.
        client.send(&format!("BOTH FILL 16000000, CLOSE {how}"));
        client.lines.read_exact(&mut [0]).unwrap();
        client.lines.get_mut().shutdown(Shutdown::Write).unwrap();
        assert_eq!(client.line().len(), 16_000_000 - 1, "{how}");
        let mut rest = String::new();
        client.lines.read_to_string(&mut rest).unwrap();
        assert_eq!(rest, "BYE\n", "{how}");
    }
    let mut client = server.connect();
    assert_eq!(client.request("PING"), "PONG");
    assert_eq!(client.request("CLOSE now"), "BYE");
    assert_eq!(client.line(), "");
    server.stop();
}

#[test]
fn a_stop_sends_what_a_thread_still_has() {
    IO_THREADS.set(1);
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    let mut client = server.connect();
    assert_eq!(client.request("PING"), "PONG");
    client.send("FILL 16000000");
    client.lines.read_exact(&mut [0]).unwrap();
    server.handle.stop();
    wait_until("its session is over", || {
        server.probe.closed.load(Ordering::SeqCst) == 1
    });
    assert_eq!(client.line().len(), 16_000_000 - 1);
    assert_eq!([client.line(), client.line()], ["STOPPING", ""]);
    drop(client);
    server.stop();
}

#[test]
fn a_paused_client_is_blocked_and_its_end_is_noticed() {
    IO_THREADS.set(1);
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.limits.disk_free_bytes = u64::MAX;
    let server = TestServer::start(config);
    let mut publisher = server.connect();
    assert_eq!(publisher.request("PING"), "PONG");
    let socket = publisher.lines.get_mut();
    socket.write_all(b"PUB jobs first\n").unwrap();
    socket.peek(&mut [0]).unwrap();
    let written = write_until_blocked(socket, &vec![b'x'; 32 << 20]);
    assert!(written < 24 << 20, "{written} bytes were taken");
    // Its answer is unread, so this is a reset.
    drop(publisher);
    wait_until("its session is over", || {
        server.probe.closed.load(Ordering::SeqCst) == 1
    });
    server.stop();
}
