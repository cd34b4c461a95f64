//! What applications notice: connectors with their options, dispatch, dead letters and placeholders.

use std::path::Path;

use super::{ANN, config, read, refusal, with_connectors};
use crate::activemq::DeadLetterKind;
use crate::foreign::KeyOutcome;
use crate::{ListenerName, ServerConfig};

/// The keys that are left out, or taken with a change.
fn differences(xml: &str) -> Vec<String> {
    let keys = read(xml.as_bytes(), &[]).unwrap().keys.into_iter();
    let lost =
        keys.filter(|it| matches!(it.outcome, KeyOutcome::Omitted(_) | KeyOutcome::Changed(_)));
    lost.map(|it| it.key).collect()
}

fn further(config: &ServerConfig) -> Vec<String> {
    let ports = config.listeners.further_ports();
    ports
        .map(|(name, port, hosts)| format!("{name}={}:{port}", hosts[0]))
        .collect()
}

fn with_entries(entries: &str, rest: &str) -> String {
    format!(
        "<broker><destinationPolicy><policyMap><policyEntries>{entries}</policyEntries></policyMap>\
         </destinationPolicy>{rest}</broker>"
    )
}

#[test]
fn every_connector_has_its_port_and_its_host() {
    let uris = [
        "tcp://127.0.0.1:1?maximumConnections=5",
        "nio://0.0.0.0:2?maximumConnections=6",
        "stomp://0.0.0.0:3",
        "stomp+nio://127.0.0.1:4",
        "vm://localhost",
    ];
    let xml = with_connectors(&uris, "");
    assert_eq!(differences(&xml), [""; 0]);
    let found = config(&xml, &[]);
    assert_eq!(further(&found), ["openwire=0.0.0.0:2", "stomp=localhost:4"]);
    assert_eq!(
        found.listeners.connections_max(ListenerName::Openwire),
        Some(11)
    );

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("activemq.xml");
    std::fs::write(&file, xml).unwrap();
    for own in ["bind", "bind_of.openwire"] {
        let text = format!("activemq.file = {file:?}\nlisteners.{own} = '::1'");
        let found = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap();
        assert_eq!(further(&found)[0], "openwire=::1:2");
    }
}

#[test]
fn a_further_connector_never_has_weaker_tls_than_it_asks_for() {
    let context = "<sslContext><sslContext keyStore='k' trustStore='t'/></sslContext>";
    let uris = [
        "ssl://h:1",
        "nio+ssl://h:2?needClientAuth=false",
        "ssl://h:3?transport.needClientAuth=true",
    ];
    let xml = with_connectors(&uris, context);
    assert_eq!(further(&config(&xml, &[])), ["openwires=h:2"]);
    assert_eq!(differences(&xml), ["<transportConnector>"]);
}

#[test]
fn each_port_has_the_times_of_its_connector() {
    let uris = [
        "tcp://h:1?wireFormat.maxInactivityDuration=0&amp;allowLinkStealing=true",
        "nio://h:2",
        "stomp://h:3?transport.hbGracePeriodMultiplier=1.5&amp;transport.defaultHeartBeat=5000,0",
        "ws://h:4",
        "auto://h:5?transport.useInactivityMonitor=false&amp;wireFormat.maxInactivityDuration=7",
    ];
    let xml = with_connectors(&uris, "");
    assert_eq!(differences(&xml), [""; 0]);
    let found = config(&xml, &[]).openwire;
    let of_openwire = |port| {
        let options = found.connector(port);
        (options.max_inactivity_duration, options.allow_link_stealing)
    };
    assert_eq!(
        [1, 2, 5, 9].map(of_openwire),
        [(0, true), (30_000, false), (0, false), (0, true)]
    );
    let of_stomp = |port| {
        let options = found.connector(port);
        (
            options.heart_beat_grace_percent,
            options.default_heart_beat[0],
        )
    };
    assert_eq!(
        [3, 4, 5, 9].map(of_stomp),
        [(150, 5000), (100, 0), (0, 0), (150, 5000)]
    );
    let wrong = with_connectors(&["stomp://h:1?transport.defaultHeartBeat=often"], "");
    assert_eq!(differences(&wrong).len(), 1);
}

#[test]
fn a_policy_has_its_prefetch_and_its_limit_for_slow_consumers() {
    let entry = "<policyEntry queue='>' queuePrefetch='1' topicPrefetch='many' usePrefetchExtension='false'>\
        <slowConsumerStrategy><abortSlowAckConsumerStrategy maxTimeSinceLastAck='5000' abortConnection='true'/>\
        </slowConsumerStrategy></policyEntry>";
    let xml = with_entries(entry, "");
    assert_eq!(differences(&xml), ["topicPrefetch of <policyEntry>"]);
    let policy = &config(&xml, &[]).activemq.policies[0];
    assert_eq!(
        (policy.queue_prefetch, policy.use_prefetch_extension),
        (Some(1), Some(false))
    );
    assert_eq!(
        (policy.slow_ack_timeout, policy.slow_ack_closes_connection),
        (Some(35_000), Some(true))
    );
}

