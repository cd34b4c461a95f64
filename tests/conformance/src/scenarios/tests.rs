//! Checks that the list of scenarios is complete.

use std::collections::BTreeSet;

use super::*;
use crate::{guides, paths};

/// How a program makes a client, and what it must have as often: the use of its language's time-outs. Java's clients of
/// RocketMQ and pika get theirs without that.
const CLIENTS: [(&str, &str); 26] = [
    ("new ConnectionFactory(", "patient(new ConnectionFactory("),
    (
        "new CachingConnectionFactory(",
        "patient(factory.getRabbitConnectionFactory())",
    ),
    (
        "new ActiveMQConnectionFactory(",
        "patient(new ActiveMQConnectionFactory(",
    ),
    (
        "new ActiveMQSslConnectionFactory(",
        "patient(new ActiveMQSslConnectionFactory(",
    ),
    (
        "new ActiveMQXAConnectionFactory(",
        "patient(new ActiveMQXAConnectionFactory(",
    ),
    (
        "ClientConfiguration.newBuilder(",
        "setRequestTimeout(Duration.ofMillis(ANSWER_MS))",
    ),
    ("rocketmq.ClientConfiguration(", "request_timeout=ANSWER_S"),
    ("require('ali-ons')", "function rocketmqClient("),
    ("browser.newPage(", "function patientPage("),
    (
        "new JmsConnectionFactory(",
        "patientJms(new JmsConnectionFactory(",
    ),
    (
        ".connectionBuilder()",
        "patientRabbitmq(environment.connectionBuilder())",
    ),
    ("amqp.Dial(", "func DialAMQP("),
    ("amqp10.Dial(", "WriteTimeout: timeouts.Answer"),
    ("rabbit.Dial(", "IdleTimeout: 2 * timeouts.Answer"),
    ("stomp.Dial(", "func DialSTOMP("),
    (
        "producer.WithGroupName(",
        "producer.WithSendMsgTimeout(timeouts.Answer)",
    ),
    ("paho.Client(", "connect_timeout = ANSWER_S"),
    (
        "mqtt3.NewClientOptions(",
        "SetConnectTimeout(timeouts.Answer)",
    ),
    ("paho.ClientConfig{", "PacketTimeout: timeouts.Answer"),
    ("new MqttClient(", "setTimeToWait(ANSWER_MS)"),
    (
        "new MqttConnectionOptions(",
        "setConnectionTimeout(ANSWER_MS / 1000)",
    ),
    ("MqttClient.builder(", "mqttConnectTimeout(ANSWER_MS"),
    (
        "Environment.builder(",
        "rpcTimeout(Duration.ofMillis(ANSWER_MS))",
    ),
    (
        "stream.NewEnvironmentOptions(",
        "SetRPCTimeout(timeouts.Answer)",
    ),
    ("import rstream", "DEFAULT_REQUEST_TIMEOUT = ANSWER_S"),
    ("Bunny.new(", "BUNNY_TIMEOUTS"),
];

#[test]
fn every_client_has_the_patient_timeouts() {
    let folders = ["java/src", "python", "node", "go", "ruby"];
    let sources = folders
        .iter()
        .flat_map(|name| files(&paths::crate_dir().join(name)));
    let mut unused = BTreeSet::from(CLIENTS);
    for path in sources {
        let text = std::fs::read_to_string(&path).unwrap_or_default();
        for (client, timeouts) in CLIENTS {
            let made = text.matches(client).count();
            assert!(
                made <= text.matches(timeouts).count(),
                "{}: `{client}` lacks `{timeouts}`",
                path.display()
            );
            if text.contains(timeouts) {
                unused.remove(&(client, timeouts));
            }
        }
    }
    assert_eq!(unused, BTreeSet::new());
}

