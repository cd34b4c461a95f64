//! Who may do what, through which door: each operation with each kind of user. `access.txt` has the
//! table. [`routes`](crate::routes) has one of all routes of the HTTP API.
//!
//! The control socket has no users: only the owner of the data directory can open it.

use std::fs;
use std::io::{Read, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::atomic::{AtomicU32, Ordering};

use amqp::client::{AmqpClient, AmqpClientOptions, PLAIN, publish};
use amqp::{AmqpEvent, ChannelNumber, Method, TableRef, encode};
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use openwire::client::{OpenwireClient, OpenwireSender};
use openwire::{
    ConnectionError, ConsumerInfo, Destination, DestinationInfo, ExceptionClass, ExceptionResponse,
    Message, MessageId, MessageKind, OpenwireCommand, ProducerInfo, Throwable, WireFormatOptions,
};
use remoting::client::RemotingClient;
use remoting::{RequestCode, ResponseCode, Version};

use crate::control::done;
use crate::http::{call, send};
use crate::server::OperatorServer;
use crate::waiting::dial;

/// Names, tags, and permissions in the virtual host: to configure, write and read.
pub const USERS: [(&str, &str, &str); 10] = [
    ("stranger", "", ""),
    ("outsider", "", ""),
    ("creator", "", "c"),
    ("writer", "", "w"),
    ("reader", "", "r"),
    ("member", "", "cwr"),
    ("manager", "management", "cwr"),
    ("observer", "monitoring", ""),
    ("politician", "policymaker", "cwr"),
    ("root", "administrator", ""),
];
/// The only one whose password is wrong.
const STRANGER: &str = "stranger";
const PASSWORD: &str = "sesame";
const SECRET: &str = "signing";

pub fn password(user: &str) -> &'static str {
    match user {
        STRANGER => "wrong",
        _ => PASSWORD,
    }
}

fn amqp(at: SocketAddr, user: &str, request: &Method<'_>) -> bool {
    amqp_with(at, [user, password(user)], request)
}

/// Opens a connection and a channel, and sends a request. Whether all of that was permitted.
pub fn amqp_with(at: SocketAddr, [user, password]: [&str; 2], request: &Method<'_>) -> bool {
    let (mut stream, mut out) = (dial(at), Vec::new());
    let options = AmqpClientOptions {
        user: user.into(),
        password: password.into(),
        ..AmqpClientOptions::default()
    };
    let mut client = AmqpClient::connect(options, &mut out);
    let (mut outcome, mut is_sent, mut buffer) = (None, false, vec![0; 64 << 10]);
    while outcome.is_none() {
        if client.is_open() && !is_sent {
            is_sent = true;
            let channel = ChannelNumber(1);
            encode::method(&mut out, channel, &Method::ChannelOpen);
            encode::method(&mut out, channel, &Method::ConfirmSelect { nowait: true });
            match request {
                Method::BasicPublish { .. } => {
                    client.content(channel, request, &PLAIN, b"x", &mut out);
                }
                request => encode::method(&mut out, channel, request),
            }
        }
        stream.write_all(&out).unwrap();
        out.clear();
        let count = stream.read(&mut buffer).unwrap_or(0);
        if count == 0 {
            return false;
        }
        let read = client.receive(&buffer[..count], &mut out, |event, _| {
            match event {
                AmqpEvent::Content(_) => outcome = Some(true),
                AmqpEvent::Method { method, .. } => match method {
                    Method::ConnectionStart { .. }
                    | Method::ConnectionTune { .. }
                    | Method::ConnectionOpenOk
                    | Method::ChannelOpenOk => {}
                    Method::ChannelClose { .. } | Method::ConnectionClose { .. } => {
                        outcome = Some(false);
                    }
                    _ => outcome = Some(true),
                },
                _ => {}
            }
            Ok::<_, String>(())
        });
        read.unwrap();
    }
    outcome == Some(true)
}

fn openwire(
    at: SocketAddr,
    user: &str,
    requests: impl Fn(&OpenwireSender) -> Vec<OpenwireCommand<'static>>,
) -> bool {
    let outcome = openwire_with(at, [user, password(user)], requests);
    let security = ExceptionClass::Security.java_name();
    if let Err(refusal) = &outcome {
        assert_eq!(refusal.class, Some(security.into()), "{user}: {refusal:?}");
    }
    outcome.is_ok()
}

