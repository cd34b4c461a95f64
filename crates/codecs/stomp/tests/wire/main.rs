//! Tests of the codec: examples, seeded properties, and the corpus of the fuzz target.

mod examples;
mod properties;
#[path = "../../../../../fuzz/replay.rs"]
mod replay;
#[path = "../../../../../fuzz/targets/stomp_frames.rs"]
mod stomp_frames;

#[test]
fn stomp_frames_corpus() {
    replay::replay("stomp_frames", stomp_frames::run);
}
