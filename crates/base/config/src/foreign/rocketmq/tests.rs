//! Tests of whole files, as a server and `troika import` read them.

mod elections;
mod names;
mod operation;
mod replication;
mod safeguards;

use std::fs;
use std::path::Path;
use std::sync::LazyLock;

use super::file::BrokerConfFile;
use super::*;
use crate::foreign::KeyOutcome;
use crate::{ConfigOverride, ListenerName, ServerConfig};

static EVERY_KIND: LazyLock<String> =
    LazyLock::new(|| support::corpus::text("broker_conf", "every-kind"));
const CLUSTER: &str = "cluster = { nodes = 'a,b,c', advertise = 'a', secret_file = 's' }";

/// `own` is Troika's file, which names the other one.
fn load(conf: impl AsRef<[u8]>, own: &str) -> Result<ServerConfig, String> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("broker.conf");
    fs::write(&path, conf).unwrap();
    let own = format!("rocketmq.file = {path:?}\n{own}");
    ServerConfig::parse(Path::new("troika.toml"), &own, [], []).map_err(|it| it.to_string())
}

fn launch(part: RocketmqPart, conf: &str, flags: &[(&'static str, i64)]) -> ServerConfig {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("any");
    fs::write(&file, conf).unwrap();
    let launch = RocketmqLaunch {
        part,
        file: Some(file),
        name_servers: vec!["variable:9876".into()],
        has_proxy: false,
        proxy_needs_credentials: false,
        proxy: Default::default(),
        state_folder: "state".into(),
    };
    let flags = flags.iter().map(|(key, port)| ConfigOverride {
        key,
        value: (*port).into(),
    });
    ServerConfig::load_as_rocketmq(launch, None, [], flags).unwrap()
}

fn report(line: &str) -> String {
    let found = translate_bytes(Path::new("f"), line.as_bytes()).unwrap();
    found.keys[0].to_string()
}

#[test]
fn an_unreadable_value_has_the_effect_that_it_has_in_rocketmq() {
    let settings = |text: &str| {
        translate_bytes(Path::new("f"), text.as_bytes())
            .unwrap()
            .to_toml()
    };
    for (written, read) in [
        ("brokerId = 0 ## master", "brokerId=0"),
        ("listenPort=10921 # second", ""),
        ("fileReservedTime=48h", ""),
        ("aclEnable=false # later", "aclEnable=false"),
        (
            "autoCreateTopicEnable=true # for tests",
            "autoCreateTopicEnable=false",
        ),
        (
            "brokerRole=SLAVE # copy\nbrokerId=1",
            "brokerRole=ASYNC_MASTER\nbrokerId=1",
        ),
        ("enableDLegerCommitLog=yes", "enableDLegerCommitLog=false"),
        ("brokerName=west # ours", "brokerName=west"),
    ] {
        assert_eq!(settings(written), settings(read), "{written}");
        assert!(
            report(written).contains("with a change: it must be"),
            "{written}"
        );
        load(written, "").unwrap();
    }
}

fn names(listeners: impl Iterator<Item = (ListenerName, u16)>) -> String {
    let names = listeners.map(|(name, port)| format!("{name}={port}"));
    Vec::from_iter(names).join(" ")
}

#[test]
fn only_its_switch_turns_forced_cleaning_on() {
    for (conf, percent, differences) in [
        ("brokerName=a", 0, 1),
        ("diskSpaceCleanForciblyRatio=70", 0, 1),
        (
            "cleanFileForciblyEnable=false\ndiskSpaceCleanForciblyRatio=70",
            0,
            0,
        ),
        ("cleanFileForciblyEnable=true", 85, 0),
        (
            "diskSpaceCleanForciblyRatio=70\ncleanFileForciblyEnable=true",
            70,
            0,
        ),
        (
            "cleanFileForciblyEnable=true\ndiskSpaceCleanForciblyRatio=99",
            85,
            0,
        ),
    ] {
        assert_eq!(
            load(conf, "").unwrap().limits.disk_cleaning_percent,
            percent,
            "{conf}"
        );
        let found = translate_bytes(Path::new("f"), conf.as_bytes()).unwrap();
        assert_eq!(found.differences.len(), differences, "{conf}");
    }
    let refused = load("", "limits.disk_cleaning_percent = 5").unwrap_err();
    assert!(refused.contains("from 30 to 95"), "{refused}");
}

#[test]
fn every_setting_arrives_and_is_printed_under_its_own_name() {
    let config = load(&*EVERY_KIND, "").unwrap();
    let printed = properties(&config, RocketmqPart::Broker);
    let expected = "bindAddress=0.0.0.0 listenPort=10921 brokerClusterName=shop brokerName=west brokerId=0 \
        brokerRole=ASYNC_MASTER brokerIP1=192.0.2.7 namesrvAddr=ns1:9876;[fd00::1]:9876 storePathRootDir=store \
        flushDiskType=SYNC_FLUSH fileReservedTime=48 aclEnable=true autoCreateTopicEnable=false \
        autoCreateSubscriptionGroup=false defaultTopicQueueNums=4 maxMessageSize=65536 \
        maxTransferCountOnMessageInMemory=32 maxTransferBytesOnMessageInMemory=262144 \
        maxTransferCountOnMessageInDisk=32 maxTransferBytesOnMessageInDisk=262144 \
        messageDelayLevel=1s 90s 2h 1d \
        timerMaxDelaySec=600 transactionTimeOut=1000 transactionCheckInterval=2000 transactionCheckMax=3 ";
    assert_eq!(printed.replace('\n', " "), expected);
    assert_eq!(config.foreign.keys.len(), EVERY_KIND.lines().count());
    assert!(config.rocketmq.order_messages && !config.access.default_users);
    assert_eq!(config.users[0].secret_key.as_ref().unwrap().0, "sesame");
    let imported = translate_bytes(Path::new("f"), EVERY_KIND.as_bytes())
        .unwrap()
        .to_toml();
    let imported = ServerConfig::parse(Path::new("troika.toml"), &imported, [], []).unwrap();
    assert_eq!(imported.differing_sections(&config), [""; 0]);
    let overridden = load(
        &*EVERY_KIND,
        "rocketmq.default_queues = 9\ndata_dir = 'own'",
    )
    .unwrap();
    assert_eq!(
        overridden.differing_sections(&config),
        ["data_dir", "rocketmq"]
    );
    let reports = overridden.foreign.keys.iter().map(ToString::to_string);
    assert_eq!(reports.filter(|it| it.ends_with("overrides it")).count(), 2);
}

#[test]
fn a_host_name_is_advertised_unless_an_own_address_is_set() {
    let name = |conf: &str, own: &str| load(conf, own).map(|it| it.broker.advertised_name);
    for host in ["rmqbroker", "mq-1.example.org", "localhost"] {
        let conf = format!("brokerIP1={host}");
        assert_eq!(name(&conf, ""), Ok(Some(host.to_owned())));
        assert_eq!(name(&conf, "broker.advertised_host = '10.0.0.1'"), Ok(None));
    }
    assert_eq!(name("brokerIP1=10.0.0.1", ""), Ok(None));
    let refused = name("", "broker.advertised_name = 'mq:10911'").unwrap_err();
    assert!(refused.contains("without a port"), "{refused}");
}

#[test]
fn each_kind_of_key_has_its_report() {
    for (line, expected) in [
        (
            "\u{a0}listenPort = 10921 \t",
            "f:1: listenPort is taken as listeners.remoting",
        ),
        (
            "#\n\nbrokerName=a\nbrokerName=b",
            "f:3: brokerName is without effect: line 4 sets it again",
        ),
        ("namesrvAddr=", "without effect: it is empty"),
        ("mapedFileSizeCommitLog=1", "without effect: Troika's files"),
        (
            "mappedFileSizeCommitLog=1",
            "taken as limits.retention_file_bytes",
        ),
        (
            "maxMessageSize=104857600",
            "with a change: rocketmq.max_message_size is 15728640",
        ),
        ("slaveReadEnable=true", "taken as broker.slave_reads"),
        (
            "accessMessageInMemoryMaxRatio=1",
            "taken as broker.slave_reads_backlog_percent",
        ),
        ("fileReservedTime=0", "with a change: retention.hours is 1"),
        (
            "brokerIP1=0.0.0.0",
            "with a change: routes contain the address at which",
        ),
        ("timerWheelEnable=false", "left out: this is always on"),
        (
            "sendMessageTreadPoolNums=1",
            "left out: RocketMQ has no such key; did you mean sendMessageThreadPoolNums?",
        ),
        ("brokerip1=10.0.0.1", "did you mean brokerIP1?"),
        (
            "注释 x",
            "注释 is refused, and left out: RocketMQ has no such key",
        ),
        (
            "brokerRote=ASYNC_MASTER",
            "left out: RocketMQ has no such key; did you mean brokerRole?",
        ),
        (
            "brokerRote=SLAVE",
            "refused: RocketMQ has no such key; did you mean brokerRole?",
        ),
        (
            "aclEnabled=true",
            "refused: RocketMQ has no such key; did you mean aclEnable?",
        ),
        (
            "messageStoreType=ROCKSDB",
            "left out: RocketMQ has no such key",
        ),
        ("aclEnabled=true # on", "refused: RocketMQ has no such key"),
        (
            "brokerIP1=127.0.0.1#local",
            "refused: it must be an address",
        ),
        (
            "brokerIP1=127.0.0.1:10911",
            "refused: it must be an address",
        ),
        ("brokerIP1=127.0.0.", "refused: it must be an address"),
        ("aclEnable＝true", "refused: write aclEnable= with"),
        ("aclEnable=yes", "refused: it must be true or false"),
        (
            "aclEnable=true # on",
            "refused: it must be true or false; a comment needs a line of its own",
        ),
        ("brokerPermission=4 # read", "refused: it must be a whole"),
        ("listenPort=70000", "refused: it must be a whole"),
        (
            "brokerId=1 # slave\nbrokerRole=SLAVE",
            "refused: it must be",
        ),
        ("brokerName=a b", "refused: it must be one name"),
        (
            "storePathRootDir=D:\\rocketmq",
            "refused: it must be a path, written with /",
        ),
        ("namesrvAddr=a:1,b:2", "refused: it must be HOST:PORT"),
        (
            "brokerPermission=4",
            "refused: a broker starts readable and writable",
        ),
        (
            "enableControllerInNamesrv=true",
            "refused: there is no controller",
        ),
    ] {
        let found = report(line);
        assert!(found.contains(expected), "{found}");
    }
    let many = "a=1\n".repeat(1025);
    assert!(load(many, "").unwrap_err().ends_with("more than 1024 keys"));
    assert!(
        load("#".repeat(2 << 20), "")
            .unwrap_err()
            .contains("more than 1048576 bytes")
    );
}

#[test]
fn a_key_for_replication_needs_a_cluster() {
    for line in [
        "brokerRole=SLAVE",
        "brokerRole = sync_master ",
        "brokerId=1",
        "brokerId=-1",
        "inSyncReplicas=2",
        "haMasterAddress=a:10912",
    ] {
        let others = [
            "",
            &CLUSTER.replace("a,b,c", "a"),
            &CLUSTER.replace("nodes = 'a,b,c',", ""),
        ];
        // Without `[cluster]`, a role makes a master or a slave.
        for own in &others[usize::from(line.starts_with("brokerRole"))..] {
            let error = load(line, own).unwrap_err();
            assert!(
                error.contains("is refused: a single node has no second copy"),
                "{error}"
            );
        }
        assert!(load(line, CLUSTER).unwrap().cluster.is_some(), "{line}");
    }
}

#[test]
fn only_an_address_for_other_machines_opens_ports_and_own_settings_close_them() {
    let remote = "brokerIP1=192.0.2.7";
    let ann = "users = [{ name = 'ann', secret_key = 'sesame' }]";
    for (conf, own, is_exposed, networks) in [
        ("brokerName=a", "", false, None),
        ("brokerIP1=127.0.0.1", "", false, None),
        ("brokerIP1=LOCALHOST", "", false, None),
        ("brokerIP1=127.0.0.2", "", false, None),
        (&format!("{remote}\nbindAddress=localhost"), "", false, None),
        (remote, "", true, Some(2)),
        ("brokerIP1=0.0.0.0", "", true, Some(2)),
        ("bindAddress=0.0.0.0", "", true, Some(2)),
        (&format!("aclEnable=true\n{remote}"), "", true, Some(0)),
        (remote, ann, true, None),
        (
            remote,
            "access.anonymous_networks = '10.0.0.0/8'",
            true,
            Some(1),
        ),
        (remote, "listeners.bind = '127.0.0.1'", false, None),
    ] {
        let config = load(conf, own).unwrap();
        let exposed = names(config.listeners.exposed());
        assert_eq!(
            exposed.contains("remoting=10911"),
            is_exposed,
            "{conf} {own}"
        );
        assert!(
            !exposed.contains("openwire") && !exposed.contains("management"),
            "{exposed}"
        );
        let found = config.access.anonymous_networks.map(|it| it.len());
        assert_eq!(found, networks, "{conf} {own}");
        // One is about the open ports, the other about the missing `plain_acl.yml`.
        let has_warning = networks == Some(2) || conf.contains("aclEnable");
        assert_eq!(config.warnings.len(), usize::from(has_warning));
    }
}

#[test]
fn a_file_is_recognised_by_its_keys_in_any_encoding() {
    let dir = tempfile::tempdir().unwrap();
    let read = |name: &str, bytes: &[u8]| {
        let path = dir.path().join(name);
        fs::write(&path, bytes).unwrap();
        ServerConfig::load(Some(&path), [], [])
    };
    // The second byte of the last character is that of a backslash.
    let gbk = b"#\xd7\xa2\xca\xcd\xd5\x5c\r\nbrokerName = \xb6\xa9\xb5\xa5 \r\n";
    assert_eq!(read("broker.conf", gbk).unwrap().broker.name, "订单");
    // One comment is in UTF-8, and the other in GBK.
    let mixed = [
        "# 注释了\n".as_bytes(),
        b"#\xd7\xa2\xca\xcd\nbrokerName=a\n",
    ]
    .concat();
    assert_eq!(read("broker.conf", &mixed).unwrap().broker.name, "a");
    let quoted = read("broker-a", b"listenPort=10921").unwrap();
    assert_eq!(quoted.listeners.remoting, 10_921);
    let name_server = read("namesrv.conf", b"<!--\n a licence\n-->\nlistenPort=9877").unwrap();
    assert_eq!(name_server.listeners.nameserver, 9877);
    assert_eq!(
        read("broker.conf", b"heartbeat = 7")
            .unwrap()
            .amqp
            .heartbeat,
        7
    );
    assert_eq!(
        read("own.properties", b"amqp.heartbeat = 7")
            .unwrap()
            .amqp
            .heartbeat,
        7
    );
    let xml = read("any", b"<!-- a -->\n<broker\nbrokerName='jms'/>").unwrap();
    assert_eq!(xml.activemq.broker_name, "jms");
    assert!(read("troika.toml", b"listenPort=10921").is_err());
}

#[test]
fn the_store_of_rocketmq_is_never_taken_for_ours() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path();
    let conf = format!("storePathRootDir={}", root.display());
    fs::create_dir(root.join("commitlog")).unwrap();
    assert_eq!(load(&conf, "").unwrap().data_dir.0, root.join("troika"));
    fs::write(root.join("commitlog/00000000000000000000"), "theirs").unwrap();
    let start = |own: &str| load(&conf, own).unwrap().check_other_data();
    let refusal = start("").unwrap_err().to_string();
    assert!(refusal.contains("has RocketMQ's data") && refusal.contains("on a copy"));
    start("start_empty = true").unwrap();
    assert!(
        load("", &format!("data_dir = {root:?}"))
            .unwrap_err()
            .contains("has RocketMQ's data")
    );
    start("data_dir = 'own'").unwrap();
    fs::create_dir(root.join("troika")).unwrap();
    start("").unwrap();
    assert_eq!(load(&conf, "").unwrap().data_dir.0, root.join("troika"));
}

#[test]
fn each_script_has_its_own_ports_and_directory() {
    let broker = launch(
        RocketmqPart::Broker,
        "listenPort=10921",
        &[("listeners.management", 7)],
    );
    assert_eq!(
        names(broker.listeners.open()),
        "remoting=10921 remoting_vip=10919 management=7"
    );
    assert_eq!(broker.data_dir.0, Path::new("state/mqbroker-10921"));
    assert_eq!(broker.rocketmq.name_servers, ["variable:9876"]);
    let named = launch(RocketmqPart::Broker, "namesrvAddr=file:9876", &[]);
    assert_eq!(named.rocketmq.name_servers, ["file:9876"]);
    let server = launch(
        RocketmqPart::NameServer,
        "listenPort=9877\nbindAddress=0.0.0.0",
        &[],
    );
    assert_eq!(names(server.listeners.open()), "nameserver=9877");
    assert_eq!(server.data_dir.0, Path::new("state/mqnamesrv-9877"));
    assert!(server.rocketmq.name_server_only && server.access.anonymous_networks.is_none());
    assert!(
        server
            .rocketmq
            .allowed_brokers
            .iter()
            .all(|it| it.is_loopback())
    );
}

/// `more` has further lines for each of broker-a, its slave, broker-b and its slave.
fn two_pairs(more: [&str; 4]) -> Result<ImportedCluster, String> {
    let roles = [
        ("a", "ASYNC_MASTER"),
        ("a", "SLAVE"),
        ("b", "ASYNC_MASTER"),
        ("b", "SLAVE"),
    ];
    let files = roles
        .into_iter()
        .zip(more)
        .rev()
        .map(|((name, role), more)| {
            let text = format!("brokerName=broker-{name}\nbrokerRole={role}\n{more}");
            BrokerConfFile::parse(Path::new(&format!("{name}-{role}")), text.as_bytes()).unwrap()
        });
    ImportedCluster::of(files.collect(), &[])
}

#[test]
fn the_files_of_two_pairs_give_three_nodes() {
    let parse = |(_, text): &(String, String)| {
        ServerConfig::parse(Path::new("troika.toml"), text, [], []).unwrap()
    };
    let cluster = two_pairs([
        "brokerIP1=10.0.0.1\nstorePathRootDir=/a\nfileReservedTime=48\nnamesrvAddr=10.0.0.1:9876;ns:9876",
        "brokerIP1=10.0.0.2\nstorePathRootDir=/a-s\nlistenPort=11011",
        "brokerIP1=10.0.0.2\nstorePathRootDir=/b\nfileReservedTime=24",
        "brokerIP1=10.0.0.1\naclEnable=true",
    ])
    .unwrap();
    let [first, second, third] = [0, 1, 2].map(|node| parse(&cluster.nodes[node]));
    assert_eq!(first.differing_sections(&second), ["data_dir", "cluster"]);
    assert_eq!(second.data_dir.0, Path::new("/b/troika"));
    assert_eq!(first.broker.groups, ["broker-a", "broker-b"]);
    assert_eq!(first.rocketmq.name_servers, ["ns:9876"]);
    assert_eq!(first.access.anonymous_networks, Some(Vec::new()));
    let third = third.cluster.unwrap();
    assert_eq!(
        third.node_names(),
        ["10.0.0.1:25672", "10.0.0.2:25672", "node3:25672"]
    );
    assert_eq!(third.role, crate::ConfiguredRole::Witness);
    let changed = cluster
        .shared
        .keys
        .iter()
        .filter(|it| matches!(it.outcome, KeyOutcome::Changed(_)));
    let changed = Vec::from_iter(changed.map(|it| it.key.as_str()));
    assert_eq!(changed, ["fileReservedTime", "listenPort"]);

    let cluster = two_pairs(["brokerIP1=a", "brokerIP1=b", "brokerIP1=c", "brokerIP1=d"]).unwrap();
    let third = parse(&cluster.nodes[2]).cluster.unwrap();
    assert_eq!(third.node_names(), ["a:25672", "c:25672", "b:25672"]);
    assert_eq!(third.role, crate::ConfiguredRole::Voter);
    let mixed = two_pairs(["brokerClusterName=other", "", "", ""]);
    assert!(mixed.is_err_and(|error| error.contains("differ in brokerClusterName")));
}

#[test]
fn a_node_listens_where_the_brokers_of_its_machine_did() {
    let [first, second] = [1, 2].map(|n| format!("brokerIP1=10.0.0.{n}\nbindAddress=10.1.0.{n}"));
    let (local, unnamed) = ("bindAddress=127.0.0.1", "bindAddress=10.1.0.1");
    for (more, hosts, changed, is_open) in [
        ([""; 4], ["0.0.0.0"; 2], 0, true),
        ([local; 4], ["127.0.0.1"; 2], 0, false),
        (
            [&first, &second, &second, &first],
            ["10.1.0.1", "10.1.0.2"],
            0,
            true,
        ),
        (
            [&first, &second, "brokerIP1=10.0.0.2", &first],
            ["10.1.0.1", "0.0.0.0"],
            1,
            true,
        ),
        ([unnamed; 4], ["node1", "node2"], 4, true),
    ] {
        let cluster = two_pairs(more).unwrap();
        for ((_, text), host) in cluster.nodes.iter().zip(hosts) {
            let table: toml::Table = text.parse().unwrap();
            assert_eq!(
                table["listeners"]["bind_of"]["remoting"].as_str(),
                Some(host)
            );
            let config = ServerConfig::parse(Path::new("troika.toml"), text, [], []).unwrap();
            assert_eq!(config.access.anonymous_networks.is_some(), is_open);
        }
        let keys = cluster
            .shared
            .keys
            .iter()
            .filter(|it| it.key == "bindAddress");
        let others = keys.filter(|it| !matches!(it.outcome, KeyOutcome::Taken(_)));
        assert_eq!(others.count(), changed, "{more:?}");
    }
}

#[test]
fn the_first_user_also_serves_a_proxy_that_alone_asks_for_credentials() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("broker.conf");
    fs::write(
        &file,
        r#"initAuthenticationUser={"username":"ops","password":"sesame"}"#,
    )
    .unwrap();
    let launch = RocketmqLaunch {
        part: RocketmqPart::Broker,
        file: Some(file),
        name_servers: Vec::new(),
        has_proxy: true,
        proxy_needs_credentials: true,
        proxy: Default::default(),
        state_folder: "state".into(),
    };
    let config = ServerConfig::load_as_rocketmq(launch, None, [], []).unwrap();
    assert!(config.users[0].initial && config.grpc_needs_credentials());
    let local = crate::networks::Network::loopback();
    assert_eq!(config.access.anonymous_networks, Some(local));
}
