//! Rights in ActiveMQ's dialect.

use amqp10::{Attach, Begin, Open, Performative, Source, TerminusDurability};
use broker::topology::{Action, PermissionSpec, TopicPermissionSpec, TopologyChange, UserSpec};
use gateway::access::RightsDecision;
use gateway::guard::{AuthorizationEntry, AuthorizedPlaces};
use jms::ActivemqSettings;
use testbed::amqp10_client::{Amqp10Peer, counts, credit, receiver};
use testbed::harness::GatewayHarness;
use testbed::harness_backend::{BackendPace, HarnessBackend};

use crate::activemq::{client, detach, jms_node, send, subscriber};

/// `guest` may do everything, but read only these topics.
fn limit_topics(node: &mut GatewayHarness, read: &str) {
    node.change(TopologyChange::SetUser(UserSpec::created("guest")));
    node.change(TopologyChange::SetPermission(PermissionSpec {
        configure: ".*".into(),
        write: ".*".into(),
        read: ".*".into(),
        ..PermissionSpec::new("guest")
    }));
    node.change(TopologyChange::SetTopicPermission(TopicPermissionSpec {
        read: read.into(),
        write: ".*".into(),
        ..TopicPermissionSpec::new("guest", "amq.topic")
    }));
}

#[test]
fn the_authorization_of_activemq_applies() {
    let entry = |queues: &str, action| AuthorizationEntry {
        places: AuthorizedPlaces::Queues(queues.into()),
        action,
        tags: ["*".to_owned()].into(),
    };
    let entries = [
        entry("own.>", Action::Configure),
        entry(">", Action::Write),
        entry("own.r", Action::Read),
    ];
    let node = &mut jms_node(ActivemqSettings {
        authorization: Some(entries.into()),
        ..ActivemqSettings::default()
    });
    let mut peer = client(node, "");
    assert_eq!(
        send(&mut peer, node, "own.w", "m"),
        "disposition 0..0 accepted"
    );
    for to in ["new", "topic://t", "own.w,new"] {
        assert!(
            send(&mut peer, node, to, "m").ends_with("rejected amqp:unauthorized-access"),
            "{to}"
        );
    }
    assert_eq!(peer.attach(node, receiver(1, "own.r")), "attach 1");
    for (handle, from) in (2..).zip(["own.w", "own.*", "own.r,own.w", "topic://t"]) {
        assert!(
            peer.attach(node, receiver(handle, from))
                .ends_with("amqp:unauthorized-access"),
            "{from}"
        );
    }
    assert_eq!(counts(node, "own.w"), (1, 0));
}

#[test]
fn a_wildcard_gets_a_queue_that_was_created_during_an_outage_of_its_backend() {
    let node = &mut jms_node(ActivemqSettings::default());
    let mut producer = client(node, "p");
    node.set_backend(Some(HarnessBackend::asked(BackendPace::Late)));
    let mut peer = client(node, "c");
    assert_eq!(peer.attach(node, receiver(1, "w.*")), "attach 1");
    peer.flow(node, credit(1, 0, 5));
    let usual = std::mem::replace(&mut node.backend().decide, |_| RightsDecision::FAILED);
    send(&mut producer, node, "w.new", "n");
    node.advance_time(2_000);
    assert_eq!(peer.read(node), "");
    node.backend().decide = usual;
    node.advance_time(4_000);
    assert_eq!(peer.read(node), "transfer 1 n");
}

#[test]
fn a_wildcard_withholds_the_topics_that_its_user_may_not_read() {
    let node = &mut jms_node(ActivemqSettings::default());
    limit_topics(node, "^(?!news.secret)");
    let mut producer = client(node, "p");
    for topic in ["topic://news.*", "topic://news.#", "topic://#"] {
        let mut peer = client(node, topic);
        assert_eq!(peer.attach(node, receiver(1, topic)), "attach 1");
        peer.flow(node, credit(1, 0, 1));
        send(&mut producer, node, "topic://news.secret", "hidden");
        send(&mut producer, node, "topic://news.open", "shown");
        assert_eq!(peer.read(node), "transfer 1 shown", "{topic}");
    }
}

#[test]
fn the_name_of_a_subscription_opens_no_topic_that_its_user_may_not_read() {
    let node = &mut jms_node(ActivemqSettings::default());
    limit_topics(node, ".*");
    let mut peer = client(node, "id");
    let durable = |topic| Source {
        address: Some(topic),
        durable: TerminusDurability::UnsettledState,
        ..Source::default()
    };
    for (name, topic) in [("a", "topic://open"), ("b", "topic://secret")] {
        peer.attach(node, subscriber(1, name, durable(topic)));
        detach(&mut peer, node, 1, false);
    }
    limit_topics(node, "^open");
    let by_name = |handle, name| Attach {
        source: None,
        ..subscriber(handle, name, Source::default())
    };
    assert_eq!(peer.attach(node, by_name(1, "a")), "attach 1");
    assert_eq!(
        peer.attach(node, by_name(2, "b")),
        "attach 2 null; detach 2 amqp:unauthorized-access"
    );
}

