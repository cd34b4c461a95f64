//! Operators list and cancel the scheduled messages of all protocols.

use std::io::{Read, Write};

use serde_json::{Value, json};

use crate::control::{done, fails, json as shown, troika};
use crate::holding_consumer::listener;
use crate::http::{GUEST, call, start, start_at};
use crate::jms_producer::send_scheduled;
use crate::losses::{send_delayed, send_with_property};
use crate::server::OperatorServer;
use crate::waiting::{dial, until};

fn column(rows: &Value, name: &str) -> Vec<Value> {
    let rows = rows.as_array().unwrap().iter();
    rows.map(|row| row[name].clone()).collect()
}

#[test]
fn scheduled_messages_are_listed_and_cancelled() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (server, at) = start_at(dir, "remoting");
    done(dir, "topic declare Later");
    send_delayed(at, "Later");
    send_with_property(at, "Later", "TIMER_DELAY_SEC\u{1}9000");
    drop(server);
    let (server, at) = start_at(dir, "openwire");
    let repeating = [
        ("AMQ_SCHEDULED_PERIOD", "3600000"),
        ("AMQ_SCHEDULED_REPEAT", "3"),
    ];
    send_scheduled(at.port(), "reports", &repeating, 1, 10);
    drop(server);
    let (_server, api) = start(dir);
    done(
        dir,
        "exchange declare later --type x-delayed-message --argument x-delayed-type=direct",
    );
    for _ in 0..2 {
        done(dir, "send later k --body x -H x-delay=86400000");
    }

    let rows = shown(dir, "scheduled list");
    assert_eq!(
        column(&rows, "exchange"),
        ["", "Later", "Later", "later", "later"]
    );
    let job = json!({"job": "ID:jobs-1:1:1:1", "repeats": 3, "period_ms": 3_600_000});
    assert_eq!((&rows[0]["schedule"], &rows[0]["id"]), (&job, &job["job"]));
    let text = done(dir, "scheduled list --limit 1");
    assert!(
        text.contains("queue://reports") && text.contains("3 more, every 1h"),
        "{text}"
    );
    assert!(
        text.ends_with("1 scheduled message of 5 in the server; more may match\n"),
        "{text}"
    );
    let listed = call(api, GUEST, "GET", "/troika/scheduled?to=later", "");
    let listed: Value = serde_json::from_str(&listed.body).unwrap();
    assert_eq!(column(&listed["messages"], "id"), column(&rows, "id")[3..]);

    fails(dir, "scheduled cancel", 2);
    let cancel = |body: Value| {
        call(
            api,
            GUEST,
            "POST",
            "/troika/scheduled/cancel",
            &body.to_string(),
        )
    };
    assert_eq!(cancel(json!({})).status, 400);
    assert_eq!(cancel(json!({"id": rows[3]["id"]})).status, 200);
    assert_eq!(cancel(json!({"id": rows[3]["id"]})).status, 404);
    assert!(fails(dir, "scheduled cancel ID:other", 1).contains("no scheduled message"));
    done(dir, "vhost add empty");
    for (words, messages) in [
        ("--all --vhost empty", 0),
        ("--to topic://reports", 0),
        ("ID:jobs-1:1:1:1", 1),
        ("--to Later", 2),
        ("--all", 1),
    ] {
        let said = done(dir, &format!("scheduled cancel {words}"));
        assert_eq!(said, format!("cancelled messages: {messages}\n"), "{words}");
    }
    assert_eq!(done(dir, "scheduled list"), "0 scheduled messages\n");
    // It holds no message any more.
    done(dir, "exchange delete later");
    assert!(done(dir, "changes").contains("cancel scheduled messages"));
}

#[test]
fn a_job_of_a_stomp_client_is_listed_with_that_protocol() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = OperatorServer::start(dir, "log", &["--stomp-port", "0"]);
    server.line();
    let mut client = dial(listener(dir, "stomp"));
    let frames = "CONNECT\n\n\0SEND\ndestination:/queue/q\nAMQ_SCHEDULED_DELAY:9000000\nreceipt:0\n\nx\0\
                  DISCONNECT\nreceipt:1\n\n\0";
    client.write_all(frames.as_bytes()).unwrap();
    client.read_to_end(&mut Vec::new()).unwrap();
    assert_eq!(column(&shown(dir, "scheduled list"), "protocol"), ["STOMP"]);
}

#[test]
fn the_messages_of_a_deleted_user_arrive_and_its_repeating_jobs_pause() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = OperatorServer::start(dir, "log", &["--stomp-port", "0"]);
    server.line();
    done(dir, "rabbitmqctl add_user app secret");
    done(dir, "rabbitmqctl set_permissions app .* .* .*");
    let mut client = dial(listener(dir, "stomp"));
    let frames = "CONNECT\nlogin:app\npasscode:secret\n\n\0\
                  SEND\ndestination:/queue/once\nAMQ_SCHEDULED_DELAY:5000\n\nx\0\
                  SEND\ndestination:/queue/often\nAMQ_SCHEDULED_PERIOD:100\nAMQ_SCHEDULED_REPEAT:-1\n\nx\0\
                  DISCONNECT\nreceipt:1\n\n\0";
    client.write_all(frames.as_bytes()).unwrap();
    client.read_to_end(&mut Vec::new()).unwrap();
    done(dir, "user delete app");

    until("the message arrives", || {
        shown(dir, "queue show once")["queue"]["ready"] == 1
    });
    let is_named = || {
        let status = troika(dir, "status --json");
        String::from_utf8(status.stdout)
            .unwrap()
            .contains("jobs_paused")
    };
    until("the status names the job", is_named);
    assert!(done(dir, "scheduled list").contains(" paused\n"));
    let rows = shown(dir, "scheduled list");
    assert_eq!(rows[0]["schedule"]["paused"], true);
    let cancel = format!("scheduled cancel {}", rows[0]["id"].as_str().unwrap());
    assert_eq!(done(dir, &cancel), "cancelled messages: 1\n");
    assert!(!is_named());
}
