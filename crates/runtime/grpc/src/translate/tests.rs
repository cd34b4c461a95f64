#[path = "../../../../../fuzz/targets/grpc_requests.rs"]
mod grpc_requests;

use bytes::Bytes;
use http_types::HeaderMap;
use prost::Message as _;
use remoting::body::{GrpcDescription, QueueData, SubscriptionGroupConfig};
use remoting::header::pop::PopMessageResponse;
use remoting::message::RemotingRecord;
use remoting::{
    FrameWriter, Opaque, Prefix, RemotingDecoder, ResponseCode, Serialization, Version,
};

use super::metadata::CallMetadata;
use super::receipt::PopReceipt;
use super::receive::{PopPlan, PoppedMessage, ReceiveDeadline};
use super::{decode, message, route, send};
use crate::proto::*;

fn sent(change: impl FnOnce(&mut Message, &mut SystemProperties)) -> SendMessageRequest {
    let mut message = Message {
        topic: Some(Resource::named("orders")),
        body: "abc".into(),
        ..Message::default()
    };
    let mut system = SystemProperties {
        message_id: "id".into(),
        ..SystemProperties::default()
    };
    change(&mut message, &mut system);
    message.system_properties = Some(system);
    let messages = vec![message];
    SendMessageRequest { messages }
}

fn pairs(key: &str, value: &str) -> Vec<UserPropertiesEntry> {
    let (key, value) = (key.to_owned(), value.to_owned());
    vec![UserPropertiesEntry { key, value }]
}

fn record(properties: &str, reconsume_times: i32) -> RemotingRecord<'_> {
    RemotingRecord {
        body_crc: 0,
        queue_id: 3,
        flag: 0,
        queue_offset: 5,
        physical_offset: 4096,
        sys_flag: 0,
        born_timestamp: 1500,
        born_host: ([10, 0, 0, 1], 1).into(),
        store_timestamp: 2000,
        store_host: ([10, 0, 0, 2], 2).into(),
        reconsume_times,
        prepared_transaction_offset: 0,
        body: b"abc",
        topic: "orders",
        properties,
    }
}

#[test]
fn each_fault_of_a_message_has_its_code() {
    let text = |text: &str| Some(text.to_owned());
    for (request, expected) in [
        (SendMessageRequest::default(), code::MESSAGE_CORRUPTED),
        (
            sent(|message, _| message.topic = Some(Resource::named("a b"))),
            code::ILLEGAL_TOPIC,
        ),
        (
            sent(|message, _| message.body.clear()),
            code::MESSAGE_BODY_EMPTY,
        ),
        (
            sent(|message, _| message.user_properties = pairs("TRAN_MSG", "true")),
            code::ILLEGAL_MESSAGE_PROPERTY_KEY,
        ),
        (
            sent(|message, _| message.user_properties = pairs("a", "b\u{2}")),
            code::ILLEGAL_MESSAGE_PROPERTY_KEY,
        ),
        (
            sent(|_, system| system.keys = vec!["k".repeat(16_385)]),
            code::MESSAGE_PROPERTIES_TOO_LARGE,
        ),
        (
            sent(|_, system| system.born_host = "h".repeat(40_000)),
            code::MESSAGE_PROPERTIES_TOO_LARGE,
        ),
        (
            sent(|_, system| system.message_id.clear()),
            code::ILLEGAL_MESSAGE_ID,
        ),
        (
            sent(|_, system| system.tag = text("a|b")),
            code::ILLEGAL_MESSAGE_TAG,
        ),
        (
            sent(|_, system| system.keys = vec![" ".into()]),
            code::ILLEGAL_MESSAGE_KEY,
        ),
        (
            sent(|_, system| system.message_group = text(&"g".repeat(64))),
            code::ILLEGAL_MESSAGE_GROUP,
        ),
        (
            sent(|_, system| system.priority = Some(-1)),
            code::BAD_REQUEST,
        ),
        (
            sent(|_, system| {
                system.message_type = crate::proto::message_type::TRANSACTION;
                system.delivery_timestamp = Some(crate::proto::Timestamp::of_millis(1));
            }),
            code::BAD_REQUEST,
        ),
        (
            sent(|_, system| system.lite_topic = text("a.b")),
            code::ILLEGAL_LITE_TOPIC,
        ),
        (
            sent(|_, system| system.message_type = 7),
            code::NOT_IMPLEMENTED,
        ),
    ] {
        assert_eq!(
            send::checked(&request, 0).unwrap_err().code,
            expected,
            "{request:?}"
        );
    }
}

