use std::fs;

use super::*;
use crate::foreign::rocketmq::{RocketmqLaunch, RocketmqPart};

fn variable(value: &str) -> [(String, String); 1] {
    [(TRUST_VARIABLE.to_owned(), value.to_owned())]
}

/// With `TROIKA_TRUST=private`. The first file is the configuration.
fn load(files: &[(&str, &str)]) -> ServerConfig {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(dir.path().join(name), text).unwrap();
    }
    ServerConfig::load(Some(&dir.path().join(files[0].0)), variable("private"), []).unwrap()
}

/// What trust admits, and some of the ports that other machines reach.
fn effects(config: &ServerConfig) -> String {
    let trust = config.trust();
    let admitted = [
        ("anonymous", trust.admits_anonymous),
        ("brokers", trust.admits_brokers),
        ("bridges", trust.admits_bridges),
    ];
    let admitted = admitted.into_iter().filter(|it| it.1).map(|it| it.0);
    let shown = "amqp openwire nameserver remoting activemq_api".split(' ');
    let exposed = Vec::from_iter(config.listeners.exposed().map(|(name, _)| name.as_str()));
    let words = admitted
        .chain(trust.built_in_users.iter().map(String::as_str))
        .chain(["|"])
        .chain(shown.filter(|name| exposed.contains(name)));
    Vec::from_iter(words).join(" ")
}

#[test]
fn own_settings_win() {
    const PORTS: &str = "amqp openwire nameserver remoting activemq_api";
    for (text, admitted, ports) in [
        ("", "anonymous brokers bridges guest admin", PORTS),
        ("[[users]]\nname = 'a'\npassword = 'b'", "bridges", PORTS),
        ("access.default_users = false", "bridges", PORTS),
        ("access.anonymous_networks = []", "bridges", PORTS),
        (
            "access.anonymous_networks = '::1'",
            "brokers bridges guest admin",
            PORTS,
        ),
        (
            "access.loopback_users = 'guest'",
            "anonymous brokers bridges admin",
            PORTS,
        ),
        ("definitions.file = 'a.json'", "bridges guest admin", PORTS),
        (
            "rocketmq.allowed_brokers = []\nbridges.allow = []",
            "anonymous guest admin",
            PORTS,
        ),
        (
            "listeners.bind = 'localhost'",
            "anonymous brokers bridges guest admin",
            "",
        ),
        (
            "listeners.bind_of.amqp = '::1'",
            "anonymous brokers bridges guest admin",
            &PORTS[5..],
        ),
    ] {
        let expected = format!("{admitted} | {ports}");
        assert_eq!(
            effects(&load(&[("troika.toml", text)])),
            expected.trim_end(),
            "{text}"
        );
    }
    let local = "[[users]]\nname = 'guest'\npassword = 'b'\nloopback_only = true";
    assert_eq!(load(&[("troika.toml", local)]).trust().users, ["admin"]);
}

#[test]
fn trust_gives_no_more_than_the_original_with_its_file() {
    let xml = |inner: &str| {
        format!(
            "<beans><broker>{inner}<transportConnectors><transportConnector uri='tcp://127.0.0.1:61616'/>\
             </transportConnectors></broker><import resource='jetty.xml'/></beans>"
        )
    };
    let (open, closed) = (
        xml(""),
        xml("<plugins><simpleAuthenticationPlugin/></plugins>"),
    );
    for (name, text, console, expected) in [
        ("rabbitmq.conf", "heartbeat = 5", "", "bridges guest | amqp"),
        (
            "rabbitmq.conf",
            "loopback_users.guest = true",
            "",
            "bridges | amqp",
        ),
        (
            "rabbitmq.conf",
            "load_definitions = a.json",
            "",
            "bridges | amqp",
        ),
        (
            "rabbitmq.conf",
            "listeners.tcp.1 = 127.0.0.1:5672",
            "",
            "bridges guest |",
        ),
        (
            "broker.conf",
            "brokerName=a\nbrokerIP1=127.0.0.1",
            "",
            "anonymous brokers bridges guest admin | nameserver remoting",
        ),
        (
            "broker.conf",
            "brokerName=a\naclEnable=true",
            "",
            "bridges | nameserver remoting",
        ),
        (
            "broker.conf",
            "brokerName=a\nbindAddress=127.0.0.1",
            "",
            "anonymous brokers bridges guest admin |",
        ),
        (
            "activemq.xml",
            &open,
            "0.0.0.0",
            "bridges admin | activemq_api",
        ),
        ("activemq.xml", &open, "127.0.0.1", "bridges admin |"),
        ("activemq.xml", &closed, "127.0.0.1", "bridges |"),
    ] {
        let jetty = format!(
            "<beans><bean id='jettyPort'><property name='host' value='{console}'/>\
             <property name='port' value='8161'/></bean></beans>"
        );
        let config = load(&[(name, text), ("jetty.xml", &jetty)]);
        assert_eq!(effects(&config), expected, "{text} {console}");
    }
    // RabbitMQ gives this user the password `guest`.
    let named = load(&[("rabbitmq.conf", "default_user = ops")]);
    assert!(named.trust().users.contains(&"ops".to_owned()));
}

