//! Compares sends over gRPC, and POP over remoting and gRPC, with Apache RocketMQ.

use super::load::{BenchLoad, LoadProtocol, LoadShape};
use super::scenarios::{BenchScenario, ScenarioLoad};
use super::{BenchPlan, BenchSubject, compare, report};
use crate::peers::brokers::{ComparedBroker, troika_binary};
use crate::peers::install;

const BACKLOG: u64 = 300_000;

pub fn scenarios() -> Vec<BenchScenario> {
    let shape = |protocol, producers, consumers, options| LoadShape {
        protocol,
        producers,
        consumers,
        queues: 1,
        window: 1,
        options,
    };
    let drain = |protocol, options| {
        ScenarioLoad::Full(BenchLoad::Popped {
            shape: shape(protocol, 0, 8, options),
            messages: BACKLOG,
        })
    };
    vec![
        BenchScenario {
            name: "grpc-send",
            title: "gRPC, 64 synchronous senders",
            load_words: "`troika bench rocketmq --grpc … --producers 64 --window 1 --consumers 0`: 1 KB, \
                         8 queues, one connection without TLS",
            peer: ComparedBroker::RocketMqWithProxy,
            load: ScenarioLoad::Full(BenchLoad::Ours {
                shape: shape(LoadProtocol::Grpc, 64, 0, &[]),
            }),
        },
        BenchScenario {
            name: "pop-remoting",
            title: "POP over remoting, 8 consumers",
            load_words: "`troika bench rocketmq --pop` drains 300 000 messages of 1 KB from 8 queues, 32 per \
                         poll; each counts when its own acknowledgement is answered",
            peer: ComparedBroker::RocketMq,
            load: drain(LoadProtocol::Rocketmq, &["--pop"]),
        },
        BenchScenario {
            name: "pop-grpc",
            title: "POP over gRPC, 8 consumers",
            load_words: "the same with `--grpc …`, as a `SimpleConsumer` does it",
            peer: ComparedBroker::RocketMqWithProxy,
            load: drain(LoadProtocol::Grpc, &[]),
        },
    ]
}

pub fn run(plan: &BenchPlan) -> Result<(), String> {
    install::rocketmq()?;
    let troika = troika_binary(plan.troika.as_deref())?;
    let compared = compare::measure(BenchSubject::RocketmqFeatures, plan, &troika)?;
    let text = report::tables(&compared, plan);
    report::publish(BenchSubject::RocketmqFeatures, &text, plan)
}
