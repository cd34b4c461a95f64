//! What operators see of bridges and do with them: status, rights and passwords, over every interface.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use crate::control::{done, fails, fields, json as shown};
use crate::holding_consumer::listener;
use crate::http::{GUEST, Reply, call, send, start};
use crate::rabbitmqctl::answer_of;
use crate::server::free_address;
use crate::verdict::finding;
use crate::waiting::Polling;

/// No output may contain it.
const PASSWORD: &str = "planted-sesame";

pub fn put(api: SocketAddr, login: &str, path: &str, value: &Value) -> Reply {
    let body = json!({ "value": value }).to_string();
    call(api, login, "PUT", &format!("/parameters/{path}"), &body)
}

pub fn shovel(source: &str, target_uri: &str, target: &str) -> Value {
    json!({"src-uri": "amqp://", "src-queue": source, "dest-uri": target_uri, "dest-queue": target})
}

/// Waits until a field of a bridge has this value, and returns the bridge.
pub fn once(dir: &Path, name: &str, field: &str, value: impl Into<Value>) -> Value {
    let (polling, value) = (Polling::start(), value.into());
    loop {
        let bridge = shown(dir, &format!("bridge show {name}"));
        if bridge[field] == value {
            return bridge;
        }
        assert!(polling.pause(), "{field} is not {value}: {bridge}");
    }
}

pub fn metrics(dir: &Path, page: &str) -> String {
    let request = format!("GET /metrics{page} HTTP/1.0\r\n\r\n");
    send(listener(dir, "metrics"), request.as_bytes()).body
}

/// The rows that a command of `rabbitmqctl` prints as JSON.
pub fn ctl_rows(dir: &Path, line: &str) -> Value {
    let lines = answer_of(dir, &format!("rabbitmqctl {line} --formatter json"));
    let text: String = lines.iter().map(|line| &line[1..]).collect();
    serde_json::from_str(&text).unwrap_or_else(|_| panic!("{lines:?}"))
}

pub fn add_user(api: SocketAddr, name: &str, tags: &str, pattern: &str) -> String {
    let user = json!({"password": PASSWORD, "tags": tags});
    let permission = json!({"configure": pattern, "write": pattern, "read": pattern});
    for (path, body) in [("users", user), ("permissions/%2F", permission)] {
        let path = format!("/{path}/{name}");
        let reply = call(api, GUEST, "PUT", &path, &body.to_string());
        assert_eq!(reply.status, 201, "{}", reply.body);
    }
    BASE64.encode(format!("{name}:{PASSWORD}"))
}

