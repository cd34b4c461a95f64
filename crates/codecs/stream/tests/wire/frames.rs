use std::collections::BTreeSet;

use stream::StreamFrame::{Request, Response};
use stream::*;
use support::Rng;

use crate::{damage, hex, stream_frames};

const OK: StreamCode = StreamCode::OK;
const PAIRS: StreamPairs<'static> = StreamList::of(&[("k", "v")]);
const NAMES: StreamList<'static, &str> = StreamList::of(&["a", "b"]);
const VERSIONS: StreamList<'static, StreamVersions> =
    StreamList::of(&[StreamVersions::up_to(StreamKey::Deliver, 2)]);
const STREAMS: &[StreamMetadata<'static>] = &[StreamMetadata {
    stream: "s",
    code: OK,
    leader: 0,
    replicas: StreamList::of(&[1]),
}];

/// The bytes after the size, as the reference describes them.
#[rustfmt::skip]
fn examples() -> Vec<(&'static str, StreamFrame<'static>)> {
    use StreamRequest as Q;
    use StreamResponse as A;
    let (code, stream, name, super_stream, properties, arguments) = (OK, "s", "n", "x", PAIRS, PAIRS);
    let (publisher, subscription, credit, offset, versions) = (3, 4, 10, 9, VERSIONS);
    let brokers = StreamList::of(&[StreamBroker { reference: 0, host: "h", port: 5552 }]);
    let publish = |bytes, has_filters| StreamFrame::Publish(StreamPublish {
        publisher,
        entries: StreamEntries::resume(bytes, 1, has_filters),
    });
    let chunk = StreamChunk {
        kind: 0, entries: 1, records: 1, timestamp_ms: 2, epoch: 1, first_offset: 9, crc: 5, data: b"\0\0\0\x01m",
    };
    vec![
        ("0001 0001 00000007 03 00016e 000173", Request(7, Q::DeclarePublisher { publisher, name, stream })),
        ("8001 0001 00000007 0001", Response(7, A::Code(StreamKey::DeclarePublisher, OK))),
        ("0002 0001 03 00000001 0000000000000009 000000016d", publish(b"\0\0\0\0\0\0\0\x09\0\0\0\x01m", false)),
        ("0002 0002 03 00000001 0000000000000009 000166 00000000", publish(b"\0\0\0\0\0\0\0\x09\0\x01f\0\0\0\0", true)),
        ("0003 0001 03 00000001 0000000000000009",
            StreamFrame::PublishConfirm { publisher, ids: StreamList::of(&[9]) }),
        ("0004 0001 03 00000001 0000000000000009 0012",
            StreamFrame::PublishError { publisher, errors: StreamList::of(&[(9, StreamCode(0x12))]) }),
        ("0005 0001 00000007 00016e 000173", Request(7, Q::QueryPublisherSequence { name, stream })),
        ("8005 0001 00000007 0001 0000000000000009", Response(7, A::QueryPublisherSequence { code, sequence: 9 })),
        ("0006 0001 00000007 03", Request(7, Q::DeletePublisher { publisher })),
        ("0007 0001 00000007 04 000173 0005 ffffffffffffffff 000a 00000001 00016b 000176",
            Request(7, Q::Subscribe { subscription, stream, start: OffsetSpec::Timestamp(-1), credit, properties })),
        ("0007 0001 00000007 04 000173 0003 000a", Request(7, Q::Subscribe {
            subscription, stream, start: OffsetSpec::Next, credit, properties: StreamList::EMPTY,
        })),
        ("0008 0002 04 0000000000000008 50 00 0001 00000001 0000000000000002 0000000000000001 0000000000000009
          00000005 00000005 00000000 00000000 000000016d",
            StreamFrame::Deliver { subscription, committed_chunk: Some(8), chunk }),
        ("0009 0001 04 000a", StreamFrame::Credit { subscription, credit }),
        ("8009 0001 0004 04", StreamFrame::CreditError { code: StreamCode(4), subscription }),
        ("000a 0001 00016e 000173 0000000000000009", StreamFrame::StoreOffset { name, stream, offset }),
        ("000b 0001 00000007 00016e 000173", Request(7, Q::QueryOffset { name, stream })),
        ("800b 0001 00000007 0001 0000000000000009", Response(7, A::QueryOffset { code, offset })),
        ("000c 0001 00000007 04", Request(7, Q::Unsubscribe { subscription })),
        ("000d 0001 00000007 000173 00000001 00016b 000176", Request(7, Q::Create { stream, arguments })),
        ("000e 0001 00000007 000173", Request(7, Q::Delete { stream })),
        ("000f 0001 00000007 00000002 000161 000162", Request(7, Q::Metadata { streams: NAMES })),
        ("800f 0001 00000007 00000001 0000 000168 000015b0 00000001 000173 0001 0000 00000001 0001",
            Response(7, A::Metadata { brokers, streams: StreamList::of(STREAMS) })),
        ("0010 0001 0006 000173", StreamFrame::MetadataUpdate { code: StreamCode::STREAM_NOT_AVAILABLE, stream }),
        ("0011 0001 00000007 00000001 00016b 000176", Request(7, Q::PeerProperties { properties })),
        ("8011 0001 00000007 0001 00000001 00016b 000176", Response(7, A::PeerProperties { code, properties })),
        ("0012 0001 00000007", Request(7, Q::SaslHandshake)),
        ("8012 0001 00000007 0001 00000002 000161 000162", Response(7, A::SaslHandshake { code, mechanisms: NAMES })),
        ("0013 0001 00000007 000150 0000000164", Request(7, Q::SaslAuthenticate { mechanism: "P", data: b"d" })),
        ("8013 0001 00000007 0001", Response(7, A::SaslAuthenticate { code, challenge: b"" })),
        ("0014 0001 00100000 0000003c", StreamFrame::Tune { frame_bytes_max: 1 << 20, heartbeat_seconds: 60 }),
        ("0015 0001 00000007 00012f", Request(7, Q::Open { vhost: "/" })),
        ("8015 0001 00000007 0001 00000001 00016b 000176", Response(7, A::Open { code, properties })),
        ("8015 0001 00000007 000c", Response(7, Q::Open { vhost: "" }.refusal(StreamCode::VHOST_ACCESS_FAILURE))),
        ("0016 0001 00000007 0001 000172", Request(7, Q::Close { code, reason: "r" })),
        ("0017 0001", StreamFrame::Heartbeat),
        ("0018 0001 00000007 00016b 000178", Request(7, Q::Route { key: "k", super_stream })),
        ("8018 0001 00000007 0001 00000002 000161 000162", Response(7, A::Route { code, streams: NAMES })),
        ("0019 0001 00000007 000178", Request(7, Q::Partitions { super_stream })),
        ("8019 0001 00000007 0001 00000002 000161 000162", Response(7, A::Partitions { code, streams: NAMES })),
        ("001a 0001 00000007 04 01", Request(7, Q::ConsumerUpdate { subscription, is_active: true })),
        ("801a 0001 00000007 0001 0004 0000000000000009",
            Response(7, A::ConsumerUpdate { code, start: Some(OffsetSpec::Offset(9)) })),
        ("001b 0001 00000007 00000001 0008 0001 0002", Request(7, Q::ExchangeCommandVersions { versions })),
        ("801b 0001 00000007 0001 00000001 0008 0001 0002", Response(7, A::ExchangeCommandVersions { code, versions })),
        ("001c 0001 00000007 000173", Request(7, Q::StreamStats { stream })),
        ("801c 0001 00000007 0001 00000001 00016b ffffffffffffffff",
            Response(7, A::StreamStats { code, stats: StreamList::of(&[("k", -1)]) })),
        ("001d 0001 00000007 000178 00000002 000161 000162 00000001 00016b 00000001 00016b 000176",
            Request(7, Q::CreateSuperStream {
                super_stream, partitions: NAMES, keys: StreamList::of(&["k"]), arguments,
            })),
        ("001e 0001 00000007 000178", Request(7, Q::DeleteSuperStream { super_stream })),
        ("001f 0001 00000007 000173 0002 00000001 00016b 000176",
            Request(7, Q::ResolveOffsetSpec { stream, start: OffsetSpec::Last, properties })),
        ("801f 0001 00000007 0001 0004 0000000000000009", Response(7, A::ResolveOffsetSpec { code, offset })),
    ]
}

