//! Closing a connection while the peer is still sending.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::sync::atomic::Ordering;

use super::{LineClient, TestServer, config, wait_until};

/// More than the socket buffers of both sides.
const MANY_BYTES: usize = 64 << 20;

/// Reads until the server closes the connection.
fn read_to_end(client: &mut LineClient) -> String {
    let mut rest = String::new();
    client.lines.read_to_string(&mut rest).unwrap();
    rest
}

fn write_many(socket: &mut TcpStream) {
    let block = vec![b'x'; 1 << 20];
    for _ in 0..MANY_BYTES / block.len() {
        socket.write_all(&block).expect("the server reads on");
    }
}

#[test]
fn what_comes_behind_the_end_is_discarded() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    for how in ["sent", "peer"] {
        let mut client = server.connect();
        client.send(&format!("FILL 200000\nCLOSE {how}"));
        write_many(client.lines.get_mut());
        client.lines.get_mut().shutdown(Shutdown::Write).unwrap();
        assert_eq!(client.line().len(), 200_000);
        assert_eq!(read_to_end(&mut client), "BYE\n");
    }
    server.stop();
}

#[test]
fn a_peer_that_was_told_closes_first() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    let mut client = server.connect();
    assert_eq!(client.request("CLOSE peer"), "BYE");
    wait_until("its session is over", || {
        server.probe.closed.load(Ordering::SeqCst) == 1
    });
    client.lines.get_mut().set_nonblocking(true).unwrap();
    let found = client.lines.read(&mut [0]).map_err(|error| error.kind());
    assert_eq!(found, Err(std::io::ErrorKind::WouldBlock));
    server.stop();
}

#[test]
fn a_lingering_peer_does_not_block_new_connections() {
    let dir = tempfile::tempdir().unwrap();
    let mut config = config(dir.path());
    config.limits.connections = Some(3);
    let server = TestServer::start(config);
    let mut known = server.connect();
    assert_eq!(known.request("PING"), "PONG");
    let mut idle = Vec::new();
    for _ in 0..10 {
        let mut client = server.connect();
        assert_eq!(client.request("CLOSE peer"), "BYE");
        idle.push(client);
    }
    assert_eq!(read_to_end(&mut idle[0]), "", "the oldest made room");
    let mut others = [server.connect(), server.connect()];
    for client in others.iter_mut().chain([&mut known]) {
        assert_eq!(client.request("PING"), "PONG");
    }
    server.stop();
}

#[test]
pub(super) fn a_stop_reaches_sending_clients() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    let mut client = server.connect();
    assert_eq!(client.request("PING"), "PONG");
    let writer = std::thread::spawn({
        let mut socket = client.lines.get_ref().try_clone().unwrap();
        // An incomplete command, which gets no answer.
        move || while socket.write_all(&[b'x'; 1000]).is_ok() {}
    });
    let reader = std::thread::spawn(move || {
        let rest = read_to_end(&mut client);
        let socket = client.lines.get_ref();
        socket.shutdown(Shutdown::Both).unwrap();
        rest
    });
    server.stop();
    assert_eq!(reader.join().unwrap(), "STOPPING\n");
    writer.join().unwrap();
}
