//! Runs the fuzz target without a fuzzer: on its corpus, and on seeded random bytes.

#[path = "../../../../fuzz/targets/cluster_messages.rs"]
mod cluster_messages;

use store::Rng;

#[test]
fn the_corpus_passes() {
    support::corpus::replay("cluster_messages", cluster_messages::run);
}

#[test]
fn no_message_of_a_faulty_peer_causes_a_panic() {
    let mut reach = cluster_messages::FuzzReach::default();
    for seed in 0..40 {
        let mut random = Rng(seed);
        let data = Vec::from_iter((0..4000).map(|_| random.next_u64() as u8));
        cluster_messages::run_counting(&data, &mut reach);
    }
    let counts = [
        reach.accepted,
        reach.refused,
        reach.leads,
        reach.truncations,
        reach.changes,
    ];
    assert!(counts.iter().all(|count| *count > 0), "{counts:?}");
}
