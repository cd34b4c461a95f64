//! What a demand for logins, a disabled plugin and a restriction keep closed.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use crate::control::{done, fails};
use crate::http::{GUEST, Reply, call, send};
use crate::rabbitmqctl::answer_of;
use crate::server::OperatorServer;
use crate::waiting::{accepts, dial, until};

const OPS: &str = "[[users]]\nname = 'ops'\npassword = 'sesame'\ntags = ['administrator']\n";

/// A server with these files, and the addresses of its open listeners.
fn start(dir: &Path, files: &[(&str, &str)]) -> (OperatorServer, BTreeMap<String, SocketAddr>) {
    for (name, text) in files {
        fs::write(dir.join(name), text).unwrap();
    }
    let mut server = OperatorServer::start(dir, "log", &[]);
    let line = server.line();
    assert!(line.starts_with("troika ready "), "{}", server.log());
    let pairs = line.split_whitespace().filter_map(|it| it.split_once('='));
    let addresses = pairs.map(|(name, at)| (name.to_owned(), at.parse().unwrap()));
    (server, addresses.collect())
}

/// `None` if the login, which may be empty, is refused.
fn stomp(at: SocketAddr, login: &str) -> Option<TcpStream> {
    let login = login.split_once(':');
    let login = login.map(|(name, password)| format!("login:{name}\npasscode:{password}\n"));
    let mut socket = dial(at);
    write!(socket, "CONNECT\n{}\n\0", login.unwrap_or_default()).unwrap();
    let mut answer = Vec::new();
    BufReader::new(&socket).read_until(0, &mut answer).unwrap();
    answer.starts_with(b"CONNECTED").then_some(socket)
}

/// `login` may be empty.
fn request(at: SocketAddr, line: &str, login: &str) -> Reply {
    let header = format!("Authorization: Basic {}\r\n", STANDARD.encode(login));
    let header = if login.is_empty() { "" } else { &header };
    let request =
        format!("{line} HTTP/1.0\r\nHost: localhost\r\n{header}Content-Length: 0\r\n\r\n");
    send(at, request.as_bytes())
}

/// The error, if the command fails.
fn plugins(dir: &Path, words: &str) -> Option<String> {
    let lines = answer_of(dir, &format!("rabbitmq-plugins -q {words}"));
    let has_failed = lines.last().is_some_and(|it| it.starts_with("exit"));
    has_failed.then(|| lines.concat())
}

#[test]
fn a_demand_for_logins_ends_the_default_ones_of_earlier_data() {
    for demand in [
        "access.activemq_anonymous = false",
        "access.anonymous_networks = []",
        "access.default_users = false",
        "mqtt.allow_anonymous = false",
    ] {
        let dir = tempfile::tempdir().unwrap();
        for (settings, is_open) in [("", true), (demand, false)] {
            let settings = format!("listeners.stomp = 0\n{settings}");
            let (_server, at) = start(dir.path(), &[("troika.toml", &settings)]);
            for login in ["", "admin:admin", "guest:guest", "admin:wrong"] {
                assert_eq!(
                    stomp(at["stomp"], login).is_some(),
                    is_open,
                    "{login} with {settings}"
                );
            }
            let status = request(at["management"], "GET /api/whoami", "admin:admin").status;
            assert_eq!(status == 200, is_open, "{settings}");
        }
    }
}

#[test]
fn clients_without_credentials_are_disconnected_when_their_door_closes() {
    for (settings, stays) in [
        ("", false),
        ("access.anonymous_networks = ['127.0.0.0/8']", true),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let settings = format!("listeners.stomp = 0\n{settings}");
        let (_server, at) = start(dir.path(), &[("troika.toml", &settings)]);
        done(
            dir.path(),
            "user add ops --password sesame --tags administrator",
        );
        done(dir.path(), "permission set ops .* .* .*");
        let clients = ["", "ops:sesame"].map(|login| stomp(at["stomp"], login).unwrap());
        done(dir.path(), "user delete guest");
        for (mut client, stays) in clients.into_iter().zip([stays, true]) {
            let _ = client.write_all(b"SUBSCRIBE\nid:1\ndestination:/queue/q\nreceipt:1\n\n\0");
            let mut answer = Vec::new();
            let _ = BufReader::new(&client).read_until(0, &mut answer);
            let answer = String::from_utf8_lossy(&answer);
            assert_eq!(answer.contains("RECEIPT"), stays, "{settings}: {answer}");
        }
    }
}

