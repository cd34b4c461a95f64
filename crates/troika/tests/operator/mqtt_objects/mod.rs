//! MQTT's sessions, subscriptions and retained messages in the commands, the HTTP API and the metrics.

pub mod device;

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use mqtt::Qos;
use rustix::process::Signal;
use serde_json::{Value, json};

use crate::access::{add_user, password};
use crate::control::{done, fails, fields, json as shown};
use crate::holding_consumer::listener;
use crate::http::{GUEST, call, send, start};
use crate::rabbitmqctl::answer_of;
use crate::server::OperatorServer;
use device::MqttDevice;

pub const WITH_MQTT: &str = "[listeners]\nmqtt = 0\n";

fn serve(dir: &Path) -> (OperatorServer, SocketAddr) {
    fs::write(dir.join("troika.toml"), WITH_MQTT).unwrap();
    start(dir)
}

fn column(rows: &Value, name: &str) -> Value {
    let rows = rows.as_array().unwrap().iter();
    rows.map(|row| row[name].clone()).collect()
}

#[test]
fn a_retained_message_for_many_devices_raises_no_alarm() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    // Less than a copy for each device, and more than a debug build needs with the pages of its program.
    let settings = format!("limits.memory_bytes = 140_000_000\n{WITH_MQTT}");
    fs::write(dir.join("troika.toml"), settings).unwrap();
    let (server, _) = start(dir);
    let firmware = "x".repeat(1 << 20);
    fs::write(dir.join("firmware"), &firmware).unwrap();
    let mut send = Command::new(env!("CARGO_BIN_EXE_troika"));
    send.args("send mqtt://firmware --retain --data-dir data".split(' '));
    send.stdin(fs::File::open(dir.join("firmware")).unwrap());
    let sent = send.current_dir(dir).output().unwrap();
    assert!(sent.status.success(), "{sent:?}");

    let address = listener(dir, "mqtt");
    let devices = (0..150).map(|it| MqttDevice::with_will(address, &format!("d{it}"), "gone"));
    let mut devices = Vec::from_iter(devices);
    // So they subscribe together on any machine.
    server.process.signal(Signal::STOP);
    for device in &mut devices {
        device.begin_subscription("firmware", Qos::AtMostOnce);
    }
    server.process.signal(Signal::CONT);
    // No device must wait until others have read theirs.
    for device in &mut devices {
        device.await_subscription();
        assert!(device.message().ends_with(&firmware));
    }
    assert!(!server.log().contains("memory alarm"), "{}", server.log());
}

