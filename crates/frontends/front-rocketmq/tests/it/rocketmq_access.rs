//! Tests of authentication, and of the broker address that clients get.

use remoting::RequestCode as Code;
use remoting::body::{TopicRouteData, from_slice};

use testbed::harness::GatewayHarness;
use testbed::harness_access::SIGNING_SECRET;
use testbed::rocketmq_client::{RocketmqTestClient, harness};

const REMOTE_ADDRESS: &str = "192.0.2.7";
const LOCAL_ADDRESS: &str = "10.0.0.1";

/// Code and remark of the answer to a request that every authenticated user may send.
fn ask(world: &mut GatewayHarness, client: &mut RocketmqTestClient) -> (i32, String) {
    let answer = client.request(world, Code::GetBrokerClusterInfo, &[], &[]);
    (answer.code, answer.remark)
}

#[test]
fn another_machine_signs_every_request() {
    let mut world = harness();
    world.enable_signing();
    let mut client = RocketmqTestClient::between(&mut world, REMOTE_ADDRESS, LOCAL_ADDRESS);
    let missing = "no AccessKey in the request: clients from this address need credentials";
    let wrong = "check signature failed: AccessKey or SecretKey is wrong";
    assert_eq!(ask(&mut world, &mut client), (16, missing.into()));
    for (access_key, secret) in [("guest", "another secret"), ("nobody", SIGNING_SECRET)] {
        client = client.signing(access_key, secret);
        assert_eq!(ask(&mut world, &mut client), (16, wrong.into()));
    }
    client = client.signing("guest", SIGNING_SECRET);
    assert_eq!(ask(&mut world, &mut client).0, 0);
    // A valid signature does not authenticate later requests.
    client = client.signing("guest", "another secret");
    assert_eq!(ask(&mut world, &mut client).0, 16);
    assert_eq!(client.send(&mut world, "T", 0, "", "x").code, 16);
}

/// Clients report a missing route without its reason.
#[test]
fn unauthenticated_clients_get_a_route_to_the_broker() {
    let mut world = harness();
    world.enable_signing();
    RocketmqTestClient::new(&mut world).send(&mut world, "Known", 0, "", "x");
    let mut client = RocketmqTestClient::between(&mut world, REMOTE_ADDRESS, LOCAL_ADDRESS);
    let mut route = |topic| {
        let topic = [("topic", topic)];
        let answer = client.request(&mut world, Code::GetRouteInfoByTopic, &topic, &[]);
        (answer.code, answer.body)
    };
    let known = route("Known");
    assert_eq!(known, route("Unknown"), "it tells nothing of topics");
    let data: TopicRouteData = from_slice(&known.1).unwrap();
    assert_eq!(data.broker_datas[0].broker_addrs[&0], "10.0.0.1:10911");
    assert_eq!(client.send(&mut world, "Known", 0, "", "x").code, 16);
}

/// The first request of a producer's connection to a broker is a message.
#[test]
fn the_first_request_may_be_a_large_message() {
    let mut world = harness();
    world.enable_signing();
    let large = "x".repeat(1 << 20);
    let signing = RocketmqTestClient::between(&mut world, REMOTE_ADDRESS, LOCAL_ADDRESS)
        .signing("guest", SIGNING_SECRET);
    for (mut client, code) in [
        (
            RocketmqTestClient::between(&mut world, REMOTE_ADDRESS, LOCAL_ADDRESS),
            16,
        ),
        (signing, 0),
    ] {
        assert_eq!(client.send(&mut world, "T", 0, "", &large).code, code);
    }
}

#[test]
fn unneeded_credentials_are_ignored() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world).signing("rocketmq2", "12345678");
    assert_eq!(client.send(&mut world, "T", 0, "", "x").code, 0);
    assert_eq!(client.pull(&mut world, "T", 0, "*").bodies(), ["x"]);
}

/// Each client gets the address that it connected to, in routes, message ids and messages,
/// independent of the producer's address.
#[test]
fn clients_are_told_the_address_they_dialed() {
    let mut world = harness();
    world.enable_signing();
    for (from, to, host) in [
        ("127.0.0.1", "127.0.0.1", "127.0.0.1:10911"),
        ("::1", "::1", "127.0.0.1:10911"),
        (REMOTE_ADDRESS, LOCAL_ADDRESS, "10.0.0.1:10911"),
        (REMOTE_ADDRESS, "::ffff:10.0.0.1", "10.0.0.1:10911"),
        ("2001:db8::7", "2001:db8::1", "[2001:db8::1]:10911"),
    ] {
        let mut client =
            RocketmqTestClient::between(&mut world, from, to).signing("guest", SIGNING_SECRET);
        let sent = client.send(&mut world, "T", 0, "", "x");
        let id = sent
            .field("msgId")
            .parse::<remoting::message::OffsetMessageId>();
        assert_eq!(id.unwrap().host.to_string(), host);
        let topic = [("topic", "T")];
        let route = client.request(&mut world, Code::GetRouteInfoByTopic, &topic, &[]);
        let route: TopicRouteData = from_slice(&route.body).unwrap();
        assert_eq!(route.broker_datas[0].broker_addrs[&0], host);
        let pulled = client.pull(&mut world, "T", 0, "*");
        for record in pulled.records() {
            assert_eq!(record.store_host.to_string(), host);
        }
    }
}