/// Logs in and sends these requests. Returns the first refusal.
pub fn openwire_with(
    at: SocketAddr,
    [user, password]: [&str; 2],
    requests: impl Fn(&OpenwireSender) -> Vec<OpenwireCommand<'static>>,
) -> Result<(), Throwable> {
    // A process that another test starts has a copy of each socket for a moment. So an earlier connection can still
    // be open, and the server would refuse its id to another user.
    static CONNECTIONS: AtomicU32 = AtomicU32::new(0);
    let id = format!("ID:access-{}", CONNECTIONS.fetch_add(1, Ordering::Relaxed));
    let options = WireFormatOptions {
        tight_encoding_enabled: false,
        cache_enabled: false,
        ..WireFormatOptions::broker("5.18.3", "access", 104_857_600)
    };
    let (mut stream, mut out) = (dial(at), Vec::new());
    let mut client = OpenwireClient::connect(id.as_str(), options, &mut out);
    let (mut last, mut outcome, mut buffer) = (None, None, vec![0; 64 << 10]);
    loop {
        if let Some(outcome) = outcome {
            return outcome;
        }
        stream.write_all(&out).unwrap();
        out.clear();
        let count = stream.read(&mut buffer).unwrap();
        assert!(count > 0, "{user}: closed without an answer");
        let read = client.receive(&buffer[..count], &mut out, |command, sender, out| {
            match command {
                OpenwireCommand::WireFormatInfo(_) => {
                    let mut id = sender.register(user, password, out);
                    for request in requests(sender) {
                        id = sender.request(request, out);
                    }
                    last = Some(id);
                }
                OpenwireCommand::Response(response) if Some(response.correlation_id) == last => {
                    outcome.get_or_insert(Ok(()));
                }
                OpenwireCommand::ExceptionResponse(ExceptionResponse { exception, .. })
                | OpenwireCommand::ConnectionError(ConnectionError { exception, .. })
                    if !matches!(outcome, Some(Err(_))) =>
                {
                    outcome = Some(Err(*exception.unwrap()));
                }
                _ => {}
            }
            Ok::<_, String>(())
        });
        read.unwrap();
    }
}

fn send_jms(sender: &OpenwireSender) -> Vec<OpenwireCommand<'static>> {
    let producer_id = Some(sender.producer_id(1));
    let producer = ProducerInfo {
        producer_id: producer_id.clone(),
        ..ProducerInfo::default()
    };
    let message = Message {
        kind: MessageKind::Bytes,
        producer_id: producer_id.clone(),
        destination: Some(Destination::queue("q")),
        message_id: Some(MessageId {
            producer_id,
            producer_sequence_id: 1,
            ..MessageId::default()
        }),
        ..Message::default()
    };
    vec![
        OpenwireCommand::ProducerInfo(producer),
        OpenwireCommand::Message(message),
    ]
}

fn consume_jms(sender: &OpenwireSender) -> Vec<OpenwireCommand<'static>> {
    vec![OpenwireCommand::ConsumerInfo(ConsumerInfo {
        consumer_id: Some(sender.consumer_id(1)),
        destination: Some(Destination::queue("q")),
        ..ConsumerInfo::default()
    })]
}

fn create_jms(_: &OpenwireSender) -> Vec<OpenwireCommand<'static>> {
    vec![OpenwireCommand::DestinationInfo(DestinationInfo {
        destination: Some(Destination::queue("new")),
        operation_type: DestinationInfo::ADD,
        ..DestinationInfo::default()
    })]
}

const SEND_ROCKETMQ: &[(&str, &str)] = &[
    ("a", "PG"),
    ("b", "T"),
    ("c", "TBW102"),
    ("d", "4"),
    ("e", "0"),
    ("f", "0"),
    ("g", "1600000000000"),
    ("h", "0"),
    ("i", "WAIT\u{1}true"),
];
const RESET_ROCKETMQ: &[(&str, &str)] = &[
    ("topic", "T"),
    ("group", "G"),
    ("timestamp", "0"),
    ("isForce", "true"),
];
const DELETE_ROCKETMQ: &[(&str, &str)] = &[("topic", "none")];
const PULL_ROCKETMQ: &[(&str, &str)] = &[
    ("consumerGroup", "G"),
    ("topic", "T"),
    ("queueId", "0"),
    ("queueOffset", "0"),
    ("maxMsgNums", "1"),
    ("sysFlag", "4"),
    ("commitOffset", "0"),
    ("suspendTimeoutMillis", "0"),
    ("subscription", "*"),
    ("subVersion", "0"),
];