/// Every program must be part of a case.
#[test]
fn every_program_on_disk_is_run() {
    let mut run = BTreeSet::from([
        "scenario".to_string(),
        "application".into(),
        "bridge_brokers".into(),
        "differential/certificates".into(),
        "differential/client".into(),
        "differential/comparison".into(),
        "differential/language".into(),
        "differential/link".into(),
        "differential/machines".into(),
        "differential/player".into(),
        "differential/probes".into(),
        "differential/random_sequences".into(),
        "differential/recorded".into(),
        "differential/script".into(),
        "differential/twin_player".into(),
        "differential/twins".into(),
        "differential/wire".into(),
        "Scenario".into(),
        "Timeouts".into(),
        "Tokens".into(),
        "AmqpTimeouts".into(),
        "JmsTimeouts".into(),
        "RocketmqTimeouts".into(),
        "timeouts".into(),
        "browser".into(),
        "amqp10".into(),
        "amqp10.Amqp10Timeouts".into(),
        "amqp10.JmsPeer".into(),
        "amqp10.QpidPartners".into(),
        "amqp10.QpidTopics".into(),
        "amqp10.Steps".into(),
        "stream_migration".into(),
        "switching".into(),
        "switching.Service".into(),
        "switching_brokers".into(),
        "switching_judge".into(),
        "switching_service".into(),
        "logins_brokers".into(),
        "logins_clients".into(),
        "logins_event_tables".into(),
        "logins_http".into(),
        "logins_http_tables".into(),
        "logins_ldap".into(),
        "logins_ldap_tables".into(),
        "logins_nodes".into(),
        "logins_oauth".into(),
        "logins_oauth_tables".into(),
        "mqtt_steps".into(),
        "mqtt_wire".into(),
        "otel_collector".into(),
        "otel.Forwarder".into(),
        "mqtt.Hivemq".into(),
        "mqtt.HivemqPeer".into(),
        "mqtt.Paho".into(),
        "mqtt.Partners".into(),
        "stream_wire".into(),
        "stream.Reader".into(),
        "stream.Recovery".into(),
        "stream.Writer".into(),
        "Certificates".into(),
        "BranchId".into(),
        "xa.Shop".into(),
        "xa.Checkout".into(),
        "xa.Stopping".into(),
        "openwire.XaClients".into(),
        "Lines".into(),
        "SoakFlow".into(),
        "RepeatingJobs".into(),
        "RecalledMessages".into(),
        "XaRole".into(),
        "neverlose.Xa".into(),
        "rocketmq5.PopClient".into(),
        "networks.Attributes".into(),
        "networks.Elections".into(),
        "networks.Member".into(),
        "networks.Relay".into(),
        "networks.Rounds".into(),
        "networks.Traffic".into(),
        "openwire.Jms".into(),
        "openwire.ListenerBatches".into(),
        "rocketmq.BrokerProcess".into(),
        "rocketmq.DrainedMasters".into(),
        "rocketmq.MigratedAccounts".into(),
        "rocketmq.MigrationBrokers".into(),
        "rocketmq.Rocket".into(),
        "rocketmq.SigningClient".into(),
        "rocketmq.SigningTool".into(),
        "rocketmq5.Grpc".into(),
        "rocketmq5.GrpcConsuming".into(),
        "rocketmq5.GrpcLiteTopics".into(),
        "rocketmq5.GrpcPriorities".into(),
        "rocketmq5.GrpcRefusals".into(),
        "rocketmq5.GrpcSending".into(),
        "rocketmq.MqadminTool".into(),
        "rocketmq.MqadminSettings".into(),
        "rocketmq.MqadminRefusals".into(),
        "matrix.Texts".into(),
        "ends.Faults".into(),
        "ends.JmsClient".into(),
        "ends.JoinedBrokers".into(),
        "ends.MigratedSubscriptions".into(),
        "ends.MigrationBrokers".into(),
        "ends.MirroredTopics".into(),
        "ends.OpenwireSteps".into(),
        "ends.Place".into(),
        "ends.RocketClient".into(),
        "ends.RocketmqSteps".into(),
        "ends.Servers".into(),
        "ends.Shovels".into(),
        "filters.Words".into(),
        "filters.Cases".into(),
        "neverlose.Record".into(),
        "neverlose.Amqp".into(),
        "neverlose.Jms".into(),
        "neverlose.RocketMq".into(),
        "neverlose.QueueOptions".into(),
        "boot.Queues".into(),
        "boot.Listeners".into(),
        "hog".into(),
        "rocketmq_lease_clients".into(),
        "stomp_load".into(),
        "stomp_peer".into(),
        "cluster.Load".into(),
        "cluster.WaitingConsumer".into(),
        "cluster.HalfMessages".into(),
        "cluster.OrderedConsumer".into(),
        "cluster.Routes".into(),
        "cluster.Mqadmin".into(),
        "cluster.SharedTopicLoad".into(),
        "cluster.Steps".into(),
        "cluster.Team".into(),
        cluster::RECIPE_CLIENT.into(),
    ]);
    run.extend(cluster::WATCHERS.map(String::from));
    let clients = cluster::scenarios().flat_map(|case| case.clients);
    run.extend(clients.map(|client| client.program.to_string()));
    let compared = compared::GROUPS.iter().flat_map(|group| group.programs);
    run.extend(compared.map(|(_, program, _)| program.to_string()));
    run.insert("observed.Observer".into());
    let compared = compared_rocketmq::GROUPS.iter();
    let compared = compared.flat_map(|group| group.programs);
    run.extend(compared.map(|(_, program, ..)| program.to_string()));
    let mut found = BTreeSet::new();
    for case in cases() {
        if let CaseKind::Program(programs) = case.kind {
            run.extend(programs.iter().map(|part| part.program.to_string()));
        }
    }
    let java = paths::crate_dir().join("java/src/main/java/troika");
    for entry in files(&java) {
        let inner = entry
            .strip_prefix(&java)
            .expect("inside the folder")
            .with_extension("");
        found.insert(inner.to_string_lossy().replace('/', "."));
    }
    for (folder, ending) in [
        ("python", "py"),
        ("node", "js"),
        ("ruby", "rb"),
        ("php", "php"),
    ] {
        let folder = paths::crate_dir().join(folder);
        for entry in files(&folder) {
            if entry.extension().is_some_and(|ext| ext == ending) {
                let inner = entry.strip_prefix(&folder).expect("inside the folder");
                found.insert(inner.with_extension("").to_string_lossy().into_owned());
            }
        }
    }
    for entry in files(&paths::crate_dir().join("go")) {
        if entry.ends_with("main.go") {
            found.insert(stem(entry.parent().expect("a folder")));
        }
    }
    assert_eq!(found, run);
}

