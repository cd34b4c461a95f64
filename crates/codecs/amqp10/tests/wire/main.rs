//! Tests of the codec and the client: examples, seeded properties, and the corpus of the fuzz target.

#[path = "../../../../../fuzz/targets/amqp10_frames.rs"]
mod amqp10_frames;
mod client;
mod examples;
mod properties;
mod random;

#[test]
fn amqp10_frames_corpus() {
    support::corpus::replay("amqp10_frames", amqp10_frames::run);
}