#[test]
fn a_delivered_message_has_what_was_sent() {
    let request = sent(|message, system| {
        message.user_properties = pairs("color", "rød");
        (system.tag, system.keys) = (Some("tag".into()), vec!["one".into(), "two".into()]);
        (system.born_host, system.trace_context) = ("here".into(), Some("trace".into()));
        system.delivery_timestamp = Some(Timestamp::of_millis(7001));
    });
    let properties = send::checked(&request, 0).unwrap().remove(0).properties;
    let got = message::delivered(
        &record(&properties, 2),
        Resource::named("orders"),
        "abc".into(),
    );
    assert_eq!(got.user_properties[..1], pairs("color", "rød"));
    let expected = SystemProperties {
        body_digest: Some(Digest {
            r#type: digest_type::MD5,
            checksum: "900150983CD24FB0D6963F7D28E17F72".into(),
        }),
        body_encoding: encoding::IDENTITY,
        message_type: message_type::DELAY,
        born_timestamp: Some(Timestamp::of_millis(1500)),
        store_timestamp: Some(Timestamp::of_millis(2000)),
        born_host: "10.0.0.1".into(),
        store_host: "10.0.0.2:2".into(),
        queue_id: 3,
        queue_offset: Some(5),
        delivery_attempt: Some(3),
        ..request.messages[0].system_properties.clone().unwrap()
    };
    assert_eq!(got.system_properties, Some(expected));
}

#[test]
fn properties_and_keys_arrive_as_with_apache() {
    let delivered = |request: SendMessageRequest| {
        let properties = send::checked(&request, 0).unwrap().remove(0).properties;
        let got = message::delivered(&record(&properties, 0), Resource::named("t"), "abc".into());
        let shown = got
            .user_properties
            .into_iter()
            .map(|it| format!("{}={}", it.key, it.value));
        (
            Vec::from_iter(shown).join(" "),
            got.system_properties.unwrap(),
        )
    };
    let own = [
        pairs("TRACE_CONTEXT", "own"),
        pairs("CHECK_IMMUNITY_TIME_IN_SECONDS", "9"),
        pairs("__SHARDINGKEY", "own"),
        pairs("", "nameless"),
        pairs("empty", ""),
    ];
    let (shown, system) = delivered(sent(|message, system| {
        (message.user_properties, system.keys) = (own.concat(), vec!["one two".into()]);
    }));
    assert_eq!(
        shown,
        "TRACE_CONTEXT=own CHECK_IMMUNITY_TIME_IN_SECONDS=9 __SHARDINGKEY=own"
    );
    assert_eq!(system.keys, ["one", "two"]);
    let (shown, _) = delivered(sent(|message, system| {
        message.user_properties = own.concat();
        (system.message_group, system.trace_context) = (Some("g".into()), Some("t".into()));
        system.message_type = message_type::TRANSACTION;
        system.orphaned_transaction_recovery_duration = Some(Duration::of_millis(2000));
    }));
    assert_eq!(
        shown,
        "TRACE_CONTEXT=t __SHARDINGKEY=g CHECK_IMMUNITY_TIME_IN_SECONDS=2"
    );
    let long = sent(|message, _| message.user_properties = pairs("__SHARDINGKEY", &"g".repeat(64)));
    assert_eq!(
        send::checked(&long, 0).unwrap_err().code,
        code::ILLEGAL_MESSAGE_GROUP
    );
}

#[test]
fn a_request_is_refused_before_it_decodes_to_much_more() {
    let refusal = |bytes: Vec<u8>| decode::send(bytes.into()).unwrap_err().code;
    assert_eq!(refusal([10, 0].repeat(1025)), code::PAYLOAD_TOO_LARGE);
    let keys = sent(|_, system| system.keys = vec![String::new(); 600_000]);
    assert_eq!(
        refusal(keys.encode_to_vec()),
        code::MESSAGE_PROPERTIES_TOO_LARGE
    );
    assert_eq!(refusal(vec![10, 0xff, 0xff, 0x7f]), code::BAD_REQUEST);
    let large = sent(|message, _| message.body = vec![0; 2 << 20].into());
    assert_eq!(decode::send(large.encode_to_vec().into()), Ok(large));
    let settings = decode::telemetry([18, 0].repeat(200_000).into());
    assert_eq!(settings.unwrap_err().code, code::PAYLOAD_TOO_LARGE);
}

