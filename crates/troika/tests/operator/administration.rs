//! What administrators do with the server itself through the HTTP API: read its log, settings and
//! last changes, and look at an import before it is done.

use std::fs;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use crate::control::{done, fails, fields, json as shown, warnings};
use crate::http::{GUEST, call, start};
use crate::receive::command;

#[test]
fn settings_name_their_source() {
    let dir = tempfile::tempdir().unwrap();
    let configuration = "[amqp]\nheartbeat = 7\n[log]\naudit_file = \"audit.log\"\n";
    fs::write(dir.path().join("troika.toml"), configuration).unwrap();
    let (_server, api) = start(dir.path());
    let rows = call(api, GUEST, "GET", "/troika/settings", "").json();
    let row = |key: &str| {
        let mut rows = rows.as_array().unwrap().iter();
        rows.find(|row| row["key"] == key).unwrap().clone()
    };
    let heartbeat = row("amqp.heartbeat");
    assert_eq!(
        (&heartbeat["value"], &heartbeat["source"]),
        (&json!(7), &json!("file"))
    );
    assert!(
        heartbeat["place"]
            .as_str()
            .unwrap()
            .ends_with("troika.toml")
    );
    // The server chooses it.
    let memory = row("limits.memory_bytes");
    assert!(memory["value"].as_u64().unwrap() > 0, "{memory}");
    assert_eq!(memory["source"], "default");
    done(dir.path(), "rabbitmqctl set_disk_free_limit 1000000");
    let rows = call(api, GUEST, "GET", "/troika/settings", "").json();
    let disk = json!({
        "key": "limits.disk_free_bytes", "value": 1_000_000, "source": "command", "place": null,
    });
    assert!(rows.as_array().unwrap().contains(&disk), "{rows}");
}

#[test]
fn the_last_changes_are_known_without_a_file() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    assert_eq!(
        call(api, GUEST, "PUT", "/queues/%2F/first", "{}").status,
        201
    );
    let ann = r#"{"password": "sesame", "tags": "policymaker"}"#;
    assert_eq!(call(api, GUEST, "PUT", "/users/ann", ann).status, 201);
    let changes = call(api, GUEST, "GET", "/troika/changes", "").json();
    let newest = &changes[0];
    assert_eq!(
        (&newest["name"], &newest["user"]),
        (&json!("ann"), &json!("guest"))
    );
    let filtered = "/troika/changes?page=1&name=first&sort=time&sort_reverse=true";
    let page = call(api, GUEST, "GET", filtered, "").json();
    assert_eq!(page["items"][0]["action"], "declare queue");
    assert_eq!(page["filtered_count"], 1);

    let log = call(api, GUEST, "GET", "/troika/log", "").json();
    assert!(log["lines"].to_string().contains("listening at"), "{log}");
    let next = format!("/troika/log?from={}", log["next"]);
    assert_eq!(
        call(api, GUEST, "GET", &next, "").json()["next"],
        log["next"]
    );

    let report = call(api, GUEST, "GET", "/troika/report", "");
    assert!(
        report
            .header("content-disposition")
            .unwrap()
            .contains("troika-report.json")
    );
    assert_eq!(report.json()["queues"][0]["longest"][0]["name"], "first");
    assert!(!report.body.contains("sesame"), "{}", report.body);
}