#[test]
fn the_plugin_discards_the_dead_letters_of_all_destinations() {
    for (attributes, discarding) in [
        ("", 3),
        ("dropAll='true'", 3),
        ("dropAll='false' dropOnly='a'", 0),
    ] {
        let plugin = format!("<plugins><discardingDLQBrokerPlugin {attributes}/></plugins>");
        let xml = with_entries("<policyEntry queue='a'/>", &plugin);
        let policies = config(&xml, &[]).activemq.policies;
        let strategies = policies
            .iter()
            .filter_map(|it| Some(it.dead_letter.as_ref()?.strategy));
        assert_eq!(
            Vec::from_iter(strategies),
            vec![DeadLetterKind::Discarding; discarding]
        );
        assert_eq!(differences(&xml).is_empty(), discarding > 0);
    }
}

#[test]
fn the_broker_names_senders_and_drops_advisories_but_opens_no_port_for_jmx() {
    let xml = format!(
        "<broker populateJMSXUserID='true' advisorySupport='false'><plugins>{ANN}<loggingBrokerPlugin/></plugins>\
         <managementContext><managementContext createConnector='false'/></managementContext></broker>"
    );
    let found = config(&xml, &[]).openwire;
    assert!(found.populate_user_id && !found.advisory_support);
    assert_eq!(differences(&xml), [""; 0]);
    let with_port = xml.replace("createConnector='false'", "createConnector='true'");
    assert_eq!(differences(&with_port), ["<managementContext>"]);
}

#[test]
fn a_value_can_come_from_outside_the_files() {
    let named = |name: &str| format!("<broker brokerName=\"{name}\"/>");
    for (written, expected) in [
        (
            "a#{systemEnvironment['FROM_SHELL']}#{ systemProperties['from.java'] }",
            "a78",
        ),
        (
            "#{systemEnvironment['OTHER'] ?: 'b'}#{systemProperties['other']?:9}",
            "b9",
        ),
    ] {
        assert_eq!(config(&named(written), &[]).activemq.broker_name, expected);
    }
    assert!(
        refusal(&named("#{systemEnvironment['OTHER']}"), &[])
            .contains("defines systemEnvironment['OTHER']")
    );
    assert!(refusal(&named("#{other['a']}"), &[]).contains("no expression"));
    for (mode, expected) in [("OVERRIDE", "7"), ("FALLBACK", "1")] {
        let xml = format!(
            "<beans><property-placeholder location='p' system-properties-mode='{mode}'/>{}</beans>",
            named("${FROM_SHELL}")
        );
        assert_eq!(
            config(&xml, &[("p", "FROM_SHELL=1")]).activemq.broker_name,
            expected
        );
    }
}

#[test]
fn a_certificate_has_the_groups_of_its_line() {
    let module = |class: &str, kind: &str| {
        let prefix = "org.apache.activemq.jaas";
        format!(
            "{prefix}.{class}LoginModule required {prefix}.{kind}.user={kind} {prefix}.{kind}.group=groups;"
        )
    };
    let domains = format!(
        "plain {{ {} }}; tls {{ {} }};",
        module("Properties", "properties"),
        module("TextFileCertificate", "textfiledn")
    );
    let files = [
        ("login.config", &*domains),
        ("properties", "bob=sesame"),
        (
            "textfiledn",
            "ann=CN=ann, O=\"Shop, Inc.\"\nbob=sesame\ncy=CN=cy,O=never\nall=/CN=.*/",
        ),
        ("groups", "shop=ann,bob"),
    ];
    let xml = |plugin: &str, uri: &str| {
        let context = "<sslContext><sslContext keyStore='k' trustStore='t'/></sslContext>";
        with_connectors(
            &[&format!("{uri}://h:1?needClientAuth=true")],
            &format!("{context}<plugins><{plugin}/></plugins>"),
        )
    };
    let dual = "jaasDualAuthenticationPlugin configuration='plain' sslConfiguration='tls'";
    let ann = ("CN=ann,O=Shop\\, Inc.", false);
    for (plugin, expected) in [
        (
            "jaasCertificateAuthenticationPlugin configuration='tls'",
            &[ann][..],
        ),
        (dual, &[("bob", true), ann]),
    ] {
        let found = config(&xml(plugin, "ssl"), &files);
        let users = found
            .users
            .iter()
            .map(|it| (&*it.name, it.password.is_some()));
        assert_eq!(Vec::from_iter(users), expected);
        assert!(
            found
                .users
                .iter()
                .all(|it| it.tags == ["activemq-only", "group:shop"])
        );
        assert!(found.openwire.certificate_only && !found.access.activemq_anonymous);
    }
    assert!(refusal(&xml(dual, "mqtt+ssl"), &files).contains("would get in with a password"));
}

