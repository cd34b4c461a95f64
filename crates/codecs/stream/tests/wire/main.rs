//! Tests of the codec and the client: examples, seeded properties, and the corpora of the fuzz targets.

mod batches;
mod copies;
mod frames;
#[path = "../../../../../fuzz/targets/stream_batches.rs"]
mod stream_batches;
#[path = "../../../../../fuzz/targets/stream_frames.rs"]
mod stream_frames;

#[test]
fn stream_frames_corpus() {
    support::corpus::replay("stream_frames", stream_frames::run);
}

#[test]
fn stream_batches_corpus() {
    support::corpus::replay("stream_batches", stream_batches::run);
}

/// SplitMix64.
struct StreamRandom(u64);

impl StreamRandom {
    fn below(&mut self, count: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        (mixed ^ (mixed >> 31)) as usize % count
    }

    /// Changes, removes or inserts a few bytes.
    fn damage(&mut self, bytes: &[u8]) -> Vec<u8> {
        let mut bytes = bytes.to_vec();
        for _ in 0..=self.below(3) {
            let at = self.below(bytes.len());
            match self.below(6) {
                0 => _ = bytes.remove(at),
                1 => bytes.insert(at, self.below(256) as u8),
                2 => bytes[at] = 0xFF,
                3 => bytes[at] = 0,
                _ => bytes[at] ^= 1 << self.below(8),
            }
        }
        bytes
    }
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
