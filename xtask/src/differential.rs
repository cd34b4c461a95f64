//! `cargo xtask differential`: plays the same scripts with an original broker and with Troika, and
//! compares what their clients receive: from RabbitMQ over AMQP or from its HTTP API, and from the
//! HTTP API of ActiveMQ. The scripts and the programs that play them are in
//! `tests/conformance/python/differential`. [`same_xml`] compares what ActiveMQ's clients see, and
//! [`rocketmq`] what RocketMQ's see.

mod amqp10;
pub mod bridges;
mod files;
mod logins;
mod mqtt;
mod networks;
mod outcomes;
mod rocketmq;
pub(crate) mod rocketmq_migration;
mod same_xml;
mod several_brokers;
mod stream;

use std::path::PathBuf;
use std::process::Command;

use crate::peers::brokers::{ComparedBroker, RunningBroker, troika_binary};
use crate::peers::install;
use crate::root;

pub const USAGE: &str =
    "       cargo xtask differential amqp|http|activemq|stomp|stomp-activemq [--record] [--only TEXT] [--troika FILE]
       cargo xtask differential files [--record] [--only TEXT] [--troika FILE]
       cargo xtask differential amqp --random N [--seed S] [--troika FILE]
       cargo xtask differential activemq-xml|rocketmq|several-brokers|bridges|networks [--only TEXT] [--troika FILE]
       cargo xtask differential rocketmq-migration [--only VERSION] [--troika FILE]
       cargo xtask differential amqp10|mqtt|stream|logins [--only TEXT] [--troika FILE]";

pub const HELP: &str =
    "differential  compares Troika's answers with those of the real RabbitMQ, as root, ActiveMQ or RocketMQ
        amqp10       compares what the clients of AMQP 1.0 see, with RabbitMQ and with ActiveMQ
        mqtt         the same for MQTT, also with Mosquitto
        stream       the same for the stream protocol, with RabbitMQ, as root
        logins       compares whom outside backends admit, with the same settings of RabbitMQ and of ActiveMQ
        files        starts each original and Troika with the same files, and compares ports and logins over restarts
        stomp        compares RabbitMQ's dialect of STOMP, and stomp-activemq the other one
        activemq-xml starts both with the same activemq.xml, and compares what JMS and STOMP clients see
        rocketmq     compares what RocketMQ's clients and tools see, over remoting and gRPC
        several-brokers  kills two Troikas and Apache's broker in turn, while they serve one topic
        rocketmq-migration  takes over two of Apache's masters under load, and compares messages and offsets
        bridges      runs bridges from and to the originals, and kills, pauses and blocks each side
        networks     the same for networks of brokers with ActiveMQ, as root
        --record     writes their answers to the scripts
        --only X     only the sections, or the programs and files, whose name contains X
        --random N   N random sequences of commands instead of the scripts, from seed S (1)
        --troika F   an existing binary instead of a new release build";

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum ComparedApi {
    Amqp,
    /// Both dialects.
    Amqp10,
    Mqtt,
    Stream,
    /// By outside backends.
    Logins,
    /// Ports and logins, with the same files.
    Files,
    /// RabbitMQ's.
    Http,
    /// ActiveMQ's.
    Activemq,
    /// RabbitMQ's dialect.
    Stomp,
    StompActivemq,
    /// OpenWire and STOMP, with the same `activemq.xml`.
    ActivemqXml,
    /// Remoting and gRPC.
    Rocketmq,
    /// Registrations at name servers.
    SeveralBrokers,
    /// Shovels and other bridges.
    Bridges,
    /// ActiveMQ's networks of brokers.
    Networks,
    /// `troika migrate` from RocketMQ.
    RocketmqMigration,
}

/// The arguments of the Python program, and the binary to test.
#[derive(PartialEq, Eq, Debug)]
struct DifferentialPlan {
    api: ComparedApi,
    arguments: Vec<String>,
    troika: Option<PathBuf>,
}