fn framed(fields: &[u8]) -> Vec<u8> {
    [&(fields.len() as u32).to_be_bytes(), fields].concat()
}

fn encoded(frame: &StreamFrame<'_>) -> Vec<u8> {
    let mut bytes = Vec::new();
    frame.encode(&mut bytes);
    bytes
}

fn decoded(bytes: &[u8]) -> StreamFrame<'_> {
    let (frame, size) = StreamFrame::decode(bytes, 0).unwrap().unwrap();
    assert_eq!(size, bytes.len());
    frame
}

#[test]
fn every_command_has_the_bytes_of_the_reference() {
    let mut keys = BTreeSet::new();
    for (text, frame) in examples() {
        let bytes = framed(&hex(text));
        assert_eq!(decoded(&bytes), frame);
        assert_eq!(encoded(&frame), bytes, "{frame:?}");
        for end in 0..bytes.len() {
            assert_eq!(StreamFrame::decode(&bytes[..end], 0), Ok(None));
        }
        if let Request(id, request) = frame {
            let refusal = Response(id, request.refusal(StreamCode::ACCESS_REFUSED));
            assert_eq!(
                (decoded(&encoded(&refusal)), refusal.key()),
                (refusal, frame.key())
            );
        }
        keys.insert(frame.key());
    }
    assert_eq!(Vec::from_iter(keys), StreamKey::ALL);
}

