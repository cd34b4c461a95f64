//! The check says "equal" only with evidence, and no command drops that evidence silently.

use serde_json::{Value, json};

use super::{MigrationSide, both, checked};
use crate::bridges::once;
use crate::control::{done, fails, warnings};
use crate::waiting::until;

fn assert_checks(here: &MigrationSide, password: &str, expected: &[(&str, &str)]) {
    let (has_ended, report) = here.cut_over(password, "--json");
    let report: Value = serde_json::from_str(&report).unwrap();
    for (queue, check) in expected {
        assert_eq!(checked(&report, queue)["check"], *check, "{report}");
    }
    assert!(!has_ended);
    // In place of ActiveMQ, Troika does not report its transactions.
    let (has_ended, report) = here.cut_over(password, "--force --partial");
    assert!(has_ended && report.contains("not verified"), "{report}");
}

#[test]
fn a_queue_that_ends_at_the_source_is_not_verified() {
    for password in ["guest", "admin"] {
        let (old, here) = both();
        for (queue, backlog) in [("anew", 3), ("deleted", 3), ("kept", 3), ("late", 0)] {
            old.declare(queue, json!({"durable": true}));
            old.fill(queue, backlog);
        }
        let url = match password {
            "guest" => old.as_rabbitmq(),
            _ => old.as_activemq(),
        };
        done(here.dir(), &format!("migrate start {url}"));
        old.fill("late", 3);
        for queue in ["anew", "deleted", "late"] {
            let shovel = format!("migrate:{queue}");
            old.await_length(queue, Some(0));
            done(here.dir(), &format!("bridge pause {shovel}"));
            once(here.dir(), &shovel, "state", "paused");
            old.fill(queue, 2);
            old.http("DELETE", &format!("/queues/%2F/{queue}"), &Value::Null);
            if queue != "deleted" {
                old.declare(queue, json!({"durable": true}));
            }
            done(here.dir(), &format!("bridge resume {shovel}"));
        }
        let doubted = ["anew", "deleted", "late"].map(|it| (it, "unverified"));
        assert_checks(
            &here,
            password,
            &[&doubted[..], &[("kept", "equal")]].concat(),
        );
    }
}

#[test]
fn the_counts_do_not_end_silently_here() {
    let (old, here) = both();
    let all = json!({"configure": ".*", "write": ".*", "read": ".*"});
    old.http("PUT", "/vhosts/shop", &json!({}));
    old.http("PUT", "/permissions/shop/guest", &all);
    old.http("PUT", "/queues/shop/orders", &json!({"durable": true}));
    let message = json!({"routing_key": "orders", "payload": "x", "payload_encoding": "string", "properties": {}});
    for _ in 0..3 {
        old.http("POST", "/exchanges/shop/amq.default/publish", &message);
    }
    old.declare("other", json!({"durable": true}));
    let start = format!("migrate start {}", old.as_rabbitmq());
    done(here.dir(), &start);
    until("the move", || {
        old.http("GET", "/queues/shop/orders", &Value::Null)["messages"] == 0
    });
    let said = fails(here.dir(), "vhost delete shop", 1);
    assert!(said.contains("has moved 3 messages"), "{said}");
    done(here.dir(), "queue purge orders --vhost shop");
    let said = warnings(
        here.dir(),
        "bridge delete migrate:orders --vhost shop --force",
    );
    assert!(said.contains("3 were purged or deleted"), "{said}");
    done(here.dir(), "vhost delete shop");
    done(here.dir(), &start);
    assert_checks(
        &here,
        "guest",
        &[("orders", "unverified"), ("other", "equal")],
    );
}
