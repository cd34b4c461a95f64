//! Tests of foreign brokers at this name server.

use front_rocketmq::{RocketmqFrontend, RocketmqSettings};
use gateway::frontend::Protocol;
use remoting::body::{
    RegisterBody, TopicConfig, TopicList, TopicRouteData, deflate_register, from_slice, to_vec,
};
use remoting::{RequestCode as Code, Version};
use settings::RocketmqConfig;

use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{ReceivedCommand, RocketmqTestClient, harness};

/// Name, id and address.
type TestBroker = [&'static str; 3];
const MASTER: TestBroker = ["far", "0", "10.1.0.1:10911"];
const SLAVE: TestBroker = ["far", "1", "10.1.0.2:10911"];

pub fn world_with(settings: RocketmqSettings) -> GatewayHarness {
    let frontend = Box::new(RocketmqFrontend::new(settings));
    let mut world = GatewayHarness::new(vec![(Protocol::Rocketmq, frontend)]);
    world.advance_time(1);
    world
}

/// Brokers in 10.0.0.0/8 may register.
pub fn allowing() -> RocketmqSettings {
    RocketmqSettings {
        rocketmq: RocketmqConfig {
            allowed_brokers: vec!["10.0.0.0/8".parse().unwrap()],
            ..RocketmqConfig::default()
        },
        ..RocketmqSettings::default()
    }
}

pub fn allowed(world: &mut GatewayHarness) -> RocketmqTestClient {
    RocketmqTestClient::between(world, "10.1.0.1", "10.0.0.9")
}

fn stranger(world: &mut GatewayHarness) -> RocketmqTestClient {
    RocketmqTestClient::between(world, "192.0.2.7", "10.0.0.9")
}

/// Each topic has two queues.
fn table(version: i64, topics: &str) -> RegisterBody {
    let mut body = RegisterBody::default();
    let table = &mut body.topic_config_serialize_wrapper;
    table.data_version.counter = version;
    for name in topics.split(' ') {
        let config = TopicConfig {
            topic_name: name.into(),
            read_queue_nums: 2,
            write_queue_nums: 2,
            ..TopicConfig::default()
        };
        table.topic_config_table.insert(name.into(), config);
    }
    body
}

fn fields([name, id, address]: [&str; 3]) -> Vec<(&str, &str)> {
    vec![
        ("brokerName", name),
        ("brokerId", id),
        ("brokerAddr", address),
        ("clusterName", "Other"),
        ("haServerAddr", "10.1.0.1:10912"),
    ]
}

pub fn register(
    world: &mut GatewayHarness,
    client: &mut RocketmqTestClient,
    broker: TestBroker,
    version: i64,
    topics: &str,
) -> ReceivedCommand {
    let body = to_vec(&table(version, topics));
    client.request(world, Code::RegisterBroker, &fields(broker), &body)
}

/// As a client without credentials sees it: `name=permissions[ids]` for each broker.
pub fn route(world: &mut GatewayHarness, topic: &str) -> String {
    let found = stranger(world).request(world, Code::GetRouteInfoByTopic, &[("topic", topic)], &[]);
    let route: TopicRouteData = from_slice(&found.body).unwrap_or_default();
    let brokers = route.queue_datas.iter().zip(&route.broker_datas);
    let shown = brokers.map(|(queues, broker)| {
        let ids = Vec::from_iter(broker.broker_addrs.keys());
        format!("{}={}{ids:?}", queues.broker_name, queues.perm)
    });
    shown.collect::<Vec<_>>().join(" ")
}

fn list(world: &mut GatewayHarness, code: Code, fields: &[(&str, &str)]) -> TopicList {
    from_slice(&allowed(world).request(world, code, fields, &[]).body).unwrap()
}

#[test]
fn routes_and_lists_contain_the_registered_brokers() {
    let world = &mut world_with(allowing());
    let (mut local, mut master) = (RocketmqTestClient::new(world), allowed(world));
    local.send(world, "Both", 0, "", "x");
    assert_eq!(register(world, &mut master, MASTER, 1, "Both Far").code, 0);
    assert_eq!(route(world, "Both"), "broker-a=6[0] far=6[0]");
    assert_eq!(route(world, "Far"), "far=6[0]");
    assert_eq!(route(world, "Nowhere"), "");

    let info = local.request(world, Code::GetBrokerClusterInfo, &[], &[]);
    let clusters = r#"{"DefaultCluster":["broker-a"],"Other":["far"]}"#;
    assert!(info.text().contains(clusters), "{}", info.text());
    let all = list(world, Code::GetAllTopicListFromNameServer, &[]).topic_list;
    let count = |name: &str| all.iter().filter(|it| *it == name).count();
    assert_eq!(["Both", "Far", "TBW102"].map(count), [1; 3]);
    let of_other = list(world, Code::GetTopicsByCluster, &[("cluster", "Other")]);
    assert_eq!(of_other.topic_list, ["Both", "Far"]);
    let system = list(world, Code::GetSystemTopicListFromNameServer, &[]).topic_list;
    assert_eq!(system, ["DefaultCluster", "broker-a", "Other", "far"]);

    // Being allowed to register gives no other right, and only routes are public.
    assert_eq!(master.send(world, "Both", 0, "", "x").code, 16);
    let listed = stranger(world).request(world, Code::GetBrokerClusterInfo, &[], &[]);
    assert_eq!(listed.code, 16);

    local.heartbeat(world, "one", "CG", &["Both"]);
    assert_eq!(assigned(&ask(world, &mut local, "Both")), [4, 2]);
    assert_eq!(assigned(&ask(world, &mut local, "Far")), [0, 2]);
}

pub fn assignment_body(topic: &str) -> String {
    format!(
        r#"{{"topic":"{topic}","consumerGroup":"CG","clientId":"one","strategyName":"AVG",
        "messageModel":"CLUSTERING"}}"#
    )
}

