//! Random requests among objects that they do not name.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::allocator;
use super::{CostViolations, PlantedCost, take_traffic};
use crate::attempt::{Attempt, Nature, TOPICS};
use crate::chance::Chance;
use crate::clients::management::ManagementActor;
use crate::clients::{self, RandomClient};
use crate::interface::Interface;
use crate::shape::Shape;
use crate::tested_server::{OPERATOR, TestedServer, user_section};

/// Of queues, and as many exchanges and bindings.
const CROWDS: [usize; 2] = [50, 500];
const STEPS_PER_INTERFACE: usize = 36;
const USER: &str = "ann";

/// The larger crowd may add this many allocations, for deeper trees and another order of turns. One for each further
/// queue is more.
const SLACK: usize = 350;
/// A request that looks at all objects may cost this many times as much in the larger crowd.
const SURVEY_FACTOR: usize = 15;

struct CountedStep {
    interface: Interface,
    attempt: Attempt,
    traffic: usize,
    allocations: usize,
}

pub fn run(
    seed: u64,
    shape: Shape,
    interfaces: &[Interface],
    fault: PlantedCost,
) -> CostViolations {
    let [small, large] = CROWDS.map(|crowd| steps(seed, shape, crowd, interfaces, fault));
    let mut violations = CostViolations::new();
    for (number, (small, large)) in small.iter().zip(&large).enumerate() {
        let Attempt { kind, details, .. } = &large.attempt;
        assert_eq!(
            small.attempt.kind, *kind,
            "the crowd has changed step {number}"
        );
        let factor = if large.attempt.has(&Nature::Surveys) {
            SURVEY_FACTOR
        } else {
            1
        };
        let [few, many] = [small.allocations, large.allocations];
        if many > factor * (few + SLACK) + large.traffic.saturating_sub(small.traffic) {
            let cause = format!("step {number}, {:?}: {kind}", large.interface);
            violations.insert(
                cause,
                format!("{few} and {many} allocations among {CROWDS:?} queues: {details}"),
            );
        }
    }
    violations
}

fn steps(
    seed: u64,
    shape: Shape,
    crowd: usize,
    interfaces: &[Interface],
    fault: PlantedCost,
) -> Vec<CountedStep> {
    let server = TestedServer::start(shape, &user_section(USER, &["policymaker".into()]));
    gather(&server, crowd);
    let mut chance = Chance::new(seed);
    let mut clients: BTreeMap<Interface, Box<dyn RandomClient>> = BTreeMap::new();
    let mut operator = ManagementActor::open(&server, OPERATOR);
    let step = |_| {
        let interface = chance.pick(interfaces);
        let (attempt, cost) = allocator::count(|| {
            let attempt = match clients.get_mut(&interface) {
                Some(client) => client.act(&mut chance),
                None => {
                    let (client, attempt) = clients::connect(&server, interface, USER, &mut chance);
                    clients.insert(interface, client);
                    attempt
                }
            };
            fault.into_iter().for_each(|fault| server.inspect(fault));
            let mut settle = || {
                server.settle_within(attempt.polls_max(), || {
                    clients
                        .values_mut()
                        .filter_map(|it| it.poll().then_some(()))
                        .count()
                        > 0
                })
            };
            settle();
            if attempt.is_accepted && attempt.has(&Nature::Delays) {
                server.await_due_messages();
                settle();
            }
            attempt
        });
        let traffic = clients.values_mut().map(|it| take_traffic(&mut **it)).sum();
        // What a survey leaves behind would make later requests depend on the crowd.
        for nature in attempt.natures.iter().filter(|_| attempt.is_accepted) {
            match nature {
                Nature::LeavesBridge(path) => operator.must("DELETE", path, &Value::Null),
                Nature::Surveys => drop(clients.remove(&interface)),
                _ => {}
            }
        }
        clients.retain(|_, client| !client.wire().is_closed);
        server.settle(|| false);
        CountedStep {
            interface,
            attempt,
            traffic,
            allocations: cost.allocations,
        }
    };
    (0..STEPS_PER_INTERFACE * interfaces.len())
        .map(step)
        .collect()
}

fn gather(server: &TestedServer, crowd: usize) {
    let each = |object: fn(&str) -> Value| {
        Value::from_iter((0..crowd).map(|it| object(&format!("crowd{it}"))))
    };
    let definitions = json!({
        "queues": each(|name| json!({"name": name, "durable": true})),
        "exchanges": each(|name| json!({"name": name, "type": "direct", "durable": true})),
        "bindings": each(|name| {
            json!({"source": TOPICS, "destination": name, "destination_type": "queue", "routing_key": name})
        }),
    });
    let mut operator = ManagementActor::open(server, OPERATOR);
    operator.must("PUT", "/vhosts/other", &Value::Null);
    operator.must("POST", "/definitions/%2F", &definitions);
    operator.wire().close();
    server.settle(|| false);
}
