//! RocketMQ: sends to one queue with short field names, and pulls that also commit the offset.

use front_rocketmq::{RocketmqFrontend, RocketmqSettings};
use gateway::frontend::Protocol;
use remoting::client::RemotingClient;
use remoting::{RequestCode, Version};

use crate::world::ConversationWorld;
use crate::{BATCH, BODY};

pub fn exchange_messages(count: u64) {
    let mut world = ConversationWorld::new(
        Protocol::Rocketmq,
        RocketmqFrontend::new(RocketmqSettings::default()).boxed(),
    );
    let fields = [
        ("a", "PG"),
        ("b", "T"),
        ("c", "TBW102"),
        ("d", "4"),
        ("e", "0"),
        ("f", "0"),
        ("g", "1600000000000"),
        ("h", "0"),
        (
            "i",
            "UNIQ_KEY\u{1}7F000001000018B4AAC2000000000000\u{2}WAIT\u{1}true",
        ),
    ];
    let mut client = RemotingClient::new(Version::V5_3_3);
    let mut sends = Vec::new();
    for _ in 0..BATCH {
        client.request_fields(
            RequestCode::SendMessageV2,
            &fields,
            &[b'x'; BODY],
            &mut sends,
        );
    }
    let mut batch = Vec::new();
    let mut received_bytes = 0;
    for turn in 0..count / BATCH {
        batch.clear();
        batch.extend_from_slice(&sends);
        let offset = (turn * BATCH).to_string();
        let fields = [
            ("consumerGroup", "CG"),
            ("topic", "T"),
            ("queueId", "0"),
            ("queueOffset", &offset),
            ("maxMsgNums", "32"),
            // Commits the offset, and does not wait.
            ("sysFlag", "5"),
            ("commitOffset", &offset),
            ("suspendTimeoutMillis", "0"),
            ("subscription", "*"),
            ("subVersion", "0"),
        ];
        world.forget();
        world.send(&batch);
        batch.clear();
        client.request_fields(RequestCode::PullMessage, &fields, &[], &mut batch);
        world.send(&batch);
        received_bytes += world.received().len();
    }
    let least = (count / BATCH * BATCH) as usize * BODY;
    assert!(
        received_bytes > least,
        "{received_bytes} bytes came of {least}"
    );
    world.assert_delivered(count);
    let before_last_batch = (count / BATCH - 1) * BATCH;
    assert_eq!(
        committed_offset(&mut world, &mut client),
        Some(before_last_batch)
    );
}

fn committed_offset(world: &mut ConversationWorld, client: &mut RemotingClient) -> Option<u64> {
    let fields = [("consumerGroup", "CG"), ("topic", "T"), ("queueId", "0")];
    let (mut request, mut offset) = (Vec::new(), None);
    client.request_fields(RequestCode::QueryConsumerOffset, &fields, &[], &mut request);
    world.forget();
    world.send(&request);
    let read = client.receive(world.received(), |answer| {
        let field = answer.ext.iter().find(|(name, _)| name == "offset");
        offset = field.and_then(|(_, value)| value.parse().ok());
        Ok::<_, String>(())
    });
    read.expect("the answer of the broker");
    offset
}
