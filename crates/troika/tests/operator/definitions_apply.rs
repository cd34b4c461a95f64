//! `troika definitions apply` and its routes. The rules of a plan are tested in `control`.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use crate::bridges::{add_user, put};
use crate::control::{done, fails, troika, warnings};
use crate::http::{GUEST, call, send, start};

fn write(dir: &Path, file: &Value) {
    fs::write(dir.join("file.json"), file.to_string()).unwrap();
}

/// Returns the plan.
fn apply(dir: &Path, flags: &str, exit_code: i32) -> String {
    let output = troika(
        dir,
        format!("definitions apply file.json {flags}").trim_end(),
    );
    assert_eq!(output.status.code(), Some(exit_code), "{flags}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn status(api: SocketAddr, login: &str, path: &str) -> u16 {
    call(api, login, "GET", path, "").status
}

#[test]
fn a_file_converges_without_losing_a_message() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    let queue =
        |name| json!({"vhost": "shop", "name": name, "arguments": {"x-message-ttl": 600_000}});
    let permission =
        json!({"vhost": "shop", "user": "ann", "configure": "", "write": "", "read": ""});
    let mut file = json!({
        "vhosts": [{"name": "shop"}],
        "users": [{"name": "ann", "password": "sesame", "tags": ["management"]}],
        "permissions": [permission],
        "queues": [queue("orders"), queue("full"), queue("awaited"), queue("empty")],
        "exchanges": [{"vhost": "shop", "name": "later", "type": "x-delayed-message", "arguments": {"x-delayed-type": "fanout"}}],
        "bindings": [{"vhost": "shop", "source": "later", "destination": "awaited", "destination_type": "queue"}],
        "topics": [{"vhost": "shop", "name": "events"}],
    });
    write(dir, &file);
    assert!(apply(dir, "--check", 4).contains("create queues \"orders\" in \"shop\""));
    assert_eq!(status(api, GUEST, "/vhosts/shop"), 404);
    assert!(!apply(dir, "", 0).contains("sesame"));
    assert_eq!(
        apply(dir, "--prune", 0),
        "no changes: the server matches the file\n"
    );
    for target in ["queue://orders", "queue://orders", "queue://full"] {
        done(dir, &format!("send {target} --vhost shop --body one"));
    }
    let delayed = json!({"routing_key": "", "payload": "", "payload_encoding": "string", "properties": {"headers": {"x-delay": 3_600_000}}});
    assert_eq!(
        call(
            api,
            GUEST,
            "POST",
            "/exchanges/shop/later/publish",
            &delayed.to_string()
        )
        .status,
        200
    );

    file["queues"] = json!([queue("orders")]);
    for category in ["users", "permissions", "exchanges", "bindings", "topics"] {
        file[category] = json!([]);
    }
    write(dir, &file);
    assert!(warnings(dir, "definitions import file.json").contains("such as users \"ann\""));
    file["queues"][0]["arguments"] = json!({"x-message-ttl": 900_000, "x-max-length": 1});
    write(dir, &file);
    let text = fails(dir, "definitions import file.json", 1);
    assert!(
        text.contains("600000 → 900000") && text.contains("definitions apply"),
        "{text}"
    );
    assert!(apply(dir, "--prune", 1).contains("it would lose messages by its new limits: 1"));
    let ann = BASE64.encode("ann:sesame");
    assert_eq!(status(api, &ann, "/whoami"), 200);

    file["queues"][0]["arguments"]["x-max-length"] = 2.into();
    write(dir, &file);
    let plan = apply(dir, "--prune", 1);
    assert!(
        plan.contains("arguments.x-message-ttl: 600000 → 900000"),
        "{plan}"
    );
    assert_eq!(status(api, &ann, "/whoami"), 401);
    let left = [
        "queues/shop/full",
        "queues/shop/awaited",
        "exchanges/shop/later",
        "queues/shop/empty",
    ];
    assert_eq!(
        left.map(|it| status(api, GUEST, &format!("/{it}"))),
        [200, 200, 200, 404],
        "{plan}"
    );
    apply(dir, "--prune --check", 4);
    apply(dir, "--prune --discard-messages", 0);
    assert_eq!(
        left.map(|it| status(api, GUEST, &format!("/{it}"))),
        [404; 4]
    );
    let orders = call(api, GUEST, "GET", "/queues/shop/orders", "").json();
    assert_eq!(
        (&orders["messages"], &orders["arguments"]["x-max-length"]),
        (&json!(2), &json!(2))
    );

    for place in ["", " --vhost shop"] {
        fs::write(
            dir.join("file.json"),
            done(dir, &format!("definitions export{place}")),
        )
        .unwrap();
        apply(dir, &format!("--prune --check{place}"), 0);
    }
}