fn ask(world: &mut GatewayHarness, client: &mut RocketmqTestClient, of: &str) -> ReceivedCommand {
    let body = assignment_body(of);
    client.request(world, Code::QueryAssignment, &[], body.as_bytes())
}

/// The numbers of queues on `broker-a` and on `far`.
pub fn assigned(answer: &ReceivedCommand) -> [usize; 2] {
    ["broker-a", "far"].map(|name| answer.text().matches(name).count())
}

#[test]
fn strangers_and_own_names_are_refused() {
    let mut closed = harness();
    let mut local = RocketmqTestClient::new(&mut closed);
    assert_eq!(register(&mut closed, &mut local, MASTER, 1, "A B").code, 16);

    let world = &mut world_with(allowing());
    let mut master = allowed(world);
    register(world, &mut master, MASTER, 1, "A B");
    let many = Vec::from_iter((0..100).map(|number| format!("T{number}"))).join(" ");
    for topics in ["A B", &many] {
        let mut client = stranger(world);
        let refused = register(world, &mut client, ["far", "0", "192.0.2.7:1"], 2, topics);
        assert_eq!(refused.code, 16);
        assert!(refused.remark.contains("rocketmq.allowed_brokers"));
    }
    assert_eq!(world.take_refused_changes()[0].name, "far");
    let about = [fields(MASTER), vec![("topic", "A")]].concat();
    for code in [
        Code::UnregisterBroker,
        Code::QueryDataVersion,
        Code::BrokerHeartbeat,
        Code::GetBrokerMemberGroup,
        Code::RegisterTopicInNameServer,
        Code::DeleteTopicInNameServer,
        Code::WipeWritePermOfBroker,
    ] {
        let answer = stranger(world).request(world, code, &about, b"{}");
        assert_eq!(answer.code, 16, "{code:?}");
    }
    let own = ["broker-a", "1", "10.1.0.1:1"];
    assert_eq!(register(world, &mut master, own, 1, "A B").code, 16);
    let queues = br#"{"queueDatas":[{"brokerName":"broker-a","perm":6}]}"#;
    let answer = master.request(world, Code::RegisterTopicInNameServer, &about, queues);
    assert_eq!(answer.code, 16);
    assert_eq!(route(world, "A"), "far=6[0]");
}