impl DifferentialPlan {
    fn parse(words: &[&str]) -> Result<DifferentialPlan, String> {
        let (api, mut rest) = match words.split_first() {
            Some((&"amqp", rest)) => (ComparedApi::Amqp, rest),
            Some((&"amqp10", rest)) => (ComparedApi::Amqp10, rest),
            Some((&"mqtt", rest)) => (ComparedApi::Mqtt, rest),
            Some((&"stream", rest)) => (ComparedApi::Stream, rest),
            Some((&"logins", rest)) => (ComparedApi::Logins, rest),
            Some((&"files", rest)) => (ComparedApi::Files, rest),
            Some((&"http", rest)) => (ComparedApi::Http, rest),
            Some((&"activemq", rest)) => (ComparedApi::Activemq, rest),
            Some((&"stomp", rest)) => (ComparedApi::Stomp, rest),
            Some((&"stomp-activemq", rest)) => (ComparedApi::StompActivemq, rest),
            Some((&"activemq-xml", rest)) => (ComparedApi::ActivemqXml, rest),
            Some((&"rocketmq", rest)) => (ComparedApi::Rocketmq, rest),
            Some((&"several-brokers", rest)) => (ComparedApi::SeveralBrokers, rest),
            Some((&"bridges", rest)) => (ComparedApi::Bridges, rest),
            Some((&"networks", rest)) => (ComparedApi::Networks, rest),
            Some((&"rocketmq-migration", rest)) => (ComparedApi::RocketmqMigration, rest),
            _ => return Err(USAGE.into()),
        };
        let mut plan = DifferentialPlan {
            api,
            arguments: Vec::new(),
            troika: None,
        };
        while let Some((&word, more)) = rest.split_first() {
            rest = more;
            if word == "--record"
                && matches!(
                    api,
                    ComparedApi::Amqp
                        | ComparedApi::Http
                        | ComparedApi::Activemq
                        | ComparedApi::Stomp
                        | ComparedApi::StompActivemq
                        | ComparedApi::Files
                )
            {
                plan.arguments.push("record=true".into());
                continue;
            }
            let (&value, more) = rest
                .split_first()
                .ok_or(format!("{word} needs a value\n{USAGE}"))?;
            rest = more;
            match word {
                "--only" => plan.arguments.push(format!("filter={value}")),
                "--random" | "--seed" if api != ComparedApi::Amqp => {
                    return Err(format!("{word} is for AMQP only\n{USAGE}"));
                }
                "--random" => plan.arguments.push(format!("random={value}")),
                "--seed" => plan.arguments.push(format!("seed={value}")),
                "--troika" => plan.troika = Some(value.into()),
                other => return Err(format!("unknown argument \"{other}\"\n{USAGE}")),
            }
        }
        Ok(plan)
    }
}