#[test]
fn a_team_sees_the_changes_in_its_virtual_host() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    let login = |user: &str| BASE64.encode(format!("{user}:secret"));
    let enter = |team: &str| {
        done(dir, &format!("vhost add {team}"));
        done(
            dir,
            &format!("permission set {team} .* .* .* --vhost {team}"),
        );
    };
    assert_eq!(warnings(dir, "list queues"), "");
    for team in ["shop", "bank"] {
        done(
            dir,
            &format!("user add {team} --password=secret --tags=management"),
        );
        enter(team);
        let path = format!("/queues/{team}/orders");
        assert_eq!(call(api, &login(team), "PUT", &path, "{}").status, 201);
    }
    let policy = r#"{"pattern": "^orders$", "definition": {"max-length": 1}}"#;
    assert_eq!(
        call(api, GUEST, "PUT", "/policies/shop/short", policy).status,
        201
    );
    assert_eq!(
        call(api, &login("bank"), "PUT", "/queues/shop/foreign", "{}").status,
        404
    );

    let seen = |path: &str| {
        let rows = call(api, &login("shop"), "GET", path, "").json();
        let outline = |row: &Value| json!([row["vhost"], row["name"], row["address"].is_string()]);
        Value::from_iter(rows.as_array().unwrap().iter().map(outline))
    };
    let own = json!([
        ["shop", "short", false],
        ["shop", "orders", true],
        ["shop", "shop", false]
    ]);
    assert_eq!(seen("/troika/changes"), own);
    assert_eq!(seen("/troika/changes/shop"), own);
    assert_eq!(
        call(api, &login("shop"), "GET", "/troika/changes/bank", "").status,
        404
    );
    let profile = format!("[shop]\nurl = \"http://{api}\"\nuser = \"shop\"\npassword = \"secret\"");
    fs::write(dir.join("profiles.toml"), profile).unwrap();
    let output = command(dir, "changes --profile shop").output().unwrap();
    let text = String::from_utf8_lossy(&output.stdout);
    assert!(
        text.ends_with("3 of 3 changes\n") && !text.contains("bank"),
        "{output:?}"
    );
    // An operator also sees the attempt of the other team.
    assert!(done(dir, "changes --vhost shop").ends_with("4 of 4 changes\n"));

    // A list of one virtual host says so, apart from its rows.
    assert!(warnings(dir, "list queues --json").contains(r#"only "/", one of 3 virtual hosts"#));
    assert_eq!(shown(dir, "list queues"), json!([]));
    assert_eq!(warnings(dir, "list queues --vhost shop"), "");
    assert_eq!(warnings(dir, "list connections"), "");

    done(dir, "vhost delete shop --yes");
    enter("shop");
    assert_eq!(seen("/troika/changes"), json!([["shop", "shop", false]]));
}

/// The broker never sees these changes.
#[test]
fn refused_changes_have_an_author() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    done(dir, "user add ann --password=secret --tags=management");
    done(dir, "user add bob --password=secret");
    done(dir, "permission set ann ^$ ^$ ^$");
    let login = |user: &str| BASE64.encode(format!("{user}:secret"));
    let (ann, bob) = (login("ann"), login("bob"));
    let before = shown(dir, "changes --limit 1000");
    let queue = "/queues/%2F/orders";
    for (login, method, path, body, status) in [
        (&*ann, "DELETE", "/users/guest", "", 401),
        (&bob, "DELETE", "/users/ann", "", 401),
        (&ann, "PUT", queue, "{}", 401),
        (GUEST, "PUT", queue, "{", 400),
        (
            GUEST,
            "PUT",
            "/users/eve",
            r#"{"tags":"","password_hash":"aladdin"}"#,
            400,
        ),
        (
            GUEST,
            "PUT",
            "/policies/%2F/p",
            r#"{"pattern":"(","definition":{"max-length":1}}"#,
            400,
        ),
        (GUEST, "DELETE", "/users", "", 405),
        // Nobody has logged in, or nothing would be changed.
        ("Z3Vlc3Q6d3Jvbmc=", "DELETE", "/users/guest", "", 401),
        ("Z3Vlc3Q6d3Jvbmc=", "DELETE", "/users", "", 405),
        (&ann, "GET", "/users", "", 401),
    ] {
        let answer = call(api, login, method, path, body);
        assert_eq!(answer.status, status, "{method} {path}: {}", answer.body);
    }
    fails(dir, "policy set p ( {\"max-length\":1}", 2);
    fails(dir, "queue delete orders", 1);
    let changes = shown(dir, "changes --limit 1000");
    let new = &changes.as_array().unwrap()[before.as_array().unwrap().len()..];
    let new: Vec<Value> = new
        .iter()
        .map(|change| json!(fields(change, "user action name")))
        .collect();
    assert_eq!(
        json!(new),
        json!([
            ["ann", "DELETE", "/api/users/guest"],
            ["bob", "DELETE", "/api/users/ann"],
            ["ann", "PUT", "/api/queues/%2F/orders"],
            ["guest", "PUT", "/api/queues/%2F/orders"],
            ["guest", "PUT", "/api/users/eve"],
            ["guest", "set policy", "p"],
            ["guest", "DELETE", "/api/users"],
            [null, "set policy", "p"],
            [null, "delete queue", "orders"],
        ])
    );
    let text = done(dir, "changes --limit 1000");
    assert!(
        text.contains("refused: 401 Unauthorized: Not administrator user"),
        "{text}"
    );
    assert!(!text.contains("aladdin"), "{text}");
}

