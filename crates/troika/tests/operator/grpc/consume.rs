//! Receipts, dead letters and broker groups.

use std::net::{Ipv4Addr, TcpStream};
use std::process::Command;

use grpc::proto::{self, SystemProperties, code};

use super::client::GrpcCaller;
use super::{named, order, route_of, send_to, start};
use crate::control::done;
use crate::reload::configure;
use crate::server::OperatorServer;
use crate::waiting::dial;

/// For one message. The group `pushed` has push consumers.
pub fn receive_request(topic: &str, group: &str, broker: &str) -> proto::ReceiveMessageRequest {
    let broker = proto::Broker {
        name: broker.into(),
        ..Default::default()
    };
    proto::ReceiveMessageRequest {
        group: named(group),
        message_queue: Some(proto::MessageQueue {
            topic: named(topic),
            broker: Some(broker),
            ..Default::default()
        }),
        batch_size: 1,
        auto_renew: group == "pushed",
        invisible_duration: Some(proto::Duration::of_millis(3_600_000)),
        ..Default::default()
    }
}

/// Waits for one message.
pub fn receive(
    caller: &mut GrpcCaller<TcpStream>,
    topic: &str,
    group: &str,
    broker: &str,
) -> SystemProperties {
    let request = receive_request(topic, group, broker);
    assert_eq!(caller.code("ReceiveMessage", &request), code::OK);
    let response: proto::ReceiveMessageResponse = caller.next().unwrap().unwrap();
    response.message.unwrap().system_properties.unwrap()
}

fn ack(handle: &str) -> proto::AckMessageRequest {
    let entry = proto::AckMessageEntry {
        message_id: "id-1".into(),
        receipt_handle: handle.into(),
    };
    proto::AckMessageRequest {
        group: named("billing"),
        topic: named("orders"),
        entries: vec![entry],
    }
}

#[test]
fn only_the_current_receipt_settles_a_message() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, at) = start(dir.path(), "");
    let (mut caller, mut other) = (GrpcCaller::new(dial(at)), GrpcCaller::new(dial(at)));
    assert_eq!(caller.code("SendMessage", &order()), code::OK);
    let first = receive(&mut caller, "orders", "billing", "")
        .receipt_handle
        .unwrap();
    let mut parts = Vec::from_iter(first.split(' ').map(str::to_owned));
    parts[1].push('0');
    let forged = parts.join(" ");
    let dead_letter = |handle: &str| proto::ForwardMessageToDeadLetterQueueRequest {
        group: named("billing"),
        topic: named("orders"),
        receipt_handle: handle.into(),
        message_id: "id-1".into(),
    };
    let forward = "ForwardMessageToDeadLetterQueue";
    for handle in ["", "receipt", &forged, &format!("{first} 4096")] {
        assert_eq!(
            other.code("AckMessage", &ack(handle)),
            code::INVALID_RECEIPT_HANDLE,
            "{handle}"
        );
        assert_eq!(
            other.code(forward, &dead_letter(handle)),
            code::INVALID_RECEIPT_HANDLE,
            "{handle}"
        );
    }
    let release = proto::ChangeInvisibleDurationRequest {
        group: named("billing"),
        topic: named("orders"),
        receipt_handle: first.clone(),
        invisible_duration: Some(proto::Duration::of_millis(50)),
        ..Default::default()
    };
    assert_eq!(other.code("ChangeInvisibleDuration", &release), code::OK);
    let again = receive(&mut caller, "orders", "billing", "");
    assert_eq!(again.delivery_attempt, Some(2));
    assert_eq!(
        other.code("AckMessage", &ack(&first)),
        code::INVALID_RECEIPT_HANDLE
    );
    assert_eq!(
        other.code(forward, &dead_letter(&again.receipt_handle.unwrap())),
        code::OK
    );
    let dead = receive(&mut caller, "%DLQ%billing", "undertaker", "");
    assert_eq!(dead.dead_letter_queue.unwrap().topic, "orders");
}

#[test]
fn one_connection_serves_all_broker_groups_and_keeps_the_order() {
    let dir = tempfile::tempdir().unwrap();
    // The groups need fixed ports, so the address is one of this process alone.
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let ip = Ipv4Addr::new(127, 80 + high % 16, middle, low);
    let settings = format!("listeners.bind = '{ip}'\nbroker.groups = ['broker-a', 'broker-b']");
    configure(dir.path(), &settings);
    let mut serve = Command::new(env!("CARGO_BIN_EXE_troika"));
    serve
        .current_dir(&dir)
        .args(["serve", "--data-dir", "data"]);
    let mut server = OperatorServer::of(serve, dir.path().join("log"));
    let at = (server.ready().ip(), 8081);
    done(dir.path(), "topic declare orders");
    done(dir.path(), "group declare billing --ordered true");
    let mut caller = GrpcCaller::new(dial(at));
    let route: proto::QueryRouteResponse = caller.call("QueryRoute", &route_of("orders"));
    assert_eq!(
        route.message_queues[15].broker.as_ref().unwrap().name,
        "broker-b"
    );
    let assignment = proto::QueryAssignmentRequest {
        topic: named("orders"),
        group: named("billing"),
        endpoints: None,
    };
    let assigned: proto::QueryAssignmentResponse = caller.call("QueryAssignment", &assignment);
    assert_eq!(assigned.assignments.len(), 16);
    // Guava's hash puts this message group into queue 12 of 16.
    for id in ["first", "second"] {
        let fifo = send_to("orders", b"x", |system| {
            (system.message_id, system.message_group) = (id.into(), Some("customer-2".into()));
        });
        assert_eq!(caller.code("SendMessage", &fifo), code::OK);
    }
    for id in ["first", "second"] {
        let got = receive(&mut caller, "orders", "billing", "broker-b");
        assert_eq!((&*got.message_id, got.queue_id), (id, 12 - 8));
        assert_eq!(
            caller.code("AckMessage", &ack(&got.receipt_handle.unwrap())),
            code::OK
        );
    }
}
