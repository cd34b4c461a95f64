//! Who a client is, in which virtual host it works, and what its client id gives it.

use std::net::{Ipv4Addr, SocketAddr};

use broker::id::{Durability, NamespaceId};
use broker::topology::{
    NamespaceSpec, PermissionSpec, QueueSpec, TopicPermissionSpec, TopologyChange, UserSpec,
};
use declarations::resource::Resource;
use front_mqtt::{MqttFrontend, MqttSettings};
use gateway::access::Action;
use gateway::frontend::{Frontend, Protocol, TlsIdentity};
use gateway::guard::{AuthorizationEntry, AuthorizedPlaces, StoredRights};
use jms::{ActivemqSettings, SharedJms};
use mqtt::{MqttConnect, MqttPacket, MqttVersion};
use settings::{MqttConfig, StorePassword};
use testbed::amqp_client::AmqpTestClient;
use testbed::harness::GatewayHarness;
use testbed::mqtt_client::{MqttPeer, clean, harness, harness_with, lasting};
use testbed::openwire_client::{self, OpenwireTestClient};

fn by<'a>(user: &'a str, connect: MqttConnect<'a>) -> MqttConnect<'a> {
    MqttConnect {
        user: Some(user),
        password: user.rsplit(':').next().map(str::as_bytes),
        ..connect
    }
}

fn grant(node: &mut GatewayHarness, user: &str, names: &str, keys: &str) {
    node.change(TopologyChange::SetUser(UserSpec::created(user)));
    node.change(TopologyChange::SetPermission(PermissionSpec {
        configure: names.into(),
        write: names.into(),
        read: names.into(),
        ..PermissionSpec::new(user)
    }));
    node.change(TopologyChange::SetTopicPermission(TopicPermissionSpec {
        write: keys.into(),
        read: keys.into(),
        ..TopicPermissionSpec::new(user, "amq.topic")
    }));
}

/// The user and the virtual host of a client from another machine, or its refusal.
fn entered(node: &mut GatewayHarness, port: u16, certificate: &str, user: &str) -> String {
    let client_id = format!("{port}-{certificate}-{user}");
    let mut peer = MqttPeer::dial(node, MqttVersion::V5);
    let to = SocketAddr::from((Ipv4Addr::LOCALHOST, port));
    peer.session = node.connect_at(Protocol::Mqtt, [10, 0, 0, 7].into(), to);
    if !certificate.is_empty() {
        node.set_tls_identity(peer.session, TlsIdentity::User(certificate.into()));
    }
    let answer = peer.send(node, MqttPacket::Connect(by(user, lasting(&client_id))));
    let (topology, name) = (
        node.topology(),
        format!("mqtt-subscription-{client_id}qos1"),
    );
    let found = topology.namespaces().find_map(|namespace| {
        let owner = topology
            .scope(namespace.id)
            .queue(&name)?
            .spec
            .declared_by
            .clone()?;
        Some(format!("{owner} in {}", namespace.spec.name))
    });
    found.unwrap_or(answer)
}