/// Sends a signed request. Whether it was permitted.
fn rocketmq(at: SocketAddr, user: &str, code: RequestCode, fields: &[(&str, &str)]) -> bool {
    let (mut stream, mut out) = (dial(at), Vec::new());
    let mut client = RemotingClient::new(Version::V5_3_3);
    let secret = if user == STRANGER { "wrong" } else { SECRET };
    client.sign_with(user, secret);
    client.request_fields(code, fields, b"x", &mut out);
    stream.write_all(&out).unwrap();
    let (mut outcome, mut buffer) = (None, vec![0; 64 << 10]);
    while outcome.is_none() {
        let count = stream.read(&mut buffer).unwrap_or(0);
        if count == 0 {
            return false;
        }
        let read = client.receive(&buffer[..count], |command| {
            let refused = ResponseCode::NoPermission.to_wire();
            if command.is_response() {
                outcome = Some(command.code != refused);
            }
            Ok::<_, String>(())
        });
        read.unwrap();
    }
    outcome == Some(true)
}

fn http(at: SocketAddr, user: &str, request: &str, body: &str) -> bool {
    let login = BASE64.encode(format!("{user}:{}", password(user)));
    let (method, path) = request.split_once(' ').unwrap();
    let status = call(at, &login, method, path, body).status;
    assert!(
        [200, 201, 204, 401, 404].contains(&status),
        "{user} {request}: {status}"
    );
    status < 400
}

