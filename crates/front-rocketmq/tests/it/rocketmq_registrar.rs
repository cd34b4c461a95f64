//! Tests of this broker's registration at a foreign name server, which is a second front end.

use std::sync::Arc;
use std::time::Duration;

use broker::id::SessionId;
use front_rocketmq::RocketmqSettings;
use front_rocketmq::registry::{
    NameServerHealth, NameServerPath, NameServerSession, RegistrarOrder,
};
use remoting::client::RemotingClient;
use remoting::{Opaque, RequestCode as Code, ResponseCode, Version};

use crate::rocketmq_name_server::{
    allowed, allowing, assigned, assignment_body, register, route, world_with,
};
use testbed::broker_groups::three_nodes;
use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::RocketmqTestClient;

const FAR: [&str; 3] = ["far", "0", "10.1.0.1:10911"];

struct RegistrarWorld {
    broker: GatewayHarness,
    name_server: GatewayHarness,
    session: NameServerSession,
    connection: SessionId,
    now: Duration,
    /// The name server keeps the topics that a registration leaves out, as Apache's does.
    keeps_topics: bool,
    /// The codes of the requests, other than 106.
    sent: Vec<i32>,
}

fn path(local: &str, remote: &str, bound: &str) -> NameServerPath {
    NameServerPath {
        local: (local.parse::<std::net::IpAddr>().unwrap(), 50_000).into(),
        remote: remote.parse().unwrap(),
        bound: vec![bound.parse().unwrap()],
    }
}

impl RegistrarWorld {
    fn new(further_brokers: &[&str]) -> RegistrarWorld {
        let mut name_server = world_with(RocketmqSettings {
            name_server_only: true,
            ..allowing()
        });
        let mut session = NameServerSession::default();
        session.connected(path("10.0.0.3", "10.0.0.9:9876", "0.0.0.0"));
        RegistrarWorld {
            broker: world_with(RocketmqSettings {
                name_servers: vec!["names:9876".into()],
                further_brokers: further_brokers.iter().map(|it| (*it).into()).collect(),
                ..RocketmqSettings::default()
            }),
            connection: allowed(&mut name_server).session,
            name_server,
            session,
            now: Duration::ZERO,
            keeps_topics: false,
            sent: Vec::new(),
        }
    }

    /// The next requests.
    fn advance(&mut self) -> Result<Vec<u8>, String> {
        let mut out = Vec::new();
        for order in self.broker.take_registrar_orders() {
            match order {
                RegistrarOrder::Register(listing) => {
                    self.session.set_tables(Arc::new(listing.into_tables()));
                }
                RegistrarOrder::FindRoute(topic) => self.session.find_route(topic, &mut out),
            }
        }
        self.session.advance(self.now, &mut out).map(|()| out)
    }

    /// Lets time pass, and returns the codes of the requests.
    fn run(&mut self, seconds: u64) -> Vec<i32> {
        self.now += Duration::from_secs(seconds);
        loop {
            let mut out = self.advance().unwrap();
            if out.is_empty() && self.session.deadline().is_none_or(|due| due > self.now) {
                return std::mem::take(&mut self.sent);
            }
            let read = RemotingClient::read(&out, |request| {
                self.sent
                    .extend(Some(request.code).filter(|code| *code != 106));
                Ok::<_, String>(())
            });
            assert_eq!(read, Ok(out.len()));
            let field = out.windows(9).position(|bytes| bytes == b"troikaAll");
            if let Some(at) = field.filter(|_| self.keeps_topics) {
                out[at] = b'x';
            }
            self.name_server.send(self.connection, &out);
            let answers = self.name_server.take(self.connection);
            for report in self.session.receive(&answers).unwrap() {
                self.broker.registrar_reported(report);
            }
        }
    }

    fn route(&mut self, topic: &str) -> String {
        route(&mut self.name_server, topic)
    }

    fn create(&mut self, topic: &str) {
        RocketmqTestClient::new(&mut self.broker).send(&mut self.broker, topic, 0, "", "x");
    }

