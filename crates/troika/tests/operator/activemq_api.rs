//! The HTTP API of ActiveMQ: rights, and what may not come from a browser's other pages. The scenario
//! `activemq_api` of `tests/conformance` uses it as tools do.

use std::fs;
use std::net::SocketAddr;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::control::{done, json};
use crate::holding_consumer::HoldingConsumer;
use crate::http::{GUEST, Reply, send, start_at};
use crate::released_members::until;
use crate::tenants::await_limit;
use crate::users::done_with_password;

/// `admin:admin` and `admin:wrong` in Base64.
const ADMIN: &str = "YWRtaW46YWRtaW4=";
const WRONG: &str = "YWRtaW46d3Jvbmc=";
const QUEUE: &str = "org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,\
                     destinationName=orders";
/// As KEDA's scaler sends it.
const ORIGIN: &str = "Origin: http://localhost:8161\r\nUser-Agent: Go-http-client/1.1\r\n";

fn get(api: SocketAddr, login: &str, path: &str, headers: &str) -> Reply {
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: localhost:8161\r\nConnection: close\r\n\
         Authorization: Basic {login}\r\n{headers}\r\n"
    );
    send(api, request.as_bytes())
}

#[test]
fn an_autoscaler_reads_the_length_of_a_queue() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start_at(dir.path(), "activemq_api");
    let size = format!("/api/jolokia/read/{QUEUE}/QueueSize");
    let answer = get(api, ADMIN, &size, ORIGIN).json();
    assert_eq!(answer["status"], 404);
    let post = format!(
        "POST /api/message/orders?type=queue HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Authorization: Basic {ADMIN}\r\nContent-Length: 5\r\n\r\nhello"
    );
    assert_eq!(send(api, post.as_bytes()).status, 200);
    let answer = get(api, ADMIN, &size, ORIGIN).json();
    assert_eq!(
        (&answer["status"], &answer["value"]),
        (&200.into(), &1.into())
    );
    assert!(answer["timestamp"].is_u64());
}

#[test]
fn a_request_without_credentials_or_of_user_is_the_default_admin_only_while_that_exists() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(
        dir.path().join("troika.toml"),
        "http = { activemq_login_optional = true, activemq_shipped_user = true, activemq_default_guest = false }",
    )
    .unwrap();
    let (_server, api) = start_at(dir.path(), "activemq_api");
    let status = |host: &str| {
        let request = format!(
            "GET /api/jolokia/version HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n{ORIGIN}\r\n"
        );
        send(api, request.as_bytes()).status
    };
    // A request for another host counts as one from another machine.
    assert_eq!([status("localhost"), status("broker")], [200, 401]);
    for login in [WRONG, GUEST] {
        assert_eq!(get(api, login, "/api/jolokia/version", ORIGIN).status, 401);
    }
    let of_user = || get(api, "dXNlcjp1c2Vy", "/api/jolokia/version", ORIGIN).status;
    assert_eq!(of_user(), 200);
    done(dir.path(), "user delete admin");
    assert_eq!([status("localhost"), of_user()], [401; 2]);
}

/// ActiveMQ's guides say: open port 8161, and log in as `admin`.
#[test]
fn the_usual_address_has_the_console() {
    for prefix in ["", "/mq"] {
        let dir = tempfile::tempdir().unwrap();
        let settings = format!("http.path_prefix = '{prefix}'");
        fs::write(dir.path().join("troika.toml"), settings).unwrap();
        let (_server, api) = start_at(dir.path(), "activemq_api");
        for (path, location) in [
            ("/admin/", "/"),
            ("/admin/connections.jsp", "/#/connections"),
        ] {
            assert_eq!(get(api, ADMIN, path, "").header("location"), Some(location));
        }
        let page = get(api, WRONG, &format!("{prefix}/"), "");
        assert!(page.body.contains("<html"), "{}", page.head);
        let ask = |method: &str, header: &str| {
            let request = format!(
                "{method} {prefix}/api/troika/session HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
                 {header}\r\n\r\n"
            );
            send(api, request.as_bytes())
        };
        let login = |login: &str| ask("POST", &format!("Authorization: Basic {login}"));
        assert_eq!(login(WRONG).status, 401);
        let session = login(ADMIN);
        let (cookie, _) = session
            .header("set-cookie")
            .unwrap()
            .split_once(';')
            .unwrap();
        let again = ask("GET", &format!("Cookie: {cookie}"));
        assert_eq!(again.json()["user"]["name"], "admin");
        let version = get(api, ADMIN, "/api/jolokia/version", ORIGIN);
        assert_eq!(version.json()["status"], 200);
        assert_eq!(get(api, ADMIN, "/other", "").status, 404);
    }
}