#[test]
fn no_policy_drops_messages_between_two_steps() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    let policy = |name, pattern, priority, max| {
        let keys = json!({"max-length": max});
        json!({"vhost": "/", "name": name, "pattern": pattern, "priority": priority, "definition": keys})
    };
    let file = |policies: Value| {
        write(
            dir,
            &json!({"queues": [{"vhost": "/", "name": "q"}], "policies": policies}),
        );
    };
    file(json!([policy("big", "^q", 1, 9)]));
    apply(dir, "", 0);
    for _ in 0..2 {
        done(dir, "send queue://q --body one");
    }
    file(json!([
        policy("all", "^q", 2, 1),
        policy("big", "^q", 3, 9)
    ]));
    apply(dir, "", 0);
    file(json!([policy("big", "^other", 3, 9)]));
    assert!(apply(dir, "--prune", 1).contains("it would lose messages"));
    file(json!([]));
    apply(dir, "--prune", 0);
    assert_eq!(
        call(api, GUEST, "GET", "/queues/%2F/q", "").json()["messages"],
        2
    );
}

#[test]
fn a_user_applies_as_far_as_its_rights_go() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    let ann = add_user(api, "ann", "policymaker", "^app");
    done(dir, "vhost add other");
    done(dir, "queue declare theirs");
    let post = |path: &str, file: Value| {
        call(
            api,
            &ann,
            "POST",
            &format!("/troika/definitions/{path}"),
            &file.to_string(),
        )
    };
    let policy = json!({"name": "p", "pattern": "^app", "definition": {"max-length": 5}});
    let file = json!({"queues": [{"name": "app.q"}], "policies": [policy]});
    for (path, outcome) in [
        ("plan", "drift"),
        ("apply", "applied"),
        ("apply", "unchanged"),
    ] {
        let reply = post(&format!("%2F/{path}?prune=true"), file.clone());
        assert_eq!(
            (reply.status, &reply.json()["outcome"]),
            (200, &json!(outcome)),
            "{}",
            reply.body
        );
    }
    assert_eq!(status(api, GUEST, "/queues/%2F/theirs"), 200);
    let shovel = json!({"src-uri": "amqp://", "src-queue": "theirs", "dest-uri": "amqp://", "dest-queue": "app.q"});
    for refused in [
        json!({"queues": [{"name": "new"}]}),
        json!({"queues": [{"name": "app.q", "arguments": {"x-dead-letter-exchange": "amq.topic"}}]}),
        json!({"bindings": [{"source": "amq.topic", "destination": "app.q", "destination_type": "queue"}]}),
        json!({"parameters": [{"component": "shovel", "name": "s", "value": shovel}]}),
        json!({"users": [{"name": "ann", "tags": ["administrator"]}]}),
        json!({"vhosts": [{"name": "/", "limits": {"max-queues": 9}}]}),
    ] {
        let reply = post("%2F/apply", refused);
        assert_eq!(
            (reply.status, &reply.json()["outcome"]),
            (409, &json!("refused")),
            "{}",
            reply.body
        );
    }
    for vhost in ["other", "absent"] {
        assert_eq!(
            post("plan", json!({"vhosts": [{"name": vhost}]})).status,
            401
        );
    }
}

