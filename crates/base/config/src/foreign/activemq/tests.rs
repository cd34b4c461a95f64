mod applications;
mod console;
mod encrypted;
mod ldap;
mod names;
mod safeguards;

use std::io::ErrorKind;
use std::sync::LazyLock;

use super::*;
use crate::ServerConfig;

static EVERY_KIND: LazyLock<String> =
    LazyLock::new(|| support::corpus::text("activemq_xml", "every-kind"));
const ANN: &str = "<simpleAuthenticationPlugin><users><authenticationUser username='ann' password='sesame'/></users>\
                   </simpleAuthenticationPlugin>";

/// `others` are the files beside it. A name that begins with `$` sets a variable, or removes it with an empty text.
fn read(xml: &[u8], others: &[(&str, &str)]) -> Result<TranslatedSettings, String> {
    let read = |path: &Path| {
        let others = others.iter().map(|(name, text)| (*name, text.as_bytes()));
        let mut files = others.chain([("activemq.xml", xml)]);
        let found = files.find(|(name, _)| Path::new("/b/conf").join(name) == path);
        Ok(found.ok_or(ErrorKind::NotFound)?.1.to_vec())
    };
    let given = |name: &str| {
        others
            .iter()
            .find(|it| it.0.strip_prefix('$') == Some(name))
    };
    let variable = |name: &str| match name {
        _ if given(name).is_some() => given(name)
            .map(|it| it.1.to_owned())
            .filter(|it| !it.is_empty()),
        "ACTIVEMQ_ENCRYPTION_PASSWORD" => Some("activemq".to_owned()),
        "FROM_SHELL" => Some("7".to_owned()),
        "ACTIVEMQ_OPTS" => Some("-Xmx1G -Xmx200m -Dfrom.java=8".to_owned()),
        _ => None,
    };
    let surroundings = XmlSurroundings {
        read: &read,
        variable: &variable,
    };
    translate(Path::new("/b/conf/activemq.xml"), surroundings).map_err(|error| error.to_string())
}

#[track_caller]
fn config(xml: &str, others: &[(&str, &str)]) -> ServerConfig {
    let translation = read(xml.as_bytes(), others).unwrap();
    translation.check().unwrap();
    ServerConfig::parse(Path::new("troika.toml"), &translation.to_toml(), [], []).unwrap()
}

/// Why a server does not start.
#[track_caller]
fn refusal(xml: &str, others: &[(&str, &str)]) -> String {
    let checked =
        read(xml.as_bytes(), others).and_then(|it| it.check().map_err(|it| it.to_string()));
    let text = checked.expect_err(xml);
    assert!(!text.contains("sesame"), "{text}");
    text
}

fn with_plugins(plugins: &str) -> String {
    format!("<broker><plugins>{plugins}</plugins></broker>")
}

fn with_connectors(uris: &[&str], rest: &str) -> String {
    let connectors = uris
        .iter()
        .map(|uri| format!("<transportConnector uri='{uri}'/>"));
    let connectors = String::from_iter(connectors);
    format!("<broker>{rest}<transportConnectors>{connectors}</transportConnectors></broker>")
}

#[test]
fn a_note_names_the_attribute_whose_default_activemq_has_changed() {
    const NAMED: &str = "decreaseNetworkConsumerPriority=\"false\"";
    for (attribute, notes) in [("", 1), (NAMED, 0)] {
        let connectors = ["b", "c"].map(|it| {
            format!("<networkConnector name='{it}' uri='static:(tcp://{it}:1)' {attribute}/>")
        });
        let connectors = connectors.concat();
        let xml = format!("<broker><networkConnectors>{connectors}</networkConnectors></broker>");
        let found = read(xml.as_bytes(), &[]).unwrap().differences;
        assert_eq!(found.len(), notes);
        assert!(found.iter().all(|note| note.ends_with(NAMED)));
    }
}