#[test]
fn the_virtual_host_is_found_in_the_order_of_rabbitmq() {
    let node = &mut harness();
    for name in ["a:b", "port", "certificate"] {
        node.change(TopologyChange::SetNamespace(NamespaceSpec::new(name)));
    }
    node.change(TopologyChange::SetUser(UserSpec {
        needs_permissions: false,
        ..UserSpec::created("admin")
    }));
    let set = |node: &mut GatewayHarness, name: &str, value: &str| {
        let (name, value) = (name.into(), value.into());
        node.change(TopologyChange::SetParameter { name, value });
    };
    set(
        node,
        "mqtt_port_to_vhost_mapping",
        r#"{"1884": "port", "1885": 7}"#,
    );
    set(node, "mqtt_default_vhosts", r#"{"admin": "certificate"}"#);
    for (port, certificate, user, expected) in [
        (1883, "", "guest", "guest in /"),
        (1885, "", "guest", "guest in /"),
        (1884, "", "guest", "guest in port"),
        (1884, "", "a:b:guest", "guest in a:b"),
        (1883, "", "missing:guest", "connack 0x87; closed"),
        (1883, "", "", "connack 0x86; closed"),
        (1884, "admin", "", "admin in certificate"),
        (1884, "admin", "guest", "guest in certificate"),
        (1884, "other", "guest", "guest in port"),
        (1883, "other", "a:b:guest", "guest in a:b"),
        (1884, "other", "a:b:guest", "connack 0x86; closed"),
        (1883, "other", "", "connack 0x86; closed"),
    ] {
        assert_eq!(
            entered(node, port, certificate, user),
            expected,
            "{port} {certificate} {user}"
        );
    }
    set(node, "mqtt_port_to_vhost_mapping", r#"{"1884": "a:b"}"#);
    assert_eq!(entered(node, 1884, "", "account"), "account in a:b");
}

#[test]
fn the_settings_decide_about_a_client_without_credentials() {
    let with = |change: fn(&mut MqttConfig)| {
        let mut settings = MqttSettings::default();
        settings.mqtt.default_user = Some("guest".into());
        settings.mqtt.default_password = Some(StorePassword("guest".into()));
        change(&mut settings.mqtt);
        let mut node = harness_with(settings);
        grant(&mut node, "admin", ".*", ".*");
        node
    };
    assert_eq!(entered(&mut with(|_| {}), 1883, "", ""), "guest in /");
    let node = &mut with(|it| it.ssl_cert_login = false);
    assert_eq!(entered(node, 1883, "admin", ""), "guest in /");
    let node = &mut with(|it| it.ignore_colons_in_username = true);
    assert_eq!(entered(node, 1883, "", "/:guest"), "connack 0x86; closed");
    let node = &mut with(|it| it.allow_anonymous = false);
    assert_eq!(
        MqttPeer::connect(node, clean("a")).1,
        "connack 0x86; closed"
    );
    assert_eq!(entered(node, 1883, "admin", ""), "admin in /");
}

#[test]
fn the_session_of_another_user_needs_the_right_for_its_filters() {
    let node = &mut harness();
    grant(node, "account", ".*", "^open");
    for (client_id, filter, expected) in [
        ("a", "secret", "connack 0x87; closed"),
        ("b", "open", "connack present"),
    ] {
        MqttPeer::subscriber(node, by("guest", lasting(client_id)), filter, 1).leave(node);
        assert_eq!(
            MqttPeer::connect(node, by("account", lasting(client_id))).1,
            expected
        );
    }
}

#[test]
fn a_client_id_is_a_literal_in_a_permission() {
    let node = &mut harness();
    // As for a client of RabbitMQ that subscribes only with QoS 0.
    grant(
        node,
        "guest",
        "^amq.topic$|qos0$",
        r"^devices\.{client_id}$",
    );
    let mut sender = MqttPeer::open(node, clean("p"));
    sender.retain(node, "devices/other", "x", 0);
    for (client_id, filter, expected) in [
        ("a.1", "devices/a.1", "suback 0"),
        ("a.1", "devices/ab1", "suback 0x87"),
        (".*", "devices/other", "suback 0x87"),
        ("#", "devices/#", "suback 0x87"),
        ("+", "devices/+", "suback 0x87"),
    ] {
        let mut peer = MqttPeer::open(node, by("guest", clean(client_id)));
        assert_eq!(peer.subscribe(node, filter, 0), expected, "{client_id}");
        sender.publish(node, "devices/other", "x", 0);
        assert_eq!(peer.read(node), "", "{client_id}");
    }
}

#[test]
fn activemqs_authorization_applies_to_topics() {
    let entries = [(Action::Read, "open.>"), (Action::Write, "*.in")].map(|(action, topics)| {
        AuthorizationEntry {
            places: AuthorizedPlaces::Topics(topics.into()),
            action,
            tags: ["*".to_owned()].into(),
        }
    });
    let jms = SharedJms::new(ActivemqSettings {
        authorization: Some(entries.into()),
        ..ActivemqSettings::default()
    });
    let frontend: Box<dyn Frontend> = Box::new(MqttFrontend::new(MqttSettings::default(), jms));
    let node = &mut GatewayHarness::new(vec![(Protocol::Mqtt, frontend)]);
    node.run();
    let mut peer = MqttPeer::open(node, by("guest", lasting("a")));
    let filters = ["open/#", "#", "+/in", "$share/g/open/x", "$share/g/#"].map(|it| (it, 0));
    assert_eq!(
        peer.subscribe_all(node, &filters, &[]),
        "suback 0 0x87 0x87 0 0x87"
    );
    assert_eq!(peer.publish(node, "open/in", "x", 0), "publish open/in=x");
    assert_eq!(peer.publish(node, "open/out", "x", 1), "puback #1 0x87");
}

#[test]
fn a_wildcard_for_the_queues_of_jms_takes_no_message_of_a_session() {
    let mut frontends = openwire_client::frontends();
    let frontend = MqttFrontend::new(MqttSettings::default(), SharedJms::default());
    frontends.push((Protocol::Mqtt, Box::new(frontend)));
    let node = &mut GatewayHarness::new(frontends);
    node.run();
    MqttPeer::subscriber(node, lasting("a"), "a", 1).leave(node);
    MqttPeer::open(node, clean("p")).publish(node, "a", "x", 1);
    let mut client = OpenwireTestClient::open(node, "jms");
    client.consume(node, 1, openwire_client::queue(">"), 10);
    assert_eq!(crate::counts(node, "a"), Some((1, 0)));
}

#[test]
fn the_name_of_a_virtual_host_is_spelled_as_in_a_topic() {
    let node = &mut harness();
    grant(node, "guest", ".*", r"^{username}\.a{namespace}b$");
    let mut peer = MqttPeer::open(node, by("guest", clean("a")));
    let filters = [("guest/a/b", 0), ("guest/a.b", 0)];
    assert_eq!(peer.subscribe_all(node, &filters, &[]), "suback 0 0x87");
}

#[test]
fn a_user_name_is_spelled_as_in_a_topic_and_is_no_wildcard() {
    for (name, filter, expected) in [
        ("ann.lee", "users/ann.lee/#", "suback 0"),
        ("ann.lee", "users/ann/lee/#", "suback 0x87"),
        ("*", "users/*/a", "suback 0"),
        ("*", "users/+/a", "suback 0x87"),
        ("+", "users/+/a", "suback 0x87"),
    ] {
        let node = &mut harness();
        node.admit_user(name);
        grant(node, name, ".*", r"^users\.{username}\.");
        let mut peer = MqttPeer::open(node, by(name, clean("a")));
        assert_eq!(peer.subscribe(node, filter, 0), expected, "{name} {filter}");
    }
}

#[test]
fn a_user_who_may_read_only_some_topics_cannot_name_the_queue_of_a_subscription() {
    let mut frontends = openwire_client::frontends();
    frontends.extend(testbed::mqtt_client::frontends());
    let node = &mut GatewayHarness::new(frontends);
    node.run();
    MqttPeer::subscriber(node, lasting("a"), "$share/g/#", 1).leave(node);
    let durable = QueueSpec::new("amq.sub.c.n", Durability::Durable);
    node.change(TopologyChange::DeclareQueue(durable));
    for (keys, is_refused) in [("^(?!secret)", true), (".*", false)] {
        grant(node, "guest", ".*", keys);
        for name in ["mqtt-subscription-aqos1", "amq.mqtt.g/#", "amq.sub.c.n"] {
            let consume = amqp::client::consume(name, "");
            let answer = AmqpTestClient::open(node)
                .call(node, 1, &[consume])
                .concat();
            assert_eq!(answer.contains("ACCESS_REFUSED"), is_refused, "{answer}");
            let names = node.topology().scope(NamespaceId::DEFAULT);
            let over_http =
                StoredRights::of(names, "guest").check(Action::Read, Resource::Queue(name));
            assert_eq!(over_http.is_err(), is_refused, "{name}");
        }
        let mut jms = OpenwireTestClient::open_as(node, &is_refused.to_string(), "guest");
        for (number, name) in [(1, "mqtt-subscription-aqos1"), (2, "amq.sub.c.n")] {
            let answer = jms
                .consume(node, number, openwire_client::queue(name), 1)
                .concat();
            assert_eq!(answer.contains("not authorized"), is_refused, "{answer}");
        }
    }
}

/// Whether a user with this pattern for reading may bind a key over AMQP.
fn binds(user: &str, pattern: &str, key: &str) -> bool {
    let node = &mut harness();
    grant(node, user, ".*", pattern);
    let names = node.topology().scope(NamespaceId::DEFAULT);
    let rights = StoredRights::of(names, user);
    rights.check_key(Action::Read, "amq.topic", key).is_ok()
}

#[test]
fn the_patterns_of_the_manual_hold_for_binding_keys() {
    // As in RabbitMQ.
    assert!(binds("ann.lee", r"^{username}\.", "ann.lee.#"));
    assert!(binds("ann", r"^{username}\.", "ann.lee.#"));
    assert!(binds("ann", "^(?!payroll)", "#"));
    for (user, pattern, own, others) in [
        (
            "ann",
            r"^{username}:\.",
            "ann:.#",
            ["ann.lee:.#", "ann/lee:.#", "ann.#"],
        ),
        (
            "ann.lee",
            r"^{username}:\.",
            "ann.lee:.#",
            ["ann:.lee.#", "ann.lee.#", "#"],
        ),
        (
            "ann",
            "^(?!payroll|[*#])",
            "orders.#",
            ["#", "*.june", "payroll.#"],
        ),
    ] {
        assert!(binds(user, pattern, own), "{user} {own}");
        assert!(
            !others.iter().any(|key| binds(user, pattern, key)),
            "{user} {pattern}"
        );
    }
}
