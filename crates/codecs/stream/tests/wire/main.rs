//! Tests of the codec and the client: examples, seeded properties, and the corpora of the fuzz targets.

mod batches;
mod copies;
mod frames;
#[path = "../../../../../fuzz/targets/stream_batches.rs"]
mod stream_batches;
#[path = "../../../../../fuzz/targets/stream_frames.rs"]
mod stream_frames;

use support::Rng;

#[test]
fn stream_frames_corpus() {
    support::corpus::replay("stream_frames", stream_frames::run);
}

#[test]
fn stream_batches_corpus() {
    support::corpus::replay("stream_batches", stream_batches::run);
}

/// Changes, removes or inserts a few bytes.
fn damage(rng: &mut Rng, bytes: &[u8]) -> Vec<u8> {
    let mut bytes = bytes.to_vec();
    for _ in 0..=rng.index(3) {
        let at = rng.index(bytes.len());
        match rng.index(6) {
            0 => _ = bytes.remove(at),
            1 => bytes.insert(at, rng.index(256) as u8),
            2 => bytes[at] = 0xFF,
            3 => bytes[at] = 0,
            _ => bytes[at] ^= 1 << rng.index(8),
        }
    }
    bytes
}

/// Hexadecimal digits. Spaces are for the reader.
fn hex(text: &str) -> Vec<u8> {
    let digits: Vec<u8> = text
        .chars()
        .filter_map(|it| it.to_digit(16))
        .map(|it| it as u8)
        .collect();
    digits
        .chunks(2)
        .map(|pair| 16 * pair[0] + pair[1])
        .collect()
}
