//! The server ceases to lead and begins again, under clients.

use std::collections::HashSet;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use api::client::{ControlClient, ControlClientError};
use api::request::{ChangeRequest, ControlRequest, ListRequest, ListedObjects};

use super::{TestServer, config, wait_until};

const CHANGES: usize = 12;

/// The answer to a line. `None`: the connection has ended.
fn ask(client: &mut BufReader<TcpStream>, line: &str) -> Option<String> {
    client.get_mut().write_all(line.as_bytes()).ok()?;
    let mut answer = String::new();
    let bytes = client.read_line(&mut answer).ok()?;
    (bytes > 0).then(|| answer.trim_end().to_owned())
}

/// Publishes until `is_over`. Returns the texts that the server has stored, and counts them.
fn publish(
    server: &TestServer,
    publisher: usize,
    is_over: &AtomicBool,
    count: &AtomicU64,
) -> Vec<String> {
    let mut stored = Vec::new();
    let mut client = server.connect().lines;
    for number in 0.. {
        if is_over.load(Ordering::Acquire) {
            break;
        }
        let text = format!("{publisher}-{number}");
        match ask(&mut client, &format!("PUB jobs {text}\n")).as_deref() {
            Some("STORED") => {
                stored.push(text);
                count.fetch_add(1, Ordering::AcqRel);
            }
            Some(other) => panic!("{other}"),
            None => client = server.connect().lines,
        }
    }
    stored
}

#[test]
fn a_change_of_the_lead_loses_nothing_that_was_confirmed() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    let (count, is_over) = (AtomicU64::new(0), AtomicBool::new(false));
    let stored: Vec<String> = std::thread::scope(|scope| {
        let publish = |publisher| {
            let (server, is_over, count) = (&server, &is_over, &count);
            scope.spawn(move || publish(server, publisher, is_over, count))
        };
        let publishers: Vec<_> = (0..3).map(publish).collect();
        for _ in 0..CHANGES {
            let mut idle = server.connect().lines;
            assert_eq!(ask(&mut idle, "PING\n").as_deref(), Some("PONG"));
            let before = count.load(Ordering::Acquire);
            wait_until("a message is stored", || {
                count.load(Ordering::Acquire) > before
            });
            server.handle.change_lead();
            let mut rest = String::new();
            assert!(
                matches!(idle.read_line(&mut rest), Ok(0) | Err(_)),
                "{rest}"
            );
        }
        is_over.store(true, Ordering::Release);
        let stored = publishers.into_iter().map(|thread| thread.join().unwrap());
        stored.flatten().collect()
    });
    assert!(stored.len() >= CHANGES);
    let mut client = server.connect();
    let count = client.request("COUNT jobs");
    let count: usize = count.strip_prefix("COUNT ").unwrap().parse().unwrap();
    // A message can be stored although its publisher got no answer.
    assert!((stored.len()..=stored.len() + 3 * CHANGES).contains(&count));
    assert_eq!(client.request("SUB jobs"), "OK");
    let found: HashSet<String> = (0..count).map(|_| client.line()).collect();
    for text in &stored {
        assert!(found.contains(&format!("MSG {text}")), "{text} is lost");
    }
    server.stop();
}

#[test]
fn volatile_queues_end_with_the_lead() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    let mut client = server.connect();
    assert_eq!(client.request("PUB vivid text"), "STORED");
    assert_eq!(client.request("PUB quiet text"), "STORED");
    server.handle.change_lead();
    assert_eq!(client.line(), "");
    let mut client = server.connect();
    assert_eq!(client.request("COUNT vivid"), "COUNT 0");
    assert_eq!(client.request("COUNT quiet"), "COUNT 1");
    server.stop();
}

#[test]
fn operators_get_an_answer_while_the_lead_changes() {
    let dir = tempfile::tempdir().unwrap();
    let server = TestServer::start(config(dir.path()));
    let (declared, is_over) = (AtomicU64::new(0), AtomicBool::new(false));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            let mut operator = ControlClient::connect(dir.path()).unwrap();
            while !is_over.load(Ordering::Acquire) {
                let name = format!("queue-{}", declared.load(Ordering::Acquire));
                let vhost = "/".to_owned();
                let request = ControlRequest::Change(ChangeRequest::DeclareQueue {
                    vhost,
                    name,
                    arguments: serde_json::Map::new(),
                });
                match operator.call(&request, &mut |_| ()) {
                    Ok(_) => drop(declared.fetch_add(1, Ordering::AcqRel)),
                    Err(ControlClientError::Refused(_)) => {}
                    Err(error) => panic!("{error}"),
                }
            }
        });
        for _ in 0..CHANGES {
            server.handle.change_lead();
            let before = declared.load(Ordering::Acquire);
            wait_until("the operator goes on", || {
                declared.load(Ordering::Acquire) > before + 1
            });
        }
        is_over.store(true, Ordering::Release);
    });
    let declared = declared.into_inner();
    let mut operator = ControlClient::connect(dir.path()).unwrap();
    let request = ListRequest {
        name: Some("queue-".to_owned()),
        ..ListRequest::all(ListedObjects::Queues)
    };
    let listed = operator.call(&ControlRequest::List(request), &mut |_| ());
    // A queue can exist although its declaration got no answer.
    let total = listed.unwrap()["total"].as_u64().unwrap();
    let expected = declared..=declared + 1;
    assert!(
        declared > 0 && expected.contains(&total),
        "{declared}, but {total}"
    );
    server.stop();
}