#[test]
fn a_network_connector_keeps_its_attributes_and_lists() {
    let xml = |uri: &str, rest: &str| {
        format!(
            "<broker><destinationPolicy><policyMap><policyEntries><policyEntry queue='>'><networkBridgeFilterFactory>\
             <conditionalNetworkBridgeFilterFactory replayWhenNoConsumers='true' replayDelay='5'/>\
             </networkBridgeFilterFactory></policyEntry></policyEntries></policyMap></destinationPolicy>\
             <networkConnectors><networkConnector name='to-b' uri='{uri}' duplex='true' networkTTL='3' \
             userName='ann' password='sesame' {rest}><excludedDestinations><queue physicalName='a.>,b'/>\
             <topic physicalName='c'/></excludedDestinations></networkConnector></networkConnectors>\
             <transportConnectors><transportConnector uri='tcp://localhost:0' discoveryUri='multicast://default'/>\
             </transportConnectors></broker>"
        )
    };
    let tuned = "static:(tcp://b:1?wireFormat.maxInactivityDuration=0,tcp://c:2)?trace=true&amp;maxReconnectDelay=9";
    let found = config(&xml(tuned, ""), &[]).activemq;
    assert_eq!(found.discovery_uri.as_deref(), Some("multicast://default"));
    let expected = crate::activemq::NetworkConnectorConfig {
        uri: "static:(tcp://b:1,tcp://c:2)?maxReconnectDelay=9".into(),
        name: Some("to-b".into()),
        user_name: Some("ann".into()),
        password: Some(crate::SecretKey("sesame".into())),
        duplex: Some(true),
        network_ttl: Some(3),
        excluded_destinations: ["queue://a.>", "queue://b", "topic://c"]
            .map(String::from)
            .into(),
        replay_when_no_consumers: Some(true),
        replay_delay: Some(5),
        ..Default::default()
    };
    assert_eq!(found.network_connectors, [expected]);
    for (uri, rest, expected) in [
        ("http://b:1", "", "must begin with static:"),
        (
            "static:(ssl://b:1?verifyHostName=maybe)",
            "",
            "option verifyHostName",
        ),
        (tuned, "destinationFilter='a'", "lists destinations"),
    ] {
        assert!(refusal(&xml(uri, rest), &[]).contains(expected), "{uri}");
    }
}

#[test]
fn every_kind_of_element_becomes_a_valid_setting() {
    let files = [("site.properties", "password=sesame")];
    let translation = read(EVERY_KIND.as_bytes(), &files).unwrap();
    let expected = include_str!("../../../tests/every-kind.toml");
    let expected: toml::Table = toml::from_str(expected).unwrap();
    assert_eq!(toml::from_str(&translation.to_toml()), Ok(expected));
    assert_eq!(config(&EVERY_KIND, &files).users[0].name, "ann");
}

#[test]
fn amqp_connectors_become_the_listeners_of_amqp() {
    let of = |uris: &[&str]| config(&with_connectors(uris, ""), &[]);
    let found = of(&[
        "tcp://h:1?wireFormat.maxFrameSize=9000",
        "amqp+nio://0.0.0.0:2?maximumConnections=7&amp;wireFormat.maxFrameSize=104857600&amp;\
         wireFormat.idleTimeout=1500&amp;transport.producerCredit=50&amp;transport.transformer=jms",
        "auto://h:3?wireFormat.amqp.maxAmqpFrameSize=1048576&amp;wireFormat.maxFrameSize=9000",
    ]);
    let (listeners, name) = (&found.listeners, crate::ListenerName::Amqp10);
    assert_eq!(
        (
            listeners.amqp,
            listeners.port(name),
            listeners.connections_max(name)
        ),
        (5672, Some(2), Some(7))
    );
    assert!(listeners.exposed().any(|(exposed, _)| exposed == name));
    let expected = crate::AmqpConfig {
        max_message_size: 100 << 20,
        max_link_credit: 50,
        frame_max: 1 << 20,
        ..Default::default()
    };
    assert_eq!(
        (found.amqp, found.openwire.max_frame_size),
        (expected, 9000)
    );
    let shared = of(&["amqp://0.0.0.0:5672?maximumConnections=7"]).listeners;
    let usual = crate::ListenerName::Amqp;
    assert_eq!(
        Vec::from_iter(shared.amqp10_connections_of.iter()),
        [(usual, &7)]
    );
    assert_eq!(
        (shared.port(name), shared.connections_max(usual)),
        (None, None)
    );
    assert!(shared.exposed().any(|(exposed, _)| exposed == usual));
}

