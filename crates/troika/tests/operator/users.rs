//! `troika user` and `troika permission` against a running server.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use crate::control::{done, fails, fields, json, warnings};
use crate::http;
use crate::server::OperatorServer;

/// Runs a command with a password on standard input.
pub fn done_with_password(dir: &Path, words: &str, password: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    let command = command.current_dir(dir).args(words.split(' '));
    let command = command.args(["--data-dir", "data"]);
    let mut child = command.stdin(Stdio::piped()).spawn().unwrap();
    let mut input = child.stdin.take().unwrap();
    input.write_all(password.as_bytes()).unwrap();
    drop(input);
    assert!(child.wait().unwrap().success(), "{words}");
}

#[test]
fn users_and_permissions_are_changed_at_run_time_and_kept() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = OperatorServer::start(dir, "first", &[]);
    server.ready();
    done_with_password(dir, "user add ann --tags=ops,web", "sesame\n");
    assert!(fails(dir, "user add ann --no-password", 1).contains("user \"ann\" already exists"));
    assert!(fails(dir, "user password bob --no-password", 1).contains("no user \"bob\""));
    assert!(fails(dir, "user add bob --password=", 2).contains("the password is blank"));
    done(dir, "user limits ann --max-connections=3 --max-channels=9");
    done(dir, "user tags ann ops");
    done_with_password(dir, "user secret-key ann", "signing\n");
    done(dir, "user limits ann --max-channels=-1");

    assert!(fails(dir, "permission set bob a b c", 1).contains("no user \"bob\""));
    assert!(
        fails(dir, "permission set ann ( b c", 2).contains("\"(\" is not a regular expression")
    );
    assert!(fails(dir, "permission set ann a b c --vhost v", 1).contains("no virtual host \"v\""));
    done(dir, "permission set ann a  ^c");
    done(dir, "permission set-topic ann amq.topic {vhost}w r");
    let missing = fails(dir, "permission set-topic ann x w r", 1);
    assert!(missing.contains("no exchange or topic \"x\""), "{missing}");
    done(dir, "permission delete admin");
    let log = server.log();
    assert!(
        log.contains("ann") && !log.contains("sesame") && !log.contains("signing"),
        "{log}"
    );
    server.process.kill();

    let mut server = OperatorServer::start(dir, "second", &[]);
    server.ready();
    let users = json(dir, "user list --name ann");
    let names =
        "name tags has_password has_secret_key from_configuration max_connections max_channels";
    assert_eq!(
        fields(&users[0], names),
        [
            json!("ann"),
            json!(["ops"]),
            json!(true),
            json!(true),
            json!(false),
            json!(3),
            json!(null)
        ]
    );
    let permission = |user: &str, patterns: [&str; 3]| {
        let [configure, write, read] = patterns;
        json!({"vhost": "/", "user": user, "configure": configure, "write": write, "read": read})
    };
    assert_eq!(
        json(dir, "permission list"),
        json!([
            permission("ann", ["a", "", "^c"]),
            permission("guest", [".*", ".*", ".*"])
        ])
    );
    let topics = json(dir, "permission list-topic");
    assert_eq!(
        fields(&topics[0], "user exchange write"),
        ["ann", "amq.topic", "{vhost}w"]
    );
    done(dir, "user delete ann");
    assert_eq!(json(dir, "permission list-topic"), json!([]));
    assert!(fails(dir, "user delete ann", 1).contains("no user \"ann\""));
    server.process.end();
}

