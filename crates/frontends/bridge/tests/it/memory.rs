//! The window of a link counts in the account of memory.

use bridge::BridgeFrontend;
use broker::memory::MemoryKind;
use broker::topology::{ComponentChange, ComponentParameter, TopologyChange};
use gateway::bridges::SHOVEL;
use serde_json::json;
use testbed::mqtt_client::{MqttPeer, clean, harness};

const LIMIT: u64 = 4 << 20;

#[test]
fn a_window_is_charged_and_stops_at_an_eighth_of_the_limit() {
    let world = &mut harness();
    world.install_bridges(Box::new(BridgeFrontend::new(1 << 20)));
    let account = world.topology().memory().clone();
    account.set_exact_limit(LIMIT);
    // The target refuses all messages, so they stay in the window.
    let shovel = json!({
        "src-uri": "amqp://", "src-exchange": "amq.topic", "src-exchange-key": "t",
        "dest-uri": "amqp://", "dest-queue": "out",
        "dest-queue-args": {"x-max-length-bytes": 1, "x-overflow": "reject-publish"},
    });
    let shovel = ComponentParameter::new(SHOVEL, "s", &shovel.to_string());
    world.change(TopologyChange::Component(ComponentChange::Set(shovel)));
    world.advance_time(1);
    let (mut sender, body) = (MqttPeer::open(world, clean("a")), "x".repeat(10_000));
    for _ in 0..100 {
        sender.publish(world, "t", &body, 1);
    }
    let charged = account.bytes_of(MemoryKind::Output);
    assert!((LIMIT / 8..LIMIT / 6).contains(&charged), "{charged}");
}