#[test]
fn bad_registrations_change_nothing() {
    let world = &mut world_with(allowing());
    let mut master = allowed(world);
    let good = to_vec(&table(1, "A B"));
    let deflated = deflate_register(&table(1, "A B"), Version::V5_3_3);
    let bomb = remoting::message::deflate(&vec![0; (16 << 20) + 1]);
    let long = to_vec(&table(1, &format!("A {}", "x".repeat(513))));
    let one = to_vec(&table(1, "A"));
    let compressed = ("compressed", "true");
    let mut ask = |world: &mut GatewayHarness, field, body: &[u8]| {
        let fields = [fields(MASTER), vec![field]].concat();
        master.request(world, Code::RegisterBroker, &fields, body)
    };
    for (field, body, remark) in [
        (("bodyCrc32", "7"), &good[..], "crc32 not match"),
        (("brokerId", "x"), &good, "not a number"),
        (("brokerAddr", "nowhere"), &good, "a host and a port"),
        (("brokerName", "a\"}"), &good, "without quotes"),
        (("clusterName", ""), &good, "1 to 255 bytes"),
        (("compressed", "false"), &good[..40], "invalid request body"),
        (("compressed", "false"), &long, "1 to 512 bytes"),
        (("compressed", "false"), &one, "all its topics"),
        (compressed, &good, "not zlib"),
        (compressed, &deflated[..20], "registration"),
        (compressed, &bomb, "inflates to more than"),
    ] {
        let answer = ask(world, field, body);
        assert!(
            answer.code == 1 && answer.remark.contains(remark),
            "{answer:?}"
        );
        assert_eq!(route(world, "A"), "");
    }
    assert_eq!(ask(world, compressed, &deflated).code, 0);
    assert_eq!(route(world, "A"), "far=6[0]");
}

#[test]
fn the_table_has_limits() {
    let world = &mut world_with(allowing());
    let mut client = allowed(world);
    let mut code = |name: &str, id: usize| {
        let (id, address) = (id.to_string(), format!("10.1.0.1:{id}"));
        let fields = fields([name, &id, &address]);
        client
            .request(world, Code::RegisterBroker, &fields, &[])
            .code
    };
    assert_eq!((0..40).filter(|id| code("0", *id) == 0).count(), 32);
    let names = (0..1030).map(|number| number.to_string());
    assert_eq!(names.filter(|name| code(name, 0) == 0).count(), 1024);
}