#[test]
fn the_port_is_no_way_around_the_addresses_of_the_management_port() {
    let dir = tempfile::tempdir().unwrap();
    let settings = "listeners.bind_of.management = '127.0.0.2'";
    fs::write(dir.path().join("troika.toml"), settings).unwrap();
    let (_server, api) = start_at(dir.path(), "activemq_api");
    let page = get(api, ADMIN, "/", "");
    let location = page.header("location").unwrap();
    assert!(location.starts_with("http://localhost:"), "{location}");
    assert_eq!(get(api, ADMIN, "/api/overview", "").status, 404);
}

#[test]
fn requests_need_a_login_and_an_origin() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start_at(dir.path(), "activemq_api");
    for path in [
        "/api/jolokia/version",
        "/api/message/q",
        "/admin/xml/queues.jsp",
    ] {
        let refused = get(api, WRONG, path, ORIGIN);
        assert_eq!(refused.status, 401, "{path}");
        let realm = refused.header("www-authenticate");
        assert_eq!(realm, Some("basic realm=\"ActiveMQRealm\""), "{path}");
        let other_site = "User-Agent: Mozilla/5.0\r\nReferer: http://other.example/\r\n";
        assert_eq!(get(api, ADMIN, path, other_site).status, 403, "{path}");
    }
    let answer = get(api, ADMIN, "/api/jolokia/version", "").json();
    assert_eq!(answer["status"], 403);
}

#[test]
fn only_monitoring_users_see_the_machine() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start_at(dir.path(), "activemq_api");
    let broker = "/api/jolokia/read/org.apache.activemq:type=Broker,brokerName=localhost";
    for (tag, status) in [("management", 403), ("monitoring", 200)] {
        done_with_password(
            dir.path(),
            &format!("user add {tag} --tags={tag}"),
            "secret\n",
        );
        done(dir.path(), &format!("permission set {tag} .* .* .*"));
        let login = BASE64.encode(format!("{tag}:secret"));
        let all = get(api, &login, broker, ORIGIN).json();
        assert_eq!(all["value"]["BrokerName"], "localhost", "{tag}: {all}");
        for name in ["DataDirectory", "MemoryLimit", "StorePercentUsage"] {
            let one = get(api, &login, &format!("{broker}/{name}"), ORIGIN).json();
            assert_eq!(one["status"], status, "{tag}: {one}");
            let is_shown = all["value"].get(name).is_some();
            assert_eq!(is_shown, status == 200, "{tag}: {name}");
        }
    }
}

/// A moved message has an original destination, but is no dead letter.
#[test]
fn the_origin_in_a_message_is_not_trusted() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start_at(dir.path(), "activemq_api");
    let post = format!(
        "POST /api/message/orders?type=queue HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Authorization: Basic {ADMIN}\r\nContent-Length: 5\r\n\r\nhello"
    );
    assert_eq!(send(api, post.as_bytes()).status, 200);
    let run = |mbean: &str, operation: &str| {
        let path = format!("/api/jolokia/exec/{mbean}/{operation}");
        get(api, ADMIN, &path, ORIGIN).json()["value"].clone()
    };
    let parked = QUEUE.replace("orders", "parked");
    let all = "moveMatchingMessagesTo(java.lang.String,java.lang.String)/TRUE/parked";
    assert_eq!(run(QUEUE, all), 1);
    assert_eq!(
        run(&parked, "browse()")[0]["OriginalDestination"],
        "queue://orders"
    );
    assert_eq!(run(&parked, "retryMessages()"), 0);
    let rows = run(&parked, "browse()");
    assert_eq!(rows.as_array().unwrap().len(), 1);
    let id = rows[0]["JMSMessageID"].as_str().unwrap();
    assert_eq!(run(&parked, "browseAsTable()")[id], rows[0]);
}

#[test]
fn a_full_queue_loses_no_moved_message() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start_at(dir.path(), "activemq_api");
    done(dir.path(), "queue declare orders");
    done(dir.path(), "queue declare short --argument x-max-length=1");
    for body in ["first", "second"] {
        done(dir.path(), &format!("send queue://orders --body {body}"));
    }
    let run = |operation: &str| {
        let path = format!("/api/jolokia/exec/{QUEUE}/{operation}");
        get(api, ADMIN, &path, ORIGIN).json()
    };
    let all = "moveMatchingMessagesTo(java.lang.String,java.lang.String)/TRUE/short";
    for moved in [1, 0] {
        let failed = run(all);
        assert_eq!(failed["status"], 500, "{failed}");
        let error = failed["error"].as_str().unwrap();
        let expected = format!("{moved} messages were moved before");
        assert!(
            error.contains("is full") && error.contains(&expected),
            "{error}"
        );
    }
    for queue in ["orders", "short"] {
        let queue = json(dir.path(), &format!("queue show {queue}"));
        assert_eq!(queue["queue"]["ready"], 1);
    }
}