#[test]
fn an_operator_sees_and_deletes_sessions_and_subscriptions() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = serve(dir);
    let mut device = MqttDevice::connect(dir, "dev/1");
    device.subscribe("v1.0/+", Qos::ExactlyOnce);
    device.subscribe("$share/g/jobs", Qos::AtLeastOnce);
    let _other = MqttDevice::connect(dir, "other");

    let explained = shown(dir, "explain mqtt://v1.0/a");
    assert_eq!(
        explained["queues"][0]["name"],
        "mqtt-subscription-dev/1qos1"
    );
    done(dir, "send mqtt://v1.0/a --qos 2 --body one");
    assert_eq!(device.message(), "v1.0/a 2 false one");
    for wrong in [
        "mqtt://a/#",
        "mqtt://$SYS/broker/a",
        "mqtt://a k",
        "mqtt://a\u{1}",
        "mqtt://a -H name=a\u{1}",
        "amq.topic k --retain",
    ] {
        fails(dir, &format!("send {wrong} --body x"), 2);
    }
    fails(dir, "send mqtt://nobody --body x", 1);

    let session = shown(dir, "mqtt session show dev/1");
    assert_eq!(
        fields(
            &session["session"],
            "connected version expiry_s subscriptions unacknowledged"
        ),
        [json!(true), json!("3.1.1"), json!(null), json!(2), json!(1)]
    );
    let filters = column(&session["subscriptions"], "filter");
    assert_eq!(filters, json!(["v1.0/+", "$share/g/jobs"]));
    let page = shown(dir, "mqtt session list --offset 1 --limit 1");
    assert_eq!(column(&page, "client_id"), json!(["other"]));
    let page = call(
        api,
        GUEST,
        "GET",
        "/troika/mqtt/sessions?page=1&name=dev",
        "",
    )
    .json();
    assert_eq!(column(&page["items"], "client_id"), json!(["dev/1"]));

    let connections = call(api, GUEST, "GET", "/connections?client=dev/1", "").json();
    assert_eq!(connections[0]["protocol"], "MQTT 3-1-1");
    assert_eq!(connections[0]["client_properties"]["client_id"], "dev/1");
    let listed = answer_of(
        dir,
        "rabbitmqctl list_mqtt_connections client_id clean_sess protocol",
    );
    let line = "| dev/1\tfalse\t{'MQTT', {3,1,1}}".to_owned();
    assert!(listed.contains(&line), "{listed:?}");
    let scrape = b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n";
    let metrics = send(listener(dir, "metrics"), scrape).body;
    for sample in [
        "connections{version=\"3.1.1\"} 2",
        "sessions 2",
        "subscriptions 2",
    ] {
        assert!(
            metrics.contains(&format!("troika_mqtt_{sample}")),
            "{sample}"
        );
    }

    fails(dir, "mqtt subscription delete dev/1 v1.0/#", 1);
    done(dir, "mqtt subscription delete dev/1 v1.0/+");
    device.await_close();
    let left = shown(dir, "mqtt subscription list");
    assert_eq!(column(&left, "filter"), json!(["$share/g/jobs"]));
    assert_eq!(shown(dir, "mqtt session delete dev/1")["messages"], 1);
    assert!(fails(dir, "mqtt session show dev/1", 1).contains("no MQTT session"));
    assert!(!MqttDevice::connect(dir, "dev/1").has_session);
}

#[test]
fn a_message_that_a_full_queue_refuses_reaches_nobody() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let _server = serve(dir);
    done(
        dir,
        "queue declare full --argument x-max-length=0 --argument x-overflow=reject-publish",
    );
    done(dir, "binding add amq.topic full --key refused");
    let mut device = MqttDevice::connect(dir, "dev");
    device.subscribe("#", Qos::AtLeastOnce);
    fails(dir, "send mqtt://refused --retain --body one", 1);
    assert_eq!(shown(dir, "mqtt retained list"), json!([]));
    done(dir, "send mqtt://taken --retain --body two");
    assert_eq!(device.message(), "taken 1 false two");
}