#[test]
fn the_variants_of_clients_are_read() {
    for (variant, usual) in [
        ("8014 0001 00100000 0000003c", "0014 0001 00100000 0000003c"),
        (
            "0001 0001 00000007 03 ffff 000173",
            "0001 0001 00000007 03 0000 000173",
        ),
        (
            "0013 0001 00000007 000145 ffffffff",
            "0013 0001 00000007 000145 00000000",
        ),
        (
            "0007 0001 00000007 04 000173 0001 000a 00000000",
            "0007 0001 00000007 04 000173 0001 000a",
        ),
        (
            "801a 0001 00000007 0001 0003 0000000000000000",
            "801a 0001 00000007 0001 0003",
        ),
        ("801a 0001 00000007 0001", "801a 0001 00000007 0001 0000"),
    ] {
        assert_eq!(
            encoded(&decoded(&framed(&hex(variant)))),
            framed(&hex(usual))
        );
    }
}

#[test]
fn malformed_frames_are_refused() {
    for (text, complaint) in [
        ("", "beyond the end"),
        ("0000 0001", "unknown key"),
        ("0020 0001 00000007", "unknown key"),
        ("0017 0002", "unknown key or version"),
        ("8002 0001 00000007 0001", "unknown key"),
        ("0017 0001 00", "after its last field"),
        ("000e 0001 00000007 0001ff", "not UTF-8"),
        ("000f 0001 00000007 ffffffff 000161", "beyond the end"),
        ("0002 0001 03 ffffffff", "beyond the end"),
        (
            "0002 0001 03 00000000 0000000000000009 00000000",
            "after its last field",
        ),
        (
            "0002 0001 03 00000001 0000000000000009 7fffffff",
            "beyond the end",
        ),
        (
            "0002 0001 03 00000001 0000000000000009 90 0001 00000004 ffffffff",
            "beyond the end",
        ),
        ("0007 0001 00000007 04 000173 0000 000a", "unknown type"),
        ("001a 0001 00000007 04 02", "boolean"),
    ] {
        let error = StreamFrame::decode(&framed(&hex(text)), 0).unwrap_err();
        assert!(
            error.code == StreamCode::UNKNOWN_FRAME && error.text.contains(complaint),
            "{text}: {error}"
        );
    }
    assert_eq!(StreamFrame::decode(&hex("00002000"), 8192), Ok(None));
    let error = StreamFrame::decode(&hex("00002001"), 8192).unwrap_err();
    assert_eq!(error.code, StreamCode::FRAME_TOO_LARGE);
}

#[test]
fn damaged_frames_are_refused_or_survive_being_written_again() {
    let mut random = Rng::new(1);
    for (text, _) in examples() {
        let fields = hex(text);
        (0..300).for_each(|_| stream_frames::run(&framed(&damage(&mut random, &fields))));
    }
}