#[test]
fn popped_messages_are_delivered_skipped_or_given_up() {
    let request = ReceiveMessageRequest {
        filter_expression: Some(FilterExpression {
            r#type: filter_type::TAG,
            expression: "Aa || c".into(),
        }),
        batch_size: 99,
        invisible_duration: Some(Duration::of_millis(10_000)),
        ..ReceiveMessageRequest::default()
    };
    let group = SubscriptionGroupConfig::default();
    let plan = PopPlan::new(request, Resource::named("orders"), 1, &group, None).unwrap();
    let header = plan.header("readers");
    assert_eq!((header.max_msg_nums, header.poll_time), (32, 20_000));

    let (mut body, mut frame) = (Vec::new(), Vec::new());
    // "BB" has the hash of "Aa".
    for (queue_offset, tag) in [(5, "Aa"), (6, "BB"), (7, "c"), (8, "c")] {
        // Only the redeliveries in the header are this group's.
        let properties = format!("TAGS\u{1}{tag}");
        let stored = RemotingRecord {
            queue_offset,
            ..record(&properties, 17)
        };
        stored.encode(&mut body).unwrap();
    }
    let prefix = Prefix::response_to(
        ResponseCode::Success,
        Opaque(1),
        Serialization::Binary,
        Version::V5_3_3,
    );
    let header = PopMessageResponse {
        pop_time: 5000,
        invisible_time: 10_000,
        order_count_info: Some("0 3 0;0 qo3%5 16;0 qo3%7 17".into()),
        ..PopMessageResponse::default()
    };
    FrameWriter::begin(&mut frame, prefix)
        .header(&header)
        .finish_with(&body)
        .unwrap();
    let frame = Bytes::from(frame);
    let (_, answer) = RemotingDecoder::default().feed(&frame).unwrap().unwrap();
    let mut seen = Vec::new();
    let see = |_, popped| {
        seen.push(match popped {
            PoppedMessage::Wanted(it) => it
                .message
                .unwrap()
                .system_properties
                .unwrap()
                .receipt_handle
                .unwrap(),
            PoppedMessage::OtherTag => "other".into(),
            PoppedMessage::Exhausted => "exhausted".into(),
        });
    };
    plan.sort(&answer, &frame, see).unwrap();
    assert_eq!(
        seen,
        [
            "5 5000 10000 0 0 1 3 5",
            "other",
            "exhausted",
            "8 5000 10000 0 0 1 3 8"
        ]
    );

    assert!(PopReceipt::parse(&seen[0], 14_999).is_ok());
    for (handle, now) in [
        (&*seen[0], 15_000),
        ("", 0),
        ("5 5000 10000 0 0 1 3", 0),
        ("5 5000 10000 0 0 1 3 5 4096", 0),
        ("5 1 1 0 0 256 3 5", 0),
    ] {
        assert_eq!(
            PopReceipt::parse(handle, now).unwrap_err().code,
            code::INVALID_RECEIPT_HANDLE
        );
    }
}

#[test]
fn a_poll_ends_well_before_the_deadline() {
    for (wanted_ms, left_ms, request_timeout_ms, expected) in [
        (None, 20_000, Some(10_000), 15_000),
        (None, 60_000, Some(10_000), 20_000),
        (None, 4000, Some(60_000), 2000),
        (None, 8000, None, 6500),
        (None, 3000, Some(i64::MIN), 2500),
        (None, 100, None, 0),
        (Some(5000), 6000, Some(10_000), 5000),
        (Some(20_000), 20_000, Some(3000), 18_500),
        (Some(-1), 3000, None, 0),
    ] {
        let request = ReceiveMessageRequest {
            batch_size: 1,
            auto_renew: true,
            long_polling_timeout: wanted_ms.map(Duration::of_millis),
            ..ReceiveMessageRequest::default()
        };
        let deadline = ReceiveDeadline {
            left_ms,
            request_timeout_ms,
        };
        let plan = PopPlan::new(
            request,
            Resource::named("t"),
            0,
            &Default::default(),
            Some(deadline),
        );
        assert_eq!(
            plan.unwrap().header("g").poll_time,
            expected,
            "{wanted_ms:?} {deadline:?}"
        );
    }
}

