//! A default password never works from another machine, unless the configuration names its user.

use std::fs;
use std::net::SocketAddr;
use std::path::Path;
use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::control::json;
use crate::http::{send, start};
use crate::server::{OperatorServer, command, refusal};
use crate::users::done_with_password;

pub fn troika(dir: &Path, words: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_troika"));
    command.current_dir(dir).env("TROIKA__DATA_DIR", "data");
    let output = command.args(words.split(' ')).output().unwrap();
    assert!(output.status.success(), "{words}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// A request for another host than localhost counts as one from another machine.
pub fn works_remotely(api: SocketAddr, login: &str) -> bool {
    let login = BASE64.encode(login);
    let request = format!(
        "GET /api/whoami HTTP/1.1\r\nHost: broker.example\r\nConnection: close\r\nAuthorization: Basic {login}\r\n\r\n"
    );
    match send(api, request.as_bytes()).status {
        200 => true,
        401 => false,
        other => panic!("status {other}"),
    }
}

const OPS: &str = "[[users]]\nname = \"ops\"\npassword = \"sesame\"\ntags = [\"administrator\"]\n";

#[test]
fn definitions_of_a_new_server_open_no_door() {
    let (new, secured) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let _new = start(new.path());
    let exported = troika(new.path(), "definitions export");
    fs::write(secured.path().join("all.json"), exported).unwrap();
    fs::write(secured.path().join("troika.toml"), OPS).unwrap();
    let (_server, api) = start(secured.path());
    troika(secured.path(), "definitions import all.json");
    assert!(troika(secured.path(), "list users").contains("admin "));
    let logins = ["ops:sesame", "admin:admin", "guest:guest"];
    assert_eq!(
        logins.map(|login| works_remotely(api, login)),
        [true, false, false]
    );
}

#[test]
fn the_admin_of_the_usual_guides_is_an_ordinary_user() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let is_warned =
        || troika(dir.path(), "--data-dir data").contains("user admin has its default password");
    assert!(is_warned());
    troika(dir.path(), "rabbitmqctl add_user admin 123");
    assert!(!is_warned());
    assert!(troika(dir.path(), "rabbitmqctl list_users").contains("admin\t[]"));
    troika(dir.path(), "rabbitmqctl set_user_tags admin administrator");
    assert!(works_remotely(api, "admin:123"));
    troika(dir.path(), "rabbitmqctl change_password admin admin");
    assert!(is_warned() && !works_remotely(api, "admin:admin"));
}

#[test]
fn stored_and_imported_users_allow_a_start_for_other_machines() {
    let dir = tempfile::tempdir().unwrap();
    let open = ["--bind", "0.0.0.0"];
    let is_refused = || {
        let mut command = command(dir.path());
        command.args(open);
        refusal(command).contains("nobody may log in from there")
    };
    let import = |name: &str, password: &str| {
        let users = serde_json::json!({ "users": [{ "name": name, "password": password }] });
        let utf16 = format!("\u{feff}{users}\r\n");
        let utf16: Vec<u8> = utf16.encode_utf16().flat_map(u16::to_le_bytes).collect();
        fs::write(dir.path().join("users.json"), utf16).unwrap();
        fs::write(
            dir.path().join("troika.toml"),
            "definitions.file = \"users.json\"",
        )
        .unwrap();
    };
    import("admin", "admin");
    assert!(is_refused());
    let without_password = r#"{"users": [{"name": "app", "password_hash": ""}]}"#;
    fs::write(dir.path().join("users.json"), without_password).unwrap();
    assert!(is_refused());
    import("app", "sesame");
    let mut server = OperatorServer::start(dir.path(), "imported", &open);
    server.ready();
    server.process.end();
    fs::write(dir.path().join("troika.toml"), "").unwrap();
    let mut server = OperatorServer::start(dir.path(), "stored", &open);
    server.ready();
    troika(dir.path(), "user delete app");
    server.process.end();
    assert!(is_refused());
}

#[test]
fn a_configured_user_ends_with_its_entry_whatever_was_changed() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let entry = |name| {
        format!("[[users]]\nname = \"{name}\"\npassword = \"{name}\"\nsecret_key = \"{name}\"\n")
    };
    let entries = ["admin", "tagged", "changed", "imported"]
        .map(entry)
        .concat();
    fs::write(dir.join("troika.toml"), format!("{OPS}{entries}")).unwrap();
    let (mut server, _) = start(dir);
    let imported = r#"{"users": [{"name": "imported", "password": "other"}]}"#;
    fs::write(dir.join("users.json"), imported).unwrap();
    troika(dir, "definitions import users.json --partial");
    troika(dir, "rabbitmqctl set_user_tags admin administrator");
    troika(dir, "rabbitmqctl set_user_tags tagged monitoring");
    troika(dir, "rabbitmqctl change_password changed other");
    troika(dir, "rabbitmqctl add_user added sesame");
    let names = |field: Option<&str>| {
        let users = json(dir, "user list");
        let users = users.as_array().unwrap().iter();
        let users = users.filter(|user| field.is_none_or(|field| user[field] == true));
        let names = users.map(|user| user["name"].as_str().unwrap().to_owned());
        names.collect::<Vec<_>>()
    };
    assert_eq!(names(Some("has_secret_key")), ["admin", "tagged"]);
    server.process.end();
    fs::write(dir.join("troika.toml"), OPS).unwrap();
    let _server = start(dir);
    assert_eq!(names(None), ["added", "ops"]);
}

#[test]
fn a_default_password_as_a_secret_key_is_warned_of() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let _server = start(dir);
    let is_warned =
        || troika(dir, "--data-dir data").contains("user admin has its default password");
    troika(dir, "rabbitmqctl change_password admin strong");
    done_with_password(dir, "user secret-key admin", "admin\n");
    assert!(is_warned());
    done_with_password(dir, "user password admin", "stronger\n");
    assert!(!is_warned());
}