pub fn run(words: &[&str]) -> Result<(), String> {
    let plan = DifferentialPlan::parse(words)?;
    let only = plan.arguments.last();
    let only = only.and_then(|it| it.strip_prefix("filter="));
    let (only, troika) = (only.unwrap_or_default(), plan.troika.as_deref());
    let original = match plan.api {
        ComparedApi::Amqp10 => return amqp10::run(only, troika),
        ComparedApi::Mqtt => return mqtt::run(only, troika),
        ComparedApi::Stream => return stream::run(only, troika),
        ComparedApi::Logins => return logins::run(only, troika),
        ComparedApi::Files => return files::run(&plan.arguments, troika),
        ComparedApi::ActivemqXml => return same_xml::run(only, troika),
        ComparedApi::Rocketmq => return rocketmq::run(only, troika),
        ComparedApi::SeveralBrokers => return several_brokers::run(only, troika),
        ComparedApi::RocketmqMigration => return rocketmq_migration::run(only, troika),
        ComparedApi::Bridges => return bridges::run(only, troika),
        ComparedApi::Networks => return networks::run(only, troika),
        ComparedApi::StompActivemq => {
            install::activemq()?;
            ComparedBroker::ActiveMqWithFeatures
        }
        ComparedApi::Amqp | ComparedApi::Http | ComparedApi::Stomp => {
            install::rabbitmq()?;
            ComparedBroker::RabbitMqWithPlugins
        }
        ComparedApi::Activemq => {
            install::activemq_distribution()?;
            ComparedBroker::ActiveMqDistribution
        }
    };
    install::python()?;
    let binary = troika_binary(troika)?;
    let original = RunningBroker::start(original, &binary)?;
    let troika = match plan.api {
        ComparedApi::Stomp => RunningBroker::troika_as_rabbitmq(&binary)?,
        _ => RunningBroker::start(ComparedBroker::Troika, &binary)?,
    };
    println!("{} and Troika", original.broker.name());
    let folder = root().join("tests/conformance/python/differential");
    let mut compare = Command::new("python3");
    match plan.api {
        ComparedApi::Amqp => compare
            .arg(folder.join("compare.py"))
            .arg(format!("rabbitmq={}", original.ports.amqp()))
            .arg(format!("rabbitmqctl={}", original.rabbitmqctl().display()))
            .arg(format!("troikactl={}", troika.rabbitmqctl().display())),
        ComparedApi::Http => compare
            .arg(folder.join("compare_http.py"))
            .arg(format!("rabbitmq={}", original.ports.management()))
            .arg(format!("rabbitmq_amqp={}", original.ports.amqp()))
            .arg(format!("management={}", troika.ports.management())),
        ComparedApi::Stomp | ComparedApi::StompActivemq => compare
            .arg(folder.join("compare_stomp.py"))
            .args((plan.api == ComparedApi::StompActivemq).then_some("folder=stomp_activemq"))
            .arg(format!("original={}", original.ports.stomp()))
            .arg(format!("original_amqp={}", original.ports.amqp()))
            .arg(format!(
                "original_management={}",
                original.ports.management()
            ))
            .arg(format!("stomp={}", troika.ports.stomp()))
            .arg(format!("management={}", troika.ports.management())),
        ComparedApi::Amqp10
        | ComparedApi::Mqtt
        | ComparedApi::Stream
        | ComparedApi::Logins
        | ComparedApi::Files
        | ComparedApi::ActivemqXml
        | ComparedApi::Rocketmq
        | ComparedApi::SeveralBrokers
        | ComparedApi::RocketmqMigration
        | ComparedApi::Bridges
        | ComparedApi::Networks => {
            unreachable!("it has its own programs")
        }
        ComparedApi::Activemq => compare
            .arg(folder.join("compare_activemq.py"))
            .arg(format!("activemq={}", original.ports.activemq_api()))
            .arg(format!("activemq_stomp={}", original.ports.stomp()))
            .arg(format!("stomp={}", troika.ports.stomp()))
            .arg(format!("activemq_api={}", troika.ports.activemq_api())),
    };
    let status = compare
        .arg(format!("amqp={}", troika.ports.amqp()))
        .args(&plan.arguments)
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .status();
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err("failed: Troika differs, see above".into()),
        Err(error) => Err(format!("python3: {error}")),
    }
}

#[cfg(test)]
mod tests {
    use super::{ComparedApi, DifferentialPlan};

    #[test]
    fn a_plan_is_read_from_words() {
        let plan = DifferentialPlan::parse(&["amqp", "--record", "--only", "queues"]).unwrap();
        assert_eq!(plan.arguments, ["record=true", "filter=queues"]);
        assert_eq!(plan.api, ComparedApi::Amqp);
        for wrong in [
            &[][..],
            &["kafka"],
            &["amqp", "--only"],
            &["amqp", "--z", "1"],
            &["http", "--random", "1"],
            &["activemq", "--seed", "1"],
            &["activemq-xml", "--record"],
            &["rocketmq", "--record"],
        ] {
            assert!(DifferentialPlan::parse(wrong).is_err(), "{wrong:?}");
        }
    }
}