#[test]
fn the_plain_port_of_amqp_admits_no_client_that_the_connectors_keep_out() {
    for (uri, admits_all, requires_tls) in [
        ("amqp://h:1", true, false),
        ("auto://h:1", true, false),
        ("amqp+ssl://h:5672", true, false),
        ("amqp+nio+ssl://h:1?needClientAuth=true", true, true),
        ("auto+ssl://h:1?needClientAuth=true", false, false),
        ("tcp://h:1", false, false),
    ] {
        let text = read(with_connectors(&[uri], "").as_bytes(), &[])
            .unwrap()
            .to_toml();
        let table: toml::Table = toml::from_str(&text).unwrap();
        let listeners = &table["listeners"];
        let required = listeners.get("tls_required").and_then(|it| it.as_array());
        let found = (
            !table.contains_key("amqp"),
            required.is_some_and(|names| names.contains(&"amqp".into())),
        );
        assert_eq!(found, (admits_all, requires_tls), "{text}");
        assert_ne!(
            listeners.get("amqp10s"),
            Some(listeners.get("amqp").unwrap_or(&5672.into()))
        );
    }
}

#[test]
fn mqtt_connectors_become_listeners_that_keep_no_server_from_starting() {
    use crate::ListenerName::{Mqtt, Mqtts, Openwire};
    let of = |uris: &[&str]| {
        let folder = tempfile::tempdir().unwrap();
        let (file, xml) = (
            folder.path().join("activemq.xml"),
            with_connectors(uris, ""),
        );
        std::fs::write(&file, &xml).unwrap();
        ServerConfig::parse(&file, &xml, [], []).unwrap()
    };
    let found = of(&[
        "mqtt+nio://0.0.0.0:2?maximumConnections=7&amp;wireFormat.maxFrameSize=9000&amp;\
         transport.defaultKeepAlive=1500&amp;transport.connectAttemptTimeout=500&amp;\
         transport.subscriptionStrategy=mqtt-virtual-topic-subscriptions",
        "ws://h:3?transport.activeMQSubscriptionPrefetch=5&amp;wireFormat.maxFrameSize=20000",
    ]);
    let expected = crate::MqttConfig {
        max_packet_size: Some(9000),
        default_keep_alive: 2,
        virtual_topics: true,
        login_timeout: 500,
        prefetch: 5,
        ignore_colons_in_username: true,
        ..Default::default()
    };
    assert_eq!(
        (found.mqtt, found.openwire.max_frame_size),
        (expected, 20_000)
    );
    let listeners = found.listeners;
    assert_eq!(listeners.connections_max(Mqtt), Some(7));
    assert!(listeners.exposed().any(|it| it == (Mqtt, 2)) && listeners.may_be_skipped(Mqtt));

    for (uri, name, warning) in [
        ("mqtt://h:9876", Mqtt, "listeners.nameserver has its port"),
        ("mqtt+ssl://h:2", Mqtts, "it needs tls.certificate"),
    ] {
        let found = of(&[uri]);
        assert_eq!(
            [name, Openwire].map(|it| found.listeners.port(it)),
            [None, Some(61616)]
        );
        assert!(
            found.warnings.iter().any(|it| it.contains(warning)),
            "{uri}"
        );
    }
    assert_eq!(of(&["tcp://h:61616"]).listeners.port(Mqtt), None);
}

#[test]
fn each_element_and_attribute_is_reported_with_its_line() {
    let xml = "<broker useJmx='true'\n  colour='red'>\n<!-- <x/> -->\n<transportConnectors>\n\
               <transportConnector uri='http://h:1'/>\n<transportConnector uri='udp://h:1'/>\n\
               <transportConnector\n uri='tcp://h:1?trace=true'/></transportConnectors></broker>";
    let translation = read(xml.as_bytes(), &[]).unwrap();
    let expected = [
        "1: <broker> is taken as this server",
        "1: useJmx of <broker> is without effect",
        "2: colour of <broker> is refused, and left out",
        "1: the lack of an authentication plugin is taken as access.activemq_anonymous",
        "4: <transportConnectors> is taken as a container",
        "5: <transportConnector> is refused, and left out: Troika does not serve OpenWire over HTTP",
        "6: <transportConnector> is refused, and left out: Troika does not serve this transport",
        "7: <transportConnector> is taken as listeners.openwire",
        "8: uri of <transportConnector> is taken as listeners.openwire and listeners.bind_of",
        "7: the option trace of <transportConnector> is without effect",
    ];
    assert_eq!(
        translation.keys.len(),
        expected.len(),
        "{:#?}",
        translation.keys
    );
    for (key, start) in translation.keys.iter().zip(expected) {
        assert!(
            key.to_string()
                .starts_with(&format!("/b/conf/activemq.xml:{start}")),
            "{key}"
        );
    }
    translation.check().unwrap();
}

