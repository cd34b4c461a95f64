//! Runs the fuzz targets on the corpus of `fuzz/`, without a fuzzer.

#[path = "../../../../../fuzz/targets/remoting_bodies.rs"]
mod remoting_bodies;
#[path = "../../../../../fuzz/targets/remoting_frames.rs"]
mod remoting_frames;
#[path = "../../../../../fuzz/targets/remoting_messages.rs"]
mod remoting_messages;

#[test]
fn remoting_frames_corpus() {
    support::corpus::replay("remoting_frames", remoting_frames::run);
}

#[test]
fn remoting_bodies_corpus() {
    support::corpus::replay("remoting_bodies", remoting_bodies::run);
}

#[test]
fn remoting_messages_corpus() {
    support::corpus::replay("remoting_messages", remoting_messages::run);
}

#[path = "../../../../../fuzz/targets/remoting_outgoing.rs"]
mod remoting_outgoing;

#[test]
fn remoting_outgoing_corpus() {
    support::corpus::replay("remoting_outgoing", remoting_outgoing::run);
}