#[test]
fn a_forbidden_topic_in_the_subscription_of_another_user_ends_the_link_and_stays() {
    let node = &mut jms_node(ActivemqSettings::default());
    let source = Source {
        address: Some("topic://news.*"),
        durable: TerminusDurability::UnsettledState,
        ..Source::default()
    };
    let mut owner = Amqp10Peer::connect(node);
    let open = Open {
        container_id: "id",
        ..Open::default()
    };
    owner.log_in(node, "admin", "admin", open);
    owner.send(node, Performative::Begin(Begin::default()));
    assert_eq!(owner.attach(node, subscriber(1, "all", source)), "attach 1");
    owner.send(node, Performative::Close(amqp10::Close::default()));
    limit_topics(node, "^(?!news.secret)");
    let mut peer = client(node, "id");
    send(&mut peer, node, "topic://news.secret", "hidden");
    assert_eq!(peer.attach(node, subscriber(1, "all", source)), "attach 1");
    assert_eq!(
        peer.flow(node, credit(1, 0, 5)),
        "detach 1 amqp:unauthorized-access"
    );
    assert_eq!(counts(node, "amq.sub.id.all"), (1, 0));
}

#[test]
fn a_connection_gains_and_loses_the_groups_of_its_user() {
    let entries = [Action::Configure, Action::Write].map(|action| AuthorizationEntry {
        places: AuthorizedPlaces::Queues(">".into()),
        action,
        tags: ["group:shop".to_owned()].into(),
    });
    let node = &mut jms_node(ActivemqSettings {
        authorization: Some(entries.into()),
        ..ActivemqSettings::default()
    });
    let mut peer = client(node, "");
    limit_topics(node, ".*");
    for (tags, outcome) in [
        (vec![], "unauthorized-access"),
        (vec!["group:shop".into()], "accepted"),
        (vec![], "unauthorized-access"),
    ] {
        let user = UserSpec::created("guest");
        node.change(TopologyChange::SetUser(UserSpec { tags, ..user }));
        let answer = send(&mut peer, node, "q", "m");
        assert!(answer.ends_with(outcome), "{answer}");
    }
}

/// `guest` may configure and write everything.
fn permit_reading(node: &mut GatewayHarness, read: &str) {
    node.change(TopologyChange::SetUser(UserSpec::created("guest")));
    node.change(TopologyChange::SetPermission(PermissionSpec {
        configure: ".*".into(),
        write: ".*".into(),
        read: read.into(),
        ..PermissionSpec::new("guest")
    }));
}

#[test]
fn a_link_ends_with_the_right_for_any_of_its_destinations() {
    let node = &mut jms_node(ActivemqSettings::default());
    permit_reading(node, ".*");
    let mut peer = client(node, "");
    let sources = [
        "a",
        "a,b",
        "topic://news",
        "topic://payroll",
        "/topic/payroll",
    ];
    for (handle, from) in (1..).zip(sources) {
        assert_eq!(
            peer.attach(node, receiver(handle, from)),
            format!("attach {handle}")
        );
    }
    node.change(TopologyChange::DeleteQueue { name: "b".into() });
    limit_topics(node, "^news$");
    let detached = |handle| format!("detach {handle} amqp:unauthorized-access");
    assert_eq!(peer.read(node), [4, 5].map(detached).join("; "));
    permit_reading(node, "^(a|amq.topic)$");
    assert_eq!(peer.read(node), detached(2));
}

#[test]
fn a_wildcard_leaves_a_queue_while_its_user_may_not_read_it() {
    let node = &mut jms_node(ActivemqSettings::default());
    permit_reading(node, ".*");
    let mut peer = client(node, "");
    for queue in ["q.a", "q.b"] {
        send(&mut peer, node, queue, "m");
    }
    assert_eq!(peer.attach(node, receiver(1, "q.*")), "attach 1");
    for (read, expected) in [(r"^q\.[a*]$", [1, 0]), (".*", [1, 1])] {
        permit_reading(node, read);
        let consumers = ["q.a", "q.b"].map(|it| node.queue_status(it).unwrap().consumers);
        assert_eq!((consumers, peer.read(node).as_str()), (expected, ""));
    }
}
