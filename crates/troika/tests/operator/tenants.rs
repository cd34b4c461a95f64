//! What operators see of the limits that clients meet, and how they limit a virtual host.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use crate::control::{done, json, troika};
use crate::http::{GUEST, call, send, start};
use crate::released_members::{row, rows, until};

const SMALL_LIMITS: &str = "listeners.mqtt = 0\nlisteners.stream = 0\nlisteners.stomp = 0\n\
    amqp.max_message_size = 10000\namqp.vhost_max = 1\nmqtt.max_packet_size = 10000\n\
    openwire.max_frame_size = 10000\nstomp.max_frame_size = 10000\nrocketmq.max_message_size = 10000\n\
    http.max_body_size = 10000\n";

fn port(dir: &Path, listener: &str) -> String {
    row(&json(dir, "status")["listeners"], "name", listener)["port"].to_string()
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
