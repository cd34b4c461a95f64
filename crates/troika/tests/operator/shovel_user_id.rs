//! A shovel gives its messages only a user id that its creator could send.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;

use crate::control::done;
use crate::http::{GUEST, call, start};

#[test]
fn a_policymaker_cannot_have_a_shovel_forge_the_user_id() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    done(
        dir.path(),
        "user add ann --password secret --tags policymaker",
    );
    done(dir.path(), "permission set ann .* .* .*");
    let ann = BASE64.encode("ann:secret");
    for (name, login, user_id, status) in [
        ("a", &*ann, "admin", 400),
        ("b", &ann, "ann", 201),
        ("c", GUEST, "ann", 201),
    ] {
        let value = serde_json::json!({"value": {
            "src-uri": "amqp://", "src-queue": "in", "dest-uri": "amqp://", "dest-queue": "out",
            "dest-publish-properties": {"user_id": user_id},
        }});
        let reply = call(
            api,
            login,
            "PUT",
            &format!("/parameters/shovel/%2F/{name}"),
            &value.to_string(),
        );
        assert_eq!(reply.status, status, "{}", reply.body);
    }
}