#[test]
fn a_name_server_admits_brokers_unless_they_are_listed() {
    for listed in [false, true] {
        let launch = RocketmqLaunch {
            part: RocketmqPart::NameServer,
            file: None,
            name_servers: Vec::new(),
            has_proxy: false,
            proxy_needs_credentials: false,
            proxy: Default::default(),
            state_folder: "state".into(),
        };
        let list = ("TROIKA__ROCKETMQ__ALLOWED_BROKERS".into(), "::1".into());
        let environment = variable("private")
            .into_iter()
            .chain(listed.then_some(list));
        let config = ServerConfig::load_as_rocketmq(launch, None, environment, []).unwrap();
        assert_eq!(config.trust().admits_brokers, !listed);
        assert!(effects(&config).ends_with("| nameserver"));
    }
}

fn trust_in(value: &str) -> Result<Trust, String> {
    let config = ServerConfig::parse("troika.toml".as_ref(), "", variable(value), []);
    config.map(|it| it.trust()).map_err(|it| it.to_string())
}

#[test]
fn an_address_is_trusted_however_it_is_written() {
    for (value, inside, outside) in [
        (
            "private",
            "10.0.0.1 172.31.0.1 192.168.0.1 fd00::1 ::ffff:10.0.0.1",
            "172.32.0.1 169.254.0.1 fe80::1 2001:db8::1",
        ),
        (
            "::ffff:10.1.0.0/112, 192.0.2.7",
            "10.1.2.3 ::ffff:192.0.2.7",
            "10.2.0.1 192.0.2.8",
        ),
        (
            "0.0.0.0/0,::/0",
            "192.0.2.7 2001:db8::1",
            "0.0.0.0 :: ::ffff:0.0.0.0",
        ),
        ("", "", "10.0.0.1"),
    ] {
        let trust = trust_in(value).unwrap();
        for (addresses, expected) in [(inside, true), (outside, false)] {
            for address in addresses.split_whitespace() {
                assert_eq!(
                    trust.contains(address.parse().unwrap()),
                    expected,
                    "{address} in {value}"
                );
            }
        }
        let stored = serde_json::to_string(&trust).unwrap();
        assert_eq!(serde_json::from_str(&stored).ok(), Some(trust));
    }
    assert!(trust_in("true").unwrap_err().contains("or private"));
}

#[test]
fn the_remedy_can_be_pasted_and_keeps_what_is_trusted() {
    let trust = trust_in("private").unwrap();
    let remedy = |address: &str| trust.remedy_for(address.parse().unwrap());
    let line = "to allow it, set TROIKA_TRUST=private,192.0.2.7";
    assert_eq!(remedy("::ffff:192.0.2.7").as_deref(), Some(line));
    assert_eq!([remedy("10.0.0.1"), remedy("0.0.0.0")], [None, None]);
    let pasted = trust_in(line.rsplit('=').next().unwrap()).unwrap();
    assert!(pasted.contains([192, 0, 2, 7].into()) && pasted.contains([10, 0, 0, 1].into()));
}

#[test]
fn trust_opens_no_default_port_that_rabbitmq_lacks() {
    let certificate = "ssl_options.certfile = a.pem\nssl_options.keyfile = a.key\n";
    for (text, expected) in [
        (
            "",
            "amqp management metrics stomp web_stomp mqtt web_mqtt stream",
        ),
        (
            "listeners.ssl.1 = 5671",
            "amqp management metrics amqps stomp web_stomp mqtt web_mqtt stream",
        ),
        (
            "stomp.listeners.tcp.1 = 127.0.0.1:61613",
            "amqp management metrics mqtt web_mqtt stream",
        ),
        (
            "web_stomp.tcp.ip = 127.0.0.1",
            "amqp management metrics mqtt web_mqtt stream",
        ),
        (
            "web_mqtt.tcp.ip = 127.0.0.1",
            "amqp management metrics stomp web_stomp stream",
        ),
        (
            "web_stomp.tcp.ip = 127.0.0.1\nstomp.listeners.tcp.1 = 61613",
            "amqp management metrics stomp mqtt web_mqtt stream",
        ),
    ] {
        let config = load(&[("rabbitmq.conf", &format!("{certificate}{text}"))]);
        let exposed = Vec::from_iter(config.listeners.exposed().map(|(name, _)| name.as_str()));
        assert_eq!(exposed.join(" "), expected, "{text}");
    }
    // Also where all ports are open without trust.
    let text = format!(
        "{certificate}listeners.tcp.1 = 0.0.0.0:5672\nstomp.listeners.tcp.1 = 127.0.0.1:61613"
    );
    let config = load(&[("rabbitmq.conf", &text)]);
    let closed = [ListenerName::StompWs, ListenerName::Stomps];
    assert!(
        !config
            .listeners
            .exposed()
            .any(|(name, _)| closed.contains(&name))
    );
}

#[test]
fn trust_narrows_what_an_address_in_broker_conf_admits() {
    for line in ["brokerIP1=10.9.0.1", "bindAddress=0.0.0.0"] {
        let config = load(&[("broker.conf", &format!("brokerName=a\n{line}"))]);
        assert_eq!(config.access.anonymous_networks, None, "{line}");
        assert_eq!(
            effects(&config),
            "anonymous brokers bridges guest admin | nameserver remoting"
        );
    }
}
