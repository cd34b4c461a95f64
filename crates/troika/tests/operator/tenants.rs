//! What operators see of the limits that clients meet, and how they limit a virtual host.

use std::fs;
use std::io::Write;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use crate::bridges::add_user;
use crate::control::{done, json, troika};
use crate::http::{GUEST, call, send, start};
use crate::released_members::{row, rows, until};
use crate::waiting::dial;

const SMALL_LIMITS: &str = "listeners.mqtt = 0\nlisteners.stream = 0\nlisteners.stomp = 0\n\
    amqp.max_message_size = 10000\namqp.vhost_max = 1\nmqtt.max_packet_size = 10000\n\
    openwire.max_frame_size = 10000\nstomp.max_frame_size = 10000\nrocketmq.max_message_size = 10000\n\
    http.max_body_size = 10000\n";

fn port(dir: &Path, listener: &str) -> String {
    row(&json(dir, "status")["listeners"], "name", listener)["port"].to_string()
}

#[test]
fn a_policy_counts_for_the_memory_of_its_policymaker() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (mut server, api) = start(dir);
    let ann = add_user(api, "ann", "policymaker", ".*");
    let definition = serde_json::json!({"federation-upstream-set": "x".repeat(100_000)});
    let policy = serde_json::json!({"pattern": "^x", "definition": definition}).to_string();
    let reply = call(api, &ann, "PUT", "/policies/%2F/p", &policy);
    assert_eq!(reply.status, 201, "{}", reply.body);
    let held = json(dir, "memory");
    assert!(row(&held["users"], "name", "ann")["bytes"].as_u64() > Some(100_000));
    server.process.end();
}

#[test]
fn status_log_and_metrics_name_the_limit_of_a_large_message() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::write(dir.join("troika.toml"), SMALL_LIMITS).unwrap();
    let (server, api) = start(dir);
    let expect = |key: &str, times: u64| {
        until(dir, "status", |status| {
            rows(&status["diagnosis"]["limits_met"])
                .any(|it| it["raised_by"] == key && it["times"] == times)
        });
        server.says(&format!("raised_by=\"{key}\""));
    };
    for (protocol, listener, key, times) in [
        ("amqp", "amqp", "amqp.max_message_size", 1),
        ("stream", "stream", "amqp.max_message_size", 2),
        ("openwire", "openwire", "openwire.max_frame_size", 1),
        ("stomp", "stomp", "stomp.max_frame_size", 1),
        ("mqtt", "mqtt", "mqtt.max_packet_size", 1),
        ("rocketmq", "nameserver", "rocketmq.max_message_size", 1),
    ] {
        let mut client = Command::new(env!("CARGO_BIN_EXE_troika"));
        client.args([
            "bench",
            protocol,
            "--queue",
            protocol,
            "--port",
            &port(dir, listener),
        ]);
        let output = client
            .args(["--quiet", "--fill=1", "--size=20000"])
            .output();
        println!("{output:?}");
        expect(key, times);
    }
    assert_eq!(
        call(api, GUEST, "PUT", "/vhosts/v", &" ".repeat(20_000)).status,
        400
    );
    expect("http.max_body_size", 1);
    assert!(!troika(dir, "vhost add second").status.success());
    expect("amqp.vhost_max", 1);

    server.says("user=\"guest\" vhost=\"/\" address=127.0.0.1:");
    let status = done(dir, "status");
    assert!(
        status.contains("by user guest in vhost /; amqp.max_message_size raises it"),
        "{status}"
    );
    let metrics: SocketAddr = format!("127.0.0.1:{}", port(dir, "metrics"))
        .parse()
        .unwrap();
    let page = send(metrics, b"GET /metrics HTTP/1.0\r\nHost: localhost\r\n\r\n").body;
    assert!(page.contains("troika_limits_met_total{limit=\"bytes of a message\"} 2"));
}

#[test]
fn each_tool_sets_the_limit_of_stored_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let file = "[[vhosts]]\nname = \"shop\"\nmax_stored_bytes = 5";
    fs::write(dir.join("troika.toml"), file).unwrap();
    let _server = start(dir);
    let limit = || row(&json(dir, "vhost list"), "name", "shop")["max_stored_bytes"].as_u64();
    assert_eq!(limit(), Some(5));
    done(
        dir,
        r#"rabbitmqctl set_vhost_limits -p shop {"max-stored-bytes":6}"#,
    );
    assert_eq!(limit(), Some(6));
    fs::write(dir.join("saved.json"), done(dir, "definitions export")).unwrap();
    done(dir, "vhost add shop --max-stored-bytes=-1");
    assert_eq!(limit(), None);
    done(dir, "definitions import saved.json");
    assert_eq!(limit(), Some(6));
}

