//! Replays the corpus of `fuzz/` without a fuzzer.

#[path = "../../../../../fuzz/targets/frontend_mqtt.rs"]
mod frontend_mqtt;
#[path = "../../../../../fuzz/targets/frontends.rs"]
mod frontends;

#[test]
fn frontend_mqtt_corpus() {
    support::corpus::replay("frontend_mqtt", frontend_mqtt::run);
}

#[test]
fn frontend_mqtt_corpus_with_changed_bytes() {
    support::corpus::replay("frontend_mqtt", |input| {
        for at in (0..input.len()).step_by(input.len() / 40 + 1) {
            let mut changed = input.to_vec();
            changed[at] = [0, 1, 2, 0xff][at % 4];
            frontend_mqtt::run(&changed);
        }
    });
}
