//! Compares AMQP 1.0 with RabbitMQ's, ActiveMQ's and Artemis's, and with AMQP 0-9-1.

use std::path::Path;

use super::load::{BenchLoad, LoadProtocol, LoadShape, Measurement};
use super::peer::ONE_PAIR;
use super::scenarios::{BenchScenario, ScenarioLoad};
use super::{BenchPlan, BenchSubject, compare, report};
use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};
use crate::peers::install;

const QUORUM: &[&str] = &["--argument", "x-queue-type=quorum"];
const CONVERTED: &[&str] = &["--argument", "x-queue-type=quorum", "--convert"];

/// The name of the loads without a peer, for `--only`.
const OWN: &str = "own";
/// Those loads differ by less than single rounds do.
const OWN_ROUNDS_MIN: usize = 5;

fn shape(protocol: LoadProtocol, options: &'static [&'static str]) -> LoadShape {
    LoadShape {
        protocol,
        options,
        ..ONE_PAIR
    }
}

pub fn scenarios() -> Vec<BenchScenario> {
    let scenario = |name, title, load_words, peer, shape| BenchScenario {
        name,
        title,
        load_words,
        peer,
        load: ScenarioLoad::Full(BenchLoad::Ours { shape }),
    };
    let (rabbitmq, amqp10) = (ComparedBroker::RabbitMq, LoadProtocol::Amqp10);
    vec![
        scenario(
            "rabbitmq",
            "Quorum queue, beside RabbitMQ",
            "`troika bench amqp10 --argument x-queue-type=quorum`: 1 producer, 1 consumer, durable, 1 KB, window \
             and credit 1000, a disposition for each delivery",
            rabbitmq,
            shape(amqp10, QUORUM),
        ),
        scenario(
            "activemq",
            "Queue, beside ActiveMQ",
            "the first load without the argument",
            ComparedBroker::ActiveMqWithAmqp,
            shape(amqp10, &[]),
        ),
        scenario(
            "activemq-8x8",
            "8 queues, beside ActiveMQ",
            "the same with 8 producers, 8 consumers and a window of 100: ActiveMQ shares a sync only among connections",
            ComparedBroker::ActiveMqWithAmqp,
            LoadShape {
                producers: 8,
                consumers: 8,
                queues: 8,
                window: 100,
                ..shape(amqp10, &[])
            },
        ),
        scenario(
            "artemis",
            "Queue, beside Artemis",
            "the first load without the argument",
            ComparedBroker::Artemis,
            shape(amqp10, &[]),
        ),
    ]
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    let wanted = compare::wanted(BenchSubject::Amqp10, plan);
    let needs = |peer| wanted.iter().any(|scenario| scenario.peer == peer);
    if needs(ComparedBroker::RabbitMq) {
        install::rabbitmq()?;
    }
    if needs(ComparedBroker::ActiveMqWithAmqp) {
        install::activemq()?;
    }
    if needs(ComparedBroker::Artemis) {
        install::artemis()?;
    }
    let troika = troika_binary(plan.troika.as_deref())?;
    let compared = compare::measure(BenchSubject::Amqp10, plan, &troika)?;
    let mut text = report::tables(&compared, plan);
    if plan.only.as_ref().is_none_or(|only| OWN.contains(only)) {
        text += &beside_amqp091(plan, &troika)?;
    }
    report::publish(BenchSubject::Amqp10, &text, plan)
}

/// Troika alone: the first load in both versions of AMQP, and from one to the other.
fn beside_amqp091(plan: &BenchPlan, troika: &Path) -> Result<String, String> {
    let loads = [
        ("AMQP 0-9-1", shape(LoadProtocol::Amqp, QUORUM)),
        ("AMQP 1.0", shape(LoadProtocol::Amqp10, QUORUM)),
        (
            "from AMQP 1.0 to 0-9-1 (`--convert`)",
            shape(LoadProtocol::Amqp10, CONVERTED),
        ),
    ];
    let rounds = plan.rounds.max(OWN_ROUNDS_MIN);
    let mut runs = loads.map(|_| Vec::new());
    for round in 1..=rounds {
        for ((title, shape), runs) in loads.into_iter().zip(&mut runs) {
            let running = RunningBroker::start(ComparedBroker::Troika, troika)?;
            let measured = BenchLoad::Ours { shape }.measure(&running, plan, troika)?;
            println!("  {round} {title:<36} {}", report::short(&measured));
            runs.push(measured);
        }
    }
    let mut text = format!(
        "\nThe first load on Troika alone, medians of {rounds} rounds:\n\n{}",
        report::TABLE_HEAD
    );
    for ((title, _), runs) in loads.iter().zip(&runs) {
        let cells = report::cells(&Measurement::median(runs));
        text += &format!("| {title} | Troika | {cells} |\n");
    }
    Ok(text)
}
