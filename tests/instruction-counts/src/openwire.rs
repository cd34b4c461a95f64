//! OpenWire: sends with a response, a consumer with prefetch, and standard acknowledgements of
//! ranges.

use front_openwire::{OpenwireFrontend, OpenwireSettings};
use gateway::frontend::{Frontend, Protocol};
use openwire::client::OpenwireClient;
use openwire::{
    AckType, BaseCommand, ConsumerInfo, Destination, Message, MessageAck, MessageId, MessageKind,
    OpenwireCommand, ProducerInfo, WireFormatOptions,
};

use crate::world::ConversationWorld;
use crate::{BATCH, BODY, patch, places};

/// Placeholders for message numbers in templates.
const FIRST: u64 = 0x7a7b_7c7d_7e7f_0102;
const LAST: u64 = 0x7a7b_7c7d_7e7f_0304;

pub fn frontend() -> Box<dyn Frontend> {
    let settings = OpenwireSettings {
        broker_name: "localhost".into(),
        broker_id: "ID:troika-1".into(),
        advertised_ip: None,
        frame_bytes_max: OpenwireSettings::FRAME_BYTES_MAX,
        provider_version: "5.18.3".into(),
        openwire: Default::default(),
        networks: Default::default(),
    };
    OpenwireFrontend::new(settings, Default::default()).boxed()
}

pub fn exchange_messages(count: u64) {
    let mut world = ConversationWorld::new(Protocol::Openwire, frontend());
    // Loose encoding without cache, so that frames differ only in their numbers.
    let options = WireFormatOptions {
        tight_encoding_enabled: false,
        cache_enabled: false,
        stack_trace_enabled: false,
        ..WireFormatOptions::broker("5.18.3", "conversation", 104_857_600)
    };
    let mut out = Vec::new();
    let mut client = OpenwireClient::connect("ID:conversation-1", options, &mut out);
    world.send(&out);
    let read = client.receive(world.received(), &mut out, |_, _, _| Ok::<_, String>(()));
    read.expect("the options of the broker");
    let sender = &mut client.sender;
    let (producer_id, consumer_id) = (sender.producer_id(1), sender.consumer_id(1));
    let queue = Destination::queue("q");
    out.clear();
    sender.register("guest", "guest", &mut out);
    let producer = ProducerInfo {
        producer_id: Some(producer_id.clone()),
        destination: Some(queue.clone()),
        ..ProducerInfo::default()
    };
    sender.request(OpenwireCommand::ProducerInfo(producer), &mut out);
    let consumer = ConsumerInfo {
        consumer_id: Some(consumer_id.clone()),
        destination: Some(queue.clone()),
        prefetch_size: 1000,
        ..ConsumerInfo::default()
    };
    sender.request(OpenwireCommand::ConsumerInfo(consumer), &mut out);
    world.send(&out);
    let message_id = |number: u64| {
        Some(MessageId {
            producer_id: Some(producer_id.clone()),
            producer_sequence_id: number as i64,
            ..MessageId::default()
        })
    };
    let ack = MessageAck {
        destination: Some(queue.clone()),
        consumer_id: Some(consumer_id),
        ack_type: AckType::Standard.to_wire(),
        first_message_id: message_id(FIRST),
        last_message_id: message_id(LAST),
        message_count: BATCH as i32,
        ..MessageAck::default()
    };
    let message = Message {
        base: BaseCommand::request(5),
        kind: MessageKind::Bytes,
        producer_id: Some(producer_id.clone()),
        destination: Some(queue.clone()),
        message_id: message_id(FIRST),
        persistent: true,
        priority: 4,
        timestamp: 1,
        content: Some(vec![b'x'; BODY].into()),
        ..Message::default()
    };
    let mut batch = Vec::new();
    sender.encode(&OpenwireCommand::MessageAck(ack), &mut batch);
    let (ack_first, ack_last) = (places(&batch, FIRST), places(&batch, LAST));
    let acks_end = batch.len();
    for _ in 0..BATCH {
        sender.encode(&OpenwireCommand::Message(message.clone()), &mut batch);
    }
    let numbers: Vec<usize> = places(&batch, FIRST)
        .into_iter()
        .filter(|at| *at >= acks_end)
        .collect();
    assert_eq!(
        (ack_first.len(), ack_last.len(), numbers.len() as u64),
        (1, 1, BATCH)
    );
    let mut received_bytes = 0;
    for turn in 0..count / BATCH {
        let next = turn * BATCH + 1;
        patch(&mut batch, &ack_first, next.saturating_sub(BATCH));
        patch(&mut batch, &ack_last, next - 1);
        for (number, at) in (next..).zip(&numbers) {
            patch(&mut batch, &[*at], number);
        }
        // The first batch has nothing to acknowledge.
        let from = if turn == 0 { acks_end } else { 0 };
        world.forget();
        world.send(&batch[from..]);
        received_bytes += world.received().len();
    }
    let least = (count / BATCH * BATCH) as usize * BODY;
    assert!(
        received_bytes > least,
        "{received_bytes} bytes came of {least}"
    );
    world.assert_acknowledged(count);
}
