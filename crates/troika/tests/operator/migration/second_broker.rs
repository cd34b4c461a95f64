//! The brokers of two teams have the same names, and move into one server.

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use serde_json::{Value, json};

use super::{MigrationSide, both};
use crate::control::{done, fails, json as shown};
use crate::http::call;
use crate::waiting::until;

#[test]
fn a_second_broker_gets_a_place_of_its_own() {
    let ((red, here), blue) = (both(), MigrationSide::start(""));
    for (side, team, messages) in [(&red, "red", 1), (&blue, "blue", 2)] {
        side.http(
            "PUT",
            "/users/app",
            &json!({"password": team, "tags": "management"}),
        );
        done(side.dir(), "permission set app .* .* .*");
        side.declare("orders", json!({"durable": true}));
        side.fill("orders", messages);
    }
    let [from_red, from_blue] = [&red, &blue].map(MigrationSide::as_rabbitmq);
    let start = format!("migrate start {from_blue}");
    let length = |vhost: &str| {
        here.http("GET", &format!("/queues/{vhost}/orders"), &Value::Null)["messages"].take()
    };
    done(here.dir(), &format!("migrate start {from_red}"));
    here.await_length("orders", Some(1));
    let said = fails(
        here.dir(),
        &format!("{start} --partial --accept merged-queues"),
        1,
    );
    assert!(
        said.contains("is under way in the virtual host \"/\""),
        "{said}"
    );

    let said = fails(here.dir(), &format!("{start} --into blue"), 1);
    assert!(said.contains("--accept shared-users"), "{said}");
    done(here.dir(), &format!("{start} --into blue --partial"));
    until("the second team's orders", || length("blue") == 2);
    let status = |path| call(here.ports[2], &BASE64.encode("app:red"), "GET", path, "").status;
    assert_eq!(status("/queues/%2F/orders"), 200);
    assert_ne!(status("/queues/blue/orders"), 200);
    assert!(
        !here
            .http("GET", "/users/app/permissions", &Value::Null)
            .to_string()
            .contains("blue")
    );
    let migrations = shown(here.dir(), "migrate status")["migrations"].take();
    assert_eq!(migrations.as_array().map(Vec::len), Some(2));
    let said = done(here.dir(), "migrate status");
    let is_clear =
        said.contains("`back` needs --vhost blue --into /") && !said.contains("--vhost /");
    assert!(is_clear, "{said}");
    assert!(fails(here.dir(), "migrate cutover", 2).contains("several migrations"));
    red.await_length("orders", Some(0));
    assert!(here.cut_over("guest", &from_red).0);
    blue.fill("orders", 1);
    until("the other migration to go on", || length("blue") == 3);
    done(here.dir(), "migrate abort --back");
    assert_eq!(
        (blue.length("orders"), here.length("orders")),
        (Some(3), Some(1))
    );

    // The first team's queue is in use, also when it is empty.
    done(here.dir(), "queue purge orders");
    let said = fails(here.dir(), &format!("{start} --partial"), 1);
    assert!(
        said.contains("--accept merged-queues to go on:\n  \"orders\" in /"),
        "{said}"
    );
    let start = format!("migrate start {} --into jms", blue.as_activemq());
    assert!(done(here.dir(), &start).contains("troika user add NAME --home"));
    until("the orders from ActiveMQ's port", || length("jms") == 3);
    assert_eq!(here.length("orders"), Some(0));
}