/// Jolokia's answers have a status of their own.
fn activemq(at: SocketAddr, user: &str, request: &str, body: &str) -> bool {
    let login = BASE64.encode(format!("{user}:{}", password(user)));
    let (method, path) = request.split_once(' ').unwrap();
    let request = format!(
        "{method} /api{path} HTTP/1.1\r\nHost: localhost\r\nOrigin: http://localhost\r\n\
         Connection: close\r\nAuthorization: Basic {login}\r\nContent-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let reply = send(at, request.as_bytes());
    let has_answer = path.starts_with("/jolokia") && reply.status == 200;
    reply.status < 400 && (!has_answer || reply.json()["status"] == 200)
}

/// An operation, and whether a user may do it.
type TriedOperation<'a> = (&'a str, Box<dyn Fn(&str) -> bool + 'a>);

fn operations<'a>(address: impl Fn(&str) -> SocketAddr) -> Vec<TriedOperation<'a>> {
    let mut all: Vec<TriedOperation<'a>> = Vec::new();
    let at = address("amqp");
    let arguments = TableRef::EMPTY;
    let requests = [
        ("amqp enter", Method::ConfirmSelect { nowait: false }),
        (
            "amqp declare",
            Method::QueueDeclare {
                queue: "new",
                passive: false,
                durable: true,
                exclusive: false,
                auto_delete: false,
                nowait: false,
                arguments,
            },
        ),
        ("amqp publish", publish("", "q")),
        (
            "amqp get",
            Method::BasicGet {
                queue: "q",
                no_ack: true,
            },
        ),
        (
            "amqp purge",
            Method::QueuePurge {
                queue: "q",
                nowait: false,
            },
        ),
        (
            "amqp declare exchange",
            Method::ExchangeDeclare {
                exchange: "new",
                kind: "topic",
                passive: false,
                durable: true,
                auto_delete: false,
                internal: false,
                nowait: false,
                arguments,
            },
        ),
        (
            "amqp bind",
            Method::QueueBind {
                queue: "q",
                exchange: "amq.direct",
                routing_key: "k",
                nowait: false,
                arguments,
            },
        ),
        (
            "amqp delete",
            Method::QueueDelete {
                queue: "new",
                if_unused: false,
                if_empty: false,
                nowait: false,
            },
        ),
    ];
    for (name, request) in requests {
        all.push((name, Box::new(move |user| amqp(at, user, &request))));
    }
    let at = address("openwire");
    all.push((
        "jms enter",
        Box::new(move |user| openwire(at, user, |_| Vec::new())),
    ));
    all.push((
        "jms send",
        Box::new(move |user| openwire(at, user, send_jms)),
    ));
    all.push((
        "jms consume",
        Box::new(move |user| openwire(at, user, consume_jms)),
    ));
    all.push((
        "jms create queue",
        Box::new(move |user| openwire(at, user, create_jms)),
    ));
    let at = address("remoting");
    for (name, code, fields) in [
        ("rocketmq send", RequestCode::SendMessageV2, SEND_ROCKETMQ),
        ("rocketmq pull", RequestCode::PullMessage, PULL_ROCKETMQ),
        (
            "rocketmq reset group",
            RequestCode::InvokeBrokerToResetOffset,
            RESET_ROCKETMQ,
        ),
        (
            "rocketmq delete topic",
            RequestCode::DeleteTopicInBroker,
            DELETE_ROCKETMQ,
        ),
    ] {
        all.push((name, Box::new(move |user| rocketmq(at, user, code, fields))));
    }
    let at = address("management");
    let policy = r#"{"pattern":"^none$","definition":{"max-length":5}}"#;
    let message =
        r#"{"properties":{},"routing_key":"q","payload":"x","payload_encoding":"string"}"#;
    let get = r#"{"count":1,"ackmode":"ack_requeue_true","encoding":"auto"}"#;
    for (name, request, body) in [
        ("http look at queue", "GET /queues/%2F/q", ""),
        ("http declare", "PUT /queues/%2F/new", "{}"),
        (
            "http publish",
            "POST /exchanges/%2F/amq.default/publish",
            message,
        ),
        ("http get", "POST /queues/%2F/q/get", get),
        ("http purge", "DELETE /queues/%2F/q/contents", ""),
        ("http look at node", "GET /nodes", ""),
        ("http set policy", "PUT /policies/%2F/p", policy),
        (
            "http set operator policy",
            "PUT /operator-policies/%2F/p",
            policy,
        ),
        (
            "http set limit",
            "PUT /vhost-limits/%2F/max-queues",
            r#"{"value":-1}"#,
        ),
        ("http add virtual host", "PUT /vhosts/v", "{}"),
        (
            "http add user",
            "PUT /users/u",
            r#"{"tags":"","password":"x"}"#,
        ),
        ("http export", "GET /definitions", ""),
        ("http settings", "GET /config/effective", ""),
        ("http log", "GET /troika/log", ""),
        (
            "http declare topic",
            "PUT /troika/topics/%2F/T",
            r#"{"queues":1}"#,
        ),
        ("http peek", "GET /troika/messages/%2F/q", ""),
        (
            "http move",
            "POST /troika/messages/%2F/q/move",
            r#"{"to":"spare","selection":{"id":"none"}}"#,
        ),
        (
            "http delete message",
            "POST /troika/messages/%2F/q/delete",
            r#"{"selection":{"id":"none"}}"#,
        ),
        ("http find message", "GET /troika/messages?id=none", ""),
        ("http changes", "GET /troika/changes", ""),
        ("troika --profile", "POST /troika/control", "\"status\""),
    ] {
        all.push((name, Box::new(move |user| http(at, user, request, body))));
    }
    let at = address("activemq_api");
    let queue = "org.apache.activemq:type=Broker,brokerName=localhost,destinationType=Queue,\
                 destinationName=q";
    for (name, request, body) in [
        (
            "activemq read queue",
            format!("GET /jolokia/read/{queue}/QueueSize"),
            "",
        ),
        (
            "activemq purge",
            format!("GET /jolokia/exec/{queue}/purge()"),
            "",
        ),
        ("activemq send", "POST /message/q?type=queue".into(), "x"),
        (
            "activemq take",
            "GET /message/q?type=queue&readTimeout=1".into(),
            "",
        ),
    ] {
        all.push((
            name,
            Box::new(move |user| activemq(at, user, &request, body)),
        ));
    }
    all
}

pub fn add_user(dir: &Path, (name, tags, permissions): (&str, &str, &str)) {
    done(dir, &format!("user add {name} --password={PASSWORD}"));
    done(dir, &format!("user secret-key {name} --key={SECRET}"));
    if !tags.is_empty() {
        done(dir, &format!("user tags {name} {tags}"));
    }
    if !permissions.is_empty() {
        let pattern = |of: char| if permissions.contains(of) { ".*" } else { "^$" };
        let [configure, write, read] = ['c', 'w', 'r'].map(pattern);
        done(
            dir,
            &format!("permission set {name} {configure} {write} {read}"),
        );
    }
}

#[test]
fn each_door_permits_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let dir = dir.path();
    // Without a configured user, some clients need no password.
    let configured = "[[users]]\nname = \"first\"\npassword = \"x\"\n";
    fs::write(dir.join("troika.toml"), configured).unwrap();
    let mut server = OperatorServer::start(dir, "log", &[]);
    let line = server.line();
    let address = |listener: &str| {
        let listener = format!("{listener}=");
        let found = line
            .split_whitespace()
            .find_map(|word| word.strip_prefix(&*listener));
        found.unwrap_or_else(|| panic!("{line}")).parse().unwrap()
    };
    USERS.into_iter().for_each(|user| add_user(dir, user));
    done(dir, "queue declare q");
    done(dir, "queue declare spare");
    done(dir, "topic declare T --queues=1");
    let mut table = format!("{:26}", "");
    USERS
        .iter()
        .for_each(|(name, ..)| table += &format!("{name:11}"));
    for (name, is_permitted) in operations(address) {
        table = format!("{}\n{name:26}", table.trim_end());
        for (user, ..) in USERS {
            let cell = if is_permitted(user) { "yes" } else { "-" };
            table += &format!("{cell:11}");
        }
    }
    let table = format!("{}\n", table.trim_end());
    assert_eq!(table, include_str!("access.txt"), "found:\n{table}");
}
