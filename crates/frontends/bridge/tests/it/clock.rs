//! The time-outs and pauses of a link when the system's clock is set forward.

use bridge::{BridgeFrontend, START_MS_MAX};
use broker::topology::{ComponentChange, ComponentParameter, TopologyChange};
use gateway::bridges::{LinkState, SHOVEL};
use serde_json::json;
use testbed::harness::GatewayHarness;

const HOUR_MS: u64 = 3_600_000;

#[test]
fn skipped_time_ends_neither_an_attempt_nor_the_pause_after_it() {
    for (protocol, uri, key) in [
        ("amqp091", "amqp://peer", "dest-queue"),
        ("amqp10", "amqp://peer", "dest-address"),
        ("openwire", "tcp://peer", "dest-queue"),
        ("rocketmq", "rocketmq://peer", "dest-topic"),
    ] {
        let mut world = GatewayHarness::new(Vec::new());
        world.install_bridges(Box::new(BridgeFrontend::new(1 << 20)));
        let shovel = json!({
            "src-uri": "amqp://", "src-queue": "in", "reconnect-delay": 600,
            "dest-protocol": protocol, "dest-uri": uri, key: "out",
        });
        let shovel = ComponentParameter::new(SHOVEL, "s", &shovel.to_string());
        world.change(TopologyChange::Component(ComponentChange::Set(shovel)));
        world.advance_time(1);
        let (session, endpoint) = world.take_dials().pop().expect("the target dials");
        world.end_dial(session, &endpoint, true);
        world.set_clock_forward(HOUR_MS);
        world.advance_time(1_000);
        assert_eq!(world.closing(session), None, "{protocol}");

        world.advance_time(START_MS_MAX);
        let failed = world.link_reports().remove(0);
        assert_eq!(failed.state, LinkState::Retrying, "{protocol}");
        world.set_clock_forward(HOUR_MS);
        let due = failed.next_attempt.unwrap().plus(HOUR_MS);
        world.advance_time(due.since(world.now()) - 1);
        assert_eq!(world.link_reports()[0].next_attempt, Some(due));
        assert!(world.take_dials().is_empty(), "{protocol}");
        world.advance_time(1);
        assert_eq!(world.take_dials().len(), 1, "{protocol}");
    }
}
