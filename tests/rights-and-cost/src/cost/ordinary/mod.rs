//! Ordinary loads fit a container of 256 MB. One user runs each of the `loads`, which have more data than that. Then:
//!
//! - All its messages have arrived.
//! - Its other programs could log in, subscribe and send all the time.
//! - No node has refused anything, blocked a publisher or raised an alarm. Only what can wait has waited.
//! - The allocator's count has stayed within the limit of memory.
//!
//! A seed draws the protocol, the threads and nodes, and the node that has the clients.
//!
//! Caveats: the allocator counts for one node, and the server does not see the size of the process.

mod container;
mod loads;

use super::{CostViolations, allocator, is_sample, repeated};
use crate::interface::Interface;
use crate::repetition;
use crate::shape::Shape;
use container::{Container, Placement};
use loads::Load;

/// So many consecutive seeds draw each interface once.
const SEEDS: u64 = INTERFACES.len() as u64;
/// The clients of the others send only while they read.
const INTERFACES: [Interface; 7] = [
    Interface::Amqp,
    Interface::Mqtt,
    Interface::Openwire,
    Interface::Amqp10,
    Interface::Stomp,
    Interface::Stream,
    Interface::Remoting,
];

#[test]
fn ordinary_loads_meet_no_refusal_and_no_alarm() {
    let only = std::env::var("TROIKA_SCENE").ok();
    for seed in support::tiered_seeds(0..SEEDS) {
        let mut violations = CostViolations::new();
        for (number, load) in (0..).zip(Load::ALL) {
            // Seed 0 has eight workers, alternately in a cluster.
            let shape = Shape::draw(seed + 3 * number);
            let placement = Placement::ALL[(seed + number) as usize % Placement::ALL.len()];
            let interface = load.interface(INTERFACES[(seed % SEEDS) as usize]);
            let name = format!("{interface:?} {load:?}");
            let run = || {
                println!("seed {seed}: {name} {placement:?}");
                let (result, _) = allocator::count(|| {
                    let mut container = Container::start(shape, placement, interface);
                    load.play(&mut container)?;
                    container.check()
                });
                CostViolations::from_iter(result.err().map(|text| (name.clone(), text)))
            };
            let is_played = match &only {
                Some(only) => name.contains(only),
                // The two seeds of a sample share the loads.
                None => !is_sample(SEEDS) || number / 2 == seed,
            };
            if is_played {
                violations.extend(repeated(run));
            }
        }
        let repetition = repetition(seed, "ordinary_loads");
        assert!(violations.is_empty(), "{violations:#?}\n{repetition}");
    }
}
