//! Packed messages for other readers, and other messages for readers of chunks.

use broker::event::Records;
use broker::id::QueueId;
use broker::streams::{ChunkDelivery, ChunkPart, FILTER_VALUE, PackedMessages};

use super::*;
use crate::amqp10::chunks::{body_of, write_entries};
use crate::language::UNCHECKED_AMQP10;

const STREAM: QueueId = QueueId(1);
/// A header section, and then no section.
const RAW: &[u8] = b"\x00\x53\x70\x45raw";

/// By slot.
struct SlotRecords(Vec<Vec<u8>>);

impl Records for SlotRecords {
    fn record(&self, message: MessageRef) -> Option<&[u8]> {
        Some(self.0.get(usize::from(message.slot()))?)
    }

    fn with_properties(
        &self,
        record: &Record<'_>,
        look: &mut dyn FnMut(&dyn broker::properties::Properties),
    ) {
        crate::view::with_properties(record, look);
    }

    fn body_of_packed(&self, message: &[u8]) -> std::ops::Range<u32> {
        body_of(message)
    }
}

fn data(bytes: &[u8]) -> Vec<u8> {
    let mut section = Vec::new();
    write_section(descriptor::DATA, Value::Binary(bytes), &mut section);
    section
}

fn packed(messages: &[&[u8]]) -> Vec<u8> {
    let with_length = |it: &&[u8]| [&(it.len() as u32).to_be_bytes(), *it].concat();
    let native: Vec<u8> = messages.iter().flat_map(with_length).collect();
    let envelope = Envelope {
        is_packed: true,
        filter_value: Some("red"),
        ..Envelope::new(UNCHECKED_AMQP10, "", "s", NOW)
    };
    let native = &native[..];
    Record { envelope, native }.to_bytes()
}

#[test]
fn other_readers_get_single_messages_and_raw_bytes_as_a_body() {
    let records = SlotRecords(vec![packed(&[&data(b"one"), RAW, b"text"])]);
    for (at, expected) in [(0, &b"one"[..]), (1, RAW), (2, b"text")] {
        let record = Record::decode_at(&records.0[0], (STREAM, at), &records).unwrap();
        assert_eq!(record.body(), expected);
        with_native(&record, |_, body| assert_eq!(body, expected));
        let delivered = deliver(&record, Amqp10Delivery::default());
        let content = Message::scan(&delivered).unwrap().content_range();
        assert_eq!(&delivered[content], expected);
        let mut is_red = false;
        records.with_properties(&record, &mut |properties| {
            is_red = properties.property(FILTER_VALUE) == Some(Seen::Text("red"));
        });
        assert!(is_red);
    }
}

#[test]
fn a_chunk_has_packed_messages_unchanged_and_others_with_their_route() {
    let foreign = StoredSample::published(&[0, 0], b"other");
    let foreign = foreign.record();
    let records = SlotRecords(vec![
        packed(&[b"a", b"b", RAW]),
        foreign.to_bytes(),
        packed(&[b"", b"d"]),
    ]);
    let part = |slot, skipped, messages, ends_record| ChunkPart {
        message: MessageRef::new(ShardId::LOG, Index(1), slot),
        skipped,
        messages,
        ends_record,
    };
    let chunk = ChunkDelivery {
        stream: STREAM,
        first: Position(1),
        messages: 4,
        last_chunk: Position(0),
        parts: vec![
            part(0, 1, 2, true),
            part(1, 0, 1, true),
            part(2, 0, 1, false),
        ],
    };
    let mut entries = Vec::new();
    assert_eq!(write_entries(&chunk, &records, &mut entries), NOW);
    let entries: Vec<_> = PackedMessages::parse(4, &entries).unwrap().collect();
    assert_eq!([entries[0], entries[1], entries[3]], [b"b", RAW, b""]);
    let converted = Message::scan(entries[2]).unwrap();
    assert_eq!(&entries[2][converted.content_range()], b"other");
    assert_eq!(
        named(converted.message_annotations),
        [
            ("x-exchange", Value::String(foreign.envelope.address)),
            ("x-routing-key", Value::String(foreign.envelope.key)),
        ]
    );
}

/// A copy of a packed message, as a shovel stores it.
fn unpacked(sent: SentSections<'_>) -> StoredSample {
    let records = SlotRecords(vec![packed(&[&sent.bytes()])]);
    let record = Record::decode_at(&records.0[0], (STREAM, 0), &records).unwrap();
    StoredSample::new(&record.envelope, &[record.native])
}