#[test]
fn a_team_applies_its_whole_file_and_learns_no_secret() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    let user = |name| json!({"name": name, "password": "sesame", "tags": ["management"]});
    let permission = |vhost, user| json!({"vhost": vhost, "user": user, "configure": ".*", "write": ".*", "read": ".*"});
    let team = |vhost, [one, two]: [&'static str; 2]| {
        json!({
            "vhosts": [{"name": vhost, "limits": {"max-queues": 9}}],
            "users": [user(one), user(two)],
            "permissions": [permission(vhost, one), permission(vhost, two)],
            "topics": [{"vhost": vhost, "name": "events"}],
            "policies": [{"vhost": vhost, "name": "p", "pattern": "^events", "definition": {"message-group-by": "header:key"}}],
        })
    };
    let warning = "no effect of message-group-by on RocketMQ topic";
    write(dir, &team("blog", ["eve", "fay"]));
    assert!(fails(dir, "definitions import file.json", 1).contains(warning));
    let file = team("shop", ["ann", "bob"]);
    write(dir, &file);
    assert!(apply(dir, "", 0).contains(warning));

    let ann = BASE64.encode("ann:sesame");
    let post = |edit: &dyn Fn(&mut Value)| {
        let mut file = file.clone();
        edit(&mut file);
        let path = "/troika/definitions/apply?prune=true";
        call(api, &ann, "POST", path, &file.to_string()).json()
    };
    let same = post(&|_| {});
    assert_eq!(same["outcome"], "unchanged", "{same}");
    assert!(same.to_string().contains("not compared"), "{same}");
    assert_eq!(
        post(&|it| it["users"][1]["password"] = "a guess".into()),
        same
    );
    assert_eq!(status(api, &BASE64.encode("bob:sesame"), "/whoami"), 200);
    let [other, absent] = ["eve", "nobody"].map(|name| {
        let plan = post(&|it| it["users"][1]["name"] = name.into());
        plan.to_string().replace(name, "")
    });
    assert!(
        other == absent && other.contains("refused"),
        "{other} {absent}"
    );
    for plan in [
        post(&|it| it["users"][0]["tags"] = json!(["administrator"])),
        post(&|it| it["permissions"][1]["read"] = "".into()),
        post(&|it| it["permissions"] = json!([permission("shop", "ann")])),
        post(&|it| it["policies"][0]["pattern"] = "x".into()),
    ] {
        assert_eq!(plan["outcome"], "refused", "{plan}");
        assert!(!plan.to_string().contains("\"old\""), "{plan}");
    }
    let queue = post(&|it| it["queues"] = json!([{"vhost": "shop", "name": "orders"}]));
    assert_eq!(queue["outcome"], "applied", "{queue}");
}

/// Terraform's provider replaces a shovel or an upstream whose URI does not come back as it was sent.
#[test]
fn only_its_creator_reads_the_password_of_a_bridge_back() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let ann = add_user(api, "ann", "administrator", ".*");
    let uri = format!("amqp://u:sesame@{}", crate::server::free_address());
    let shovel = json!({
        "ack-mode": "on-confirm", "reconnect-delay": 1, "src-protocol": "amqp091", "src-uri": [uri], "src-queue": "q",
        "dest-protocol": "amqp091", "dest-uri": [uri], "dest-queue": "r",
    });
    for (path, value) in [
        ("shovel/%2F/s", shovel),
        ("federation-upstream/%2F/u", json!({"uri": [uri]})),
    ] {
        let read = |login| {
            call(api, login, "GET", &format!("/parameters/{path}"), "").json()["value"].take()
        };
        assert_eq!(put(api, GUEST, path, &value).status, 201);
        assert_eq!(read(GUEST), value);
        assert!(
            !call(api, GUEST, "GET", "/parameters", "")
                .body
                .contains("sesame")
        );
        // To keep a password is no way to learn it.
        assert_eq!(put(api, &ann, path, &read(&ann)).status, 204);
        assert_eq!(
            read(&ann).to_string(),
            value.to_string().replace("sesame", "****")
        );
        // Nor is it to take over the name of the creator.
        assert_eq!(put(api, &ann, path, &value).status, 204);
        assert_eq!(read(&ann), value);
        assert_eq!(call(api, GUEST, "DELETE", "/users/ann", "").status, 204);
        add_user(api, "ann", "administrator", ".*");
        let masked = read(&ann);
        assert_eq!(put(api, &ann, path, &masked).status, 204);
        for shown in [masked, read(&ann)] {
            assert_eq!(
                shown.to_string(),
                value.to_string().replace("sesame", "****")
            );
        }
    }
}

/// The provider also replaces a queue that has more arguments than it has declared.
#[test]
fn terraform_reads_the_arguments_of_a_queue_as_declared() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    for (name, arguments) in [
        ("plain", json!({})),
        ("typed", json!({"x-queue-type": "classic"})),
    ] {
        let (path, queue) = (
            format!("/queues/%2F/{name}"),
            json!({"durable": true, "arguments": arguments}),
        );
        assert_eq!(
            call(api, GUEST, "PUT", &path, &queue.to_string()).status,
            201
        );
        let request = format!(
            "GET /api{path} HTTP/1.0\r\nAuthorization: Basic {GUEST}\r\nUser-Agent: Go-http-client/1.1\r\n\r\n"
        );
        assert_eq!(send(api, request.as_bytes()).json()["arguments"], arguments);
        let other = request.replace(" HTTP/1.0", "?columns=arguments HTTP/1.0");
        assert_eq!(
            send(api, other.as_bytes()).json()["arguments"]["x-queue-type"],
            "classic"
        );
        assert_eq!(
            call(api, GUEST, "GET", &path, "").json()["arguments"]["x-queue-type"],
            "classic"
        );
    }
}
