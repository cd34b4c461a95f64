//! Reads a stream as RabbitMQ sends it, and translates its stored offsets.

use stream::{
    CopyProgress, OffsetSpec, OffsetTranslation, StreamChunkWriter, StreamLogin, StreamSubscriber,
    SubscriberEvent, TrackedValues,
};

/// A Deliver frame. Kind 0 has messages, 1 stored offsets, and 2 a snapshot.
fn deliver(kind: u8, first_offset: u64, entries: &[&[u8]], trailer: &[u8]) -> Vec<u8> {
    let mut out = Vec::new();
    let mut writer = StreamChunkWriter::deliver(&mut out, 0, None, first_offset);
    entries.iter().for_each(|it| writer.push(&mut out, it));
    writer.finish(&mut out, 0);
    out[10] = kind;
    out.extend(trailer);
    let size = out.len() as u32 - 4;
    out[..4].copy_from_slice(&size.to_be_bytes());
    out
}

fn tracked(kind: u8, name: &str, numbers: &[u64]) -> Vec<u8> {
    let mut entry = [&[kind, name.len() as u8], name.as_bytes()].concat();
    entry.extend(numbers.iter().flat_map(|it| it.to_be_bytes()));
    entry
}

fn read(
    bytes: &[u8],
    progress: CopyProgress,
) -> Result<(TrackedValues, OffsetTranslation), String> {
    let mut subscriber = StreamSubscriber::connect(&StreamLogin::GUEST, "s", OffsetSpec::First);
    let (mut values, mut translation) =
        (TrackedValues::default(), OffsetTranslation::new(progress));
    for piece in bytes.chunks(7) {
        subscriber.receive(piece);
        while let Some(SubscriberEvent::Chunk { chunk, trailer }) = subscriber.poll()? {
            values.add(&chunk, trailer).map_err(|it| it.to_string())?;
            translation.add(&chunk);
        }
    }
    Ok((values, translation))
}

/// Its messages are at 101, 102, 103, 106 and 107, and at 109, which the copy lacks.
fn original() -> Vec<u8> {
    let snapshot = [tracked(0, "old", &[90, 7]), tracked(1, "slow", &[40])].concat();
    [
        deliver(2, 100, &[&snapshot], &[]),
        deliver(0, 101, &[b"a", b"b", b"c"], &tracked(0, "new", &[3])),
        deliver(1, 104, &[&tracked(1, "fast", &[103])], &[]),
        deliver(1, 105, &[&tracked(2, "time", &[5])], &[]),
        deliver(0, 106, &[b"d", b"e"], &tracked(1, "fast", &[102])),
        deliver(1, 108, &[&tracked(1, "last", &[107])], &[]),
        deliver(0, 109, &[b"f"], &[]),
    ]
    .concat()
}

#[test]
fn stored_values_are_in_snapshots_chunks_and_trailers() {
    let (values, _) = read(&original(), CopyProgress::default()).unwrap();
    assert_eq!(
        format!("{:?} {:?}", values.offsets, values.sequences),
        r#"{"fast": 102, "last": 107, "slow": 40} {"new": 3, "old": 7}"#
    );
    let entry = tracked(1, "name", &[1]);
    for end in 1..entry.len() {
        let cut = deliver(0, 0, &[b"a"], &entry[..end]);
        assert!(read(&cut, CopyProgress::default()).is_err(), "{end}");
    }
}

#[test]
fn a_consumer_goes_on_at_its_next_message() {
    let stored = [40, 100, 101, 103, 104, 105, 106, 107, 108, u64::MAX];
    // The next offset of each consumer in the copy, and the repeats of the last one.
    for (case, [first, moved, unmixed], next, repeated) in [
        ("whole", [0, 5, 5], [0, 0, 1, 3, 3, 3, 4, 5, 5, 5], 0),
        ("trimmed", [0, 7, 7], [2, 2, 3, 5, 5, 5, 6, 7, 7, 7], 0),
        ("later", [1, 5, 5], [1, 1, 2, 4, 4, 4, 5, 6, 6, 6], 0),
        ("mixed", [0, 5, 3], [0, 0, 1, 3, 3, 3, 3, 3, 3, 3], 2),
    ] {
        let progress = CopyProgress {
            end: 109,
            first,
            moved,
            unmixed,
            ..CopyProgress::default()
        };
        let (_, translation) = read(&original(), progress).unwrap();
        let found = stored.map(|it| translation.translate(it).offset.map_or(0, |it| it + 1));
        assert_eq!(found, next, "{case}");
        assert_eq!(translation.translate(107).repeated, repeated, "{case}");
    }
}

#[test]
fn no_changed_byte_causes_a_panic() {
    let progress = CopyProgress {
        end: u64::MAX,
        ..CopyProgress::default()
    };
    for at in 0..original().len() {
        for byte in [0, 1, 2, 0x80, 0xff] {
            let mut bytes = original();
            bytes[at] = byte;
            crate::stream_frames::run(&bytes);
            if let Ok((_, translation)) = read(&bytes, progress) {
                assert_eq!(translation.translate(u64::MAX).offset, None);
            }
        }
    }
}
