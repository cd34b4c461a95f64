//! JMS topics, as operators see them.

use std::io::{Read, Write};
use std::net::SocketAddr;

use serde_json::json;

use crate::http::{GUEST, call, start};
use crate::server::OperatorServer;
use crate::waiting::dial;

#[test]
fn a_topic_with_a_durable_subscriber_is_shown_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = OperatorServer::start(dir.path(), "log", &["--stomp-port", "0"]);
    let ready = server.line();
    let mut words = ready.split_whitespace();
    let address = words.find_map(|word| word.strip_prefix("stomp="));
    let mut client = dial(address.unwrap().parse::<SocketAddr>().unwrap());
    let frames = "CONNECT\nclient-id:archive\n\n\0\
                  SUBSCRIBE\ndestination:/topic/prices\nactivemq.subscriptionName:all\nack:client\n\n\0\
                  SEND\ndestination:/topic/prices\npersistent:true\n\n7\0DISCONNECT\nreceipt:1\n\n\0";
    client.write_all(frames.as_bytes()).unwrap();
    let mut answers = String::new();
    client.read_to_string(&mut answers).unwrap();
    assert!(answers.contains("RECEIPT\n"), "{answers}");
    drop(server);

    let (_server, api) = start(dir.path());
    let reply = call(api, GUEST, "GET", "/troika/topics/%2F/prices", "");
    assert_eq!(reply.status, 200, "{}", reply.body);
    let shown = reply.json();
    let subscriber = ["client", "subscription", "ready"].map(|name| &shown["subscribers"][0][name]);
    assert_eq!(json!(subscriber), json!(["archive", "all", 1]));
}
