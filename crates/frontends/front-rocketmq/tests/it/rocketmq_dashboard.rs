//! Tests of what dashboards and exporters ask the broker: message counts, rates and settings.

use remoting::RequestCode as Code;
use remoting::body::{BrokerStatsData, ConsumeStats, TopicStatsTable, from_slice};

use testbed::harness::GatewayHarness;
use testbed::rocketmq_client::{RocketmqTestClient, harness};

/// What a statistic counted in the last minute; `None` if it does not exist.
fn last_minute(
    world: &mut GatewayHarness,
    client: &mut RocketmqTestClient,
    name: &str,
    key: &str,
) -> Option<i64> {
    let fields = [("statsName", name), ("statsKey", key)];
    let answer = client.request(world, Code::ViewBrokerStatsData, &fields, &[]);
    if answer.code == 0 {
        let stats: BrokerStatsData = from_slice(&answer.body).unwrap();
        return Some(stats.stats_minute.sum);
    }
    let expected = format!("The stats <{name}> <{key}> not exist");
    assert_eq!((answer.code, answer.remark), (1, expected));
    None
}

#[test]
fn messages_are_counted_by_topic_and_group() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.heartbeat(&mut world, "c", "CG", &["T"]);
    for body in ["a", "b", "c"] {
        client.send(&mut world, "T", 0, "", body);
    }
    let pulled = client.pull(&mut world, "T", 0, "*");
    let bytes = pulled.body.len() as i64;
    for (name, key, counted) in [
        ("TOPIC_PUT_NUMS", "T", Some(3)),
        ("TOPIC_PUT_SIZE", "T", Some(bytes)),
        ("TOPIC_PUT_NUMS", "Other", None),
        ("GROUP_GET_NUMS", "T@CG", Some(3)),
        ("GROUP_GET_SIZE", "T@CG", Some(bytes)),
        ("GROUP_GET_NUMS", "T@Other", None),
        ("GROUP_GET_NUMS", "T", None),
        ("SNDBCK_PUT_NUMS", "T@CG", None),
        ("BROKER_PUT_NUMS", "DefaultCluster", Some(3)),
        ("BROKER_GET_NUMS", "DefaultCluster", Some(3)),
        ("BROKER_GET_NUMS", "Other", None),
        ("GROUP_GET_LATENCY", "T@CG", None),
    ] {
        let found = last_minute(&mut world, &mut client, name, key);
        assert_eq!(found, counted, "{name} {key}");
    }
    world.advance_time(60_000);
    let found = last_minute(&mut world, &mut client, "TOPIC_PUT_NUMS", "T");
    assert_eq!(found, Some(0));
}

/// A retry counts for the topic to which the message was sent first.
#[test]
fn messages_that_are_sent_back_are_counted() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.heartbeat(&mut world, "c", "CG", &["T"]);
    client.send(&mut world, "T", 0, "", "bad");
    for (topic, count) in [("T", 1), ("%RETRY%CG", 2)] {
        let pulled = client.pull(&mut world, topic, 0, "*");
        let offset = pulled.records()[0].physical_offset.to_string();
        let fields = [
            ("offset", offset.as_str()),
            ("group", "CG"),
            ("delayLevel", "0"),
        ];
        let answer = client.request(&mut world, Code::ConsumerSendMsgBack, &fields, &[]);
        assert_eq!(answer.code, 0, "{}", answer.remark);
        let found = last_minute(&mut world, &mut client, "SNDBCK_PUT_NUMS", "T@CG");
        assert_eq!(found, Some(count));
        world.advance_time(10_001);
    }
}

#[test]
fn topics_and_groups_have_rates() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    client.heartbeat(&mut world, "c", "CG", &["T"]);
    client.send(&mut world, "T", 0, "", "a");
    client.pull(&mut world, "T", 0, "*");
    let mut rates = |world: &mut GatewayHarness| {
        let topic = client.request(world, Code::GetTopicStatsInfo, &[("topic", "T")], &[]);
        let topic: TopicStatsTable = from_slice(&topic.body).unwrap();
        let fields = [("consumerGroup", "CG"), ("topic", "T")];
        let group = client.request(world, Code::GetConsumeStats, &fields, &[]);
        let group: ConsumeStats = from_slice(&group.body).unwrap();
        (topic.topic_put_tps.unwrap(), group.consume_tps)
    };
    let (sent, pulled) = rates(&mut world);
    assert_eq!(sent, pulled);
    // The last ten of the sixty seconds are not over.
    assert!((1.0 / 60.0..=1.0 / 50.0).contains(&sent), "{sent}");
    world.advance_time(60_000);
    assert_eq!(rates(&mut world), (0.0, 0.0));
}

