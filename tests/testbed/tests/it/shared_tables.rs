//! Tests that shared tables count for their users, and that an operator frees them.

use broker::id::Durability;
use broker::topology::{QueueSpec, TopologyChange, TopologyLimits};
use front_openwire::BridgeOptions;
use openwire::primitive::{OpenwireValue, encode_map};
use openwire::{Destination, DestinationInfo, DestinationKind, OpenwireCommand};
use remoting::RequestCode as Code;

use testbed::amqp_client::{AmqpTestClient, consume, declare};
use testbed::broker_network::{BrokerNetwork, connector};
use testbed::harness::GatewayHarness;
use testbed::harness_access::SIGNING_SECRET;
use testbed::openwire_client::{self, OpenwireTestClient, queue, topic};
use testbed::rocketmq_client::{self, RocketmqTestClient, send_fields};
use testbed::transcript::harness;

fn create_queues(world: &mut GatewayHarness, prefix: &str, count: usize) {
    for number in 0..count {
        let spec = QueueSpec::new(format!("{prefix}.{number}"), Durability::Volatile);
        world.change(TopologyChange::DeclareQueue(spec));
    }
}

#[test]
fn wildcard_consumers_have_a_share_of_the_pairs() {
    let mut world = harness();
    create_queues(&mut world, "q", 250);
    let [mut busy, mut other] =
        ["guest", "admin"].map(|user| OpenwireTestClient::open_as(&mut world, user, user));
    for number in 0..400 {
        assert_eq!(
            busy.consume(&mut world, number, queue("q.>,q.*"), 1).len(),
            1
        );
    }
    let refused = busy.consume(&mut world, 400, queue("q.0,q.1"), 1).concat();
    assert!(
        refused.ends_with(
            "ResourceAllocationException: openwire-wildcard-queues-of-user has reached 100000"
        ),
        "{refused}"
    );
    assert!(busy.consume(&mut world, 401, queue("q.0"), 1)[0].starts_with("Response"));
    assert!(other.consume(&mut world, 1, queue("q.>"), 1)[0].starts_with("Response"));

    create_queues(&mut world, "q.late", 2);
    let told = busy.receive(&mut world);
    assert_eq!(told.len(), 400, "each consumer once");
    assert!(
        told[0].contains("does not get queue://q.late.0"),
        "{}",
        told[0]
    );
    assert_eq!(world.take_log_lines().len(), 1);
    assert_eq!(world.holders("wildcard-queues"), "admin=252 guest=100000");
    assert_eq!(world.holders("jms-consumers"), "admin=1 guest=401");

    world.free_table("wildcard-queues", "guest");
    assert!(world.closing(busy.session).is_some() && world.closing(other.session).is_none());
    world.disconnect(busy.session);
    assert_eq!(world.holders("wildcard-queues"), "admin=252");
}

#[test]
fn a_user_with_narrow_rights_creates_as_much_as_stays_free() {
    let limits = TopologyLimits {
        queues: 10,
        groups: 4,
        ..TopologyLimits::default()
    };
    let frontends = [openwire_client::frontends(), rocketmq_client::frontends()];
    let mut world = GatewayHarness::limited(frontends.into_iter().flatten().collect(), limits);
    world.enable_signing();
    let [mut busy, mut other] =
        ["guest", "admin"].map(|user| OpenwireTestClient::open_as(&mut world, user, user));
    for number in 0..3 {
        assert!(busy.send(&mut world, queue(&format!("q{number}")), "")[0].starts_with("Response"));
    }
    for number in 0..2 {
        assert!(busy.consume(&mut world, number, topic("t"), 1)[0].starts_with("Response"));
    }
    let refused = busy.send(&mut world, queue("more"), "").concat();
    assert!(
        refused.ends_with("the limit of 5 queues of one user is reached"),
        "{refused}"
    );
    assert!(other.send(&mut world, queue("other"), "")[0].starts_with("Response"));
    assert_eq!(world.holders("created-bindings"), "guest=2");
    world.disconnect(busy.session);
    assert_eq!(world.holders("created-queues"), "admin=1 guest=3");
    assert_eq!(world.holders("created-bindings"), "");
    world.free_table("created-queues", "guest");
    assert_eq!(world.holders("created-queues"), "admin=1");
    assert!(world.queue_status("q0").is_none() && world.queue_status("other").is_some());

    let mut tool = RocketmqTestClient::new(&mut world).signing("guest", SIGNING_SECRET);
    let codes = ["a", "b", "c"].map(|group| {
        tool.request(
            &mut world,
            Code::GetSubscriptionGroupConfig,
            &[("group", group)],
            &[],
        )
        .code
    });
    assert_eq!(codes, [0, 0, 2]);
    world.free_table("created-groups", "guest");
    assert_eq!(world.holders("created-groups"), "");
}

