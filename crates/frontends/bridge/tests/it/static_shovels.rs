//! Shovels that are settings.

use amqp::BasicProperties;
use bridge::BridgeFrontend;
use bridge::shovel::{check, check_static};
use broker::topology::{ComponentChange, ComponentParameter, TopologyChange};
use gateway::bridges::{LinkState, SHOVEL, STATIC_LINK};
use serde_json::{Value, json};
use testbed::amqp_client::{AmqpTestClient, harness};
use testbed::harness::GatewayHarness;

/// It reads an exchange through a queue that the server names.
fn definition() -> Value {
    json!({
        "src-uri": "amqp://",
        "src-declarations": [
            {"method": "exchange.declare", "exchange": "in", "type": "fanout"},
            {"method": "queue.declare", "exclusive": true},
            {"method": "queue.bind", "exchange": "in"},
        ],
        "dest-uri": "amqp://", "dest-exchange": "out", "dest-exchange-key": "k",
        "dest-declarations": [
            {"method": "exchange.declare", "exchange": "out"},
            {"method": "queue.declare", "queue": "there", "durable": true, "arguments": {"x-max-length": 9}},
            {"method": "queue.bind", "exchange": "out", "routing_key": "k"},
        ],
    })
}

fn running(definition: &Value) -> GatewayHarness {
    let (mut world, text) = (harness(), definition.to_string());
    let bridges = BridgeFrontend::new(1 << 20).with_static_shovels([("up", &*text)]);
    world.install_bridges(Box::new(bridges));
    world.advance_time(1);
    world
}

fn links(world: &mut GatewayHarness) -> Vec<(String, LinkState)> {
    world.advance_time(1);
    let reports = world.link_reports().into_iter();
    reports
        .map(|it| (it.id.link.to_string(), it.state))
        .collect()
}

#[test]
fn a_static_shovel_declares_its_objects_and_moves_messages() {
    let mut world = running(&definition());
    assert_eq!(
        links(&mut world),
        [(STATIC_LINK.into(), LinkState::Running)]
    );
    let mut client = AmqpTestClient::open(&mut world);
    client.publish(&mut world, "in", "", &BasicProperties::default(), b"m");
    world.advance_time(1);
    assert_eq!(world.queue_status("there").unwrap().ready, 1);
}

#[test]
fn a_dynamic_shovel_replaces_the_static_one_of_its_name_while_it_exists() {
    let mut world = running(&definition());
    let dynamic =
        json!({"src-uri": "amqp://", "src-queue": "a", "dest-uri": "amqp://", "dest-queue": "b"});
    let dynamic = ComponentParameter::new(SHOVEL, "up", &dynamic.to_string());
    world.change(TopologyChange::Component(ComponentChange::Set(dynamic)));
    assert_eq!(links(&mut world), [(String::new(), LinkState::Running)]);
    let (component, name) = (SHOVEL.into(), "up".into());
    world.change(TopologyChange::Component(ComponentChange::Delete {
        component,
        name,
    }));
    assert_eq!(
        links(&mut world),
        [(STATIC_LINK.into(), LinkState::Running)]
    );
}

#[test]
fn only_a_static_shovel_has_declarations_and_its_mistakes_are_named() {
    assert!(
        check(&definition())
            .unwrap_err()
            .contains("Unrecognised terms")
    );
    for (key, value, expected) in [
        ("src-declarations", json!([]), "Must specify"),
        (
            "dest-declarations",
            json!([{"method": "queue.purge"}]),
            "method should be one of",
        ),
        (
            "dest-declarations",
            json!([{"method": "queue.bind", "durable": true}]),
            "[\"durable\"] in dest-",
        ),
        ("src-delete-after", json!(1), "only a dynamic shovel"),
        (
            "dest-topic",
            json!("t"),
            "a static shovel has queues and exchanges",
        ),
    ] {
        let mut wrong = definition();
        wrong[key] = value;
        let error = check_static(&wrong.to_string()).unwrap_err();
        assert!(error.contains(expected), "{error}");
        let lines = running(&wrong).take_log_lines().concat();
        assert!(
            lines.contains("static shovel \"up\" does not run"),
            "{lines}"
        );
    }
}