#[test]
fn what_could_weaken_security_or_availability_stops_the_start() {
    let entry = |attributes: &str| {
        with_plugins(&format!(
            "<authorizationPlugin><map><authorizationMap><authorizationEntries><authorizationEntry {attributes}/>\
             </authorizationEntries></authorizationMap></map></authorizationPlugin>"
        ))
    };
    let broker = |inner: &str| format!("<broker>{inner}</broker>");
    let store = |inner: &str| broker(&format!("<persistenceAdapter>{inner}</persistenceAdapter>"));
    for (xml, expected) in [
        (
            store("<replicatedLevelDB/>"),
            "<replicatedLevelDB> is refused",
        ),
        (
            store("<mKahaDB><a><replicatedLevelDB/></a></mKahaDB>"),
            "<replicatedLevelDB> is refused",
        ),
        (store("<kahaDB><locker/></kahaDB>"), "<locker> is refused"),
        (store("<jdbcPersistenceAdapter/>"), "in a database"),
        (
            broker("<networkConnectors><networkConnector/></networkConnectors>"),
            "it needs the attribute uri",
        ),
        (broker(ANN), "does not know this element"),
        (
            broker(&format!("<plugin>{ANN}</plugin>")),
            "<plugin> is refused",
        ),
        (
            format!("<beans><broker/><plugins>{ANN}</plugins></beans>"),
            "<plugins> is refused",
        ),
        ("<broker plugins='#mine'/>".into(), "as an element"),
        (
            "<broker persistenceAdapter='#mine'/>".into(),
            "no reference",
        ),
        ("<beans/>".into(), "no <broker>"),
        ("<beans><broker/><broker/></beans>".into(), "one broker"),
        (
            with_plugins("<bean class='com.shop.Guard'/>"),
            "loads no Java class",
        ),
        (with_plugins("<ref bean='guard'/>"), "<ref> is refused"),
        (
            with_plugins("<jaasDualAuthenticationPlugin/>"),
            "cannot read /b/conf/login.config",
        ),
        (
            with_plugins("<jaasAuthenticationPlugin/>"),
            "cannot read /b/conf/login.config",
        ),
        (with_plugins(&ANN.repeat(2)), "only one plugin"),
        (
            with_plugins(&ANN.replace("sesame", "ENC(sesame)")),
            "is decrypted only in a placeholder",
        ),
        (
            with_plugins(&ANN.replace("sesame", "sesame${unset}")),
            "defines unset",
        ),
        (
            with_plugins(&ANN.replace("sesame", "#{sesame}")),
            "no expression",
        ),
        (with_plugins(&ANN.replace("sesame", "")), "it is empty"),
        (
            with_plugins(&ANN.replace("sesame", "a&sesame;")),
            "line 1, column",
        ),
        (
            with_plugins(&ANN.replace("password", "pasword")),
            "needs the attribute password",
        ),
        (
            with_plugins(
                "<authorizationPlugin><map><cachedLDAPAuthorizationMap/></map></authorizationPlugin>",
            ),
            "LDAP",
        ),
        (
            entry("queue='a' reed='b'"),
            "reed of <authorizationEntry> is refused:",
        ),
        (entry("read='b'"), "needs queue or topic"),
        (
            entry("queue='a' groupClass='x.UserPrincipal'"),
            "groups only",
        ),
        (
            with_connectors(&["tcp://h:1?maximumConnections=many"], ""),
            "above 0",
        ),
        (
            with_connectors(&["ssl://h:1?needClientAuthentication=true"], ""),
            "this option",
        ),
        (
            with_connectors(&["ssl://h:1?transport.enabledProtocols=TLSv1.1"], ""),
            "TLS 1.2",
        ),
        (with_connectors(&["tcp://h"], ""), "must be like"),
    ] {
        let text = refusal(&xml, &[]);
        assert!(text.contains(expected), "{xml}: {text}");
    }
}

