//! The shovels of a migration are only the administrator's.

use serde_json::json;

use super::MigrationSide;
use crate::bridges::{add_user, put, shovel};
use crate::control::{done, json as shown};
use crate::http::{GUEST, call};
use crate::server::free_address;
use crate::waiting::until;

/// A shovel that is not imported gets its intake like one of an earlier release.
#[test]
fn a_policymaker_neither_defines_nor_changes_one() {
    let here = MigrationSide::start("[bridges]\nallow = [\"127.0.0.1\"]\n");
    let api = here.ports[2];
    let login = add_user(api, "maker", "policymaker", ".*");
    let migration = |queue| {
        let source = format!("amqp://{}", free_address());
        json!({"src-uri": source, "src-queue": "q", "dest-uri": "amqp://", "dest-queue": queue, "migration": {}})
    };
    assert_eq!(
        put(api, GUEST, "shovel/%2F/created", &migration("a")).status,
        201
    );
    done(here.dir(), &format!("bridge add own {}", migration("b")));
    let has_intake = |name| shown(here.dir(), &format!("bridge show {name}"))["intake"].is_object();
    until("the intake", || has_intake("own"));
    assert!(!has_intake("created"));

    let ordinary = shovel("c", "amqp://", "d");
    let mut replies = vec![put(api, &login, "shovel/%2F/theirs", &migration("c"))];
    for name in ["own", "created"] {
        replies.push(put(api, &login, &format!("shovel/%2F/{name}"), &ordinary));
        for (method, path) in [
            ("DELETE", format!("/parameters/shovel/%2F/{name}")),
            ("DELETE", format!("/shovels/vhost/%2F/{name}")),
            (
                "DELETE",
                format!("/troika/bridges/%2F/shovel/{name}?force=true"),
            ),
            ("POST", format!("/troika/bridges/%2F/shovel/{name}/pause")),
            ("POST", format!("/troika/bridges/%2F/shovel/{name}/skip")),
        ] {
            replies.push(call(api, &login, method, &path, ""));
        }
    }
    for reply in replies {
        assert!(
            reply.status >= 400 && reply.body.contains("only an administrator"),
            "{}",
            reply.body
        );
    }
    let parameter =
        json!({"vhost": "/", "component": "shovel", "name": "theirs", "value": migration("c")});
    let definitions = json!({ "parameters": [parameter] }).to_string();
    for path in ["/definitions", "/definitions/%2F", "/troika/control"] {
        assert_eq!(
            call(api, &login, "POST", path, &definitions).status,
            401,
            "{path}"
        );
    }
    assert_eq!(put(api, &login, "shovel/%2F/theirs", &ordinary).status, 201);
}