#[test]
fn a_wildcard_for_too_many_queues_is_refused() {
    let mut world = harness();
    create_queues(&mut world, "q", 16_385);
    let mut client = OpenwireTestClient::open(&mut world, "ID:1");
    let refused = client.consume(&mut world, 1, queue("q.>"), 1).concat();
    assert!(
        refused.ends_with("openwire-queues-of-consumer has reached 16384"),
        "{refused}"
    );
    assert_eq!(world.holders("jms-consumers"), "");
}

#[test]
fn the_queues_of_a_bridge_count_for_its_connector() {
    let options = BridgeOptions {
        statically_included: vec![queue("q.>"), queue("named")],
        ..BridgeOptions::default()
    };
    let mut network = BrokerNetwork::new(&[(0, connector("b", options))]);
    create_queues(&mut network.brokers[0], "q", 3);
    let holders = |network: &mut BrokerNetwork| {
        ["wildcard-queues", "jms-consumers"].map(|table| network.brokers[0].holders(table))
    };
    assert_eq!(
        holders(&mut network),
        ["network connector NC=3", "network connector NC=1"]
    );
    network.cut(|_| true);
    assert_eq!(holders(&mut network), ["", ""]);
}

#[test]
fn an_operator_frees_what_jms_and_amqp_clients_hold() {
    let mut world = harness();
    let clients = ["guest", "admin"].map(|user| {
        let mut client = OpenwireTestClient::open_as(&mut world, user, user);
        let mut properties = Vec::new();
        encode_map(
            &[("ActiveMQ.Retain".into(), OpenwireValue::Bool(true))],
            &mut properties,
        );
        let mut message = client.text(topic(user), "kept");
        message.marshalled_properties = Some(properties.into());
        client.request(&mut world, OpenwireCommand::Message(message));
        let temporary = Destination::new(DestinationKind::TempQueue, format!("ID:{user}:1"));
        client.request(
            &mut world,
            client.temporary(temporary, DestinationInfo::ADD),
        );
        client.session
    });
    for table in ["retained-messages", "topic-names"] {
        let before = world.holders(table);
        world.free_table(table, "guest");
        assert_eq!(
            before.split_once(" guest=").unwrap().0,
            world.holders(table)
        );
    }
    assert_eq!(world.holders("temporary-queues"), "admin=1 guest=1");
    world.free_table("temporary-topics", "guest");
    assert_eq!(world.closing(clients[0]), None);
    world.free_table("temporary-queues", "guest");
    assert_eq!(
        clients.map(|session| world.closing(session).is_some()),
        [true, false]
    );

    let mut amqp = AmqpTestClient::open(&mut world);
    amqp.call(&mut world, 1, &[declare("q"), consume("q", "c")]);
    assert_eq!(world.holders("amqp-consumers"), "guest=1");
    world.free_table("amqp-consumers", "guest");
    world.disconnect(amqp.session);
    assert_eq!(world.holders("amqp-consumers"), "");
}

#[test]
fn an_operator_frees_what_rocketmq_clients_hold() {
    let mut world = harness();
    world.enable_signing();
    world.advance_time(1);
    for user in ["guest", "admin"] {
        let mut client = RocketmqTestClient::new(&mut world).signing(user, SIGNING_SECRET);
        assert_eq!(client.send(&mut world, user, 0, "", "x").code, 0);
        let mut half = send_fields(user, "0", "TRAN_MSG\u{1}true\u{2}PGROUP\u{1}PG\u{2}");
        half[5] = ("f", "4");
        let queue = format!(r#"{{"topic":"{user}","brokerName":"broker-a","queueId":0}}"#);
        let lock = format!(r#"{{"consumerGroup":"G","clientId":"{user}","mqSet":[{queue}]}}"#);
        for (code, fields, body) in [
            (Code::SendMessageV2, &half[..], "half"),
            (Code::LockBatchMq, &[][..], lock.as_str()),
        ] {
            let answer = client.request(&mut world, code, fields, body.as_bytes());
            assert_eq!(answer.code, 0, "{code:?}: {}", answer.remark);
        }
    }
    let entry = [("namespace", "n"), ("key", "k"), ("value", "v")];
    let mut local = RocketmqTestClient::new(&mut world);
    assert_eq!(
        local
            .request(&mut world, Code::PutKvConfig, &entry, &[])
            .code,
        0
    );
    for (user, left) in [("guest", "=1"), ("", "")] {
        world.free_table("key-values", user);
        assert_eq!(world.holders("key-values"), left);
    }
    for table in ["half-messages", "queue-locks", "topic-statistics"] {
        let before = world.holders(table);
        world.free_table(table, "guest");
        let others = before.split_once(" guest=").map(|(others, _)| others);
        assert_eq!(others, Some(&*world.holders(table)), "{table}: {before}");
    }
    world.crash(testbed::rocketmq_client::frontends());
    world.advance_time(1);
    assert_eq!(
        world.holders("half-messages"),
        "=1",
        "the rollback is durable"
    );
}