#[test]
fn an_import_can_be_seen_before_it_is_done() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let definitions = json!({
        "vhosts": [{"name": "/"}, {"name": "shop"}],
        "queues": [
            {"vhost": "shop", "name": "orders", "durable": true},
            {"vhost": "shop", "name": "wrong", "arguments": {"x-max-length": "many"}},
        ],
    });
    let definitions = definitions.to_string();
    let preview = call(
        api,
        GUEST,
        "POST",
        "/troika/definitions/preview",
        &definitions,
    )
    .json();
    assert_eq!(
        preview["counts"],
        json!({ "created": 2, "refused": 1 }),
        "{preview}"
    );
    let refused = &preview["objects"][0];
    assert_eq!(
        (&refused["name"], &refused["outcome"]),
        (&json!("wrong"), &json!("refused"))
    );
    assert_eq!(call(api, GUEST, "GET", "/vhosts/shop", "").status, 404);

    assert_eq!(
        call(api, GUEST, "POST", "/definitions", &definitions).status,
        400
    );
    let preview = call(
        api,
        GUEST,
        "POST",
        "/troika/definitions/preview",
        &definitions,
    )
    .json();
    assert_eq!(preview["counts"], json!({ "refused": 1 }), "{preview}");
    let one = r#"{"queues": [{"name": "new"}]}"#;
    let preview = call(api, GUEST, "POST", "/troika/definitions/shop/preview", one).json();
    assert_eq!(preview["objects"][0]["vhost"], "shop", "{preview}");
    let none = call(api, GUEST, "POST", "/troika/definitions/none/preview", one);
    assert_eq!(none.status, 404);
}

#[test]
fn the_rights_of_a_user_are_listed_by_object() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    done(dir.path(), "queue declare orders");
    done(dir.path(), "topic declare events --queues=2");
    done(dir.path(), "user add ann --password=x");
    let rights = "/troika/users/ann/rights/%2F";
    let may = |name: &str| {
        let rows = call(api, GUEST, "GET", rights, "").json();
        let mut rows = rows.as_array().unwrap().iter();
        let row = rows.find(|row| row["name"] == name).unwrap();
        ["kind", "configure", "write", "read"].map(|field| row[field].clone())
    };
    assert_eq!(
        may("orders"),
        [json!("queue"), json!(false), json!(false), json!(false)]
    );
    done(dir.path(), "permission set ann ^$ ^events$ .*");
    assert_eq!(
        may("orders"),
        [json!("queue"), json!(false), json!(false), json!(true)]
    );
    assert_eq!(
        may("events"),
        [json!("topic"), json!(false), json!(true), json!(true)]
    );
    assert_eq!(may("amq.default")[2], Value::Bool(false));
    let nobody = call(api, GUEST, "GET", "/troika/users/bob/rights/%2F", "");
    assert_eq!(nobody.status, 404);
}

