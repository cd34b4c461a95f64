//! Properties of random frames. A seed defines a case.

use stomp::{StompCommand, StompDecoder, StompFrame, StompVersion, StompWriter, frame_length};

use crate::stomp_frames;

const SEEDS: u64 = 1_000;

/// SplitMix64.
struct StompRandom(u64);

impl StompRandom {
    fn below(&mut self, bound: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((mixed ^ (mixed >> 31)) % bound as u64) as usize
    }

    fn pick<T: Copy>(&mut self, all: &[T]) -> T {
        all[self.below(all.len())]
    }

    fn text(&mut self) -> String {
        let characters = ['a', 'c', 'n', 'r', ' ', ':', '\\', '\n', '\r', 'ä', '🙂'];
        (0..self.below(6)).map(|_| self.pick(&characters)).collect()
    }

    fn bytes(&mut self) -> Vec<u8> {
        (0..self.below(20))
            .map(|_| self.pick(b"ab\n\r\0:\xff"))
            .collect()
    }
}

/// A written frame, with its headers and its body.
fn written(
    random: &mut StompRandom,
    version: StompVersion,
) -> (Vec<u8>, Vec<[String; 2]>, Vec<u8>) {
    let names = (0..random.below(24)).map(|at| format!("{at}-"));
    let headers = Vec::from_iter(names.map(|name| [name + &random.text(), random.text()]));
    let (body, mut out) = (random.bytes(), Vec::new());
    let command = random.pick(&[StompCommand::Send, StompCommand::Message]);
    let mut frame = StompWriter::new(command, version, &mut out);
    // The second of each name is ignored.
    for [name, value] in &headers {
        frame.header(name, value);
        frame.header(name, "again");
    }
    match random.below(2) {
        0 => frame.body(&body),
        _ => frame.sized_body(&body),
    }
    (out, headers, body)
}

fn own_headers(frame: &StompFrame<'_>) -> Vec<[String; 2]> {
    let own = frame
        .headers
        .iter()
        .filter(|(name, _)| name != "content-length");
    own.map(|(name, value)| [name.to_string(), value.to_string()])
        .collect()
}

#[test]
fn a_written_frame_is_read_back_byte_by_byte() {
    for seed in 0..SEEDS {
        let mut random = StompRandom(seed);
        let mut decoder = StompDecoder::default();
        decoder.version = random.pick(&StompVersion::ALL);
        let (bytes, headers, body) = written(&mut random, decoder.version);
        assert_eq!(
            frame_length(&bytes.repeat(2)),
            Some(bytes.len()),
            "seed {seed}"
        );
        for cut in 0..bytes.len() - 1 {
            assert_eq!(decoder.decode(&bytes[..cut]), Ok(None), "seed {seed}");
        }
        let input = decoder.decode(&bytes).unwrap().unwrap();
        assert_eq!(
            decoder.decode(&bytes),
            Ok(Some(input.clone())),
            "seed {seed}"
        );
        let frame = input.frame.unwrap();
        assert_eq!((frame.body, input.consumed), (&body[..], bytes.len() - 1));
        match decoder.version {
            StompVersion::V1_0 => assert_eq!(own_headers(&frame).len(), headers.len()),
            _ => assert_eq!(own_headers(&frame), headers, "seed {seed}"),
        }
    }
}

#[test]
fn damaged_streams_have_the_same_result_however_they_are_split() {
    for seed in 0..SEEDS {
        let mut random = StompRandom(seed);
        let mut bytes = vec![random.below(256) as u8, random.below(256) as u8];
        for _ in 0..3 {
            bytes.extend(written(&mut random, StompVersion::V1_2).0);
        }
        for _ in 0..random.below(3) {
            let at = random.below(bytes.len());
            bytes.splice(at..at + 1, random.bytes());
        }
        stomp_frames::run(&bytes);
    }
}
