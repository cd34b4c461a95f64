//! Tests of the codec: examples, seeded properties, and the corpus of the fuzz target.

mod examples;
mod properties;
#[path = "../../../../../fuzz/targets/stomp_frames.rs"]
mod stomp_frames;

#[test]
fn stomp_frames_corpus() {
    support::corpus::replay("stomp_frames", stomp_frames::run);
}
