//! A step of the system's clock closes no client and loses no message.

use gateway::frontend::Protocol;
use openwire::OpenwireCommand;
use remoting::RequestCode;

use testbed::amqp_client::AmqpTestClient;
use testbed::openwire_client::{OpenwireTestClient, queue};
use testbed::rocketmq_client::RocketmqTestClient;
use testbed::transcript::harness;

const HOUR_MS: u64 = 3_600_000;

#[test]
fn a_step_forward_is_no_silence() {
    let mut world = harness();
    let mut rocket = RocketmqTestClient::new(&mut world);
    rocket.heartbeat(&mut world, "member", "CG", &["T"]);
    let sessions = [
        AmqpTestClient::open(&mut world).session,
        OpenwireTestClient::open(&mut world, "c").session,
        rocket.session,
        world.connect(Protocol::Amqp),
        world.connect(Protocol::Openwire),
    ];
    world.set_clock_forward(HOUR_MS);
    world.advance_time(5_000);
    assert_eq!(sessions.map(|session| world.closing(session)), [None; 5]);
    let fields = [("consumerGroup", "CG")];
    let members = rocket.request(
        &mut world,
        RequestCode::GetConsumerListByGroup,
        &fields,
        &[],
    );
    assert!(members.text().contains("member"), "{members:?}");
    // The time limits still end.
    world.advance_time(200_000);
    for at in [0, 2, 3, 4] {
        assert!(world.closing(sessions[at]).is_some(), "{at}");
    }
}

#[test]
fn a_step_forward_frees_no_lock() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.send(&mut world, "T", 0, "", "m");
    let mut lock = |world: &mut _, id: &str| {
        let queues = r#"[{"brokerName":"broker-a","queueId":0,"topic":"T"}]"#;
        let body = format!(r#"{{"clientId":"{id}","consumerGroup":"CG","mqSet":{queues}}}"#);
        let answer = client.request(world, RequestCode::LockBatchMq, &[], body.as_bytes());
        answer.text().contains("queueId")
    };
    assert!(lock(&mut world, "first"));
    world.set_clock_forward(HOUR_MS);
    assert!(!lock(&mut world, "second"));
    world.advance_time(61_000);
    assert!(lock(&mut world, "second"));
}

#[test]
fn after_a_step_back_the_expiration_of_a_jms_client_holds() {
    let mut world = harness();
    world.set_clock_back(HOUR_MS);
    let mut client = OpenwireTestClient::open(&mut world, "c");
    for life_ms in [1_000, 10_000] {
        let mut message = client.text(queue("q"), "text");
        message.expiration = (world.now().0 - HOUR_MS + life_ms).cast_signed();
        client.request(&mut world, OpenwireCommand::Message(message));
    }
    world.advance_time(2_000);
    client.consume(&mut world, 1, queue("q"), 10);
    assert_eq!(client.dispatched.len(), 1);
}

#[test]
fn after_a_step_back_the_delivery_time_of_a_rocketmq_client_holds() {
    let mut world = harness();
    world.set_clock_back(HOUR_MS);
    let mut client = RocketmqTestClient::new(&mut world);
    let due = world.now().0 - HOUR_MS + 10_000;
    client.send(
        &mut world,
        "T",
        0,
        &format!("TIMER_DELIVER_MS\u{1}{due}"),
        "m",
    );
    world.advance_time(8_000);
    assert_eq!(client.pull(&mut world, "T", 0, "*").bodies(), [""; 0]);
    world.advance_time(2_000);
    assert_eq!(client.pull(&mut world, "T", 0, "*").bodies(), ["m"]);
}
