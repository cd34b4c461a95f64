//! The clients of the stream protocol, stored offsets and super streams in the commands, the HTTP API and the metrics.

pub mod client;

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};
use stream::{OffsetSpec, StreamCode, StreamFrame, StreamRequest, StreamResponse};

use crate::access::{add_user, password};
use crate::control::{done, fails, fields, json as shown};
use crate::holding_consumer::listener;
use crate::http::{GUEST, call, send, start};
use crate::rabbitmqctl::answer_of;
use crate::server::OperatorServer;
use crate::waiting::until;
use client::BlockingStream;

pub const WITH_STREAMS: &str = "[listeners]\nstream = 0\n";
const MEMBER: &[(&str, &str)] = &[
    ("single-active-consumer", "true"),
    ("name", "g"),
    ("super-stream", "s"),
];

fn serve(dir: &Path) -> (OperatorServer, SocketAddr) {
    fs::write(dir.join("troika.toml"), WITH_STREAMS).unwrap();
    start(dir)
}

/// The lines of `rabbitmq-streams`, without banner and header.
fn tool(dir: &Path, words: &str) -> String {
    let lines = answer_of(
        dir,
        &format!("rabbitmq-streams --silent --formatter table {words}"),
    );
    lines.join("\n").replace('\t', " ")
}

fn table(rows: &Value, names: &str) -> Value {
    let rows = rows.as_array().unwrap_or_else(|| panic!("{rows}")).iter();
    rows.map(|row| fields(row, names)).collect()
}

#[test]
fn an_operator_sees_publishers_consumers_and_groups() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = serve(dir);
    let get = |path: &str| call(api, GUEST, "GET", path, "").json();
    done(dir, "rabbitmq-streams add_super_stream s --partitions 2");
    let mut publisher = BlockingStream::guest(dir, "sender");
    publisher.publish("s-0", "p", 5);
    let mut active = BlockingStream::guest(dir, "first");
    active.subscribe("s-0", MEMBER);
    let update = active.expect(|frame| match frame {
        StreamFrame::Request(id, StreamRequest::ConsumerUpdate { .. }) => Some(id),
        _ => None,
    });
    let (code, start) = (StreamCode::OK, Some(OffsetSpec::Offset(2)));
    active.client.send(&StreamFrame::Response(
        update,
        StreamResponse::ConsumerUpdate { code, start },
    ));
    active.store_offset("s-0", "g", 1);
    let mut waiting = BlockingStream::guest(dir, "second");
    waiting.subscribe("s-0", MEMBER);

    let publishers = table(
        &get("/stream/publishers/%2F/s-0"),
        "client reference published confirmed errored",
    );
    assert_eq!(publishers, json!([["sender", "p", 5, 5, 0]]));
    assert_eq!(get("/stream/publishers/%2F/s-1"), json!([]));
    let consumers = || {
        table(
            &shown(dir, "list stream-consumers"),
            "client activity_status offset offset_lag",
        )
    };
    let expected = json!([
        ["first", "single_active", 2, 3],
        ["second", "waiting", 0, 0]
    ]);
    until("the first member reads", || consumers() == expected);
    let mut everywhere = table(&get("/consumers"), "client consumer_tag active");
    everywhere
        .as_array_mut()
        .unwrap()
        .sort_by_key(Value::to_string);
    assert_eq!(
        everywhere,
        json!([
            ["first", "stream.subid-7", true],
            ["second", "stream.subid-7", false]
        ])
    );
    assert_eq!(
        table(&shown(dir, "list consumers"), "group"),
        json!([["g"], ["g"]])
    );
    assert_eq!(
        table(&shown(dir, "list stream-groups"), "active offset_lag"),
        json!([["first", 3]])
    );
    for (words, expected) in [
        ("list_stream_publishers", "| 0 s-0 p 5 5 0"),
        (
            "list_stream_consumers offset_lag active",
            "| 3 true\n| 0 false",
        ),
        ("list_stream_consumer_groups", "| s-0 g 0 2"),
        (
            "list_stream_group_consumers --stream s-0 --reference g state",
            "| active (connected)\n| waiting (connected)",
        ),
        ("list_stream_connections subscriptions", "| 0\n| 1\n| 1"),
        (
            "activate_stream_consumer --stream s-0 --reference g",
            "| OK",
        ),
        (
            "activate_stream_consumer --stream s-1 --reference g",
            "! Error:\n! The group does not exist\nexit 69",
        ),
        ("stream_status s-0", "| writer rabbit@localhost  4 4 0 0 2"),
    ] {
        assert_eq!(tool(dir, words), expected, "{words}");
    }
    let page = |path| {
        send(
            listener(dir, "metrics"),
            format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes(),
        )
        .body
    };
    for (path, line) in [
        ("/metrics", "rabbitmq_stream_consumer_max_offset_lag 3"),
        (
            "/metrics",
            r#"rabbitmq_global_publishers{protocol="stream"} 1"#,
        ),
        (
            "/metrics",
            r#"rabbitmq_global_consumers{protocol="stream"} 2"#,
        ),
        (
            "/metrics/detailed?family=stream_consumer_metrics",
            r#"rabbitmq_detailed_stream_consumer_max_offset_lag{vhost="/",queue="s-0"} 3"#,
        ),
    ] {
        assert!(page(path).lines().any(|it| it == line), "{line}");
    }

    active.client.send(&StreamFrame::Credit {
        subscription: 7,
        credit: 1,
    });
    active.expect(|frame| matches!(frame, StreamFrame::Deliver { .. }).then_some(()));
    let found = get("/stream/connections/%2F");
    let mut all = found.as_array().unwrap().iter();
    let own = all
        .find(|it| it["client_properties"]["connection_name"] == "first")
        .unwrap();
    assert_eq!(own["protocol"], "stream");
    let name = own["name"]
        .as_str()
        .unwrap()
        .replace(' ', "%20")
        .replace('>', "%3E");
    let path = format!("/stream/connections/%2F/{name}");
    assert_eq!(
        table(
            &get(&format!("{path}/consumers")),
            "consumed offset offset_lag"
        ),
        json!([[3, 4, 0]])
    );
    assert_eq!(get(&format!("{path}/publishers")), json!([]));
    assert_eq!(call(api, GUEST, "DELETE", &path, "").status, 204);
    waiting.expect(|frame| match frame {
        StreamFrame::Request(
            _,
            StreamRequest::ConsumerUpdate {
                is_active: true, ..
            },
        ) => Some(()),
        _ => None,
    });
}

