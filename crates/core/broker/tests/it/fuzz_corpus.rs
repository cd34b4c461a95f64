//! Replays the fuzzing corpus of `fuzz/` without a fuzzer.

#[path = "../../../../../fuzz/targets/broker_checkpoint.rs"]
mod broker_checkpoint;
#[path = "../../../../../fuzz/targets/broker_facts.rs"]
mod broker_facts;
#[path = "../../../../../fuzz/targets/pattern.rs"]
mod pattern;

#[test]
fn broker_facts_corpus() {
    support::corpus::replay("broker_facts", broker_facts::run);
}

#[test]
fn broker_checkpoint_corpus() {
    support::corpus::replay("broker_checkpoint", broker_checkpoint::run);
}

#[test]
fn pattern_corpus() {
    support::corpus::replay("pattern", pattern::run);
}
