//! Mechanisms, virtual hosts, rights, and the limits of users.

use amqp::SaslMechanism;
use amqp10::{
    AMQP_HEADER, Begin, End, Open, Performative, SASL_HEADER, SaslBody, SaslInit, SaslResponse,
    Symbol,
};
use broker::topology::{NamespaceSpec, PermissionSpec, TopologyChange, UserSpec};
use front_amqp10::{Amqp10Frontend, Amqp10Settings};
use gateway::access::Action;
use gateway::frontend::{Frontend, Protocol, TlsIdentity};
use gateway::guard::{AuthorizationEntry, AuthorizedPlaces};
use jms::{ActivemqSettings, SharedJms};
use settings::AmqpConfig;
use testbed::amqp_client;
use testbed::amqp10_client::{Amqp10Peer, node, node_with, receiver, sender};
use testbed::harness::GatewayHarness;

const ATTACHED: &str = "attach 0; flow 0 count=0 credit=1000";
const FORBIDDEN: &str = "attach 0 null; detach 0 amqp:unauthorized-access";

fn sasl(peer: &mut Amqp10Peer, node: &mut GatewayHarness, mechanism: &str) -> String {
    let mut bytes = SASL_HEADER.to_vec();
    let init = SaslInit {
        mechanism: Symbol(mechanism),
        initial_response: None,
        hostname: None,
    };
    SaslBody::Init(init).write_frame(&mut bytes);
    peer.send_bytes(node, &bytes)
}

fn in_vhost(hostname: &str) -> Open<'_> {
    Open {
        hostname: Some(hostname),
        ..Open::default()
    }
}

/// Logs in without credentials. Returns the answer to `open`.
fn anonymous(node: &mut GatewayHarness, hostname: &str) -> (Amqp10Peer, String) {
    let mut peer = Amqp10Peer::connect(node);
    assert!(sasl(&mut peer, node, "ANONYMOUS").ends_with("outcome Ok"));
    peer.send_bytes(node, &AMQP_HEADER);
    let answer = peer.send(node, Performative::Open(in_vhost(hostname)));
    (peer, answer)
}

fn grant(node: &mut GatewayHarness, [configure, write, read]: [&str; 3]) {
    let (configure, write, read) = (configure.into(), write.into(), read.into());
    node.change(TopologyChange::SetPermission(PermissionSpec {
        configure,
        write,
        read,
        ..PermissionSpec::new("guest")
    }));
}

#[test]
fn external_needs_a_certificate_and_plain_can_be_challenged() {
    let mechanisms = vec![SaslMechanism::Plain, SaslMechanism::External];
    let node = &mut node_with(Amqp10Settings {
        amqp: AmqpConfig {
            auth_mechanisms: mechanisms,
            ..AmqpConfig::default()
        },
        ..Amqp10Settings::default()
    });
    for (identity, outcome) in [
        (TlsIdentity::User("admin".into()), "outcome Ok"),
        (TlsIdentity::Unknown, "outcome Auth"),
        (TlsIdentity::Plain, "outcome Auth"),
    ] {
        let mut peer = Amqp10Peer::connect(node);
        peer.session = node.connect_from(Protocol::Amqp10, [10, 0, 0, 7]);
        node.set_tls_identity(peer.session, identity);
        assert_eq!(
            sasl(&mut peer, node, "EXTERNAL"),
            format!("header 3; mechanisms; {outcome}")
        );
    }

    let (mut peer, mut bytes) = (Amqp10Peer::connect(node), Vec::new());
    assert!(sasl(&mut peer, node, "PLAIN").contains("Challenge"));
    SaslBody::Response(SaslResponse {
        response: b"\0guest\0guest",
    })
    .write_frame(&mut bytes);
    assert_eq!(peer.send_bytes(node, &bytes), "outcome Ok");
}

#[test]
fn only_a_user_chooses_a_virtual_host_and_it_ends_with_that() {
    let node = &mut node();
    node.change(TopologyChange::SetNamespace(NamespaceSpec::new("other")));
    assert_eq!(anonymous(node, "localhost").1, "open");
    assert_eq!(
        anonymous(node, "vhost:other").1,
        "open; close amqp:unauthorized-access"
    );

    let mut peer = Amqp10Peer::open_with(node, in_vhost("vhost:other"), 1);
    assert_eq!(
        peer.attach(node, sender(0, "/queues/q")),
        "attach 0 null; detach 0 amqp:not-found"
    );
    node.change(TopologyChange::DeleteNamespace {
        name: "other".into(),
    });
    assert_eq!(peer.read(node), "close amqp:connection:forced");
}

