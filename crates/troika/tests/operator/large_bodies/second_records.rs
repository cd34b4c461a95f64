//! A large body that is held for a commit, or that needs another record. The log thread copies it, and the event loop
//! does so in slices for a volatile queue or a bridge.

use std::path::Path;

use amqp::client::encoded;
use amqp::{Method, TableRef};

use super::clients::BodyClient::{Amqp, Amqp10, OpenwireTight};
use super::clients::{append_publish, ask_amqp};
use super::copies::{BODY_BYTES, bind_queue, body, start, with_copies};
use crate::bridges::shovel;
use crate::control::done;
use crate::holding_consumer::listener;
use crate::waiting::until;

/// Takes the next message of a queue.
fn get(dir: &Path, queue: &str) -> Vec<u8> {
    let no_ack = true;
    ask_amqp(
        listener(dir, "amqp"),
        encoded(&[Method::BasicGet { queue, no_ack }]),
    )
}

#[test]
fn the_bodies_of_a_transaction_are_not_copied() {
    let (dir, body) = (tempfile::tempdir().unwrap(), body(BODY_BYTES));
    let mut server = start(dir.path(), "");
    let at = listener(dir.path(), "amqp");
    bind_queue(at, "large", true);
    let bodies = [&body[..100_000], &body[1..2_000_000], &body[2..]];
    let mut frames = encoded(&[Method::TxSelect]);
    for body in bodies {
        append_publish(&mut frames, b"\x10\0\x02", body);
    }
    frames.extend(encoded(&[Method::TxCommit]));
    with_copies(1, &server, Amqp, || {
        ask_amqp(at, frames);
        assert!(get(dir.path(), "large") == bodies[0]);
        assert!(get(dir.path(), "large") == bodies[1]);
        assert!(Amqp.receive(at) == bodies[2]);
    });
    server.process.kill();
    let _server = start(dir.path(), "");
    // The kill may have lost the first two acknowledgements.
    until("the last message follows", || {
        get(dir.path(), "large") == bodies[2]
    });
}

#[test]
fn a_dead_letter_is_copied_by_the_log_thread_or_in_slices() {
    for (is_durable, copies) in [(true, 1), (false, 2)] {
        let (dir, body) = (tempfile::tempdir().unwrap(), body(BODY_BYTES));
        let server = start(dir.path(), "");
        let at = listener(dir.path(), "amqp");
        let definition =
            r#"{"message-ttl":0,"dead-letter-exchange":"","dead-letter-routing-key":"large"}"#;
        bind_queue(at, "first", true);
        let declare = Method::QueueDeclare {
            queue: "large",
            passive: false,
            durable: is_durable,
            exclusive: false,
            auto_delete: false,
            nowait: true,
            arguments: Default::default(),
        };
        ask_amqp(at, encoded(&[declare, Method::TxSelect, Method::TxCommit]));
        done(dir.path(), &format!("policy set dead ^first$ {definition}"));
        let openwire = listener(dir.path(), "openwire");
        with_copies(copies, &server, OpenwireTight, || {
            OpenwireTight.send(openwire, &body);
            assert!(Amqp.receive(at) == body);
        });
    }
}

#[test]
fn a_body_for_durable_and_volatile_queues_is_copied_in_slices() {
    let (dir, body) = (tempfile::tempdir().unwrap(), body(BODY_BYTES));
    let server = start(dir.path(), "");
    let at = listener(dir.path(), "amqp");
    bind_queue(at, "large", false);
    bind_queue(at, "durable", true);
    with_copies(2, &server, Amqp10, || {
        Amqp10.send(at, &body);
        assert!(Amqp.receive(at) == body && get(dir.path(), "durable") == body);
    });
}

#[test]
fn a_delayed_body_is_copied_by_the_log_thread() {
    let (dir, body) = (tempfile::tempdir().unwrap(), body(BODY_BYTES));
    let (server, dir) = (start(dir.path(), ""), dir.path());
    let at = listener(dir, "amqp");
    let arguments = TableRef::parse(b"\x0ex-delayed-typeS\0\0\0\x06fanout").unwrap();
    let (exchange, routing_key, nowait) = ("later", "large", true);
    done(dir, "queue declare large");
    let mut frames = encoded(&[
        Method::ExchangeDeclare {
            exchange,
            kind: "x-delayed-message",
            passive: false,
            durable: true,
            auto_delete: false,
            internal: false,
            nowait,
            arguments,
        },
        Method::ExchangeBind {
            destination: exchange,
            source: "amq.topic",
            routing_key,
            nowait,
            arguments: TableRef::default(),
        },
        Method::QueueBind {
            queue: "large",
            exchange,
            routing_key,
            nowait,
            arguments: TableRef::default(),
        },
        Method::ConfirmSelect { nowait },
    ]);
    append_publish(
        &mut frames,
        b"\x30\0\0\0\0\x0d\x07x-delayI\0\0\0\x01\x02",
        &body,
    );
    with_copies(1, &server, Amqp, || {
        ask_amqp(at, frames);
        assert!(Amqp.receive(at) == body);
    });
}

#[test]
fn a_replayed_body_is_copied_by_the_log_thread() {
    let (dir, body) = (tempfile::tempdir().unwrap(), body(BODY_BYTES));
    let (dir, senders) = (dir.path(), [Amqp, Amqp10, OpenwireTight]);
    let server = start(dir, "");
    bind_queue(listener(dir, "amqp"), "large", true);
    done(dir, r#"policy set keep ^large$ {"history":"1h"}"#);
    for sender in senders {
        sender.send(listener(dir, sender.listener()), &body);
        get(dir, "large");
    }
    let count = "queue replay large --since 1h --dry-run";
    until("the history has them", || {
        done(dir, count).contains("3 messages")
    });
    with_copies(0, &server, Amqp, || {
        done(dir, "queue replay large --since 1h");
        assert!(senders.iter().all(|_| get(dir, "large") == body));
    });
}

#[test]
fn a_shovel_copies_a_body_only_into_its_window() {
    for (is_remote, copies) in [(false, 2), (true, 3)] {
        let (dir, body) = (tempfile::tempdir().unwrap(), body(BODY_BYTES));
        let server = start(dir.path(), "");
        let at = listener(dir.path(), "amqp");
        bind_queue(at, "first", true);
        done(dir.path(), "queue declare large");
        // The remote target is the same server, which also receives the body.
        let peer = is_remote.then(|| format!("guest:guest@{at}"));
        let target = format!("amqp://{}", peer.unwrap_or_default());
        done(
            dir.path(),
            &format!("bridge add s {}", shovel("first", &target, "large")),
        );
        with_copies(copies, &server, Amqp, || {
            Amqp.send(at, &body);
            assert!(Amqp.receive(at) == body);
        });
    }
}
