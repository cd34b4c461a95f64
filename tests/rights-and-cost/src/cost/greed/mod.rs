//! No client hurts another. Many connections of one user repeat a request, or leave it unfinished (`scenes`). Then:
//!
//! - The allocator's count has stayed within the limit of memory.
//! - No turn has exceeded its budget of allocations, allocated bytes and destinations (`turns`).
//! - A second user gets every service.
//! - The memory is given back when the user has left.
//!
//! The server does not see the size of the process here, so nothing but its account protects it.
//!
//! Caveats: there is no TLS, and the turns of workers are not measured. Work that neither allocates nor stores is not
//! counted; `cargo xtask bench bystander` measures processor time.

mod bodies;
pub(super) mod client;
mod scenes;
mod stage;
mod turns;

use super::{CostViolations, allocator, is_sample, repeated};
use crate::interface::Interface;
use crate::repetition;
use crate::shape::Shape;
use crate::tested_server::own_process;
use scenes::Scene;

const MB: usize = 1 << 20;
const LIMIT_BYTES: usize = broker::memory::MEMORY_LIMIT_MIN as usize;
/// So many consecutive seeds play each scene in each interface once.
const SEEDS: u64 = 3;
/// A scene asks for this much memory.
const DEMAND_BYTES: usize = LIMIT_BYTES * 5 / 4;
const GREEDY: &str = "ann";
/// Each scene and each interface of seed 0, once.
const SAMPLE: [(Interface, Scene); 10] = [
    (Interface::Amqp, Scene::Keys),
    (Interface::Amqp10, Scene::Subscriptions),
    (Interface::Openwire, Scene::Output),
    (Interface::Stomp, Scene::Selectors),
    (Interface::WebStomp, Scene::Transactions),
    (Interface::Mqtt, Scene::Burst),
    (Interface::Stream, Scene::Repeats),
    (Interface::Remoting, Scene::Batches),
    (Interface::Grpc, Scene::Uploads),
    (Interface::Management, Scene::Answers),
];

/// A charge that the server is made to forget.
#[derive(Clone, Copy)]
pub enum Omission {
    MemoryOfConnections,
    WorkOfDestinations,
}

fn violation(
    scene: Scene,
    interface: Interface,
    seed: u64,
    shape: Shape,
    omission: Option<Omission>,
) -> Option<String> {
    println!("seed {seed}: {interface:?} {scene:?}");
    allocator::count(|| scene.play(interface, seed, shape, omission))
        .0
        .err()
}

#[test]
fn a_greedy_user_hurts_no_other() {
    let only = std::env::var("TROIKA_SCENE").ok();
    for seed in support::tiered_seeds(0..SEEDS) {
        let mut violations = CostViolations::new();
        for (first, interface) in (seed..).zip(Interface::all()) {
            for (number, &scene) in (first..).zip(Scene::of(interface)) {
                let name = format!("{interface:?} {scene:?}");
                let shape = Shape::draw(first + number / SEEDS);
                let run = || {
                    violation(scene, interface, seed, shape, None).map(|text| (name.clone(), text))
                };
                let is_played = match &only {
                    Some(only) => name.contains(only),
                    None if is_sample(SEEDS) => SAMPLE.contains(&(interface, scene)),
                    None => number % SEEDS == 0,
                };
                if is_played {
                    violations.extend(repeated(|| CostViolations::from_iter(run())));
                }
            }
        }
        assert!(
            violations.is_empty(),
            "{violations:#?}\n{}",
            repetition(seed, "a_greedy_user")
        );
    }
}

fn assert_caught(scene: Scene, interface: Interface, omission: Omission, symptom: &str) {
    let _process = own_process();
    let found = violation(scene, interface, 0, Shape::PLAIN, Some(omission)).unwrap_or_default();
    assert!(found.contains(symptom), "{found:?}");
}

#[test]
fn a_planted_omission_of_memory_is_caught() {
    assert_caught(
        Scene::Transactions,
        Interface::Amqp,
        Omission::MemoryOfConnections,
        "peak bytes",
    );
}

#[test]
fn a_planted_omission_of_work_is_caught() {
    assert_caught(
        Scene::Burst,
        Interface::Amqp,
        Omission::WorkOfDestinations,
        "destinations in one turn",
    );
}