#[test]
fn topics_follow_the_master_and_the_tools() {
    let world = &mut world_with(allowing());
    let (mut tool, mut master) = (RocketmqTestClient::new(world), allowed(world));
    register(world, &mut master, MASTER, 1, "A B");
    // A registration of some topics keeps the others.
    register(world, &mut master, MASTER, 2, "C");
    let queues = br#"{"queueDatas":[{"brokerName":"far","perm":4}]}"#;
    master.request(
        world,
        Code::RegisterTopicInNameServer,
        &[("topic", "D")],
        queues,
    );
    let routes = ["A", "C", "D"].map(|topic| route(world, topic));
    assert_eq!(routes, ["far=6[0]", "far=6[0]", "far=4[0]"]);
    for (version, changed) in [(2, "false"), (3, "true")] {
        let body = format!(r#"{{"counter":{version}}}"#);
        let answer = master.request(
            world,
            Code::QueryDataVersion,
            &fields(MASTER),
            body.as_bytes(),
        );
        assert_eq!(answer.field("changed"), changed);
    }

    let far = [("brokerName", "far")];
    let wiped = tool.request(world, Code::WipeWritePermOfBroker, &far, &[]);
    assert_eq!(wiped.field("wipeTopicCount"), "4");
    register(world, &mut master, MASTER, 2, "A B C");
    assert_eq!(route(world, "A"), "far=4[0]");
    register(world, &mut master, MASTER, 3, "A B");
    assert_eq!(
        ["A", "C"].map(|it| route(world, it)),
        ["far=6[0]", "far=4[0]"]
    );
    tool.request(world, Code::AddWritePermOfBroker, &far, &[]);
    assert_eq!(route(world, "C"), "far=6[0]");

    for (cluster, left) in [("DefaultCluster", "far=6[0]"), ("Other", "")] {
        let fields = [("topic", "C"), ("clusterName", cluster)];
        tool.request(world, Code::DeleteTopicInNameServer, &fields, &[]);
        assert_eq!(route(world, "C"), left);
    }
}

#[test]
fn a_slave_learns_its_master_and_can_replace_it() {
    let world = &mut world_with(allowing());
    let (mut master, mut slave) = (allowed(world), allowed(world));
    register(world, &mut master, MASTER, 1, "A B");
    let answer = register(world, &mut slave, SLAVE, 1, "A OfSlave");
    let told = ["masterAddr", "haServerAddr"].map(|field| answer.field(field));
    assert_eq!(told, ["10.1.0.1:10911", "10.1.0.1:10912"]);
    assert_eq!(
        ["A", "OfSlave"].map(|it| route(world, it)),
        ["far=6[0, 1]", ""]
    );
    let members = slave.request(world, Code::GetBrokerMemberGroup, &fields(SLAVE), &[]);
    assert!(
        members
            .text()
            .contains(r#"{0:"10.1.0.1:10911",1:"10.1.0.2:10911"}"#)
    );

    let mut newer = table(1, "A B");
    newer
        .topic_config_serialize_wrapper
        .data_version
        .state_version = 1;
    let promoted = fields(["far", "0", SLAVE[2]]);
    slave.request(world, Code::RegisterBroker, &promoted, &to_vec(&newer));
    assert_eq!(register(world, &mut master, MASTER, 1, "A B").code, 1);
    world.disconnect(master.session);
    assert_eq!(route(world, "A"), "far=6[0]");
    slave.request(world, Code::UnregisterBroker, &promoted, &[]);
    assert_eq!(route(world, "A"), "");
}

#[test]
fn a_broker_leaves_with_its_last_connection_or_by_silence() {
    let world = &mut world_with(allowing());
    let mut clients = [(); 2].map(|()| allowed(world));
    for client in &mut clients {
        register(world, client, MASTER, 1, "A B");
    }
    for (client, left) in clients.iter().zip(["far=6[0]", ""]) {
        world.disconnect(client.session);
        assert_eq!(route(world, "A"), left);
    }

    let mut master = allowed(world);
    let brief = [fields(MASTER), vec![("heartbeatTimeoutMillis", "30000")]].concat();
    master.request(
        world,
        Code::RegisterBroker,
        &brief,
        &to_vec(&table(1, "A B")),
    );
    for _ in 0..3 {
        world.advance_time(25_000);
        master.request(world, Code::BrokerHeartbeat, &brief, &[]);
    }
    assert_eq!(route(world, "A"), "far=6[0]");
    world.advance_time(45_000);
    assert_eq!(route(world, "A"), "");
}

#[test]
fn a_name_server_alone_has_no_broker() {
    let world = &mut world_with(RocketmqSettings {
        rocketmq: RocketmqConfig {
            name_server_only: true,
            ..allowing().rocketmq
        },
        ..allowing()
    });
    assert_eq!(route(world, "TBW102"), "");
    assert_eq!(
        RocketmqTestClient::new(world)
            .send(world, "A", 0, "", "x")
            .code,
        3
    );
    let mut master = allowed(world);
    register(world, &mut master, ["broker-a", "0", MASTER[2]], 1, "A B");
    let mut signing = stranger(world).signing("unknown", "secret");
    let all = signing.request(world, Code::GetAllTopicListFromNameServer, &[], &[]);
    assert_eq!(all.text(), r#"{"topicList":["A","B"]}"#);
    let system = list(world, Code::GetSystemTopicListFromNameServer, &[]);
    assert_eq!(system.topic_list, ["Other", "broker-a"]);
    assert_eq!(system.broker_addr.as_deref(), Some(MASTER[2]));
    let wiped = signing.request(
        world,
        Code::WipeWritePermOfBroker,
        &[("brokerName", "broker-a")],
        &[],
    );
    assert_eq!(wiped.code, 16);
}

#[test]
fn a_stranger_that_reads_no_answers_is_disconnected_at_4_mb() {
    let world = &mut world_with(RocketmqSettings {
        rocketmq: RocketmqConfig {
            name_server_only: true,
            ..allowing().rocketmq
        },
        ..allowing()
    });
    let topics = Vec::from_iter((0..500).map(|number| format!("{number:0>500}")));
    let mut master = allowed(world);
    register(world, &mut master, MASTER, 1, &topics.join(" "));
    let mut client = stranger(world);
    world.stop_receiving(client.session);
    // Each answer has a little over 250 KB.
    let list = Code::GetAllTopicListFromNameServer;
    client.send_requests(world, 17, list, &[]);
    assert_eq!(world.closing(client.session), None);
    client.send_requests(world, 100, list, &[]);
    assert!(world.closing(client.session).is_some());
    assert_eq!(client.take(world).len(), 17);
}
