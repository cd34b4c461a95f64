//! Bridges, policies and operations on messages have the rights of the user who asks for them.

use std::net::SocketAddr;

use serde_json::{Value, json};

use crate::bridges::{add_user, once, put, shovel};
use crate::control::done;
use crate::holding_consumer::HoldingConsumer;
use crate::http::{GUEST, Reply, call, start};
use crate::waiting::Polling;

fn put_policy(api: SocketAddr, login: &str, pattern: &str, definition: Value) -> Reply {
    let body = json!({"pattern": pattern, "apply-to": "queues", "definition": definition});
    call(api, login, "PUT", "/policies/%2F/p", &body.to_string())
}

#[track_caller]
fn assert_refused(reply: &Reply, status: u16, text: &str) {
    let is_expected = reply.status == status && reply.body.contains(text);
    assert!(is_expected, "{} {}", reply.status, reply.body);
}

#[test]
fn a_federation_link_needs_the_rights_of_the_user_who_chooses_a_name() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    let ann = add_user(api, "ann", "policymaker", "^app");
    done(dir, "vhost add other");
    done(dir, "queue declare app");
    let upstream = |name: &str, value: Value| {
        let reply = put(
            api,
            GUEST,
            &format!("federation-upstream/%2F/{name}"),
            &value,
        );
        assert_eq!(reply.status, 201, "{}", reply.body);
    };
    let set = |name: &str| {
        let value = json!([{"upstream": name, "queue": "payroll"}]);
        put(api, &ann, "federation-upstream-set/%2F/mine", &value)
    };
    let federate = |key: &str, name: &str| put_policy(api, &ann, "^app$", json!({ key: name }));
    let closed = r#"target: user "ann" may not connect to vhost "other""#;
    upstream("news", json!({"uri": "amqp:///other", "queue": "news"}));
    upstream("any", json!({"uri": "amqp:///other"}));
    upstream(
        "far",
        json!({"uri": "amqp://u:p@far.invalid", "queue": "news"}),
    );
    assert_refused(&set("news"), 400, "may not connect");
    assert_refused(&set("far"), 400, "may not use the login");
    assert_refused(
        &federate("federation-upstream", "any"),
        401,
        "may not connect",
    );
    done(dir, "bridge delete far");

    // The administrator has offered this queue, but no other.
    assert_eq!(federate("federation-upstream-set", "all").status, 201);
    once(dir, "news", "state", "running");
    once(dir, "any", "reason", closed);

    // A set can precede its upstream.
    assert_eq!(set("later").status, 201);
    assert_eq!(federate("federation-upstream-set", "mine").status, 204);
    upstream("later", json!({"uri": "amqp:///other", "queue": "news"}));
    once(dir, "later", "reason", closed);
}

#[test]
fn a_shovel_runs_only_while_its_creator_has_the_rights() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    let ann = add_user(api, "ann", "policymaker", "^(own|amq\\.default)");
    let own = shovel("own.a", "amqp://", "own.b");
    assert_eq!(put(api, &ann, "shovel/%2F/s", &own).status, 201);
    once(dir, "s", "state", "running");
    done(dir, "permission set ann .* .* ^$");
    let lacks = r#"target: user "ann" lacks the read permission for "own.a" in vhost "/""#;
    once(dir, "s", "reason", lacks);
    done(dir, "permission set ann .* .* .*");
    done(dir, "bridge restart s");
    once(dir, "s", "state", "running");
    let deleted = call(api, GUEST, "DELETE", "/users/ann", "");
    assert_eq!(deleted.status, 204);
    once(
        dir,
        "s",
        "reason",
        r#"target: user "ann" may not connect to vhost "/""#,
    );

    let bob = add_user(api, "bob", "policymaker", "^b");
    let skipped = call(api, &bob, "POST", "/troika/bridges/%2F/shovel/s/skip", "");
    assert_refused(&skipped, 401, "permission for");
    let remote =
        |uri| json!({"src-uri": uri, "src-queue": "q", "dest-uri": uri, "dest-queue": "r"});
    let stored = put(
        api,
        GUEST,
        "shovel/%2F/r",
        &remote("amqp://u:p@127.0.0.1:1"),
    );
    assert_eq!(stored.status, 201);
    let edited = put(
        api,
        &bob,
        "shovel/%2F/r",
        &remote("amqp://u:****@127.0.0.1:1"),
    );
    assert_refused(&edited, 400, "keep the password");
}

#[test]
fn a_policy_redirects_only_what_its_user_may_read() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, api) = start(dir.path());
    let ann = add_user(api, "ann", "policymaker", "^app");
    for (pattern, key, target, status) in [
        ("^app\\.", "dead-letter-exchange", "app.dead", 201),
        (".*", "dead-letter-exchange", "app.dead", 401),
        (".*", "dead-letter-routing-key", "app.mine", 401),
        (".*", "alternate-exchange", "app.rest", 401),
        ("^app\\.", "dead-letter-exchange", "other", 401),
        ("^app\\.", "dead-letter-exchange", "", 401),
        (".*", "overflow", "reject-publish", 204),
    ] {
        let reply = put_policy(api, &ann, pattern, json!({ key: target }));
        assert_eq!(reply.status, status, "{pattern} {key}: {}", reply.body);
    }

    let bob = add_user(api, "bob", "policymaker", ".*");
    let topics = r#"{"exchange": "amq.topic", "write": ".*", "read": "^(?!payroll)"}"#;
    let reply = call(api, GUEST, "PUT", "/topic-permissions/%2F/bob", topics);
    assert_eq!(reply.status, 201, "{}", reply.body);
    for (pattern, key, status) in [
        ("^mqtt-subscription-bob", "dead-letter-exchange", 401),
        ("^app|qos1$", "dead-letter-exchange", 401),
        ("(?i)^MQTT", "dead-letter-exchange", 401),
        ("^amq\\.mqtt", "dead-letter-exchange", 401),
        ("^amq\\.sub\\.bob", "dead-letter-routing-key", 401),
        ("topic", "alternate-exchange", 401),
        ("direct", "alternate-exchange", 204),
        ("^app", "dead-letter-exchange", 204),
    ] {
        let reply = put_policy(api, &bob, pattern, json!({ key: "mine" }));
        assert_eq!(reply.status, status, "{pattern} {key}: {}", reply.body);
    }
}

#[test]
fn dead_letters_are_listed_only_for_their_readers() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    let (_server, api) = start(dir);
    done(dir, "queue declare dead");
    let arguments = "--argument x-dead-letter-exchange= --argument x-dead-letter-routing-key=dead";
    done(dir, &format!("queue declare work {arguments}"));
    done(dir, "send queue://work --body secret");
    let mut consumer = HoldingConsumer::hold(dir, "work", 1);
    consumer.reject();
    let polling = Polling::start();
    while call(api, GUEST, "GET", "/troika/dead-letters", "").json() == json!([]) {
        assert!(polling.pause(), "no dead letter");
    }
    let rows = |name, pattern| {
        let login = add_user(api, name, "management", pattern);
        let listed = call(api, &login, "GET", "/troika/dead-letters", "").json();
        listed.as_array().unwrap().len()
    };
    assert_eq!([rows("ann", "^dead$"), rows("bob", "^work$")], [1, 0]);
}
