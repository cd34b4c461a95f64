//! Replays the corpus of `fuzz/` without a fuzzer.

#[path = "../../../../../fuzz/targets/frontend_stream.rs"]
mod frontend_stream;
#[path = "../../../../../fuzz/targets/frontends.rs"]
mod frontends;

#[test]
fn frontend_stream_corpus() {
    support::corpus::replay("frontend_stream", frontend_stream::run);
}

#[test]
fn frontend_stream_corpus_with_changed_bytes() {
    support::corpus::replay("frontend_stream", |input| {
        for at in (0..input.len()).step_by(input.len() / 40 + 1) {
            let mut changed = input.to_vec();
            changed[at] = [0, 1, 2, 0xff][at % 4];
            frontend_stream::run(&changed);
        }
    });
}
