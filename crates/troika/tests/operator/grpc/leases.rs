//! What becomes of messages that a consumer does not get, or gives up.

use std::io::Write;
use std::time::{Duration, Instant};

use grpc::proto::{self, code};
use remoting::client::RemotingClient;
use remoting::{RequestCode, Version};

use super::client::{GrpcCaller, framed};
use super::consume::{receive, receive_request};
use super::tools::{answer, ask, send_order, start_both};
use super::{named, order, start};
use crate::waiting::{Polling, dial};

#[test]
fn a_group_without_retry_queues_has_dead_letters_and_counts_its_own_attempts() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, [at, remoting]) = start_both(dir.path(), "");
    let (mut caller, mut tool) = (GrpcCaller::new(dial(at)), dial(remoting));
    let (mut client, mut out) = (RemotingClient::new(Version::V5_3_3), Vec::new());
    let group = br#"{"groupName":"billing","retryQueueNums":0,"retryMaxTimes":0}"#;
    client.request_fields(
        RequestCode::UpdateAndCreateSubscriptionGroup,
        &[],
        group,
        &mut out,
    );
    tool.write_all(&out).unwrap();
    assert!(answer(&mut tool).contains(r#""code":0"#));
    send_order(&mut tool, &mut client, "17");

    let first = receive(&mut caller, "orders", "billing", "");
    assert_eq!(first.delivery_attempt, Some(1));
    let forward = proto::ForwardMessageToDeadLetterQueueRequest {
        group: named("billing"),
        topic: named("orders"),
        receipt_handle: first.receipt_handle.unwrap(),
        message_id: first.message_id,
    };
    assert_eq!(
        caller.code("ForwardMessageToDeadLetterQueue", &forward),
        code::OK
    );
    for group in ["undertaker", "billing"] {
        let dead = receive(&mut caller, "%DLQ%billing", group, "");
        assert_eq!(
            (dead.delivery_attempt, dead.queue_offset),
            (Some(1), Some(0))
        );
    }
}

#[test]
fn a_cancelled_receive_uses_up_no_attempt() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, [at, remoting]) = start_both(dir.path(), "");
    let (mut caller, mut tool) = (GrpcCaller::new(dial(at)), dial(remoting));
    let mut await_waiting = |count: u32| {
        // A poll ends by itself after 20 s.
        let (deadline, polling) = (Instant::now() + Duration::from_secs(18), Polling::start());
        loop {
            let queue = [("topic", "orders"), ("queueId", "-1")];
            ask(&mut tool, RequestCode::PollingInfo, &queue);
            let info = answer(&mut tool);
            if info.contains(&format!(r#""pollingNum":"{count}""#)) {
                return;
            }
            assert!(polling.pause() && Instant::now() < deadline, "{info}");
        }
    };
    caller.open(
        "ReceiveMessage",
        &framed(&receive_request("orders", "pushed", "")),
    );
    caller.end();
    await_waiting(1);
    caller.cancel();
    await_waiting(0);
    assert_eq!(caller.code("SendMessage", &order()), code::OK);
    let got = receive(&mut caller, "orders", "pushed", "");
    assert_eq!(got.delivery_attempt, Some(1));
}

#[test]
fn a_message_whose_answer_is_not_sent_is_released() {
    let dir = tempfile::tempdir().unwrap();
    let (_server, at) = start(dir.path(), "");
    let (mut stalled, mut other) = (GrpcCaller::new(dial(at)), GrpcCaller::new(dial(at)));
    assert_eq!(stalled.code("SendMessage", &order()), code::OK);
    stalled.close_windows();
    stalled.open(
        "ReceiveMessage",
        &framed(&receive_request("orders", "pushed", "")),
    );
    stalled.end();
    stalled.await_headers();
    stalled.cancel();
    // It comes within one poll, long before the end of its lease.
    let got = receive(&mut other, "orders", "pushed", "");
    assert_eq!(got.delivery_attempt, Some(2));
}
