//! The tracker of a relayed connection. `troika/tests/operator/relay/resuming.rs` has it in a cluster.

use front_rocketmq::RemotingTracker;
use gateway::resume::{ConversationTracker, Interruption};
use remoting::client::RemotingClient;
use remoting::{Opaque, RequestCode as Code, ResponseCode, Version};

use testbed::harness_access::SIGNING_SECRET;
use testbed::rocketmq_client::{RocketmqTestClient, harness, heartbeat_body, pull_fields};

/// Opaque, code, and a pull's next offset of each frame.
fn shown(frames: &[u8]) -> Vec<String> {
    let mut lines = Vec::new();
    let read = RemotingClient::read(frames, |it| {
        let offset = it.ext.get("nextBeginOffset").unwrap_or_default();
        lines.push(format!("{} {} {offset}", it.opaque.0, it.code));
        Ok::<_, String>(())
    });
    assert_eq!(read, Ok(frames.len()));
    lines
}

/// Two heartbeats, two pulls, a pop and a send; and the answers to the first three.
fn conversation() -> (Vec<u8>, Vec<u8>) {
    let mut client = RemotingClient::new(Version::V5_3_3);
    let (mut requests, mut answers) = (Vec::new(), Vec::new());
    for _ in 0..2 {
        client.request_fields(Code::HeartBeat, &[], b"{}", &mut requests);
    }
    for offset in ["5", "7"] {
        let fields = pull_fields("T", offset, "*", "6", "15000");
        client.request_fields(Code::PullMessage, &fields, &[], &mut requests);
    }
    for code in [Code::PopMessage, Code::SendMessageV2] {
        client.request_fields(code, &[], b"x", &mut requests);
    }
    for opaque in 1..=3 {
        client.respond(Opaque(opaque), ResponseCode::Success, b"body", &mut answers);
    }
    (requests, answers)
}

#[test]
fn open_requests_are_answered_however_the_bytes_are_cut() {
    let (requests, answers) = conversation();
    let started = &requests[..11];
    for piece in 1..200 {
        let (mut tracker, mut output) = (RemotingTracker::default(), Vec::new());
        let input = [&requests, started].concat();
        input
            .chunks(piece)
            .for_each(|it| tracker.sent_by_client(it));
        // The leader ends within its third answer.
        for bytes in answers[..answers.len() - 1].chunks(piece) {
            tracker.sent_by_leader(bytes, &mut |whole| output.extend(whole));
        }
        assert!(tracker.is_worth_resuming());
        let replay = tracker.interrupt(Interruption::NextLead, &mut output);
        let expected = ["1 0 ", "2 0 ", "3 20 5", "4 20 7", "5 210 ", "6 14 "];
        assert_eq!(shown(&output), expected);
        assert_eq!(shown(replay.strip_suffix(started).unwrap()), ["2 34 "]);
    }
}

#[test]
fn no_pull_is_repeated_at_once_on_a_connection_that_closes() {
    let (mut tracker, mut output) = (RemotingTracker::default(), Vec::new());
    tracker.sent_by_client(&conversation().0);
    tracker.interrupt(Interruption::Closing, &mut output);
    assert_eq!(shown(&output)[2..5], ["3 14 5", "4 14 7", "5 14 "]);
}

#[test]
fn no_byte_of_the_leader_is_lost_in_a_damaged_stream() {
    let (requests, answers) = conversation();
    for (at, piece) in (0..answers.len()).flat_map(|at| [1, 7, 500].map(|piece| (at, piece))) {
        let (mut tracker, mut output) = (RemotingTracker::default(), Vec::new());
        let (mut requests, mut answers) = (requests.clone(), answers.clone());
        (requests[at], answers[at]) = (!requests[at], !answers[at]);
        requests
            .chunks(piece)
            .for_each(|it| tracker.sent_by_client(it));
        for bytes in answers.chunks(piece) {
            tracker.sent_by_leader(bytes, &mut |whole| output.extend(whole));
        }
        assert_eq!([&output, tracker.withheld()].concat(), answers);
        assert!(!(tracker.is_lost() && tracker.is_worth_resuming()));
    }
}

#[test]
fn a_replay_has_the_rights_of_its_signature_and_gets_no_answer() {
    let heartbeat = heartbeat_body("one", "CG", &["T"]);
    let group = [("consumerGroup", "CG"), ("clientID", "one")];
    for (secret, leaves, is_member) in [
        (SIGNING_SECRET, false, true),
        (SIGNING_SECRET, true, false),
        ("wrong", false, false),
    ] {
        let (mut client, mut requests) = (RemotingClient::new(Version::V5_3_3), Vec::new());
        client.sign_with("guest", secret);
        client.request_fields(Code::HeartBeat, &[], heartbeat.as_bytes(), &mut requests);
        if leaves {
            client.request_fields(Code::UnregisterClient, &group, &[], &mut requests);
        }
        let mut tracker = RemotingTracker::default();
        tracker.sent_by_client(&requests);

        let world = &mut harness();
        world.enable_signing();
        let mut local = RocketmqTestClient::new(world);
        local.heartbeat(world, "other", "CG", &["T"]);
        let mut resumed = RocketmqTestClient::between(world, "192.0.2.7", "10.0.0.1");
        let replay = tracker.interrupt(Interruption::NextLead, &mut Vec::new());
        world.send(resumed.session, &replay);
        assert!(resumed.take(world).iter().all(|it| it.is_request));
        let list = local.request(world, Code::GetConsumerListByGroup, &group, &[]);
        assert_eq!(
            list.text().contains("\"one\""),
            is_member,
            "{secret} {leaves}"
        );
    }
}