/// They can return, and would then push others out.
#[test]
fn messages_that_consumers_hold_need_room_in_the_target() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start_at(dir, "activemq_api");
    // A consumer for the move would delete it.
    let orders =
        serde_json::json!({ "queues": [{ "vhost": "/", "name": "orders", "auto_delete": true }] });
    fs::write(dir.join("file"), orders.to_string()).unwrap();
    done(dir, "definitions import file");
    done(dir, "queue declare short --argument x-max-length=1");
    done(dir, "send queue://short --body held");
    done(dir, "send queue://orders --body moved");
    let consumer = HoldingConsumer::hold(dir, "short", 1);
    let all = "moveMatchingMessagesTo(java.lang.String,java.lang.String)/TRUE/short";
    let path = format!("/api/jolokia/exec/{QUEUE}/{all}");
    let refused = get(api, ADMIN, &path, ORIGIN).json();
    assert_eq!(refused["status"], 500, "{refused}");
    let orders = json(dir, "queue show orders");
    assert_eq!(orders["queue"]["ready"], 1);
    drop(consumer);
}

/// For clients of ActiveMQ, `a,b` means two other queues.
#[test]
fn a_purge_empties_no_other_queue() {
    const QUEUES: [&str; 3] = ["a", "b", "a,b"];
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start_at(dir, "activemq_api");
    for queue in QUEUES {
        done(dir, &format!("queue declare {queue}"));
        done(dir, &format!("binding add amq.topic {queue} --key all"));
    }
    done(dir, "send amq.topic all --body hello");
    // Names of MBeans have no commas.
    let purge = format!(
        "/api/jolokia/exec/{}/purge()",
        QUEUE.replace("orders", "a_b")
    );
    let answer = get(api, ADMIN, &purge, ORIGIN).json();
    assert_eq!(answer["status"], 500, "{answer}");
    for queue in QUEUES {
        let shown = json(dir, &format!("queue show {queue}"));
        assert_eq!(shown["queue"]["ready"], 1, "{queue}");
    }
}

#[test]
fn monitoring_tools_read_the_lists_of_the_console() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start_at(dir.path(), "activemq_api");
    let add =
        "/api/jolokia/exec/org.apache.activemq:type=Broker,brokerName=localhost/addQueue/a%26b";
    assert_eq!(get(api, ADMIN, add, ORIGIN).json()["status"], 200);
    let queues = get(api, ADMIN, "/admin/xml/queues.jsp", "");
    let expected = "<queues>\n<queue name=\"a&amp;b\">\n\
                    <stats size=\"0\" consumerCount=\"0\" enqueueCount=\"0\" dequeueCount=\"0\"/>\n\
                    </queue>\n</queues>\n";
    assert_eq!(queues.body, expected);
    for list in ["topics", "subscribers"] {
        let found = get(api, ADMIN, &format!("/admin/xml/{list}.jsp"), "");
        assert_eq!(found.body, format!("<{list}>\n</{list}>\n"));
    }
}

#[test]
fn a_send_to_a_full_virtual_host_is_refused_at_once() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start_at(dir, "activemq_api");
    let post = format!(
        "POST /api/message/orders?type=queue HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\
         Authorization: Basic {ADMIN}\r\nContent-Length: 5\r\n\r\nhello"
    );
    assert_eq!(send(api, post.as_bytes()).status, 200);
    done(dir, "vhost add / --max-stored-bytes 1");
    until(dir, "status", |it| {
        it.to_string().contains("it has reached max-stored-bytes")
    });
    let refused = send(api, post.as_bytes());
    assert!(refused.status == 503 && refused.body.contains("max-stored-bytes"));
    let operation = format!("/api/jolokia/exec/{QUEUE}/sendTextMessage(java.lang.String)/hello");
    let refused = get(api, ADMIN, &operation, ORIGIN).body;
    assert!(refused.contains("max-stored-bytes"), "{refused}");
    let met = await_limit(dir, "stored bytes of a virtual host", 3);
    assert!(met["user"] == "admin" && met["vhost"] == "/", "{met}");
    let taken = get(api, ADMIN, "/api/message/orders?type=queue", "");
    assert_eq!(taken.status, 200);
}
