//! The event loop writes a large body to memory once, as it arrives. Its page faults would show another copy.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use amqp::client::encoded;
use amqp::{Method, TableRef};

use super::clients::BodyClient::{self, *};
use super::clients::{ask_amqp, subscribe_mqtt};
use crate::holding_consumer::listener;
use crate::server::OperatorServer;
use crate::waiting::until;

const BODY_BYTES: usize = 40_000_001;
const SETTINGS: &str =
    "amqp.max_message_size = 50000000\nlisteners.mqtt = 0\nlisteners.stomp = 0\n";

fn body(bytes: usize) -> Vec<u8> {
    let pattern = Vec::from_iter(b' '..b'y');
    let mut body = pattern.repeat(bytes.div_ceil(pattern.len()));
    body.truncate(bytes);
    body
}

fn start(dir: &Path, settings: &str) -> OperatorServer {
    fs::write(dir.join("troika.toml"), [SETTINGS, settings].concat()).unwrap();
    let mut server = OperatorServer::start(dir, "server", &[]);
    server.ready();
    server
}

fn bind_queue(at: SocketAddr, durable: bool) {
    let (queue, nowait, arguments) = ("large", false, TableRef::default());
    let declare = Method::QueueDeclare {
        queue,
        passive: false,
        durable,
        exclusive: false,
        auto_delete: false,
        nowait,
        arguments,
    };
    let bind = Method::QueueBind {
        queue,
        exchange: "amq.topic",
        routing_key: "large",
        nowait,
        arguments,
    };
    ask_amqp(at, encoded(&[declare, bind]));
}

/// The bytes of the pages that the event loop has touched for the first time. A copy of a large body gets new pages.
fn touched_bytes(server: &OperatorServer) -> usize {
    let id = server.process.id();
    let stat = fs::read_to_string(format!("/proc/{id}/task/{id}/stat")).unwrap();
    let faults = stat.rsplit_once(") ").unwrap().1.split(' ').nth(7).unwrap();
    faults.parse::<usize>().unwrap() * rustix::param::page_size()
}

/// Checks that the event loop fills the memory of so many bodies during `act`.
fn with_copies(copies: usize, server: &OperatorServer, client: BodyClient, act: impl FnOnce()) {
    let before = touched_bytes(server);
    act();
    let touched = touched_bytes(server) - before;
    assert!(
        touched < copies * BODY_BYTES + BODY_BYTES * 2 / 3,
        "{client:?}: {touched} bytes"
    );
}

/// The second receiver gets the message after a kill.
fn check(sender: BodyClient, receivers: [BodyClient; 2], settings: &str) {
    let (dir, body) = (tempfile::tempdir().unwrap(), body(BODY_BYTES));
    let at = |client: BodyClient| listener(dir.path(), client.listener());
    let receive = |server: &OperatorServer, client: BodyClient| {
        // The status, which has the address, reads the first message of each queue.
        let address = at(client);
        with_copies(0, server, client, || {
            assert!(client.receive(address).ends_with(&body), "{client:?}")
        });
    };
    let mut server = start(dir.path(), settings);
    bind_queue(at(Amqp), true);
    subscribe_mqtt(at(Mqtt));
    with_copies(1, &server, sender, || sender.send(at(sender), &body));
    receive(&server, receivers[0]);
    server.process.kill();
    receive(&start(dir.path(), settings), receivers[1]);
}

#[test]
fn a_body_from_amqp_is_not_copied() {
    check(Amqp, [Amqp, Amqp10], "io_threads = 0");
    check(AmqpText, [OpenwireTight, Mqtt], "io_threads = 2");
}

#[test]
fn a_body_from_openwire_is_not_copied() {
    check(OpenwireTight, [OpenwireLoose, Amqp], "io_threads = 0");
    check(OpenwireLoose, [OpenwireTight, Stomp], "io_threads = 2");
}

#[test]
fn a_body_from_amqp10_is_not_copied() {
    check(Amqp10, [Amqp10, Amqp], "io_threads = 0");
}

#[test]
fn a_body_from_mqtt_is_not_copied() {
    check(Mqtt, [Mqtt, OpenwireTight], "io_threads = 0");
}

#[test]
fn a_body_from_stomp_is_not_copied() {
    check(Stomp, [Stomp, Amqp10], "io_threads = 0");
    check(Stomp, [Stomp, Mqtt], "listeners.stomp_dialect = 'rabbitmq'");
}

#[test]
fn a_spilled_body_is_not_copied() {
    let (dir, body) = (tempfile::tempdir().unwrap(), body(BODY_BYTES));
    let server = start(dir.path(), "limits.volatile_bytes = 1048576");
    let at = listener(dir.path(), "amqp");
    bind_queue(at, false);
    with_copies(1, &server, Amqp, || {
        Amqp.send(at, &body);
        Amqp.send(at, b"the next message");
        until("the body is spilled", || {
            let mut files = fs::read_dir(dir.path().join("data/volatile"))
                .into_iter()
                .flatten()
                .flatten();
            files.any(|file| file.metadata().is_ok_and(|it| it.len() > BODY_BYTES as u64))
        });
        assert!(Amqp10.receive(at).ends_with(&body));
    });
}