    fn delete(&mut self, topic: &str) {
        let (world, fields) = (&mut self.broker, [("topic", topic)]);
        RocketmqTestClient::new(world).request(world, Code::DeleteTopicInBroker, &fields, &[]);
    }

    fn register_other(&mut self, broker: [&'static str; 3]) -> SessionId {
        let mut other = allowed(&mut self.name_server);
        register(&mut self.name_server, &mut other, broker, 1, "Both Far");
        other.session
    }

    fn fault(&self) -> &str {
        match self.session.health() {
            NameServerHealth::Faulty(reason) => reason,
            _ => "",
        }
    }

    fn brokers(&mut self) -> String {
        let world = &mut self.name_server;
        let info = allowed(world).request(world, Code::GetBrokerClusterInfo, &[], &[]);
        info.text().to_owned()
    }
}

#[test]
fn it_registers_at_once_after_changes_and_every_30_s() {
    let mut world = RegistrarWorld::new(&[]);
    assert_eq!(world.run(0), [103]);
    assert_eq!(*world.session.health(), NameServerHealth::Registered);
    assert!(world.brokers().contains(r#"{0:"10.0.0.3:10911"}"#));
    assert_eq!(world.route("TBW102"), "broker-a=7[0]");
    world.create("A");
    assert_eq!(
        (world.run(0), world.route("A")),
        (vec![103], "broker-a=6[0]".into())
    );

    let wipe = [("brokerName", "broker-a")];
    let names = &mut world.name_server;
    allowed(names).request(names, Code::WipeWritePermOfBroker, &wipe, &[]);
    assert_eq!([world.run(29), world.run(5)], [vec![], vec![103]]);
    assert_eq!(world.route("A"), "broker-a=4[0]");

    world.delete("A");
    assert_eq!(
        (world.run(0), world.route("A")),
        (vec![103, 105], "".into())
    );
    world.session.withdraw();
    assert_eq!(
        (world.run(0), world.route("TBW102")),
        (vec![104], "".into())
    );
    assert_eq!(world.run(60), [0; 0]);
    world.session.resume();
    assert_eq!(world.run(0), [103]);
}

#[test]
fn deleted_topics_vanish_from_a_name_server_that_keeps_them() {
    let mut world = RegistrarWorld::new(&[]);
    world.keeps_topics = true;
    world.register_other(FAR);
    world.create("Own");
    world.create("Both");
    world.run(0);
    world.delete("Own");
    assert_eq!(
        (world.run(0), world.route("Own")),
        (vec![103, 105, 216], "".into())
    );
    world.delete("Both");
    assert_eq!([world.run(0), world.run(1)].concat(), [103, 105, 104, 103]);
    let routes = ["Both", "TBW102"].map(|topic| world.route(topic));
    assert_eq!(routes, ["far=6[0]", "broker-a=7[0]"]);
}

#[test]
fn a_cluster_registers_each_group_with_its_nodes() {
    let mut world = RegistrarWorld::new(&["broker-b"]);
    let mut nodes = three_nodes();
    world.broker.set_nodes(&nodes);
    assert_eq!(world.run(0), [103; 6]);
    let b = r#"{0:"10.0.0.2:10931",1:"10.0.0.3:10931",2:"10.0.0.1:10931"}"#;
    assert!(world.brokers().contains(b), "{}", world.brokers());
    assert_eq!(world.route("broker-a"), "broker-a=7[0, 1, 2]");
    nodes.nodes[0].silent_ms = 5;
    world.broker.set_nodes(&nodes);
    assert!(world.broker.take_registrar_orders().is_empty());

    nodes.nodes[0].is_reachable = false;
    world.broker.set_nodes(&nodes);
    world.run(0);
    assert!(!world.brokers().contains("10.0.0.1"), "{}", world.brokers());
    assert_eq!(world.route("TBW102"), "broker-a=7[0, 1] broker-b=7[0, 1]");
    assert_eq!(*world.session.health(), NameServerHealth::Registered);

    world
        .session
        .connected(path("10.0.0.3", "10.0.0.2:9876", "0.0.0.0"));
    assert_eq!(world.run(0), [0; 0]);
    assert_eq!(*world.session.health(), NameServerHealth::Itself);
}

#[test]
fn it_does_not_take_the_name_of_another_broker() {
    let mut world = RegistrarWorld::new(&[]);
    let other = world.register_other(["broker-a", "0", "10.1.0.1:10911"]);
    assert_eq!(world.run(0), [0; 0]);
    assert!(
        world
            .fault()
            .contains("10.1.0.1:10911 has the name \"broker-a\"")
    );
    world.name_server.disconnect(other);
    assert_eq!((world.run(5), world.fault()), (vec![103], ""));
}

#[test]
fn an_address_that_clients_cannot_reach_is_reported() {
    for (local, remote, bound, registered, fault) in [
        (
            "127.0.0.1",
            "127.0.0.1:1",
            "127.0.0.1",
            Some("127.0.0.1"),
            "",
        ),
        ("127.0.0.1", "127.0.0.1:1", "10.0.0.4", Some("10.0.0.4"), ""),
        (
            "127.0.0.1",
            "127.0.0.1:1",
            "0.0.0.0",
            Some("127.0.0.1"),
            "advertised_host",
        ),
        (
            "10.0.0.3",
            "10.0.0.9:1",
            "127.0.0.1",
            None,
            "listeners.bind",
        ),
    ] {
        let mut world = RegistrarWorld::new(&[]);
        world.session.connected(path(local, remote, bound));
        assert_eq!(world.run(0).len(), usize::from(registered.is_some()));
        assert!(world.brokers().contains(registered.unwrap_or("")));
        assert!(world.fault().contains(fault) && world.fault().is_empty() == fault.is_empty());
    }
}

#[test]
fn a_silent_or_lying_name_server_is_a_fault() {
    let answer = |opaque, code, body: &[u8]| {
        let mut out = Vec::new();
        RemotingClient::new(Version::V5_3_3).respond(Opaque(opaque), code, body, &mut out);
        out
    };
    for (bytes, reason) in [
        (b"HTTP/1.1 400 Bad Request\r\n".to_vec(), "does not speak"),
        (answer(1, ResponseCode::Success, b"[1,"), "unreadable"),
        (
            answer(1, ResponseCode::NoPermission, b""),
            "allowed_brokers",
        ),
    ] {
        let mut world = RegistrarWorld::new(&[]);
        world.advance().unwrap();
        assert!(world.session.receive(&bytes).unwrap_err().contains(reason));
    }
    let mut world = RegistrarWorld::new(&[]);
    for opaque in 1..=3 {
        world.advance().unwrap();
        let bytes = [99, opaque].map(|it| answer(it, ResponseCode::Success, b"{}"));
        world.session.receive(&bytes.concat()).unwrap();
    }
    world.advance().unwrap();
    assert!(world.fault().ends_with("but does not list it"));
    for (seconds, result) in [(5, true), (9, true), (1, false)] {
        world.now += Duration::from_secs(seconds);
        assert_eq!(world.advance().is_ok(), result);
    }
}

#[test]
fn assignments_cover_the_brokers_in_the_name_servers_route() {
    let mut world = RegistrarWorld::new(&[]);
    world.register_other(FAR);
    world.create("Both");
    let mut client = RocketmqTestClient::new(&mut world.broker);
    client.heartbeat(&mut world.broker, "one", "CG", &["Both"]);
    client.take(&mut world.broker);
    let body = assignment_body("Both");
    let ask = |client: &mut RocketmqTestClient, broker: &mut GatewayHarness| {
        client.send_request(broker, Code::QueryAssignment, &[], body.as_bytes());
        client.take(broker)
    };
    // Without a route, the client keeps what it has.
    assert_eq!(ask(&mut client, &mut world.broker), []);
    world.broker.advance_time(2_000);
    assert_eq!(client.take(&mut world.broker)[0].text(), "{}");
    assert_eq!(ask(&mut client, &mut world.broker), []);
    world.run(0);
    assert_eq!(assigned(&client.take(&mut world.broker)[0]), [4, 2]);
    world.broker.advance_time(20_000);
    assert_eq!(assigned(&ask(&mut client, &mut world.broker)[0]), [4, 2]);
}
