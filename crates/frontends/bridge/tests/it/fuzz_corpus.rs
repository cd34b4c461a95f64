//! Runs the fuzz targets on the corpus of `fuzz/`, and on each input with one byte changed.

#[path = "../../../../../fuzz/targets/amqp_outgoing.rs"]
mod amqp_outgoing;
#[path = "../../../../../fuzz/targets/shovel.rs"]
mod shovel;

fn with_changes(input: &[u8], run: fn(&[u8])) {
    run(input);
    for at in 0..input.len() {
        for mask in [1, 2, 0x10, 0xff] {
            let mut changed = input.to_vec();
            changed[at] ^= mask;
            run(&changed);
        }
    }
}

#[test]
fn amqp_outgoing_corpus() {
    support::corpus::replay("amqp_outgoing", |input| {
        with_changes(input, amqp_outgoing::run)
    });
}

#[test]
fn shovel_corpus() {
    support::corpus::replay("shovel", |input| with_changes(input, shovel::run));
}
