use stream::{BATCH_BYTES_MAX, StreamBatch, StreamCode, StreamCodec, StreamUnpacker};
use support::Rng;

use crate::stream_batches::{self, unpack};
use crate::{damage, hex};

fn packed<'a>(
    codec: StreamCodec,
    messages: &[Vec<u8>],
    buffer: &'a mut Vec<u8>,
) -> StreamBatch<'a> {
    StreamBatch::pack(codec, messages.iter().map(Vec::as_slice), buffer)
}

fn random_messages(random: &mut Rng, size_max: usize) -> Vec<Vec<u8>> {
    let alphabet = [2, 256][random.index(2)];
    let count = 1 + random.index(20);
    let mut message = || {
        (0..random.index(size_max))
            .map(|_| random.index(alphabet) as u8)
            .collect()
    };
    (0..count).map(|_| message()).collect()
}

#[test]
fn a_batch_unpacks_only_with_the_right_header() {
    let (mut random, mut buffer) = (Rng::new(2), Vec::new());
    for codec in StreamCodec::ALL {
        for size_max in [1, 10, 300, 300, 20_000] {
            let messages = random_messages(&mut random, size_max);
            let batch = packed(codec, &messages, &mut buffer);
            assert_eq!(unpack(&batch, 1), Ok(messages), "{codec:?}");
            let longer = [batch.data, b"x"].concat();
            for wrong in [
                StreamBatch {
                    count: batch.count + 1,
                    ..batch
                },
                StreamBatch {
                    count: batch.count - 1,
                    ..batch
                },
                StreamBatch {
                    unpacked_bytes: batch.unpacked_bytes + 1,
                    ..batch
                },
                StreamBatch {
                    unpacked_bytes: batch.unpacked_bytes - 1,
                    ..batch
                },
                StreamBatch {
                    unpacked_bytes: u32::MAX,
                    ..batch
                },
                StreamBatch { codec: 5, ..batch },
                StreamBatch {
                    data: &batch.data[..batch.data.len() - 1],
                    ..batch
                },
                StreamBatch {
                    data: &longer,
                    ..batch
                },
                StreamBatch { data: &[], ..batch },
            ] {
                let code = unpack(&wrong, usize::MAX).err().map(|error| error.code);
                assert_eq!(code, Some(StreamCode::PRECONDITION_FAILED), "{codec:?}");
                assert!(wrong.plain_messages().is_none_or(|plain| plain.is_err()));
            }
        }
    }
}

#[test]
fn damaged_batches_are_refused_or_as_stated() {
    let (mut random, mut buffer) = (Rng::new(3), Vec::new());
    for codec in StreamCodec::ALL {
        for _ in 0..10 {
            let batch = packed(codec, &random_messages(&mut random, 40), &mut buffer);
            let (count, size) = (
                batch.count.to_be_bytes(),
                batch.unpacked_bytes.to_be_bytes(),
            );
            let input = [&[batch.codec][..], &count, &size, batch.data].concat();
            (0..50).for_each(|_| stream_batches::run(&damage(&mut random, &input)));
        }
    }
}

/// The pieces until the batch is refused, and the most memory for its output.
fn cost_of_refusal(batch: &StreamBatch<'_>) -> (usize, usize) {
    let mut unpacker = StreamUnpacker::new(batch, BATCH_BYTES_MAX).unwrap();
    let (mut pieces, mut held) = (0, 0);
    while let Ok(is_done) = unpacker.step(&mut 1) {
        assert!(!is_done);
        (pieces, held) = (pieces + 1, held.max(unpacker.held_bytes()));
    }
    (pieces, held)
}

#[test]
fn a_false_header_is_found_before_its_cost_is_paid() {
    let mut buffer = Vec::new();
    for codec in [
        StreamCodec::Gzip,
        StreamCodec::Snappy,
        StreamCodec::Lz4,
        StreamCodec::Zstd,
    ] {
        let large = packed(codec, &[vec![0; 1 << 20]], &mut buffer);
        let (pieces, held) = cost_of_refusal(&StreamBatch {
            unpacked_bytes: 100,
            ..large
        });
        assert!(pieces <= 3 && held <= 101, "{codec:?}: {pieces}, {held}");

        let small = packed(codec, &[vec![0; 100]], &mut buffer);
        let (pieces, held) = cost_of_refusal(&StreamBatch {
            unpacked_bytes: BATCH_BYTES_MAX,
            ..small
        });
        assert!(
            pieces <= 3 && held <= 64 << 10,
            "{codec:?}: {pieces}, {held}"
        );
    }
}

#[test]
fn blocks_without_output_use_up_the_budget() {
    for (codec, header, empty_block) in [
        (StreamCodec::Gzip, "1f8b 0800 00000000 00ff", "00 0000 ffff"),
        (StreamCodec::Lz4, "04224d18 6040 82", "00000080"),
        (StreamCodec::Zstd, "28b52ffd 0068", "000000"),
    ] {
        let data = [hex(header), hex(empty_block).repeat(10_000)].concat();
        let batch = StreamBatch {
            codec: codec as u8,
            count: 1,
            unpacked_bytes: 4,
            data: &data,
        };
        let mut unpacker = StreamUnpacker::new(&batch, BATCH_BYTES_MAX).unwrap();
        assert_eq!(unpacker.step(&mut 100_000), Ok(false), "{codec:?}");
        assert!(unpacker.step(&mut (1 << 30)).is_err());
    }
}

#[test]
fn a_window_counts_only_as_far_as_the_batch_needs_it() {
    // A window of 1 GB, and one raw block with one empty message.
    let data = hex("28b52ffd 00a0 210000 00000000");
    let batch = StreamBatch {
        codec: StreamCodec::Zstd as u8,
        count: 1,
        unpacked_bytes: 4,
        data: &data,
    };
    assert_eq!(unpack(&batch, 1), Ok(vec![Vec::new()]));
    let large = StreamBatch {
        unpacked_bytes: 9 << 20,
        ..batch
    };
    let mut unpacker = StreamUnpacker::new(&large, BATCH_BYTES_MAX).unwrap();
    assert!(unpacker.step(&mut 1).unwrap_err().text.contains("8 MB"));
}

/// The corpus has what the compressors of clients, and the tools `lz4` and `zstd`, made of these messages.
#[test]
fn the_batches_of_other_compressors_are_read() {
    let message = |index: usize| {
        format!("message {index} ")
            .repeat(index * 4000)
            .into_bytes()
    };
    let messages: Vec<_> = (0..3).map(message).collect();
    let mut count = 0;
    for (name, bytes) in support::corpus::inputs("stream_batches") {
        if name.starts_with("by-") {
            let batch = StreamBatch {
                codec: bytes[0],
                count: 3,
                unpacked_bytes: 120_012,
                data: &bytes[7..],
            };
            let unpacked = unpack(&batch, 1).map(|unpacked| unpacked == messages);
            assert_eq!(unpacked, Ok(true), "{name}");
            count += 1;
        }
    }
    assert!(count >= 10, "{count}");
}
