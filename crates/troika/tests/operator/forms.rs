//! A change through the HTTP API overwrites nothing unasked, and leaves an administrator who can log in.

use std::net::SocketAddr;

use serde_json::json;

use crate::bridges::add_user;
use crate::http::{GUEST, call, send, start};

/// A path, the path that shows its object if that is another one, and two bodies.
const OBJECTS: &str = r#"
/users/ann - {"password":"a","tags":""} {"password":"a","tags":"monitoring"}
/vhosts/v - {"description":"a"} {"description":"b"}
/permissions/v/ann - {"configure":"","write":"","read":"a"} {"configure":"","write":"","read":"b"}
/topic-permissions/v/ann /topic-permissions/v/ann/amq.topic
    {"exchange":"amq.topic","write":"","read":"a"}
    {"exchange":"amq.topic","write":"","read":"b"}
/policies/v/p -
    {"pattern":"a","definition":{"max-length":1}}
    {"pattern":"a","definition":{"max-length":1,"expires":9000}}
/operator-policies/v/p - {"pattern":"a","definition":{"max-length":1}} {"pattern":"b","definition":{"max-length":1}}
/parameters/federation-upstream/v/u /troika/bridges/v/federation-upstream/u
    {"value":{"uri":"amqp://","queue":"a"}}
    {"value":{"uri":"amqp://","queue":"b"}}
/troika/topics/%2F/t - {"queues":4} {"queues":8}
/troika/groups/%2F/g - {"retries":1} {"retries":2}
"#;

/// `done`, or the kind of the error.
fn put_if(api: SocketAddr, condition: &str, path: &str, body: &str) -> String {
    let request = format!(
        "PUT /api{path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nAuthorization: Basic {GUEST}\r\n\
         {condition}\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let reply = send(api, request.as_bytes());
    if reply.status < 300 {
        return "done".to_owned();
    }
    assert_eq!(reply.status, 412, "{path}: {}", reply.body);
    reply.json()["error"].as_str().unwrap().to_owned()
}

#[test]
fn a_conditional_change_needs_a_free_name_or_the_version_that_was_read() {
    const NEW: &str = "If-None-Match: *";
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let words = Vec::from_iter(OBJECTS.split_whitespace());
    for &[path, shown, first, second] in words.as_chunks::<4>().0 {
        let read = || {
            let reply = call(
                api,
                GUEST,
                "GET",
                if shown == "-" { path } else { shown },
                "",
            );
            format!("If-Match: {}", reply.header("etag").expect(path))
        };
        assert_eq!(put_if(api, "If-Match: *", path, first), "deleted", "{path}");
        assert_eq!(put_if(api, NEW, path, first), "done", "{path}");
        let old = read();
        assert_eq!(put_if(api, NEW, path, second), "exists", "{path}");
        assert_eq!(put_if(api, &old, path, second), "done", "{path}");
        let new = read();
        assert_eq!(put_if(api, &old, path, first), "changed", "{path}");
        assert_eq!(read(), new, "{path}");
    }
    for (path, body) in [
        ("/queues/v/q", r#"{"durable":true}"#),
        ("/exchanges/v/x", r#"{"type":"topic"}"#),
        (
            "/troika/users/ann/secret-key",
            r#"{"secret_key":"a long key"}"#,
        ),
    ] {
        assert_eq!(put_if(api, NEW, path, body), "done", "{path}");
        assert_eq!(put_if(api, NEW, path, body), "exists", "{path}");
    }
    for path in [
        "/user-limits/ann/max-channels",
        "/vhost-limits/v/max-queues",
    ] {
        assert_eq!(put_if(api, NEW, path, r#"{"value":5}"#), "done");
        assert_eq!(
            put_if(api, "If-Match: \"5\"", path, r#"{"value":6}"#),
            "done"
        );
        assert_eq!(
            put_if(api, "If-Match: \"5\"", path, r#"{"value":7}"#),
            "changed"
        );
    }
}

#[test]
fn the_last_administrator_keeps_its_login() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let ops = add_user(api, "ops", "administrator", ".*");
    assert_eq!(call(api, GUEST, "DELETE", "/users/guest", "").status, 204);

    let without_tag = json!({"name": "ops", "password": "p", "tags": "monitoring"});
    let without_password = json!({"name": "ops", "tags": "administrator"});
    let emptied = json!({"name": "ops", "password_hash": "", "tags": "administrator"});
    let disabled =
        json!({"name": "ops", "password": "p", "tags": "administrator", "disabled": true});
    for (method, path, body) in [
        ("PUT", "/users/ops", without_tag.clone()),
        ("PUT", "/users/ops", without_password.clone()),
        (
            "POST",
            "/troika/definitions/preview",
            json!({"users": [without_tag]}),
        ),
        ("POST", "/definitions", json!({"users": [without_tag]})),
        ("POST", "/definitions", json!({"users": [without_password]})),
        ("POST", "/definitions", json!({"users": [disabled]})),
        (
            "POST",
            "/troika/definitions/apply",
            json!({"users": [emptied]}),
        ),
    ] {
        let reply = call(api, &ops, method, path, &body.to_string());
        let is_refused = reply.status >= 400 && reply.body.contains("administrator");
        assert!(is_refused, "{method} {path} {body}: {}", reply.body);
        assert_eq!(call(api, &ops, "GET", "/users", "").status, 200, "{path}");
    }

    let older = json!({"users": [{"name": "ops", "password": "older", "tags": "administrator"}]});
    let preview = call(
        api,
        &ops,
        "POST",
        "/troika/definitions/preview",
        &older.to_string(),
    );
    let fields = json!([{"field": "password_hash", "old": "****", "new": "****"}]);
    assert_eq!(preview.json()["objects"][0]["fields"], fields);
    // As in RabbitMQ.
    assert_eq!(call(api, &ops, "DELETE", "/users/ops", "").status, 204);
}
