//! Runs the comparisons of one protocol: the original broker and Troika in turn, with empty data
//! directories.

use std::collections::BTreeMap;
use std::path::Path;

use super::load::{BenchLoad, Measurement};
use super::scenarios::{self, BenchScenario, BrokerComparison, ScenarioLoad};
use super::{BenchPlan, BenchSubject, ReportTarget, picture, report};
use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};
use crate::peers::{install, paths};

pub fn run(subject: BenchSubject, plan: &BenchPlan) -> Result<(), String> {
    match subject {
        BenchSubject::Amqp | BenchSubject::AmqpFeatures => {
            install::rabbitmq()?;
            install::perftest()?;
        }
        BenchSubject::Openwire | BenchSubject::ActivemqFeatures => install::activemq()?,
        BenchSubject::Rocketmq | BenchSubject::RocketmqFeatures => install::rocketmq()?,
        BenchSubject::Amqp10
        | BenchSubject::Mqtt
        | BenchSubject::Stream
        | BenchSubject::Cluster
        | BenchSubject::Masters
        | BenchSubject::Bridges
        | BenchSubject::Threads
        | BenchSubject::Traces
        | BenchSubject::Logins
        | BenchSubject::Memory
        | BenchSubject::Routing
        | BenchSubject::Operator
        | BenchSubject::Backlog
        | BenchSubject::Limit
        | BenchSubject::Peer
        | BenchSubject::Replay
        | BenchSubject::Instructions => {}
    }
    let troika = troika_binary(plan.troika.as_deref())?;
    let compared = measure(subject, plan, &troika)?;
    match plan.target {
        ReportTarget::Printed => println!("{}", report::comparison(&compared, plan)),
        ReportTarget::Documents => {
            if let Some(one) = compared.first() {
                let file = paths::docs()
                    .join("images")
                    .join(format!("bench-{}.svg", one.scenario.name));
                report::write(&file, &picture::draw(one))?;
            }
            let section = subject.name();
            // The manual has the loads of the originals' clients, which come first.
            let is_lean = |one: &BrokerComparison| {
                matches!(
                    one.scenario.load,
                    ScenarioLoad::Full(BenchLoad::Ours { .. })
                )
            };
            let first_lean = compared.iter().position(is_lean);
            let (shown, lean) = match first_lean.filter(|_| report::is_in_manual(section)) {
                Some(first) => compared.split_at(first),
                None => (&compared[..], &[][..]),
            };
            report::replace(section, &report::comparison(shown, plan))?;
            if !lean.is_empty() {
                report::replace(&format!("{section}-lean"), &report::tables(lean, plan))?;
            }
        }
    }
    Ok(())
}

pub fn measure(
    subject: BenchSubject,
    plan: &BenchPlan,
    troika: &Path,
) -> Result<Vec<BrokerComparison>, String> {
    let mut compared: Vec<BrokerComparison> = Vec::new();
    // The full rates of the peer, from which half rates are computed.
    let mut peers_rates: BTreeMap<&str, f64> = BTreeMap::new();
    for scenario in wanted(subject, plan) {
        println!("{}: {}", scenario.name, scenario.title);
        let load = load(&scenario, &peers_rates);
        let mut runs = (Vec::new(), Vec::new());
        for round in 1..=plan.rounds {
            for broker in [scenario.peer, ComparedBroker::Troika] {
                let running = match (broker, plan.peer) {
                    (ComparedBroker::Given, Some((address, pid))) => {
                        RunningBroker::given(address, pid)
                    }
                    _ => RunningBroker::start(broker, troika),
                };
                let measured = load.measure(&running?, &plan.for_broker(broker), troika)?;
                println!(
                    "  {round} {:<15} {}",
                    broker.name(),
                    report::short(&measured)
                );
                if broker == ComparedBroker::Troika {
                    runs.1.push(measured);
                } else {
                    runs.0.push(measured);
                }
            }
        }
        let (peer, troika) = (Measurement::median(&runs.0), Measurement::median(&runs.1));
        peers_rates.insert(scenario.name, peer.per_second);
        compared.push(BrokerComparison {
            scenario,
            peer,
            troika,
            requested_rate: load.requested_rate(),
        });
    }
    Ok(compared)
}

/// The selected scenarios, and those whose rates they need.
pub fn wanted(subject: BenchSubject, plan: &BenchPlan) -> Vec<BenchScenario> {
    let all = scenarios::of(subject);
    let Some(only) = &plan.only else { return all };
    let mut names: Vec<&str> = Vec::new();
    for scenario in all
        .iter()
        .filter(|scenario| scenario.name.contains(only.as_str()))
    {
        names.push(scenario.name);
        if let ScenarioLoad::HalfOf(name, _) = scenario.load {
            names.push(name);
        }
    }
    all.into_iter()
        .filter(|scenario| names.contains(&scenario.name))
        .collect()
}

fn load(scenario: &BenchScenario, peers_rates: &BTreeMap<&str, f64>) -> BenchLoad {
    match scenario.load {
        ScenarioLoad::Full(load) => load,
        ScenarioLoad::HalfOf(name, shape) => BenchLoad::Paced {
            shape,
            rate: peers_rates.get(name).map_or(1000.0, |rate| rate / 2.0),
        },
    }
}
