//! Management over AMQP.

use amqp10::{Attach, Map, Message, Properties, Transfer, Value, descriptor, write_section};
use gateway::access::{Action, Grant, GrantPattern, Grants};
use testbed::amqp10_client::{Amqp10Peer, credit, node, receiver, sender};
use testbed::harness::GatewayHarness;
use testbed::harness_backend::HarnessBackend;

const REQUESTS: u32 = 8;
const RESPONSES: u32 = 9;
const PAIRED: Map<'static> = Map::of(&[(Value::Symbol("paired"), Value::Bool(true))]);
const TRUE: Value<'static> = Value::Bool(true);

pub type Fields<'a> = &'a [(&'a str, Value<'a>)];

pub fn keyed<'a>(fields: Fields<'a>) -> Vec<(Value<'a>, Value<'a>)> {
    Vec::from_iter(
        fields
            .iter()
            .map(|(key, value)| (Value::String(key), *value)),
    )
}

fn paired(attach: Attach<'_>) -> Attach<'_> {
    Attach {
        name: "pair",
        properties: PAIRED,
        ..attach
    }
}

pub fn manager(node: &mut GatewayHarness) -> Amqp10Peer {
    let mut peer = Amqp10Peer::open(node);
    assert_eq!(
        peer.attach(node, paired(sender(REQUESTS, "/management"))),
        "attach 8; flow 8 count=0 credit=1000"
    );
    assert_eq!(
        peer.attach(node, paired(receiver(RESPONSES, "/management"))),
        "attach 9"
    );
    peer.flow(node, credit(RESPONSES, 0, 1000));
    peer
}

pub trait Manager {
    /// `line` is like `GET /queues/q`. Returns the status and the text of an error, or the frames if there is more.
    fn request(&mut self, node: &mut GatewayHarness, line: &str, fields: Fields<'_>) -> String;
    fn request_with(&mut self, node: &mut GatewayHarness, line: &str, body: Value<'_>) -> String;
    fn declare(&mut self, node: &mut GatewayHarness, queue: &str, arguments: Fields<'_>);
    fn response(&self) -> Value<'_>;
    fn field(&self, name: &str) -> Value<'_>;
}

impl Manager for Amqp10Peer {
    fn request(&mut self, node: &mut GatewayHarness, line: &str, fields: Fields<'_>) -> String {
        self.request_with(node, line, Value::Map(Map::of(&keyed(fields))))
    }

    fn request_with(&mut self, node: &mut GatewayHarness, line: &str, body: Value<'_>) -> String {
        let (method, path) = line.split_once(' ').unwrap();
        let (message_id, mut payload) = (Value::Uuid([7; 16]), Vec::new());
        Properties {
            message_id,
            subject: Some(method),
            to: Some(path),
            reply_to: Some("$me"),
            ..Properties::default()
        }
        .encode(&mut payload);
        write_section(descriptor::AMQP_VALUE, body, &mut payload);
        let transfer = Transfer {
            settled: Some(true),
            ..self.new_transfer(REQUESTS)
        };
        let frames = self.transfer(node, transfer, &payload);
        if frames != "transfer 9  settled" {
            return frames;
        }
        let properties = Message::scan(self.messages.last().unwrap())
            .unwrap()
            .properties;
        assert_eq!(properties.correlation_id, message_id);
        let status = properties.subject.unwrap();
        self.response()
            .as_str()
            .map_or(status.to_owned(), |text| format!("{status} {text}"))
    }

    fn declare(&mut self, node: &mut GatewayHarness, queue: &str, arguments: Fields<'_>) {
        let arguments = keyed(arguments);
        let fields = [("arguments", Value::Map(Map::of(&arguments)))];
        assert_eq!(
            self.request(node, &format!("PUT /queues/{queue}"), &fields),
            "201"
        );
    }

    fn response(&self) -> Value<'_> {
        let message = Message::scan(self.messages.last().unwrap()).unwrap();
        message.body.value().unwrap().unwrap()
    }

    fn field(&self, name: &str) -> Value<'_> {
        self.response().as_map().unwrap().get(name).unwrap()
    }
}

fn binding<'a>(source: &'a str, queue: &'a str) -> Vec<(&'a str, Value<'a>)> {
    let texts = [
        ("source", source),
        ("destination_queue", queue),
        ("binding_key", "a b"),
    ];
    texts.map(|(key, text)| (key, Value::String(text))).into()
}

#[test]
fn a_queue_is_declared_counted_purged_and_deleted() {
    let node = &mut node();
    let mut peer = manager(node);
    peer.declare(
        node,
        "a%2Fb",
        &[
            ("x-queue-type", Value::String("quorum")),
            ("x-max-length", Value::Uint(9)),
        ],
    );
    assert_eq!(peer.field("name"), Value::String("a/b"));
    assert_eq!(peer.field("type"), Value::String("quorum"));
    assert_eq!(
        peer.field("arguments")
            .as_map()
            .unwrap()
            .get("x-max-length"),
        Some(Value::Uint(9))
    );
    assert!(
        peer.request(node, "PUT /queues/a%2Fb", &[])
            .starts_with("409 inequivalent arg 'x-max-length' for queue 'a/b' in vhost '/'")
    );
    assert_eq!(peer.request(node, "PUT /queues/q", &[]), "200");

    peer.attach(node, sender(0, "/queues/a%2Fb"));
    peer.publish(node, 0, &["a", "b"]);
    for (line, count) in [
        ("GET /queues/a%2Fb", 2),
        ("DELETE /queues/a%2Fb/messages", 2),
        ("GET /queues/a%2Fb", 0),
    ] {
        assert_eq!(peer.request(node, line, &[]), "200");
        assert_eq!(peer.field("message_count"), Value::Ulong(count), "{line}");
    }
    assert_eq!(peer.request(node, "DELETE /queues/q", &[]), "200");
    assert_eq!(peer.request(node, "DELETE /queues/q", &[]), "200");
    assert_eq!(
        peer.request(node, "GET /queues/q", &[]),
        "404 queue 'q' in vhost '/' not found"
    );
}

#[test]
fn an_exclusive_queue_is_locked_and_ends_with_its_connection() {
    let node = &mut node();
    let (mut owner, mut other) = (manager(node), manager(node));
    assert_eq!(
        owner.request(node, "PUT /queues/own", &[("exclusive", TRUE)]),
        "201"
    );
    assert_eq!(other.request(node, "GET /queues/own", &[]), "200");
    for (line, fields) in [
        ("PUT /queues/own", vec![("exclusive", TRUE)]),
        ("DELETE /queues/own", vec![]),
        ("DELETE /queues/own/messages", vec![]),
        ("POST /bindings", binding("amq.direct", "own")),
    ] {
        assert!(
            other
                .request(node, line, &fields)
                .starts_with("400 cannot obtain exclusive access"),
            "{line}"
        );
    }
    node.disconnect(owner.session);
    assert!(node.queue_status("own").is_none());
}

#[test]
fn a_binding_with_arguments_is_deleted_only_by_its_location() {
    let node = &mut node();
    let mut peer = manager(node);
    assert_eq!(
        peer.request(
            node,
            "PUT /exchanges/x",
            &[("type", Value::String("fanout"))]
        ),
        "204"
    );
    assert!(
        peer.request(node, "PUT /exchanges/x", &[])
            .starts_with("409 inequivalent arg 'type'")
    );
    let (arguments, mut fields) = (keyed(&[("n", Value::Int(1))]), binding("x", "q"));
    assert_eq!(peer.request(node, "POST /bindings", &fields), "204");
    fields.push(("arguments", Value::Map(Map::of(&arguments))));
    assert_eq!(peer.request(node, "POST /bindings", &fields), "204");
    assert_eq!(
        peer.request(node, "DELETE /bindings/src=x;dstq=q;key=a%20b;args=", &[]),
        "204"
    );
    peer.attach(node, sender(0, "/exchanges/x"));
    assert!(peer.publish(node, 0, &["a"]).ends_with("accepted"));

    assert_eq!(
        peer.request(node, "GET /bindings?src=x&dstq=q&key=a+b", &[]),
        "200"
    );
    let Value::List(listed) = peer.response() else {
        panic!("no list")
    };
    assert_eq!(listed.len(), 1);
    let listed = listed.iter().next().unwrap().as_map().unwrap();
    assert_eq!(
        listed.get("arguments"),
        Some(Value::Map(Map::of(&arguments)))
    );
    let line = format!(
        "DELETE {}",
        listed.get("location").unwrap().as_str().unwrap()
    );
    assert_eq!(peer.request(node, &line, &[]), "204");
    assert!(peer.publish(node, 0, &["b"]).ends_with("released"));
    assert_eq!(peer.request(node, "DELETE /exchanges/x", &[]), "204");
    assert_eq!(
        peer.attach(node, sender(1, "/exchanges/x")),
        "attach 1 null; detach 1 amqp:not-found"
    );
}

#[test]
fn a_bad_request_gets_a_status_and_the_pair_continues() {
    let node = &mut node();
    let mut peer = manager(node);
    let (uuid, negative) = (
        keyed(&[("n", Value::Uuid([0; 16]))]),
        keyed(&[("x-max-length", Value::Int(-1))]),
    );
    let long = "n".repeat(256);
    let (long_queue, long_exchange) = (
        format!("PUT /queues/{long}"),
        format!("PUT /exchanges/{long}"),
    );
    for (line, fields, expected) in [
        ("GET /", vec![], "400 unknown request"),
        ("DELETE /queues/q?if-empty", vec![], "400 unknown request"),
        ("GET /queues/%zz", vec![], "400 invalid percent-encoding"),
        ("PUT /queues/", vec![], "400 declare queue with empty name"),
        ("PUT /queues/a%0A", vec![], "400 Bad name"),
        (&long_queue, vec![], "400"),
        (&long_exchange, vec![], "400"),
        ("PUT /queues/amq.a", vec![], "403"),
        (
            "PUT /queues/a",
            vec![("internal", TRUE)],
            "400 unknown field 'internal'",
        ),
        (
            "PUT /queues/a",
            vec![("durable", Value::Int(1))],
            "400 the field 'durable'",
        ),
        (
            "PUT /queues/a",
            vec![("arguments", Value::Map(Map::of(&uuid)))],
            "400 unsupported argument 'n'",
        ),
        (
            "PUT /queues/a",
            vec![("arguments", Value::Map(Map::of(&negative)))],
            "409 invalid arg 'x-max-length'",
        ),
        ("DELETE /queues/a/messages", vec![], "404 no queue 'a'"),
        (
            "PUT /exchanges/x",
            vec![("type", Value::String("odd"))],
            "400 unknown exchange type",
        ),
        ("PUT /exchanges/", vec![], "403"),
        ("DELETE /exchanges/amq.topic", vec![], "403"),
        (
            "POST /bindings",
            binding("amq.direct", "a"),
            "400 no queue 'a' in vhost '/'",
        ),
        ("POST /bindings", binding("", "q"), "403"),
        (
            "GET /bindings?src=x&key=",
            vec![],
            "400 the request needs either 'dstq' or 'dste'",
        ),
    ] {
        let response = peer.request(node, line, &fields);
        assert!(response.starts_with(expected), "{line}: {response}");
    }
}

#[test]
fn a_missing_right_ends_the_session_and_a_refused_change_is_audited() {
    let node = &mut node();
    let dead_letters = keyed(&[("x-dead-letter-exchange", Value::String("forbidden"))]);
    let alternate = keyed(&[("alternate-exchange", Value::String("forbidden"))]);
    for (line, fields, audited) in [
        ("GET /queues/forbidden", vec![], ""),
        ("GET /bindings?src=forbidden&dstq=q&key=", vec![], ""),
        ("PUT /queues/forbidden", vec![], "declare queue"),
        (
            "PUT /queues/a",
            vec![("arguments", Value::Map(Map::of(&dead_letters)))],
            "declare queue",
        ),
        ("DELETE /queues/forbidden", vec![], "delete queue"),
        ("DELETE /queues/forbidden/messages", vec![], "purge queue"),
        ("PUT /exchanges/forbidden", vec![], "declare exchange"),
        (
            "PUT /exchanges/x",
            vec![("arguments", Value::Map(Map::of(&alternate)))],
            "declare exchange",
        ),
        (
            "DELETE /exchanges/forbidden",
            vec![],
            "delete exchange or topic",
        ),
        ("POST /bindings", binding("forbidden", "q"), "bind"),
        ("POST /bindings", binding("amq.direct", "forbidden"), "bind"),
        (
            "DELETE /bindings/src=forbidden;dstq=q;key=;args=",
            vec![],
            "unbind",
        ),
    ] {
        assert_eq!(
            manager(node).request(node, line, &fields),
            "end amqp:unauthorized-access",
            "{line}"
        );
        let kinds = String::from_iter(
            node.take_refused_changes()
                .iter()
                .map(|change| change.kind.name()),
        );
        assert_eq!(kinds, audited, "{line}");
    }
}

#[test]
fn a_request_that_cannot_be_answered_is_not_executed() {
    let node = &mut node();
    let mut half = Amqp10Peer::open(node);
    assert_eq!(
        half.attach(node, sender(0, "/management")),
        "attach 0 null; detach 0 amqp:invalid-field"
    );
    half.attach(node, paired(sender(REQUESTS, "/management")));
    let mut without_credit = manager(node);
    without_credit.flow(node, credit(RESPONSES, 0, 0));
    for mut peer in [half, without_credit] {
        assert_eq!(
            peer.request(node, "DELETE /queues/q", &[]),
            "end amqp:precondition-failed"
        );
    }
    assert!(node.queue_status("q").is_some());
}

#[test]
fn a_new_token_ends_the_links_that_have_lost_their_right() {
    let node = &mut node();
    let mut backend = HarnessBackend::granting(Grants::everything());
    backend.expires = Some(node.now().plus(60_000));
    node.set_backend(Some(backend));
    let mut peer = manager(node);
    peer.attach(node, receiver(0, "/queues/q"));
    assert_eq!(
        peer.request_with(node, "PUT /auth/tokens", Value::Binary(b"guest")),
        "204"
    );
    let grant = Grant {
        vhost: GrantPattern::any(),
        action: Action::Write,
        name: GrantPattern::any(),
        key: None,
    };
    node.backend().grants = Some(Grants::new(vec![grant]).unwrap());
    assert_eq!(
        peer.request_with(node, "PUT /auth/tokens", Value::Binary(b"guest")),
        "transfer 9  settled; detach 0 amqp:unauthorized-access"
    );
}

#[test]
fn a_new_token_without_an_answer_is_not_refused() {
    let node = &mut node();
    let mut backend = HarnessBackend::granting(Grants::everything());
    backend.expires = Some(node.now().plus(60_000));
    node.set_backend(Some(backend));
    let mut peer = manager(node);
    node.backend().fails_logins = true;
    let answer = peer.request_with(node, "PUT /auth/tokens", Value::Binary(b"guest"));
    assert!(answer.contains("amqp:connection:forced"), "{answer}");
}

#[test]
fn the_sections_of_a_request_may_have_any_order() {
    let node = &mut node();
    let mut peer = manager(node);
    let durable = [(Value::String("durable"), TRUE)];
    for (method, body, status) in [
        ("PUT", Value::Map(Map::of(&durable)), "201"),
        ("GET", Value::Null, "200"),
        ("DELETE", Value::Null, "200"),
        ("GET", Value::Null, "404"),
    ] {
        let mut payload = Vec::new();
        write_section(descriptor::AMQP_VALUE, body, &mut payload);
        let properties = Properties {
            subject: Some(method),
            to: Some("/queues/orders"),
            reply_to: Some("$me"),
            ..Properties::default()
        };
        properties.encode(&mut payload);
        let transfer = peer.new_transfer(REQUESTS);
        peer.transfer(node, transfer, &payload);
        let response = Message::scan(peer.messages.last().unwrap()).unwrap();
        assert_eq!(response.properties.subject, Some(status), "{method}");
    }
}
