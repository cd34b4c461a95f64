//! The ways of messages, as the console draws them.

use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::bridges::{add_user, put, shovel};
use crate::control::done;
use crate::holding_consumer::HoldingConsumer;
use crate::http::{GUEST, call, start};
use crate::waiting::Polling;

fn graph(api: SocketAddr, login: &str, query: &str) -> Value {
    let path = format!("/troika/topology/%2F?{query}");
    let reply = call(api, login, "GET", &path, "");
    assert_eq!(reply.status, 200, "{}", reply.body);
    reply.json()
}

fn nodes<'a>(graph: &'a Value, kind: &str) -> Vec<&'a Value> {
    let all = graph["nodes"].as_array().unwrap().iter();
    all.filter(|node| node["kind"] == kind).collect()
}

#[test]
fn ten_thousand_queues_are_folded_and_each_can_be_found() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let names = || (0..10_000).map(|number| format!("device.{number}"));
    let queue = |name| json!({"name": name, "durable": true});
    let binding = |name| {
        json!({
            "source": "amq.direct", "destination": name, "destination_type": "queue", "routing_key": name,
        })
    };
    let definitions = json!({
        "queues": Vec::from_iter(names().map(queue)),
        "bindings": Vec::from_iter(names().map(binding)),
    });
    let body = definitions.to_string();
    assert!(call(api, GUEST, "POST", "/definitions/%2F", &body).status < 300);

    let whole = graph(api, GUEST, "");
    assert!(whole.to_string().len() < 20_000, "{whole}");
    let queues = nodes(&whole, "queue").into_iter();
    let counts = queues.map(|node| node["folded"].as_u64().unwrap_or(1));
    assert_eq!(counts.sum::<u64>(), 10_000);

    for query in ["name=device.7777", "focus=queue:device.7777"] {
        let found = graph(api, GUEST, query);
        let edges = found["edges"].as_array().unwrap();
        assert_eq!(edges.len(), 1, "{found}");
        assert_eq!(edges[0]["from"], "exchange:amq.direct");
        assert_eq!(edges[0]["keys"], json!(["device.7777"]));
    }
    let too_many = call(api, GUEST, "GET", "/troika/topology/%2F?limit=101", "");
    assert_eq!(too_many.status, 400);
}

#[test]
fn a_user_sees_only_what_the_lists_show() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let ann = add_user(api, "ann", "management", ".*");
    call(api, GUEST, "PUT", "/vhosts/hidden", "{}");
    call(api, GUEST, "PUT", "/queues/%2F/q", r#"{"durable":true}"#);
    let local = shovel("from", "amqp://", "to");
    assert_eq!(put(api, GUEST, "shovel/%2F/planted", &local).status, 201);
    done(dir.path(), "send queue://q --body held");
    let _consumer = HoldingConsumer::hold(dir.path(), "q", 1);

    let is_named = |node: &&Value| node["name"] != "";
    let polling = Polling::start();
    while !nodes(&graph(api, GUEST, ""), "consumer")
        .iter()
        .any(is_named)
    {
        assert!(polling.pause(), "no consumer");
    }
    assert_eq!(nodes(&graph(api, GUEST, ""), "bridge").len(), 1);
    let seen = graph(api, &ann, "");
    let consumers = nodes(&seen, "consumer");
    assert!(!consumers.is_empty() && !consumers.iter().any(is_named));
    assert!(!seen.to_string().contains("planted"), "{seen}");
    let hidden = call(api, &ann, "GET", "/troika/topology/hidden", "");
    assert_eq!(hidden.status, 404, "{}", hidden.body);
}
