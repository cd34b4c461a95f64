//! Replays the corpus of the fuzz target for multicast datagrams.

#[path = "../../../../../fuzz/targets/announcement.rs"]
mod announcement;

#[test]
fn announcement_corpus() {
    support::corpus::replay("announcement", announcement::run);
}
