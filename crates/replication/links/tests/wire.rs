//! The decoder, on random streams and on the corpus of its fuzz target.

#[path = "../../../../fuzz/targets/link_frames.rs"]
mod link_frames;

use links::wire::{LinkFrameKind, LinkHello, LinkPurpose};
use links::{LinkErrorKind, LinkIdentity, LinkLane};
use store::Rng;

fn random_hello(rng: &mut Rng) -> LinkHello {
    let mut wide = || u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64());
    let (cluster, id, to) = (wide(), wide(), wide());
    let from = LinkIdentity {
        cluster: (rng.below(2) == 0).then_some(cluster),
        id,
        number: rng.next_u64(),
        name: "ü:".repeat(rng.below(80) as usize),
        incarnation: rng.next_u64(),
    };
    let lane = LinkLane::BOTH.get(rng.below(3) as usize);
    let other = [
        LinkPurpose::Request,
        LinkPurpose::Relay,
        LinkPurpose::Forward,
        LinkPurpose::Lifeline,
    ];
    let other = other[rng.below(4) as usize];
    let purpose = lane.map_or(other, |&lane| LinkPurpose::Lane { lane, to });
    LinkHello::new(&from, purpose)
}

fn random_frames(rng: &mut Rng) -> Vec<(LinkFrameKind, Vec<u8>)> {
    let frames = (0..rng.below(8)).map(|_| match rng.below(4) {
        0 => (LinkFrameKind::Hello, random_hello(rng).encode()),
        1 => (LinkFrameKind::KeepAlive, Vec::new()),
        2 => (LinkFrameKind::Refusal, b"\x02a\nreason".into()),
        _ => (
            LinkFrameKind::Data,
            rng.next_u64().to_le_bytes().repeat(rng.below(40) as usize),
        ),
    });
    frames.collect()
}

fn stream(frames: &[(LinkFrameKind, Vec<u8>)]) -> Vec<u8> {
    let framed = frames
        .iter()
        .map(|(kind, payload)| [&kind.prefix(payload.len()), &payload[..]].concat());
    framed.flatten().collect()
}

#[test]
fn link_frames_corpus() {
    support::corpus::replay("link_frames", link_frames::run);
}

#[test]
fn frames_are_the_same_however_the_stream_is_cut() {
    for seed in 0..300 {
        let frames = random_frames(&mut Rng(seed));
        let bytes = stream(&frames);
        for piece in [1, 2, 5, 6, 77, usize::MAX] {
            assert_eq!(
                link_frames::decode(&bytes, piece),
                (frames.clone(), None),
                "seed {seed}"
            );
        }
    }
}

#[test]
fn damaged_streams_pass_the_fuzz_target() {
    for seed in 0..3000 {
        let rng = &mut Rng(seed);
        let mut bytes = [vec![rng.next_u64() as u8], stream(&random_frames(rng))].concat();
        for _ in 0..rng.below(6) {
            let at = rng.below(bytes.len() as u64) as usize;
            bytes[at] ^= 1 << rng.below(8);
        }
        link_frames::run(&bytes);
    }
}

#[test]
fn a_hello_may_be_longer_but_not_shorter() {
    for seed in 0..50 {
        let hello = random_hello(&mut Rng(seed));
        let bytes = hello.encode();
        assert_eq!(
            LinkHello::decode(&[&bytes[..], b"later"].concat()),
            Ok(hello)
        );
        for end in 0..bytes.len() {
            let error = LinkHello::decode(&bytes[..end]).unwrap_err();
            assert_eq!(error.kind, LinkErrorKind::Damaged);
        }
    }
}