#[test]
fn an_operator_sees_and_changes_stored_offsets() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = serve(dir);
    done(dir, "rabbitmq-streams add_super_stream s --binding-keys a");
    let mut client = BlockingStream::guest(dir, "c");
    client.publish("s-a", "p", 5);
    client.store_offset("s-a", "p", 1);
    let tracking = |query| {
        call(
            api,
            GUEST,
            "GET",
            &format!("/stream/%2F/s-a/tracking{query}"),
            "",
        )
        .json()
    };
    assert_eq!(
        tracking(""),
        json!({ "offsets": { "p": 1 }, "writers": { "p": 5 } })
    );
    assert_eq!(tracking("?type=writer"), json!({ "writers": { "p": 5 } }));
    assert_eq!(
        tool(dir, "list_stream_tracking s-a --offset"),
        "| offset p 1"
    );
    assert_eq!(
        tool(dir, "stream_status s-a --tracking"),
        "| offset p 1\n| sequence p 5"
    );
    let stored = table(&shown(dir, "stream show s-a")["tracking"], "type lag");
    assert_eq!(stored, json!([["offset", 3], ["writer", null]]));

    done(dir, "stream set-offset s-a p 3");
    assert_eq!(client.stored_offset("s-a", "p"), Some(3));
    done(
        dir,
        "rabbitmq-streams reset_offset --stream s-a --reference p",
    );
    assert_eq!(client.stored_offset("s-a", "p"), Some(0));
    done(dir, "stream forget s-a p");
    assert_eq!(client.stored_offset("s-a", "p"), None);
    fails(dir, "stream forget s-a p", 1);
    assert!(
        tool(dir, "reset_offset --stream s-a --reference p").ends_with("no need to reset\nexit 69")
    );
    done(dir, "stream forget s-a p --publisher");
    assert_eq!(tracking(""), json!({ "offsets": {}, "writers": {} }));

    // More than one query of the event loop reads.
    for offset in 0..1000 {
        let name = &offset.to_string();
        client.client.send(&StreamFrame::StoreOffset {
            name,
            stream: "s-a",
            offset,
        });
    }
    client.store_offset("s-a", "last", 0);
    assert_eq!(tracking("")["offsets"].as_object().unwrap().len(), 1001);
    assert_eq!(shown(dir, "stream show s-a")["has_more_tracking"], true);
}