#[test]
fn retained_messages_are_only_for_users_who_may_read_their_topics() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = serve(dir);
    for topic in ["open/a", "open/b", "secret/a", "$own/a", "gone"] {
        done(
            dir,
            &format!("send mqtt://{topic} --retain --body of-{topic} -H unit=1"),
        );
    }
    done(dir, "send mqtt://gone --retain --body=");
    let message = shown(dir, "mqtt retained show secret/a");
    assert_eq!(
        fields(&message, "protocol payload"),
        ["MQTT", "of-secret/a"]
    );
    assert_eq!(message["properties"]["headers"]["unit"], "1");
    let mut device = MqttDevice::connect(dir, "dev");
    device.subscribe("secret/#", Qos::AtLeastOnce);
    assert_eq!(device.message(), "secret/a 1 true of-secret/a");

    add_user(dir, ("ann", "management", "wr"));
    add_user(dir, ("bob", "management", "w"));
    let keys = json!({"exchange": "amq.topic", "write": "^open.a$", "read": "^open"});
    let path = "/topic-permissions/%2F/ann";
    assert!(call(api, GUEST, "PUT", path, &keys.to_string()).status < 300);
    let ask = |user: &str, method, path: &str| {
        let login = BASE64.encode(format!("{user}:{}", password(user)));
        call(api, &login, method, &format!("/troika/mqtt/{path}"), "")
    };
    for (user, topics) in [("ann", json!(["open/a", "open/b"])), ("bob", json!([]))] {
        assert_eq!(
            column(&ask(user, "GET", "retained").json(), "topic"),
            topics
        );
    }
    for (user, method, path, status) in [
        ("ann", "GET", "retained/%2F/open%2Fa", 200),
        ("ann", "GET", "retained/%2F/secret%2Fa", 404),
        ("bob", "GET", "retained/%2F/open%2Fa", 404),
        ("bob", "DELETE", "retained/%2F/%23", 404),
        ("ann", "DELETE", "retained/%2F/%23", 401),
        ("ann", "DELETE", "retained/%2F/%2B%2Fa", 204),
        ("ann", "DELETE", "sessions/%2F/dev", 401),
        ("ann", "DELETE", "subscriptions/%2F/dev/secret%2F%23", 401),
    ] {
        assert_eq!(
            ask(user, method, path).status,
            status,
            "{user} {method} {path}"
        );
    }
    fails(dir, "mqtt retained delete a#", 2);
    assert_eq!(shown(dir, "mqtt retained delete #")["messages"], 2);
    let left = shown(dir, "mqtt retained list");
    assert_eq!(column(&left, "topic"), json!(["$own/a"]));
}

#[test]
fn the_commands_use_the_virtual_host_of_mqtt_and_its_rule_for_reserved_topics() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let settings = format!("{WITH_MQTT}[mqtt]\nvhost = 'iot'\n");
    fs::write(dir.join("troika.toml"), settings).unwrap();
    let (server, api) = start(dir);
    server.says("AMQP 1.0, MQTT");
    done(dir, "vhost add iot");
    let all = json!({"configure": ".*", "write": ".*", "read": ".*"}).to_string();
    assert!(call(api, GUEST, "PUT", "/permissions/iot/guest", &all).status < 300);
    let limit = r#"{"value": 1}"#;
    assert!(
        call(
            api,
            GUEST,
            "PUT",
            "/user-limits/guest/max-connections",
            limit
        )
        .status
            < 300
    );
    let first = MqttDevice::connect(dir, "dev");
    let mut device = MqttDevice::connect(dir, "dev");
    first.await_close();
    assert!(
        device.has_session,
        "a takeover needs no room under the limit"
    );

    device.subscribe("#", Qos::AtLeastOnce);
    assert_eq!(shown(dir, "explain mqtt://a")["queue_count"], 1);
    assert_eq!(shown(dir, "explain mqtt://a --vhost /")["queue_count"], 0);
    assert_eq!(shown(dir, "explain mqtt://$own/a")["queue_count"], 0);
    fails(dir, "send mqtt://$own/a --body one", 1);
    device.subscribe("$own/+", Qos::AtLeastOnce);
    done(dir, "send mqtt://$own/a --body two --retain");
    assert_eq!(device.message(), "$own/a 1 false two");
    assert_eq!(shown(dir, "mqtt retained show $own/a")["payload"], "two");
    assert!(done(dir, "mqtt retained list").contains("expires in s"));
    let page = shown(dir, "mqtt subscription list --offset 1 --limit 1");
    assert_eq!(column(&page, "filter"), json!(["$own/+"]));

    for topic in ["a", "b", "c"] {
        done(
            dir,
            &format!("send mqtt://{topic} --retain --body x --vhost /"),
        );
    }
    let path = "/troika/mqtt/retained?page=2&page_size=2&sort=name";
    let page = call(api, GUEST, "GET", path, "").json();
    assert_eq!(column(&page["items"], "topic"), json!(["c", "$own/a"]));
    assert_eq!(fields(&page, "total_count page_count"), [4, 2]);
    done(dir, "mqtt session delete dev");
    device.await_close();
}
