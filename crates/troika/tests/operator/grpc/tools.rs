//! Apache's tools ask about a gRPC client, which answers on its telemetry stream.

use std::io::{Read, Write};
use std::net::TcpStream;

use grpc::proto::{self, TelemetryCommand, code};
use remoting::client::RemotingClient;
use remoting::message::OffsetMessageId;
use remoting::{RequestCode, Version};

use super::client::{GrpcCaller, framed};
use super::consume::receive;
use super::{named, order};
use crate::control::done;
use crate::relay::client::dial;
use crate::server::OperatorServer;

fn ask(tool: &mut TcpStream, code: RequestCode, more: &[(&str, &str)]) {
    let fields = [&[("consumerGroup", "pushed"), ("clientId", "tester")], more].concat();
    let mut out = Vec::new();
    RemotingClient::new(Version::V5_3_3).request_fields(code, &fields, b"", &mut out);
    tool.write_all(&out).unwrap();
}

/// Header and body.
fn answer(tool: &mut TcpStream) -> String {
    let mut length = [0; 4];
    tool.read_exact(&mut length).unwrap();
    let mut frame = vec![0; u32::from_be_bytes(length) as usize];
    tool.read_exact(&mut frame).unwrap();
    String::from_utf8_lossy(&frame).into_owned()
}

#[test]
fn tools_reach_a_consumer_until_it_ends_and_releases_its_messages() {
    let dir = tempfile::tempdir().unwrap();
    let mut server = OperatorServer::start(dir.path(), "log", &["--grpc-port", "0"]);
    let line = server.line();
    let [at, remoting] = ["grpc=", "remoting="].map(|name| {
        let address = line
            .split_whitespace()
            .find_map(|word| word.strip_prefix(name));
        address.unwrap().parse().unwrap()
    });
    done(dir.path(), "topic declare orders");
    let (mut caller, mut tool) = (GrpcCaller::new(dial(at)), dial(remoting));
    assert_eq!(caller.code("SendMessage", &order()), code::OK);
    let held = receive(&mut caller, "orders", "pushed", "");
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

    let handle = held.receipt_handle.unwrap();
    let id = OffsetMessageId {
        host: remoting,
        physical_offset: handle.rsplit(' ').next().unwrap().parse().unwrap(),
    };
    ask(
        &mut tool,
        RequestCode::ConsumeMessageDirectly,
        &[("msgId", &id.to_string())],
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
