//! Apache's tools ask about a gRPC client, which answers on its telemetry stream.

use std::io::{Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;

use grpc::proto::{self, TelemetryCommand, code};
use remoting::client::RemotingClient;
use remoting::{RemotingDecoder, RequestCode, Version};

use super::client::{GrpcCaller, framed};
use super::consume::receive;
use super::named;
use crate::control::done;
use crate::reload::configure;
use crate::server::OperatorServer;
use crate::waiting::dial;

pub fn ask(tool: &mut TcpStream, code: RequestCode, more: &[(&str, &str)]) {
    let fields = [&[("consumerGroup", "pushed"), ("clientId", "tester")], more].concat();
    let mut out = Vec::new();
    RemotingClient::new(Version::V5_3_3).request_fields(code, &fields, b"", &mut out);
    tool.write_all(&out).unwrap();
}

fn frame(tool: &mut TcpStream) -> Vec<u8> {
    let mut length = [0; 4];
    tool.read_exact(&mut length).unwrap();
    let mut frame = length.to_vec();
    frame.resize(4 + u32::from_be_bytes(length) as usize, 0);
    tool.read_exact(&mut frame[4..]).unwrap();
    frame
}

/// Header and body.
pub fn answer(tool: &mut TcpStream) -> String {
    String::from_utf8_lossy(&frame(tool)).into_owned()
}

/// With the topic `orders`. Returns the addresses of gRPC and of remoting.
pub fn start_both(dir: &Path, settings: &str) -> (OperatorServer, [SocketAddr; 2]) {
    configure(dir, settings);
    let mut server = OperatorServer::start(dir, "log", &["--grpc-port", "0"]);
    let line = server.line();
    let addresses = ["grpc=", "remoting="].map(|name| {
        let address = line
            .split_whitespace()
            .find_map(|word| word.strip_prefix(name));
        address.unwrap().parse().unwrap()
    });
    done(dir, "topic declare orders");
    (server, addresses)
}

/// Sends to queue 0 of `orders`, and returns the offset message id.
pub fn send_order(tool: &mut TcpStream, client: &mut RemotingClient, reconsumes: &str) -> String {
    let names = [
        ("a", "senders"),
        ("b", "orders"),
        ("c", "orders"),
        ("j", reconsumes),
    ];
    let numbers = ["d", "e", "f", "g", "h"].map(|name| (name, "0"));
    let (fields, mut out) = ([&names[..], &numbers[..]].concat(), Vec::new());
    client.request_fields(RequestCode::SendMessageV2, &fields, b"an order", &mut out);
    tool.write_all(&out).unwrap();
    let frame = frame(tool);
    let (_, sent) = RemotingDecoder::default().feed(&frame).unwrap().unwrap();
    assert_eq!(sent.code, 0, "{:?}", sent.remark);
    sent.ext.get("msgId").unwrap().to_string()
}

#[test]
fn tools_reach_a_consumer_until_it_ends_and_releases_its_messages() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, [at, remoting]) = start_both(dir.path(), "");
    let (mut caller, mut tool) = (GrpcCaller::new(dial(at)), dial(remoting));
    let id = send_order(&mut tool, &mut RemotingClient::new(Version::V5_3_3), "0");
    receive(&mut caller, "orders", "pushed", "");
    let subscription = proto::Subscription {
        group: named("pushed"),
        subscriptions: vec![proto::SubscriptionEntry {
            topic: named("orders"),
            expression: None,
        }],
        ..Default::default()
    };
    let settings = Some(proto::Settings {
        client_type: Some(proto::client_type::PUSH_CONSUMER),
        subscription: Some(subscription),
        ..Default::default()
    });
    caller.open(
        "Telemetry",
        &framed(&TelemetryCommand {
            settings,
            ..Default::default()
        }),
    );
    let granted = caller
        .next::<TelemetryCommand>()
        .unwrap()
        .unwrap()
        .settings
        .unwrap();
    assert_eq!(granted.backoff_policy.unwrap().max_attempts, 17);

    ask(&mut tool, RequestCode::GetConsumerConnectionList, &[]);
    assert!(answer(&mut tool).contains(r#""clientId":"tester""#));
    ask(&mut tool, RequestCode::GetConsumerRunningInfo, &[]);
    assert!(answer(&mut tool).contains(r#""topic":"orders""#));

    ask(
        &mut tool,
        RequestCode::GetConsumerRunningInfo,
        &[("jstackEnable", "true")],
    );
    let command: TelemetryCommand = caller.next().unwrap().unwrap();
    let thread_stack_trace = Some(proto::ThreadStackTrace {
        nonce: command.print_thread_stack_trace_command.unwrap().nonce,
        thread_stack_trace: Some("the stacks".into()),
    });
    caller.send(&framed(&TelemetryCommand {
        thread_stack_trace,
        ..Default::default()
    }));
    assert!(answer(&mut tool).contains(r#""jstack":"the stacks""#));

    ask(
        &mut tool,
        RequestCode::ConsumeMessageDirectly,
        &[("msgId", &id)],
    );
    let command: TelemetryCommand = caller.next().unwrap().unwrap();
    let proto::VerifyMessageCommand { nonce, message } = command.verify_message_command.unwrap();
    assert_eq!(message.unwrap().body, "an order");
    caller.send(&framed(&TelemetryCommand {
        status: Some(proto::Status::new(code::FAILED_TO_CONSUME_MESSAGE, "")),
        verify_message_result: Some(proto::VerifyMessageResult { nonce }),
        ..Default::default()
    }));
    assert!(answer(&mut tool).contains("CR_LATER"));

    assert_eq!(caller.code("NotifyClientTermination", &()), code::OK);
    ask(&mut tool, RequestCode::GetConsumerConnectionList, &[]);
    assert!(answer(&mut tool).contains("not online"));
    // It comes within one poll, long before the end of its lease.
    assert_eq!(
        receive(&mut caller, "orders", "pushed", "").delivery_attempt,
        Some(2)
    );
}
