//! Tests of what front ends count for metrics.

use gateway::frontend::Protocol;

use testbed::amqp_client::{AmqpTestClient, PLAIN};
use testbed::openwire_client::{OpenwireTestClient, queue};
use testbed::rocketmq_client::RocketmqTestClient;
use testbed::transcript::harness;

#[test]
fn producers_are_counted_by_protocol() {
    let mut world = harness();
    let mut rocket = RocketmqTestClient::new(&mut world);
    rocket.send(&mut world, "T", 0, "", "four");
    let mut rabbit = AmqpTestClient::open(&mut world);
    rabbit.publish(&mut world, "T", "tag", &PLAIN, &[0; 200]);
    rabbit.publish(&mut world, "", "nowhere", &PLAIN, b"lost");
    let mut active = OpenwireTestClient::open(&mut world, "c");
    active.send(&mut world, queue("q"), "text");
    for (protocol, small, larger, destinations, awaiting_confirm) in [
        (Protocol::Rocketmq, 1, 0, 1, 1),
        (Protocol::Amqp, 1, 1, 1, 0),
        (Protocol::Openwire, 1, 0, 1, 1),
    ] {
        let found = world.traffic(protocol).producers;
        assert_eq!(
            found.body_sizes.counts[..2],
            [small, larger],
            "{protocol:?}"
        );
        assert_eq!(found.destinations, destinations, "{protocol:?}");
        assert_eq!(found.awaiting_confirm, awaiting_confirm, "{protocol:?}");
    }
}