#[test]
fn security_closes_all_other_ways_in() {
    let open = config("<broker/>", &[]);
    assert!(open.access.activemq_anonymous && open.activemq.authorization.is_none());
    for plugin in [
        ANN,
        "<simpleAuthenticationPlugin/>",
        "<authorizationPlugin/>",
    ] {
        let access = config(&with_plugins(plugin), &[]).access;
        assert!(
            !access.activemq_anonymous && !access.default_users,
            "{plugin}"
        );
        assert_eq!(access.anonymous_networks, Some(Vec::new()), "{plugin}");
    }
    let empty = config(&with_plugins("<authorizationPlugin/>"), &[]);
    assert_eq!(empty.activemq.authorization, Some(Vec::new()));
    let context = "<sslContext><sslContext keyStore='k' trustStore='t'/></sslContext>";
    let encrypted = config(
        &with_connectors(&["ssl://h:1?needClientAuth=true"], context),
        &[],
    );
    assert_eq!(
        encrypted.listeners.tls_required,
        [crate::ListenerName::Openwire]
    );
    assert!(encrypted.tls.require_client_certificate);
}

#[test]
fn own_settings_override_the_file_and_end_its_open_access() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("activemq.xml");
    std::fs::write(&path, with_connectors(&["tcp://0.0.0.0:7"], "")).unwrap();
    let direct = ServerConfig::load(Some(&path), [], []).unwrap();
    assert!(direct.listeners.openwire == 7 && direct.access.activemq_anonymous);
    for own in [
        "[[users]]\nname = 'a'\npassword = 'b'",
        "access.anonymous_networks = []",
    ] {
        let text = format!(
            "activemq.file = '{}'\nlisteners.openwire = 8\n{own}",
            dir.path().display()
        );
        let config = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap();
        assert!(config.listeners.openwire == 8 && !config.access.activemq_anonymous);
    }
}

#[test]
fn a_connector_opens_only_its_own_port_and_one_warning_says_so() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("activemq.xml");
    let uris = ["tcp://0.0.0.0:7", "stomp://127.0.0.1:8", "ws://[::]:9"];
    let load = |own: &str| {
        let text = format!("activemq.file = '{}'\n{own}", path.display());
        let config = ServerConfig::parse(Path::new("troika.toml"), &text, [], []).unwrap();
        let ports = Vec::from_iter(config.listeners.exposed().map(|(_, port)| port));
        (ports, config.warnings)
    };
    std::fs::write(&path, with_connectors(&uris, "")).unwrap();
    let (ports, warnings) = load("");
    assert_eq!((ports, warnings.len()), (vec![7, 9], 1));
    assert!(warnings[0].contains("need no password at port 7 (openwire), 9 (stomp_ws);"));
    assert_eq!(load("listeners.bind = '::1'"), (vec![], vec![]));
    assert_eq!(
        load("access.activemq_anonymous = false"),
        (vec![7, 9], vec![])
    );
    std::fs::write(&path, with_connectors(&["auto://0.0.0.0:61616"], "")).unwrap();
    assert_eq!(load("").0, [61616]);
}

#[test]
fn a_value_that_only_the_settings_refuse_has_its_place() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("activemq.xml");
    std::fs::write(
        &path,
        "<broker><destinations>\n<queue physicalName='amq.a'/></destinations></broker>",
    )
    .unwrap();
    let text = ServerConfig::load(Some(&path), [], [])
        .unwrap_err()
        .to_string();
    assert!(
        text.contains("\"amq.a\" is reserved") && text.ends_with("activemq.xml:2"),
        "{text}"
    );
}

#[test]
fn the_limits_of_system_usage_are_sizes_or_percentages() {
    let xml = |name: &str, attributes: &str| {
        let limit = format!("<{name}><{name} {attributes}/></{name}>");
        format!("<broker><systemUsage><systemUsage>{limit}</systemUsage></systemUsage></broker>")
    };
    for (name, attributes, expected) in [
        ("memoryUsage", "limit='2 g'", [2 << 30, 0, 0]),
        ("memoryUsage", "percentOfJvmHeap='50'", [100 << 20, 0, 0]),
        ("storeUsage", "limit='1 gb' name='foo'", [0, 1 << 30, 0]),
        ("storeUsage", "percentLimit='10' total='5000'", [0, 500, 0]),
        ("tempUsage", "limit='100MB'", [0, 0, 100 << 20]),
    ] {
        let it = config(&xml(name, attributes), &[]).activemq;
        assert_eq!([it.memory_usage, it.store_usage, it.temp_usage], expected);
    }
    assert!(refusal(&xml("memoryUsage", "percentOfJvmHeap='101'"), &[]).contains("at most 100"));
    assert!(refusal(&xml("tempUsage", "limit='1.5 gb'"), &[]).contains("a size like"));
    let named = config("<broker brokerName='shop 1'/>", &[]);
    assert_eq!(named.activemq.broker_name, "shop_1");
}