/// Translations have the commands of their originals, which another test checks.
#[test]
fn every_page_with_commands_is_run() {
    let root = paths::root();
    for file in files(&root.join("docs")) {
        let page = file.strip_prefix(&root).expect("inside the checkout");
        if page.extension() != Some("md".as_ref()) || page.starts_with("docs/zh") {
            continue;
        }
        let page = page.to_string_lossy();
        let text = std::fs::read_to_string(&file).expect("a page");
        let steps = guides::steps(&text).unwrap_or_else(|reason| panic!("{page}: {reason}"));
        assert!(steps.is_empty() || GUIDES.contains(&&*page), "{page}");
    }
}

#[test]
fn every_differential_script_is_run() {
    for (folder, run) in [
        ("amqp", DIFFERENTIAL),
        ("http", DIFFERENTIAL_HTTP),
        ("activemq", DIFFERENTIAL_ACTIVEMQ),
        ("files", twins::SCRIPTS),
        ("stomp", stomp::OF_RABBITMQ),
        ("stomp_activemq", stomp::OF_ACTIVEMQ),
    ] {
        let folder = paths::crate_dir().join("python/differential").join(folder);
        let found: BTreeSet<String> = files(&folder).iter().map(|path| stem(path)).collect();
        let run: BTreeSet<String> = run.iter().map(|name| name.to_string()).collect();
        assert_eq!(found, run);
    }
}

#[test]
fn a_case_needs_only_its_own_clients() {
    let needs = |name: &str| {
        let case = cases().into_iter().find(|case| case.name == name);
        case.expect("a scenario").prerequisites()
    };
    assert_eq!(needs("amqp_basics"), [ScenarioNeed::PythonPackages]);
    let java = [ScenarioNeed::JavaClasses, ScenarioNeed::Jars("amqp-5")];
    assert_eq!(needs("amqp.Basics amqp-5"), java);
    assert!(needs("guide docs/switch/rabbitmq.md").contains(&ScenarioNeed::Rabbitmq));
    assert!(!needs("guide docs/operate/backup.md").contains(&ScenarioNeed::Rabbitmq));
}

#[test]
fn the_longest_cases_exist() {
    let cases = cases();
    for start in LONGEST {
        assert!(
            cases.iter().any(|case| case.name.starts_with(start)),
            "{start}"
        );
    }
}

#[test]
fn the_lists_for_followers_name_scenarios() {
    let quick = follower::cases().filter(|case| case.tier < Tier::Long);
    assert_eq!(quick.count(), follower::QUICK.len());
    for (start, _) in follower::SINGLE_ONLY {
        let mut all = by_subject().into_iter();
        assert!(all.any(|case| case.name.starts_with(start)), "{start}");
    }
}

#[test]
fn names_are_unique() {
    let cases = cases();
    let unique: BTreeSet<&String> = cases.iter().map(|case| &case.name).collect();
    assert_eq!(unique.len(), cases.len());
}

fn stem(path: &std::path::Path) -> String {
    let stem = path.file_stem().expect("a name");
    stem.to_string_lossy().into_owned()
}

fn files(dir: &std::path::Path) -> Vec<std::path::PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).expect("a folder of programs") {
        let path = entry.expect("an entry").path();
        if path.is_dir() {
            if !path.ends_with("__pycache__") {
                found.extend(files(&path));
            }
        } else {
            found.push(path);
        }
    }
    found
}