#[test]
fn removing_the_last_configured_user_opens_nothing() {
    let dir = tempfile::tempdir().unwrap();
    for users in [OPS, "", ""] {
        let settings = format!("listeners.stomp = 0\n{users}");
        let (_server, at) = start(dir.path(), &[("troika.toml", &settings)]);
        for login in ["", "guest:guest", "admin:admin"] {
            assert!(stomp(at["stomp"], login).is_none(), "{login}");
        }
    }
}

#[test]
fn a_demand_for_logins_ends_the_networks_that_a_broker_conf_implies() {
    for (demand, is_open) in [("", true), ("mqtt.allow_anonymous = false", false)] {
        let dir = tempfile::tempdir().unwrap();
        let settings = format!(
            "listeners = {{ bind = '127.0.0.1', stomp = 0 }}\nrocketmq.file = 'broker.conf'\n{demand}"
        );
        let files = [
            ("troika.toml", &*settings),
            ("broker.conf", "brokerIP1=10.0.0.5"),
        ];
        let (_server, at) = start(dir.path(), &files);
        assert_eq!(stomp(at["stomp"], "").is_some(), is_open, "{demand}");
    }
}

#[test]
fn rabbitmq_keeps_only_guest_without_an_anonymous_user() {
    let dir = tempfile::tempdir().unwrap();
    let files = [
        (
            "troika.toml",
            "listeners.stomp = 0\nrabbitmq.file = 'rabbitmq.conf'",
        ),
        ("rabbitmq.conf", "anonymous_login_user = none"),
    ];
    let (_server, at) = start(dir.path(), &files);
    let admitted = ["", "admin:admin", "guest:guest"].map(|it| stomp(at["stomp"], it).is_some());
    assert_eq!(admitted, [false, false, true]);
}

#[test]
fn a_user_of_the_console_is_no_client_where_clients_need_a_login() {
    let xml = "<beans><broker><transportConnectors><transportConnector uri='stomp://127.0.0.1:0'/>\
        </transportConnectors></broker><import resource='jetty.xml'/></beans>";
    for (demand, is_open) in [("", true), ("access.activemq_anonymous = false", false)] {
        let dir = tempfile::tempdir().unwrap();
        let settings = format!("activemq.file = 'activemq.xml'\n{demand}");
        let realm = (
            "jetty-realm.properties",
            "admin: sesame, admin\nviewer: pw, user",
        );
        let (_server, at) = start(
            dir.path(),
            &[("troika.toml", &settings), ("activemq.xml", xml), realm],
        );
        for login in ["", "viewer:pw", "admin:sesame"] {
            assert_eq!(
                stomp(at["stomp"], login).is_some(),
                is_open,
                "{login} {demand}"
            );
        }
        let status = |line| request(at["activemq_api"], line, "admin:sesame").status;
        assert_eq!(status("GET /admin/xml/queues.jsp"), 200);
        assert_eq!(
            status("POST /api/message/a?type=queue&body=b"),
            if is_open { 200 } else { 403 }
        );
    }
}

