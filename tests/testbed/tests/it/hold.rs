//! A backup of four days ago, under the hold of a restore.

use broker::drops::DropReason;
use broker::hold::Hold;
use broker::topology::{TopologyChange, TopologyFact};
use openwire::{Message, OpenwireCommand};
use remoting::RequestCode as Code;
use testbed::harness::GatewayHarness;
use testbed::openwire_client::{self, OpenwireTestClient, queue};
use testbed::rocketmq_client::{RocketmqTestClient, frontends, harness, send_fields};

const HOUR_MS: u64 = 3_600_000;

/// It takes effect with the next start.
fn log_hold(world: &mut GatewayHarness) {
    let TopologyFact::ParameterSet { name, value } = Hold::beginning(world.now()) else {
        panic!("the hold is a parameter");
    };
    world.change(TopologyChange::SetParameter { name, value });
}

fn bodies(world: &mut GatewayHarness, topic: &str) -> Vec<String> {
    let mut reader = RocketmqTestClient::new(world);
    let found = reader.pull(world, topic, 0, "*");
    found.bodies().iter().map(ToString::to_string).collect()
}

#[test]
fn topics_timers_and_transactions_wait_for_the_release() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    for (topic, properties, flags) in [
        ("Old", "", "0"),
        ("Later", "DELAY\u{1}3\u{2}", "0"),
        ("Later", "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG\u{2}", "4"),
    ] {
        let mut fields = send_fields(topic, "0", properties);
        fields[5] = ("f", flags);
        let sent = client.request(&mut world, Code::SendMessageV2, &fields, b"m");
        assert_eq!(sent.code, 0, "{}", sent.remark);
    }
    log_hold(&mut world);
    world.crash(frontends());
    world.retain_for(72 * HOUR_MS);
    world.advance_time(96 * HOUR_MS);
    assert_eq!(bodies(&mut world, "Old"), ["m"]);
    assert_eq!(bodies(&mut world, "Later"), [""; 0]);
    assert_eq!(world.dropped(DropReason::TransactionUndecided), 0);

    // A longer retention keeps the messages for good.
    world.retain_for(200 * HOUR_MS);
    world.change(Hold::release());
    world.advance_time(17 * 30_000);
    assert_eq!(bodies(&mut world, "Old"), ["m"]);
    assert_eq!(bodies(&mut world, "Later"), ["m"]);
    assert_eq!(world.dropped(DropReason::TransactionUndecided), 1);
    world.retain_for(72 * HOUR_MS);
    world.advance_time(2000);
    assert_eq!(bodies(&mut world, "Old"), [""; 0]);
}

/// ActiveMQ's client compares the expiration with its own clock.
#[test]
fn a_jms_consumer_gets_an_expired_message_without_its_expiration() {
    let mut world = openwire_client::harness();
    let mut client = OpenwireTestClient::open(&mut world, "ID:a");
    let sent = world.now().0.cast_signed();
    let [short, long] = [1, 200].map(|hours| sent + hours * HOUR_MS.cast_signed());
    for expiration in [short, long] {
        let message = Message {
            timestamp: sent,
            expiration,
            persistent: true,
            ..client.text(queue("q"), "m")
        };
        client.request(&mut world, OpenwireCommand::Message(message));
    }
    log_hold(&mut world);
    world.crash(openwire_client::frontends());
    world.advance_time(96 * HOUR_MS);
    let mut reader = OpenwireTestClient::open(&mut world, "ID:b");
    let consumer = reader.consumer(1, queue("q"), 10);
    reader.request(&mut world, OpenwireCommand::ConsumerInfo(consumer));
    let expirations = reader.dispatched.iter().map(|it| it.message.expiration);
    assert_eq!(Vec::from_iter(expirations), [0, long]);
}
