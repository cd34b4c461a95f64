//! The links of federation in RabbitMQ's routes, commands and gauge. The fields are those of RabbitMQ 4.3.6.

use serde_json::{Value, json};

use crate::bridges::{ctl_rows, metrics, once, put};
use crate::control::{done, fields, json as shown};
use crate::holding_consumer::listener;
use crate::http::{GUEST, call, start};
use crate::mqtt_objects::WITH_MQTT;
use crate::mqtt_objects::device::MqttDevice;
use crate::rabbitmqctl::answer_of;
use crate::server::free_address;
use crate::waiting::{Polling, until};

#[test]
fn links_are_listed_counted_and_restarted() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (dir, other) = (dir.path(), other.path());
    let ((_server, api), _peer) = (start(dir), start(other));
    let (peer, nobody) = (listener(other, "amqp"), free_address());
    let ctl = |line: &str| answer_of(dir, &format!("rabbitmqctl {line}"));
    let rows = |path: &str| -> Vec<Value> {
        let reply = call(api, GUEST, "GET", &format!("/federation-links{path}"), "");
        serde_json::from_str(&reply.body).unwrap()
    };
    let enable = "rabbitmq-plugins enable rabbitmq_federation rabbitmq_federation_management";
    assert!(!answer_of(dir, enable).pop().unwrap().starts_with("exit"));

    let up = json!({"uri": format!("amqp://guest:guest@{peer}"), "exchange": "far"});
    let down = json!({"uri": format!("amqp://guest:guest@{nobody}"), "reconnect-delay": 3600});
    for (name, value) in [("up", up), ("down", down)] {
        let reply = put(
            api,
            GUEST,
            &format!("federation-upstream/%2F/{name}"),
            &value,
        );
        assert_eq!(reply.status, 201, "{}", reply.body);
    }
    assert_eq!(rows(""), [] as [Value; 0]);
    let exchange = call(
        api,
        GUEST,
        "PUT",
        "/exchanges/%2F/fx",
        r#"{"type":"topic"}"#,
    );
    assert_eq!(exchange.status, 201);
    done(dir, "queue declare fq");
    ctl(r#"set_policy f ^f '{"federation-upstream-set":"all"}'"#);
    // Each link connects, and restarts, at its own time.
    let since = || {
        let mut links = Value::Null;
        until("both links run", || {
            links = once(dir, "up", "state", "running")["links"].take();
            [0, 1].iter().all(|at| links[at]["state"] == "running")
        });
        [0, 1].map(|at| links[at]["since_ms"].as_u64().unwrap())
    };
    let first = since();
    let failed = |link: &Value| link["state"] == "retrying";
    let polling = Polling::start();
    let reason = loop {
        let bridge = once(dir, "down", "state", "retrying");
        if bridge["links"].as_array().unwrap().iter().all(failed) {
            break bridge["reason"].clone();
        }
        assert!(polling.pause(), "{bridge}");
    };

    let mut links = rows("/%2F");
    let ids: Vec<Value> = links.iter_mut().map(|link| link["id"].take()).collect();
    for link in &mut links {
        assert!(link["timestamp"].take().as_str().unwrap() > "2025-01-01 00:00:00");
    }
    let (peer, nobody) = (format!("amqp://{peer}"), format!("amqp://{nobody}"));
    let mut expected = [
        json!({"upstream": "down", "uri": nobody, "status": "error", "error": reason,
            "type": "exchange", "exchange": "fx", "upstream_exchange": "fx"}),
        json!({"upstream": "down", "uri": nobody, "status": "error", "error": reason,
            "type": "queue", "queue": "fq", "upstream_queue": "fq", "consumer_tag": "federation-link-down"}),
        json!({"upstream": "up", "uri": peer, "status": "running",
            "type": "exchange", "exchange": "fx", "upstream_exchange": "far"}),
        json!({"upstream": "up", "uri": peer, "status": "running",
            "type": "queue", "queue": "fq", "upstream_queue": "fq", "consumer_tag": "federation-link-up"}),
    ];
    for link in &mut expected {
        (link["node"], link["vhost"]) = ("rabbit@localhost".into(), "/".into());
        (link["id"], link["timestamp"]) = (Value::Null, Value::Null);
    }
    assert_eq!(links, expected);
    let page = metrics(dir, "");
    for status in ["error", "running"] {
        let series = format!("rabbitmq_federation_links{{status=\"{status}\"}} 2\n");
        assert!(page.contains(&series), "{page}");
    }
    let ids_of = |rows: &[Value]| rows.iter().map(|row| row["id"].clone()).collect::<Vec<_>>();
    let listed = |line| ids_of(ctl_rows(dir, line).as_array().unwrap());
    assert_eq!(listed("federation_status"), ids);
    assert_eq!(listed("federation_status --only-down"), ids[..2]);
    assert_eq!(ids_of(&rows("/state/down")), ids[..2]);
    assert_eq!(ids_of(&rows("/%2F/state/down")), ids[..2]);

    // Only the named link starts again.
    let [exchange, queue] = [2, 3].map(|at| ids[at].as_str().unwrap());
    let restart = |id| format!("/federation-links/vhost/%2F/{id}/rabbit@localhost/restart");
    assert_eq!(
        call(api, GUEST, "DELETE", &restart(exchange), "").status,
        204
    );
    let second = since();
    assert!(second[0] > first[0] && second[1] == first[1]);
    ctl(&format!("restart_federation_link {queue}"));
    let third = since();
    assert!(third[0] == second[0] && third[1] > second[1]);
    assert_eq!(call(api, GUEST, "DELETE", &restart("none"), "").status, 404);
    assert_eq!(
        ctl("restart_federation_link none").pop().unwrap(),
        "exit 69"
    );
    let missing = call(api, GUEST, "GET", "/federation-links/none", "");
    assert_eq!(missing.status, 404);

    done(dir, "bridge pause up");
    let paused = rows("/state/down");
    assert_eq!(fields(&paused[3], "status error"), ["shutdown", "paused"]);
}

#[test]
fn a_subscription_with_a_long_key_gets_the_messages_of_the_upstream() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (dir, other) = (dir.path(), other.path());
    std::fs::write(dir.join("troika.toml"), WITH_MQTT).unwrap();
    let ((_server, api), _peer) = (start(dir), start(other));
    let up = json!({"uri": format!("amqp://guest:guest@{}", listener(other, "amqp"))});
    assert_eq!(
        put(api, GUEST, "federation-upstream/%2F/up", &up).status,
        201
    );
    let policy = r#"{"pattern": "^amq.topic$", "definition": {"federation-upstream-set": "all"}}"#;
    assert!(call(api, GUEST, "PUT", "/policies/%2F/f", policy).status < 300);
    let start = format!("a/{}", "é".repeat(200));
    let mut device = MqttDevice::connect(dir, "dev");
    device.subscribe(&format!("{start}/wanted"), mqtt::Qos::AtLeastOnce);
    until("the upstream has the binding", || {
        shown(other, &format!("explain mqtt://{start}/wanted"))["queue_count"] == 1
    });
    for end in ["other", "wanted"] {
        done(other, &format!("send mqtt://{start}/{end} --body {end}"));
    }
    assert_eq!(device.message(), format!("{start}/wanted 1 false wanted"));
}
