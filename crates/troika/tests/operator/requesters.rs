//! What an operator may do with a queue, and a user of the HTTP API, who acts as a client, may not.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};

use amqp::client::{AmqpClient, AmqpClientOptions, encoded, exclusive};
use amqp::{AmqpEvent, Method};

use crate::control::{done, fails};
use crate::http::{GUEST, call, start};
use crate::local_client;
use crate::waiting::dial;

/// The reason of a bad request.
fn refusal(api: SocketAddr, method: &str, path: &str) -> String {
    let reply = call(api, GUEST, method, path, "");
    assert_eq!(reply.status, 400, "{method} {path}: {}", reply.body);
    reply.json()["reason"].as_str().unwrap().to_owned()
}

/// A connection that has an exclusive queue.
fn own_queue(at: SocketAddr, queue: &str) -> TcpStream {
    let mut stream = dial(at);
    let (mut out, mut buffer, mut is_declared) = (Vec::new(), [0; 4096], false);
    let mut client = AmqpClient::connect(AmqpClientOptions::default(), &mut out);
    while !is_declared {
        stream.write_all(&out).unwrap();
        out.clear();
        let count = stream.read(&mut buffer).unwrap();
        assert_ne!(count, 0, "the server has closed the connection");
        let read = client.receive(&buffer[..count], &mut out, |event, out| {
            if let AmqpEvent::Method { method, .. } = event {
                if matches!(method, Method::ConnectionOpenOk) {
                    out.extend(encoded(&[Method::ChannelOpen, exclusive(queue)]));
                }
                is_declared |= matches!(method, Method::QueueDeclareOk { .. });
            }
            Ok::<(), String>(())
        });
        read.unwrap();
    }
    stream
}

#[test]
fn only_an_operator_purges_the_exclusive_queue_of_another() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, [api, amqp]) = local_client::start(dir, "", ["management", "amqp"]);
    let _owner = own_queue(amqp, "own");
    for (method, path) in [
        ("POST", "/bindings/%2F/e/amq.direct/q/own"),
        ("DELETE", "/queues/%2F/own/contents"),
        ("DELETE", "/queues/%2F/own"),
    ] {
        let reason = refusal(api, method, path);
        assert!(reason.contains("locked queue 'own'"), "{path}: {reason}");
    }
    assert_eq!(done(dir, "queue purge own"), "removed messages: 0\n");
    let reason = fails(dir, "queue delete own", 1);
    assert!(reason.contains("exclusive to another"), "{reason}");
}

#[test]
fn only_an_operator_deletes_quorum_queues_and_streams_under_a_condition() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    done(dir, "queue declare votes --argument x-queue-type=quorum");
    for flag in ["if-unused", "if-empty"] {
        let reason = refusal(api, "DELETE", &format!("/queues/%2F/votes?{flag}=true"));
        let text = format!("with {flag} flag set are not supported by quorum queues");
        assert!(reason.ends_with(&text), "{reason}");
    }
    done(dir, "queue delete votes --if-unused --if-empty");

    done(dir, "queue declare story --argument x-queue-type=stream");
    let message = r#"{"routing_key": "story", "properties": {}, "payload": "x", "payload_encoding": "string"}"#;
    let sent = call(
        api,
        GUEST,
        "POST",
        "/exchanges/%2F/amq.default/publish",
        message,
    );
    assert_eq!(sent.json()["routed"], true);
    let reason = refusal(api, "DELETE", "/queues/%2F/story/contents");
    assert!(reason.starts_with("queue.purge not supported"), "{reason}");
    let reason = fails(dir, "queue purge story", 1);
    assert!(reason.contains("\"story\" is a stream"), "{reason}");
    let reason = fails(dir, "queue delete story --if-empty", 1);
    assert!(reason.contains("is not empty"), "{reason}");
    let deleted = call(api, GUEST, "DELETE", "/queues/%2F/story?if-empty=true", "");
    assert_eq!(deleted.status, 204);
}
