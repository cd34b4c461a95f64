//! Which definitions are refused, and what the others need.

use bridge::shovel::check;
use gateway::bridges::BridgeNeeds;
use serde_json::{Value, json};

/// A valid definition with these keys changed. `null` removes one.
fn changed(changes: &Value) -> Result<BridgeNeeds, String> {
    let mut value =
        json!({"src-uri": "amqp://", "src-queue": "a", "dest-uri": "amqp://", "dest-queue": "b"});
    let members = value.as_object_mut().unwrap();
    members.extend(changes.as_object().unwrap().clone());
    members.retain(|_, value| !value.is_null());
    check(&value)
}

#[test]
fn an_invalid_definition_is_refused_with_its_reason() {
    for (changes, reason) in [
        (json!({"src-queue": null}), "Must specify 'src-exchange' or"),
        (json!({"dest-uri": null}), "Key \"dest-uri\" not found"),
        (
            json!({"dest-exchange": "x"}),
            "Cannot specify 'dest-exchange' and",
        ),
        (json!({"colour": 1}), "Unrecognised terms [\"colour\"]"),
        (
            json!({"src-protocol": "mqtt"}),
            "src-protocol should be one of",
        ),
        (json!({"src-uri": []}), "1 to 16 URIs"),
        (
            json!({"src-uri": "tcp://u:secret@h"}),
            "begins with amqp://",
        ),
        (json!({"src-uri": "amqp://u:secret@h:0"}), "the port"),
        (
            json!({"src-uri": "amqp://u:secret@h?width=2"}),
            "\"width\" is not supported",
        ),
        (
            json!({"src-uri": "amqp://h?frame_max=100"}),
            "frame_max is a number",
        ),
        (
            json!({"src-uri": "amqp://h?verify=verify_peer"}),
            "needs a scheme with TLS",
        ),
        (
            json!({"src-uri": "amqps://h?verify=no"}),
            "verify_peer or verify_none",
        ),
        (json!({"src-uri": "amqp://?heartbeat=1"}), "has no options"),
        (
            json!({"src-uri": "amqp://h", "src-protocol": "local"}),
            "names another host",
        ),
        (json!({"src-queue": "q".repeat(256)}), "at most 255 bytes"),
        (
            json!({"prefetch-count": 65_536}),
            "prefetch-count should be a number",
        ),
        (json!({"reconnect-delay": -1}), "a number of seconds"),
        (
            json!({"delete-after": "soon"}),
            "\"never\" or \"queue-length\"",
        ),
        (
            json!({"delete-after": 1, "ack-mode": "no-ack"}),
            "Cannot specify 'no-ack'",
        ),
        (json!({"src-delete-after-duration": 59}), "from 60"),
        (json!({"src-queue-args": [1]}), "an object of arguments"),
        (
            json!({"publish-properties": {"expiration": "x"}}),
            "milliseconds",
        ),
        (
            json!({"publish-properties": {"headers": {}}}),
            "in publish-properties",
        ),
        (
            json!({"dest-queue": "a", "dest-uri": "amqp:///%2F"}),
            "the same queue",
        ),
        (
            json!({"dest-queue": null, "dest-exchange": "", "dest-exchange-key": "a"}),
            "the same queue",
        ),
    ] {
        let refusal = changed(&changes).expect_err(reason);
        assert!(
            refusal.contains(reason) && !refusal.contains("secret"),
            "{refusal}"
        );
    }
}

#[test]
fn an_amqp10_end_refuses_what_it_cannot_follow() {
    let with = |more: Value| {
        let mut keys = json!({
            "src-protocol": "amqp10", "src-uri": "amqp://u:secret@h/v?idle_time_out=0", "src-queue": null,
            "src-address": "a", "dest-protocol": "amqp10", "dest-queue": null, "dest-address": "/queues/b",
            "dest-uri": "amqps://h?sasl=external&hostname=vhost:v&verify=verify_peer", "dest-properties": {},
        });
        (keys.as_object_mut().unwrap()).extend(more.as_object().unwrap().clone());
        changed(&keys)
    };
    let needs = with(json!({})).unwrap();
    assert_eq!((needs.remote.len(), needs.local.len()), (2, 0));
    for (more, reason) in [
        (json!({"src-address": null}), "\"src-address\" not found"),
        (
            json!({"src-protocol": null, "src-uri": "amqp://"}),
            "needs src-protocol",
        ),
        (json!({"dest-queue": "q"}), "dest-queue cannot"),
        (json!({"src-uri": "amqp://"}), "has a host"),
        (
            json!({"src-uri": "tcp://u:secret@h"}),
            "begins with amqp://",
        ),
        (
            json!({"src-uri": "amqp://u:secret@h?heartbeat=1"}),
            "not supported",
        ),
        (
            json!({"src-uri": "amqp://h?sasl=plain"}),
            "a user and a password",
        ),
        (
            json!({"src-uri": "amqp://h?max_frame_size=511"}),
            "from 512",
        ),
        (json!({"src-uri": "amqp://h/v?hostname=x"}), "either a path"),
        (
            json!({"src-delete-after": "queue-length"}),
            "queue-length cannot",
        ),
        (
            json!({"src-consumer-name": "c"}),
            "src-consumer-name cannot",
        ),
        (
            json!({"dest-properties": {"subject": "s"}}),
            "not supported",
        ),
        (
            json!({"dest-publish-properties": {"type": "t"}}),
            "properties cannot",
        ),
    ] {
        let refusal = with(more).expect_err(reason);
        assert!(
            refusal.contains(reason) && !refusal.contains("secret"),
            "{refusal}"
        );
    }
}

#[test]
fn a_local_end_needs_what_a_client_would() {
    let remote = "amqp://u:p@h";
    for (changes, expected) in [
        (
            json!({}),
            "/ Configure a, / Read a, / Configure b, / Write ",
        ),
        (json!({"src-uri": remote, "dest-uri": [remote]}), ""),
        (
            json!({"src-predeclared": true, "dest-uri": remote}),
            "/ Read a",
        ),
        (json!({"src-uri": remote, "dest-queue": null}), "/ Write *"),
        (
            json!({"src-uri": [remote, "amqp:///v"], "src-queue": null, "src-exchange": "x", "dest-uri": remote}),
            "v Read x",
        ),
        (
            json!({"src-uri": remote, "dest-protocol": "local", "dest-uri": "amqp://u:p@localhost:5672/v",
                "dest-queue-args": {"x-dead-letter-exchange": "x"}}),
            "v Configure b, v Read b, v Write x, v Write ",
        ),
    ] {
        let needs = changed(&changes).unwrap().local.into_iter();
        let needs = needs.map(|it| {
            format!(
                "{} {:?} {}",
                it.vhost,
                it.action,
                it.name.as_deref().unwrap_or("*")
            )
        });
        assert_eq!(Vec::from_iter(needs).join(", "), expected);
    }
}