#[test]
fn jaas_gives_users_their_groups() {
    let xml = with_plugins("<jaasAuthenticationPlugin configuration='shop'/>");
    let module = "org.apache.activemq.jaas.PropertiesLoginModule sufficient debug=true // c\n\
        org.apache.activemq.jaas.properties.user=\"u\" org.apache.activemq.jaas.properties.group = \"g\";";
    let login = format!(
        "/** a; */ other {{ x.Ldap required; }};\r\nshop {{ {module} \
         org.apache.activemq.jaas.GuestLoginModule sufficient; }};"
    );
    let files = |login, users| {
        [
            ("login.config", login),
            ("u", users),
            ("g", "staff=ann,bob\nadmins = ann, bob"),
        ]
    };
    let found = config(&xml, &files(&login, "ann=sesame\nbob: b"));
    assert_eq!(
        found.users[0].tags,
        ["activemq-only", "group:admins", "group:staff"]
    );
    assert_eq!(found.users[1].tags, ["activemq-only", "group:staff"]);
    assert_eq!(
        found.access.activemq_anonymous_group.as_deref(),
        Some("guests")
    );
    let keys = read(xml.as_bytes(), &files(&login, "ann=sesame\nbob: b"))
        .unwrap()
        .keys;
    let is_told =
        |key: &crate::foreign::TranslatedKey| key.to_string().contains("no user has, [\" bob\"]");
    assert!(keys.iter().any(is_told));
    assert!(refusal(&xml, &files(&login, "ann=")).contains("ann in /b/conf/u: it is empty"));
    assert!(refusal(&xml, &files(&login, "ann=ENC(sesame)")).contains("login.config:2: "));
    let both_needed = login.replace("sufficient", "required");
    for (login, expected) in [
        (
            "shop { x.Ldap required password=\"sesame\"; };",
            "x.Ldap is refused",
        ),
        (&both_needed, "all but the last `sufficient`"),
        ("other { };", "no module for the domain shop"),
        ("shop { a b password=\"sesame", "does not end"),
        ("shop { a b };", "must end with ;"),
    ] {
        let text = refusal(&xml, &files(login, ""));
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn placeholders_come_from_files_java_and_the_environment_within_limits() {
    let xml = |port: &str| {
        let broker = with_connectors(&[&format!("tcp://h:{port}")], "");
        format!(
            "<beans xmlns:c='c'><c:property-placeholder location='classpath:a, file:conf/b'/>{broker}</beans>"
        )
    };
    let doubling = (0..12).map(|n| format!("d{n}={}\n", format!("${{d{}}}", n + 1).repeat(9)));
    let doubling = String::from_iter(doubling) + "d12=\nx=2";
    let files = [
        ("a", "x=1\nname=x\nloop=${loop}\nother=${x}0"),
        ("b", &*doubling),
    ];
    for (written, port) in [
        ("${x}", 2),
        ("${${name}}${other}", 220),
        ("${unset:${FROM_SHELL}}", 7),
        ("${from.java}", 8),
    ] {
        assert_eq!(config(&xml(written), &files).listeners.openwire, port);
    }
    assert!(refusal(&xml("${loop}"), &files).contains("in a circle"));
    assert!(refusal(&xml("${d0}"), &files).contains("expand to more than"));
    assert!(refusal(&xml("1"), &files[..1]).contains("cannot read /b/conf/b"));
}

#[test]
fn no_entity_or_url_is_loaded_and_sizes_are_limited() {
    let import =
        |resource: &str| format!("<beans><broker/><import resource='{resource}'/></beans>");
    let attributes = String::from_iter((0..600).map(|n| format!(" a{n}=''")));
    for (xml, expected) in [
        (
            "<!DOCTYPE b [<!ENTITY e SYSTEM 'file:other'>]><broker a='&e;'/>".into(),
            "entities",
        ),
        (import("http://localhost/a.xml"), "loads no URL"),
        (import("file://elsewhere/a.xml"), "another host"),
        (import("activemq.xml"), "at most 32 files"),
        (
            "<a>".repeat(20_000) + &"</a>".repeat(20_000),
            "nested more than 32",
        ),
        (format!("<a>{}</a>", "<b/>".repeat(50_000)), "50000 nodes"),
        (format!("<a{attributes}/>"), "quotation marks"),
        (" ".repeat(1 << 20) + "<a/>", "more than 1048576 bytes"),
        ("<broker>\n<a></b>".into(), "line 2, column"),
    ] {
        let text = refusal(&xml, &[]);
        assert!(text.contains(expected), "{text}");
    }
}

#[test]
fn other_spellings_and_encodings_mean_the_same() {
    let plain = with_plugins(&ANN.replace("ann", "订单"));
    let expected = read(plain.as_bytes(), &[]).unwrap().to_toml();
    let declared = |label: &str| format!("<?xml version='1.0' encoding=\"{label}\"?>\r\n{plain}");
    let beans = "<!DOCTYPE beans PUBLIC '-//SPRING//DTD BEAN//EN' 'http://localhost/beans.dtd'><beans>\
        <bean id='b' class='org.apache.activemq.broker.BrokerService'><property name='plugins'><list>\
        <bean class='org.apache.activemq.security.SimpleAuthenticationPlugin'><property name='users'><list>\
        <bean class='org.apache.activemq.security.AuthenticationUser'><property name='username' value='订单'/>\
        <property name='password'><value><![CDATA[sesame]]></value></property></bean>\
        </list></property></bean></list></property></bean></beans>";
    let prefixed = plain.replace('<', "<amq:").replace("<amq:/", "</amq:");
    for bytes in [
        encoding_rs::GBK.encode(&declared("GB2312")).0.into_owned(),
        format!("\u{feff}{}", declared("ISO-8859-1")).into_bytes(),
        declared("UTF-16").into_bytes(),
        format!("\u{feff}{}", declared("UTF-16"))
            .encode_utf16()
            .flat_map(u16::to_be_bytes)
            .collect(),
        [&b"<!-- caf\xe9 -->"[..], plain.as_bytes()].concat(),
        prefixed
            .replacen('>', " xmlns:amq='http://activemq.org/config/1.0'>", 1)
            .into_bytes(),
        beans.into(),
    ] {
        assert!(is_xml(&bytes));
        let translation = read(&bytes, &[]).unwrap();
        translation.check().unwrap();
        assert_eq!(translation.to_toml(), expected);
    }
    let undeclared = read(&encoding_rs::GBK.encode(&plain).0, &[]).unwrap();
    assert!(
        undeclared
            .check()
            .unwrap_err()
            .to_string()
            .contains("encoding")
    );
}

#[test]
fn imports_are_read_and_jetty_gives_its_port() {
    let xml = "<beans><import resource='broker.xml'/><import resource='jetty.xml'/></beans>";
    let broker = with_connectors(&["tcp://127.0.0.1:7"], "");
    for jetty in [
        "<beans><bean id='jettyPort'><property name='port' value='8162'/></bean></beans>",
        "<beans><bean><list><bean class='x.SelectChannelConnector'><property name='port' value='${p:8162}'/>\
         </bean></list></bean></beans>",
    ] {
        let listeners = config(xml, &[("broker.xml", &broker), ("jetty.xml", jetty)]).listeners;
        assert_eq!((listeners.openwire, listeners.activemq_api), (7, 8162));
    }
}

#[test]
fn the_two_files_of_the_scenario_for_virtual_destinations_say_the_same() {
    let xml = include_str!("../../../../../../tests/conformance/settings/virtual_destinations.xml");
    let toml =
        include_str!("../../../../../../tests/conformance/settings/virtual_destinations.toml");
    let own = ServerConfig::parse(Path::new("troika.toml"), toml, [], []).unwrap();
    let [translated, own] = [config(xml, &[]), own].map(|config| {
        let it = config.activemq;
        let plugins = (it.time_stamping_plugin, it.redelivery_plugin);
        let rules = (it.virtual_topics, it.composite_destinations);
        (rules, it.mirrored_queues, it.statistics_plugin, plugins)
    });
    assert_eq!(translated, own);
}