#[test]
fn a_shovel_is_watched_paused_and_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    done(
        dir,
        &format!("bridge add s {}", shovel("a", "amqp://", "b")),
    );
    once(dir, "s", "state", "running");
    done(dir, "send queue://a --body one");
    once(dir, "s", "forwarded", 1);
    assert!(done(dir, "bridge show s").contains("queue \"b\""));

    // The fields of RabbitMQ 4.3.6.
    let mut status = call(api, GUEST, "GET", "/shovels/%2F", "").json()[0].take();
    let timestamp = status["timestamp"].take();
    assert!(timestamp.as_str().unwrap() > "2025-01-01 00:00:00");
    let expected = json!({
        "node": "rabbit@localhost", "timestamp": null, "name": "s", "vhost": "/", "type": "dynamic",
        "state": "running", "blocked_status": "running", "pending": 0, "forwarded": 1,
        "remaining": "unlimited", "remaining_unacked": "unlimited",
        "src_uri": "amqp://", "src_protocol": "amqp091", "src_queue": "a",
        "dest_uri": "amqp://", "dest_protocol": "amqp091", "dest_queue": "b",
    });
    assert_eq!(status, expected);
    let row = &ctl_rows(dir, "shovel_status")[0];
    let found = fields(row, "state source_queue last_changed forwarded");
    assert_eq!(found, [json!("running"), json!("a"), timestamp, json!(1)]);
    assert!(metrics(dir, "").contains("rabbitmq_shovel_dynamic{status=\"running\"} 1\n"));
    let series = r#"troika_bridge_forwarded_total{vhost="/",kind="shovel",bridge="s",link=""} 1"#;
    assert!(metrics(dir, "/bridges").contains(series));
    assert!(fails(dir, "bridge skip s", 1).contains("refuses a message"));

    done(dir, "bridge pause s");
    once(dir, "s", "state", "paused");
    done(dir, "send queue://a --body two");
    server.process.end();
    let (_server, api) = start(dir);
    let status = call(api, GUEST, "GET", "/shovels", "").json();
    assert_eq!(fields(&status[0], "state reason"), ["terminated", "paused"]);
    assert!(fails(dir, "bridge restart s", 1).contains("is paused"));
    let ready = call(api, GUEST, "GET", "/queues/%2F/a", "").json();
    assert_eq!(ready["messages_ready"], 1);
    let resumed = call(
        api,
        GUEST,
        "POST",
        "/troika/bridges/%2F/shovel/s/resume",
        "",
    );
    assert_eq!(resumed.status, 204);
    once(dir, "s", "forwarded", 1);

    for (method, path, status) in [
        ("GET", "/shovels/none", 404),
        ("GET", "/shovels/vhost/%2F/s", 200),
        ("GET", "/shovels/vhost/%2F/none", 404),
        ("DELETE", "/shovels/vhost/%2F/s/restart", 204),
        ("DELETE", "/shovels/vhost/%2F/none/restart", 404),
        ("DELETE", "/shovels/vhost/%2F/none", 204),
        ("POST", "/troika/bridges/%2F/shovel/s/other", 404),
        ("DELETE", "/shovels/vhost/%2F/s", 204),
        ("GET", "/troika/bridges/%2F/shovel/s", 404),
    ] {
        let reply = call(api, GUEST, method, path, "");
        assert_eq!(reply.status, status, "{method} {path}: {}", reply.body);
    }

    let mut internal = shovel("a", "amqp://", "b");
    internal["internal"] = true.into();
    assert_eq!(put(api, GUEST, "shovel/%2F/i", &internal).status, 201);
    let exit = |line: &str| answer_of(dir, &format!("rabbitmqctl {line}")).pop();
    assert_eq!(exit("delete_shovel i").unwrap(), "exit 69");
    let deleted = exit("delete_shovel --force i");
    assert_eq!(deleted.unwrap(), "| Deleting shovel i in vhost /");
    assert_eq!(exit("restart_shovel i").unwrap(), "exit 69");
}

#[test]
fn a_password_is_kept_and_never_shown() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (dir, other) = (dir.path(), other.path());
    fs::write(dir.join("troika.toml"), "log.audit_file = \"audit\"\n").unwrap();
    let ((server, api), (_peer, peer_api)) = (start(dir), start(other));
    add_user(peer_api, "ann", "", ".*");
    let peer = listener(other, "amqp");
    let to = |at: SocketAddr| shovel("a", &format!("amqp://ann:{PASSWORD}@{at}"), "b");
    let set = |name: &str, value: &str| {
        answer_of(
            dir,
            &format!("rabbitmqctl set_parameter shovel {name} '{value}'"),
        )
        .join("\n")
    };
    let mut output = set("s", &to(peer).to_string());
    once(dir, "s", "state", "running");

    // A form that comes back with the mask and another change keeps the password.
    let mut value = call(api, GUEST, "GET", "/parameters/shovel/%2F/s", "").json()["value"].take();
    assert_eq!(value["dest-uri"], format!("amqp://ann:****@{peer}"));
    value["src-queue"] = "c".into();
    assert_eq!(put(api, GUEST, "shovel/%2F/s", &value).status, 204);
    done(dir, "queue declare c");
    done(dir, "send queue://c --body one");
    once(dir, "s", "forwarded", 1);

    // An export has no password, so its bridge arrives paused.
    let export = call(api, GUEST, "GET", "/definitions/%2F", "").body;
    let imported = call(peer_api, GUEST, "POST", "/definitions/%2F", &export);
    assert!(imported.body.contains("it is paused"), "{}", imported.body);
    once(other, "s", "state", "paused");
    assert!(fails(other, "bridge resume s", 1).contains("with the password"));

    output += &set("down", &to(free_address()).to_string());
    let reason = once(dir, "down", "state", "retrying")["reason"].clone();
    assert_eq!(finding(dir, "bridge_fails")["reason"], reason);
    let wrong = to(peer).to_string();
    for wrong in [
        wrong.replace("dest-queue", "dest-kew"),
        wrong.replace("ann:", "ann:/"),
        wrong.replace("\"dest-uri\":", "\"dest-uris\":"),
        wrong.replace('}', ""),
    ] {
        let refusal = set("wrong", &wrong);
        assert!(refusal.ends_with("exit 69"), "{refusal}");
        output += &refusal;
    }
    for path in [
        "/parameters",
        "/definitions",
        "/shovels",
        "/shovels/vhost/%2F/s",
        "/troika/bridges",
        "/troika/changes",
        "/troika/report",
        "/connections",
    ] {
        let reply = call(api, GUEST, "GET", path, "");
        assert_eq!(reply.status, 200, "{path}");
        output += &reply.body;
    }
    for words in ["bridge list", "bridge show s", "bridge show down"] {
        output += &done(dir, words);
    }
    output += &ctl_rows(dir, "list_parameters").to_string();
    output += &metrics(dir, "/bridges");
    output += &server.log();
    let audit = dir.join("audit");
    output += &fs::read_to_string(audit).unwrap();
    assert!(!output.contains(PASSWORD), "{output}");
}