#[test]
fn a_disabled_plugin_closes_its_ports_and_clients_until_it_is_enabled() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (server, at) = start(
        dir,
        &[(
            "troika.toml",
            "listeners = { stomp = 0, web_stomp = 0, mqtt = 0, auto = 0 }",
        )],
    );
    let (mut client, mut browser) = (stomp(at["stomp"], "").unwrap(), dial(at["management"]));
    assert_eq!(
        plugins(dir, "disable rabbitmq_stomp rabbitmq_management"),
        None
    );
    client.read_to_end(&mut Vec::new()).unwrap();
    assert_eq!(browser.read(&mut [0]).unwrap_or(0), 0);
    for name in ["stomp", "web_stomp", "management", "activemq_api"] {
        until(name, || !accepts(at[name]));
    }
    assert!(stomp(at["auto"], "").is_none());
    assert!(accepts(at["mqtt"]) && accepts(at["metrics"]));
    assert!(plugins(dir, "is_enabled rabbitmq_stomp").is_some());

    assert_eq!(
        plugins(dir, "enable rabbitmq_management rabbitmq_stomp"),
        None
    );
    assert_eq!(
        call(at["management"], GUEST, "GET", "/whoami", "").status,
        200
    );
    assert!(stomp(at["auto"], "").is_some());
    assert!(stomp(at["stomp"], "").is_some() && !accepts(at["web_stomp"]));

    assert_eq!(plugins(dir, "set rabbitmq_mqtt"), None);
    drop(server);
    let (_server, at) = start(dir, &[]);
    let open = ["mqtt", "stomp", "management", "metrics"].map(|it| at.contains_key(it));
    assert_eq!(open, [true, false, false, false]);

    assert_eq!(plugins(dir, "enable rabbitmq_web_stomp"), None);
    let explicit = answer_of(dir, "rabbitmq-plugins -q list -E -m stomp");
    assert_eq!(explicit, ["| rabbitmq_web_stomp"]);
    assert_eq!(plugins(dir, "is_enabled rabbitmq_stomp"), None);
    assert_eq!(plugins(dir, "disable rabbitmq_stomp"), None);
    assert!(plugins(dir, "is_enabled rabbitmq_web_stomp").is_some());
}

#[test]
fn a_list_of_plugins_keeps_the_others_closed_until_a_command_adds_them() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let files = [
        ("troika.toml", "rabbitmq.file = 'rabbitmq.conf'"),
        (
            "rabbitmq.conf",
            "stomp.listeners.tcp.1 = 0\nmqtt.listeners.tcp.1 = 0",
        ),
        ("enabled_plugins", "[rabbitmq_mqtt]."),
    ];
    let (_server, at) = start(dir, &files);
    assert!(
        at.contains_key("mqtt") && !at.contains_key("stomp"),
        "{at:?}"
    );
    assert_eq!(plugins(dir, "enable rabbitmq_stomp"), None);
    let list = fs::read_to_string(dir.join("enabled_plugins")).unwrap();
    assert_eq!(list, "[rabbitmq_mqtt,rabbitmq_stomp].\n");
    let status = crate::control::json(dir, "status");
    let mut listeners = status["listeners"].as_array().unwrap().iter();
    let port = &listeners.find(|it| it["name"] == "stomp").unwrap()["port"];
    assert!(stomp(format!("127.0.0.1:{port}").parse().unwrap(), "").is_some());
}

#[test]
fn no_shovel_starts_while_its_plugin_is_disabled() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (server, at) = start(dir, &[]);
    let shovel = json!({"value": {"src-uri": "amqp://", "src-queue": "a", "dest-uri": "amqp://", "dest-queue": "b"}});
    let put = |name: &str| {
        let path = format!("/parameters/shovel/%2F/{name}");
        call(at["management"], GUEST, "PUT", &path, &shovel.to_string())
    };
    assert_eq!(put("one").status, 201);
    assert!(
        plugins(dir, "disable rabbitmq_shovel")
            .unwrap()
            .contains("\"one\" runs")
    );
    done(dir, "bridge pause one");
    assert_eq!(plugins(dir, "disable rabbitmq_shovel"), None);
    assert!(put("two").body.contains("enable rabbitmq_shovel"));
    assert!(fails(dir, "bridge resume one", 1).contains("enable rabbitmq_shovel"));
    assert_eq!(plugins(dir, "enable rabbitmq_shovel"), None);
    assert_eq!(put("two").status, 201);
    drop(server);
    assert!(plugins(dir, "disable --offline rabbitmq_shovel").is_some());
}

