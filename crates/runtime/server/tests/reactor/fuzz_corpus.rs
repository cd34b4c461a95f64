//! Replays the corpus of the fuzz target for multicast datagrams.

#[path = "../../../../../fuzz/targets/announcement.rs"]
mod announcement;
#[path = "../../../../../fuzz/replay.rs"]
mod replay;

#[test]
fn announcement_corpus() {
    replay::replay("announcement", announcement::run);
}
