//! Each route of the HTTP API admits the users with its role, and no others.
//!
//! The role is checked before anything else is. So bodies are no JSON, and changes are about objects
//! that do not exist: a user who may try gets another error than one who may not. What needs
//! permissions for an object is in the table of [`access`](crate::access).

use std::fs;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::access::{USERS, add_user, password};
use crate::control::done;
use crate::http::{Reply, call, start};

/// The first one never ends, the other one has its credentials in the body.
const LEFT_OUT: [&str; 2] = ["/troika/events", "/login"];

/// The path with names instead of its variable parts.
fn named(path: &str, method: &str) -> String {
    let is_read = method == "GET";
    let part = |part| match part {
        "{vhost}" => "%2F",
        "{node}" => "rabbit@localhost",
        "{kind}" => "q",
        "{component}" => "shovel",
        "{within}" => "1",
        "{unit}" => "weeks",
        "{user}" | "{username}" if is_read => "member",
        "{exchange}" | "{source}" if is_read => "amq.direct",
        "{queue}" | "{destination}" if is_read => "q",
        part if part.starts_with('{') => "none",
        part => part,
    };
    path.split('/').map(part).collect::<Vec<_>>().join("/")
}

/// Whether users with these tags, and with or without access to the virtual host in the path, have the
/// role.
fn has_role(role: &str, tags: &str, may_enter: bool) -> bool {
    let is_any = |wanted: &[&str]| wanted.contains(&tags);
    let is_administrator = is_any(&["administrator"]);
    match role {
        "anyone" => true,
        "management" => !tags.is_empty(),
        "monitoring" => is_any(&["monitoring", "administrator"]),
        "administrator" => is_administrator,
        "vhost" => is_administrator || !tags.is_empty() && may_enter,
        "visible-vhost" => {
            is_any(&["monitoring", "administrator"]) || !tags.is_empty() && may_enter
        }
        "vhost-policymaker" => is_administrator || is_any(&["policymaker"]) && may_enter,
        other => panic!("no role {other}"),
    }
}

/// A virtual host that the user may not enter looks as if it did not exist.
fn is_refused(reply: &Reply) -> bool {
    const REASONS: [&str; 5] = [
        "Not management user",
        "Not monitor user",
        "Not administrator user",
        "User not authorised to access object",
        r#"{"error":"not_found","reason":"Not Found"}"#,
    ];
    // An answer can have the changes that others were refused.
    reply.status >= 400 && REASONS.iter().any(|reason| reply.body.contains(reason))
}

#[test]
fn each_route_admits_its_role() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let configured = "[[users]]\nname = \"first\"\npassword = \"x\"\n";
    fs::write(dir.join("troika.toml"), configured).unwrap();
    let (_server, api) = start(dir);
    // The first one has a wrong password.
    let users = &USERS[1..];
    users.iter().for_each(|user| add_user(dir, *user));
    done(dir, "queue declare q");
    done(dir, "vhost add closed");
    let description = call(api, "", "GET", "/openapi.json", "").json();
    let (mut wrong, mut tried) = (String::new(), 0);
    for (path, item) in description["paths"].as_object().unwrap() {
        for method in ["GET", "PUT", "POST", "DELETE"] {
            let operation = &item[method.to_lowercase()];
            let Some(role) = operation["x-role"].as_str() else {
                assert!(operation.is_null(), "{method} {path} has no role");
                continue;
            };
            if LEFT_OUT.contains(&&**path) {
                continue;
            }
            for (name, tags, permissions) in users {
                let login = BASE64.encode(format!("{name}:{}", password(name)));
                let reply = call(api, &login, method, &named(path, method), "no JSON");
                let may_enter = !permissions.is_empty() || !path.contains("{vhost}");
                if is_refused(&reply) == has_role(role, tags, may_enter) {
                    wrong += &format!("{name} {method} {path}, {role}: {}\n", reply.body);
                }
                if path.contains("{vhost}") && ["management", "policymaker"].contains(tags) {
                    let [closed, absent] = ["closed", "absent"].map(|vhost| {
                        let path = named(&path.replace("{vhost}", vhost), method);
                        let reply = call(api, &login, method, &path, "no JSON");
                        (reply.status, reply.body)
                    });
                    if closed != absent {
                        wrong += &format!("{name} {method} {path}: {closed:?}, but {absent:?}\n");
                    }
                }
                tried += 1;
            }
        }
    }
    assert!(wrong.is_empty(), "{wrong}");
    assert!(tried > 1000, "{tried}");
    // Of the parameters, a policymaker changes only bridges.
    let login = BASE64.encode(format!("politician:{}", password("politician")));
    for method in ["PUT", "DELETE"] {
        for component in ["vhost-limits", "operator_policy"] {
            let path = format!("/parameters/{component}/%2F/none");
            let reply = call(api, &login, method, &path, "no JSON");
            assert!(is_refused(&reply), "{method} {path}: {}", reply.body);
        }
    }
}