#[test]
fn each_tool_sets_the_publish_rates() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let file = "[[vhosts]]\nname = \"shop\"\nmax_publish_rate = 5";
    fs::write(dir.join("troika.toml"), file).unwrap();
    let (_server, api) = start(dir);
    let rates = |list: &str, name: &str| {
        let all = json(dir, list);
        ["max_publish_rate", "max_publish_bytes_rate"]
            .map(|it| row(&all, "name", name)[it].as_u64())
    };
    let limits = || [rates("vhost list", "shop"), rates("user list", "ann")];
    add_user(api, "ann", "management", ".*");
    done(dir, "vhost add shop --max-publish-bytes-rate 6");
    done(
        dir,
        r#"rabbitmqctl set_user_limits ann {"max-publish-rate":7}"#,
    );
    let path = "/user-limits/ann/max-publish-bytes-rate";
    assert_eq!(call(api, GUEST, "PUT", path, r#"{"value":8}"#).status, 204);
    let all = [[Some(5), Some(6)], [Some(7), Some(8)]];
    assert_eq!(limits(), all);
    fs::write(dir.join("saved.json"), done(dir, "definitions export")).unwrap();
    done(
        dir,
        r#"rabbitmqctl set_vhost_limits -p shop {"max-publish-rate":9}"#,
    );
    done(dir, "user limits ann --max-publish-rate=-1");
    done(
        dir,
        "rabbitmqctl clear_user_limits ann max-publish-bytes-rate",
    );
    assert_eq!(limits(), [[Some(9), None], [None, None]]);
    done(dir, "definitions import saved.json");
    assert_eq!(limits(), all);
    done(dir, "vhost add / --max-publish-rate 0");
    let message =
        r#"{"routing_key":"k","properties":{},"payload":"x","payload_encoding":"string"}"#;
    let path = "/exchanges/%2F/amq.direct/publish";
    assert_eq!(call(api, GUEST, "POST", path, message).status, 503);
}

#[test]
fn only_the_limits_of_rabbitmq_take_any_negative_number() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    done(dir, "vhost add shop");
    for (limit, is_taken) in [("max-stored-bytes", false), ("max-queues", true)] {
        let flag = format!("vhost add shop --{limit}=-2");
        assert!(!troika(dir, &flag).status.success());
        let tool = format!(r#"rabbitmqctl set_vhost_limits -p shop {{"{limit}":-2}}"#);
        assert_eq!(troika(dir, &tool).status.success(), is_taken);
        let path = format!("/vhost-limits/shop/{limit}");
        let status = call(api, GUEST, "PUT", &path, r#"{"value":-2}"#).status;
        assert_eq!(status, if is_taken { 204 } else { 400 });
    }
    let command = "user limits guest --max-channels=-2";
    assert!(!troika(dir, command).status.success());
}

/// Waits until the limit was met so often, and returns its row.
#[track_caller]
pub fn await_limit(dir: &Path, limit: &str, times: u64) -> serde_json::Value {
    let status = until(dir, "status", |status| {
        rows(&status["diagnosis"]["limits_met"])
            .any(|it| it["limit"] == limit && it["times"] == times)
    });
    row(&status["diagnosis"]["limits_met"], "limit", limit).clone()
}

#[test]
fn the_limits_of_http_patterns_selectors_and_keys_are_counted() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    fs::write(dir.join("troika.toml"), "listeners.stomp = 0").unwrap();
    let (server, api) = start(dir);
    let long = "a".repeat(5000);
    let policy = format!(r#"{{"pattern":"{long}","definition":{{"max-length":1}}}}"#);
    let permission = format!(r#"{{"configure":"{long}","write":"","read":""}}"#);
    let filter = format!("/queues?page=1&use_regex=true&name={long}");
    let values = format!("[{}0]", "0,".repeat(100_000));
    for (method, path, body, limit, times) in [
        ("PUT", "/policies/%2F/p", &*policy, "size of a pattern", 1),
        (
            "PUT",
            "/permissions/%2F/guest",
            &permission,
            "size of a pattern",
            2,
        ),
        ("GET", &filter, "", "size of a pattern", 3),
        (
            "GET",
            "/queues?page=1&page_size=501",
            "",
            "page_size of an HTTP list",
            1,
        ),
        (
            "PUT",
            "/vhosts/v",
            &values,
            "JSON values of an HTTP request",
            1,
        ),
    ] {
        assert_eq!(call(api, GUEST, method, path, body).status, 400, "{limit}");
        assert_eq!(await_limit(dir, limit, times)["user"], "guest");
    }
    call(api, GUEST, "POST", "/login", &long);
    await_limit(dir, "bytes of an HTTP login", 1);
    call(api, &long.repeat(14), "GET", "/overview", "");
    await_limit(dir, "bytes of the head of an HTTP request", 1);
    server.says("bytes of the head of an HTTP request");
    for (uri, limit) in [
        (long.clone(), "size or number of the URIs of a bridge"),
        (long.repeat(4), "bytes of the definition of a bridge"),
    ] {
        let upstream = format!(r#"{{"value":{{"uri":"amqp://{uri}"}}}}"#);
        let path = "/parameters/federation-upstream/%2F/up";
        assert_eq!(call(api, GUEST, "PUT", path, &upstream).status, 400);
        assert_eq!(await_limit(dir, limit, 1)["subject"], "up");
    }

    let stomp: SocketAddr = format!("127.0.0.1:{}", port(dir, "stomp")).parse().unwrap();
    let (mut socket, selector) = (dial(stomp), "(".repeat(200));
    let frames = format!(
        "CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\n\n\0\
         SUBSCRIBE\nid:1\ndestination:/queue/q\nselector:{selector}\n\n\0"
    );
    socket.write_all(frames.as_bytes()).unwrap();
    assert_eq!(await_limit(dir, "size of a selector", 1)["user"], "guest");

    let exchange = r#"{"type":"x-message-deduplication","arguments":{"x-cache-size":2}}"#;
    assert_eq!(
        call(api, GUEST, "PUT", "/exchanges/%2F/once", exchange).status,
        201
    );
    call(api, GUEST, "PUT", "/queues/%2F/out", r#"{"durable":true}"#);
    call(api, GUEST, "POST", "/bindings/%2F/e/once/q/out", "{}");
    for key in 0..3 {
        publish(
            api,
            "%2F/once",
            &format!(r#""x-deduplication-header":"{key}""#),
            "",
        );
    }
    let met = await_limit(dir, "de-duplication keys of a destination", 1);
    assert_eq!(met["raised_by"], "x-cache-size");
}

fn publish(api: SocketAddr, exchange: &str, headers: &str, payload: &str) {
    let body = format!(
        r#"{{"routing_key":"k","properties":{{"headers":{{{headers}}}}},"payload":"{payload}","payload_encoding":"string"}}"#
    );
    let reply = call(
        api,
        GUEST,
        "POST",
        &format!("/exchanges/{exchange}/publish"),
        &body,
    );
    assert_eq!(reply.status, 200, "{}", reply.body);
}

#[test]
fn delayed_messages_fill_a_virtual_host_also_after_a_restart_until_they_are_cancelled() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (server, api) = start(dir);
    done(dir, "vhost add shop --max-stored-bytes 10000");
    let all = r#"{"configure":".*","write":".*","read":".*"}"#;
    call(api, GUEST, "PUT", "/permissions/shop/guest", all);
    let exchange =
        r#"{"type":"x-delayed-message","durable":true,"arguments":{"x-delayed-type":"direct"}}"#;
    assert_eq!(
        call(api, GUEST, "PUT", "/exchanges/shop/later", exchange).status,
        201
    );
    call(api, GUEST, "PUT", "/queues/shop/q", r#"{"durable":true}"#);
    let key = r#"{"routing_key":"k"}"#;
    call(api, GUEST, "POST", "/bindings/shop/e/later/q/q", key);
    publish(
        api,
        "shop/later",
        r#""x-delay":86400000"#,
        &"x".repeat(10_000),
    );
    let await_full = |is_full: bool| {
        until(dir, "status", |it| {
            it.to_string().contains("it has reached max-stored-bytes") == is_full
        });
    };
    await_full(true);
    publish(api, "%2F/amq.direct", "", "another tenant");
    let status = troika(dir, "status").stdout;
    assert!(String::from_utf8_lossy(&status).contains("`troika scheduled cancel`"));
    assert_eq!(
        row(&json(dir, "disk")["owners"], "kind", "scheduled")["vhost"],
        "shop"
    );
    let message = r#"{"routing_key":"q","properties":{},"payload":"","payload_encoding":"string"}"#;
    let refused = call(api, GUEST, "POST", "/exchanges/shop/later/publish", message);
    assert!(refused.status == 503 && refused.body.contains("max-stored-bytes"));
    server.says("user=\"guest\" vhost=\"shop\"");
    drop(server);
    let (server, api) = start(dir);
    await_full(true);
    done(dir, "scheduled cancel --all --vhost shop");
    await_full(false);
    server.says("max-stored-bytes no longer blocks publishers");
    publish(api, "shop/amq.direct", "", "again");

    publish(
        api,
        "shop/later",
        r#""x-delay":86400000"#,
        &"x".repeat(10_000),
    );
    await_full(true);
    assert_eq!(
        call(api, GUEST, "DELETE", "/exchanges/shop/later", "").status,
        204
    );
    await_full(false);
}