#[test]
fn entries_are_read_as_written_and_can_be_resumed() {
    let mut buffer = Vec::new();
    let batch = StreamBatch::pack(StreamCodec::Snappy, [&b"a"[..], b""], &mut buffer);
    let entries = [
        (u64::MAX, None, StreamBody::Message(b"m")),
        (0, Some(&b""[..]), StreamBody::Batch(batch)),
        (1, Some(b"f"), StreamBody::Message(b"")),
    ];
    let entries = entries.map(|(id, filter, body)| StreamEntry { id, filter, body });
    let mut out = vec![0xAA];
    let mut writer = StreamPublishWriter::begin(&mut out, 3, true);
    entries
        .iter()
        .for_each(|entry| writer.push(&mut out, entry));
    writer.finish(&mut out);
    let StreamFrame::Publish(mut publish) = decoded(&out[1..]) else {
        panic!("not Publish");
    };
    assert_eq!(publish.entries.next(), Some(entries[0]));
    let rest = publish.entries.bytes().to_vec();
    assert_eq!(
        Vec::from_iter(StreamEntries::resume(&rest, 2, true)),
        entries[1..]
    );
}

#[test]
fn a_chunk_is_the_same_in_its_frame_and_shared() {
    let fill = |mut writer: StreamChunkWriter, out: &mut Vec<u8>| {
        out.extend_from_slice(b"\0\0\0\x01a");
        writer.count_appended(1);
        writer.push(out, b"too much");
        writer.pop(out);
        writer.push_with(out, |out| out.extend_from_slice(b"bc"));
        writer.finish(out, 77);
    };
    let (mut whole, mut bare, mut shared) = (vec![0xAA], Vec::new(), vec![0xAA]);
    StreamChunkWriter::deliver(&mut whole, 1, None, 0).abandon(&mut whole);
    fill(
        StreamChunkWriter::deliver(&mut whole, 4, Some(8), 9),
        &mut whole,
    );
    fill(StreamChunkWriter::bare(&mut bare, 9), &mut bare);
    put_deliver_head(&mut shared, 4, Some(8), bare.len());
    shared.extend(bare);
    assert_eq!(whole, shared);
    assert_eq!(whole.len(), 1 + DELIVER_OVERHEAD_BYTES + 5 + 6);
    let StreamFrame::Deliver { chunk, .. } = decoded(&whole[1..]) else {
        panic!("not Deliver");
    };
    assert_eq!(chunk.timestamp_ms, 77);
    let bodies = vec![StreamBody::Message(b"a"), StreamBody::Message(b"bc")];
    assert_eq!(
        stream_frames::read_in_pieces(&whole[1..]),
        Some((bodies, whole.len() - 1))
    );
    let mut random = Rng::new(4);
    (0..2000).for_each(|_| stream_frames::run(&damage(&mut random, &whole[1..])));
    assert_eq!(
        chunk.messages(),
        Ok(vec![(9, b"a".to_vec()), (10, b"bc".to_vec())])
    );
    assert!(StreamChunk { crc: 0, ..chunk }.messages().is_err());
}

/// Gives the client a frame, and returns what it sends.
fn reaction(client: &mut StreamClient, frame: StreamFrame<'_>) -> Vec<u8> {
    client.receive(&encoded(&frame));
    assert!(client.poll().unwrap().is_some());
    std::mem::take(client.output())
}

#[test]
fn the_client_logs_in_before_it_sends_anything_else() {
    let mut client = StreamClient::connect(&StreamLogin::GUEST);
    let delete = StreamRequest::Delete { stream: "s" };
    let id = client.request(delete);
    let mut sent = std::mem::take(client.output());
    for key in [
        StreamKey::PeerProperties,
        StreamKey::SaslHandshake,
        StreamKey::SaslAuthenticate,
    ] {
        let Request(id, request) = decoded(&sent) else {
            panic!("not a request");
        };
        assert_eq!(request.key(), key);
        sent = reaction(&mut client, Response(id, request.refusal(OK)));
    }
    let tune = StreamFrame::Tune {
        frame_bytes_max: 4096,
        heartbeat_seconds: 60,
    };
    let open = StreamRequest::Open { vhost: "/" };
    assert_eq!(
        reaction(&mut client, tune),
        [encoded(&tune), encoded(&Request(0, open))].concat()
    );
    assert_eq!(
        reaction(&mut client, Response(0, open.refusal(OK))),
        encoded(&Request(id, delete))
    );
    assert!(client.is_open());

    let close = StreamRequest::Close {
        code: StreamCode::UNKNOWN_FRAME,
        reason: "",
    };
    assert_eq!(
        reaction(&mut client, Request(1, close)),
        encoded(&Response(1, close.refusal(OK)))
    );
    assert_eq!(
        (client.is_open(), client.refusal()),
        (false, Some(StreamCode::UNKNOWN_FRAME))
    );
}
