//! Replays the corpus of `fuzz/` without a fuzzer.

#[path = "../../../../../fuzz/targets/frontend_amqp10.rs"]
mod frontend_amqp10;
#[path = "../../../../../fuzz/targets/frontends.rs"]
mod frontends;

#[test]
fn frontend_amqp10_corpus() {
    support::corpus::replay("frontend_amqp10", frontend_amqp10::run);
}

#[test]
fn frontend_amqp10_corpus_with_changed_bytes() {
    support::corpus::replay("frontend_amqp10", |input| {
        for at in (2..input.len()).step_by(input.len() / 40 + 1) {
            let mut changed = input.to_vec();
            changed[at] = [0, 1, 0x40, 0xff][at % 4];
            frontend_amqp10::run(&changed);
        }
    });
}
