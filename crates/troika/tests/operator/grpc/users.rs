//! Several users and clients on one connection.

use std::io::Write;
use std::net::TcpStream;

use grpc::proto::{self, TelemetryCommand, code};
use remoting::client::RemotingClient;
use remoting::message::OffsetMessageId;
use remoting::{RequestCode, Version};

use super::client::{GrpcCaller, framed};
use super::tools::{answer, send_order, start_both};
use super::{named, producer_settings, send_to, start};
use crate::control::done;
use crate::waiting::dial;

const USERS: &str = "access.anonymous_networks = '10.9.0.0/16'\n\
    [[users]]\nname = 'ann'\npassword = 'a long password'\nsecret_key = 'a signing secret'\n\
    [[users]]\nname = 'bob'\npassword = 'another password'\nsecret_key = 'another secret'\n";
const ANN: (&str, &str) = ("ann", "3198B69F49B3C84AE395AD7BD6C42754111F3074");
const BOB: (&str, &str) = ("bob", "F62F2458C7FBD6D31718A824493AC567D22BF5E4");

fn act_as(caller: &mut GrpcCaller<TcpStream>, (user, signature): (&str, &str), id: &str) {
    let authorization = format!("MQv2-HMAC-SHA1 Credential={user}, Signature={signature}");
    caller.headers = vec![
        ("x-mq-client-id", id.into()),
        ("authorization", authorization),
        ("x-mq-date-time", "20260101T000000Z".into()),
    ];
}

fn is_granted(caller: &mut GrpcCaller<TcpStream>, settings: &[u8]) -> bool {
    caller.open("Telemetry", settings);
    caller.next::<TelemetryCommand>().unwrap().is_some()
}

#[test]
fn only_a_producer_that_may_send_a_half_message_is_asked_about_it() {
    let dir = tempfile::tempdir().unwrap();
    let checks = "rocketmq.transaction_timeout_ms = 1000\nrocketmq.transaction_check_interval_ms = 1000\n\
                  rocketmq.transaction_check_max = 1000";
    let (_server, at) = start(dir.path(), &format!("{checks}\n{USERS}"));
    done(dir.path(), "rabbitmqctl set_permissions bob none none none");
    let [mut alone, mut shared, mut sender] = [(); 3].map(|()| GrpcCaller::new(dial(at)));
    act_as(&mut alone, BOB, "alone");
    assert!(is_granted(&mut alone, &producer_settings()));
    for (user, id) in [(BOB, "first"), (ANN, "second")] {
        act_as(&mut shared, user, id);
        assert!(is_granted(&mut shared, &producer_settings()));
    }
    let half = send_to("orders", b"half", |system| {
        system.message_type = proto::message_type::TRANSACTION
    });
    act_as(&mut sender, ANN, "sender");
    assert_eq!(sender.code("SendMessage", &half), code::OK);
    for _ in 0..2 {
        let command: TelemetryCommand = shared.next().unwrap().unwrap();
        assert!(command.recover_orphaned_transaction_command.is_some());
    }
    // No check precedes the answer.
    alone.send(&producer_settings());
    let command: TelemetryCommand = alone.next().unwrap().unwrap();
    assert!(command.settings.is_some());
}

#[test]
fn a_client_id_belongs_to_the_user_of_its_settings() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, at) = start(dir.path(), USERS);
    let mut caller = GrpcCaller::new(dial(at));
    act_as(&mut caller, ANN, "hers");
    assert!(is_granted(&mut caller, &producer_settings()));
    act_as(&mut caller, (ANN.0, BOB.1), "hers");
    assert!(!is_granted(&mut caller, &[]), "it ends before any command");
    act_as(&mut caller, BOB, "hers");
    assert!(!is_granted(&mut caller, &producer_settings()));
    for method in ["Heartbeat", "NotifyClientTermination"] {
        assert_eq!(caller.code(method, &()), code::UNRECOGNIZED_CLIENT_TYPE);
    }
    act_as(&mut caller, ANN, "hers");
    assert_eq!(caller.code("Heartbeat", &()), code::OK);
}

#[test]
fn a_request_continues_as_its_own_user() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, [_, remoting]) = start_both(dir.path(), USERS);
    done(dir.path(), "rabbitmqctl set_permissions bob his his his");
    let [mut ann, mut bob] = [("ann", "a signing secret"), ("bob", "another secret")].map(|keys| {
        let mut client = RemotingClient::new(Version::V5_3_3);
        client.sign_with(keys.0, keys.1);
        client
    });
    let mut tool = dial(remoting);
    let id: OffsetMessageId = send_order(&mut tool, &mut ann, "0").parse().unwrap();
    let offset = id.physical_offset.to_string();
    let fields = [
        ("offset", &*offset),
        ("group", "his"),
        ("delayLevel", "0"),
        ("topic", "orders"),
    ];
    // The first request creates the group, so that the second one does not wait for it.
    let back = RequestCode::ConsumerSendMsgBack;
    for code in [back, back, RequestCode::ViewMessageById] {
        let mut out = Vec::new();
        bob.request_fields(code, &fields, b"", &mut out);
        ann.oneway(
            RequestCode::GetMaxOffset,
            &[("topic", "orders"), ("queueId", "0")],
            b"",
            &mut out,
        );
        tool.write_all(&out).unwrap();
        let refusal = answer(&mut tool);
        assert!(
            refusal.contains("no permission on the topic of the message"),
            "{refusal}"
        );
    }
}

#[test]
fn settings_are_kept_only_within_the_limits() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, at) = start(dir.path(), "");
    let with_tags = |count: usize| {
        let entry = proto::SubscriptionEntry {
            topic: named("orders"),
            expression: Some(proto::FilterExpression {
                r#type: proto::filter_type::TAG,
                expression: "a||".repeat(count),
            }),
        };
        let settings = proto::Settings {
            client_type: Some(proto::client_type::PUSH_CONSUMER),
            subscription: Some(proto::Subscription {
                group: named("billing"),
                subscriptions: vec![entry],
                ..Default::default()
            }),
            ..Default::default()
        };
        framed(&TelemetryCommand {
            settings: Some(settings),
            ..Default::default()
        })
    };
    let mut caller = GrpcCaller::new(dial(at));
    assert!(!is_granted(&mut caller, &with_tags(40_000)));
    assert_eq!(
        caller.code("Heartbeat", &()),
        code::UNRECOGNIZED_CLIENT_TYPE
    );
    // Each takes 32 bytes for a tag, which is 250 KB.
    let granted = (0..40).take_while(|number| {
        caller.headers[0].1 = format!("client-{number}");
        is_granted(&mut caller, &with_tags(8000))
    });
    assert_eq!(granted.count(), 32);
    caller.headers[0].1 = "client-0".into();
    assert_eq!(caller.code("NotifyClientTermination", &()), code::OK);
    assert!(is_granted(&mut caller, &with_tags(8000)));
}