#[test]
fn a_policymaker_needs_permissions_and_an_allow_list() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    let ann = add_user(api, "ann", "policymaker", "^(own|amq\\.default)");
    done(dir, "vhost add hidden");
    let hidden = shovel("a", "amqp://", "b");
    assert_eq!(put(api, GUEST, "shovel/hidden/s", &hidden).status, 201);
    let (listed, unlisted) = (free_address(), free_address());
    let refusal = |api, source: &str, uri: &str| {
        let reply = put(api, &ann, "shovel/%2F/s", &shovel(source, uri, "own.b"));
        assert_eq!(reply.status, 400, "{uri}");
        reply.body
    };
    assert!(refusal(api, "other", "amqp://").contains("permission for"));
    assert!(refusal(api, "own.a", "amqp:///hidden").contains("may not connect"));
    assert!(refusal(api, "own.a", &format!("amqp://{listed}")).contains("bridges.allow"));
    let own = shovel("own.a", "amqp://", "own.b");
    assert_eq!(put(api, &ann, "shovel/%2F/s", &own).status, 201);
    let seen = call(api, &ann, "GET", "/troika/bridges", "").json();
    assert_eq!(seen.as_array().unwrap().len(), 1);
    assert_eq!(fields(&seen[0], "vhost creator"), ["/", "ann"]);
    server.process.end();

    let allow = format!("bridges.allow = [\"{listed}\"]\n");
    fs::write(dir.join("troika.toml"), allow).unwrap();
    let (_server, api) = start(dir);
    assert!(refusal(api, "own.a", &format!("amqp://{unlisted}")).contains("does not list"));
    let remote = shovel("own.a", &format!("amqp://ann:{PASSWORD}@{listed}"), "own.b");
    assert_eq!(put(api, &ann, "shovel/%2F/s", &remote).status, 204);
}