#[test]
fn strangers_read_totals_and_no_names() {
    const PAGES: [&str; 5] = [
        "/metrics/per-object",
        "/metrics/detailed?family=queue_coarse_metrics",
        "/metrics/activemq",
        "/metrics/rocketmq",
        "/metrics/bridges",
    ];
    for (settings, is_open) in [("", false), ("http.metrics_login = false", true)] {
        let dir = tempfile::tempdir().unwrap();
        let settings = format!(
            "listeners.rocketmq_metrics = 0\nhttp.metrics_per_object = true\n{settings}\n{OPS}"
        );
        let (_server, at) = start(dir.path(), &[("troika.toml", &settings)]);
        done(dir.path(), "queue declare payroll");
        let get = |port: &str, path: &str, login| request(at[port], &format!("GET {path}"), login);
        let pages = PAGES.map(|path| ("metrics", path));
        for (port, path) in pages.into_iter().chain([("rocketmq_metrics", "/metrics")]) {
            let statuses = ["", "ops:sesame"].map(|login| get(port, path, login).status);
            assert_eq!(
                statuses,
                [if is_open { 200 } else { 401 }, 200],
                "{port} {path}"
            );
        }
        let totals = get("metrics", "/metrics", "").body;
        assert!(totals.contains("rabbitmq_queues 1"), "{totals}");
        assert_eq!(totals.contains("payroll"), is_open);
        assert!(
            get("metrics", "/metrics", "ops:sesame")
                .body
                .contains("payroll")
        );
        assert_eq!(get("metrics", "/health/ready", "").status, 200);
    }
}

#[test]
fn only_a_command_that_names_a_restriction_ends_it() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, at) = start(dir, &[]);
    let api =
        |method, path, body: Value| call(at["management"], GUEST, method, path, &body.to_string());
    let import = |user: Value, entries: &[&str]| {
        let permission = json!({
            "vhost": "/", "user": "shop", "configure": "", "write": ".*", "read": ".*", "rocketmq_acl": entries
        });
        let reply = api(
            "POST",
            "/definitions",
            json!({"users": [user], "permissions": [permission]}),
        );
        assert!(reply.status < 300, "{}", reply.body);
    };
    let exported = |category: &str, key: &str| {
        let all = call(at["management"], GUEST, "GET", "/definitions", "").json();
        let mut rows = all[category].as_array().unwrap().iter();
        rows.find(|it| it[key] == "shop")
            .cloned()
            .unwrap_or_default()
    };
    let entries = || exported("permissions", "user")["rocketmq_acl"].clone();
    const DENY: &str = "Custom Topic:payroll Sub Deny";
    let limits = json!({"max-connections": 3});
    let restricted =
        json!({"name": "shop", "tags": ["activemq-only"], "limits": limits, "disabled": true});
    import(restricted, &[DENY, "Custom Topic:orders Pub,Sub Allow"]);

    done(dir, "permission set shop ^$ ^$ .*");
    assert_eq!(entries(), json!([DENY, "Custom Topic:orders Sub Allow"]));
    done(dir, "permission delete shop");
    assert!(exported("permissions", "user").is_null());
    done(dir, "permission set shop .* .* .*");
    assert_eq!(entries(), json!([DENY]));

    import(json!({"name": "shop", "tags": []}), &[]);
    assert_eq!(entries(), json!([DENY]));
    let refused = api(
        "PUT",
        "/users/shop",
        json!({"password": "pw", "tags": "management"}),
    );
    assert!(
        refused.body.contains("no-activemq-only"),
        "{}",
        refused.body
    );
    let user = exported("users", "name");
    let kept = [
        &user["tags"],
        &user["limits"]["max-connections"],
        &user["disabled"],
    ];
    assert_eq!(kept, [&json!(["activemq-only"]), &json!(3), &json!(true)]);

    api(
        "PUT",
        "/users/shop",
        json!({"password": "pw", "tags": "no-activemq-only"}),
    );
    import(
        json!({"name": "shop", "limits": {"max-connections": -1}}),
        &["Custom Topic:payroll Sub Allow"],
    );
    assert_eq!(entries(), json!(["Custom Topic:payroll Sub Allow"]));
    assert_eq!(exported("users", "name")["tags"], json!([]));
}