#[test]
fn settings_have_the_names_of_apache() {
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let answer = client.request(&mut world, Code::GetBrokerConfig, &[], &[]);
    let lines: Vec<_> = answer.text().lines().collect();
    assert!(lines.is_sorted(), "{lines:?}");
    for line in [
        "brokerClusterName=DefaultCluster",
        "brokerIP1=127.0.0.1",
        "brokerName=broker-a",
        "fileReservedTime=72",
        "listenPort=10911",
        "transactionTimeOut=6000",
    ] {
        assert!(lines.contains(&line), "{line} in {lines:?}");
    }
    assert!(answer.field("version").starts_with(r#"{"counter":0"#));
}

/// Keys that a file may have, and that `getBrokerConfig` lacks. The catalogue of keys has the reasons for all others.
const NOT_SHOWN: &str = "
[access depends on the network and the user, and proxies rely on these switches without a further check]
    aclEnable authenticationEnabled authenticationWhitelist authorizationEnabled authorizationWhitelist
[they name Java classes, hold secrets, or apply only at the first start]
    authenticationMetadataProvider authenticationProvider authenticationStrategy authorizationMetadataProvider
    authorizationProvider authorizationStrategy initAuthenticationUser innerClientAuthenticationCredentials
    messageStorePlugIn migrateAuthFromV1Enabled
[they choose between Apache's kinds of replication; brokerRole says what a node is]
    allAckInSyncStateSet enableControllerMode enableDLegerCommitLog enableSlaveActingMaster haMasterAddress
    inSyncReplicas minInSyncReplicas totalReplicas
[they describe the machine, which only operators see]
    bindAddress mappedFileSizeCommitLog metricsLabel metricsPromExporterHost storePathRootDir
[they are shown only while the feature is in use]
    diskSpaceCleanForciblyRatio metricsPromExporterPort
[lite topics need no switch, and there are no other light message queues]
    enableLmq enableMultiDispatch
[there is no such feature]
    inBrokerContainer socksProxyConfig
";

/// Each indented word, with the line that heads its group.
fn grouped(text: &str) -> Vec<(&str, &str)> {
    let (mut head, mut words) = ("", Vec::new());
    for line in text.lines() {
        if line.starts_with(' ') {
            words.extend(line.split_whitespace().map(|word| (head, word)));
        } else {
            head = line;
        }
    }
    words
}

#[test]
fn every_setting_of_apache_is_shown_or_has_a_reason() {
    let apaches = include_str!("../../../../base/config/tests/names/rocketmq-5.5.txt");
    let catalogue = grouped(include_str!(
        "../../../../base/config/src/foreign/rocketmq/fields.txt"
    ));
    let classes = "AuthConfig BrokerConfig BrokerIdentity MessageStoreConfig NettyClientConfig NettyServerConfig";
    let not_shown = Vec::from_iter(grouped(NOT_SHOWN).into_iter().map(|(_, key)| key));
    let mut world = harness();
    let mut client = RocketmqTestClient::new(&mut world);
    let answer = client.request(&mut world, Code::GetBrokerConfig, &[], &[]);
    let is_of = |entry: &str, key: &str| entry.split('=').next() == Some(key);
    let mut keys = grouped(apaches);
    keys.retain(|(class, _)| classes.split(' ').any(|it| it == *class));
    assert!(keys.len() > 500, "{}", keys.len());
    for (_, key) in keys {
        let shown = answer.text().lines().find(|line| is_of(line, key));
        let (reason, entry) = *catalogue.iter().find(|it| is_of(it.1, key)).expect(key);
        if not_shown.contains(&key) {
            assert_eq!(shown, None);
        } else if entry.contains('=') {
            // The catalogue has the value that the broker always has.
            assert_eq!(shown, Some(entry));
        } else {
            assert!(shown.is_some() || !reason.starts_with("[read]"), "{key}");
        }
    }
}