#[test]
fn a_policymakers_bridge_logs_in_at_this_machine_only_as_its_creator() {
    const REFUSAL: &str = "only an administrator may choose another login";
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::write(dir.join("troika.toml"), "bridges.allow = ['127.0.0.0/8']\n").unwrap();
    let (_server, api) = start(dir);
    let (amqp, openwire) = (listener(dir, "amqp"), listener(dir, "openwire"));
    let ann = add_user(api, "ann", "policymaker", ".*");
    let as_guest = shovel("a", &format!("amqp://guest:guest@{amqp}"), "b");
    let mut anonymous = shovel("a", &format!("tcp://nobody:x@{openwire}"), "b");
    anonymous["dest-protocol"] = "openwire".into();
    for (path, value) in [
        ("shovel/%2F/s", &as_guest),
        ("shovel/%2F/s", &anonymous),
        (
            "federation-upstream/%2F/u",
            &json!({"uri": format!("amqp://{amqp}")}),
        ),
    ] {
        let reply = put(api, &ann, path, value);
        assert!(
            reply.status == 400 && reply.body.contains(REFUSAL),
            "{}",
            reply.body
        );
    }
    let own = shovel("a", &format!("amqp://ann:{PASSWORD}@{amqp}"), "b");
    assert_eq!(put(api, &ann, "shovel/%2F/s", &own).status, 201);
    once(dir, "s", "state", "running");

    // A stored definition is checked at each attempt, and a running link when its creator loses the tag.
    set_tags(api, "ann", "administrator");
    assert_eq!(put(api, &ann, "shovel/%2F/t", &as_guest).status, 201);
    once(dir, "t", "state", "running");
    set_tags(api, "ann", "policymaker");
    let polling = Polling::start();
    while !shown(dir, "bridge show t")["reason"]
        .to_string()
        .contains(REFUSAL)
    {
        assert!(polling.pause(), "the link goes on as guest");
    }
}

fn set_tags(api: SocketAddr, name: &str, tags: &str) {
    let user = json!({"password": PASSWORD, "tags": tags}).to_string();
    assert_eq!(
        call(api, GUEST, "PUT", &format!("/users/{name}"), &user).status,
        204
    );
}

#[test]
fn a_test_logs_in_where_a_bridge_may_and_changes_nothing() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    let (peer, closed) = (listener(dir, "amqp"), free_address());
    let ann = add_user(api, "ann", "policymaker", ".*");
    let bob = add_user(api, "bob", "management", ".*");
    let test = |login: &str, uri: String| {
        let body = json!({"value": shovel("a", &uri, "b")}).to_string();
        let path = "/troika/bridges/%2F/shovel/s/test";
        let reply = call(api, login, "POST", path, &body);
        assert!(!reply.body.contains(PASSWORD), "{}", reply.body);
        reply
    };
    for (uri, code) in [
        (format!("amqp://ann:{PASSWORD}@{peer}"), Value::Null),
        (format!("amqp://ann:no@{peer}"), json!("login_refused")),
        (format!("amqp://{closed}"), json!("connection_refused")),
    ] {
        let rows = test(GUEST, uri).json();
        assert_eq!(rows[0]["end"], "target", "{rows}");
        assert_eq!(rows[0]["fault"]["code"], code, "{rows}");
    }
    // Without `bridges.allow`, an open port and a closed one are alike.
    for address in [peer, closed] {
        let refused = test(&ann, format!("amqp://{address}"));
        assert!(refused.body.contains("bridges.allow"), "{}", refused.body);
    }
    assert_eq!(test(&bob, "amqp://".into()).status, 401);
    for path in ["/troika/bridges", "/queues"] {
        assert_eq!(call(api, GUEST, "GET", path, "").json(), json!([]));
    }

    let failing = shovel("a", &format!("amqp://{closed}"), "b");
    assert_eq!(put(api, GUEST, "shovel/%2F/s", &failing).status, 201);
    let fault = json!({"code": "connection_refused", "end": "target"});
    once(dir, "s", "fault", fault);
}

#[test]
fn an_import_creates_queues_before_the_shovels_that_would_declare_them() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    // Several slices of the import precede the queue of the shovel.
    let names = (0..600)
        .map(|number| number.to_string())
        .chain(["b".into()]);
    let queue = |name| json!({"name": name, "durable": true, "arguments": {"x-max-length": 7}});
    let definitions = json!({
        "parameters": [{"component": "shovel", "name": "s", "value": shovel("a", "amqp://", "b")}],
        "queues": names.map(queue).collect::<Vec<_>>(),
    });
    let imported = call(
        api,
        GUEST,
        "POST",
        "/definitions/%2F",
        &definitions.to_string(),
    );
    assert_eq!(imported.status, 204, "{}", imported.body);
    once(dir, "s", "state", "running");
    let target = call(api, GUEST, "GET", "/queues/%2F/b", "").json();
    assert_eq!(target["arguments"]["x-max-length"], 7);
}
