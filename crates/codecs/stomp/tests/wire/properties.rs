//! Properties of random frames. A seed defines a case.

use stomp::{StompCommand, StompDecoder, StompFrame, StompVersion, StompWriter, frame_length};
use support::Rng;

use crate::stomp_frames;

const SEEDS: u64 = 1_000;

fn random_text(rng: &mut Rng) -> String {
    let characters = ['a', 'c', 'n', 'r', ' ', ':', '\\', '\n', '\r', 'ä', '🙂'];
    (0..rng.index(6)).map(|_| rng.choose(&characters)).collect()
}

fn random_bytes(rng: &mut Rng) -> Vec<u8> {
    (0..rng.index(20))
        .map(|_| rng.choose(b"ab\n\r\0:\xff"))
        .collect()
}

/// A written frame, with its headers and its body.
fn written(random: &mut Rng, version: StompVersion) -> (Vec<u8>, Vec<[String; 2]>, Vec<u8>) {
    let names = (0..random.index(24)).map(|at| format!("{at}-"));
    let headers =
        Vec::from_iter(names.map(|name| [name + &random_text(random), random_text(random)]));
    let (body, mut out) = (random_bytes(random), Vec::new());
    let command = random.choose(&[StompCommand::Send, StompCommand::Message]);
    let mut frame = StompWriter::new(command, version, &mut out);
    // The second of each name is ignored.
    for [name, value] in &headers {
        frame.header(name, value);
        frame.header(name, "again");
    }
    match random.index(2) {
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
        let mut random = Rng::new(seed);
        let mut decoder = StompDecoder::default();
        decoder.version = random.choose(&StompVersion::ALL);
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
        let mut random = Rng::new(seed);
        let mut bytes = vec![random.index(256) as u8, random.index(256) as u8];
        for _ in 0..3 {
            bytes.extend(written(&mut random, StompVersion::V1_2).0);
        }
        for _ in 0..random.index(3) {
            let at = random.index(bytes.len());
            bytes.splice(at..at + 1, random_bytes(&mut random));
        }
        stomp_frames::run(&bytes);
    }
}