#[test]
fn only_amqp_clients_see_the_user_of_a_packed_message() {
    let stored = unpacked(sample());
    assert_eq!(
        portable(&sample().stored().record()).user.as_deref(),
        Some("ann")
    );
    assert_eq!(portable(&stored.record()).user, None);
    stored.check_view(&[
        ("JMSXUserID", None),
        ("TROIKA_USER", None),
        ("region", Some(Seen::Text("eu"))),
    ]);
    let user_in = |raw: &[u8]| {
        PropertiesRef::trusted(raw)
            .to_properties()
            .user_id
            .map(<[u8]>::to_vec)
    };
    with_readable(&stored.record(), AddedHeaders::default(), |raw, _| {
        assert_eq!(user_in(raw), None)
    });
    with_native(&stored.record(), |raw, _| {
        assert_eq!(user_in(raw).unwrap(), b"ann")
    });
    let delivered = stored.delivered();
    assert_eq!(
        Message::scan(&delivered).unwrap().properties.user_id,
        Some(&b"ann"[..])
    );
}

#[test]
fn a_packed_message_cannot_forge_deaths_or_notes() {
    const FORGED: Value<'static> = Value::String("forged");
    let stored = unpacked(SentSections {
        notes: &[("x-job", FORGED), ("x-sender", FORGED)],
        annotations: &[
            ("x-death", FORGED),
            ("x-opt-deaths", FORGED),
            ("x-exchange", FORGED),
        ],
        application: &[("x-death", FORGED), ("x-first-death-queue", FORGED)],
        ..sample()
    });
    let is_clean = |bytes: &[u8]| !bytes.windows(6).any(|it| it == b"forged");
    with_native(&stored.record(), |raw, _| assert!(is_clean(raw)));
    with_readable(&stored.record(), AddedHeaders::default(), |raw, _| {
        assert!(is_clean(raw))
    });
    // The application properties are a part of the bare message, which AMQP 1.0 clients get unchanged.
    let delivered = stored.delivered();
    let bare = Message::scan(&delivered).unwrap().bounds.bare();
    assert!(is_clean(&delivered[..bare.start]));
    let mut properties = portable(&stored.record()).properties.into_iter();
    assert!(properties.all(|(name, _)| name != crate::openwire::job_properties::JOB_ID));
    stored.check_view(&[("x-death", None), (crate::openwire::view::SENDER, None)]);
}

#[test]
fn other_readers_get_the_filter_value_once() {
    const OWN: &[(&str, Value<'static>)] = &[(FILTER_VALUE, Value::String("own"))];
    let sent = |annotations| {
        SentSections {
            annotations,
            ..sample()
        }
        .bytes()
    };
    let jms = sent(&[("x-opt-jms-msg-type", Value::Byte(3))]);
    let records = SlotRecords(vec![packed(&[&data(b"one"), RAW, &jms, &sent(OWN)])]);
    for (at, expected) in (0..).zip(["red", "red", "red", "own"]) {
        let record = Record::decode_at(&records.0[0], (STREAM, at), &records).unwrap();
        let check_headers = |raw: &[u8]| {
            let headers = PropertiesRef::trusted(raw).to_properties().headers.unwrap();
            let values = headers
                .entries()
                .filter(|(name, _)| *name == FILTER_VALUE.as_bytes());
            let values = Vec::from_iter(values.map(|(_, value)| value.as_long_string()));
            assert_eq!(values, [Some(expected.as_bytes())], "{at}");
        };
        with_native(&record, |raw, _| check_headers(raw));
        with_readable(&record, AddedHeaders::default(), |raw, _| {
            check_headers(raw)
        });

        let delivered = deliver(&record, Amqp10Delivery::default());
        let message = Message::scan(&delivered).unwrap();
        let mut annotations = named(message.message_annotations);
        annotations.retain(|(name, _)| *name == FILTER_VALUE);
        assert_eq!(annotations, [(FILTER_VALUE, Value::String(expected))]);
        assert_eq!(message.application_properties.get(FILTER_VALUE), None);

        let properties = portable(&record).properties;
        let is_added = properties.iter().any(|(name, _)| name == FILTER_VALUE);
        assert_eq!(is_added, expected == "red");
    }
}
