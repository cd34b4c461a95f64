//! The property of cost: the memory and the steps of a request are bounded by a constant times its input and output.
//!
//! The `allocator` counts for all threads of the server. Memory is the peak of the allocated bytes. Steps are the
//! allocations and their bytes. No time is measured.
//! - `products`: requests that multiply two limits, at n and at 10 n, against the bound.
//! - `streams`: the same for the stream protocol, and its limits of memory.
//! - `crowds`: the random requests of all clients cost the same among n and among 10 n objects that they do not name.
//! - `greed`: the sum of all requests of one user stays within the limit of memory and the budget of a turn.
//! - `ordinary`: the opposite. Usual loads meet no refusal and no alarm in a small container.
//!
//! The server also works unasked: it takes statistics and writes checkpoints. So a cost counts only if it repeats.
//!
//! Caveat: a loop that allocates nothing is not counted. `cargo xtask bench instructions` counts those of a message.

mod allocator;
mod crowds;
mod greed;
mod ordinary;
mod products;
mod streams;

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::{Value, json};

use crate::clients::RandomClient;
use crate::clients::management::ManagementActor;
use crate::interface::Interface;
use crate::repetition;
use crate::shape::Shape;
use crate::tested_server::{OPERATOR, TestedServer, own_process};

const SEEDS: Range<u64> = 0..1;
const RUNS_MAX: usize = 3;

/// The texts of violations, by what has caused them.
type CostViolations = BTreeMap<String, String>;

/// Work that the event loop does after each measured request, as it would with a fault.
type PlantedCost = Option<fn(&mut server::mailbox::LoopView<'_>)>;

/// Whether a test with so many seeds runs only a part of them. It then also plays only a part of its scenes.
fn is_sample(seeds: u64) -> bool {
    support::seed_count(seeds as usize) < seeds as usize
}

/// The violations that every run has.
fn repeated(run: impl Fn() -> CostViolations) -> CostViolations {
    let _process = own_process();
    let mut violations = run();
    for _ in 1..RUNS_MAX {
        if !violations.is_empty() {
            let again = run();
            violations.retain(|cause, _| again.contains_key(cause));
        }
    }
    violations
}

/// Seed 0 has the shape with the number `first_shape`.
fn assert_none(
    tests: &str,
    first_shape: u64,
    run: fn(u64, Shape, &[Interface], PlantedCost) -> CostViolations,
) {
    for seed in support::seeds(SEEDS) {
        let violations = repeated(|| {
            run(
                seed,
                Shape::draw(first_shape + seed),
                &Interface::all(),
                None,
            )
        });
        let lines = violations
            .iter()
            .map(|(cause, text)| format!("seed {seed}: {cause}: {text}\n"));
        assert!(
            violations.is_empty(),
            "\n{}{}",
            String::from_iter(lines),
            repetition(seed, tests)
        );
    }
}

/// Declares a queue for each name, and binds it to an exchange.
fn declare_queues(server: &TestedServer, names: &[String], exchanges: &[&str]) {
    let queue = |name| json!({"name": name, "durable": true});
    let binding = |source, name| {
        json!({
            "source": source, "destination": name, "destination_type": "queue", "routing_key": "#",
        })
    };
    let bindings = exchanges
        .iter()
        .flat_map(|source| names.iter().map(move |name| binding(source, name)));
    let (queues, bindings) = (
        Value::from_iter(names.iter().map(queue)),
        Value::from_iter(bindings),
    );
    let mut api = ManagementActor::open(server, OPERATOR);
    api.must(
        "POST",
        "/definitions/%2F",
        &json!({"queues": queues, "bindings": bindings}),
    );
    api.wire().close();
}

/// The bytes that a client has sent and received since the last call.
fn take_traffic(client: &mut dyn RandomClient) -> usize {
    let wire = client.wire();
    std::mem::take(&mut wire.sent).len() + std::mem::take(&mut wire.received).len()
}

#[test]
fn products_of_limits_cost_no_more_than_their_factors() {
    assert_none("products_of_limits", 0, products::run);
}

#[test]
fn products_in_the_stream_protocol_are_bounded() {
    let shape = Shape::draw(5 + support::seeds(SEEDS).start);
    assert_eq!(repeated(|| streams::run(shape)), CostViolations::new());
}

#[test]
fn a_request_costs_the_same_in_a_crowd() {
    assert_none("in_a_crowd", 3, crowds::run);
}

#[test]
fn a_planted_copy_for_each_queue_is_caught() {
    let _process = own_process();
    let fault: PlantedCost = Some(|view| {
        let queues = view.event_loop.engine.topology().queue_count();
        std::hint::black_box(vec![vec![1_u8; products::BODY_BYTES.start]; queues]);
    });
    let violations = products::run(0, Shape::PLAIN, &[Interface::Amqp], fault);
    assert!(
        violations.values().any(|text| text.contains("peak")),
        "{violations:?}"
    );
}

#[test]
fn a_planted_look_at_each_queue_is_caught() {
    let _process = own_process();
    let fault: PlantedCost = Some(|view| {
        let queues = view.event_loop.engine.topology().queue_count();
        (0..queues).for_each(|number| drop(std::hint::black_box(Box::new(number))));
    });
    assert!(!crowds::run(0, Shape::PLAIN, &[Interface::Grpc], fault).is_empty());
}