#[test]
fn a_user_gets_the_key_of_rocketmq_clients() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    done(dir.path(), "user add ann --password=x");
    let key = "/troika/users/ann/secret-key";
    let is_set = || call(api, GUEST, "GET", key, "").json()["is_set"] == true;
    assert!(!is_set());
    let put = |body: &str| call(api, GUEST, "PUT", key, body).status;
    assert_eq!(put(r#"{"secret_key": ""}"#), 400);
    assert_eq!(put(r#"{"secret_key": "a long key"}"#), 204);
    assert!(is_set());
    // The password stays.
    let user = call(api, GUEST, "GET", "/users/ann", "").json();
    assert_ne!(user["password_hash"], "");
    assert_eq!(call(api, GUEST, "DELETE", key, "").status, 204);
    assert!(!is_set());
    let nobody = "/troika/users/bob/secret-key";
    assert_eq!(call(api, GUEST, "GET", nobody, "").status, 404);
}

#[test]
fn topics_are_created_reset_and_deleted() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let topic = "/troika/topics/%2F/events";
    assert_eq!(
        call(api, GUEST, "PUT", topic, r#"{"queues": 2}"#).status,
        201
    );
    assert_eq!(
        call(api, GUEST, "PUT", topic, r#"{"queues": 4}"#).status,
        204
    );
    let partitions = &call(api, GUEST, "GET", topic, "").json()["partitions"];
    assert_eq!(partitions.as_array().unwrap().len(), 4);
    let refused = call(api, GUEST, "PUT", topic, r#"{"queues": 0}"#);
    assert_eq!(refused.status, 400, "{}", refused.body);
    // What is not given stays.
    assert_eq!(call(api, GUEST, "PUT", topic, "{}").status, 204);
    let partitions = &call(api, GUEST, "GET", topic, "").json()["partitions"];
    assert_eq!(partitions.as_array().unwrap().len(), 4);
    let reset = r#"{"topic": "events", "start": {"time": 5}}"#;
    let nobody = call(api, GUEST, "POST", "/troika/groups/%2F/nobody/reset", reset);
    assert_eq!(nobody.status, 404, "{}", nobody.body);
    assert_eq!(call(api, GUEST, "DELETE", topic, "").status, 204);
    assert_eq!(call(api, GUEST, "GET", topic, "").status, 404);
}

/// What the HTTP API shows of the server, commands show, too.
#[test]
fn commands_have_what_the_api_has() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (server, _) = start(dir);
    let heartbeat = shown(dir, "list settings --name amqp.heartbeat");
    assert_eq!(
        heartbeat,
        json!([{ "key": "amqp.heartbeat", "value": 60, "source": "default", "place": null }])
    );
    assert_eq!(done(dir, "list certificates"), "0 certificates\n");
    let log = done(dir, "log --text listening --limit 1");
    assert!(
        log.contains("listening at") && log.lines().count() == 1,
        "{log}"
    );

    done(dir, "queue declare orders");
    done(dir, "user add ann --password sesame");
    let refused = done(dir, "permission show ann");
    assert!(
        refused.starts_with("user ann has no access to virtual host /"),
        "{refused}"
    );
    done(dir, "permission set ann ^$ ^orders ^$");
    let rights = json!([{
        "kind": "queue", "name": "orders", "configure": false, "write": true, "read": false, "keys": null,
    }]);
    assert_eq!(shown(dir, "permission show ann --name orders"), rights);
    fails(dir, "permission show bob", 1);

    let policy = r#"policy set short ^ord {"max-length":5}"#;
    let preview = done(dir, &format!("{policy} --dry-run"));
    assert_eq!(preview, "queues: 1: orders\nexchanges: 0\n");
    assert_eq!(shown(dir, "policy list"), json!([]));

    assert_eq!(
        shown(dir, "parameter set cluster_name shop")["value"],
        "shop"
    );
    assert_eq!(shown(dir, "status")["cluster_name"], "shop");
    done(dir, "parameter delete cluster_name");
    done(dir, "parameter set vault a-stored-secret");
    server.says("control request: set parameter \"vault\"");
    assert!(!server.log().contains("a-stored-secret"));
    assert_eq!(
        done(dir, "connection close --user ann"),
        "closed connections: 0\n"
    );

    let report = shown(dir, "report");
    assert_eq!(report["queues"][0]["longest"][0]["name"], "orders");
    let report = report.to_string();
    assert!(
        report.contains("listening at") && !report.contains("sesame"),
        "{report}"
    );
}