#[test]
fn a_broker_without_a_store_starts_without_messages() {
    for (xml, expected) in [
        ("<broker persistent='true'/>", [false, false]),
        ("<broker persistent='false'/>", [true, true]),
        (
            "<broker><persistenceAdapter><memoryPersistenceAdapter/></persistenceAdapter></broker>",
            [true, true],
        ),
        ("<broker deleteAllMessagesOnStartup='true'/>", [true, false]),
        (
            "<broker deleteAllMessagesOnStartup='${undefined}'/>",
            [false, false],
        ),
    ] {
        let found = config(xml, &[]).openwire;
        assert_eq!(
            [found.delete_queues_at_start, found.delete_jobs_at_start],
            expected,
            "{xml}"
        );
    }
}

#[test]
fn the_file_of_credentials_may_be_missing_only_if_no_placeholder_is() {
    let xml = |name: &str| {
        format!(
            "<beans><property-placeholder location='file:${{activemq.conf}}/credentials.properties'/>\
             <broker brokerName='{name}'/></beans>"
        )
    };
    assert_eq!(config(&xml("${FROM_SHELL}"), &[]).activemq.broker_name, "7");
    for name in ["${name}", "${name:usual}"] {
        assert!(refusal(&xml(name), &[]).contains("cannot read /b/conf/credentials.properties"));
    }
}

#[test]
fn the_log_bean_of_old_releases_chooses_their_priority_of_network_consumers() {
    for (bean, expected) in [
        ("", None),
        (
            "<bean class='io.fabric8.insight.log.log4j.Log4jLogQuery'/>",
            Some(false),
        ),
    ] {
        let xml = format!(
            "<beans><broker><networkConnectors><networkConnector uri='static:(tcp://b:1)'/></networkConnectors>\
             </broker>{bean}</beans>"
        );
        let connectors = config(&xml, &[]).activemq.network_connectors;
        assert_eq!(connectors[0].decrease_network_consumer_priority, expected);
    }
}

#[test]
fn a_connector_may_have_the_default_port_of_another_listener() {
    for (uri, amqp) in [
        ("tcp://h:5672", 0),
        ("stomp://h:5672", 0),
        ("ws://h:8161", 5672),
        ("amqp://h:5671", 5672),
    ] {
        assert_eq!(
            config(&with_connectors(&["tcp://h:61616", uri], ""), &[])
                .listeners
                .amqp,
            amqp,
            "{uri}"
        );
    }
}

#[test]
fn what_a_start_script_says_in_vain_is_named() {
    const JMX: &str = "com.sun.management.jmxremote.port";
    for (script, expected) in [
        ("ACTIVEMQ_DATA=/data/$FROM_SHELL", &[][..]),
        ("ACTIVEMQ_DATA=/data/${UNSET}", &["ACTIVEMQ_DATA"]),
        (&format!("#START=\"-D{JMX}=1099\""), &[]),
        (&format!("START=\"$START -D{JMX}=1099\""), &[JMX]),
    ] {
        let keys = read(b"<broker/>", &[("/b/bin/env", script)]).unwrap().keys;
        let lost = keys
            .iter()
            .filter(|it| matches!(it.outcome, KeyOutcome::Omitted(_)));
        assert_eq!(Vec::from_iter(lost.map(|it| &*it.key)), expected);
    }
}

#[test]
fn advisory_topics_and_patterns_need_no_declaration() {
    let xml = "<broker><destinations><topic physicalName='ActiveMQ.Advisory.Connection'/>\
        <topic physicalName='a,ActiveMQ.Advisory.Queue,b.>'/></destinations></broker>";
    assert_eq!(config(xml, &[]).activemq.topics, ["a"]);
}

#[test]
fn a_physical_name_may_have_prefixes_and_options() {
    let names = "<queue physicalName='queue://a'/><queue physicalName='b, topic://c?consumer.exclusive=true'/>";
    let xml = format!(
        "<broker><destinations>{names}</destinations><destinationInterceptors><virtualDestinationInterceptor>\
         <virtualDestinations><compositeQueue name='all'><forwardTo>{names}</forwardTo></compositeQueue>\
         </virtualDestinations></virtualDestinationInterceptor></destinationInterceptors></broker>"
    );
    let found = config(&xml, &[]).activemq;
    assert_eq!(found.queues, ["a", "b"]);
    assert_eq!(found.topics, ["c"]);
    let targets = found.composite_destinations[0].forward_to.iter();
    assert_eq!(
        Vec::from_iter(targets.map(|it| (it.queue.as_deref(), it.topic.as_deref()))),
        [(Some("a"), None), (Some("b"), None), (None, Some("c"))]
    );
}

#[test]
fn xa_branches_are_their_users_own_as_in_the_release_of_the_folder() {
    let newer = [("clientids.properties", "")];
    for (attribute, files, expected) in [
        ("", &[][..], false),
        ("", &newer[..], true),
        ("scopeXaTransactionsByUser='true'", &[][..], true),
        ("scopeXaTransactionsByUser='false'", &newer[..], false),
    ] {
        let found = config(&format!("<broker {attribute}/>"), files);
        assert_eq!(found.openwire.scope_xa_by_user, expected, "{attribute}");
    }
}