#[test]
fn refusals_have_the_words_of_apache() {
    let of_send = |request| super::send::checked(&request, 0).unwrap_err();
    let of_invisible =
        |ms| super::receive::invisible_ms(&Some(Duration::of_millis(ms)), 10_000).unwrap_err();
    let of_topic = |name: &str| super::names::topic_named(name).unwrap_err();
    let expired = PopReceipt::parse("5 1 1 0 0 1 3 5", 2).unwrap_err();
    let property = |key: &str, value: &str| {
        let (key, value) = (key.to_owned(), value.to_owned());
        vec![crate::proto::UserPropertiesEntry { key, value }]
    };
    for (refusal, words) in [
        (
            of_invisible(9999),
            "the invisibleTime is too small. min is 10000",
        ),
        (
            of_invisible(43_200_001),
            "the invisibleTime is too large. max is 43200000",
        ),
        (
            super::refusal::common([&expired].into_iter()).unwrap(),
            "INVALID_RECEIPT_HANDLE: receipt handle is expired",
        ),
        (of_topic(""), "The specified topic is blank"),
        (
            of_topic(&"t".repeat(128)),
            "is longer than topic max length 127",
        ),
        (of_topic("a.b"), "topic[a.b] contains illegal characters"),
        (
            of_send(sent(|it, _| it.body.clear())),
            "message body cannot be empty",
        ),
        (
            of_send(sent(|_, it| it.tag = Some("a|b".into()))),
            "tag cannot contain '|'",
        ),
        (
            of_send(sent(|_, it| it.tag = Some(" ".into()))),
            "tag cannot be the char sequence of whitespace",
        ),
        (
            of_send(sent(|_, it| it.keys = vec!["a\u{1}".into()])),
            "key cannot contain control character",
        ),
        (
            of_send(sent(|_, it| it.message_group = Some("g".repeat(64)))),
            "message group exceed the max size",
        ),
        (
            of_send(sent(|it, _| it.user_properties = property("TAGS", "a"))),
            "property is used by system: TAGS",
        ),
        (
            of_send(sent(|it, _| {
                it.user_properties = property("a", &"b".repeat(20_000))
            })),
            "the total size of user property is too large, max is 16384",
        ),
    ] {
        assert!(
            refusal.message.contains(words),
            "{refusal:?} lacks {words:?}"
        );
    }
}

#[test]
fn routes_show_what_each_queue_allows() {
    let queues = |name: &str, perm, read_queue_nums, write_queue_nums| QueueData {
        broker_name: name.into(),
        perm,
        read_queue_nums,
        topic_sys_flag: 0,
        write_queue_nums,
    };
    let mut description = GrpcDescription {
        message_type: Some("FIFO".into()),
        queues: vec![
            queues("a", 6, 2, 1),
            queues("b", 2, 4, 1),
            queues("c", 0, 4, 4),
        ],
        ..GrpcDescription::default()
    };
    let endpoints = route::endpoints(None, ([10, 0, 0, 1], 8081).into()).unwrap();
    let routed = route::route(&None, &endpoints, &description)
        .unwrap()
        .message_queues;
    use permission::{NONE, READ, READ_WRITE, WRITE};
    let shown = Vec::from_iter(routed.iter().map(|queue| (queue.id, queue.permission)));
    assert_eq!(shown, [(0, READ_WRITE), (1, READ), (0, WRITE), (0, NONE)]);
    assert_eq!(routed[0].accept_message_types, [message_type::FIFO]);
    for (is_ordered, expected) in [(false, &[-1][..]), (true, &[0, 1])] {
        description.group.consume_message_orderly = is_ordered;
        let assigned = route::assignment(&None, &endpoints, &description)
            .unwrap()
            .assignments;
        assert_eq!(
            Vec::from_iter(assigned.into_iter().map(|it| it.message_queue.unwrap().id)),
            expected
        );
    }
}

#[test]
fn headers_are_read_or_refused() {
    let read = |name: &'static str, value: &str| {
        let mut headers = HeaderMap::new();
        headers.insert("x-mq-client-id", "id".parse().unwrap());
        headers.insert("x-mq-date-time", "1".parse().unwrap());
        headers.insert(name, value.parse().unwrap());
        CallMetadata::of(&headers)
            .map(|it| it.timeout_ms)
            .map_err(|it| it.code)
    };
    assert_eq!(read("grpc-timeout", "2999871u"), Ok(Some(2999)));
    assert_eq!(read("grpc-timeout", "S"), Ok(None));
    assert_eq!(
        read("x-mq-client-id", &"x".repeat(513)),
        Err(code::CLIENT_ID_REQUIRED)
    );
    assert_eq!(
        read("authorization", "MQv2 Credential=a/b/c, Signature=00"),
        Ok(None)
    );
    assert_eq!(
        read("authorization", "Bearer token"),
        Err(code::UNAUTHORIZED)
    );
}

#[test]
fn the_fuzz_target_takes_its_corpus_with_any_one_byte_changed() {
    support::corpus::replay("grpc_requests", |input| {
        grpc_requests::run(input);
        for (at, byte) in
            (0..input.len()).flat_map(|at| [0, 1, 2, b' ', 0x7f, 0xff].map(|byte| (at, byte)))
        {
            let mut changed = input.to_vec();
            changed[at] = byte;
            grpc_requests::run(&changed);
            grpc_requests::run(&changed[..=at]);
        }
    });
}