#[test]
fn connections_and_the_sessions_of_a_user_have_limits() {
    let node = &mut node_with(Amqp10Settings {
        amqp: AmqpConfig {
            connection_max: 1,
            ..AmqpConfig::default()
        },
        ..Amqp10Settings::default()
    });
    node.change(TopologyChange::SetUser(UserSpec {
        channels_max: Some(1),
        ..UserSpec::configured("guest", "")
    }));
    let mut peer = Amqp10Peer::open(node);
    assert_eq!(
        anonymous(node, "").1,
        "open; close amqp:resource-limit-exceeded"
    );

    let begin = || Performative::Begin(Begin::default());
    peer.channel = 1;
    assert_eq!(
        peer.send(node, begin()),
        "begin; end amqp:resource-limit-exceeded"
    );
    assert_eq!(peer.send(node, Performative::End(End::default())), "");
    peer.channel = 0;
    assert_eq!(peer.send(node, Performative::End(End::default())), "end");
    assert_eq!(peer.send(node, begin()), "begin");
    node.disconnect(peer.session);
    assert_eq!(
        Amqp10Peer::open(node).attach(node, sender(0, "/queues/q")),
        ATTACHED
    );
}

#[test]
fn a_sender_loses_its_link_with_its_right_and_its_connection_with_its_user() {
    let node = &mut node();
    node.change(TopologyChange::SetUser(UserSpec::created("guest")));
    grant(node, [".*"; 3]);
    let mut peer = Amqp10Peer::open(node);
    assert_eq!(peer.attach(node, sender(0, "/queues/q")), ATTACHED);
    grant(node, [""; 3]);
    assert_eq!(
        peer.publish(node, 0, &["a"]),
        "disposition 0..0 rejected amqp:unauthorized-access; detach 0 amqp:unauthorized-access"
    );
    node.change(TopologyChange::DeleteUser {
        name: "guest".into(),
    });
    assert_eq!(peer.read(node), "close amqp:connection:forced");
}

#[test]
fn a_refused_source_of_v1_leaves_no_queue_and_refused_changes_are_audited() {
    let node = &mut node();
    node.change(TopologyChange::SetUser(UserSpec::created("guest")));
    // The user may create and bind the queue, but not read it.
    grant(node, ["^amq", ".*", "^amq.topic$"]);
    let queues = node.topology().namespace("/").unwrap().queue_count();
    for (attach, audited) in [
        (receiver(0, "/topic/a"), &[][..]),
        (receiver(0, "/exchange/amq.direct/a"), &["bind"]),
        (sender(0, "/queue/new"), &["declare queue"]),
    ] {
        assert_eq!(Amqp10Peer::open(node).attach(node, attach), FORBIDDEN);
        assert_eq!(
            node.topology().namespace("/").unwrap().queue_count(),
            queues
        );
        assert_eq!(
            Vec::from_iter(node.take_refused_changes().iter().map(|it| it.kind.name())),
            audited
        );
    }
}

#[test]
fn activemqs_authorization_closes_exchanges_only_for_those_who_cannot_use_amqp_091() {
    let entry = AuthorizationEntry {
        places: AuthorizedPlaces::Queues("other".into()),
        action: Action::Write,
        tags: ["*".to_owned()].into(),
    };
    let jms = SharedJms::new(ActivemqSettings {
        authorization: Some([entry].into()),
        ..ActivemqSettings::default()
    });
    let frontend: Box<dyn Frontend> = Box::new(Amqp10Frontend::new(Amqp10Settings::default(), jms));
    let mut frontends = amqp_client::frontends();
    frontends.push((Protocol::Amqp10, frontend));
    let node = &mut GatewayHarness::new(frontends);
    node.run();

    let mut peer = Amqp10Peer::open(node);
    assert_eq!(
        peer.attach(node, sender(0, "/exchanges/amq.topic/a")),
        ATTACHED
    );
    assert_eq!(peer.publish(node, 0, &["a"]), "disposition 0..0 released");
    for address in ["/exchanges/forbidden", "/queues/q"] {
        assert_eq!(
            Amqp10Peer::open(node).attach(node, sender(0, address)),
            FORBIDDEN
        );
    }

    let (mut peer, _) = anonymous(node, "");
    peer.send(node, Performative::Begin(Begin::default()));
    assert_eq!(
        peer.attach(node, sender(0, "/exchanges/amq.topic/a")),
        FORBIDDEN
    );
}