#[test]
fn a_super_stream_exists_whole_or_not_at_all() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = serve(dir);
    let queues = || table(&shown(dir, "list queues"), "name");
    done(
        dir,
        "rabbitmq-streams add_super_stream s --max-age P1DT2M --max-length-bytes 2kb",
    );
    let made = call(api, GUEST, "GET", "/queues/%2F/s-2", "").json();
    let arguments = fields(&made["arguments"], "x-max-age x-max-length-bytes");
    assert_eq!(arguments, [json!("86520s"), json!(2000)]);
    assert_eq!(
        tool(dir, "delete_super_stream s"),
        "| Super stream s has been deleted"
    );
    assert_eq!(queues(), json!([]));

    done(dir, "queue declare t-1");
    for (words, status) in [
        ("add_super_stream t", 70),
        ("add_super_stream u --partitions 1001", 70),
        ("add_super_stream u --partitions 0", 64),
        ("add_super_stream u --partitions 1 --binding-keys a", 64),
        ("add_super_stream u --max-age 1D", 64),
        ("delete_super_stream s", 70),
        ("delete_super_stream amq.direct", 70),
    ] {
        let answer = tool(dir, words);
        assert!(
            answer.ends_with(&format!("exit {status}")),
            "{words}: {answer}"
        );
    }
    let put = |body| call(api, GUEST, "PUT", "/stream/super-streams/%2F/u", body).status;
    for body in [
        "{}",
        r#"{"partitions":99999999999}"#,
        r#"{"binding-keys":"a,a"}"#,
        r#"{"partitions":1,"arguments":{"max-age":"x"}}"#,
    ] {
        assert_eq!(put(body), 400, "{body}");
    }
    assert_eq!(queues(), json!([["t-1"]]));
    assert_eq!(put(r#"{"binding-keys":"a, b"}"#), 204);
    assert_eq!(queues(), json!([["t-1"], ["u-a"], ["u-b"]]));
}

#[test]
fn a_user_of_the_api_has_the_rights_of_a_client() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = serve(dir);
    done(dir, "rabbitmq-streams add_super_stream s --partitions 1");
    let mut client = BlockingStream::guest(dir, "c");
    client.publish("s-0", "p", 1);
    client.subscribe("s-0", &[]);
    add_user(dir, ("ann", "management", "cw"));
    let login = BASE64.encode(format!("ann:{}", password("ann")));
    let ask = |method, path: &str, body| call(api, &login, method, path, body);
    for list in [
        "connections",
        "publishers",
        "consumers/%2F",
        "publishers/%2F/s-0",
    ] {
        assert_eq!(
            ask("GET", &format!("/stream/{list}"), "").json(),
            json!([]),
            "{list}"
        );
    }
    let seen = fields(
        &ask("GET", "/troika/streams/%2F/s-0", "").json(),
        "publishers consumers tracking",
    );
    assert_eq!(seen, [json!([]), json!([]), json!([])]);
    assert_eq!(ask("GET", "/stream/%2F/s-0/tracking", "").status, 401);
    let put = |count| ask("PUT", "/stream/super-streams/%2F/a", count).status;
    assert_eq!(put(r#"{"partitions":1}"#), 401);
    done(dir, "permission set ann ^a(-0)?$ .* .*");
    assert_eq!(
        [put(r#"{"partitions":2}"#), put(r#"{"partitions":1}"#)],
        [401, 204]
    );
    assert_eq!(ask("GET", "/stream/%2F/s-0/tracking", "").status, 200);
}