/// Passwords given here have a hash that RabbitMQ does not know. Those of RabbitMQ keep theirs.
#[test]
fn definitions_carry_passwords_both_ways() {
    // The example in RabbitMQ's documentation: the password is test12.
    let foreign = json!({
        "name": "bob", "tags": [], "limits": {},
        "password_hash": "kI3GCqW5JLMJa4iX1lo7X4D6XbYqlLgxIs30+P6tENUV2POR",
        "hashing_algorithm": "rabbit_password_hashing_sha256",
    });
    let [first, second] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let (first, second) = (first.path(), second.path());
    let (_first_server, api) = http::start(first);
    let definitions = json!({ "users": [foreign] }).to_string();
    fs::write(first.join("rabbitmq.json"), definitions).unwrap();
    done(first, "definitions import rabbitmq.json");
    done_with_password(first, "user add ann", "sesame\n");

    let exported = done(first, "definitions export");
    let users = serde_json::from_str::<Value>(&exported).unwrap()["users"].take();
    let users = users.as_array().unwrap();
    let named = |name: &str| users.iter().find(|user| user["name"] == name).unwrap();
    assert_eq!(*named("bob"), foreign);
    assert_eq!(named("ann")["hashing_algorithm"], "troika");
    let hash = named("ann")["password_hash"].as_str().unwrap();
    // RabbitMQ imports nothing of a file if a hash is not in Base64.
    let hash = BASE64.decode(hash).unwrap();
    assert!(hash.starts_with(b"$argon2id$"), "{hash:?}");

    let mut second_server = OperatorServer::start(second, "log", &[]);
    second_server.ready();
    fs::write(second.join("troika.json"), &exported).unwrap();
    done(second, "definitions import troika.json");
    for (dir, name, password) in [
        (first, "ann", "sesame"),
        (first, "bob", "test12"),
        (second, "ann", "sesame"),
        (second, "bob", "test12"),
    ] {
        let login = |password| format!("rabbitmqctl authenticate_user {name} {password}");
        done(dir, &login(password));
        fails(dir, &login("wrong"), 65);
    }

    // The console changes the tags of a user in this way.
    let shown = http::call(api, http::GUEST, "GET", "/users/ann", "").json();
    let change = json!({ "tags": "management", "password_hash": shown["password_hash"] });
    let changed = http::call(api, http::GUEST, "PUT", "/users/ann", &change.to_string());
    assert_eq!(changed.status, 204);
    let whoami = http::call(api, &BASE64.encode("ann:sesame"), "GET", "/whoami", "");
    assert_eq!(whoami.json()["name"], "ann");

    let blank = json!({ "tags": "management", "password": "" }).to_string();
    for (name, status) in [("ann", 204), ("device", 201)] {
        let path = format!("/users/{name}");
        assert_eq!(
            http::call(api, http::GUEST, "PUT", &path, &blank).status,
            status
        );
        let shown = http::call(api, http::GUEST, "GET", &path, "").json();
        assert_eq!(shown["password_hash"], "");
        for password in ["", "sesame"] {
            let login = BASE64.encode(format!("{name}:{password}"));
            assert_eq!(http::call(api, &login, "GET", "/whoami", "").status, 401);
        }
    }
}

#[test]
fn rabbitmqctl_reads_passwords_from_standard_input() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let mut server = OperatorServer::start(dir, "log", &[]);
    server.ready();
    done_with_password(dir, "rabbitmqctl add_user ann", "sesame\n");
    done_with_password(dir, "rabbitmqctl authenticate_user ann", "sesame\n");
    done_with_password(dir, "rabbitmqctl change_password ann", "changed\n");
    done_with_password(dir, "rabbitmqctl authenticate_user ann", "changed\n");
}

#[test]
fn a_home_changes_only_where_it_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = http::start(dir);
    let home = || {
        let users = json(dir, "list users");
        let mut users = users.as_array().unwrap().iter();
        users.find(|it| it["name"] == "ann").unwrap()["home"].clone()
    };
    let add = "user add ann --no-password --home red";
    assert!(fails(dir, add, 1).contains("no virtual host \"red\""));
    done(dir, "vhost add red");
    done(dir, add);
    fs::write(dir.join("with-home.json"), done(dir, "definitions export")).unwrap();
    let put = |body| http::call(api, http::GUEST, "PUT", "/users/ann", body).status;
    assert_eq!(put(r#"{"tags": "", "home": "/"}"#), 204);
    // RabbitMQ's tools and definitions know no home.
    assert_eq!(put(r#"{"tags": ""}"#), 204);
    fs::write(dir.join("plain.json"), r#"{"users": [{"name": "ann"}]}"#).unwrap();
    done(dir, "definitions import plain.json");
    assert_eq!(home(), "/");

    done(dir, "user set ann --no-home");
    assert_eq!(home(), Value::Null);
    done(dir, "definitions import with-home.json");
    assert_eq!(home(), "red");
    assert!(warnings(dir, "vhost delete red --yes").contains("is still the home of users"));
    assert_eq!(home(), "red");
}
